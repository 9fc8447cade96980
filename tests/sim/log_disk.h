// SPDX-License-Identifier: Apache-2.0
// log_disk.h - the disk beneath a node's Raft log: a simulated store, or segment files.
// Invariants: node->log_engine holds the log's contents either way. With segments, it is the model
//             that each recovery is compared with.
// Ownership:  the node owns the disk, which survives crashes.
// Thread:     confined to the world.
// See:        tests/sim/disk/README.md
#pragma once

#include "tests/sim/node.h"

void sim_log_disk_init(struct sim_node *node);
void sim_log_disk_deinit(struct sim_node *node);
// Returns the engine for raftlog_open.
struct engine *sim_log_disk_engine(struct sim_node *node);
// Writes a group, after some background work. A crash can interrupt both until it is synced.
void sim_log_disk_write(struct sim_node *node, struct raftlog_group *group);
void sim_log_disk_synced(struct sim_node *node);
// Returns the number of groups lost.
uint64_t sim_log_disk_crash(struct sim_node *node);

// Like sim_engine_overwrite and sim_engine_corrupt, while the node is down.
NODISCARD enum status sim_log_disk_overwrite(struct sim_node *node, struct slice key,
                                             struct slice value);
NODISCARD enum status sim_log_disk_corrupt(struct sim_node *node, struct slice key);
