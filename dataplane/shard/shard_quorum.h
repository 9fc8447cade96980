// SPDX-License-Identifier: Apache-2.0
// shard_quorum.h - counts a quorum of a shard's members, also in a joint configuration.
// Invariants: a joint quorum is a majority of the voters and one of the outgoing voters.
// Ownership:  a plain value that starts as zero.
// Thread:     any.
// See:        Ongaro, Consensus (2014), section 4.3
#pragma once

#include <stdbool.h>
#include <stdint.h>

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
