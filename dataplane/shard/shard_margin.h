// SPDX-License-Identifier: Apache-2.0
// shard_margin.h - the majority rule: how many more voters may fail, and which changes are allowed.
// Invariants: plans, the driver and the shard's leader all ask here; only the leader's answer, just
//             before the joint configuration, is proof.
// Ownership:  values.
// Thread:     pure.
// See:        docs/protocols/replication.md "Members"; tests/unit/dataplane/replica
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct shard_tally {
    uint32_t voters;
    uint32_t alive;
};

// Returns how many more voters may fail; negative without a majority.
static inline int64_t shard_margin(struct shard_tally tally) {
    return (int64_t)tally.alive - (int64_t)(tally.voters / 2 + 1);
}

// Allows a change that leaves a majority alive, and no smaller a margin than before as far as the
// new number of voters permits.
static inline bool shard_margin_allows(struct shard_tally before, struct shard_tally after) {
    const int64_t margin = shard_margin(after);
    return margin >= 0 && (margin >= shard_margin(before) || after.alive == after.voters);
}
