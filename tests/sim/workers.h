// SPDX-License-Identifier: Apache-2.0
// workers.h - the read threads of a node: they pause before a job runs, and before it returns.
// Invariants: a job runs in one event and is done in a later one; no job outlives its node's boot.
// Ownership:  the node owns its workers, and they own the events of their jobs.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Slow stores"; dataplane/port/job.h
#pragma once

#include "dataplane/base/prng.h"
#include "dataplane/port/job.h"

struct node_core;
struct sim_node;
struct sim_work;

struct sim_workers {
    struct jobs port;
    struct prng prng;
    struct sim_work *jobs;
    uint32_t count;
    uint64_t returned;  // jobs that ran and came back
};

// Returns the port for a boot of the node, and makes its data store miss the cache. NULL in a world
// without workers.
const struct jobs *sim_workers_start(struct sim_node *node);
// Between these calls, a read that may wait for the disk fails an assertion, if there are workers.
void sim_workers_enter_loop(const struct sim_node *node);
void sim_workers_leave_loop(void);
// Runs a part of a turn, and fails the run if it walks further than the plan allows.
void sim_workers_check_steps(struct sim_node *node, void (*work)(struct node_core *core));
// Ends the jobs of a core that has been destroyed. Those of one that fell are only forgotten.
void sim_workers_stop(struct sim_node *node, bool fell);
// Ends the pauses: the node has just emptied or removed a replica.
void sim_workers_wake(struct sim_node *node);
