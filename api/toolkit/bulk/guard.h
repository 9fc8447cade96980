// SPDX-License-Identifier: Apache-2.0
// guard.h - decides which rows a pipeline may write if it must not change existing rows.
// Invariants: a row is written only if its key is absent, or holds a version that this pipeline
//             wrote. The commit's conditions enforce that, so a race cannot break it.
// Ownership:  the caller owns the struct; keys are copied.
// Thread:     one at a time.
// See:        api/toolkit/bulk/README.md "Existing rows"; tests/cluster/cli/import_existing_test.py
#pragma once

#include "api/toolkit/bulk/batch.h"
#include "api/toolkit/formats/keyset.h"

struct guard {
    // private
    bool last_wins;
    bool has_default_ttl;
    struct keyset written;  // of keys with their versions; only if the last row wins
    struct guard_conflict *conflicts;
};

void guard_init(struct guard *self, bool last_wins, bool has_default_ttl);
void guard_deinit(struct guard *self);

// Compares the rows of a batch with what their keys hold, one result per row. Adds those that are
// still to be written to `out_rest`. A row that differs from an existing one is a conflict, until
// a later row for its key turns out to be equal.
void guard_compare(struct guard *self, const struct batch *batch, const struct lc_row *stored,
                   struct batch *out_rest);
// Records the rows of a commit, so that later rows for their keys may replace them.
void guard_committed(struct guard *self, const struct batch *batch, uint64_t timestamp);
// From now on, the rows written so far count as existing rows.
void guard_forget(struct guard *self);

uint32_t guard_conflict_count(const struct guard *self);
// Describes the earliest conflict as ALREADY_EXISTS, and returns its row's tag. There must be one.
uint64_t guard_describe(const struct guard *self, struct err *err);
