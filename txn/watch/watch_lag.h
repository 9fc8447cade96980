// SPDX-License-Identifier: Apache-2.0
// watch_lag.h - detects a watch that keeps falling behind because of its catch-up scans.
// Invariants: scanned_us <= lost_us. Time spent at one resolved timestamp never suffices, so a
//             client that resumes after each error makes progress.
// Ownership:  holds no memory.
// Thread:     the shard loop.
// See:        docs/internals/protocols/watch-modes.md; tests/unit/txn/watch/watch_lag_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct watch_lag_sample {
    uint64_t now_us;       // monotonic
    uint64_t resolved_us;  // 0 = a client could not resume here
    bool awaits_scan;
};

// Starts zeroed.
struct watch_lag {
    struct watch_lag_sample last;
    uint64_t lost_us;     // how far the lag is above its lowest value
    uint64_t scanned_us;  // the part of that spent waiting for scans
    uint64_t wait_us;     // for scans, at the current resolved timestamp
    uint64_t longest_wait_us;
};

// Assumes that the previous sample held until this one.
void watch_lag_update(struct watch_lag *self, struct watch_lag_sample sample);
bool watch_lag_is_excessive(const struct watch_lag *self);
