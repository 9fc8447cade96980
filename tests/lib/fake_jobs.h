// SPDX-License-Identifier: Apache-2.0
// fake_jobs.h - the port of jobs by hand: the test says when a job runs, and when it comes back.
// Invariants: jobs run and come back in the order of submission.
// Ownership:  the test's memory, which must not move.
// Thread:     one.
// See:        tests/lib/README.md
#pragma once

#include "dataplane/base/assert.h"
#include "dataplane/port/job.h"
#include "storage/engine/engine.h"

#include <stdint.h>
#include <string.h>

enum { FAKE_JOBS_MAX = 64 };

struct fake_jobs {
    struct jobs port;
    struct job *items[FAKE_JOBS_MAX];
    uint32_t count;
    bool refuses;
    uint32_t accepted[JOB_RANK_COUNT];
};

static inline enum status fake_jobs_submit(void *ctx, struct job *job) {
    struct fake_jobs *self = ctx;
    if (self->refuses) { return STATUS_OVERLOADED; }
    ASSERT(self->count < FAKE_JOBS_MAX);
    self->items[self->count++] = job;
    self->accepted[job->rank]++;
    return STATUS_OK;
}

static inline void fake_jobs_init(struct fake_jobs *self) {
    *self = (struct fake_jobs){.port = {self, fake_jobs_submit}};
}

// Runs the oldest job, and leaves it in its place.
static inline void fake_jobs_run(struct fake_jobs *self) {
    ASSERT(self->count > 0);
    ENGINE_MAY_BLOCK("it stands for another thread");
    self->items[0]->run(self->items[0]);
}

// Brings the oldest job back.
static inline void fake_jobs_done(struct fake_jobs *self) {
    ASSERT(self->count > 0);
    struct job *job = self->items[0];
    memmove(self->items, self->items + 1, --self->count * sizeof(struct job *));
    job->done(job);
}

// Runs all jobs and brings them back, also those that are submitted meanwhile.
static inline void fake_jobs_finish(struct fake_jobs *self) {
    while (self->count > 0) {
        fake_jobs_run(self);
        fake_jobs_done(self);
    }
}
