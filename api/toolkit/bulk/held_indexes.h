// SPDX-License-Identifier: Apache-2.0
// held_indexes.h - holds back the index entries and schemas of an export until its end. The node
// derives entries from documents, so an import skips them and creates the indexes instead.
// Invariants: a row that only looks like an entry, because its file has no schema for it, is
//             handed back unchanged and in order.
// Ownership:  rows are copied to a temporary file, because a schema follows all of its entries.
// Thread:     one.
// See:        api/toolkit/bulk/README.md "Collections"; tests/cluster/cli/import_collection_test.py
#pragma once

#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/session.h"

struct held_indexes {
    uint64_t held_count;     // read-only: rows, until they are handed back
    uint64_t created_count;  // read-only: indexes that did not exist
    // Private.
    FILE *file;
    bool is_reading;
    struct keyset roots;  // of the collections with a schema
    struct buf key;       // with a keyspace prefix
    struct buf row;
};

void held_indexes_init(struct held_indexes *self);
void held_indexes_deinit(struct held_indexes *self);

// Takes the row if it may be an entry, a backfill's position or a schema. IO. NOT_SUPPORTED: a
// schema of a later release.
NODISCARD enum status held_indexes_offer(struct held_indexes *self, const struct rows_row *row,
                                         bool *out_taken, struct err *err);
// After the last offer, returns the next row that belongs to no collection, or sets *out_end. The
// row is valid until the next call. IO.
NODISCARD enum status held_indexes_next_stray(struct held_indexes *self, struct rows_row *out_row,
                                              bool *out_end, struct err *err);
// Creates the indexes of all schemas. It tries each one, and reports the first failure.
NODISCARD enum cli_exit held_indexes_create(struct held_indexes *self, struct cli *cli);
