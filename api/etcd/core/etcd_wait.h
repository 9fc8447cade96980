// SPDX-License-Identifier: Apache-2.0
// etcd_wait.h - waits for the next change of a key or range.
// Invariants: a wait ends once, from a timer, unless it is canceled. It checks no permission.
// Ownership:  the caller owns the struct, and may free or restart it in its callback.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"

struct etcd;

struct etcd_wait {
    struct slice start;   // full keys of clients; copied by etcd_wait_start
    struct slice end;     // empty means `start` alone
    struct hlc_ts after;  // the snapshot that the caller has read
    bool only_deletions;
    uint64_t owner;  // in the fair pools
    // Gets the timestamp of the first such change above `after`, which is published. Zero means
    // that the history is gone or was restored: read again at a new floor.
    void (*changed)(struct etcd_wait *self, struct hlc_ts at);
    void *state;  // private; NULL unless it waits
};

void etcd_wait_start(struct etcd *etcd, struct etcd_wait *wait);
// Does nothing unless it waits.
void etcd_wait_cancel(struct etcd_wait *wait);
