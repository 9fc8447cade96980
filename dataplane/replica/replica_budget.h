// SPDX-License-Identifier: Apache-2.0
// replica_budget.h - byte budgets that all replicas of a node share.
// Invariants: a budget that has any space left admits one more entry or message of any size.
//             Heartbeats, entries without a command, and the catalog are never held back.
// Ownership:  the table copies the budgets.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/admission.md; tests/sim/budgets_test.c
#pragma once

#include <stdint.h>

struct replica_table;

// 0 = unlimited.
struct replica_budgets {
    uint64_t cache_size;      // applied entries in memory
    uint64_t proposals_size;  // unapplied entries in memory
    uint64_t unacked_size;    // entries in flight to each peer
    uint64_t unsynced_size;   // entries that wait for a sync; uneven sources may add half of it
    uint64_t snapshot_size;   // chunks of all outgoing snapshots, and of each incoming one
    uint64_t log_size;        // flushed entries on a disk with plenty of space
    uint64_t log_size_min;    // the least that a lack of space leaves of that
};

struct replica_usage {
    uint64_t cache_size;  // all entries in memory
    uint64_t proposals_size;
    uint64_t unacked_size;  // of the peer with the most
    uint64_t unsynced_size;
    uint64_t accepted_size;  // the part of unsynced_size that came from other nodes
    uint64_t snapshot_size;
    uint64_t log_size;  // flushed entries that the last flush kept
};

struct replica_usage replica_table_usage(const struct replica_table *self);
// Returns the budget for flushed entries at the current free space.
uint64_t replica_table_log_budget(const struct replica_table *self);
