// SPDX-License-Identifier: Apache-2.0
// node_memory.h - derives the budgets of a node core from the memory limit, and reports their use.
// Invariants: the budgets of an owner add up to its share in memory_shares.h.
// Ownership:  nothing is allocated.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/admission.md
#pragma once

#include "controlplane/node/node_core.h"

// A limit of 0 means that there is none.
void node_memory_configure(struct node_core_config *config, uint64_t limit_mb);
// Sets the memory metrics of the owners inside the core.
void node_memory_publish(struct node_core *core);
