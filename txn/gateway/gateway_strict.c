// SPDX-License-Identifier: Apache-2.0
// A call in a strict keyspace (docs/internals/protocols/strict-keyspaces.md):
//
//   take a floor --> run a copy of the call above it --> hold the answer until it is published
//
// Most calls wait for neither. Their leader takes the floor, or a read runs beside the tick and is
// checked afterward; and the response reports that the leader has published what it reveals.
#include "txn/gateway/gateway_strict.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_tick.h"
#include "txn/gateway/gateway_internal.h"

// From here, a round trip costs more than a longer turn in the commit queue.
#define FAR_NS UINT64_C(10000000)

enum floor_source {
    FLOOR_GIVEN,      // by the caller, or the call needs none
    FLOOR_BEFORE,     // from a tick, before the copy starts
    FLOOR_BESIDE,     // from a tick, while the copy runs
    FLOOR_AT_LEADER,  // by each leader that executes the copy
};

struct gateway_strict_call {
    struct gateway *gateway;
    struct router_call *call;
    struct router_call copy;
    struct gateway_tick tick;
    struct timer rerun;  // after a read has ended below its floor
    enum floor_source source;
    struct hlc_ts floor;                        // zero = not known here
    bool is_running;                            // the copy
    const struct router_result *floor_failure;  // while that cancels the copy
    struct buf payload;                         // of a read's copy
    struct buf memory;                          // the views of `answer`
    struct router_result answer;
    struct hlc_ts revealed;  // by `answer`; zero = there is none yet
    bool is_in_doubt;        // a copy that left the floor to its leader may have committed
    bool is_cancelled;
    uint64_t owner;
    size_t charged;  // in row_pool
    struct gateway_strict_call *prev;
    struct gateway_strict_call *next;
};

// --- Calls ---

static void finish(struct gateway_strict_call *self, const struct router_result *result) {
    struct gateway *gateway = self->gateway;
    struct router_call *call = self->call;
    ASSERT(!gateway_tick_is_waiting(&self->tick));
    timer_stop(&gateway->strict.timers, &self->rerun);
    DL_DELETE(gateway->strict.calls, self);
    fair_pool_release(&gateway->strict.pool, self->owner, 1);
    fair_pool_release(gateway->row_pool, self->owner, self->charged);
    call->id = 0;
    call->strict = NULL;
    call->done(call, result);
    buf_deinit(&self->payload);
    buf_deinit(&self->memory);
    mem_free(self);
}

// Clients take any other status to mean that a commit was not applied.
static void fail(struct gateway_strict_call *self, enum status status, struct slice detail) {
    const bool is_unpublished = self->revealed.v != 0 && command_traits(self->call->kind).mutates &&
                                !MUTANT(UNPUBLISHED_IS_FAILURE);
    const bool may_be_applied = is_unpublished || self->is_in_doubt;
    finish(self, &(struct router_result){.status = may_be_applied ? STATUS_UNKNOWN_OUTCOME : status,
                                         .detail = detail});
}

static void note_wait(const struct gateway_strict_call *self) {
    struct story *breakdown = self->call->story;
    if (breakdown == NULL) { return; }
    story_turn(breakdown, gateway__now(self->gateway), COMMAND_WAIT_PEER);
    breakdown->place = gateway__tick_place(&self->tick);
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
    if (result == &self->answer) { return true; }
    const size_t size = result->payload.size + result->detail.size + result->gaps.size;
    struct slice *views[] = {&self->answer.payload, &self->answer.detail, &self->answer.gaps};
    buf_deinit(&self->memory);
    buf_init(&self->memory, size + 1);
    if (!participant_may_wait(self->gateway->row_pool, self->owner, size) ||
        buf_reserve(&self->memory, size + 1) != STATUS_OK) {
        return false;
    }
    self->charged += size;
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

static void fail_to_keep(struct gateway_strict_call *self) {
    gateway_tick_cancel(&self->tick);
    fail(self, STATUS_OVERLOADED,
         SLICE_LITERAL("responses that wait for the keyspace's first shard are using too much "
                       "memory (limits.memory_mb); retry later"));
}

// Takes a result that is ordered after the floor.
static void conclude(struct gateway_strict_call *self, const struct router_result *result) {
    const enum command_kind kind = self->call->kind;
    // Otherwise a retry that reads at the floor could lose to the same abandoned commit forever.
    const struct hlc_ts conflict = gateway__conflict(kind, result);
    if (conflict.v != 0 && !MUTANT(CONFLICT_UNPUBLISHED)) {
        (void)gateway__publish_later(self->gateway, self->tick.keyspace, conflict);
    }
    if (!self->call->skips_publication) { self->revealed = gateway__revealed(kind, result); }
    if (!hlc_before(gateway_mark(self->gateway, self->tick.keyspace), self->revealed)) {
        finish(self, result);
    } else if (self->is_cancelled) {
        fail(self, STATUS_CANCELLED, SLICE_EMPTY);
    } else if (keep_answer(self, result)) {
        publish(self);
    } else {
        fail_to_keep(self);
    }
}

// --- The floor ---

// Takes the rows of a read that has run beside its floor.
static void check_floor(struct gateway_strict_call *self, const struct router_result *result) {
    if (!hlc_before(result->certificate.timestamp, self->floor)) {
        conclude(self, result);
    } else if (hlc_before(result->bounds.unchanged_until, self->floor)) {
        timer_by(&self->gateway->strict.timers, &self->rerun, TIMER_AT_ONCE);
    } else {
        struct router_result raised = *result;
        raised.certificate.timestamp = self->floor;
        if (result == &self->answer) { self->answer = raised; }
        conclude(self, result == &self->answer ? result : &raised);
    }
}

static bool is_available(const struct gateway *gateway, const struct shard_descriptor *shard) {
    return shard != NULL && shard->leader.v != 0 && !gateway_is_partitioned(gateway, shard->id);
}

static void conclude_delegated(struct gateway_strict_call *self,
                               const struct router_result *result) {
    const struct gateway *gateway = self->gateway;
    if (result->barrier == COMMAND_BARRIER_FLOOR) {
        MARK("gateway.strict.floor_taken_back");
        self->is_in_doubt = result->status == STATUS_UNKNOWN_OUTCOME;
        gateway__strict_take_floor(self);
        return;
    }
    const bool timed_out =
        result->status == STATUS_DEADLINE_EXCEEDED || result->status == STATUS_UNKNOWN_OUTCOME;
    const struct shard_descriptor *first =
        timed_out ? shard_map_next_of(gateway->config.map, self->tick.keyspace, NULL) : NULL;
    if (first == NULL || is_available(gateway, first) ||
        shard_descriptor_contains(first, self->call->key)) {
        conclude(self, result);
        return;
    }
    // The router blames the shard that it has asked, although that may have waited for its floor.
    char text[GATEWAY_TEXT_SIZE];
    gateway__blame_first_shard(first->id, "no leader responded in time", text);
    fail(self, result->status, slice_from_string(text));
}

static void on_answer(struct router_call *copy, const struct router_result *result) {
    struct gateway_strict_call *self = copy->strict;
    self->is_running = false;
    gateway__note_watermark(self->gateway, self->tick.keyspace, result);
    if (self->source == FLOOR_AT_LEADER) {
        conclude_delegated(self, result);
    } else if (self->source != FLOOR_BESIDE) {
        conclude(self, result);
    } else if (self->floor_failure != NULL) {
        fail(self, self->floor_failure->status, self->floor_failure->detail);
    } else if (result->status != STATUS_OK) {
        gateway_tick_cancel(&self->tick);
        finish(self, result);
    } else if (self->floor.v != 0) {
        check_floor(self, result);
    } else if (keep_answer(self, result)) {
        MARK("gateway.strict.read_waits");
        note_wait(self);
    } else {
        fail_to_keep(self);
    }
}

// An export names its time outside the snapshot.
static bool reads_present(const struct router_call *call, struct command_snapshot *out) {
    return call->kind != COMMAND_EXPORT && command_has_snapshot(call->kind) &&
           command_snapshot_peek(call->payload, out) == STATUS_OK &&
           command_consistency_is_strong(out->consistency) && out->at.v == 0;
}

// A write needs only the clock: each request carries it, and a leader follows it or refuses.
static void run(struct gateway_strict_call *self) {
    struct gateway *gateway = self->gateway;
    struct command_snapshot snapshot;
    hlc_adopt(gateway->config.hlc, self->floor);
    self->copy = *self->call;
    self->copy.id = 0;
    self->copy.done = on_answer;
    self->copy.maybe_applied |= self->is_in_doubt;
    self->copy.order = (struct command_order){
        .takes_floor = self->source == FLOOR_AT_LEADER,
        .publishes = !self->call->skips_publication &&
                     env_has_version(gateway->config.env, CLUSTER_VERSION_LEADER_ORDER)};
    if (reads_present(self->call, &snapshot) &&
        (self->floor.v != 0 || snapshot.consistency == COMMAND_STRICT)) {
        snapshot.at_least = hlc_larger(snapshot.at_least, self->floor);
        if (snapshot.consistency == COMMAND_STRICT) { snapshot.consistency = COMMAND_STRONG; }
        struct codec_writer w = codec_rewrite(&self->payload);
        command_snapshot_replace(&w, self->call->payload, &snapshot);
        if (w.status != STATUS_OK) {
            gateway_tick_cancel(&self->tick);
            fail(self, w.status, SLICE_LITERAL("out of memory for the read"));
            return;
        }
        self->copy.payload = buf_slice(&self->payload);
    }
    self->is_running = true;
    gateway__start(gateway, &self->copy);
}

static void rerun(void *ctx) {
    struct gateway_strict_call *self = ctx;
    self->source = FLOOR_BEFORE;
    run(self);
}

static void on_floor(struct gateway_tick *tick, const struct router_result *result) {
    struct gateway_strict_call *self = tick->ctx;
    self->floor = tick->mark;
    if (self->is_running) {
        if (result->status == STATUS_OK) { return; }
        self->floor_failure = result;
        gateway_cancel(self->gateway, &self->copy);
    } else if (result->status != STATUS_OK) {
        fail(self, result->status, result->detail);
    } else {
        story_turn(self->call->story, gateway__now(self->gateway), COMMAND_WAIT_NODE);
        if (self->source == FLOOR_BESIDE) {
            check_floor(self, &self->answer);
        } else {
            run(self);
        }
    }
}

void gateway__strict_take_floor(struct gateway_strict_call *self) {
    self->is_running = false;
    self->source = FLOOR_BEFORE;
    gateway_floor(self->gateway, &self->tick);
    note_wait(self);
}

// Returns the shard of a call that needs only one, or NULL.
static const struct shard_descriptor *only_shard(const struct gateway *gateway,
                                                 const struct router_call *call) {
    return gateway__may_be_many(gateway, call) ? NULL : gateway_shard_of(gateway, call->key);
}

// A floor is free on the node that leads the first shard. Elsewhere it takes a round trip from the
// leader or from here, which a read of keys can overlap.
static enum floor_source choose_source(const struct gateway *gateway,
                                       const struct router_call *call, uint32_t keyspace) {
    const bool reads_keys = call->kind == COMMAND_READ && call->partial_ms == 0;
    const enum floor_source own = reads_keys ? FLOOR_BESIDE : FLOOR_BEFORE;
    if ((!reads_keys && call->kind != COMMAND_COMMIT && call->kind != COMMAND_SCAN) ||
        !env_has_version(gateway->config.env, CLUSTER_VERSION_LEADER_ORDER)) {
        return own;
    }
    const struct shard_descriptor *shard = only_shard(gateway, call);
    if (shard != NULL && shard_descriptor_is_first(shard)) { return FLOOR_AT_LEADER; }
    const struct shard_descriptor *first = shard_map_next_of(gateway->config.map, keyspace, NULL);
    // A call that waits here for an unavailable first shard has certainly not been applied.
    if (!is_available(gateway, first)) { return own; }
    if (shard != NULL && node_id_equal(shard->leader, first->leader)) { return FLOOR_AT_LEADER; }
    if (reads_keys) { return own; }
    const bool may_queue =
        call->kind == COMMAND_COMMIT && (shard == NULL || command_commit_has_reads(call->payload));
    const struct gateway_config *config = &gateway->config;
    const bool is_far = config->round_trip_ns != NULL &&
                        config->round_trip_ns(config->ctx, first->leader) >= FAR_NS;
    return may_queue && !is_far ? own : FLOOR_AT_LEADER;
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
           (retain.action == COMMAND_RETAIN_PIN || retain.action == COMMAND_RETAIN_CLAIM);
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
    const bool read_index = snapshot.consistency == COMMAND_STRONG_READ_INDEX ||
                            (call->kind == COMMAND_COMMIT && shard_has_records(keyspace));
    self->tick = (struct gateway_tick){.keyspace = keyspace,
                                       .read_index = read_index,
                                       .privileged = fair_owner_is_privileged(owner),
                                       .deadline_ns = call->deadline_ns,
                                       .done = on_floor,
                                       .ctx = self};
    self->rerun = (struct timer){.fire = rerun, .ctx = self};
    self->floor = call->floor;
    self->source =
        needs_floor && lacks_floor(call) ? choose_source(gateway, call, keyspace) : FLOOR_GIVEN;
    buf_init(&self->payload, COMMAND_PAYLOAD_SIZE_MAX);
    DL_APPEND(gateway->strict.calls, self);
    call->id = GATEWAY_ID_STRICT;
    call->strict = self;
    if (self->source == FLOOR_BEFORE) {
        gateway__strict_take_floor(self);
        return true;
    }
    if (self->source == FLOOR_BESIDE) { gateway_floor(gateway, &self->tick); }
    run(self);
    return true;
}

void gateway__strict_cancel(struct gateway_strict_call *self) {
    self->is_cancelled = true;
    if (self->is_running) {
        gateway_cancel(self->gateway, &self->copy);
    } else {
        gateway_tick_cancel(&self->tick);
        fail(self, STATUS_CANCELLED, SLICE_EMPTY);
    }
}

void gateway__strict_close(struct gateway *gateway) {
    while (gateway->strict.calls != NULL) {
        gateway__strict_cancel(gateway->strict.calls);
    }
    fair_pool_deinit(&gateway->strict.pool);
}
