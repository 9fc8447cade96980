// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/wall_clocks.h"

#include "controlplane/node/node_core.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/world.h"

#include <stdlib.h>

#define HOUR_US   INT64_C(3600000000)
#define MINUTE_US INT64_C(60000000)

// Dead nodes do not count, so a sole founder that declares nodes dead can become a majority.
static bool majority_is_right(const struct sim_plan *plan) {
    if (plan->clock_error_us_max == 0) { return true; }
    return plan->node_count >= 3 && (plan->member_count >= 3 || !plan->operates) &&
           hash64_u64(plan->seed) % 4 != 0;
}

bool sim_wall_clocks_break(struct sim_node *node, struct prng *prng) {
    struct sim_world *world = node->world;
    const uint32_t wrong = world->wall_clocks.wrong | 1U << node->position;
    const int wrong_max = world->plan.member_count >= 5 && !world->plan.operates ? 2 : 1;
    if (majority_is_right(&world->plan) && __builtin_popcount(wrong) > wrong_max) { return false; }
    world->wall_clocks.wrong = wrong;
    const int64_t error_us = (int64_t)prng_between(prng, HOUR_US, world->plan.clock_error_us_max);
    node->wall_offset_us = prng_chance(prng, 2, 3) ? error_us : -error_us;
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "clock_large", node->wall_offset_us, 0, 0);
    return true;
}

bool sim_wall_clocks_trust(struct sim_world *world) {
    if (2 * (uint32_t)__builtin_popcount(world->broken) < world->plan.node_count) { return false; }
    bool any = false;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        if (!node->up || (world->broken >> i & 1) != 0 || !node_core_hlc(node->core)->in_doubt) {
            continue;
        }
        any |= node_core_clock_trust(node->core);
        sim_node_touch(node);
    }
    return any;
}

void sim_wall_clocks_outage(struct sim_world *world, struct prng *prng) {
    if (world->wall_clocks.outage_us != 0 || !majority_is_right(&world->plan)) { return; }
    world->wall_clocks.outage_us = prng_between(prng, 15 * MINUTE_US, 45 * MINUTE_US);
    SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "outage", world->wall_clocks.outage_us, 0, 0);
}

static int64_t lead_of(const struct sim_world *world, struct hlc_ts ts) {
    return (int64_t)hlc_wall_us(ts) - (int64_t)sim_true_wall_us(world);
}

void sim_wall_clocks_entry(const struct sim_node *node, struct shard_id shard,
                           const struct log_entry *entry) {
    struct sim_world *world = node->world;
    if (entry->timestamp.v == 0 || lead_of(world, entry->timestamp) >= -11 * MINUTE_US ||
        !majority_is_right(&world->plan) || shard_id_equal(shard, SHARD_CATALOG)) {
        return;
    }
    uint64_t name = 0;
    if (!command_is_prepare(entry->payload) &&
        command_commit_verify(command_named_open(entry->payload, &name)) != STATUS_OK) {
        return;
    }
    // An entry of an earlier term may date from before the outage. A sleeper applies its own late.
    const struct replica *replica = replica_table_find(node_core_table(node->core), shard);
    // An isolated home commits on lagging time.
    if (shard_is_home(sim_shard_keyspace(replica_descriptor(replica)))) { return; }
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    if (replica_is_leader(replica) && frontiers.term == entry->term && !world->plan.sleeper) {
        sim_fail(world, "node %u stamped a commit far behind true time", node->id.v);
    }
}

// LIMIT: a majority of clocks that is over a day ahead expires outcomes, and a repeated commit is
// then applied twice. Runs that allow a wrong majority keep outcomes that much longer.
void sim_wall_clocks_boot(struct sim_node *node) {
    struct sim_world *world = node->world;
    world->seen.faults[SIM_FAULT_CLOCK_BOOT] |=
        llabs(node->wall_offset_us) >= HOUR_US && !world->net.calm;
}

uint64_t sim_outcomes_kept_us(const struct sim_plan *plan) {
    if (plan->clock_error_us_max >= APPLY_OUTCOME_KEPT_US && !majority_is_right(plan)) {
        return APPLY_OUTCOME_KEPT_US + plan->clock_error_us_max;
    }
    return plan->kept_us != 0 ? plan->kept_us : APPLY_OUTCOME_KEPT_US;
}

// LIMIT: after a majority of clocks was ahead, the cluster's time stands still until the clocks
// catch up. Instead of waiting for days, such a run heals them to the furthest HLC or mark.
void sim_wall_clocks_turn(struct sim_wall_clocks *self, const struct sim_node *node) {
    struct sim_world *world = node->world;
    const int64_t lead_us =
        lead_of(world, hlc_larger(node_core_hlc(node->core)->last, node->clock_mark));
    if (lead_us > MINUTE_US && majority_is_right(&world->plan)) {
        sim_fail(world, "node %u is far ahead of true time, though most clocks are right",
                 node->id.v);
        return;
    }
    if (world->plan.clock_error_us_max == 0) { return; }
    // Healed clocks do not follow the small lead that any HLC may have.
    const int64_t margin_us = world->net.calm ? MINUTE_US : 0;
    if (lead_us < HOUR_US / 2 || lead_us <= self->healed_offset_us + margin_us) { return; }
    self->healed_offset_us = lead_us;
    for (uint32_t i = 0; world->net.calm && i < world->plan.node_count; i++) {
        world->nodes[i].wall_offset_us = lead_us;
    }
}
