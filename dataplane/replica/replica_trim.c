// SPDX-License-Identifier: Apache-2.0
// replica_trim.c - which entries of a log may go: those that a flush covers and that nobody is to
// be sent any more.
//
// A replica that lags is served from the log, whether it is there or away: a restart must not cost
// a copy of the shard. Entries that a peer still needs are cut only if that copy is smaller, or by
// the node's budgets: the one for the disk (replica_log_budget.c), and the one for the log's index
// in memory.

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_room.h"
#include "dataplane/replica/replica_snapshot_internal.h"

uint64_t replica__stored_term(const struct replica *self, uint64_t index) {
    struct log_entry entry = {0};
    uint32_t count = 0;
    const struct log_store *log = self->table->config.log;
    const uint64_t known = log->term != NULL ? log->term(log->ctx, self->descriptor.id, index) : 0;
    if (known != 0) { return known; }
    enum status st =
        log->read(log->ctx, self->descriptor.id, index, index + 1, 1, UINT64_MAX, &entry, &count);
    if (st != STATUS_OK || count != 1) { return 0; }
    uint64_t term = entry.term;
    log_entry_unref(&entry);
    return term;
}

uint64_t replica__term_at(const struct replica *self, uint64_t index) {
    if (index == self->trim) { return self->trim_term; }
    const struct log_entry *cached = raft_entry(self->raft, index);
    if (cached != NULL) { return cached->term; }
    return replica__stored_term(self, index);
}

static bool lacks_state(const struct replica *self, struct node_id node) {
    return raft_copy_of(self->raft, node) == RAFT_COPY_GONE;
}

struct log_position {
    const struct replica *replica;
    uint64_t index;
};

static bool can_apply(const void *ctx, struct node_id node) {
    const struct log_position *at = ctx;
    return !lacks_state(at->replica, node) &&
           raft_match_index(at->replica->raft, node) >= at->index;
}

static bool quorum_can_apply(const struct replica *self, uint64_t index) {
    return replica_members_majority(raft_members(self->raft), can_apply,
                                    &(struct log_position){self, index});
}

// A voter without state helps to commit entries, so one with state may fall behind. That one must
// be able to catch up from the log: a snapshot without a stage would erase the second copy.
static uint64_t bound_by_copies(const struct replica *self) {
    const struct raft_membership *members = raft_members(self->raft);
    bool lacks = false;
    for (uint32_t i = 0; i < members->count; i++) {
        lacks |=
            members->members[i].role == RAFT_VOTER && lacks_state(self, members->members[i].node);
    }
    if (!lacks) { return UINT64_MAX; }
    uint64_t bound = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const uint64_t match = raft_match_index(self->raft, members->members[i].node);
        if (quorum_can_apply(self, match)) { bound = max_u64(bound, match); }
    }
    return bound;
}

// A receiver goes on by the log where its snapshot ends.
uint64_t replica__bound_by_snapshots(const struct replica *self, uint64_t safe) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        const struct replica_outgoing *out = &self->table->outgoing[i];
        if (out->replica == self) { safe = min_u64(safe, out->header.index); }
    }
    return min_u64(safe, bound_by_copies(self));
}

uint64_t replica__trim_safe(const struct replica *self) {
    ASSERT(raft_is_leader(self->raft));
    const uint64_t lag_max = self->table->config.trim_lag_max;
    const uint64_t durable = raft_durable_index(self->raft);
    const uint64_t lag_floor = lag_max != 0 && durable > lag_max ? durable - lag_max : 0;
    uint64_t safe = durable;
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        if (replica__prefers_snapshot(self, members->members[i].node)) { continue; }
        // 0 also before a new leader has heard of it: then the floor decides
        uint64_t match = raft_match_index(self->raft, members->members[i].node);
        if (match < lag_floor) { MARK("replica.trim.past_a_peer"); }
        safe = min_u64(safe, match < lag_floor ? lag_floor : match);
    }
    return replica__bound_by_snapshots(self, safe);
}

void replica__trim(struct replica *replica, uint64_t flushed, uint64_t safe) {
    const struct replica_table *self = replica->table;
    uint64_t index = min_u64(min_u64(flushed, replica->applied), safe);
    uint64_t last = raft_last_index(replica->raft);
    if (index >= last) { index = last > 0 ? last - 1 : 0; }  // the last entry carries the ceiling
    if (index <= replica->trim) { return; }
    ASSERT(index <= replica->applied);
    uint64_t term = replica__term_at(replica, index);
    if (term == 0) { return; }
    self->config.log->trim(self->config.log->ctx, replica->descriptor.id, index, term);
    raft_trimmed(replica->raft, index, term);
    replica->trim = index;
    replica->trim_term = term;
}

void replica_table_trim(struct replica_table *self, struct shard_id shard, uint64_t flushed) {
    struct replica *replica = replica_table_find(self, shard);
    if (replica == NULL || replica->hollow) { return; }
    if (MUTANT(TRIM_UNFLUSHED)) { flushed = replica->applied; }
    bool leads = raft_is_leader(replica->raft);
    replica__trim(replica, flushed, leads ? replica__trim_safe(replica) : replica->trim_safe);
}

// Without this bound, a peer that has just installed a snapshot would need the next one.
static uint64_t bound_by_catchups(const struct replica *self, uint64_t safe) {
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (replica__can_catch_up(self, node)) {
            safe = min_u64(safe, raft_match_index(self->raft, node));
        }
    }
    return replica__bound_by_snapshots(self, safe);
}

void replica_table_shrink_logs(struct replica_table *self, uint64_t entries_max) {
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        const uint64_t share = entries_max / self->count;
        const uint64_t durable = raft_durable_index(replica->raft);
        if (replica->hollow || durable <= share) { continue; }
        replica__trim(replica, replica->flush_applied, bound_by_catchups(replica, durable - share));
    }
}

// --- flushes

bool replica_table_flush_begin(struct replica_table *self) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        replica->flush_applied = replica->applied;
        replica->split_flushing = replica->split_unflushed;
        sum += replica->applied;
    }
    bool worthwhile = replica__review_logs(self) || sum != self->flush_sum ||
                      self->retiring_count > 0 || replica_table_flush_wanted(self);
    self->flush_sum = sum;
    self->removal_waits = false;
    replica__snapshots_flush_begin(self);
    replica__retire_flush_begin(self);
    return worthwhile;
}

void replica_table_flush_done(struct replica_table *self, bool flushed) {
    replica__snapshots_flush_done(self, flushed);
    for (uint32_t i = 0; flushed && i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        if (replica->split_flushing == replica->split_unflushed) { replica->split_unflushed = 0; }
        replica_table_trim(self, replica->descriptor.id, replica->flush_applied);
    }
    if (flushed) { replica__fit_logs(self); }
    if (flushed) { replica__retire_flush_done(self); }
    if (!flushed) { self->flush_sum = 0; }
}
