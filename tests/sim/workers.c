// SPDX-License-Identifier: Apache-2.0
// Most pauses are those of a disk. A few outlast leases and retentions, above all those of jobs
// whose client is patient enough to get the answer.
#include "tests/sim/workers.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

#include <inttypes.h>

#define MS UINT64_C(1000000)

enum { JOBS_MAX = 24, PAUSE_MS_MAX = 4000, PATIENT_MS_MAX = 8000 };

struct sim_work {
    struct sim_event event;  // first
    struct job *job;
    bool ran;
    struct sim_work *next;
};

static void pause_job(struct sim_work *self) {
    struct sim_world *world = self->event.node->world;
    struct prng *prng = &self->event.node->workers.prng;
    uint64_t most_ns = MS / 2;
    if (!world->net.calm && prng_chance(prng, 1, world->plan.pause_one_of)) {
        most_ns = PAUSE_MS_MAX * MS >> 2 * prng_below(prng, 3);
    }
    if (!world->net.calm && !self->ran && self->job->rank != JOB_LONG &&
        self->job->rank != JOB_URGENT && sim_expiry_is_patient(self->event.node)) {
        most_ns = PATIENT_MS_MAX * MS;
    }
    sim_world_put(world, &self->event, world->now_ns + prng_between(prng, 1, most_ns));
}

// Returns the job that the entry stood for.
static struct job *forget(struct sim_work *self) {
    struct sim_node *node = self->event.node;
    struct job *job = self->job;
    struct sim_work **link = &node->workers.jobs;
    while (*link != self) {
        link = &(*link)->next;
    }
    *link = self->next;
    node->workers.count--;
    sim_world_cancel(node->world, &self->event);
    mem_free(self);
    return job;
}

static void on_job(struct sim_world *world, struct sim_event *event) {
    struct sim_work *self = (struct sim_work *)event;
    struct sim_node *node = event->node;
    SIM_NOTE(world, node, SIM_TRACE_TIMER, self->ran ? "job returns" : "job runs", 0, 0, 0);
    if (self->ran) {
        struct job *job = forget(self);
        node->workers.returned++;
        sim_workers_enter_loop(node);
        job->done(job);
        sim_workers_leave_loop();
        sim_node_touch(node);
        return;
    }
    self->ran = true;
    pause_job(self);
    if (!job_is_abandoned(self->job) || prng_chance(&node->workers.prng, 1, 2)) {
        self->job->run(self->job);
    }
}

static enum status submit(void *ctx, struct job *job) {
    struct sim_node *node = ctx;
    struct sim_workers *self = &node->workers;
    const bool crowded = !node->world->net.calm && prng_chance(&self->prng, 1, 200);
    if (self->count == JOBS_MAX || crowded) { return STATUS_OVERLOADED; }
    struct sim_work *entry = mem_alloc(sizeof(*entry));
    *entry = (struct sim_work){{.fire = on_job, .node = node}, job, .next = self->jobs};
    self->jobs = entry;
    self->count++;
    pause_job(entry);
    return STATUS_OK;
}

const struct jobs *sim_workers_start(struct sim_node *node) {
    struct sim_workers *self = &node->workers;
    const struct sim_plan *plan = &node->world->plan;
    if (plan->pause_one_of == 0) { return NULL; }
    prng_init(&self->prng, hash64(SLICE_LITERAL("workers"), node->incarnation + node->boot));
    sim_engine_set_misses(node->data_engine, plan->miss_one_of);
    sim_engine_set_tombstones(node->data_engine, plan->tombstones_one_of);
    self->port = (struct jobs){node, submit};
    return &self->port;
}

void sim_workers_enter_loop(const struct sim_node *node) {
    (void)engine_forbid_blocking(node->world->plan.pause_one_of != 0);
}

void sim_workers_leave_loop(void) {
    (void)engine_forbid_blocking(false);
}

void sim_workers_check_steps(struct sim_node *node, void (*work)(struct node_core *core)) {
    (void)sim_engine_take_steps(node->data_engine);
    sim_workers_enter_loop(node);
    work(node->core);
    sim_workers_leave_loop();
    const struct sim_engine_steps steps = sim_engine_take_steps(node->data_engine);
    const uint32_t budget = node->world->plan.turn_steps;
    if (budget == 0 || node->world->plan.pause_one_of == 0) { return; }
    if (steps.unlimited > 0 || steps.applying > budget) {
        sim_fail(node->world,
                 "a turn took %" PRIu64 " steps of its %" PRIu32 ", and %" PRIu64
                 " without a limit",
                 steps.applying, budget, steps.unlimited);
    }
}

void sim_workers_stop(struct sim_node *node, bool fell) {
    while (node->workers.jobs != NULL) {
        struct job *job = forget(node->workers.jobs);
        if (!fell) { job->done(job); }
    }
}

void sim_workers_wake(struct sim_node *node) {
    struct sim_world *world = node->world;
    for (struct sim_work *it = node->workers.jobs; it != NULL; it = it->next) {
        const uint64_t at_ns = world->now_ns + prng_between(&node->workers.prng, 1, MS);
        if (at_ns < it->event.heap.key) { sim_world_put(world, &it->event, at_ns); }
    }
}
