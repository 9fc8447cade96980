// SPDX-License-Identifier: Apache-2.0
// replica_apply.c - committed entries go to the state machine; proposers hear after the turn's
// end().
//
// Results are copied into one buffer of the table, because a state machine's result view ends with
// its next call while proposers may be told
// only when the whole turn's batch is visible to reads.

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/replica/replica_split_internal.h"
#include "dataplane/shard/shard_recovery.h"

// While entries are being deferred, few are collected at once, since each retry starts over.
enum { FORESEEN_MAX = 256, RETRIED_MAX = 32 };

void replica__touch_machine(struct replica_table *table, const struct state_machine *machine) {
    for (uint32_t i = 0; i < table->machine_touched_count; i++) {
        if (table->machines_touched[i] == machine) { return; }
    }
    ASSERT(table->machine_touched_count <
           sizeof(table->machines_touched) / sizeof(table->machines_touched[0]));
    table->machines_touched[table->machine_touched_count++] = machine;
}

static struct replica_outcome *outcome_add(struct replica_table *table) {
    ARRAY_RESERVE(table->outcomes, table->outcome_count, table->outcome_capacity, 256);
    struct replica_outcome *outcome = &table->outcomes[table->outcome_count++];
    *outcome = (struct replica_outcome){0};
    return outcome;
}

// The head of the pending list waits for exactly this entry, unless another leader put it there.
static void settle(struct replica *self, const struct log_entry *entry,
                   const struct apply_result *applied) {
    struct replica_proposal *proposal = self->pending_head;
    if (proposal == NULL || proposal->index != entry->index) { return; }
    ASSERT(entry->term == raft_term(self->raft));  // pending is emptied whenever leadership is lost
    self->pending_head = proposal->next;
    if (self->pending_head == NULL) { self->pending_tail = NULL; }
    self->pending_count--;
    self->pending_size -= proposal->size;
    self->table->totals.proposals_size -= proposal->size;
    struct replica_table *table = self->table;
    struct replica_outcome *outcome = outcome_add(table);
    outcome->proposal = proposal;
    outcome->payload_offset = table->outcome_bytes.size;
    enum status st = buf_append(&table->outcome_bytes, applied->payload);
    ASSERT(st ==
           STATUS_OK);  // results are small and the buffer is bounded far above a turn's worth
    outcome->result = (struct replica_proposal_result){
        .status = STATUS_OK,
        .term = entry->term,
        .index = entry->index,
        .timestamp = entry->timestamp,
        .applied = {applied->status, .payload = {NULL, applied->payload.size}}};
}

void replica__applied(struct replica *self, const struct log_entry *entry,
                      const struct apply_result *result) {
    self->applied = entry->index;
    self->timestamp_applied = hlc_larger(self->timestamp_applied, entry->timestamp);
    self->ceiling_committed = hlc_larger(self->ceiling_committed, entry->ceiling);
    ASSERT_IF(entry->timestamp.v != 0, hlc_before(self->closed, entry->timestamp));
    self->closed = hlc_larger(self->closed, entry->closed);
    if (self->awaited_by != 0) { replica__note_progress(self); }
    settle(self, entry, result);
    replica__note_applied(self, entry->payload.size, result->merged_size);
    if (entry->kind == LOG_ENTRY_COMMAND) { self->written = entry->index; }
    if (entry->kind == LOG_ENTRY_DIGEST) { replica__digest_applied(self, entry); }
}

static void apply_one(struct replica *self, const struct log_entry *entry) {
    ASSERT(entry->index == self->applied + 1);
    const bool merges = entry->kind == LOG_ENTRY_COMMAND && shard_is_merge(entry->payload);
    if (merges && replica__stops_at_absorb(self, entry)) { return; }
    struct apply_result result = {.status = STATUS_OK, .payload = SLICE_EMPTY};
    if (!MUTANT(LATE_CLOCK)) { hlc_adopt(self->table->config.hlc, entry->timestamp); }
    if (!replica__apply_split(self, entry, &result)) {
        self->machine->apply(self->machine->ctx, self->descriptor.id, entry, &result);
    }
    if (result.status == STATUS_NOT_CACHED) {
        self->deferred = self->table->any_deferred = true;
        return;
    }
    replica__applied(self, entry, &result);
    const bool reshapes = entry->kind == LOG_ENTRY_COMMAND &&
                          shard_reshape_decode(entry->payload, &(struct shard_reshape){0});
    if (reshapes) { replica__follow_range(self); }
    if (merges || reshapes) { replica__follow_ceded(self); }
}

// The end of a job brings a turn, and so does the side channel's timer.
void replica__resume_deferred(struct replica_table *table) {
    if (!table->any_deferred) { return; }
    table->any_deferred = false;
    for (uint32_t i = 0; i < table->count; i++) {
        struct replica *it = table->replicas[i];
        if (!it->deferred) { continue; }
        it->deferred = it->machine->waits(it->machine->ctx, it->descriptor.id);
        table->any_deferred = table->any_deferred || it->deferred;
        if (!it->deferred) { replica__mark_dirty(it); }
    }
}

static bool may_go_on(struct replica *self, bool despite_debt) {
    return self->absorbing.index == 0 && !self->deferred &&
           (despite_debt || replica__may_apply(self));
}

// Lets the state machine start the reads of the entries that wait behind a deferred one.
static void foresee_waiting(struct replica *self) {
    const uint64_t first = max_u64(self->foreseen, self->applied) + 1;
    const uint64_t last = raft_entry(self->raft, first) != NULL ? raft_last_index(self->raft)
                                                                : raft_commit_index(self->raft);
    const uint64_t end = min_u64(last, self->applied + FORESEEN_MAX) + 1;
    if (first >= end || self->machine->foresee == NULL || !replica__load(self, first)) { return; }
    const uint32_t got = replica__collect(self, first, (uint32_t)(end - first));
    self->machine->foresee(self->machine->ctx, self->descriptor.id, self->table->collect, got);
    replica__collect_release(self, got);
    self->foreseen = first + got - 1;
}

// Applies everything committed, as far as the store takes it. Entries come from raft's window;
// right after a restart or a stall, from the log store.
void replica__apply(struct replica *self, bool despite_debt) {
    bool moved = false;
    if (self->hollow) { return; }
    const bool early = MUTANT(SEND_UNCOMMITTED) && raft_is_leader(self->raft);
    const uint64_t goal = early ? raft_last_index(self->raft) : raft_commit_index(self->raft);
    while (self->applied < goal && may_go_on(self, despite_debt) &&
           replica__load(self, self->applied + 1)) {
        const uint32_t count =
            (uint32_t)min_u64(goal - self->applied,
                              self->foreseen > self->applied ? RETRIED_MAX : REPLICA_COLLECT_MAX);
        uint32_t got = replica__collect(self, self->applied + 1, count);
        if (got == 0) {
            FATAL("shard %llu: cannot read a committed entry",
                  (unsigned long long)self->descriptor.id.v);
        }
        replica__touch_machine(self->table, self->machine);
        for (uint32_t i = 0; i < got && may_go_on(self, despite_debt); i++) {
            apply_one(self, &self->table->collect[i]);
        }
        replica__collect_release(self, got);
        if (self->deferred) { foresee_waiting(self); }
        moved = true;
    }
    replica__adopt_frontier(self);
    if (!moved || early) { return; }
    struct raft_event event = {.type = RAFT_EVENT_APPLIED};
    event.u.applied_index = self->applied;
    enum status st = replica__step(self, &event);
    ASSERT(st == STATUS_OK);
}

// After this turn's applies: makes them visible, then tells the proposers. Callbacks may propose
// again; what they add waits for the
// next round of the turn.
void replica__tell_outcomes(struct replica_table *table) {
    for (uint32_t i = 0; i < table->machine_touched_count; i++) {
        table->machines_touched[i]->end(table->machines_touched[i]->ctx);
    }
    table->machine_touched_count = 0;
    uint32_t count = table->outcome_count;
    for (uint32_t i = 0; i < count; i++) {
        struct replica_outcome *outcome = &table->outcomes[i];
        struct slice *payload = &outcome->result.applied.payload;
        payload->data =
            payload->size == 0 ? NULL : table->outcome_bytes.data + outcome->payload_offset;
        outcome->proposal->done(outcome->proposal, &outcome->result);
    }
    ASSERT(table->outcome_count ==
           count);  // only applying adds outcomes, and callbacks never apply
    table->outcome_count = 0;
    buf_reset(&table->outcome_bytes);
}
