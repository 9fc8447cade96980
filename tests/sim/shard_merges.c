// SPDX-License-Identifier: Apache-2.0
// The operator only changes the catalog. The placement controller and the nodes do the rest.
#include "tests/sim/shard_merges.h"

#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/base/checksum.h"
#include "dataplane/replica/replica_range.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#define CALL_NS UINT64_C(1000000000)

static void call_done(struct sim_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_shard_merges *self = &world->shard_merges;
    (void)event;
    if (world->clients_stop) { return; }
    sim_shard_merges_start(world);
    struct sim_node *node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    if (self->call.active || !node->up) { return; }
    const struct catalog *catalog = node_core_catalog(node->core);
    if (catalog_shard_count(catalog) < 3) { return; }
    // The catalog's own shard and the keyspace's first one have no left neighbor.
    const struct shard_descriptor *right = catalog_shard_at(
        catalog, (uint32_t)prng_between(&self->prng, 2, catalog_shard_count(catalog) - 1));
    struct codec_writer w = codec_rewrite(&self->call.payload);
    if (right->merge == SHARD_MERGE_PLANNED && prng_chance(&self->prng, 1, 4)) {
        catalog_cancel_shard_encode(&w, &(struct catalog_cancel_shard){right->id});
    } else {
        catalog_plan_merge_encode(&w, right->id, right->epoch);
    }
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "merge", right->id.v, right->epoch, right->merge);
    self->call.call.kind = COMMAND_CATALOG;
    self->call.budget_ns = CALL_NS;
    sim_call_begin(&self->call, node, 0);
}

void sim_shard_merges_init(struct sim_world *world) {
    struct sim_shard_merges *self = &world->shard_merges;
    *self = (struct sim_shard_merges){.step = {.fire = on_step}};
    prng_init(&self->prng, hash64(SLICE_LITERAL("shard merge operator"), world->plan.seed));
    sim_call_init(&self->call, world);
    self->call.done = call_done;
}

void sim_shard_merges_deinit(struct sim_world *world) {
    sim_world_cancel(world, &world->shard_merges.step);
    sim_call_deinit(&world->shard_merges.call);
}

void sim_shard_merges_start(struct sim_world *world) {
    struct sim_shard_merges *self = &world->shard_merges;
    if (world->plan.merge_every_ns == 0) { return; }
    sim_world_put(world, &self->step,
                  world->now_ns + prng_between(&self->prng, 1, world->plan.merge_every_ns));
}

static void count_ceded(void *ctx, struct replica *replica) {
    *(uint32_t *)ctx += replica_is_ceded(replica) || replica_has_merge_ahead(replica);
}

bool sim_shard_merges_are_done(const struct sim_world *world) {
    if (world->plan.merge_every_ns == 0 && world->plan.cold_ms == 0) { return true; }
    const struct catalog *catalog = sim_newest_catalog(world);
    uint32_t open = catalog == NULL || world->shard_merges.call.active;
    for (uint32_t i = 0; open == 0 && i < catalog_shard_count(catalog); i++) {
        open += catalog_shard_at(catalog, i)->merge != SHARD_MERGE_NONE;
    }
    for (uint32_t i = 0; open == 0 && i < world->plan.node_count; i++) {
        if (world->nodes[i].up) {
            replica_table_each(node_core_table(world->nodes[i].core), count_ceded, &open);
        }
    }
    return open == 0;
}
