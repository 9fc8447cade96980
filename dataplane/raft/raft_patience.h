// SPDX-License-Identifier: Apache-2.0
// raft_patience.h - how long a replica waits before it takes something for lost: a constant, which
// fits one rack, and the distance of the farthest voter for each round trip that must fit in.
// Invariants: no time-out is below its constant; safety rests on none of them.
// Ownership:  nothing is owned.
// Thread:     confined to the shard loop.
// See:        dataplane/support/distance.h; tests/unit/dataplane/raft/raft_distance_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct raft_core;

// What a pre-candidate has to say when another one asks it for a pre-vote.
struct raft_duel {
    uint64_t standing_ns;  // its distance to the nearest majority, as its requests tell it
    bool yields;           // it campaigned a window in vain, and leaves this one to others
    uint32_t withdrawals;  // campaigns given up for a rival since the last new term or leader
};

// How long a leader waits for the target of a transfer to take over, unless disks are slow.
uint64_t raft_transfer_ns(const struct raft_core *core);

uint64_t raft__window_ns(const struct raft_core *core);     // least silence before an election
uint64_t raft__timeout(const struct raft_core *core);       // a random one, below two windows
uint64_t raft__vote_timeout(const struct raft_core *core);  // the same, with a backoff
uint64_t raft__patience_ns(const struct raft_core *core);   // of a leader without a quorum
// Returns whether slow disks can explain why an election or a transfer has not finished yet.
bool raft__awaits_syncs(const struct raft_core *core, uint64_t since_ns);
// Soon after that instant, and not all replicas at the same moment.
uint64_t raft__soon_ns(const struct raft_core *core, uint64_t from_ns);
// How far the nearest voters are that make a majority with this one.
uint64_t raft__majority_distance_ns(const struct raft_core *core);
