// SPDX-License-Identifier: Apache-2.0
// apply_garbage.h - what decides when a shard's frontier moves, and when it is swept.
// Invariants: no entry is decided by it, so replicas may differ in it.
// Ownership:  values, kept with the shard.
// Thread:     the shard loop.
// See:        docs/internals/protocols/retention.md; tests/unit/txn/apply/apply_retain_test.c
#pragma once

#include "txn/command/command_retain.h"

// How far a shard has got, for what it may forget.
struct apply_horizon {
    struct hlc_ts gc;
    struct hlc_ts timestamp;
    bool has_closed;      // it lists closed spaces
    struct hlc_ts aging;  // see apply_gaps.h
};

// What this store knows of a shard's garbage. No part of the state: replicas differ in it.
struct apply_garbage {
    struct hlc_ts oldest;  // at or below every write above gc; zero = there is none
    struct hlc_ts newest;  // at or above every write
    struct apply_horizon flushing;
    struct apply_horizon flushed;  // what filters go by
    struct apply_horizon used;     // the most that they went by on the records that lie here
    // The next sweep is due when gc, or the age of outcomes, passes these; zero = none is.
    struct hlc_ts versions_due;
    struct hlc_ts outcomes_due;
    // What the latest sweep has found of keys that expire above its frontier: when another sweep
    // is worth it, and the last expiry. Zero = there are none.
    struct hlc_ts expiry_due;
    struct hlc_ts expiry_last;
    struct command_census census;
    bool is_urgent;           // see apply_sweep_urge
    bool versions_compacted;  // their latest sweep was urgent
    bool effects_compacted;   // none has changed since an urgent sweep
    bool effects_swept;       // none has changed since any sweep of them
};
