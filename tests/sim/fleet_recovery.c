// SPDX-License-Identifier: Apache-2.0
// The fleet keeps the order of a rebuild where a process keeps its identity.
#include "tests/sim/fleet_recovery.h"

#include <stdio.h>

static void on_planned(struct node_plan *plan, enum status status, const char *text) {
    struct fleet_plan *self = (struct fleet_plan *)plan;
    self->ended = true;
    self->result.status = status;
    (void)snprintf(self->result.message, sizeof(self->result.message), "%s", text);
}

void fleet_plan_start(struct fleet *self, uint32_t through, struct shard_id shard,
                      const struct catalog_gone *gone, struct fleet_plan *out) {
    fleet_plan_deinit(out);
    *out = (struct fleet_plan){{shard, *gone, .confirms = true,
                                .signature = {.since = hlc_from_wall(fleet_true_time_us(self))},
                                .done = on_planned},
                               .through = through};
    node_core_plan(self->nodes[through].core, &out->plan);
}

enum status fleet_plan(struct fleet *self, uint32_t through, struct shard_id shard,
                       const struct catalog_gone *gone, struct fleet_plan *out) {
    fleet_plan_start(self, through, shard, gone, out);
    while (!out->ended) {
        fleet_run(self, FLEET_STEP_MS);
    }
    return out->result.status;
}

void fleet_plan_deinit(struct fleet_plan *self) {
    if (self->through != 0) { node_plan_deinit(&self->plan); }
    self->through = 0;
}

uint32_t fleet_plan_count(const struct fleet_plan *self, enum node_fate fate) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->plan.layout.count; i++) {
        count += self->plan.layout.ranges[i].fate == fate;
    }
    return count;
}

const struct node_range *fleet_plan_range(const struct fleet_plan *self, struct slice key) {
    for (uint32_t i = 0; i < self->plan.layout.count; i++) {
        const struct node_range *it = &self->plan.layout.ranges[i];
        if (slice_compare(bytes_slice(it->start), key) <= 0 &&
            slice_compare(key, bytes_slice(it->end)) < 0) {
            return it;
        }
    }
    return NULL;
}

enum status fleet_confirm(struct fleet *self, const struct fleet_plan *plan) {
    struct fleet_node *node = &self->nodes[plan->through];
    if (!shard_id_equal(plan->plan.shard, SHARD_CATALOG)) {
        struct codec_writer w = fleet_writer(self);
        codec_put_raw(&w, buf_slice(&plan->plan.command));
        return fleet_order(self, plan->through);
    }
    node->rebuild = plan->plan.order;
    node_core_rebuild_begin(node->core, &plan->plan);
    node_core_rebuild_stored(node->core, &node->rebuild);
    node->touched = true;
    return STATUS_OK;
}

bool fleet_is_recovered(struct fleet *self, uint32_t node) {
    const struct node_core *core = self->nodes[node].core;
    return !node_core_is_rebuilding(core) && !node_core_awaits_survivors(core);
}
