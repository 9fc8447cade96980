// SPDX-License-Identifier: Apache-2.0
// lightcone_tuple.h - liblightcone: tuple keys of strings, bytes and integers. They sort element by
// element, and have the same encoding in all clients.
// Invariants: after an error, a tuple does not change.
// Ownership:  tuples and elements hold their own bytes.
// Thread:     any.
// See:        docs/reference/tuples.md
#pragma once

#include "api/client/lightcone.h"

enum { LC_TUPLE_SIZE_MAX = 4096 };

// Starts zeroed.
struct lc_tuple {
    enum status status;
    size_t size;
    uint8_t data[LC_TUPLE_SIZE_MAX];
};
void lc_tuple_add_string(struct lc_tuple *self, struct slice text);
void lc_tuple_add_bytes(struct lc_tuple *self, struct slice bytes);
void lc_tuple_add_integer(struct lc_tuple *self, int64_t number);
// Gets the key, which points into the tuple. INVALID_ARGUMENT: a string was not UTF-8.
// RESOURCE_EXHAUSTED: the key is too long.
NODISCARD enum status lc_tuple_key(const struct lc_tuple *self, struct slice *out_key);

enum lc_element_type { LC_ELEMENT_STRING = 1, LC_ELEMENT_BYTES, LC_ELEMENT_INTEGER };
struct lc_element {
    enum lc_element_type type;
    int64_t integer;
    size_t size;
    char data[LC_TUPLE_SIZE_MAX];  // a string or bytes, followed by a NUL
};
// Gets a key's element, counted from 0. NOT_FOUND: there are fewer. CORRUPT: the key is not a
// tuple. NOT_SUPPORTED: the element has another type, or does not fit.
NODISCARD enum status lc_tuple_get(struct slice key, uint32_t index, struct lc_element *out);
