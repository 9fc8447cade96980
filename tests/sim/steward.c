// SPDX-License-Identifier: Apache-2.0
// Shortens the driver's times to seconds, so that crashes and partitions make nodes dead and bring
// them back. It orders without the checks of the Admin service: the driver alone has to keep the
// majorities. A decommissioned node is wiped, and joins as a new one.
#include "tests/sim/steward.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "tests/sim/damage.h"
#include "tests/sim/lasting.h"
#include "tests/sim/world.h"
#include "txn/heat/heat.h"

#define STEP_NS   UINT64_C(250000000)
#define BUDGET_NS UINT64_C(2000000000)
enum { SHORT_MS = 2000, ORDER_ONE_OF = 8, IDS_KEPT = 16 };

static void write_settings(struct sim_steward *self, struct codec_writer *w) {
    const struct catalog_set_item items[] = {
        {CATALOG_KEY_NODES_DEAD_AFTER_MS, prng_between(&self->prng, SHORT_MS, SHORT_MS + 1000)},
        {CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS, SHORT_MS + SHORT_MS},
        {CATALOG_KEY_CATALOG_REPLACE_AFTER_MS, SHORT_MS},
        {CATALOG_KEY_CATALOG_GROW_AFTER_MS, prng_below(&self->prng, SHORT_MS)},
        {CATALOG_KEY_CATALOG_VOTERS_MAX,
         prng_chance(&self->prng, 1, 2) && !self->world->plan.disasters ? 3 : 5},
        {CATALOG_KEY_PLACEMENT_REST_MS, prng_below(&self->prng, SHORT_MS + SHORT_MS)},
        {CATALOG_KEY_PLACEMENT_SETTLE_MS, prng_below(&self->prng, SHORT_MS)},
    };
    struct catalog_set command = {0};
    for (; command.count < sizeof(items) / sizeof(items[0]); command.count++) {
        command.items[command.count] = items[command.count];
    }
    catalog_set_encode(w, &command);
}

static bool wants_load_settings(const struct sim_world *world, const struct catalog *catalog) {
    return world->plan.request_cost_ns != 0 && !world->clients_stop &&
           catalog_setting(catalog, CATALOG_KEY_RANGES_BUSY_PERCENT) != 1;
}

static void write_load_settings(const struct sim_plan *plan, struct codec_writer *w) {
    const struct catalog_set command = {4,
                                        {{CATALOG_KEY_SPLITS, plan->halves},
                                         {CATALOG_KEY_RANGES_BUSY_PERCENT, 1},
                                         {CATALOG_KEY_RANGES_BUSY_MS, 1000},
                                         {CATALOG_KEY_PLACEMENT_BAND_PERCENT, 1}}};
    catalog_set_encode(w, &command);
}

// Requests become free before splits can exceed the number of shards that the checkers track.
static void charge_requests(const struct sim_world *world) {
    const bool charges =
        world->checks.shard_count < SIM_SPLITS_MAX + 2 * world->plan.region_count &&
        !world->clients_stop;
    for (uint32_t i = 0; i < world->plan.node_count && world->plan.request_cost_ns != 0; i++) {
        if (!world->nodes[i].up) { continue; }
        heat_set_request_cost(node_core_heat(world->nodes[i].core),
                              charges ? world->plan.request_cost_ns : 0);
    }
}

static bool is_ordered(const struct catalog_node *node) {
    return node->state == CATALOG_NODE_DRAINED || node->state == CATALOG_NODE_LEAVING;
}

// Writes an order about the node, or nothing.
static void write_order(struct sim_steward *self, const struct catalog *catalog,
                        const struct sim_node *node, struct codec_writer *w) {
    const struct catalog_node *known = catalog_node(catalog, node->id);
    if (known == NULL || known->state == CATALOG_NODE_DECOMMISSIONED ||
        !prng_chance(&self->prng, 1, ORDER_ONE_OF)) {
        return;
    }
    struct catalog_state_item item = {node->id, known->state, CATALOG_NODE_LEAVING, 0};
    if (is_ordered(known)) {
        item.to = CATALOG_NODE_LIVE;
    } else if (prng_chance(&self->prng, 1, 2) ||
               catalog_node_count(catalog) + IDS_KEPT >= CATALOG_NODES_MAX) {
        item.to = CATALOG_NODE_DRAINED;
        item.boot = node->boot;
    }
    SIM_NOTE(self->world, NULL, SIM_TRACE_FAULT, "order", node->id.v, item.from, item.to);
    catalog_set_state_encode(w, &(struct catalog_set_state){.count = 1, .items = {item}});
}

// Takes all orders back, also those about nodes that were wiped since.
static void write_end(const struct catalog *catalog, struct codec_writer *w) {
    struct catalog_set_state command = {.count = 0};
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (!is_ordered(node)) { continue; }
        command.items[command.count++] =
            (struct catalog_state_item){node->id, node->state, CATALOG_NODE_LIVE, 0};
    }
    if (command.count > 0) { catalog_set_state_encode(w, &command); }
}

static void retire(struct sim_world *world, const struct catalog *catalog) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        const struct catalog_node *known = catalog_node(catalog, node->id);
        const bool former = known != NULL ? known->state == CATALOG_NODE_DECOMMISSIONED
                                          : catalog_node_is_removed(catalog, node->id);
        if (!node->up || !former) { continue; }
        sim_lasting_reconnect(world, catalog, i);
        sim_node_crash(node);  // the catalogue may have been its own
        sim_damage_wipe(world, node);
        return;
    }
}

// The driver has acted if a node is dead or decommissioned, or if a shard moves that the operator
// has not placed.
static void note_driver(struct sim_world *world, const struct catalog *catalog) {
    bool *acted = &world->seen.features[SIM_FEATURE_DRIVER];
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        *acted |= node->state == CATALOG_NODE_DEAD || node->state == CATALOG_NODE_DECOMMISSIONED;
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        *acted |= world->operator.placed == 0 && catalog_shard_at(catalog, i)->target_count > 0;
    }
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_steward *self = &world->steward;
    sim_world_put(world, event, world->now_ns + STEP_NS);
    const struct catalog *catalog = sim_newest_catalog(world);
    if (catalog == NULL) { return; }
    note_driver(world, catalog);
    world->seen.milestones[SIM_MILESTONE_LOAD_MOVE] = mark_count("operations.move_by_load") > 0;
    charge_requests(world);
    struct sim_node *gateway = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    const struct sim_node *node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    if (!self->call.active && gateway->up && !sim_node_is_paused(gateway) &&
        node_core_is_current(gateway->core)) {
        struct codec_writer w;
        buf_reset(&self->call.payload);
        codec_writer_init(&w, &self->call.payload);
        if (catalog_setting(catalog, CATALOG_KEY_CATALOG_REPLACE_AFTER_MS) != SHORT_MS) {
            write_settings(self, &w);
        } else if (wants_load_settings(world, catalog)) {
            write_load_settings(&world->plan, &w);
        } else if (world->clients_stop) {
            write_end(catalog, &w);
        } else if (!world->plan.disasters || sim_losses_are_recovered(world)) {
            write_order(self, catalog, node, &w);
        }
        self->call.call.kind = COMMAND_CATALOG;
        self->call.budget_ns = BUDGET_NS;
        if (self->call.payload.size > 0) { sim_call_begin(&self->call, gateway, 0); }
    }
    // The last client counts on its gateway.
    if (!world->clients_stop || self->last_client_done) { retire(world, catalog); }
}

// The next step reads the outcome off the catalogue.
static void call_done(struct sim_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

void sim_steward_init(struct sim_steward *self, struct sim_world *world) {
    *self = (struct sim_steward){.world = world, .step = {.fire = on_step}};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x73746577)));
    sim_call_init(&self->call, world);
    self->call.done = call_done;
}

void sim_steward_deinit(struct sim_steward *self) {
    sim_world_cancel(self->world, &self->step);
    sim_call_deinit(&self->call);
}

void sim_steward_start(struct sim_steward *self) {
    if (!self->world->plan.operates) { return; }
    sim_world_put(self->world, &self->step, self->world->now_ns + STEP_NS);
}
