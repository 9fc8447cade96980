// SPDX-License-Identifier: Apache-2.0
// The nodes of a run have different budgets, as nodes with different memory limits do.
#include "tests/sim/budgets.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_events.h"
#include "tests/sim/world.h"

#include <inttypes.h>

enum { TURNS_PER_CACHE_CHECK = 16, LOG_SIZE_MIN = 1 << 20, NS_PER_MS = 1000000 };

static uint64_t draw(struct prng *prng, uint64_t least) {
    return least << prng_below(prng, 6);
}

// Allows 64 bytes per millisecond for the workloads, which would otherwise outrun replication.
static uint64_t written_in(uint64_t duration_ns) {
    return 64 * (duration_ns / NS_PER_MS);
}

static uint64_t slowest_sync_ns(const struct sim_world *world) {
    uint64_t scale = 1;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        scale = max_u64(scale, world->nodes[i].sync_scale);
    }
    return scale * world->plan.sync_ns_max;
}

void sim_budgets_configure(struct sim_node *node, struct node_core_config *config) {
    const struct sim_plan *plan = &node->world->plan;
    struct sim_budgets *self = &node->budgets;
    struct prng prng;
    *self = (struct sim_budgets){0};
    prng_init(&prng, hash64(slice_from_string("budgets"), plan->seed));
    self->sync_ns_per_byte = draw(&prng, 8);
    if (prng_chance(&prng, 1, 2)) { return; }
    // A window must cover the round trip, which includes the follower's sync.
    const uint64_t window = 512 + written_in(plan->far_ns_max);
    const uint64_t per_sync = written_in(slowest_sync_ns(node->world));
    if (config->append_size_max == 0) { config->append_size_max = draw(&prng, 512); }
    self->append_size_max = config->append_size_max;
    prng_init(&prng, prng_next(&prng) + node->position);
    self->limits.cache_size = draw(&prng, 256);
    // Most transactions fit, as in production. Those that replicate homes are larger.
    self->limits.proposals_size = draw(&prng, (plan->region_count > 0 ? 16 : 2) * window);
    self->limits.unacked_size = max_u64(draw(&prng, window), per_sync);
    self->limits.unsynced_size = max_u64(draw(&prng, 2 * window), 2 * per_sync);
    self->limits.snapshot_size = draw(&prng, 16 * window);
    self->limits.log_size = draw(&prng, 2048);
    self->limits.log_size_min = LOG_SIZE_MIN;
    config->budgets = self->limits;
    config->homes.size_max = draw(&prng, 4 * window);
}

uint64_t sim_budgets_write_ns(struct sim_node *node) {
    const uint64_t size = raftlog_stats(node->log).bytes - node->budgets.synced_size;
    node->budgets.synced_size += size;
    return size * node->budgets.sync_ns_per_byte;
}

static void check(struct sim_node *node, const char *what, uint64_t size, uint64_t limit) {
    if (size <= limit) { return; }
    sim_fail(node->world, "node %u has %" PRIu64 " bytes of %s entries; its limit is %" PRIu64,
             node->id.v, size, what, limit);
}

static void add_applied(void *ctx, struct replica *replica) {
    uint64_t *size = ctx;
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    for (uint64_t index = frontiers.applied; index > 0; index--) {
        const struct log_entry *entry = raft_entry(replica_raft(replica), index);
        if (entry == NULL) { return; }
        *size += entry->record.size;
    }
}

void sim_budgets_check_turn(struct sim_node *node) {
    struct sim_budgets *self = &node->budgets;
    if (self->append_size_max == 0) { return; }
    struct replica_table *table = node_core_table(node->core);
    const struct replica_usage usage = replica_table_usage(table);
    const uint64_t message =
        max_u64(self->append_size_max, raftlog_stats(node->log).entry_size_max);
    check(node, "unacknowledged", usage.unacked_size, self->limits.unacked_size + message);
    // A change of leader moves a shard's charge to the new one, which frees the old one's share.
    self->own_unsynced_peak =
        max_u64(self->own_unsynced_peak, usage.unsynced_size - usage.accepted_size);
    check(node, "unsynced", usage.accepted_size,
          2 * (self->limits.unsynced_size + node->world->plan.node_count * message) +
              self->own_unsynced_peak);
    if (self->turns++ % TURNS_PER_CACHE_CHECK == 0) {
        uint64_t size = 0;
        replica_table_each(table, add_applied, &size);
        check(node, "cached", size, self->limits.cache_size);
    }
}

// Only a leader may exceed the budget, for a peer that is catching up.
void sim_budgets_check_flush(struct sim_node *node) {
    if (node->budgets.append_size_max == 0) { return; }
    const struct replica_table *table = node_core_table(node->core);
    uint64_t limit = node->budgets.limits.log_size;
    for (uint32_t i = 0; i < replica_table_count(table); i++) {
        if (replica_is_leader(replica_table_at(table, i))) { limit = LOG_SIZE_MIN; }
    }
    check(node, "flushed", replica_table_usage(table).log_size, limit);
}
