// SPDX-License-Identifier: Apache-2.0
// node_limits.h - how a node divides memory, storage and throughput.
// Thread:     the shard loop.
#pragma once

#include "controlplane/node/node_core.h"
#include "controlplane/node/shards/node_retention.h"
#include "controlplane/operations/operations.h"

// --- Memory
// Derives the budgets of a node core from the memory limit, and reports their use.
// Invariants: the budgets of an owner add up to its share in memory_shares.h.
// See:        docs/internals/protocols/admission.md

// A limit of 0 means that there is none.
void node_memory_configure(struct node_core_config *config, uint64_t limit_mb);
// Sets the memory metrics of the owners inside the core.
void node_memory_publish(struct node_core *core);

// --- Storage quotas

// Returns the bytes that count toward the keyspace's quota.
uint64_t node_quota_used(const struct node_core *self, uint32_t keyspace);

// --- Manual compaction
// See:        docs/internals/protocols/retention.md

void node_history_report(struct node_core *self, struct node_history history);
// Returns the keyspace's size if it is large, and has not been compacted for a whole retention
// period. Otherwise returns 0.
uint64_t node_history_uncompacted_size(struct node_core *self, uint32_t keyspace);
// The same, but only if history dominates the keyspace; and the sum of that for all keyspaces.
uint64_t node_history_dominated_size(struct node_core *self, uint32_t keyspace);
uint64_t node_history_dominated_total(struct node_core *self);

// --- Fair sharing and rate limits
// Gives the replica table its quantum, and the gateway its rate limits.
// Invariants: the quantum affects only how long commits wait.
// See:        dataplane/replica/replica_turns.h

// Turns fair sharing on, with this quantum on a fast disk.
void node_core_share_fairly(struct node_core *self, uint64_t quantum);
// Copies the rate limits from the catalog. Call it when that changes.
void node_limits_set_rates(const struct catalog *catalog, struct gateway *gateway);
