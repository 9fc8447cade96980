// SPDX-License-Identifier: Apache-2.0
// participant_walk.h - the part of a read that looks at versions: from a request and its snapshot
// to encoded rows.
// Invariants: a walk uses nothing but its own fields, so it gives the same rows on any thread.
// Ownership:  the caller owns the rows, and lends all else.
// Thread:     any, one at a time.
// See:        txn/participant/README.md; tests/unit/txn/participant/participant_job_test.c
#pragma once

#include "dataplane/base/checksum.h"
#include "storage/mvcc/mvcc.h"
#include "txn/command/command.h"

// The keys of a shard; an empty end is unbounded.
struct participant_range {
    struct bytes *start;
    struct bytes *end;
};

static inline struct participant_range participant__range(const struct shard_descriptor *shard) {
    return (struct participant_range){shard->start, shard->end};
}
static inline bool participant__in_range(struct participant_range range, struct slice key) {
    return slice_compare(bytes_slice(range.start), key) <= 0 &&
           shard_before_end(key, bytes_slice(range.end));
}

struct participant_walk {
    enum command_kind kind;
    struct slice payload;
    struct participant_range range;
    struct mvcc_reader *reader;
    struct hlc_ts timestamp;  // the snapshot
    struct hlc_ts contact;    // see participant_exec
    struct hlc_ts gc;
    // What the walk has found.
    struct buf rows;
    struct hlc_ts uncertain;
    struct hlc_ts soonest;  // the first expiry among the rows; zero = none
    uint64_t resume;        // the place at which a scan goes on; 0 = it has ended
    enum status status;     // not OK: the request is refused with `detail`
    const char *detail;
};

// Returns a number for a key at which a page begins; never 0.
static inline uint64_t participant__place(struct slice key) {
    return hash64(key, 0) | UINT64_C(1) << 63;
}
// Walks from the beginning, whatever an earlier walk has found.
void participant__walk(struct participant_walk *self);
// participant_versions.c
NODISCARD enum status participant__version_rows(struct participant_walk *self,
                                                const char **out_detail);
