// SPDX-License-Identifier: Apache-2.0
// Replaces a node's data store with an empty one, as after corruption.
#include "tests/sim/data_loss.h"

#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "tests/sim/damage.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

struct sim_node *sim_data_loss_draw(struct sim_world *world, struct prng *prng) {
    const struct sim_plan *plan = &world->plan;
    if (!plan->store_rebuilds || !prng_chance(prng, 1, 2)) { return NULL; }
    struct sim_node *node = &world->nodes[prng_below(prng, plan->node_count)];
    if (!node->up || node_data_repair_obstacle(node->core) != NULL ||
        !sim_damage_allowed(world, node)) {
        return NULL;
    }
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "data_loss", 0, 0, 0);
    sim_damage_note(world, node);
    node->lost_data = true;
    return node;
}

void sim_data_loss_boot(struct sim_node *node) {
    if (!node->lost_data) { return; }
    node->lost_data = false;
    node->world->seen.milestones[SIM_MILESTONE_STORE_REBUILD] = true;
    engine_close(node->data_engine);
    node->data_engine = sim_engine_create(&(struct sim_engine_options){.deferred = true});
    node->data = node->data_engine;
    node->flush_sequence = 0;
    const enum status st = node_data_repair_begin(node->data, node->log);
    ASSERT(st == STATUS_OK);
    sim_engine_make_durable(node->data, sim_engine_sequence(node->data));
    for (uint32_t i = 0; i < node->world->checks.shard_count; i++) {
        node->world->checks.shards[i].whole[node->position] = false;
    }
}
