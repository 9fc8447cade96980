// SPDX-License-Identifier: Apache-2.0
// budgets.h - gives nodes budgets small enough to be reached, and checks that they hold.
// Ownership:  embedded in the node.
// Thread:     one.
// See:        docs/internals/protocols/admission.md
#pragma once

#include "controlplane/node/node_core.h"

struct sim_node;

struct sim_budgets {
    struct replica_budgets limits;
    uint64_t append_size_max;  // 0 = the run has the default budgets
    uint64_t sync_ns_per_byte;
    uint64_t synced_size;
    uint64_t own_unsynced_peak;
    uint64_t turns;
};

void sim_budgets_configure(struct sim_node *node, struct node_core_config *config);
// Returns the time that the group which is starting takes for its size.
uint64_t sim_budgets_write_ns(struct sim_node *node);
void sim_budgets_check_turn(struct sim_node *node);
void sim_budgets_check_flush(struct sim_node *node);
