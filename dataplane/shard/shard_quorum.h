// SPDX-License-Identifier: Apache-2.0
// shard_quorum.h - quorums and the failure tolerance of a shard.
// See:        Ongaro, Consensus (2014), section 4.3; docs/internals/protocols/replication.md, rules
//             5-10; tests/unit/dataplane/replica
#pragma once

#include <stdbool.h>
#include <stdint.h>

// --- Quorums ---
// Counts a quorum of a shard's members, also in a joint configuration.
// Invariants: a joint quorum is a majority of the voters and one of the outgoing voters.
// Ownership:  a plain value that starts as zero.
// Thread:     any.

// A margin is the number of voters that agree, less the number that do not.
struct shard_quorum {
    int32_t margin;
    int32_t outgoing_margin;
    bool joint;
};

// Call once for every member.
static inline void shard_quorum_count(struct shard_quorum *self, bool voter, bool outgoing,
                                      bool agrees) {
    const int32_t vote = agrees ? 1 : -1;
    self->margin += voter ? vote : 0;
    self->outgoing_margin += outgoing ? vote : 0;
    self->joint |= outgoing;
}

static inline bool shard_quorum_is_reached(const struct shard_quorum *self) {
    return self->margin > 0 && (!self->joint || self->outgoing_margin > 0);
}

// --- Failure tolerance ---
// The majority rule: how many more voters may fail, and which changes are allowed.
// Invariants: plans, the placement controller and the shard's leader all ask here; only the
//             leader's answer, just before the joint configuration, is proof.
// Thread:     pure.

struct shard_tally {
    uint32_t voters;
    uint32_t alive;
    uint32_t impaired;  // of those alive: their disk is full, slow or failing
};

// Returns how many more voters may fail; negative without a majority.
static inline int64_t shard_margin(struct shard_tally tally) {
    return (int64_t)tally.alive - (int64_t)(tally.voters / 2 + 1);
}

// Returns the margin without the impaired voters. They still vote, so a shard whose safety margin
// is negative may yet be able to replace them.
static inline int64_t shard_safety_margin(struct shard_tally tally) {
    return shard_margin(tally) - (int64_t)tally.impaired;
}

// Returns whether a change makes the shard depend more on impaired voters.
static inline bool shard_margin_is_impaired(struct shard_tally before, struct shard_tally after) {
    return after.impaired > 0 && shard_safety_margin(after) < shard_safety_margin(before);
}

// Allows a change that leaves a majority alive, and no smaller a margin than before as far as the
// new number of voters permits.
static inline bool shard_margin_allows(struct shard_tally before, struct shard_tally after) {
    const int64_t margin = shard_margin(after);
    if (shard_margin_is_impaired(before, after)) { return false; }
    return margin >= 0 && (margin >= shard_margin(before) || after.alive == after.voters);
}
