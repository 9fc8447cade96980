// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/scenarios.h"

#include "tests/sim/world.h"

enum { POLL_NS = 100000000 };

static void on_start(struct sim_world *world, struct sim_event *event) {
    if (world->clients_stop) { return; }
    if (!sim_upgrade_has_reached(world, CLUSTER_VERSION_MAX)) {
        sim_world_put(world, event, world->now_ns + POLL_NS);
        return;
    }
    world->scenarios.started = true;
    sim_resharding_start(world);
    sim_read_policy_start(world);
    sim_reads_start(world);
    sim_restores_start(world);
    sim_swaps_start(world);
    sim_backup_log_start(world);
}

void sim_scenarios_start(struct sim_world *world) {
    world->scenarios.start.fire = on_start;
    sim_world_put(world, &world->scenarios.start, world->now_ns);
}

void sim_scenarios_deinit(struct sim_world *world) {
    struct sim_scenarios *self = &world->scenarios;
    sim_world_cancel(world, &self->start);
    real_time_deinit(&self->real_time);
    sim_writers_deinit(&self->writers);
    if (!self->started) { return; }
    sim_actor_deinit(&self->resharding);
    sim_actor_deinit(&self->read_policy);
    sim_reads_deinit(world);
    sim_restores_deinit(world);
    sim_swaps_deinit(world);
    sim_backup_log_deinit(world);
}

void sim_scenarios_settle(struct sim_world *world) {
    if (!world->scenarios.started) { return; }
    sim_swaps_settle(world);
    sim_resharding_settle(world);
    sim_read_policy_settle(world);
}

void sim_scenarios_audit(struct sim_world *world) {
    sim_writers_audit(world);
    if (!world->scenarios.started) { return; }
    sim_reads_audit(world);
    sim_restores_audit(world);
    sim_swaps_audit(world);
    sim_backup_log_audit(world);
}
