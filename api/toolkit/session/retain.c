// SPDX-License-Identifier: Apache-2.0
// Each answer names the key at which the next shard begins, so a split cannot hide a shard.
#include "api/toolkit/session/retain.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/fan_out.h"
#include "api/toolkit/session/json_fields.h"
#include "api/toolkit/session/operation.h"
#include "dataplane/shard/shard_pin.h"

#include <inttypes.h>

enum { ATTEMPTS = 3, FENCE_ATTEMPTS = 8, FENCE_PAUSE_MS = 1000 };

struct walk {
    const struct session *session;
    Lightcone__V1__ShardRetainRequest request;
    retain_visit_fn visit;
    void *ctx;
};

static bool is_unavailable(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
}

static const Lightcone__V1__ShardRetainResponse *ask_shard(
    const struct session *session, const Lightcone__V1__ShardRetainRequest *request,
    struct err *err) {
    for (int attempt = 1;; attempt++) {
        const Lightcone__V1__ShardRetainResponse *shard = CALL(session, ShardRetain, request, err);
        if (attempt == ATTEMPTS || !is_unavailable(err->status)) { return shard; }
        session_note_retry(session, err);
    }
}

static enum status walk_range(void *ctx, const struct fan_range *range, struct err *err) {
    const struct walk *self = ctx;
    Lightcone__V1__ShardRetainRequest request = self->request;
    request.key = (ProtobufCBinaryData){range->start.size, (uint8_t *)range->start.data};
    const size_t mark = arena_mark();
    do {
        const Lightcone__V1__ShardRetainResponse *shard = ask_shard(self->session, &request, err);
        if (shard == NULL) { return err->status; }
        arena_release(mark, shard);
        (void)pthread_mutex_lock(range->lock);
        if (self->visit != NULL) { self->visit(self->ctx, shard); }
        (void)pthread_mutex_unlock(range->lock);
        request.key = shard->next;
    } while (fan_range_continues(range, slice_make(request.key.data, request.key.len)));
    return STATUS_OK;
}

enum status retain_walk(const struct session *session, Lightcone__V1__ShardRetainRequest request,
                        retain_visit_fn visit, void *ctx, struct err *err) {
    const struct session walked = {session->client, .keyspace = request.keyspace_id};
    return fan_out(&walked, walk_range, &(struct walk){session, request, visit, ctx}, err);
}

enum status retain_find(const struct session *session, struct retain_query query,
                        retain_visit_fn visit, void *ctx, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    request.release = query.is_current ? query.id ^ 2 : 0;  // an unused id
    const Lightcone__V1__ShardRetainResponse *first = ask_shard(session, &request, err);
    if (first == NULL) { return err->status; }
    for (size_t i = 0; i < first->n_pins; i++) {
        if (first->pins[i]->id == query.id && first->pins[i]->follower != NULL) {
            visit(ctx, first);
            return STATUS_OK;
        }
    }
    return retain_walk(session, request, visit, ctx, err);
}

struct pin_search {
    struct retain_pin_state wanted;
    bool is_lost;
};

static void look_for_pin(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct pin_search *self = ctx;
    const struct retain_pin_state wanted = self->wanted;
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Pin *it = shard->pins[i];
        if (it->id == wanted.id && it->until >= wanted.until_min && it->at >= wanted.at_min &&
            (wanted.at_max == 0 || it->at <= wanted.at_max)) {
            return;
        }
    }
    self->is_lost = true;
}

enum status retain_check_pin(const struct session *session, struct retain_pin_state pin,
                             struct err *err) {
    struct pin_search search = {.wanted = pin};
    enum status st =
        retain_find(session, (struct retain_query){pin.id, false}, look_for_pin, &search, err);
    if (pin.skips_unavailable && is_unavailable(st)) { st = STATUS_OK; }
    if (st == STATUS_OK && search.is_lost) {
        search.is_lost = false;
        st = retain_find(session, (struct retain_query){pin.id, true}, look_for_pin, &search, err);
    }
    if (st != STATUS_OK || !search.is_lost) { return st; }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD, RETAIN_PIN_LOST);
}

enum status retain_set_pin(const struct session *session, struct retain_pin_spec spec,
                           retain_visit_fn visit, void *ctx, struct err *err) {
    char by[OPERATION_BY_SIZE];
    char owner[2 * OPERATION_BY_SIZE];
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    operation_name_operator(by);
    (void)snprintf(owner, sizeof(owner), "%s%s", spec.owner_prefix, by);
    pin.id = spec.id;
    pin.at = spec.at;
    pin.owner = owner;
    pin.effects = spec.effects;
    request.keyspace_id = session->keyspace;
    request.pin = &pin;
    request.ttl_ms = spec.ttl_ms;
    request.until_min = spec.until_min;
    return retain_walk(session, request, visit, ctx, err);
}

void retain_note_present(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    uint64_t *latest = ctx;
    if (shard->timestamp > *latest) { *latest = shard->timestamp; }
}

enum status retain_release(const struct session *session, uint64_t id, struct err *err) {
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    request.release = id;
    return retain_walk(session, request, NULL, NULL, err);
}

enum status retain_fence(const struct session *session,
                         const Lightcone__V1__KeyspaceFenceRequest *request,
                         Lightcone__V1__KeyspaceFenceResponse **out, struct err *err) {
    for (int attempt = 1;; attempt++) {
        struct err cause;
        *out = CALL(session, KeyspaceFence, request, &cause);
        if (*out != NULL) { return STATUS_OK; }
        if (attempt == FENCE_ATTEMPTS ||
            (!status_is_retryable(cause.status) && cause.status != STATUS_DEADLINE_EXCEEDED)) {
            return err_set(err, cause.status, "%s", cause.message);
        }
        session_note_retry(session, &cause);
        wait_pause(FENCE_PAUSE_MS);
    }
}

enum status retain_start_history(const struct session *session, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *response = NULL;
    request.keyspace_id = session->keyspace;
    request.action = LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FLOOR;
    return retain_fence(session, &request, &response, err);
}

json_t *retain_json(const Lightcone__V1__ShardRetainResponse *shard) {
    return json_of(shard, "retention_ms gc:time versions_size effects_size outcomes_size "
                          "pins{" RETAIN_PIN_FIELDS "} "
                          "swept_gc(sweep={gc=swept_gc:time alive_size history_size dead_size})");
}

const char *retain_owner_text(const Lightcone__V1__Pin *pin) {
    const struct slice owner = slice_from_string(pin->owner);
    const bool is_ledger = slice_equal(owner, SLICE_LITERAL(SHARD_FOLLOW_PIN_OWNER "ledger")) ||
                           slice_has_prefix(owner, SLICE_LITERAL(SHARD_FOLLOW_PIN_OWNER "ledger "));
    return is_ledger || shard_is_feed_owner(owner) ? pin->owner + strlen(SHARD_FOLLOW_PIN_OWNER)
                                                   : pin->owner;
}

void retain_print(struct cli *cli, const Lightcone__V1__ShardRetainResponse *shard) {
    char texts[3][TEXT_SIZE];
    const uint64_t all = shard->versions_size + shard->effects_size + shard->outcomes_size;
    (void)fprintf(cli->out,
                  "on disk: versions %s, outbox %s, outcomes of the last 24 hours %s (%" PRIu64
                  " %%)\n",
                  units_format_size(shard->versions_size, texts[0]),
                  units_format_size(shard->effects_size, texts[1]),
                  units_format_size(shard->outcomes_size, texts[2]),
                  all > 0 ? shard->outcomes_size * 100 / all : 0);
    if (shard->swept_gc != 0) {
        (void)fprintf(cli->out,
                      "versions at the last garbage collection: live %s, history %s, garbage %s\n",
                      units_format_size(shard->alive_size, texts[0]),
                      units_format_size(shard->history_size, texts[1]),
                      units_format_size(shard->dead_size, texts[2]));
    }
    (void)fprintf(cli->out, "retention %s; history is readable from %s\n",
                  text_format_retention(shard->retention_ms, texts[0]),
                  shard->gc != 0 ? text_format_timestamp(shard->gc, texts[1]) : "the beginning");
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Pin *pin = shard->pins[i];
        (void)fprintf(cli->out, "pin %016" PRIx64 " (%s) retains versions from %s, expires at %s\n",
                      pin->id, retain_owner_text(pin),
                      pin->at != 0 ? text_format_timestamp(pin->at, texts[0]) : "the beginning",
                      text_format_timestamp(pin->until, texts[1]));
    }
}
