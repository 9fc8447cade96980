// SPDX-License-Identifier: Apache-2.0
// changes.h - tells gateways what has changed in the shards that this node has a replica of.
// Invariants: answers only up to the replica's closed timestamp; an idle watch causes no store
//             reads once its window is loaded; the loop reads only from the cache.
// Ownership:  borrows what the configuration names.
// Thread:     the shard loop.
// See:        txn/changes/README.md; docs/internals/protocols/watch.md
#pragma once

#include "dataplane/base/timers.h"
#include "dataplane/replica/replica_table.h"
#include "txn/apply/apply.h"

struct changes;

struct changes_limits {
    size_t size_max;        // of all notes, and again of all windows; one window gets at most half
    uint32_t slice;         // versions that one job visits, and changes of a page
    size_t shard_size_max;  // of one shard's notes
    uint64_t upkeep_us;     // between two trims of the change index
    uint64_t horizon_us;    // how far ahead it lists expiry times
};
#define CHANGES_LIMITS \
    ((struct changes_limits){64 << 20, 2048, 32 << 20, 30000000, UINT64_C(86400000000)})

struct changes_config {
    const struct env *env;  // sends to this node too
    struct heap *timers;    // fired between the turns of the table
    struct replica_table *table;
    struct apply *apply;
    struct changes_limits limits;
    struct hlc_clock *hlc;
};

struct changes *changes_create(const struct changes_config *config);
// NULL is allowed.
void changes_destroy(struct changes *self);
// Takes a PEER_WATCH. STATUS_CORRUPT.
NODISCARD enum status changes_on_watch(struct changes *self, struct node_id from,
                                       struct slice body);
// Returns the bytes of all notes, windows and pages.
size_t changes_memory_size(const struct changes *self);
