// SPDX-License-Identifier: Apache-2.0
// replica_age.h - how long ago a follower was last up to date, by the monotonic clock alone, and
// the renewals that keep the followers of an idle shard up to date.
// Invariants: progress is dated to the sample before it was seen, so rare samples overestimate age.
// Ownership:  the state is part of the replica.
// Thread:     the shard loop, outside of the table's turn.
// See:        docs/internals/protocols/follower-reads.md; tests/sim/outage_reads_test.c
#pragma once

#include "dataplane/replica/replica.h"

// A closed timestamp, and a time at which this replica had not heard of it yet; 0 = unknown.
struct replica_dated {
    struct hlc_ts closed;
    uint64_t ns;
};

// Private.
struct replica_age {
    uint64_t sampled_ns;
    struct replica_dated heard;    // the latest from the leader
    struct replica_dated awaited;  // an earlier one, until its entries are applied
    uint64_t reached_ns;           // of the latest one that can be read
    uint64_t last_index;
    uint64_t appended_ns;  // when the log was last seen to grow
};

// Takes a sample. Returns the time since the replica heard of the latest closed timestamp that it
// can serve; UINT64_MAX = unknown.
uint64_t replica_age_sample(struct replica *self);
// Has a leader append an empty entry if its log has not grown for `idle_ns`. True if it did.
bool replica_age_renew(struct replica *self, uint64_t idle_ns);
