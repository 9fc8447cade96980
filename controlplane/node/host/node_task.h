// SPDX-License-Identifier: Apache-2.0
// node_task.h - background work of a node, which schedules its own next run.
// Invariants: tasks fire before a turn, whereas a lane's timers fire within it. Each runs once when
//             it is enabled, and then whenever it has been scheduled.
// Ownership:  the core owns the tasks, and lends each to the part that binds it.
// Thread:     the shard loop.
#pragma once

#include "dataplane/base/timers.h"

struct node_task {
    struct timer timer;
    struct heap *heap;  // NULL until the task is enabled
};

static inline void node_task_bind(struct node_task *self, void (*run)(void *ctx), void *ctx) {
    self->timer.fire = run;
    self->timer.ctx = ctx;
}

// Runs the task no later than `at_ns`, if it is enabled.
static inline void node_task_schedule(struct node_task *self, uint64_t at_ns) {
    if (self->heap != NULL) { timer_by(self->heap, &self->timer, at_ns); }
}

// Runs the task now, unless it is waiting for its next interval.
static inline void node_task_resume(struct node_task *self) {
    if (!heap_has(&self->timer.node)) { node_task_schedule(self, TIMER_AT_ONCE); }
}

static inline void node_task_enable(struct node_task *self, struct heap *heap) {
    self->heap = heap;
    node_task_resume(self);
}
