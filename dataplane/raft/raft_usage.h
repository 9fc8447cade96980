// SPDX-License-Identifier: Apache-2.0
// raft_usage.h - the bytes that a core holds, for a driver that enforces budgets over many cores.
// Invariants: an entry stays in memory until it is durable, and on a leader until it is applied.
// Ownership:  releasing or evicting entries invalidates the results of raft_entry.
// Thread:     confined to the shard loop; call these between steps.
// See:        dataplane/replica/replica_budget.h
#pragma once

#include "dataplane/raft/raft.h"

struct raft_usage {
    uint64_t cache_size;     // entries in memory, and the growth of their ring
    uint64_t unsynced_size;  // flow-controlled entries that are not durable here
    uint32_t peer_count;
    struct {
        struct node_id node;
        uint64_t size;
    } unacked[RAFT_MEMBERS_MAX];  // flow-controlled entries in flight; no size is 0
};

// Returns what an entry counts for flow control. Elections, membership changes and the catalog must
// not wait behind bulk data, so they count as 0.
uint64_t raft_flow_size(struct shard_id shard, const struct log_entry *entry);

void raft_usage(const struct raft_core *core, struct raft_usage *out);
// Returns the oldest index in memory, or the next index if no entry is in memory.
uint64_t raft_first_cached(const struct raft_core *core);
// Returns the last index that a leader has sent to the peer and does not know to be lost.
uint64_t raft_sent_index(const struct raft_core *core, struct node_id peer);
// Drops the entries that the last step read from the log store.
void raft_release_reads(struct raft_core *core);
// Evicts the oldest entries until `size` bytes are freed, or no more can go.
void raft_evict(struct raft_core *core, uint64_t size, bool even_unapplied);
