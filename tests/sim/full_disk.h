// SPDX-License-Identifier: Apache-2.0
// full_disk.h - disks that fill up while their nodes keep running.
// Invariants: a disk stays full across restarts, until its time is over or the faults end.
// Ownership:  the state is part of the node.
// Thread:     confined to the simulation run.
// See:        tests/sim/README.md; docs/internals/protocols/storage.md
#pragma once

#include "dataplane/base/prng.h"

#include <stdbool.h>

struct sim_node;
struct sim_world;

enum sim_fullness {
    SIM_FULL_NOT,
    SIM_FULL_IN_RESERVE,
    SIM_FULL_ON_BALLAST,  // no byte is free, but all writes still succeed
    SIM_FULL_DATA,        // flushes wait
    SIM_FULL_LOG,         // and the log's files cannot grow
};

struct sim_full_disk {
    enum sim_fullness fullness;
    uint64_t until_ns;
    uint64_t report_ns;
    bool log_blocked;  // the node's group has to be written again
};

// Fills this node's disk, and sometimes others.
void sim_full_disk_begin(struct sim_node *node, uint64_t for_ns, struct prng *prng);
enum sim_fullness sim_full_disk_level(const struct sim_node *node);
// Returns whether a disk was full so recently that a leader may not have heard of its space yet.
bool sim_full_disk_is_recent(const struct sim_world *world);
// Reports the free space to the product.
void sim_full_disk_turn(struct sim_node *node);
