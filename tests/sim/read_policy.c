// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/read_policy.h"

#include "controlplane/catalog/catalog_orders.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <stdio.h>
#include <string.h>

#define CHANGE_NS_MAX UINT64_C(5000000000)

static void draw_regions(struct sim_actor *actor, char out[CATALOG_REGIONS_SIZE]) {
    const uint32_t homes = actor->call.world->plan.region_count;
    for (uint32_t region = 0; region < (homes != 0 ? homes : SIM_REGIONS_MAX); region++) {
        const size_t size = strlen(out);
        if (prng_chance(&actor->prng, 1, 3)) { continue; }
        (void)snprintf(out + size, CATALOG_REGIONS_SIZE - size, "%sr%u", size > 0 ? "," : "",
                       region);
    }
}

static const struct catalog_keyspace *newest_keyspace(const struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    return catalog != NULL ? catalog_keyspace_by_id(catalog, world->keyspace) : NULL;
}

// Without a survival goal, voters may leave a region to a learner.
static bool ask(struct sim_actor *actor) {
    const struct sim_world *world = actor->call.world;
    if (world->clients_stop) { return false; }
    struct catalog_alter_keyspace command = {world->keyspace, CATALOG_POLICY_READ_AGE,
                                             .policy.max_read_age_ms = world->plan.read_age_ms};
    if (world->plan.read_regions) {
        command.sets |= CATALOG_POLICY_READERS | CATALOG_POLICY_SURVIVE;
        command.policy.survive = CATALOG_SURVIVE_NODE;
        draw_regions(actor, command.policy.readers);
    }
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    catalog_alter_keyspace_encode(&w, &command);
    return true;
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    const bool ok = result != NULL && result->status == STATUS_OK;
    actor->rest_ns = ok ? prng_below(&actor->prng, CHANGE_NS_MAX) : 0;
}

void sim_read_policy_start(struct sim_world *world) {
    struct sim_actor *actor = &world->scenarios.read_policy;
    *actor = (struct sim_actor){.ask = ask, .told = told};
    sim_actor_init(actor, world, "read policy", 0);
    if (world->plan.read_regions || world->plan.read_age_ms != 0) { sim_actor_start(actor); }
}

// --- Checks ---

static bool region_follows_policy(struct sim_world *world, const struct shard_descriptor *shard,
                                  uint32_t region, const char *readers) {
    uint32_t voters = 0;
    uint32_t learners = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct sim_node *node = sim_world_node(world, shard->replicas[i].node);
        if (node == NULL) { return false; }
        if (world->plan.regions[node->position] != region) { continue; }
        voters += shard->replicas[i].role == SHARD_VOTER;
        learners += shard->replicas[i].role == SHARD_LEARNER;
    }
    if (strchr(readers, (int)('0' + region)) == NULL) {
        return learners == 0 || world->seen.faults[SIM_FAULT_MEMBERS];  // those placed by hand stay
    }
    world->seen.milestones[SIM_MILESTONE_READ_REPLICA] |= learners == 1 && voters == 0;
    return learners == (voters == 0 ? 1 : 0);
}

static bool follows_policy(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    const struct catalog_keyspace *keyspace = newest_keyspace(world);
    if (keyspace == NULL) { return false; }
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (sim_shard_keyspace(shard) != world->keyspace) { continue; }
        if (shard->target_count > 0) { return false; }
        for (uint32_t region = 0; region < SIM_REGIONS_MAX; region++) {
            if (!region_follows_policy(world, shard, region, keyspace->policy.readers)) {
                return false;
            }
        }
    }
    return true;
}

void sim_read_policy_settle(struct sim_world *world) {
    if (!world->plan.read_regions) { return; }
    (void)sim_await(world, follows_policy, "read replicas placed by policy");
}
