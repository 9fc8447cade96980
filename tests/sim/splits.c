// SPDX-License-Identifier: Apache-2.0
// Keys of the loads are a letter for the first shard, a byte for the load, and more. Splits fall
// between loads and inside them.
#include "tests/sim/splits.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MS UINT64_C(1000000)

enum { SPLITS_MAX = SIM_SPLITS_MAX - 4 };  // some that timed out may yet take place

static void on_done(struct node_split_call *call, enum status st,
                    const struct command_split *answer, struct slice text) {
    struct sim_splits *self =
        (struct sim_splits *)(void *)((char *)call - offsetof(struct sim_splits, call));
    (void)text;
    self->calling = NULL;
    (void)answer;
    if (st == STATUS_INVALID_ARGUMENT || st == STATUS_CORRUPT) {
        sim_fail(self->world, "a split was refused: %s", status_name(st));
    }
}

// A node that fell ends no call.
static bool is_calling(const struct sim_splits *self) {
    return self->calling != NULL && self->calling->up && self->calling->boot == self->calling_boot;
}

static struct slice draw_key(struct sim_splits *self) {
    static const struct {
        size_t size;
        char bytes[4];
    } tails[] = {{1, "1"},  {1, "2"},  {1, "3"},     {1, "5"},     {1, "A"},    {2, "B1"},
                 {2, "B3"}, {2, "B6"}, {3, "E\0\1"}, {1, "F"},     {1, "L"},    {2, "L2"},
                 {2, "L4"}, {2, "L7"}, {3, "M\0\1"}, {3, "M\0\2"}, {1, "S"},    {1, "X"},
                 {1, "X"},  {1, "X"},  {1, "X"},     {3, "X\0\2"}, {3, "X\0\4"}};
    enum { OF_EXPIRY = 6 };  // the last ones: they leave keys that expire on shards of their own
    if (sim_collections_want_split(self->world) ||
        (self->world->plan.collections && prng_chance(&self->prng, 1, 2))) {
        return sim_collections_split_key(self->world, &self->prng, self->key);
    }
    const struct shard_homes *homes = &self->world->homes.current;
    if (homes->count > 0 && prng_chance(&self->prng, 1, 2)) {
        const uint32_t home = homes->keyspaces[prng_below(&self->prng, homes->count)];
        const uint32_t slot = (uint32_t)prng_below(&self->prng, SIM_HOME_SLOT_COUNT);
        return sim_home_key(home, slot % 5, slot, self->key);
    }
    const size_t unused = self->world->plan.expiry ? 0 : OF_EXPIRY;
    const size_t tail = prng_below(&self->prng, sizeof(tails) / sizeof(tails[0]) - unused);
    const uint32_t shard = (uint32_t)prng_below(&self->prng, self->world->plan.shard_count);
    const struct slice start = sim_shard_start(self->world, shard, self->key);
    memcpy(self->key + start.size, tails[tail].bytes, tails[tail].size);
    return slice_make(self->key, start.size + tails[tail].size);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_splits *self = &world->splits;
    (void)event;
    if (world->clients_stop) { return; }
    sim_splits_start(self);
    struct sim_node *node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    const uint32_t created = world->plan.shard_count + 2 * world->plan.region_count;
    if (is_calling(self) || world->checks.shard_count > created + SPLITS_MAX || !node->up ||
        sim_node_is_paused(node)) {
        return;
    }
    buf_deinit(&self->call.payload);
    self->call = (struct node_split_call){
        draw_key(self), .deadline_ns = sim_node_mono_ns(node) + 3000 * MS, .done = on_done};
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(node_core_catalog(node->core)), self->call.key);
    if (shard == NULL) { return; }
    if (world->plan.halves && prng_chance(&self->prng, 1, 3)) {
        self->call.epoch = shard->epoch;
        self->call.at_middle = true;
    }
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "split", shard->id.v, shard->epoch, self->call.epoch);
    self->calling = node;
    self->calling_boot = node->boot;
    node_core_split(node->core, &self->call);
    sim_node_touch(node);
}

void sim_splits_init(struct sim_splits *self, struct sim_world *world) {
    *self = (struct sim_splits){.world = world, .step = {.fire = on_step}};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x73706c6974)));
}

void sim_splits_deinit(struct sim_splits *self) {
    sim_world_cancel(self->world, &self->step);
}

void sim_splits_start(struct sim_splits *self) {
    struct sim_world *world = self->world;
    if (world->plan.split_every_ns == 0) { return; }
    const uint64_t most_ns =
        sim_collections_want_split(world) ? 100 * MS : world->plan.split_every_ns;
    sim_world_put(world, &self->step, world->now_ns + prng_between(&self->prng, 1, most_ns));
}

// --- Judges ---

void sim_splits_check(struct sim_node *node) {
    struct apply *apply = node_core_apply(node->core);
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(apply, i)).v != 0; i++) {
        struct shard_range range = apply_range(apply, id);
        if (range.epoch != 0 && !apply_is_free(apply, id, &range)) {
            sim_fail(node->world, "shard %" PRIu64 ": another replica of node %u holds its keys",
                     id.v, node->id.v);
        }
    }
}

static bool is_same(const struct shard_descriptor *a, const struct shard_descriptor *b) {
    return a != NULL && b != NULL && shard_id_equal(a->id, b->id) && a->epoch == b->epoch &&
           slice_equal(bytes_slice(a->start), bytes_slice(b->start)) &&
           slice_equal(bytes_slice(a->end), bytes_slice(b->end));
}

static bool agrees(const struct sim_node *node, const struct shard_descriptor *at) {
    const struct replica *replica = replica_table_find(node_core_table(node->core), at->id);
    const bool member = replica != NULL && shard_descriptor_has_node(at, node->id);
    return (!member || is_same(replica_descriptor(replica), at)) &&
           is_same(shard_map_find(catalog_shard_map(node_core_catalog(node->core)),
                                  bytes_slice(at->start)),
                   at);
}

bool sim_splits_are_settled(const struct sim_world *world) {
    if (world->plan.split_every_ns == 0) { return true; }
    const struct catalog *catalog = sim_newest_catalog(world);
    if (catalog == NULL || is_calling(&world->splits)) { return false; }
    uint32_t ends = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(catalog, i);
        if (shard_descriptor_is_empty(at)) { continue; }
        for (uint32_t n = 0; n < world->plan.node_count; n++) {
            if (!world->nodes[n].up || !agrees(&world->nodes[n], at)) { return false; }
        }
        const struct shard_map *map = catalog_shard_map(node_core_catalog(world->nodes[0].core));
        const struct slice end = bytes_slice(at->end);
        const bool ends_keyspace = end.size <= SHARD_KEYSPACE_PREFIX_SIZE;
        if (!ends_keyspace && shard_map_find(map, end) == NULL) { return false; }
        ends += ends_keyspace && sim_shard_keyspace(at) == world->keyspace;
    }
    return ends == 1;
}

// --- Rare paths ---

static const char *const paths[] = {"node.holds_nothing", "node.opens_unreported",
                                    "node.leftover_range", "gateway.read_recut"};
enum { PATH_COUNT = sizeof(paths) / sizeof(paths[0]) };

uint32_t sim_splits_paths_reached(void) {
    uint32_t reached = 0;
    for (uint32_t i = 0; i < PATH_COUNT; i++) {
        reached |= (uint32_t)(mark_count(paths[i]) > 0) << i;
    }
    return reached;
}

void sim_splits_print_paths(uint64_t seed, uint32_t reached) {
    for (uint32_t i = 0; i < PATH_COUNT; i++) {
        if ((reached >> i & 1) == 0) { continue; }
        (void)printf("seed %" PRIu64 " takes the rare path %s\n", seed, paths[i]);
    }
}

const char *sim_splits_path_missed(uint32_t reached) {
    for (uint32_t i = 0; i < PATH_COUNT; i++) {
        if ((reached >> i & 1) == 0) { return paths[i]; }
    }
    return NULL;
}
