// SPDX-License-Identifier: Apache-2.0
// ShardRetain: one order to the leader of the shard that holds a key.
#include "api/admin/admin_keyspace.h"
#include "dataplane/base/assert.h"
#include "txn/command/command_retain.h"

static void add_pins(struct admin_call *call, const struct command_held *held,
                     Lightcone__V1__ShardRetainResponse *out) {
    out->pins = admin__alloc(call, held->pin_count * sizeof(Lightcone__V1__Pin *));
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

static void add_fences(struct admin_call *call, const struct command_fence *fence,
                       Lightcone__V1__ShardRetainResponse *out) {
    const struct command_gap open = {.after = command_fence_read_limit(fence)};
    out->n_fences = fence->gap_count + fence->raised;
    out->fences = admin__alloc(call, out->n_fences * sizeof(Lightcone__V1__FenceInterval *));
    for (size_t i = 0; i < out->n_fences; i++) {
        const struct command_gap gap = i < fence->gap_count ? fence->gaps[i] : open;
        out->fences[i] = ADMIN_NEW(call, fence_interval);
        out->fences[i]->after = gap.after.v;
        out->fences[i]->before = gap.before.v;
    }
}

// A deleted keyspace may be restored, so its pins can still be released.
static const struct catalog_keyspace *keyspace_of(struct admin_call *call) {
    const Lightcone__V1__ShardRetainRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(admin__core(call)), request->keyspace_id);
    if (keyspace == NULL) { admin__not_found(call, "keyspace_id", "keyspace", ""); }
    return keyspace;
}

static void reply(struct admin_call *call, const struct command_space *space,
                  struct hlc_ts timestamp) {
    const struct catalog_keyspace *keyspace = keyspace_of(call);
    if (keyspace == NULL) { return; }
    Lightcone__V1__ShardRetainResponse response = LIGHTCONE__V1__SHARD_RETAIN_RESPONSE__INIT;
    if (space->end.size > SHARD_KEYSPACE_PREFIX_SIZE) {
        const struct slice next = shard_user_key(space->end);
        response.next = (ProtobufCBinaryData){next.size, (uint8_t *)next.data};
    }
    response.gc = space->held.gc.v;
    add_pins(call, &space->held, &response);
    add_backups(call, &space->held, &response);
    add_fences(call, &space->held.fence, &response);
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
    if (catalog_cluster_version(node_core_catalog(admin__core(call))) <
        CLUSTER_VERSION_BACKUP_ALERT) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "backup: requires cluster version 12: run `lightcone cluster upgrade`");
    }
    *out = (struct command_retain){COMMAND_RETAIN_BACKUP,
                                   {request->backup->saved},
                                   request->backup->id,
                                   .ttl_us = request->ttl_ms * 1000};
    return STATUS_OK;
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
    if (request->ttl_ms == 0 || request->ttl_ms > COMMAND_PIN_TTL_US_MAX / 1000) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "ttl_ms: must be between 1 ms and 7 days");
    }
    *out = (struct command_retain){
        COMMAND_RETAIN_PIN, {request->pin->at}, request->pin->id, .ttl_us = request->ttl_ms * 1000};
    out->effects = request->pin->effects;
    return admin__take_text("owner", request->pin->owner, out->owner, sizeof(out->owner), err);
}

void admin__shard_retain(struct admin_call *call) {
    const Lightcone__V1__ShardRetainRequest *request = (const void *)call->request;
    struct command_retain order = {0};
    struct slice key;
    struct err err;
    if (keyspace_of(call) == NULL ||
        !admin__full_key(call, request->keyspace_id, request->key, "key", &key)) {
        return;
    }
    const enum status st = request->backup != NULL ? take_backup(call, &order, &err)
                                                   : take_order(request, &order, &err);
    if (admin__failed(call, st, &err)) { return; }
    if (request->pin != NULL && admin__refuse_initializing(call, keyspace_of(call))) { return; }
    if (order.effects && catalog_cluster_version(node_core_catalog(admin__core(call))) <
                             CLUSTER_VERSION_BACKUP_RECORDS) {
        admin__fail(
            call, STATUS_FAILED_PRECONDITION, "effects",
            "pinning outbox messages requires cluster version 11: run `lightcone cluster upgrade`");
        return;
    }
    if (catalog_cluster_version(node_core_catalog(admin__core(call))) >=
        CLUSTER_VERSION_PIN_RENEWAL) {
        order.until_min.v = request->until_min;
    }
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    command_retain_encode(&w, &order);
    ASSERT(w.status == STATUS_OK);
    admin__read(call, COMMAND_RETAIN, key, on_answer);
}
