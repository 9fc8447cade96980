// SPDX-License-Identifier: Apache-2.0
// collection_value.h - converts the JSON value of an indexed field by the field's declared type.
// Invariants: in format 1, a value packs to the same bytes as in the clients of release 0.5.
// Thread:     pure.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "dataplane/base/bytes.h"

enum collection_type {
    COLLECTION_TYPE_STRING,
    COLLECTION_TYPE_INTEGER,  // within ±(2^53 - 1), after rounding to a double
    COLLECTION_TYPE_INT64,    // exact
    COLLECTION_TYPE_NUMBER,
    COLLECTION_TYPE_BOOLEAN,
    COLLECTION_TYPE_TIME,
    COLLECTION_TYPE_COUNT,
};

// Parses a name such as "time" or "string[]". Returns false if it is unknown.
bool collection_type_parse(struct slice name, enum collection_type *out_type, bool *out_is_array);
const char *collection_type_name(enum collection_type type, bool is_array);

enum collection_fit {
    COLLECTION_FIT_EXACT,
    COLLECTION_FIT_LOOSE_TIME,  // valid, in a spelling that the clients of release 0.5 refuse
    COLLECTION_FIT_ROUNDED,     // a NUMBER beyond ±(2^53 - 1) that does not survive as a double
    COLLECTION_FIT_NONE,        // another type, or out of range
};

struct collection_value {
    enum collection_type type;
    bool is_null;
    int64_t integer;    // INTEGER and INT64; BOOLEAN as 0 or 1; TIME as microseconds since 1970
    double number;      // NUMBER, never -0
    struct slice text;  // STRING: the decoded content
};

// Converts a validated JSON value (see json_scan.h). A missing one is null. Sets `out` unless the
// result is NONE. The text points into `json`, or if it has escapes into `scratch`, which is reset
// first and must be able to hold `json`.
enum collection_fit collection_value_convert(enum collection_type type, struct slice json,
                                             struct buf *scratch, struct collection_value *out);

// Parses a time without quotes, in the years 1 to 9999, and rounds it down to a microsecond. EXACT
// is 2026-01-02T03:04:05[.123456789] with Z or ±01:00. LOOSE_TIME has a space or "t" for the "T",
// "z", an offset such as +01 or +0100, a space before the zone, no seconds, or more digits.
enum collection_fit collection_time_parse(struct slice text, int64_t *out_us);

// Appends the value as a tuple element. RESOURCE_EXHAUSTED if the buffer is full.
NODISCARD enum status collection_value_pack(struct buf *out, const struct collection_value *value);
