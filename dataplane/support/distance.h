// SPDX-License-Identifier: Apache-2.0
// distance.h - how far away another node is: how long a round trip to it takes at most, nearly
// always. Time-outs that cover a round trip are a constant plus this, so that nodes in one rack
// keep the constant and nodes on two continents get the time that they need.
// Invariants: 0 until the first measurement; never above DISTANCE_NS_MAX; a peer that falls silent
//             keeps what was measured last.
// Ownership:  the caller owns the struct; no memory beyond it.
// Thread:     confined to the shard loop.
// See:        dataplane/support/README.md; RFC 6298, section 2;
//             tests/unit/dataplane/support/distance_test.c
#pragma once

#include <stdint.h>

// No way around the earth takes longer: what is above is a queue or a process that stood still.
#define DISTANCE_NS_MAX UINT64_C(1000000000)

struct distance {
    uint64_t mean_ns;  // 0 = not measured yet
    uint64_t variation_ns;
    uint64_t least_ns;     // the shortest round trip of late: falls at once, rises with time only
    uint64_t measured_ns;  // when the latest one ended
};

void distance_measured(struct distance *self, uint64_t round_trip_ns, uint64_t now_ns);
// Mean + 4 x variation; 0 = not measured yet.
uint64_t distance_ns(const struct distance *self);
// Returns the same, but no more than twice the shortest round trip of late: what the way explains.
// A process that stood still does not raise it; a longer route does within a second or two.
uint64_t distance_steady_ns(const struct distance *self);
