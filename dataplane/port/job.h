// SPDX-License-Identifier: Apache-2.0
// job.h - the port for work that waits for the disk or takes long: it runs off the shard loop, and
// comes back to it.
// Invariants: an accepted job has `done` called exactly once, never within `submit`, and never
//             while `run` is under way; jobs run in any order, and beside one another.
// Ownership:  the submitter's memory, which `run` alone touches from `submit` until `done`.
// Thread:     `run` on any thread; all else on the shard loop.
// See:        dataplane/port/README.md; dataplane/loop and tests/sim implement it
#pragma once

#include "dataplane/base/status.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum job_rank {
    JOB_SHORT,   // a few blocks that a client waits for: it runs at the priority of the loop
    JOB_CHUNK,   // for a snapshot, a watch or a split: it yields to requests, but not to walks
    JOB_LONG,    // a walk: it leaves the processor to all other work
    JOB_CACHED,  // never waits for the disk, and runs at the priority of the loop
    JOB_URGENT,  // a walk that a shard waits for: it runs at the priority of the loop
    JOB_RANK_COUNT
};

struct job {
    void (*run)(struct job *self);  // never writes the store
    void (*done)(struct job *self);
    enum job_rank rank;
    // Set by job_abandon. `run` may then end early or be left out, and `done` only frees the job.
    atomic_bool abandoned;
    struct job *next;    // the provider's
    uint64_t owner;      // in the fair pool of waiting jobs
    size_t result_size;  // set by `run`: the memory that it leaves for `done`
};

// At a node's end the provider lets no job run any more, the node's core is destroyed and abandons
// its jobs, and the provider calls `done` of all that are left. The store closes after that.
struct jobs {
    void *ctx;
    // STATUS_OVERLOADED when too many jobs wait: the job is the caller's again.
    enum status (*submit)(void *ctx, struct job *job);
};

NODISCARD static inline enum status jobs_submit(const struct jobs *self, struct job *job) {
    return self->submit(self->ctx, job);
}
static inline void job_abandon(struct job *self) {
    atomic_store_explicit(&self->abandoned, true, memory_order_relaxed);
}
static inline bool job_is_abandoned(const struct job *self) {
    return atomic_load_explicit(&self->abandoned, memory_order_relaxed);
}
