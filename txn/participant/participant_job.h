// SPDX-License-Identifier: Apache-2.0
// participant_job.h - one read that runs off the shard loop, alone or in a batch.
// Invariants: a job that is not abandoned is attached to its execution.
// Ownership:  a job owns all that it reads except the store; `job.done` frees or resubmits it.
// Thread:     the shard loop; `walk` belongs to the thread that runs the job.
// See:        docs/internals/protocols/reads.md; tests/unit/txn/participant/participant_job_test.c
#pragma once

#include "txn/participant/participant_internal.h"

struct participant_job {
    struct job job;                 // first
    struct participant_exec *exec;  // unless it is abandoned
    struct participant_job *next;   // of the participant
    struct participant_job **link;
    struct engine *store;
    struct participant_walk walk;
    uint8_t payload[];
};

// Returns an attached job that has not been submitted. It takes the walk's rows.
struct participant_job *participant__job_create(struct participant_exec *exec,
                                                const struct participant_walk *walk,
                                                enum job_rank rank);
// Resets the view's allowance to that of one short read.
void participant__allow_little(struct engine_view *view);
