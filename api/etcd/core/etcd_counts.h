// SPDX-License-Identifier: Apache-2.0
// etcd_counts.h - how many keys remain after the pages that were served last. Every page reports
// that number, and counting it each time would make a listing quadratic.
// Invariants: the keys of a revision never change, so no entry becomes wrong. At most 256 entries
//             of two keys each are kept, which is about 2 MiB.
// Ownership:  a listing takes its entry out, frees it with mem_free, and adds the next one.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd.h"

struct etcd_count {
    int64_t revision;
    struct command_span range;
    uint64_t count;
    bool has_start;  // range.start is one of the keys
    struct etcd_count *next;
};

// Copies the entry, and may drop the oldest.
void etcd_counts_add(struct etcd *self, const struct etcd_count *entry);
// Removes the smallest entry that contains the range and shares a bound with it; NULL = none.
struct etcd_count *etcd_counts_steal(struct etcd *self, int64_t revision,
                                     struct command_span range);
void etcd_counts_clear(struct etcd *self);
