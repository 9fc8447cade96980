// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/fence_driver.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"

static void wake(void *ctx) {
    ((struct sim_fence_driver *)ctx)->is_waiting = false;
}

void sim_fence_bind(struct sim_fence_driver *self, struct sim_node *node) {
    ASSERT(self->job == NULL);
    self->node = node;
    self->node_started_ns = node->started_ns;
}

bool sim_fence_is_lost(const struct sim_fence_driver *self) {
    return !self->node->up || self->node->started_ns != self->node_started_ns;
}

void sim_fence_begin(struct sim_fence_driver *self, struct fence_config config,
                     uint64_t budget_ns) {
    ASSERT(self->job == NULL);
    config.router = node_core_router(self->node->core);
    config.map = catalog_shard_map(node_core_catalog(self->node->core));
    config.deadline_ns = sim_node_mono_ns(self->node) + budget_ns;
    config.wake = wake;
    config.ctx = self;
    self->job = fence_create(&config);
}

// A node that stops itself ends no call, so its job is abandoned along with its memory.
void sim_fence_drop(struct sim_fence_driver *self) {
    if (self->job != NULL && !self->is_waiting) { fence_destroy(self->job); }
    self->job = NULL;
    self->is_waiting = false;
}

bool sim_fence_poll(struct sim_fence_driver *self, struct fence_result *out_result) {
    if (sim_fence_is_lost(self)) {
        sim_fence_drop(self);
        return false;
    }
    if (self->is_waiting || sim_node_is_paused(self->node)) { return false; }
    self->is_waiting = true;
    const struct fence_result *result = fence_step(self->job);
    sim_node_touch(self->node);
    if (result == NULL) { return false; }
    *out_result = *result;
    self->is_waiting = false;
    sim_fence_drop(self);
    return true;
}
