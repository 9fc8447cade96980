// SPDX-License-Identifier: Apache-2.0
// ShardRetain and FollowerSet: one order to the leader of a shard. A claim or a check then goes to
// all shards, and ends at the first.
#include "api/admin/admin_keyspace.h"
#include "dataplane/base/assert.h"
#include "txn/command/command_retain.h"

#include <stdio.h>

static Lightcone__V1__Pin *pin_of(struct admin_call *call, const struct command_follower *record) {
    Lightcone__V1__Pin *pin = ADMIN_NEW(call, pin);
    pin->id = record->id;
    pin->at = record->at.v;
    pin->until = record->until.v;
    pin->effects = record->effects;
    char owner[COMMAND_PIN_OWNER_SIZE];
    (void)snprintf(owner, sizeof(owner), "%.*s", (int)record->owner.size,
                   (const char *)record->owner.data);
    pin->owner = admin__text(call, owner);
    pin->follower = ADMIN_NEW(call, follower);
    pin->follower->start = admin__bytes(call, record->start);
    pin->follower->end = admin__bytes(call, record->end);
    pin->follower->fence = record->fence;
    pin->follower->state = admin__bytes(call, record->state);
    pin->follower->started = record->started.v;
    return pin;
}

static void add_pins(struct admin_call *call, const struct command_held *held,
                     Lightcone__V1__ShardRetainResponse *out) {
    const size_t count = held->pin_count + held->followers.count;
    out->pins = admin__alloc(call, count * sizeof(Lightcone__V1__Pin *));
    for (uint32_t i = 0; i < held->followers.count; i++) {
        out->pins[out->n_pins++] = pin_of(call, &held->followers.items[i].follower);
    }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        Lightcone__V1__Pin *pin = ADMIN_NEW(call, pin);
        pin->id = held->pins[i].id;
        pin->at = held->pins[i].at.v;
        pin->until = held->pins[i].until.v;
        pin->effects = held->pins[i].effects;
        pin->owner = admin__text(call, held->pins[i].owner);
        out->pins[out->n_pins++] = pin;
    }
}

static void add_backups(struct admin_call *call, const struct command_held *held,
                        Lightcone__V1__ShardRetainResponse *out) {
    out->backups = admin__alloc(call, held->backup_count * sizeof(Lightcone__V1__BackupStatus *));
    for (uint32_t i = 0; i < held->backup_count; i++) {
        Lightcone__V1__BackupStatus *backup = ADMIN_NEW(call, backup_status);
        backup->id = held->backups[i].id;
        backup->saved = held->backups[i].saved.v;
        backup->due = held->backups[i].due.v;
        out->backups[out->n_backups++] = backup;
    }
}

static Lightcone__V1__FenceInterval **list_fences(struct admin_call *call,
                                                  const struct command_fence *fence,
                                                  size_t *out_count) {
    const struct command_gap open = {.after = command_fence_read_limit(fence)};
    *out_count = fence->gap_count + fence->raised;
    Lightcone__V1__FenceInterval **list =
        admin__alloc(call, *out_count * sizeof(Lightcone__V1__FenceInterval *));
    for (size_t i = 0; i < *out_count; i++) {
        const struct command_gap gap = i < fence->gap_count ? fence->gaps[i] : open;
        list[i] = ADMIN_NEW(call, fence_interval);
        list[i]->after = gap.after.v;
        list[i]->before = gap.before.v;
    }
    return list;
}

// A deleted keyspace may be restored, so its pins can still be released.
static const struct catalog_keyspace *keyspace_of(struct admin_call *call, uint32_t id) {
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(admin__core(call)), id);
    if (keyspace == NULL) { admin__not_found(call, "keyspace_id", "keyspace", ""); }
    return keyspace;
}

static void reply(struct admin_call *call, const struct command_space *space,
                  struct hlc_ts timestamp) {
    const Lightcone__V1__ShardRetainRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_of(call, request->keyspace_id);
    if (keyspace == NULL) { return; }
    Lightcone__V1__ShardRetainResponse response = LIGHTCONE__V1__SHARD_RETAIN_RESPONSE__INIT;
    if (space->end.size > SHARD_KEYSPACE_PREFIX_SIZE) {
        const struct slice next = shard_user_key(space->end);
        response.next = (ProtobufCBinaryData){next.size, (uint8_t *)next.data};
    }
    response.gc = space->held.gc.v;
    add_pins(call, &space->held, &response);
    add_backups(call, &space->held, &response);
    response.fences = list_fences(call, &space->held.fence, &response.n_fences);
    response.timestamp = timestamp.v;
    response.versions_size = space->versions_size;
    response.effects_size = space->effects_size;
    response.outcomes_size = space->outcomes_size;
    response.swept_gc = space->census.gc.v;
    response.alive_size = space->census.alive;
    response.history_size = space->census.history;
    response.dead_size = space->census.dead;
    response.retention_ms = keyspace->retention_ms;
    admin__reply(call, &response.base);
}

static void on_answer(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    struct command_space space;
    if (call == NULL) { return; }
    if (command_space_decode(result->payload, &space) == STATUS_OK) {
        reply(call, &space, result->certificate.timestamp);
    } else {
        admin__fail(call, STATUS_UNAVAILABLE, NULL, "cannot decode the shard's response");
    }
    command_held_deinit(&space.held);
}

static enum status take_backup(struct admin_call *call, struct command_retain *out,
                               struct err *err) {
    const Lightcone__V1__ShardRetainRequest *request = (const void *)call->request;
    if (request->backup->id == 0 || request->key.len > 0 || request->pin != NULL ||
        request->release != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "backup: requires an id and cannot be combined with key, pin or release");
    }
    if (request->ttl_ms > COMMAND_BACKUP_AGE_US_MAX / 1000) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "ttl_ms: must be at most 366 days");
    }
    *out = (struct command_retain){COMMAND_RETAIN_BACKUP,
                                   {request->backup->saved},
                                   request->backup->id,
                                   .ttl_us = request->ttl_ms * 1000};
    return STATUS_OK;
}

static enum status check_ttl(uint64_t ttl_ms, struct err *err) {
    return ttl_ms != 0 && ttl_ms <= COMMAND_PIN_TTL_US_MAX / 1000
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, "ttl_ms: must be between 1 ms and 7 days");
}

static enum status take_order(const Lightcone__V1__ShardRetainRequest *request,
                              struct command_retain *out, struct err *err) {
    *out = (struct command_retain){
        request->release != 0 ? COMMAND_RETAIN_UNPIN : COMMAND_RETAIN_LOOK, .id = request->release};
    if (request->pin == NULL) { return STATUS_OK; }
    if (request->release != 0 || request->pin->id == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "pin: requires an id and cannot be combined with release");
    }
    if (request->pin->follower != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "pin.follower: use FollowerSet");
    }
    if (check_ttl(request->ttl_ms, err) != STATUS_OK) { return err->status; }
    *out = (struct command_retain){
        COMMAND_RETAIN_PIN, {request->pin->at}, request->pin->id, .ttl_us = request->ttl_ms * 1000};
    out->effects = request->pin->effects;
    return admin__take_text("owner", request->pin->owner, out->owner, sizeof(out->owner), err);
}

static void send_order(struct admin_call *call, const struct command_retain *order,
                       struct slice key,
                       void (*done)(struct router_call *, const struct router_result *)) {
    struct codec_writer w = codec_rewrite(&call->payload);
    command_retain_encode(&w, order);
    ASSERT(w.status == STATUS_OK);
    admin__read(call, COMMAND_RETAIN, key, done);
}

void admin__shard_retain(struct admin_call *call) {
    const Lightcone__V1__ShardRetainRequest *request = (const void *)call->request;
    struct command_retain order = {0};
    struct slice key;
    struct err err;
    const struct catalog_keyspace *keyspace = keyspace_of(call, request->keyspace_id);
    if (keyspace == NULL ||
        !admin__full_key(call, request->keyspace_id, request->key, "key", &key)) {
        return;
    }
    const enum status st = request->backup != NULL ? take_backup(call, &order, &err)
                                                   : take_order(request, &order, &err);
    if (admin__failed(call, st, &err)) { return; }
    if (request->pin != NULL && admin__refuse_initializing(call, keyspace)) { return; }
    order.until_min.v = request->until_min;
    send_order(call, &order, key, on_answer);
}

// --- FollowerSet

struct follower_call {
    Lightcone__V1__FollowerSetResponse *response;
    struct slice key;     // of the first shard
    struct hlc_ts check;  // when that shard applied the claim or save
};

static void on_checked(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    const struct follower_call *self = call->progress;
    admin__reply(call, &self->response->base);
}

static void on_visited(struct admin_call *call, const struct fence_result *result) {
    const struct follower_call *self = call->progress;
    if (admin__failed(call, result->err.status, &result->err)) { return; }
    self->response->timestamp = result->latest.v;
    const struct command_retain order = {COMMAND_RETAIN_CHECKED, self->check,
                                         self->response->pin->id, .until_min = result->missed};
    send_order(call, &order, self->key, on_checked);
}

static void visit_shards(struct admin_call *call, const struct command_held *held,
                         struct hlc_ts timestamp) {
    const Lightcone__V1__FollowerSetRequest *request = (const void *)call->request;
    const struct command_follower *record = &held->followers.items[0].follower;
    struct follower_call *self = call->progress;
    self->check = timestamp;
    self->response->pin = pin_of(call, record);
    self->response->fences = list_fences(call, &held->fence, &self->response->n_fences);
    if (!request->claim && !request->check) {
        admin__reply(call, &self->response->base);
        return;
    }
    const struct command_retain order = {
        request->claim ? COMMAND_RETAIN_HOLD : COMMAND_RETAIN_CHECK, timestamp, record->id,
        .until_min = held->checks.completed, .hold = command_hold_for(record, timestamp)};
    admin__fence_run(
        call,
        (struct fence_config){.keyspace = request->keyspace_id, .goal = FENCE_HOLD, .hold = order},
        on_visited);
}

static void on_follower(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    struct command_space space;
    if (call == NULL) { return; }
    if (command_space_decode(result->payload, &space) != STATUS_OK ||
        space.held.followers.count != 1) {
        admin__fail(call, STATUS_UNAVAILABLE, NULL, "the shard's response lacks the follower");
    } else {
        visit_shards(call, &space.held, result->certificate.timestamp);
    }
    command_held_deinit(&space.held);
}

static enum status check_follower(const Lightcone__V1__FollowerSetRequest *request,
                                  struct err *err) {
    const Lightcone__V1__Pin *pin = request->pin;
    if (pin == NULL || pin->id == 0 || pin->follower == NULL || pin->at == HLC_MAX.v) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "pin: requires an id, a follower and a valid position");
    }
    if (pin->follower->start.len > SHARD_KEY_SIZE_MAX ||
        pin->follower->end.len > SHARD_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "pin.follower: a bound is longer than a key");
    }
    if (pin->follower->state.len > COMMAND_FOLLOWER_STATE_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "pin.follower.state: must be at most %d bytes",
                       COMMAND_FOLLOWER_STATE_SIZE_MAX);
    }
    if (request->lease_ms > request->ttl_ms) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "lease_ms: must be at most ttl_ms");
    }
    char owner[COMMAND_PIN_OWNER_SIZE];
    const enum status st = admin__take_text("owner", pin->owner, owner, sizeof(owner), err);
    return st == STATUS_OK ? check_ttl(request->ttl_ms, err) : st;
}

static struct command_retain follower_order(const Lightcone__V1__FollowerSetRequest *request) {
    const Lightcone__V1__Pin *pin = request->pin;
    const Lightcone__V1__Follower *it = pin->follower;
    return (struct command_retain){request->claim ? COMMAND_RETAIN_CLAIM : COMMAND_RETAIN_SAVE,
                                   {pin->at},
                                   pin->id,
                                   request->ttl_ms * 1000,
                                   .until_min = {request->until_min},
                                   .follower = {pin->id,
                                                {pin->at},
                                                .fence = it->fence,
                                                .process = request->process,
                                                .effects = pin->effects,
                                                .owner = slice_from_string(pin->owner),
                                                .start = slice_make(it->start.data, it->start.len),
                                                .end = slice_make(it->end.data, it->end.len),
                                                .state = slice_make(it->state.data, it->state.len)},
                                   .lease_us = (uint64_t)request->lease_ms * 1000,
                                   .resumes = request->resume};
}

void admin__follower_set(struct admin_call *call) {
    const Lightcone__V1__FollowerSetRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace = keyspace_of(call, request->keyspace_id);
    struct slice key;
    struct err err;
    if (keyspace == NULL || admin__failed(call, check_follower(request, &err), &err) ||
        admin__refuse_initializing(call, keyspace) ||
        !admin__full_key(call, keyspace->id, (ProtobufCBinaryData){0}, "key", &key)) {
        return;
    }
    struct catalog *catalog = node_core_catalog(admin__core(call));
    if (catalog_cluster_version(catalog) < CLUSTER_VERSION_FOLLOWERS) {
        admin__fail(call, STATUS_NOT_SUPPORTED, NULL,
                    "followers require cluster version 14: run `lightcone cluster upgrade`");
        return;
    }
    if (request->previous != 0 &&
        request->previous < shard_map_recovered_at(catalog_shard_map(catalog), keyspace->id).v) {
        admin__fail(call, STATUS_SNAPSHOT_TOO_OLD, NULL,
                    "an unsafe recovery may have lost commits");
        return;
    }
    struct follower_call *self = admin__alloc(call, sizeof(*self));
    *self = (struct follower_call){ADMIN_NEW(call, follower_set_response), .key = key};
    call->progress = self;
    const struct command_retain order = follower_order(request);
    send_order(call, &order, key, on_follower);
}
