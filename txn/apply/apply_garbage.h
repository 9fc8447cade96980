// SPDX-License-Identifier: Apache-2.0
// apply_garbage.h - a shard's garbage collection state.
// Thread:     the shard loop.
// See:        docs/internals/protocols/retention.md; tests/unit/txn/apply/apply_retain_test.c;
//             docs/internals/protocols/isolated-regions.md; tests/sim/isolation_test.c
#pragma once

#include "txn/command/command_retain.h"

// --- Thresholds ---
// Determines when a shard's GC threshold advances, and when the shard is swept.
// Invariants: it affects no entry's result, so it may differ between replicas.
// Ownership:  values, kept with the shard.

// The timestamps that determine what a shard may discard.
struct apply_horizon {
    struct hlc_ts gc;
    struct hlc_ts timestamp;
    bool has_closed;      // it lists closed spaces
    struct hlc_ts aging;  // see apply__aging
    struct hlc_ts watermark;
};

// What this store knows of a shard's garbage. It is not replicated.
struct apply_garbage {
    struct hlc_ts oldest;  // at or below every write above gc; zero = there is none
    struct hlc_ts newest;  // at or above every write
    struct apply_horizon flushing;
    struct apply_horizon flushed;  // what compaction filters use
    struct apply_horizon used;     // the highest that a filter has applied to these records
    // The next sweep is due when gc, or the age of outcomes, passes these; zero = none is.
    struct hlc_ts versions_due;
    struct hlc_ts outcomes_due;
    // For keys that expire above the last sweep's GC threshold: when another sweep is worthwhile,
    // and the last expiry. Zero = there are none.
    struct hlc_ts expiry_due;
    struct hlc_ts expiry_last;
    struct hlc_ts requested;  // a watermark, most recently
    struct command_census census;
    bool is_urgent;           // see apply_sweep_urge
    bool versions_compacted;  // their latest sweep was urgent
    bool effects_compacted;   // none has changed since an urgent sweep
    bool effects_swept;       // none has changed since any sweep of them
};

// --- The aging clock ---
// The clock by which a shard's outcomes and transaction records age.
// Invariants: it depends on the log alone, never goes back, and never leads the shard's timestamp.
//             Outside homes, it is that timestamp.
// Ownership:  its state is the shard's `held.gaps`.

struct apply;
struct apply_shard;

// Returns the gaps as of an entry at `now`.
struct command_gaps apply__gaps_at(const struct apply *self, const struct apply_shard *shard,
                                   struct hlc_ts now);
// Returns the aging clock as of an entry at `now`, which is not below the shard's timestamp.
struct hlc_ts apply__aging(const struct apply *self, const struct apply_shard *shard,
                           struct hlc_ts now);
// Moves the shard's timestamp to an applied entry. Changed gaps go into the batch.
void apply__advance(struct apply *self, struct apply_shard *shard, struct hlc_ts now);
