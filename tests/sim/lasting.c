// SPDX-License-Identifier: Apache-2.0
// A broken link needs no check of its own: all later phases must pass as if it worked.
#include "tests/sim/lasting.h"

#include "controlplane/catalog/catalog_orders.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#define BLOCKED_MERGE_NS UINT64_C(60000000000)
#define DETECTION_NS     UINT64_C(1200000000)

static bool has_failed(struct sim_world *world) {
    return world->failed;
}

// Returns the nodes whose decommissioning may have been proposed already. That can commit much
// later, if the catalog needs the detour (seed 822047).
static uint32_t find_leavers(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    uint32_t leavers = 0;
    for (uint32_t i = 0; catalog != NULL && i < world->plan.node_count; i++) {
        const struct catalog_node *node = catalog_node(catalog, world->nodes[i].id);
        bool leaves = node == NULL || catalog_node_departs(node);
        for (uint32_t k = 0; leaves && k < catalog_shard_count(catalog); k++) {
            leaves = !shard_descriptor_has_node(catalog_shard_at(catalog, k), world->nodes[i].id);
        }
        if (leaves) { leavers |= 1U << i; }
    }
    return leavers;
}

bool sim_lasting_break_link(struct sim_world *world) {
    struct prng prng;
    prng_init(&prng, hash64(SLICE_LITERAL("broken link"), world->plan.seed));
    if (!prng_chance(&prng, 1, 4)) { return false; }
    const uint32_t count = world->plan.node_count;
    const uint32_t from = (uint32_t)prng_below(&prng, count);
    const uint32_t to = (from + (uint32_t)prng_between(&prng, 1, count - 1)) % count;
    // While the regions are isolated, a detour within one of them cannot leave it.
    const uint32_t *regions = world->plan.regions;
    const bool local = world->plan.isolates_homes && regions[from] == regions[to];
    bool has_third = false;
    for (uint32_t i = 0; i < count; i++) {
        const struct sim_node *node = &world->nodes[i];
        if (local && regions[i] != regions[from]) { continue; }
        has_third |= i != from && i != to && node->id.v != 0 && !sim_losses_is_outcast(node);
    }
    if (!has_third) { return false; }
    const bool both_ways = prng_chance(&prng, 1, 2);
    sim_faults_heal(&world->faults);
    SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "link broken", from + 1, to + 1, both_ways);
    world->net.blocked[from][to]++;
    world->net.blocked[to][from] += both_ways;
    world->link_ends = 1U << from | 1U << to;
    world->early_leavers = UINT32_MAX;  // any node that leaves during this wait
    (void)sim_world_until(world, DETECTION_NS, has_failed);
    world->early_leavers = find_leavers(world);
    return true;
}

bool sim_lasting_stay_connected(const struct sim_world *world, const struct catalog *catalog,
                                uint32_t broken) {
    if (world->link_ends == 0 || (world->link_ends & broken) != 0) { return true; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct catalog_node *third = catalog_node(catalog, world->nodes[i].id);
        if (((world->link_ends | broken) >> i & 1) == 0 && third != NULL &&
            third->state != CATALOG_NODE_LEAVING && third->state != CATALOG_NODE_DECOMMISSIONED) {
            return true;
        }
    }
    return false;
}

void sim_lasting_reconnect(struct sim_world *world, const struct catalog *catalog,
                           uint32_t leaver) {
    if ((world->early_leavers >> leaver & 1) == 0 ||
        sim_lasting_stay_connected(world, catalog, world->broken)) {
        return;
    }
    const int low = __builtin_ctz(world->link_ends);
    const int high = __builtin_ctz(world->link_ends & (world->link_ends - 1));
    SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "link repaired", 0, 0, 0);
    world->net.blocked[low][high] = world->net.blocked[high][low] = 0;
    world->link_ends = 0;
}

// The broken nodes leave every existing shard a quorum, but a home may be created after they were
// drawn. Its region may have no other nodes, or their failure may still be undetected.
bool sim_lasting_never_had_quorum(const struct sim_world *world,
                                  const struct shard_descriptor *shard) {
    return shard_is_home(sim_shard_keyspace(shard)) && shard->epoch == 1 &&
           shard->config_epoch == 1 && !sim_losses_has_majority(world, shard, world->broken);
}

static bool operations_have_ended(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        // It takes the controller to cancel a move to a failed node.
        const bool can_end = world->plan.operates && !sim_lasting_never_had_quorum(world, shard);
        if ((shard->target_count > 0 && can_end) || shard_descriptor_is_joint(shard) ||
            shard->merge != SHARD_MERGE_NONE) {
            return false;
        }
    }
    return catalog != NULL;
}

// The controller cancels a planned merge only after it has been blocked for this long.
static uint64_t merge_timeout_ns(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        if (catalog_shard_at(catalog, i)->merge == SHARD_MERGE_PLANNED) { return BLOCKED_MERGE_NS; }
    }
    return 0;
}

bool sim_lasting_await_operations(struct sim_world *world) {
    if (world->broken == 0) { return true; }
    return sim_await_with(world, (struct sim_wait){"operations ended", operations_have_ended,
                                                   .under_load = true,
                                                   .pending_timeout_ns = merge_timeout_ns});
}
