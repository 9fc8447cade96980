// SPDX-License-Identifier: Apache-2.0
// Runs the sweeps of txn/apply on a thread of their own, one key range at a time. After each range
// the thread rests as long as it has worked, unless sweeps are behind. It also keeps to its rate.
#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/thread.h"

#define RETRY_NS UINT64_C(10000000000)

enum { BYTES_PER_S = 32 << 20, SLACK_NS = 100000000 };

static void run(struct worker_job *job) {
    struct node_sweep_job *self = (struct node_sweep_job *)job;
    thread_stands_back(THREAD_A_TENTH);
    const uint64_t begin_ns = loop_monotonic_ns();
    const struct apply_sweep_segment segment = apply_sweep_step(self->sweep);
    const uint64_t worked_ns = loop_monotonic_ns() - begin_ns;
    const uint64_t paced_ns = segment.size * 1000000000 / BYTES_PER_S;
    const uint64_t busy_ns = segment.is_behind ? worked_ns : 2 * worked_ns;
    if (self->due_ns < begin_ns) { self->due_ns = begin_ns; }
    self->due_ns += paced_ns > busy_ns ? paced_ns : busy_ns;
    self->pause_end_ns =
        max_u64(self->pause_end_ns, begin_ns + worked_ns + segment.pause_s * UINT64_C(1000000000));
    if (segment.failed) { self->due_ns += RETRY_NS; }
}

void node__sweep_end(struct node *self) {
    if (self->sweep_job.sweep != NULL) {
        apply_sweep_end(node_core_apply(self->core), self->sweep_job.sweep);
    }
    self->sweep_job.sweep = NULL;
}

static void done(struct worker_job *job) {
    struct node_sweep_job *self = (struct node_sweep_job *)job;
    self->running = false;
    if (apply_sweep_is_over(self->sweep)) { node__sweep_end(self->node); }
    node__sweep_on_time(self->node, loop_monotonic_ns());
}

void node__sweep_on_time(struct node *self, uint64_t now_ns) {
    struct node_sweep_job *job = &self->sweep_job;
    if (self->core == NULL || node_is_migrating(self) || self->stopping || job->running ||
        now_ns + SLACK_NS < job->due_ns) {
        return;
    }
    apply_sweep_set_pause(node_core_apply(self->core), now_ns < job->pause_end_ns);
    if (job->sweep == NULL) { job->sweep = apply_sweep_begin(node_core_apply(self->core)); }
    if (job->sweep == NULL) { return; }
    job->node = self;
    job->job = (struct worker_job){.run = run, .done = done};
    job->running = true;
    const enum status st = worker_submit(self->sweeper, &job->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker stops with the loop
}
