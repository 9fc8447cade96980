// SPDX-License-Identifier: Apache-2.0
// home_operator.h - changes homes through node_home_change, as KeyspaceAlter does.
// Invariants: one change runs at a time. After a failure or a crash, the operator cancels it as the
//             manual says, so its outcome is known before the next one starts.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/homes.md
#pragma once

#include "controlplane/node/homes/node_homes.h"
#include "tests/sim/clients.h"

struct sim_home_operator {
    struct sim_call call;  // first
    struct sim_event step;
    struct node_home_change change;
    struct sim_node *node;  // that runs the change; NULL = it has ended
    uint32_t node_boot;
    bool is_unsettled;  // the change may still apply, or have left seals
    // By home number: a bit for each home whose commits it has, because that was drained into it.
    uint32_t drained[SHARD_HOME_NUMBERS];
    bool has_forced;  // these two from the request on
    bool has_named_heir;
};

void sim_home_operator_init(struct sim_home_operator *self, struct sim_world *world);
void sim_home_operator_deinit(struct sim_home_operator *self);
void sim_home_operator_start(struct sim_home_operator *self, struct sim_node *node,
                             struct node_home_order order);
// Returns whether another change may start. If not, it may write a catalog command that helps.
bool sim_home_operator_settle(struct sim_home_operator *self, const struct catalog *catalog,
                              struct codec_writer *w);
