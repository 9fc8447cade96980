// SPDX-License-Identifier: Apache-2.0
// replica_freshness.h - how recent a read is, on followers and in strict keyspaces.
// See:        docs/internals/protocols/follower-reads.md; tests/sim/outage_reads_test.c;
//             docs/internals/protocols/strict-keyspaces.md
#pragma once

#include "dataplane/replica/replica.h"

// --- Follower staleness ---
// How long ago a follower was last up to date, by the monotonic clock alone, and the renewals that
// keep the followers of an idle shard up to date.
// Invariants: progress is dated to the sample before it was seen, so rare samples overestimate age.
// Ownership:  the state is part of the replica.
// Thread:     the shard loop, outside of the table's turn.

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

// --- Strict keyspaces ---
// The watermark of a strict keyspace is its highest published timestamp, which the leader of its
// first shard keeps in memory.
// Invariants: a watermark that is returned is at most the committed ceiling, and a new leader's
//             watermark is at least the ceiling in its log. So the watermark never decreases across
//             leaders.
// Thread:     the shard loop.

// Raises the watermark to read->at_least, which the clock has reached, and returns it as the read's
// timestamp. A watermark below `oldest` is raised to the present. Fails like replica_read_begin,
// but waits for no write. Call replica_read_confirm next.
NODISCARD enum status replica_tick(struct replica *self, struct replica_read *read,
                                   struct hlc_ts oldest);
// Raises the watermark to a timestamp that the clock has reached, if the committed ceiling covers
// it. Returns the watermark, or zero unless the replica is a leader that is ready. The result is
// published even if the leader has been deposed, but is a floor only once leadership is confirmed.
struct hlc_ts replica_publish(struct replica *self, struct hlc_ts timestamp);
