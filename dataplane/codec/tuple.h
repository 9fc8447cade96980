// SPDX-License-Identifier: Apache-2.0
// tuple.h - order-preserving tuple keys, in the encoding of FoundationDB's tuple layer.
// Invariants: writes the same bytes as the other clients. A tuple is a flat sequence of items, with
//             OPEN and CLOSE around each nested tuple, so no input can exhaust the stack.
// Ownership:  buffers are the caller's. An item that was read is valid until the next read.
// Thread:     pure.
// See:        docs/reference/tuples.md; tests/clients/libraries/tuples.json
#pragma once

#include "dataplane/base/bytes.h"

enum { TUPLE_INTEGER_SIZE_MAX = 255, TUPLE_UUID_SIZE = 16 };

enum { TUPLE_CODE_STRING = 0x02 };  // the first byte of a packed string

// Returns the size of the packed string that the bytes begin with; 0 if there is none. It does not
// check for UTF-8.
size_t tuple_string_size(struct slice bytes);

enum tuple_type {
    TUPLE_NULL,
    TUPLE_BYTES,
    TUPLE_STRING,
    TUPLE_OPEN,
    TUPLE_CLOSE,
    TUPLE_INTEGER,
    TUPLE_DOUBLE,
    TUPLE_FALSE,
    TUPLE_TRUE,
    TUPLE_UUID,
};

struct tuple_item {
    enum tuple_type type;
    struct slice bytes;  // BYTES, STRING, UUID; the big-endian magnitude of an INTEGER
    bool negative;       // INTEGER
    double number;       // DOUBLE
};

struct tuple_writer {
    struct buf *out;
    uint32_t depth;  // starts at 0
};

// Appends the item. INVALID_ARGUMENT for a string that is not UTF-8, or an integer or UUID of the
// wrong size. RESOURCE_EXHAUSTED if the buffer is full.
NODISCARD enum status tuple_write(struct tuple_writer *self, struct tuple_item item);
NODISCARD enum status tuple_write_int64(struct tuple_writer *self, int64_t number);

struct tuple_reader {
    struct slice rest;    // starts as the key
    struct buf *scratch;  // must be able to hold the key
    uint32_t depth;       // starts at 0
};

// NOT_FOUND after the last item. CORRUPT if the key is not a tuple.
NODISCARD enum status tuple_read(struct tuple_reader *self, struct tuple_item *out);
// Returns false unless the item is an integer that fits.
bool tuple_item_to_int64(struct tuple_item item, int64_t *out);
