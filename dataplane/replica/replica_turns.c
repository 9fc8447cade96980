// SPDX-License-Identifier: Apache-2.0
// A keyspace delays others through the size of the batches that they share: loop turns, group
// commits and appends. A round lasts one sync of this node's log, so neither distance nor a shard
// without a quorum can hold up a turn.
#include "dataplane/replica/replica_turns.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/shard/shard_home.h"

#define ACTIVE_NS UINT64_C(1000000000)

enum { GAP_PER_BUSY = 3, QUANTUM_GAP_NS_MAX = 20000000, PAUSE_NS_MAX = 1000000000 };
enum { BUSY_NS_MAX = 30000000 };  // older work is forgotten

static bool takes_turns(const struct replica *self) {
    const struct bytes *start = self->descriptor.start;
    return self->table->turns.quantum != 0 && start != NULL &&
           bytes_slice(start).size >= SHARD_KEYSPACE_PREFIX_SIZE;
}

static uint32_t keyspace_of(const struct replica *self) {
    return shard_keyspace_of(bytes_slice(self->descriptor.start));
}

static struct replica_tenant *tenant_of(const struct replica *self) {
    struct replica_turns *turns = &self->table->turns;
    struct replica_tenant *tenant =
        &turns->tenants[shard_keyspace_serial(keyspace_of(self)) % REPLICA_TENANTS];
    if (tenant->round != turns->round) {
        tenant->round = turns->round;
        tenant->spent[false] = tenant->spent[true] = 0;
    }
    return tenant;
}

void replica_table_set_quantum(struct replica_table *self, uint64_t quantum) {
    self->turns.quantum = quantum;
}

// --- Competition ---

void replica_table_note_active(struct replica_table *self, uint32_t keyspace) {
    struct replica_turns *turns = &self->turns;
    const uint32_t serial = shard_keyspace_serial(keyspace);
    if (serial != turns->latest) { turns->others_until_ns = turns->latest_until_ns; }
    turns->latest = serial;
    turns->latest_until_ns = env_now(self->config.env) + ACTIVE_NS;
}

void replica__note_active(struct replica *self) {
    if (takes_turns(self)) { replica_table_note_active(self->table, keyspace_of(self)); }
}

void replica_note_foreground(struct replica *self) {
    if (!takes_turns(self)) { return; }
    replica__note_active(self);
    tenant_of(self)->small_until_ns = self->table->turns.latest_until_ns;
}

bool replica_should_yield(const struct replica *self, uint64_t cost) {
    if (cost < SHARD_BULK_COST || !takes_turns(self)) { return false; }
    const struct replica_tenant *tenant = tenant_of(self);
    return replica__now(self) < tenant->small_until_ns &&
           (tenant->spent[true] >= self->table->turns.quantum || self->unadmitted != NULL);
}

// --- Pauses of bulk jobs ---

bool replica_table_has_other_clients(const struct replica_table *self, uint32_t keyspace) {
    const struct replica_turns *turns = &self->turns;
    const uint32_t serial = shard_keyspace_serial(keyspace);
    const struct replica_tenant *tenant = &turns->tenants[serial % REPLICA_TENANTS];
    const uint64_t others_until_ns =
        serial == turns->latest ? turns->others_until_ns : turns->latest_until_ns;
    return turns->quantum != 0 &&
           env_now(self->config.env) < max_u64(others_until_ns, tenant->small_until_ns);
}

uint64_t replica_pause_gap_ns_max(uint64_t cost) {
    return cost * QUANTUM_GAP_NS_MAX / SHARD_QUANTUM;
}

// Consecutive pauses end a multiple of the loop's work apart. So the jobs together, with any number
// of commits in flight, fill the loop only up to that fraction.
uint64_t replica_table_reserve_pause(struct replica_table *self, uint64_t cost) {
    struct replica_turns *turns = &self->turns;
    const uint64_t now_ns = env_now(self->config.env);
    const uint64_t busy_ns = min_u64(turns->busy_ns, BUSY_NS_MAX);
    const uint64_t gap_ns = min_u64(GAP_PER_BUSY * busy_ns, replica_pause_gap_ns_max(cost));
    const uint64_t pause_ns =
        min_u64(max_u64(turns->paused_until_ns, now_ns) + gap_ns - now_ns, PAUSE_NS_MAX);
    turns->busy_ns = busy_ns - gap_ns / GAP_PER_BUSY;
    turns->paused_until_ns = now_ns + pause_ns;
    return pause_ns;
}

// --- Turns ---

// Returns false if the proposal has to wait for a later round.
static bool spend(struct replica *self, const struct replica_proposal *proposal, uint64_t now_ns) {
    if (proposal->cost == 0 || !takes_turns(self)) { return true; }
    const struct replica_turns *turns = &self->table->turns;
    struct replica_tenant *tenant = tenant_of(self);
    const bool is_bulk = proposal->cost >= SHARD_BULK_COST;
    const bool competes =
        now_ns < turns->others_until_ns || (is_bulk && now_ns < tenant->small_until_ns);
    if (!competes) { return true; }
    if (tenant->spent[is_bulk] >= turns->quantum) { return false; }
    tenant->spent[is_bulk] += proposal->cost;
    return true;
}

void replica__ask_turn(struct replica *self, struct replica_proposal *proposal) {
    if (proposal->cost > 0) { replica__note_active(self); }
    proposal->since_ns = self->used_ns;
    if (self->unadmitted == NULL && !spend(self, proposal, proposal->since_ns)) {
        MARK("replica.turns.waits");
        self->unadmitted = proposal;
    }
}

void replica__take_turn(struct replica *self) {
    const uint64_t now_ns = replica__now(self);
    while (self->unadmitted != NULL && spend(self, self->unadmitted, now_ns)) {
        ASSERT(self->unadmitted->index > raft_last_index(self->raft));
        metrics_observe(METRIC_gateway_share_wait_duration_seconds, NULL,
                        now_ns - self->unadmitted->since_ns);
        self->unadmitted = self->unadmitted->next;
    }
}
