// SPDX-License-Identifier: Apache-2.0
// The stores overstate their sizes, so that a few kilobytes exceed the smallest limit.
#include "tests/sim/resharding.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "tests/sim/damage.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

enum { POLL_NS = 100000000, SIZE_MAX_MB = 1 };

// The checkers track a limited number of shards.
static bool may_split(const struct sim_world *world) {
    return world->plan.size_shift != 0 && world->scenarios.resharding.outlasts &&
           world->checks.shard_count < SIM_SPLITS_MAX + 2 * world->plan.region_count;
}

static void inflate_sizes(struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        sim_engine_inflate_sizes(world->nodes[i].data_engine,
                                 may_split(world) ? world->plan.size_shift : 0);
    }
}

static struct catalog_set missing_settings(const struct sim_plan *plan,
                                           const struct catalog *catalog) {
    const struct catalog_set_item items[] = {
        {CATALOG_KEY_RANGES_SIZE_MAX_MB, plan->size_shift != 0 ? SIZE_MAX_MB : 0},
        {CATALOG_KEY_RANGES_COLD_MS, plan->cold_ms}};
    struct catalog_set missing = {0};
    for (size_t i = 0; i < sizeof(items) / sizeof(items[0]); i++) {
        if (items[i].value != 0 &&
            (catalog == NULL || catalog_setting(catalog, items[i].key) != items[i].value)) {
            missing.items[missing.count++] = items[i];
        }
    }
    return missing;
}

static bool ask(struct sim_actor *actor) {
    struct sim_world *world = actor->call.world;
    if (!world->clients_stop) {
        world->seen.milestones[SIM_MILESTONE_SIZE_SPLIT] = mark_count("node.split_by_size") > 0;
        world->seen.milestones[SIM_MILESTONE_AUTO_MERGE] =
            mark_count("operations.automatic_merge") > 0;
    }
    inflate_sizes(world);
    const struct catalog_set missing = missing_settings(&world->plan, sim_newest_catalog(world));
    if (missing.count == 0) { return sim_actor_wait(actor, POLL_NS); }
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    catalog_set_encode(&w, &missing);
    return true;
}

void sim_resharding_start(struct sim_world *world) {
    struct sim_actor *actor = &world->scenarios.resharding;
    *actor = (struct sim_actor){.ask = ask, .outlasts = true};
    sim_actor_init(actor, world, "resharding", 0);
    if (world->plan.size_shift != 0 || world->plan.cold_ms != 0) { sim_actor_start(actor); }
}

// --- Checks ---

// A shard with a single key cannot split.
static bool is_oversized(struct sim_node *node, const struct replica *replica) {
    struct apply *apply = node_core_apply(node->core);
    if (!replica_is_leader(replica) || shard_descriptor_is_empty(replica_descriptor(replica)) ||
        apply_size(apply, replica_shard(replica)) <= SIZE_MAX_MB << 20) {
        return false;
    }
    struct bytes *middle = apply_middle_key(apply, replica_shard(replica));
    const bool has_middle = middle != NULL;
    bytes_unref(middle);
    return has_middle;
}

static bool all_have_split(struct sim_world *world) {
    if (missing_settings(&world->plan, sim_newest_catalog(world)).count > 0) { return false; }
    for (uint32_t n = 0; n < world->plan.node_count && may_split(world); n++) {
        struct sim_node *node = &world->nodes[n];
        if (!node->up) { return false; }
        struct replica_table *table = node_core_table(node->core);
        for (uint32_t i = 0; i < replica_table_count(table); i++) {
            if (is_oversized(node, replica_table_at(table, i))) { return false; }
        }
    }
    return true;
}

// The right shard takes the left one's voters, so neither may have a lost one that has to stay.
static bool can_merge(const struct sim_world *world, const struct catalog *catalog,
                      const struct shard_descriptor *right) {
    const struct shard_descriptor *left = catalog_shard_before(catalog, bytes_slice(right->start));
    return sim_homes_irreplaceable(world, catalog, right) == 0 &&
           (left == NULL || sim_homes_irreplaceable(world, catalog, left) == 0);
}

static bool all_have_merged(struct sim_world *world) {
    const struct catalog *catalog = sim_newest_catalog(world);
    if (catalog == NULL || !sim_splits_are_settled(world)) { return false; }
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_id(catalog, sim_shard_keyspace(shard));
        if (shard->split_off && keyspace != NULL && !catalog_keyspace_is_deleted(keyspace) &&
            can_merge(world, catalog, shard)) {
            return false;
        }
        count += sim_shard_keyspace(shard) == world->keyspace;
    }
    if (world->plan.merge_every_ns == 0 && count != world->plan.shard_count) {
        sim_fail(world, "an automatic merge removed a boundary from the keyspace's creation");
    }
    return true;
}

// Loads are moving averages over 5 s, so a busy shard takes up to 30 s to become cold.
static uint64_t cooling_ns(struct sim_world *world) {
    return world->plan.request_cost_ns != 0 ? UINT64_C(30000000000) : 0;
}

void sim_resharding_settle(struct sim_world *world) {
    if (!sim_await(world, all_have_split, "oversized shards split")) { return; }
    world->scenarios.resharding.outlasts = false;
    inflate_sizes(world);
    if (world->plan.cold_ms == 0) { return; }
    (void)sim_await_with(world, (struct sim_wait){"cold shards merged", all_have_merged,
                                                  .pending_timeout_ns = cooling_ns});
}
