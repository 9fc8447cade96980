// SPDX-License-Identifier: Apache-2.0
// batch.h - the rows of one commit of a pipeline.
// Invariants: rows keep the order in which they were added.
// Ownership:  a batch owns copies of its rows.
// Thread:     one at a time.
// See:        api/toolkit/bulk/pipeline.h; tests/unit/api/toolkit/pipeline_test.c
#pragma once

#include "api/toolkit/bulk/pipeline.h"
#include "api/toolkit/formats/keyset.h"

struct batch {
    struct buf bytes;  // read-only: keys and values
    struct buf rows;   // private
    uint32_t count;    // read-only
    bool repeats;      // read-only: some row does
};

void batch_init(struct batch *self);
void batch_deinit(struct batch *self);
void batch_add(struct batch *self, const struct pipeline_row *row);
// Returns views that last until the batch changes.
struct pipeline_row batch_row(const struct batch *self, uint32_t i);
// Moves the later half of the rows to an empty batch.
void batch_split(struct batch *self, struct batch *out);
// Fills an empty set with half of the distinct keys: those whose last rows come last.
void batch_later_keys(const struct batch *self, struct keyset *out);
// Returns the condition that enforces the earliest deadline of the rows that are written: the last
// of each key. Its timestamp is 0 if there is none.
struct lc_condition batch_deadline(const struct batch *self);
// Writes a condition for each row: its key is absent, or has the version that the row replaces.
void batch_conditions(const struct batch *self, struct lc_condition *out);
// Writes a mutation for the last row of each key, in key order; returns how many.
uint32_t batch_mutations(const struct batch *self, bool deletes, struct lc_mutation *out);
