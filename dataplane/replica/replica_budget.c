// SPDX-License-Identifier: Apache-2.0
// Sums the usage of all Raft cores, and enforces the budgets for memory and unsynced entries.
#include "dataplane/replica/replica_budget.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/replica/replica_snapshot_internal.h"

// --- Accounting ---

static uint64_t *unsynced_of(struct replica_table *table, struct node_id source) {
    if (node_id_equal(source, table->config.self)) { return &table->totals.own_unsynced_size; }
    struct replica_peer *peer = replica__peer(table, source);
    return peer != NULL ? &peer->unsynced_size : NULL;
}

static void adjust(uint64_t *total, uint64_t size, bool add) {
    ASSERT(add || *total >= size);
    *total = add ? *total + size : *total - size;
}

// Adds the charge to the totals, or subtracts it. An unknown node is erased from the charge,
// because it may be a peer by the time of the subtraction.
static void book(struct replica *self, bool add) {
    struct replica_table *table = self->table;
    struct raft_usage *usage = &self->charge.usage;
    adjust(&table->totals.cache_size, usage->cache_size, add);
    adjust(&table->totals.unsynced_size, usage->unsynced_size, add);
    uint64_t *unsynced = usage->unsynced_size > 0 ? unsynced_of(table, self->charge.source) : NULL;
    if (unsynced != NULL) {
        adjust(unsynced, usage->unsynced_size, add);
    } else {
        self->charge.source.v = 0;
    }
    for (uint32_t i = 0; i < usage->peer_count; i++) {
        struct replica_peer *peer = replica__peer(table, usage->unacked[i].node);
        if (peer != NULL) {
            adjust(&peer->link->unacked_size, usage->unacked[i].size, add);
        } else {
            usage->unacked[i].node.v = 0;
        }
    }
}

static void leave_cached(struct replica *self) {
    if (self->charge.cached_prev == NULL) { return; }
    ASSERT_IF(self->table->totals.cached == self && self->charge.cached_prev != self,
              self->charge.cached_next != NULL);
    DL_DELETE2(self->table->totals.cached, self, charge.cached_prev, charge.cached_next);
    self->charge.cached_prev = NULL;
}

static void leave_waiting(struct replica *self) {
    if (self->charge.waiting_prev == NULL) { return; }
    ASSERT_IF(self->table->totals.waiting == self && self->charge.waiting_prev != self,
              self->charge.waiting_next != NULL);
    DL_DELETE2(self->table->totals.waiting, self, charge.waiting_prev, charge.waiting_next);
    self->charge.waiting_prev = NULL;
}

void replica__charge(struct replica *self) {
    struct raft_usage *usage = &self->charge.usage;
    const uint64_t cached = usage->cache_size;
    const uint64_t unsynced = usage->unsynced_size;
    book(self, false);
    raft_usage(self->raft, usage);
    if (usage->unsynced_size > unsynced) { self->charge.source = raft_leader(self->raft); }
    self->table->totals.has_synced |= usage->unsynced_size < unsynced;
    book(self, true);
    if (usage->cache_size == 0 || usage->cache_size > cached) { leave_cached(self); }
    if (usage->cache_size > cached) {
        DL_APPEND2(self->table->totals.cached, self, charge.cached_prev, charge.cached_next);
    }
}

void replica__budget_leave(struct replica *self) {
    book(self, false);
    leave_cached(self);
    leave_waiting(self);
    mem_free(self->charge.dropped);
    self->charge.dropped = NULL;
}

void replica__budget_forget_peer(struct replica_table *table, struct node_id node) {
    for (uint32_t i = 0; i < table->count; i++) {
        struct replica_charge *charge = &table->replicas[i]->charge;
        if (node_id_equal(charge->source, node)) { charge->source.v = 0; }
        for (uint32_t k = 0; k < charge->usage.peer_count; k++) {
            struct node_id *to = &charge->usage.unacked[k].node;
            if (node_id_equal(*to, node)) { to->v = 0; }
        }
    }
}

struct replica_usage replica_table_usage(const struct replica_table *self) {
    const struct replica_totals *totals = &self->totals;
    struct replica_usage usage = {
        .cache_size = totals->cache_size,
        .proposals_size = totals->proposals_size,
        .unsynced_size = totals->unsynced_size,
        .accepted_size = totals->unsynced_size - totals->own_unsynced_size,
        .log_size = totals->log_size,
    };
    for (uint32_t i = 0; i < self->peer_count; i++) {
        usage.unacked_size = max_u64(usage.unacked_size, self->peers[i].link->unacked_size);
    }
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        usage.snapshot_size += self->outgoing[i].flying + self->incoming[i].early_size;
    }
    return usage;
}

// Returns how many gathered entries have had their turn.
static uint64_t admitted_count(const struct replica *self) {
    return self->unadmitted == NULL ? self->gathered_count
                                    : self->unadmitted->index - self->gathered[0].index;
}

void replica__budget_check(const struct replica_table *table) {
    struct replica_usage sum = {0};
    for (uint32_t i = 0; i < table->count; i++) {
        const struct replica *replica = table->replicas[i];
        struct raft_usage usage;
        raft_usage(replica->raft, &usage);
        ASSERT((usage.cache_size > 0) == (replica->charge.cached_prev != NULL));
        ASSERT_IF(replica->unadmitted != NULL, admitted_count(replica) < replica->gathered_count);
        sum.cache_size += usage.cache_size;
        sum.unsynced_size += usage.unsynced_size;
        sum.proposals_size += replica->pending_size;
        for (uint32_t k = 0; k < usage.peer_count; k++) {
            sum.unacked_size += usage.unacked[k].size;
        }
    }
    for (uint32_t i = 0; i < table->peer_count; i++) {
        adjust(&sum.unacked_size, table->peers[i].link->unacked_size, false);
    }
    ASSERT(sum.cache_size == table->totals.cache_size);
    ASSERT(sum.unsynced_size == table->totals.unsynced_size);
    ASSERT(sum.proposals_size == table->totals.proposals_size);
}

// --- Admission ---

// A shard may hold only as much as it leaves free, so one that is stuck does not block the others.
// An idle shard may always take a small write, so that bulk writes cannot lock it out.
bool replica__may_propose(const struct replica *self, const struct replica_proposal *proposal) {
    const uint64_t budget = self->table->config.budgets.proposals_size;
    if (budget == 0 || self->table->totals.proposals_size + self->pending_size < budget) {
        return true;
    }
    return proposal->pace == REPLICA_PACE_NEVER ||
           (self->pending_count == 0 && proposal->payload.size <= budget / 8192);
}

static uint64_t remaining(uint64_t budget, uint64_t used) {
    return budget - min_u64(budget, used);
}

// Each source is guaranteed an equal share, and may exceed it while half of the budget is free.
static uint64_t unsynced_credit(struct replica_table *table, struct node_id source) {
    const uint64_t budget = table->config.budgets.unsynced_size;
    if (budget == 0) { return UINT64_MAX; }
    const uint64_t *used = unsynced_of(table, source);
    const uint64_t share = budget / (table->peer_count + 1);
    return max_u64(remaining(budget / 2, table->totals.unsynced_size),
                   used == NULL ? 0 : remaining(share, *used));
}

// Keeps the heartbeat that the leader could have sent after this append.
static void note_dropped(struct replica *self, const struct raft_message *append) {
    if (self->charge.dropped == NULL) { self->charge.dropped = mem_alloc(sizeof(*append)); }
    struct raft_message *heartbeat = self->charge.dropped;
    *heartbeat = *append;
    heartbeat->index += append->entry_count;
    heartbeat->index_term = append->entries[append->entry_count - 1].term;
    heartbeat->entry_count = 0;
    heartbeat->entries = NULL;
    self->table->totals.has_dropped = true;
}

bool replica__accepts(struct replica *self, const struct raft_message *message) {
    for (uint32_t i = 0; i < message->entry_count; i++) {
        if (raft_flow_size(self->descriptor.id, &message->entries[i]) == 0) { continue; }
        replica__note_active(self);
        if (replica__log_refuses(self, message)) { return false; }
        if (unsynced_credit(self->table, message->from) > 0) { return true; }
        note_dropped(self, message);
        return false;
    }
    return true;
}

// Raft rejects the heartbeat, so the leader resends at once instead of after a timeout.
static void report_dropped(struct replica_table *table) {
    table->totals.has_dropped = false;
    for (uint32_t i = 0; i < table->count; i++) {
        struct replica *it = table->replicas[i];
        struct raft_message *heartbeat = it->charge.dropped;
        if (heartbeat == NULL) { continue; }
        if (unsynced_credit(table, heartbeat->from) == 0) {
            table->totals.has_dropped = true;
            continue;
        }
        it->charge.dropped = NULL;
        (void)!replica__step(
            it, &(struct raft_event){.type = RAFT_EVENT_MESSAGE, .u.message = heartbeat});
        mem_free(heartbeat);
    }
}

static void flush_within(struct replica *self, uint64_t credit) {
    while (self->gathered_count > 0) {
        const uint64_t count_max = min_u64(admitted_count(self), REPLICA_GATHER_MAX);
        uint32_t count = 0;
        for (; count < count_max; count++) {
            const uint64_t size = raft_flow_size(self->descriptor.id, &self->gathered[count]);
            if (size > 0 && credit == 0) { break; }
            credit = remaining(credit, size);
        }
        if (count == 0) { break; }
        if (!replica__flush_first(self, count)) { return; }
    }
    if (self->gathered_count > 0 && self->charge.waiting_prev == NULL) {
        DL_APPEND2(self->table->totals.waiting, self, charge.waiting_prev, charge.waiting_next);
    }
}

// What a sync has freed goes to the queue first.
void replica__flush_admitted(struct replica *self) {
    struct replica_table *table = self->table;
    if (self->gathered_count == 0) { return; }
    const bool others_wait = table->totals.waiting != NULL && table->totals.has_synced;
    flush_within(self, others_wait ? 0 : unsynced_credit(table, table->config.self));
}

bool replica__waiting_is_due(const struct replica_table *table) {
    return table->totals.waiting != NULL && table->totals.own_unsynced_size == 0;
}

// Starts a round. A shard that gets nothing keeps its place, and the others go to the end.
void replica__serve_waiting(struct replica_table *table) {
    if (!table->totals.has_synced && !replica__waiting_is_due(table)) { return; }
    if (table->totals.has_dropped && table->totals.has_synced) { report_dropped(table); }
    table->totals.has_synced = false;
    table->turns.round++;
    struct replica *next = table->totals.waiting;
    const struct replica *last = next != NULL ? next->charge.waiting_prev : NULL;
    while (next != NULL) {
        const uint64_t credit = unsynced_credit(table, table->config.self);
        if (credit == 0) { return; }
        struct replica *it = next;
        next = it != last ? it->charge.waiting_next : NULL;
        replica__take_turn(it);
        if (it->unadmitted != NULL && admitted_count(it) == 0) { continue; }
        leave_waiting(it);
        flush_within(it, credit);
    }
}

// --- Eviction ---

static void evict_to(struct replica_totals *totals, uint64_t size, bool even_unapplied) {
    for (struct replica *it = totals->cached; it != NULL && totals->cache_size > size;) {
        struct replica *next = it->charge.cached_next;
        raft_evict(it->raft, totals->cache_size - size, even_unapplied);
        replica__charge(it);
        it = next;
    }
}

// Unapplied entries go last, because they will have to be read back.
void replica__evict(struct replica_table *table) {
    const struct replica_budgets *budgets = &table->config.budgets;
    if (budgets->cache_size == 0) { return; }
    evict_to(&table->totals, budgets->cache_size, false);
    evict_to(&table->totals, budgets->cache_size + budgets->proposals_size, true);
}
