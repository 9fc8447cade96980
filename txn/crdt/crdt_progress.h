// SPDX-License-Identifier: Apache-2.0
// crdt_progress.h - how much of the other homes' history a home has, by key range.
// Invariants: the spans cover all user keys in order; neighbors have different vectors; a floor is
//             at most its vector.
// Ownership:  a progress owns a copy of its encoding, which its spans point into.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "txn/crdt/crdt_vector.h"

struct crdt_span {
    struct slice end;  // a user key, exclusive; empty for the last span
    struct crdt_vector vector;
    struct crdt_vector floor;  // the home's history may lack writes up to these timestamps
};

struct crdt_progress {
    struct bytes *encoded;  // without the home's own timestamp
    uint32_t home;
    uint32_t count;
    struct crdt_span *spans;
};
// Replaces *self, which is zero at first. Empty bytes are the progress of a new home. `at` becomes
// the home's own timestamp in each vector. STATUS_CORRUPT changes nothing.
NODISCARD enum status crdt_progress_load(struct crdt_progress *self, struct slice encoded,
                                         uint32_t home, struct hlc_ts at);
void crdt_progress_deinit(struct crdt_progress *self);
// Returns the first broken invariant, or NULL.
const char *crdt_progress_violation(const struct crdt_progress *self);
// Returns whether an encoded progress has one span.
bool crdt_progress_is_uniform(struct slice encoded);

const struct crdt_vector *crdt_progress_at(const struct crdt_progress *self, struct slice user_key);
// Returns what all spans have reached.
struct crdt_vector crdt_progress_min(const struct crdt_progress *self);
// Returns a bit for each home for which `self` is below the sender's floor in some span.
uint32_t crdt_progress_below_floor(const struct crdt_progress *self,
                                   const struct crdt_progress *sender);
// Returns whether any floor of `self` is above the earlier one's.
bool crdt_progress_floor_rose(const struct crdt_progress *self,
                              const struct crdt_progress *earlier);

// Records the join of a streamed page.
void crdt_progress_advance(struct crdt_progress *self, const struct crdt_progress *sender);
// Records the join of the scanned user keys in [start, end). An empty end is unbounded.
void crdt_progress_scanned(struct crdt_progress *self, const struct crdt_progress *sender,
                           struct slice start, struct slice end);
