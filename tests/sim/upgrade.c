// SPDX-License-Identifier: Apache-2.0
// A node of a former release is today's core that speaks that release's version: whatever a release
// brings is used from its version on, so this is what nodes of today do among those of before.
// Until the cluster is upgraded a node may go back.
#include "tests/sim/upgrade.h"

#include "dataplane/base/checksum.h"
#include "tests/sim/world.h"

#define STEP_NS     UINT64_C(300000000)
#define KEEP_NS_MAX UINT64_C(300000000)

static void upgraded(struct node_upgrade_call *call, enum status status, struct slice text) {
    struct sim_upgrade *self =
        (struct sim_upgrade *)(void *)((char *)call - offsetof(struct sim_upgrade, call));
    (void)text;
    self->asked = NULL;
    self->raised += status == STATUS_OK;
}

static bool is_under_way(const struct sim_upgrade *self) {
    return self->asked != NULL && self->asked->up && self->asked->boot == self->asked_boot;
}

static uint32_t find_gone(struct sim_upgrade *self, const struct sim_node *node) {
    const struct catalog *catalog = node_core_catalog(node->core);
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id id = catalog_node_at(catalog, i)->id;
        if (sim_world_node(self->world, id) == NULL) { self->without[count++] = id.v; }
    }
    return count;
}

// Nodes that prepared for an upgrade hear no former program any more. One that went back meanwhile
// stays alone, also when all is healed, until the operator starts the new program there.
static bool is_shut_out(const struct sim_node *node) {
    const struct sim_world *world = node->world;
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *other = &world->nodes[i];
        if (other->id.v != 0 && node->spoken < other->cut) { return true; }
    }
    return false;
}

static void start_new_programs(struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        if (!node->up || !is_shut_out(node)) { continue; }
        SIM_NOTE(world, node, SIM_TRACE_FAULT, "gets the new program", 0, 0, 0);
        sim_node_crash(node);
        sim_node_start(node);
    }
}

// One step of a rolling upgrade.
static void restart_old_node(struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        if (!node->up || node->spoken == CLUSTER_VERSION_MAX) { continue; }
        sim_node_crash(node);
        node->spoken = CLUSTER_VERSION_MAX;
        world->acting = node;
        sim_node_start(node);
        return;
    }
}

bool sim_upgrade_has_reached(const struct sim_world *world, uint32_t version) {
    if (sim_plan_version(&world->plan) >= version) { return true; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const uint32_t known = world->nodes[i].versions.known;  // 0 after a wipe
        if (known != 0 && known < version) { return false; }
    }
    return true;
}

static bool all_run_new_release(const struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->nodes[i].spoken != CLUSTER_VERSION_MAX) { return false; }
    }
    return true;
}

bool sim_upgrade_is_complete(struct sim_world *world) {
    if (!sim_plan_upgrades(&world->plan)) { return true; }
    if (world->plan.keeps_version) { return all_run_new_release(world); }
    return world->upgrade.raised > 0 && sim_upgrade_has_reached(world, CLUSTER_VERSION_MAX);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_upgrade *self =
        (struct sim_upgrade *)(void *)((char *)event - offsetof(struct sim_upgrade, step));
    if (self->raised > 0) { return; }
    sim_world_put(world, &self->step, world->now_ns + STEP_NS);
    const bool resumes = world->steward.last_client_done;
    if (world->clients_stop && !resumes) {
        start_new_programs(world);
        return;
    }
    restart_old_node(world);
    if (world->plan.keeps_version) { return; }
    struct sim_node *node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    if (is_under_way(self) || !node->up || sim_node_is_paused(node)) { return; }
    if (node->spoken != CLUSTER_VERSION_MAX) { return; }
    self->call = (struct node_upgrade_call){
        .done = upgraded, .without = self->without, .without_count = find_gone(self, node)};
    self->asked = node;
    self->asked_boot = node->boot;
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "upgrade", 0, 0, 0);
    if (node_core_upgrade(node->core, &self->call) != STATUS_OK) {
        sim_fail(world, "node %u has an upgrade under way that ended", node->id.v);
    }
    sim_node_touch(node);
}

void sim_upgrade_init(struct sim_upgrade *self, struct sim_world *world) {
    *self = (struct sim_upgrade){.world = world, .step = {.fire = on_step}};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x75706772616465)));
}

void sim_upgrade_deinit(struct sim_upgrade *self) {
    sim_world_cancel(self->world, &self->step);
}

void sim_upgrade_start(struct sim_upgrade *self) {
    const struct sim_plan *plan = &self->world->plan;
    self->begun = true;
    if (plan->upgrade_after_ns == 0) { return; }
    sim_world_put(self->world, &self->step, self->world->now_ns + plan->upgrade_after_ns);
}

void sim_upgrade_boot(struct sim_upgrade *self, struct sim_node *node) {
    const struct sim_plan *plan = &self->world->plan;
    const uint32_t founded = sim_plan_version(plan);
    const uint32_t newest = CLUSTER_VERSION_MAX;
    if (node->versions.needed == 0) { node->versions = (struct node_versions){founded, founded}; }
    node->cut = node->versions.needed;
    const bool free = plan->old_version != 0 && node->versions.needed == founded;
    // The restart that follows a rollback would disturb the audits.
    const bool stays_new = plan->keeps_version && self->world->clients_stop;
    if (node->boot == 0) {
        const bool old = free && plan->old_nodes && !self->begun && prng_chance(&self->prng, 2, 3);
        node->spoken = old ? founded : newest;
    } else if (node->spoken != newest) {
        if (prng_chance(&self->prng, 1, 2)) { node->spoken = newest; }
    } else if (free && plan->old_nodes && !stays_new && prng_chance(&self->prng, 1, 8)) {
        node->spoken = founded;
    }
    if (self->world->clients_stop && is_shut_out(node)) { node->spoken = newest; }
}

static void check(const struct sim_node *node) {
    const struct sim_world *world = node->world;
    const uint32_t version = node_core_cluster_version(node->core);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *other = &world->nodes[i];
        if (other->up && other->spoken < version) {
            sim_fail(node->world, "node %u goes by version %u, which node %u does not speak",
                     node->id.v, version, other->id.v);
        }
    }
}

void sim_upgrade_turn(struct sim_upgrade *self, struct sim_node *node) {
    struct node_versions wanted;
    if (self->world->plan.old_version != 0) { check(node); }
    if (heap_has(&node->keep.heap) || !node_core_versions_wanted(node->core, &wanted)) { return; }
    node->keeping = wanted;
    node->cut = wanted.needed;
    const uint64_t takes = prng_between(&self->prng, 1, KEEP_NS_MAX);
    sim_world_put(self->world, &node->keep, self->world->now_ns + takes);
}

bool sim_upgrade_may_talk(const struct sim_node *from, const struct sim_node *to) {
    return from->spoken >= to->cut && to->spoken >= from->cut;
}
