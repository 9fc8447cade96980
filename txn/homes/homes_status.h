// SPDX-License-Identifier: Apache-2.0
// homes_status.h - how far a home has replicated the other homes of its keyspace.
// Invariants: only the node that leads the home's first shard knows it.
// Ownership:  values.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"

struct homes;

struct homes_source_status {
    uint32_t keyspace;
    // All commits of the source up to this timestamp are durable here; zero = none yet. While the
    // source is idle, it advances once per second.
    struct hlc_ts position;
    bool connected;
    bool scanning;
};

struct homes_status {
    bool catching_up;  // a scan is incomplete, so transactions may be visible in part
    uint32_t source_count;
    struct homes_source_status sources[SHARD_HOMES_MAX];
};
// Returns false unless this node runs the home's receiver, and that has loaded its progress.
bool homes_status(const struct homes *self, uint32_t keyspace, struct homes_status *out);

// Totals of this node.
struct homes_stats {
    uint64_t joins;           // transactions
    uint64_t keys;            // in those
    uint64_t scans;           // started by its receivers
    uint64_t sent_bytes;      // by its senders
    uint64_t loans;           // of stock rights to other homes
    uint64_t sending_size;    // bytes of the pages that its senders hold now
    uint64_t receiving_size;  // and its receivers
};
struct homes_stats homes_stats(const struct homes *self);
