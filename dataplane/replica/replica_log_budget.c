// SPDX-License-Identifier: Apache-2.0
// Keeps the logs of a node within its disk budget, by cutting the largest down to a common size.
//
// A peer that is catching up is spared up to a higher limit. Otherwise each snapshot of a busy
// shard would be obsolete by the time that it is installed.
//
// A replica that awaits a snapshot cannot truncate: its log may be the second copy of a commit, and
// it has no state to replace that with. It stops accepting entries instead.
#include "dataplane/base/array.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_internal.h"

enum {
    SPACE_PARTS = 4,  // segment files can be half garbage, and the data needs space too
    CATCH_UP_SPACE_PARTS = 2,
    CATCH_UP_FACTOR = 4,
    LAST_ENTRY_SIZE_MAX = 32 << 10,
};

static uint64_t part_of_space(const struct replica_table *table, uint64_t parts) {
    const uint64_t kept = table->spare_size > 0 ? table->totals.log_size : 0;
    return max_u64(table->spare_size / parts + kept / parts, table->config.budgets.log_size_min);
}

uint64_t replica_table_log_budget(const struct replica_table *self) {
    const uint64_t size = self->config.budgets.log_size;
    return size == 0 ? UINT64_MAX : min_u64(size, part_of_space(self, SPACE_PARTS));
}

uint64_t replica__catchup_log_size(const struct replica_table *table) {
    const struct replica_budgets *budgets = &table->config.budgets;
    if (budgets->log_size == 0) { return UINT64_MAX; }
    return min_u64(max_u64(CATCH_UP_FACTOR * budgets->log_size, budgets->log_size_min),
                   part_of_space(table, CATCH_UP_SPACE_PARTS));
}

// --- Sizes ---

uint64_t replica__log_size_after(const struct replica *self, uint64_t index) {
    const struct log_store *log = self->table->config.log;
    return log->size_after(log->ctx, self->descriptor.id, index);
}

// The last entry always stays.
static uint64_t last_removable(const struct replica *self) {
    const uint64_t last = max_u64(raft_last_index(self->raft), 1);
    return min_u64(min_u64(self->flush_applied, self->applied), last - 1);
}

static uint64_t removable_size(const struct replica *self) {
    return replica__log_size_after(self, 0) - replica__log_size_after(self, last_removable(self));
}

static uint64_t stranded_size(const struct replica *self) {
    return raft_health_of(self->raft) == RAFT_WHOLE ? 0
                                                    : replica__log_size_after(self, self->applied);
}

static uint64_t capped_sum(const uint64_t *sizes, uint32_t count, uint64_t cap) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += min_u64(sizes[i], cap);
    }
    return sum;
}

// Returns the largest size per log at which all fit the budget; UINT64_MAX if they already do.
static uint64_t fair_cap(const struct replica_table *table, uint64_t budget,
                         uint64_t (*size_of)(const struct replica *)) {
    uint64_t *sizes = mem_alloc_array(table->count, sizeof(*sizes));
    for (uint32_t i = 0; i < table->count; i++) {
        sizes[i] = size_of(table->replicas[i]);
    }
    uint64_t cap = UINT64_MAX;
    if (capped_sum(sizes, table->count, cap) > budget) {
        ARRAY_LOWER_BOUND(cap, budget, capped_sum(sizes, table->count, cap + 1) <= budget);
    }
    mem_free(sizes);
    return cap;
}

// --- Truncating ---

// Returns the index after which live peers and outgoing snapshots need the log.
static uint64_t needed_after(const struct replica *self) {
    uint64_t index = replica__bound_by_snapshots(self, UINT64_MAX);
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (raft_copy_of(self->raft, node) == RAFT_COPY_WHOLE &&
            support_granted(self->table->config.support, node, replica__now(self)) != 0) {
            index = min_u64(index, raft_match_index(self->raft, node));
        }
    }
    return index;
}

static void fit(struct replica_table *table, uint64_t budget, bool spares_peers) {
    const uint64_t cap = fair_cap(table, budget, removable_size);
    for (uint32_t i = 0; cap != UINT64_MAX && i < table->count; i++) {
        struct replica *replica = table->replicas[i];
        if (removable_size(replica) <= cap) { continue; }
        const uint64_t last = last_removable(replica);
        const uint64_t kept = cap + replica__log_size_after(replica, last);
        uint64_t index = 0;
        ARRAY_LOWER_BOUND(index, last, replica__log_size_after(replica, index) > kept);
        replica__trim(replica, index, spares_peers ? needed_after(replica) : index);
    }
}

// An empty entry after a large last one lets the next flush remove that too.
static void supersede_last_entry(struct replica *self) {
    const uint64_t last = raft_last_index(self->raft);
    if (replica__ready(self) && self->flush_applied == last &&
        replica__log_size_after(self, last - 1) > LAST_ENTRY_SIZE_MAX) {
        self->renew_wanted = true;
        replica__mark_dirty(self);
    }
}

void replica__fit_logs(struct replica_table *table) {
    if (table->config.budgets.log_size == 0) { return; }
    fit(table, replica_table_log_budget(table), true);
    fit(table, replica__catchup_log_size(table), false);
    table->totals.log_size = 0;
    for (uint32_t i = 0; i < table->count; i++) {
        table->totals.log_size += removable_size(table->replicas[i]);
        supersede_last_entry(table->replicas[i]);
    }
}

// --- Logs that cannot be truncated ---

bool replica__review_logs(struct replica_table *table) {
    if (table->config.budgets.log_size == 0) { return false; }
    const uint64_t budget = replica_table_log_budget(table);
    const uint64_t cap =
        fair_cap(table, max_u64(budget, table->config.budgets.log_size_min), stranded_size);
    for (uint32_t i = 0; i < table->count; i++) {
        table->replicas[i]->charge.log_full = stranded_size(table->replicas[i]) > cap;
    }
    return table->totals.log_size > budget;
}

// A new leader may need this replica for its first commit, before it can send the snapshot.
bool replica__log_refuses(const struct replica *self, const struct raft_message *append) {
    if (!self->charge.log_full || raft_health_of(self->raft) != RAFT_HOLLOW ||
        append->commit < self->trim) {
        return false;
    }
    return append->commit > raft_last_index(self->raft) ||
           replica__term_at(self, append->commit) == append->term;
}
