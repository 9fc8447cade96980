// SPDX-License-Identifier: Apache-2.0
// hlc_time.h - confirmed time: what a node uses in place of its wall clock.
// Invariants: after a boot or a step of the wall clock, and until a majority of clocks agrees, the
//             time only follows the monotonic clock or moves to what a majority has reached.
// Ownership:  the caller owns the struct; both clocks are arguments.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/clocks.md "Confirmed time"; tests/model/clocks.pml;
//             tests/sim/confirmed_time_test.c
#pragma once

#include "dataplane/hlc/hlc_skew.h"

// All fields are read-only.
struct hlc_time {
    uint64_t read_ns;     // monotonic clock at the latest reading
    uint64_t wall_us;     // wall clock at that reading
    uint64_t time_us;     // its result
    uint64_t marked_us;   // the time that the previous boot recorded
    int64_t shift_us;     // added to the wall clock while a majority says that it is wrong
    int64_t lead_us_max;  // of unconfirmed time over the wall clock; set by steps and majorities
    bool confirmed;
    bool was_confirmed;  // at some moment since the boot
    struct hlc_skew_bounds bounds;
};

// marked_us is 0 for a new node.
void hlc_time_init(struct hlc_time *self, uint64_t now_ns, uint64_t wall_us, uint64_t marked_us);
// Updates time_us. Returns true if the wall clock was stepped, which voids all measurements.
bool hlc_time_read(struct hlc_time *self, uint64_t now_ns, uint64_t wall_us);
// Applies a verdict made after the latest reading.
void hlc_time_judge(struct hlc_time *self, const struct hlc_skew *skew, uint64_t now_ns);
// Confirms the wall clock without a majority, until its next step.
void hlc_time_trust(struct hlc_time *self);
// How far the time lags if this node's wall clock is right; 0 once confirmed.
uint64_t hlc_time_lag_us(const struct hlc_time *self);
// How far it lags if the latest known clock is right; 0 once confirmed in this boot.
uint64_t hlc_time_doubt_us(const struct hlc_time *self);
