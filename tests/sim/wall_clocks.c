// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/wall_clocks.h"

#include "tests/sim/world.h"

#include <stdlib.h>

#define HOUR_US   INT64_C(3600000000)
#define MINUTE_US INT64_C(60000000)

void sim_wall_clocks_break(struct sim_node *node, struct prng *prng) {
    struct sim_world *world = node->world;
    const int64_t error_us = (int64_t)prng_between(prng, HOUR_US, world->plan.clock_error_us_max);
    node->wall_offset_us = prng_chance(prng, 2, 3) ? error_us : -error_us;
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "clock_large", node->wall_offset_us, 0, 0);
}

// LIMIT: outcomes age by the HLC, so a clock that gets into it from more than a day ahead (see
// below) makes them expire, and a repeated commit is applied twice. Such runs keep them that much
// longer.
void sim_wall_clocks_boot(struct sim_node *node) {
    struct sim_world *world = node->world;
    const uint64_t error_us = world->plan.clock_error_us_max;
    world->seen.faults[SIM_FAULT_CLOCK_BOOT] |=
        llabs(node->wall_offset_us) >= HOUR_US && !world->net.calm;
    if (error_us >= APPLY_OUTCOME_KEPT_US) {
        apply_set_kept(node_core_apply(node->core), APPLY_OUTCOME_KEPT_US + error_us);
    }
}

// LIMIT: a node that no majority contradicts trusts its own clock, however far ahead. Once that
// clock has reached an HLC, the cluster's time stands still until the wall clocks catch up: nothing
// expires, and nodes refuse each other's calls. Instead of waiting for days, or skipping checks,
// such a run heals all wall clocks to the furthest HLC.
void sim_wall_clocks_turn(struct sim_wall_clocks *self, const struct sim_node *node) {
    struct sim_world *world = node->world;
    if (world->plan.clock_error_us_max == 0) { return; }
    const int64_t lead_us =
        (int64_t)hlc_wall_us(node_core_hlc(node->core)->last) - (int64_t)sim_true_wall_us(world);
    // Healed clocks do not follow the small lead that any HLC may have.
    const int64_t margin_us = world->net.calm ? MINUTE_US : 0;
    if (lead_us < HOUR_US / 2 || lead_us <= self->healed_offset_us + margin_us) { return; }
    self->healed_offset_us = lead_us;
    for (uint32_t i = 0; world->net.calm && i < world->plan.node_count; i++) {
        world->nodes[i].wall_offset_us = lead_us;
    }
}
