// SPDX-License-Identifier: Apache-2.0
// replica_lag.h - decides how fast a shard may be written to while some of its replicas lag.
// Invariants: a limit is below the rate at which each awaited peer catches up, or soon will be,
//             but never below a quarter of the shard's unthrottled rate. No limit lasts more than
//             REPLICA_LAG_ROUNDS_MAX rounds without a new measurement of that rate.
// Ownership:  plain values; all zero is the initial state.
// Thread:     any one.
// See:        docs/internals/protocols/admission.md "Lagging replicas";
//             tests/unit/dataplane/replica/replica_lag_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

// A round takes about a second, and all rates are in bytes per second.
enum { REPLICA_LAG_ROUNDS_MAX = 60, REPLICA_LAG_SAMPLES = 8 };

struct replica_lag_shard {
    uint64_t write_rate;  // in the latest round
    uint64_t free_rate;   // the recent peak without a limit
    uint64_t limit;       // 0 = none
    uint32_t limited_rounds;
};

struct replica_lag_peer {
    uint64_t rate;  // at which it can catch up: the mean of the samples
    uint64_t samples[REPLICA_LAG_SAMPLES];
    uint32_t sample_count;  // including those that were overwritten
    uint32_t losing_rounds;
    uint32_t too_slow_rounds;  // in a row
    uint32_t too_slow_total;   // since it became backlogged
    uint64_t setback;          // bytes by which gentle limits were too high for it
    bool is_awaited;
};

struct replica_lag_sample {
    uint64_t rate;       // at which the peer stored entries, or a snapshot
    bool is_backlogged;  // the leader had more to send all the time, so that rate is its capacity
    bool is_optional;    // neither the shard's safety nor a snapshot depends on its speed
};

// Starts a round. It is followed by replica_lag_update for each lagging peer.
void replica_lag_begin(struct replica_lag_shard *shard, uint64_t write_rate);
// Returns whether the peer has lowered the shard's limit.
bool replica_lag_update(struct replica_lag_shard *shard, struct replica_lag_peer *peer,
                        struct replica_lag_sample sample);
// Returns whether the peer is too slow for any permitted limit to help, and has often been so.
bool replica_lag_is_hopeless(const struct replica_lag_peer *peer);
