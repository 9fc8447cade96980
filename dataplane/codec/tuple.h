// SPDX-License-Identifier: Apache-2.0
// tuple.h - order-preserving tuple keys, in the encoding of FoundationDB's tuple layer.
// Invariants: writes the same bytes as the other clients. A tuple is a flat sequence of items, with
//             OPEN and CLOSE around each nested tuple, so no input can exhaust the stack.
// Ownership:  buffers are the caller's. An item that was read is valid until the next read.
// Thread:     pure.
// See:        docs/reference/tuples.md; tests/clients/libraries/tuples.json
#pragma once

#include "dataplane/base/bytes.h"

enum { LC_TUPLE_INTEGER_SIZE_MAX = 255, LC_TUPLE_UUID_SIZE = 16 };

enum lc_tuple_type {
    LC_TUPLE_NULL,
    LC_TUPLE_BYTES,
    LC_TUPLE_STRING,
    LC_TUPLE_OPEN,
    LC_TUPLE_CLOSE,
    LC_TUPLE_INTEGER,
    LC_TUPLE_DOUBLE,
    LC_TUPLE_FALSE,
    LC_TUPLE_TRUE,
    LC_TUPLE_UUID,
};

struct lc_tuple_item {
    enum lc_tuple_type type;
    struct slice bytes;  // BYTES, STRING, UUID; the big-endian magnitude of an INTEGER
    bool negative;       // INTEGER
    double number;       // DOUBLE
};

struct lc_tuple_writer {
    struct buf *out;
    uint32_t depth;  // starts at 0
};

// Appends the item. INVALID_ARGUMENT for a string that is not UTF-8, or an integer or UUID of the
// wrong size. RESOURCE_EXHAUSTED if the buffer is full.
NODISCARD enum status lc__tuple_write(struct lc_tuple_writer *self, struct lc_tuple_item item);

struct lc_tuple_reader {
    struct slice rest;    // starts as the key
    struct buf *scratch;  // must be able to hold the key
    uint32_t depth;       // starts at 0
};

// NOT_FOUND after the last item. CORRUPT if the key is not a tuple.
NODISCARD enum status lc__tuple_read(struct lc_tuple_reader *self, struct lc_tuple_item *out);
