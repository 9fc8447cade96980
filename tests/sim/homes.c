// SPDX-License-Identifier: Apache-2.0
// Decides how the homes change, and reads each outcome from the catalog. home_operator.c runs
// the product's phases.
#include "tests/sim/homes.h"

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <stdio.h>
#include <string.h>

#define MS   UINT64_C(1000000)
#define NAME "carts"
enum { STEP_MS = 100, CALL_MS = 2000, CHANGES_MAX = 4, TXNS = 160 };

// --- Lookups ---

struct sim_node *sim_homes_gateway(struct sim_world *world, uint32_t region, struct prng *prng) {
    const uint32_t first = (uint32_t)prng_below(prng, world->plan.node_count);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[(first + i) % world->plan.node_count];
        if (world->plan.regions[node->position] == region && node->up &&
            !sim_node_is_paused(node) && node_core_is_current(node->core)) {
            return node;
        }
    }
    return NULL;
}

uint32_t sim_homes_region(const struct catalog *catalog, uint32_t keyspace) {
    if (!shard_is_home(keyspace)) { return SIM_REGIONS_MAX; }
    const char *name = catalog_home_region(catalog, keyspace, shard_home_number(keyspace));
    return name[0] != '\0' ? (uint32_t)(name[1] - '0') : SIM_REGIONS_MAX;
}

uint32_t sim_homes_of_node(const struct sim_node *node) {
    const struct catalog *catalog = node_core_catalog(node->core);
    const struct shard_homes homes = catalog_homes_named(catalog, SLICE_LITERAL(NAME));
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        if (sim_homes_region(catalog, id) == node->world->plan.regions[node->position] &&
            !catalog_home_is_initializing(catalog_keyspace_by_id(catalog, id))) {
            return id;
        }
    }
    return 0;
}

uint32_t sim_shard_keyspace(const struct shard_descriptor *shard) {
    const struct slice start = bytes_slice(shard->start);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(start) : 0;
}

uint32_t sim_homes_irreplaceable(const struct sim_world *world, const struct catalog *catalog,
                                 const struct shard_descriptor *shard) {
    const uint32_t region = sim_homes_region(catalog, sim_shard_keyspace(shard));
    if (region == SIM_REGIONS_MAX) { return 0; }
    uint32_t machines = 0;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        machines += world->plan.regions[i] == region;
    }
    return machines == 2 && shard->replica_count == 3;
}

// --- Cuts ---

// Regions are numbered from a random one on.
static bool is_cut(enum sim_cut kind, uint32_t from, uint32_t to) {
    if (kind == SIM_CUT_ONE) { return (from == 0) != (to == 0); }
    if (kind == SIM_CUT_ONE_WAY) { return from < to; }
    if (kind == SIM_CUT_CHAIN) { return from > to + 1 || to > from + 1; }
    return from != to;
}

void sim_homes_cut(struct sim_world *world, enum sim_cut kind, uint64_t for_ns) {
    const struct sim_plan *plan = &world->plan;
    const uint32_t shift = (uint32_t)prng_below(&world->homes.prng, plan->region_count);
    struct sim_partition cut = {0};
    for (uint32_t a = 0; a < plan->node_count; a++) {
        for (uint32_t b = 0; b < plan->node_count; b++) {
            cut.blocks[a][b] = is_cut(kind, (plan->regions[a] + shift) % plan->region_count,
                                      (plan->regions[b] + shift) % plan->region_count);
        }
    }
    SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "region_cut", kind, shift, for_ns);
    sim_faults_block(&world->faults, &cut, for_ns);
}

static void on_cut(struct sim_world *world, struct sim_event *event) {
    struct prng *prng = &world->homes.prng;
    if (world->clients_stop) { return; }
    const uint64_t for_ns = prng_between(prng, 1, world->plan.region_cut_ns);
    // The nemesis rests during the warm-up, and when --fault-max is reached.
    if (heap_has(&world->faults.next.heap) && world->homes.numbers != 0) {
        sim_homes_cut(world, (enum sim_cut)prng_below(prng, SIM_CUT_COUNT), for_ns);
        world->seen.faults[SIM_FAULT_REGION_CUT] = true;
    }
    sim_world_put(world, event, world->now_ns + for_ns + prng_below(prng, 3000 * MS));
}

// --- The operator ---

// The order varies, so that any region can have the lowest home number.
static void list_regions(const struct sim_plan *plan, uint32_t regions,
                         char out[CATALOG_REGIONS_SIZE]) {
    for (uint32_t i = 0; i < plan->region_count; i++) {
        const uint32_t region = (uint32_t)((i + hash64_u64(plan->seed) / 2) % plan->region_count);
        const size_t size = strlen(out);
        if ((regions >> region & 1) == 0) { continue; }
        (void)snprintf(out + size, CATALOG_REGIONS_SIZE - size, "%sr%u", size > 0 ? "," : "",
                       region);
    }
}

static uint32_t list_lost(const struct sim_world *world, const struct catalog *catalog,
                          struct node_id out[CATALOG_NODES_MAX]) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id id = catalog_node_at(catalog, i)->id;
        if (sim_world_node(world, id) == NULL) { out[count++] = id; }
    }
    return count;
}

static void write_creation(struct sim_world *world, const struct catalog *catalog,
                           struct codec_writer *w) {
    const struct slice split = SLICE_LITERAL("d");
    struct catalog_create_keyspace command = {NAME, .splits = &split};
    command.split_count = prng_chance(&world->homes.prng, 2, 3);
    command.shard_count = command.split_count + 1;
    list_regions(&world->plan, UINT32_MAX, command.homes);
    command.unfit_count = list_lost(world, catalog, command.unfit);
    catalog_create_keyspace_encode(w, &command);
}

// Toggles a region at random, and drops those whose home has lost a shard.
static uint32_t wanted_regions(struct sim_world *world, const struct catalog *catalog,
                               uint32_t regions) {
    struct sim_homes *self = &world->homes;
    const uint32_t missing = ~regions & ((1U << world->plan.region_count) - 1);
    const uint64_t one_of = world->plan.fault_ns / (STEP_MS * MS) / (missing != 0 ? 8 : 2) + 1;
    if (world->plan.changes_homes && !world->clients_stop && self->changes < CHANGES_MAX &&
        prng_below(&self->prng, one_of) == 0) {
        self->changes++;
        regions ^= missing != 0 ? missing
                                : 1U << prng_between(&self->prng, 1, world->plan.region_count - 1);
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (sim_losses_needs_recovery(world, shard)) {
            regions &= ~(1U << sim_homes_region(catalog, sim_shard_keyspace(shard)));
        }
    }
    return regions & ~(1U << sim_homes_region(catalog, self->leaving));
}

static uint32_t current_regions(const struct sim_world *world, const struct catalog *catalog) {
    const struct shard_homes *homes = &world->homes.current;
    uint32_t regions = 0;
    for (uint32_t i = 0; i < homes->count; i++) {
        regions |= 1U << sim_homes_region(catalog, homes->keyspaces[i]);
    }
    return regions;
}

static bool has_lost_shard(const struct sim_world *world, const struct catalog *catalog,
                           uint32_t home) {
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (sim_shard_keyspace(shard) == home && sim_losses_needs_recovery(world, shard)) {
            return true;
        }
    }
    return false;
}

static bool has_heir(const struct catalog *catalog, uint32_t home) {
    const struct shard_homes homes = catalog_homes(catalog, home);
    return shard_home_has_heir(&homes, shard_home_number(home));
}

// Each removed home is restored or erased, at the latest when the clients stop. Returns whether
// that takes this step.
static bool resolve_removed(struct sim_world *world, struct sim_node *gateway,
                            struct codec_writer *w) {
    const struct catalog *catalog = node_core_catalog(gateway->core);
    struct sim_homes *self = &world->homes;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(catalog, i);
        if (!catalog_home_is_removed(home)) { continue; }
        const bool is_lost = has_lost_shard(world, catalog, home->id);
        if (!is_lost && !world->clients_stop && !prng_chance(&self->prng, 1, 10)) { continue; }
        const uint32_t region = 1U << sim_homes_region(catalog, home->id);
        if (is_lost || (current_regions(world, catalog) & region) != 0 ||
            prng_chance(&self->prng, 1, 4)) {
            catalog_retire_encode(w, &(struct catalog_retire){CATALOG_RETIRE_ERASE, home->id,
                                                              .deletion = home->deletion});
            return true;
        }
        struct node_home_order order = {.command = {home->id, .restored = home->id}};
        catalog_home_regions(catalog, home->id, order.command.regions);
        SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "restore home", shard_home_number(home->id), 0, 0);
        sim_home_operator_start(&self->operator, gateway, order);
        return true;
    }
    return false;
}

// Returns 0 most of the time.
static uint32_t draw_heir(struct sim_world *world, const struct catalog *catalog) {
    struct sim_homes *self = &world->homes;
    const uint32_t heir = self->current.keyspaces[prng_below(&self->prng, self->current.count)];
    if (catalog_frozen_homes(catalog, heir) == 0) { return 0; }
    const bool is_due = self->thaws || (!world->clients_stop && prng_chance(&self->prng, 1, 30));
    return is_due && !has_heir(catalog, heir) ? heir : 0;
}

// A new home must have what the home in region 0, which is never removed, has acknowledged so far.
static void expect_copy(struct sim_world *world, const struct catalog *catalog, uint32_t added) {
    const struct shard_homes *homes = &world->homes.current;
    const uint32_t first = catalog_keyspace_by_id(catalog, homes->keyspaces[0])->homes.count;
    const uint32_t end = first + (uint32_t)__builtin_popcount(added);
    for (uint32_t i = 0; i < homes->count; i++) {
        if (sim_homes_region(catalog, homes->keyspaces[i]) != 0) { continue; }
        for (uint32_t number = first; number < end && number < SHARD_HOME_NUMBERS; number++) {
            sim_home_load_expect(world, number, shard_home_number(homes->keyspaces[i]));
        }
    }
}

static void start_change(struct sim_world *world, struct sim_node *gateway) {
    const struct catalog *catalog = node_core_catalog(gateway->core);
    struct sim_homes *self = &world->homes;
    const uint32_t regions = current_regions(world, catalog);
    const uint32_t wanted = wanted_regions(world, catalog, regions);
    struct node_home_order order = {.command.keyspace = self->current.keyspaces[0]};
    order.command.frozen_heir = wanted == regions ? draw_heir(world, catalog) : 0;
    if (wanted == regions && order.command.frozen_heir == 0) { return; }
    order.force = (regions & ~wanted) != 0 && self->leaving == 0 && prng_chance(&self->prng, 1, 3);
    for (uint32_t i = 0; i < self->current.count; i++) {
        order.force |= has_lost_shard(world, catalog, self->current.keyspaces[i]);
    }
    order.command.unfit_count = list_lost(world, catalog, order.command.unfit);
    list_regions(&world->plan, wanted, order.command.regions);
    expect_copy(world, catalog, wanted & ~regions);
    SIM_NOTE(world, NULL, SIM_TRACE_FAULT, "set homes", regions, wanted,
             order.command.frozen_heir != 0 ? 2 : order.force);
    sim_home_operator_start(&self->operator, gateway, order);
}

// Returns whether the homes are as they should be.
static bool operate(struct sim_world *world, const struct catalog *newest, struct sim_node *gateway,
                    struct codec_writer *w) {
    const struct sim_homes *self = &world->homes;
    const uint32_t first = self->current.keyspaces[0];
    if (!sim_home_operator_settle(&world->homes.operator, newest, w) ||
        catalog_siblings_version(node_core_catalog(gateway->core), first) !=
            catalog_siblings_version(newest, first) ||
        resolve_removed(world, gateway, w)) {
        return false;
    }
    start_change(world, gateway);
    bool is_settled = self->operator.node == NULL;
    for (uint32_t i = 0; i < self->current.count; i++) {
        const uint32_t id = self->current.keyspaces[i];
        is_settled &= !catalog_home_is_initializing(catalog_keyspace_by_id(newest, id));
    }
    return is_settled && !(self->thaws && catalog_frozen_homes(newest, first) != 0);
}

// --- Steps ---

// Returns false if the operator is busy even without a command.
static bool write_command(struct sim_world *world, const struct catalog *catalog,
                          struct sim_node *gateway, struct codec_writer *w) {
    const struct sim_homes *self = &world->homes;
    if (self->numbers == 0) { write_creation(world, catalog, w); }
    if (self->current.count == 0) { return true; }
    const struct catalog_keyspace *home =
        catalog_keyspace_by_id(catalog, self->current.keyspaces[0]);
    const uint64_t retention_ms = world->plan.home_retention_ms;
    if (self->deletes) {
        catalog_retire_encode(
            w, &(struct catalog_retire){CATALOG_RETIRE_DELETE, home->id,
                                        .deletion = {catalog_siblings_version(catalog, home->id)}});
    } else if (retention_ms != 0 && home->retention_ms != retention_ms) {
        catalog_alter_keyspace_encode(
            w, &(struct catalog_alter_keyspace){home->id, CATALOG_ALTER_RETENTION,
                                                .retention_ms = retention_ms});
    } else {
        return operate(world, catalog, gateway, w);
    }
    return true;
}

static void note_homes(struct sim_homes *self, const struct catalog *catalog) {
    uint32_t numbers = 0;
    self->current = catalog_homes_named(catalog, SLICE_LITERAL(NAME));
    for (uint32_t i = 0; i < self->current.count; i++) {
        numbers |= 1U << shard_home_number(self->current.keyspaces[i]);
    }
    self->numbers |= numbers;
    self->removed = self->numbers & ~numbers;
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_homes *self = &world->homes;
    sim_world_put(world, event, world->now_ns + STEP_MS * MS);
    const struct catalog *catalog = sim_newest_catalog(world);
    struct sim_node *gateway = sim_draw_gateway(world, &self->prng);
    self->is_settled = false;
    if (catalog == NULL) { return; }
    note_homes(self, catalog);
    if (gateway == NULL || self->call.active) { return; }
    struct codec_writer w = sim_call_set(&self->call, COMMAND_CATALOG, SLICE_EMPTY);
    self->is_settled = write_command(world, catalog, gateway, &w) && self->call.payload.size == 0;
    if (self->call.payload.size > 0) { sim_call_begin(&self->call, gateway, 0); }
}

static void call_done(struct sim_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

void sim_homes_init(struct sim_world *world) {
    struct sim_homes *self = &world->homes;
    *self = (struct sim_homes){.step = {.fire = on_step}, .cut = {.fire = on_cut}};
    prng_init(&self->prng, hash64(SLICE_LITERAL("home operator"), world->plan.seed));
    sim_call_init(&self->call, world);
    self->call.done = call_done;
    self->call.budget_ns = CALL_MS * MS;
    sim_home_operator_init(&self->operator, world);
    sim_home_load_init(world);
}

void sim_homes_deinit(struct sim_world *world) {
    sim_home_load_deinit(world);
    sim_home_operator_deinit(&world->homes.operator);
    sim_world_cancel(world, &world->homes.step);
    sim_world_cancel(world, &world->homes.cut);
    sim_call_deinit(&world->homes.call);
}

void sim_homes_start(struct sim_world *world) {
    if (world->plan.region_count == 0) { return; }
    sim_world_put(world, &world->homes.step, world->now_ns);
    if (world->plan.region_cut_ns != 0) {
        sim_world_put(world, &world->homes.cut, world->now_ns + 1500 * MS);
    }
    sim_home_load_start(world, TXNS, false);
}
