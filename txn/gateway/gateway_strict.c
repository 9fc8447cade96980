// SPDX-License-Identifier: Apache-2.0
// A call in a strict keyspace (docs/internals/protocols/strict-keyspaces.md):
//
//   wait for a floor --> run a copy of the call above it --> hold the answer until it is published
//
// Either wait is skipped if the call does not need it. The copy takes the ordinary path, so its
// turn in the commit queue covers neither wait.
#include "txn/gateway/gateway_strict.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_tick.h"
#include "txn/gateway/gateway_internal.h"

struct gateway_strict_call {
    struct gateway *gateway;
    struct router_call *call;
    struct router_call copy;
    struct gateway_tick tick;
    struct buf memory;  // the payload of a read's copy, and then the views of `answer`
    struct router_result answer;
    struct hlc_ts revealed;  // by `answer`; zero = there is none yet
    bool is_cancelled;
    uint64_t owner;
    size_t charged;  // in row_pool
    struct gateway_strict_call *prev;
    struct gateway_strict_call *next;
};

// --- What a result reveals ---
// The newest timestamp that a result reveals must be published first. Zero = none.

// An ID that was settled as aborted says nothing about the data.
static struct hlc_ts of_outcome(const struct command_outcome *outcome) {
    const bool skipped = outcome->status != STATUS_OK && MUTANT(REFUSAL_UNPUBLISHED);
    return outcome->status == STATUS_CANCELLED || skipped ? HLC_ZERO : outcome->timestamp;
}

static struct hlc_ts of_encoded_outcome(struct slice payload) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, payload);
    return command_outcome_decode(&r, &outcome) == STATUS_OK ? of_outcome(&outcome) : HLC_ZERO;
}

static struct hlc_ts of_commit(const struct router_result *result) {
    if (result->status == STATUS_ABORTED_RETRY) { return HLC_ZERO; }
    if (MUTANT(COMMIT_UNPUBLISHED) && result->status == STATUS_OK) { return HLC_ZERO; }
    if (MUTANT(PUBLISHES_FIRST_PREPARE)) { return result->certificate.timestamp; }
    return of_encoded_outcome(result->payload);
}

static struct hlc_ts of_settlement(struct slice payload) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, payload);
    const bool has_outcome =
        command_txn_answer_decode(&r, &answer) == STATUS_OK && answer.has_outcome;
    return has_outcome ? of_outcome(&answer.outcome) : HLC_ZERO;
}

// A key that is absent has the version of its deletion or expiry.
static struct hlc_ts of_rows(const struct router_result *result) {
    struct hlc_ts newest = HLC_ZERO;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    while (codec_remaining(&r) > 0) {
        struct command_row row;
        if (command_read_row_decode(&r, &row) != STATUS_OK) {
            return result->certificate.timestamp;
        }
        if (row.found || !MUTANT(ABSENCE_UNPUBLISHED)) { newest = hlc_larger(newest, row.version); }
    }
    return newest;
}

static struct hlc_ts revealed_ts(enum command_kind kind, const struct router_result *result) {
    if (result->certificate.method == COMMAND_METHOD_NONE) { return HLC_ZERO; }
    if (kind == COMMAND_COMMIT) { return of_commit(result); }
    if (result->status != STATUS_OK) { return HLC_ZERO; }
    if (kind == COMMAND_TXN_STATUS || kind == COMMAND_RESOLVE) {
        if (MUTANT(REPEAT_UNPUBLISHED)) { return HLC_ZERO; }
        return kind == COMMAND_RESOLVE ? of_settlement(result->payload)
                                       : of_encoded_outcome(result->payload);
    }
    if (MUTANT(READ_UNPUBLISHED)) { return HLC_ZERO; }
    // A range does not list the deletions that it has met.
    return kind == COMMAND_READ && result->gaps.size == 0 ? of_rows(result)
                                                          : result->certificate.timestamp;
}

// Returns the version that has made a commit's read stale.
static struct hlc_ts conflict_ts(enum command_kind kind, const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, result->payload);
    if (kind != COMMAND_COMMIT || result->status != STATUS_ABORTED_RETRY ||
        command_txn_answer_decode(&r, &answer) != STATUS_OK ||
        answer.reason != COMMAND_REASON_READ) {
        return HLC_ZERO;
    }
    return answer.timestamp.v != 0 ? answer.timestamp : result->certificate.timestamp;
}

// --- Calls ---

static void finish(struct gateway_strict_call *self, const struct router_result *result) {
    struct gateway *gateway = self->gateway;
    struct router_call *call = self->call;
    ASSERT(!gateway_tick_is_waiting(&self->tick));
    DL_DELETE(gateway->strict.calls, self);
    fair_pool_release(&gateway->strict.pool, self->owner, 1);
    fair_pool_release(gateway->row_pool, self->owner, self->charged);
    call->id = 0;
    call->strict = NULL;
    call->done(call, result);
    buf_deinit(&self->memory);
    mem_free(self);
}

// Clients take any other status to mean that a commit was not applied.
static void fail(struct gateway_strict_call *self, enum status status, struct slice detail) {
    const bool may_be_applied = self->revealed.v != 0 && command_traits(self->call->kind).mutates &&
                                !MUTANT(UNPUBLISHED_IS_FAILURE);
    finish(self, &(struct router_result){.status = may_be_applied ? STATUS_UNKNOWN_OUTCOME : status,
                                         .detail = detail});
}

static void note_wait(const struct gateway_strict_call *self) {
    struct story *story = self->call->story;
    if (story == NULL) { return; }
    story_turn(story, gateway__now(self->gateway), COMMAND_WAIT_PEER);
    story->place = gateway__tick_place(&self->tick);
}

// --- Publication ---

static void on_published(struct gateway_tick *tick, const struct router_result *result) {
    struct gateway_strict_call *self = tick->ctx;
    if (result->status == STATUS_OK) {
        finish(self, &self->answer);
    } else {
        fail(self, result->status, result->detail);
    }
}

// Returns false if there is no memory for the answer.
static bool keep_answer(struct gateway_strict_call *self, const struct router_result *result) {
    const size_t size = result->payload.size + result->detail.size + result->gaps.size;
    struct slice *views[] = {&self->answer.payload, &self->answer.detail, &self->answer.gaps};
    buf_deinit(&self->memory);
    buf_init(&self->memory, size + 1);
    if (!participant_may_wait(self->gateway->row_pool, self->owner, size) ||
        buf_reserve(&self->memory, size + 1) != STATUS_OK) {
        return false;
    }
    self->charged = size;
    fair_pool_charge(self->gateway->row_pool, self->owner, size);
    self->answer = *result;
    self->answer.rows = NULL;
    for (size_t i = 0; i < sizeof(views) / sizeof(views[0]); i++) {
        const uint8_t *kept = self->memory.data + self->memory.size;
        const enum status st = buf_append(&self->memory, *views[i]);
        ASSERT(st == STATUS_OK);
        views[i]->data = kept;
    }
    return true;
}

static void publish(struct gateway_strict_call *self) {
    struct command_commit_reader reader;
    if (self->call->kind == COMMAND_COMMIT && self->call->holds_claims &&
        command_commit_open(&reader, self->call->payload) == STATUS_OK) {
        gateway__claims_release(self->gateway, reader.txn);
    }
    if (self->call->kind != COMMAND_COMMIT) { MARK("gateway.strict.read_waits"); }
    // Even a deposed leader publishes safely, since its successor starts above its ceiling.
    self->tick.read_index = false;
    self->tick.done = on_published;
    gateway_publish(self->gateway, &self->tick, self->revealed);
    note_wait(self);
}

static void on_answer(struct router_call *copy, const struct router_result *result) {
    struct gateway_strict_call *self = copy->strict;
    // Otherwise a retry that reads at the floor could lose to the same abandoned commit forever.
    const struct hlc_ts conflict = conflict_ts(copy->kind, result);
    if (conflict.v != 0 && !MUTANT(CONFLICT_UNPUBLISHED)) {
        (void)gateway__publish_later(self->gateway, self->tick.keyspace, conflict);
    }
    if (!copy->skips_publication) { self->revealed = revealed_ts(copy->kind, result); }
    if (!hlc_before(gateway_mark(self->gateway, self->tick.keyspace), self->revealed)) {
        finish(self, result);
    } else if (self->is_cancelled) {
        fail(self, STATUS_CANCELLED, SLICE_EMPTY);
    } else if (keep_answer(self, result)) {
        publish(self);
    } else {
        fail(self, STATUS_OVERLOADED,
             SLICE_LITERAL("responses that wait for the keyspace's first shard are using too much "
                           "memory (limits.memory_mb); retry later"));
    }
}

// --- The floor ---

// An export names its time outside the snapshot.
static bool reads_present(const struct router_call *call, struct command_snapshot *out) {
    return call->kind != COMMAND_EXPORT && command_has_snapshot(call->kind) &&
           command_snapshot_peek(call->payload, out) == STATUS_OK &&
           command_consistency_is_strong(out->consistency) && out->at.v == 0;
}

// A write needs only the clock: each request carries it, and a leader follows it or refuses.
static void run(struct gateway_strict_call *self, struct hlc_ts floor) {
    struct command_snapshot snapshot;
    hlc_adopt(self->gateway->config.hlc, floor);
    self->copy = *self->call;
    self->copy.id = 0;
    self->copy.done = on_answer;
    if (reads_present(self->call, &snapshot)) {
        snapshot.at_least = hlc_larger(snapshot.at_least, floor);
        if (snapshot.consistency == COMMAND_STRICT) { snapshot.consistency = COMMAND_STRONG; }
        struct codec_writer w = codec_rewrite(&self->memory);
        command_snapshot_replace(&w, self->call->payload, &snapshot);
        if (w.status != STATUS_OK) {
            fail(self, w.status, SLICE_LITERAL("out of memory for the read"));
            return;
        }
        self->copy.payload = buf_slice(&self->memory);
    }
    gateway__start(self->gateway, &self->copy);
}

static void on_floor(struct gateway_tick *tick, const struct router_result *result) {
    struct gateway_strict_call *self = tick->ctx;
    if (result->status == STATUS_OK) {
        story_turn(self->call->story, gateway__now(self->gateway), COMMAND_WAIT_NODE);
        run(self, tick->mark);
    } else {
        fail(self, result->status, result->detail);
    }
}

// --- Entry points ---

// The payload of a range says where it starts, and its call may have no key.
static uint32_t keyspace_of(const struct router_call *call) {
    struct command_scan scan;
    if (call->key.size >= SHARD_KEYSPACE_PREFIX_SIZE) { return shard_keyspace_of(call->key); }
    const bool is_range = command_traits(call->kind).subject == COMMAND_OF_RANGE &&
                          command_scan_decode(call->payload, &scan) == STATUS_OK;
    return is_range ? shard_keyspace_of(scan.start) : 0;
}

static bool pins_history(const struct router_call *call) {
    struct command_retain retain;
    return call->kind == COMMAND_RETAIN &&
           command_retain_decode(call->payload, &retain) == STATUS_OK &&
           retain.action == COMMAND_RETAIN_PIN;
}

static bool only_publishes(const struct router_call *call) {
    return call->kind == COMMAND_TXN_STATUS || call->kind == COMMAND_RESOLVE ||
           (call->publishes && command_has_snapshot(call->kind) && !MUTANT(LATER_READ_UNPUBLISHED));
}

static bool lacks_floor(const struct router_call *call) {
    if (call->floor.v != 0) { return false; }
    if (call->kind == COMMAND_COMMIT) { return !MUTANT(WRITE_WITHOUT_FLOOR); }
    if (call->publishes) { return !MUTANT(SNAPSHOT_WITHOUT_FLOOR); }
    return !MUTANT(GET_WITHOUT_FLOOR);
}

bool gateway__strict_start(struct gateway *gateway, struct router_call *call) {
    const uint32_t keyspace = keyspace_of(call);
    if (!shard_is_strict(keyspace) || call->strict != NULL) { return false; }
    struct command_snapshot snapshot = {0};
    const bool needs_floor =
        call->kind == COMMAND_COMMIT || reads_present(call, &snapshot) || pins_history(call);
    if (!needs_floor && !only_publishes(call)) { return false; }
    const uint64_t owner = router_call_owner(call);
    if (!fair_pool_take(&gateway->strict.pool, owner, 1)) {
        gateway->stats.overloaded++;
        gateway__end_call(call, STATUS_OVERLOADED,
                          "too many calls to strict keyspaces are in flight on this node");
        return true;
    }
    struct gateway_strict_call *self = mem_alloc(sizeof(*self));
    self->gateway = gateway;
    self->call = call;
    self->owner = owner;
    self->tick =
        (struct gateway_tick){.keyspace = keyspace,
                              .read_index = snapshot.consistency == COMMAND_STRONG_READ_INDEX,
                              .privileged = fair_owner_is_privileged(owner),
                              .deadline_ns = call->deadline_ns,
                              .done = on_floor,
                              .ctx = self};
    buf_init(&self->memory, COMMAND_PAYLOAD_SIZE_MAX);
    DL_APPEND(gateway->strict.calls, self);
    call->id = GATEWAY_ID_STRICT;
    call->strict = self;
    if (needs_floor && lacks_floor(call)) {
        gateway_floor(gateway, &self->tick);
        note_wait(self);
    } else {
        run(self, call->floor);
    }
    return true;
}

void gateway__strict_cancel(struct gateway_strict_call *self) {
    self->is_cancelled = true;
    if (gateway_tick_is_waiting(&self->tick)) {
        gateway_tick_cancel(&self->tick);
        fail(self, STATUS_CANCELLED, SLICE_EMPTY);
    } else {
        gateway_cancel(self->gateway, &self->copy);
    }
}

void gateway__strict_close(struct gateway *gateway) {
    while (gateway->strict.calls != NULL) {
        gateway__strict_cancel(gateway->strict.calls);
    }
    fair_pool_deinit(&gateway->strict.pool);
}
