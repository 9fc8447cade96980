// SPDX-License-Identifier: Apache-2.0
// pool.h - threads that run the jobs of one loop: the real port of dataplane/port/job.h.
// Invariants: I1 each rank has a queue and threads of its own, and begins its jobs in order. I2 at
//             most waiting_max jobs of a rank and owner wait. I3 done runs once per accepted job.
// Ownership:  jobs are the submitter's memory; the loop has ended before pool_destroy.
// Thread:     the loop's, but pool_stats (any), and pool_create and pool_destroy (the owner).
// See:        dataplane/loop/README.md; tests/unit/dataplane/loop/pool_test.c
#pragma once

#include "dataplane/loop/loop.h"
#include "dataplane/port/job.h"

struct pool;

enum { POOL_THREADS_MAX = 256 };

struct pool_config {
    struct loop *loop;
    uint32_t threads[JOB_RANK_COUNT];  // up to POOL_THREADS_MAX each; 0 = the rank gets no jobs
    uint32_t waiting_max;
    // Calls job->run on a thread of the pool, and may measure around it. NULL: the pool calls it.
    void (*run)(void *ctx, struct job *job);
    void *ctx;
};

struct pool_stats {
    uint64_t jobs;     // begun
    uint64_t refused;  // by waiting_max
    uint32_t waiting;
};

// Starts the threads, before the loop runs. STATUS_IO with a text when the kernel refuses.
NODISCARD enum status pool_create(const struct pool_config *config, struct pool **out,
                                  struct err *err);
const struct jobs *pool_jobs(struct pool *self);
// Abandons the jobs that run, and joins the threads. No job runs or is done after that, until
// pool_destroy. Call it from the loop's on_stop.
void pool_stop(struct pool *self);
// Calls done of the jobs that are left, which their submitters have abandoned. NULL is allowed.
void pool_destroy(struct pool *self);
struct pool_stats pool_stats(struct pool *self, enum job_rank rank);
