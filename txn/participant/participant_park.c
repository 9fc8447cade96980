// SPDX-License-Identifier: Apache-2.0
// Requests that wait on this node: for a prepared transaction that is in their way, or for the
// replica to get so far. The waiting itself is txn/waitroom's; here are payloads, time limits
// and the way back.
//
// A call of this gateway waits until its deadline. A request of another gateway waits for half of
// the time after which that gateway would take silence for a loss, and is then told that nothing
// happened and that this node still leads: it comes again at once, and its fate was never in doubt.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_progress.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>

// Names the line of the reads that wait for their replica's progress.
static const struct txn_id PROGRESS_LINE = {{0}};

static struct participant_exec *exec_of_waiter(struct waitroom_waiter *waiter) {
    return (struct participant_exec *)(void *)((char *)waiter -
                                               offsetof(struct participant_exec, waiter));
}

// --- The node's locks ---

static const struct lock_table *locks_of(void *ctx, struct shard_id shard, bool *out_quiet) {
    const struct participant *self = ctx;
    const struct replica *replica = replica_table_find(self->config.table, shard);
    *out_quiet = false;
    if (replica == NULL || !replica_is_leader(replica)) { return NULL; }
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    *out_quiet = frontiers.applied == frontiers.last && frontiers.pending == 0;
    return apply_locks(self->config.apply, shard);
}

static bool is_deciding(void *ctx, struct shard_id shard, struct txn_id txn) {
    const struct participant *self = ctx;
    const struct lock_table *latches = participant_latches_of(&self->latches, shard);
    return latches != NULL && lock_table_find(latches, txn) != NULL;
}

static void recover(void *ctx, struct shard_id shard, const struct lock_holder *holder) {
    const struct participant *self = ctx;
    if (self->config.recover == NULL || self->closing) { return; }
    self->config.recover(self->config.ctx, shard, holder);
}

static void on_resolved(void *ctx, struct shard_id shard, struct txn_id txn) {
    struct participant *self = ctx;
    waitroom_on_resolved(self->room, shard, txn);
}

static void on_progress(void *ctx, struct shard_id shard) {
    struct participant *self = ctx;
    waitroom_pass(self->room, shard, PROGRESS_LINE);
}

static uint64_t farthest_us(void *ctx, struct shard_id shard) {
    return participant__farthest_ns(ctx, shard) / 1000;
}

void participant__park_create(struct participant *self) {
    const uint32_t waits =
        self->config.waits_max == 0 ? PARTICIPANT_WAITS_MAX : self->config.waits_max;
    const uint64_t after = self->config.recovery_after_us;
    const struct waitroom_config config = {
        .waiters_max = waits,
        .holders_max = fair_pool_slots(waits),
        .recovery_after_us = after == 0 ? PARTICIPANT_RECOVERY_AFTER_US : after,
        .now_ns = participant__now(self),
        .farthest_us = farthest_us,
        .locks = locks_of,
        .is_deciding = is_deciding,
        .recover = recover,
        .ctx = self,
    };
    self->room = waitroom_create(&config);
    apply_on_resolved(self->config.apply, on_resolved, self);
    replica_table_listen(self->config.table, REPLICA_LISTENER_READS, on_progress, self);
}

void participant__park_destroy(struct participant *self) {
    apply_on_resolved(self->config.apply, NULL, NULL);
    replica_table_listen(self->config.table, REPLICA_LISTENER_READS, NULL, NULL);
    for (uint32_t i = 0; i < self->served_count; i++) {
        participant__park_end(&self->served[i].exec);
    }
    ASSERT(self->kept_size == 0 || self->pending > 0);
    waitroom_destroy(self->room);
    self->room = NULL;
}

// --- Waiting ---

void participant__unkeep(struct participant_exec *self) {
    if (self->kept.data == NULL) { return; }
    self->participant->kept_size -= self->kept.size;
    fair_pool_release(&self->participant->waiting, self->owner, self->kept.size);
    buf_deinit(&self->kept);
    self->kept = (struct buf){0};
    self->payload = SLICE_EMPTY;
}

void participant__park_end(struct participant_exec *self) {
    waitroom_leave(&self->waiter);
    participant__floor_end(self);
    participant__job_end(self);
    if (!self->pending) { participant__unkeep(self); }
}

bool participant__keep(struct participant_exec *self) {
    struct participant *participant = self->participant;
    if (self->lasting || self->kept.data != NULL) { return true; }
    if (!participant_may_wait(&participant->waiting, self->owner, self->payload.size)) {
        return false;
    }
    buf_init(&self->kept, COMMAND_PAYLOAD_SIZE_MAX);
    if (buf_append(&self->kept, self->payload) != STATUS_OK) {
        buf_deinit(&self->kept);
        self->kept = (struct buf){0};
        return false;
    }
    self->payload = buf_slice(&self->kept);
    participant->kept_size += self->kept.size;
    fair_pool_charge(&participant->waiting, self->owner, self->kept.size);
    return true;
}

void participant__answer_later(const struct participant_exec *self, enum waitroom_line line,
                               struct command_response *out) {
    participant__refuse(out, STATUS_UNAVAILABLE,
                        line == WAITROOM_NOT_IN_LINE ? "blocked by a prepared transaction"
                                                     : "another transaction has locked the key");
    out->leader = self->participant->config.self;
}

static void answer_waited(const struct participant_exec *self, enum waitroom_line line,
                          struct command_response *out) {
    MARK("participant.waited_in_vain");
    participant__answer_later(self, line, out);
}

static void on_wake(struct waitroom_waiter *waiter, enum waitroom_wake why) {
    struct participant_exec *self = exec_of_waiter(waiter);
    ASSERT(!self->pending && !self->participant->closing);
    story_turn(self->story, participant__now(self->participant), COMMAND_WAIT_NODE);
    struct command_response response = {0};
    bool ended = true;
    // These have their own answer when their time is up.
    const bool runs_last_time = self->kind == COMMAND_TXN_STATUS ||
                                (self->order.takes_floor && command_only_reads(self->kind));
    if (why == WAITROOM_EXPIRED && !runs_last_time) {
        answer_waited(self, waiter->line, &response);
    } else {
        self->hasty = why == WAITROOM_EXPIRED;
        ended = participant__exec_again(self, &response);
    }
    if (ended) { participant__exec_answer(self, &response); }
}

static enum status wait_until(struct participant_exec *self, enum waitroom_line line,
                              struct txn_id holder, uint64_t again_ns) {
    if (!participant__keep(self)) { return STATUS_OVERLOADED; }
    self->waiter.shard = self->shard;
    self->waiter.holder = holder;
    self->waiter.owner = self->owner;
    self->waiter.line = line;
    // All in the progress line wake together, so sorting them would be wasted.
    self->waiter.begin = txn_id_is_zero(holder) ? HLC_ZERO : self->begin;
    self->waiter.again_ns = again_ns;
    self->waiter.deadline_ns = self->patient_ns;
    self->waiter.wake = on_wake;
    const uint64_t now = participant__now(self->participant);
    // A wait for time alone is one for entries: the leader's first, those in flight, or a ceiling.
    story_turn(self->story, now,
               txn_id_is_zero(holder) ? COMMAND_WAIT_REPLICATION : COMMAND_WAIT_LOCK);
    return waitroom_wait(self->participant->room, &self->waiter, now);
}

static void trace_wait(const struct participant_exec *self, struct txn_id holder) {
    if (txn_id_is_zero(self->waiter.txn)) { return; }
    const bool prepares = self->kind == COMMAND_PREPARE;
    trace_note(self->participant->config.trace, &self->waiter.txn,
               (struct trace_event){.kind = TRACE_WAITS,
                                    .what = prepares ? TRACE_PREPARE : TRACE_ONE_PHASE,
                                    .shard = self->shard.v,
                                    .value = trace_holder(holder)});
}

bool participant__park(struct participant_exec *self, struct txn_id holder,
                       struct command_response *out) {
    ASSERT(!txn_id_is_zero(holder) && !self->pending);
    story_holder(self->story, holder);
    if (participant__now(self->participant) >= self->patient_ns) {
        answer_waited(self, WAITROOM_NOT_IN_LINE, out);
        return true;
    }
    if (wait_until(self, WAITROOM_NOT_IN_LINE, holder, UINT64_MAX) != STATUS_OK) {
        participant__refuse(out, STATUS_OVERLOADED,
                            "too many requests are waiting for prepared transactions on this node");
        return true;
    }
    MARK("participant.waits_for_lock");
    trace_wait(self, holder);
    return false;
}

static bool wait_briefly(struct participant_exec *self, enum waitroom_line line, uint64_t after_ns,
                         uint64_t until_ns) {
    const uint64_t now = participant__now(self->participant);
    if (now + after_ns > until_ns || now + after_ns >= self->patient_ns) { return false; }
    const struct txn_id nobody = {{0}};
    return wait_until(self, line, nobody, now + after_ns) == STATUS_OK;
}

bool participant__park_for(struct participant_exec *self, uint64_t after_ns, uint64_t until_ns) {
    return wait_briefly(self, WAITROOM_NOT_IN_LINE, after_ns, until_ns);
}

bool participant__await_progress(struct participant_exec *self, struct replica *replica,
                                 uint64_t until_ns) {
    enum { RECHECK_NS = 1000000 };
    replica_await_progress(replica, REPLICA_LISTENER_READS);
    return wait_briefly(self, WAITROOM_PASSES_BY, RECHECK_NS, until_ns);
}

bool participant__park_in_line(struct participant_exec *self, enum waitroom_line line,
                               struct txn_id name, uint64_t again_ns) {
    return participant__now(self->participant) < self->patient_ns &&
           wait_until(self, line, name, again_ns) == STATUS_OK;
}
