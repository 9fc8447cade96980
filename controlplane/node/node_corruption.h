// SPDX-License-Identifier: Apache-2.0
// node_corruption.h - how a node responds to failed reads of its stores.
// Invariants: it reports a corrupt disk until its log is repaired, for a minute after an I/O error
//             in the data store, and until it restarts after a bad checksum there.
// Ownership:  part of the core; starts zeroed.
// Thread:     the shard loop.
// See:        docs/how-to/corruption.md; tests/sim/corruption_test.c
#pragma once

#include "controlplane/node/node_core.h"

struct node_corruption {
    uint64_t data_until_ns;  // the data store counts as corrupt until then
    uint64_t transfer_due_ns;
    uint64_t flush_due_ns;
    bool in_log;
    bool is_rebuilding;
};

// Collects the stores' faults and acts on them. Called periodically.
void node_corruption_poll(struct node_core *core);
bool node_corruption_is_present(const struct node_core *core);
// A node that is rebuilding its data store still reports corruption, so that its peers keep theirs.
void node_corruption_set_rebuilding(struct node_core *core, bool is_rebuilding);
