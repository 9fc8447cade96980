// SPDX-License-Identifier: Apache-2.0
// collection_range.h - turns the values, bounds and cursor of a find into a range of stored keys.
// Invariants: no bound exceeds SHARD_KEY_SIZE_MAX.
// Ownership:  a range owns its keys. Every `why` may be NULL.
// Thread:     pure.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_schema.h"

struct collection_bound {
    struct slice value;  // JSON text with an index, and a primary without; empty = unbounded
    bool is_exclusive;
};

struct collection_query {
    const struct slice *values;  // JSON text, not yet validated
    uint32_t value_count;
    struct collection_bound lower, upper;
    struct slice after;  // a cursor; empty = none
    bool is_reverse;
};

struct collection_range {
    struct buf start, end;  // the keys to read, past the cursor; none if start >= end
    struct buf low;         // `start` without the cursor, for collection_entries_match
    bool is_point;          // a whole unique value: only the key `start` can match
};

void collection_range_init(struct collection_range *self);
void collection_range_deinit(struct collection_range *self);
static inline bool collection_range_is_empty(const struct collection_range *self) {
    return slice_compare(buf_slice(&self->start), buf_slice(&self->end)) >= 0;
}

// The entries of an index. A time may have any spelling, in any index. INVALID_ARGUMENT, with the
// reason INVALID_JSON, WRONG_TYPE or INEXACT_NUMBER, or none for too many values or a bad cursor.
NODISCARD enum status collection_range_of_index(struct collection_range *self,
                                                const struct collection_index *index,
                                                const struct collection_query *query,
                                                struct collection_rejection *why);
// The documents of a collection. INVALID_ARGUMENT for any values, a long key or a bad cursor.
NODISCARD enum status collection_range_of_documents(struct collection_range *self,
                                                    struct slice root,
                                                    const struct collection_query *query,
                                                    struct collection_rejection *why);

// Appends the cursor of a stored key: its hex digits, without the keyspace prefix.
NODISCARD enum status collection_cursor_encode(struct buf *out, struct slice key);
// Appends the stored key of a cursor. INVALID_ARGUMENT unless it begins with the stored `prefix`.
NODISCARD enum status collection_cursor_decode(struct buf *out, struct slice prefix,
                                               struct slice cursor);
