// SPDX-License-Identifier: Apache-2.0
// The first shard is fenced first and reopened last. So it excludes other restores, and it records
// the timestamps and the decision, which later rounds copy to the other shards.
//
// LIFT repeats the rounds of RAISE. That resolves the restore's own transactions, yields a
// timestamp above its writes, and completes a RAISE that was interrupted.
#include "txn/fence/fence.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_retain.h"

#include <inttypes.h>
#include <string.h>

enum { CALLS_MAX = 256, RUN_RANDOM_BITS = 32 };

// --- Comparing fences after an unsafe recovery ---
// The first shard represents all only while no log loses entries. An unsafe recovery cuts each log
// at a different point, so then every shard has to show the steps that were taken before it.
// A restore that began after the latest recovery is never refused.

struct fence_summary {
    uint32_t count;
    struct command_fence ahead;   // of the shard that has seen the most
    struct command_fence behind;  // and the least
};

static bool is_decided(const struct command_fence *fence) {
    return fence->decision != COMMAND_FENCE_UNDECIDED;
}

static uint64_t progress(const struct command_fence *fence) {
    return (uint64_t)fence->restore.id * 3 + (fence->frozen.v != 0) + is_decided(fence);
}

static void summary_add(struct fence_summary *self, const struct command_fence *fence) {
    if (progress(fence) > progress(&self->ahead)) { self->ahead = *fence; }
    if (self->count++ == 0 || progress(fence) < progress(&self->behind)) { self->behind = *fence; }
}

static bool is_torn(const struct fence_summary *self, const struct command_fence *first,
                    struct hlc_ts recovered) {
    const struct command_fence *ahead = &self->ahead;
    if (is_decided(ahead) && hlc_before(ahead->reopened, recovered)) {
        return progress(&self->behind) != progress(ahead);
    }
    if (ahead->frozen.v != 0 && hlc_before(ahead->frozen, recovered)) {
        return self->behind.restore.id != ahead->restore.id ||
               !hlc_equal(first->frozen, ahead->frozen);
    }
    return hlc_before(ahead->since, recovered) && first->restore.id != ahead->restore.id;
}

static bool decides_to_finish(const struct fence_config *config,
                              const struct command_fence *first) {
    return (config->goal == FENCE_DECIDE || config->goal == FENCE_LIFT) &&
           config->order.decision == COMMAND_FENCE_FINISH &&
           (first->restore.id != config->order.restore.id || !is_decided(first));
}

// Call it once all shards are added. FAILED_PRECONDITION, also in result->err: the job could expose
// a partial restore.
static enum status summary_check(const struct fence_summary *self,
                                 const struct fence_config *config, struct fence_result *result) {
    const uint32_t restore = config->order.restore.id;
    const uint32_t latest = self->ahead.restore.id;
    // A staging keyspace is fenced under its own id, and has no clients.
    const uint32_t own = shard_restore_id(config->keyspace);
    if (restore == own || latest == own) { return STATUS_OK; }
    if ((result->raised || restore == latest) &&
        is_torn(self, &result->first, shard_map_recovered_at(config->map, config->keyspace))) {
        return err_set(&result->err, STATUS_FAILED_PRECONDITION,
                       "an unsafe recovery may have lost part of restore %" PRIu32
                       ", so it can neither resume nor abort: restore again with --replace --swap, "
                       "and delete the old staging keyspace",
                       latest);
    }
    const uint32_t staging = config->keyspace - own + restore;  // it has the mode of its target
    if (decides_to_finish(config, &result->first) &&
        shard_map_recovered_at(config->map, staging).v != 0) {
        return err_set(&result->err, STATUS_FAILED_PRECONDITION,
                       "the staging keyspace may have lost rows in an unsafe recovery: "
                       "abort this restore, and start it again");
    }
    return STATUS_OK;
}

// --- Rounds ---

enum round {
    ROUND_INSPECT,  // nothing is fenced unless all shards answer
    ROUND_RAISE_FIRST,
    ROUND_RAISE_ALL,
    ROUND_FREEZE_FIRST,
    ROUND_FREEZE_ALL,
    ROUND_DECIDE,
    ROUND_LIFT_REST,
    ROUND_LIFT_FIRST,
    ROUND_CLOCKS,
    ROUND_START_HISTORY,
    ROUND_BROADCAST,
    ROUND_ALERT,
    ROUND_HOLD,
};

static const struct {
    enum round first;
    enum round last;
} ROUNDS[] = {
    [FENCE_LOOK] = {ROUND_INSPECT, ROUND_INSPECT},
    [FENCE_RAISE] = {ROUND_INSPECT, ROUND_FREEZE_ALL},
    [FENCE_DECIDE] = {ROUND_INSPECT, ROUND_DECIDE},
    [FENCE_LIFT] = {ROUND_INSPECT, ROUND_LIFT_FIRST},
    [FENCE_START_HISTORY] = {ROUND_CLOCKS, ROUND_START_HISTORY},
    [FENCE_BROADCAST] = {ROUND_BROADCAST, ROUND_BROADCAST},
    [FENCE_ALERT] = {ROUND_ALERT, ROUND_ALERT},
    [FENCE_HOLD] = {ROUND_HOLD, ROUND_HOLD},
};

// The range of one shard, as the map had it when the job began.
struct part {
    struct router_call call;  // first
    struct fence_job *job;
    struct bytes *start;
    struct bytes *end;
    struct bytes *next;  // where the round continues; NULL = it is done here
};

struct fence_job {
    struct fence_config config;
    struct fence_result result;
    enum round round;
    struct buf payload;
    struct fence_summary summary;
    struct part *parts;
    uint32_t part_count;
    uint32_t calling;
};

// --- Rounds

static bool reaches(struct slice end, struct slice limit) {
    return end.size == 0 || (limit.size > 0 && slice_compare(end, limit) >= 0);
}

static void cut_parts(struct fence_job *self) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(self->config.keyspace, prefix);
    struct slice start = slice_make(prefix, sizeof(prefix));
    const struct slice limit = command_keyspace_end(start, next);
    for (bool last = false; !last;) {
        const struct shard_descriptor *shard = shard_map_find(self->config.map, start);
        last = shard == NULL || reaches(bytes_slice(shard->end), limit);
        const struct slice end = last ? limit : bytes_slice(shard->end);
        self->parts = mem_realloc(self->parts, (self->part_count + 1) * sizeof(*self->parts));
        self->parts[self->part_count++] =
            (struct part){.job = self, .start = bytes_copy(start), .end = bytes_copy(end)};
        start = end;
    }
}

// The first shard may have absorbed other parts, which must not reopen it early. No call may be
// running for those.
static void extend_first_part(struct fence_job *self, struct slice end) {
    struct part *first = &self->parts[0];
    if (reaches(bytes_slice(first->end), end)) { return; }
    bytes_unref(first->end);
    first->end = bytes_copy(end);
    uint32_t kept = 1;
    for (uint32_t i = 1; i < self->part_count; i++) {
        struct part part = self->parts[i];
        if (reaches(end, bytes_slice(part.end))) {
            bytes_unref(part.start);
            bytes_unref(part.end);
        } else {
            self->parts[kept++] = part;
        }
    }
    self->part_count = kept;
    if (kept == 1) { return; }
    bytes_unref(self->parts[1].start);
    self->parts[1].start = bytes_ref(first->end);
}

static void encode_history_start(const struct fence_job *self, struct codec_writer *w) {
    struct command_retain order = {COMMAND_RETAIN_FRONTIER, .at = self->result.history_start};
    if (self->config.overrides_followers) {
        memcpy(order.owner, SHARD_FOLLOW_PIN_OWNER, sizeof(SHARD_FOLLOW_PIN_OWNER));
    }
    command_retain_encode(w, &order);
}

static void encode_order(const struct fence_job *self, struct codec_writer *w) {
    const struct command_fence *first = &self->result.first;
    struct command_fence_order order = self->config.order;
    switch (self->round) {
    case ROUND_INSPECT:
        command_retain_encode(w, &(struct command_retain){.action = COMMAND_RETAIN_LOOK});
        return;
    case ROUND_CLOCKS:
    case ROUND_START_HISTORY:
        encode_history_start(self, w);
        return;
    case ROUND_ALERT:
        command_retain_encode(w, &self->config.alert);
        return;
    case ROUND_HOLD:
        command_retain_encode(w, &self->config.hold);
        return;
    case ROUND_RAISE_FIRST:
    case ROUND_RAISE_ALL:
        order.action = COMMAND_FENCE_RAISE;
        break;
    case ROUND_FREEZE_FIRST:
    case ROUND_FREEZE_ALL:
        order.action = COMMAND_FENCE_FREEZE;
        order.at = self->round == ROUND_FREEZE_FIRST ? self->result.latest : first->frozen;
        break;
    case ROUND_DECIDE:
        order.action = COMMAND_FENCE_DECIDE;
        order.at = self->result.latest;
        break;
    case ROUND_LIFT_REST:
    case ROUND_LIFT_FIRST:
        order.action = COMMAND_FENCE_LIFT;
        order.at = first->reopened;
        order.decision = first->decision;
        break;
    case ROUND_BROADCAST:
        break;
    }
    command_fence_order_encode(w, &order);
}

// These rounds stop after the first shard even if it has split.
static bool is_for_first_shard(enum round round) {
    return round == ROUND_RAISE_FIRST || round == ROUND_FREEZE_FIRST || round == ROUND_DECIDE ||
           round == ROUND_ALERT;
}

static void begin_round(struct fence_job *self, enum round round) {
    struct command_restore *restore = &self->config.order.restore;
    if (round == ROUND_RAISE_FIRST && restore->run == 0) {
        const uint64_t count = self->result.first.restore.run >> RUN_RANDOM_BITS;
        restore->run = (count + 1) << RUN_RANDOM_BITS | self->config.random;
    }
    if (round == ROUND_START_HISTORY) { self->result.history_start = self->result.latest; }
    self->round = round;
    self->result.raised = false;
    if (round != ROUND_DECIDE) { self->result.open = false; }
    struct codec_writer w = codec_rewrite(&self->payload);
    encode_order(self, &w);
    ASSERT(w.status == STATUS_OK);
    const uint32_t count =
        is_for_first_shard(round) || round == ROUND_LIFT_FIRST ? 1 : self->part_count;
    for (uint32_t i = round == ROUND_LIFT_REST ? 1 : 0; i < count; i++) {
        self->parts[i].next = bytes_ref(self->parts[i].start);
    }
}

// --- Answers

// ROUND_CLOCKS releases nothing, so a pin that it finds fails the job with all others intact.
static void check_pins(struct fence_job *self, const struct command_held *held) {
    const bool is_followed = held->hold.is_exact && command_hold_is_active(&held->hold);
    if (is_followed && !self->config.overrides_followers) {
        (void)err_set(&self->result.err, STATUS_FAILED_PRECONDITION,
                      "a backup, ledger or feed holds history that must be discarded; see `pin "
                      "list`, `backup stop` and `pin release`");
        return;
    }
    self->result.followed |= is_followed;
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        const bool follows = command_pin_follows(pin);
        if (follows && self->config.overrides_followers) {
            self->result.followed = true;
            continue;
        }
        (void)err_set(&self->result.err, STATUS_FAILED_PRECONDITION,
                      "pin %016" PRIx64 " (%s) holds history that must be discarded; %s", pin->id,
                      pin->owner,
                      follows && pin->effects ? "stop that process and run `backup stop`"
                                              : "see `pin release`");
        return;
    }
}

static void check_obstacles(struct fence_job *self, const struct command_held *held) {
    const struct fence_config *config = &self->config;
    const uint32_t holder = held->fence.restore.id;
    struct err *err = &self->result.err;
    if (config->goal == FENCE_LOOK || config->goal == FENCE_BROADCAST ||
        config->goal == FENCE_ALERT || config->goal == FENCE_HOLD) {
        return;
    }
    const bool starts_history = config->goal == FENCE_START_HISTORY;
    if (held->fence.raised && (starts_history || holder != config->order.restore.id)) {
        (void)err_set(err, STATUS_FAILED_PRECONDITION,
                      "the keyspace is fenced by restore %" PRIu32
                      ": resume or abort that restore first",
                      holder);
    } else if (starts_history) {
        check_pins(self, held);
    } else if (holder > config->order.restore.id) {
        (void)err_set(err, STATUS_FAILED_PRECONDITION,
                      "restore %" PRIu32 " has superseded this one: delete its staging keyspace",
                      holder);
    }
}

static void take_space(struct part *part, const struct command_space *space) {
    struct fence_job *self = part->job;
    if (part->call.key.size == SHARD_KEYSPACE_PREFIX_SIZE) {
        self->result.first = space->held.fence;
        command_backup_bequeath(self->config.keyspace, &space->held, &self->result.backups);
    }
    self->result.missed = hlc_larger(self->result.missed, space->held.checks.missed);
    self->result.raised = self->result.raised || space->held.fence.raised;
    self->result.open = self->result.open || !space->held.fence.raised;
    if (self->round == ROUND_INSPECT) { summary_add(&self->summary, &space->held.fence); }
    if (self->round == ROUND_DECIDE) { extend_first_part(self, space->end); }
    check_obstacles(self, &space->held);
    if (hlc_before(space->held.gc, self->result.history_start)) {
        return;
    }  // not closed yet: ask again
    const bool done =
        is_for_first_shard(self->round) || reaches(space->end, bytes_slice(part->end));
    bytes_unref(part->next);
    part->next = done ? NULL : bytes_copy(space->end);
}

static void take_failure(struct part *part, enum status st, struct slice detail) {
    struct fence_job *self = part->job;
    bytes_unref(part->next);
    part->next = NULL;
    if (self->config.goal == FENCE_BROADCAST) {
        self->result.skipped++;
    } else {
        if (detail.size == 0) { detail = slice_from_string(status_text(st)); }
        (void)err_set(&self->result.err, st, "%.*s", (int)detail.size, (const char *)detail.data);
    }
}

static void call_ended(struct fence_job *self) {
    ASSERT(self->calling > 0);
    if (--self->calling == 0) { self->config.wake(self->config.ctx); }
}

static void on_answer(struct router_call *call, const struct router_result *result) {
    struct part *part = (struct part *)call;
    struct fence_job *self = part->job;
    struct command_space space = {0};
    const enum status st = result->status == STATUS_OK
                               ? command_space_decode(result->payload, &space)
                               : result->status;
    if (st == STATUS_OK) {
        self->result.latest = hlc_larger(self->result.latest, result->certificate.timestamp);
        take_space(part, &space);
    } else {
        take_failure(part, st, result->detail);
    }
    command_held_deinit(&space.held);
    call_ended(self);
}

// --- The job

// Returns false when the round is complete.
static bool start_calls(struct fence_job *self) {
    uint32_t started = 0;
    self->calling = 1;  // an answer may come before the next call starts
    for (uint32_t i = 0; i < self->part_count && started < CALLS_MAX; i++) {
        struct part *part = &self->parts[i];
        if (part->next == NULL) { continue; }
        part->call = (struct router_call){.kind = COMMAND_RETAIN,
                                          .key = bytes_slice(part->next),
                                          .payload = buf_slice(&self->payload),
                                          .deadline_ns = self->config.deadline_ns,
                                          .done = on_answer};
        started++;
        self->calling++;
        router_start(self->config.router, &part->call);
    }
    if (started == 0) {
        self->calling = 0;
        return false;
    }
    call_ended(self);
    return true;
}

struct fence_job *fence_create(const struct fence_config *config) {
    struct fence_job *self = mem_alloc(sizeof(*self));
    self->config = *config;
    buf_init(&self->payload, COMMAND_FENCE_ORDER_SIZE_MAX);
    cut_parts(self);
    begin_round(self, ROUNDS[config->goal].first);
    return self;
}

const struct fence_result *fence_step(struct fence_job *self) {
    ASSERT(self->calling == 0);
    while (self->result.err.status == STATUS_OK) {
        if (start_calls(self)) { return NULL; }
        if (self->round == ROUND_INSPECT &&
            summary_check(&self->summary, &self->config, &self->result) != STATUS_OK) {
            break;
        }
        if (self->round == ROUNDS[self->config.goal].last) { break; }
        begin_round(self, self->round + 1);
    }
    return &self->result;
}

void fence_destroy(struct fence_job *self) {
    ASSERT(self->calling == 0);
    for (uint32_t i = 0; i < self->part_count; i++) {
        bytes_unref(self->parts[i].start);
        bytes_unref(self->parts[i].end);
        bytes_unref(self->parts[i].next);
    }
    mem_free(self->parts);
    buf_deinit(&self->payload);
    mem_free(self);
}
