// SPDX-License-Identifier: Apache-2.0
// json_edit.h - changes and compares JSON values as text, so that untouched parts keep their bytes.
// Invariants: all inputs are values that json_scan has validated. Patches, paths and `expected` may
//             have JSON_EDIT_DEPTH_MAX levels, and the other inputs any number.
// Ownership:  results are appended to `out`, which no input may point into. A failure appends
//             nothing. RESOURCE_EXHAUSTED means that the buffer is full.
// Thread:     pure.
// See:        dataplane/codec/README.md
#pragma once

#include "dataplane/codec/json_scan.h"

enum { JSON_EDIT_DEPTH_MAX = 256 };

// Applies a merge patch (RFC 7396). New members go last. A member that is patched loses its
// duplicates. INVALID_ARGUMENT if the patch is too deep.
NODISCARD enum status json_merge_patch(struct buf *out, struct slice target, struct slice patch);

enum json_add_failure {
    JSON_ADD_NOT_NUMBER,  // the field or the amount is not a number
    JSON_ADD_NOT_OBJECT,  // the path runs into an array, or a scalar other than null
    JSON_ADD_OVERFLOW,
    JSON_ADD_INEXACT,  // one is a fraction, and a double would round the other, which is an integer
    JSON_ADD_TOO_DEEP,
};

// Adds to the number at a dotted path, which must be UTF-8. A missing or null field counts as 0,
// and missing or null parents are created. Two integers, however they are spelled, are added
// exactly, and they and their sum must fit in 64 signed bits. Other numbers are added as doubles.
// INVALID_ARGUMENT sets `out_failure`.
NODISCARD enum status json_add(struct buf *out, struct slice target, struct slice path,
                               struct slice amount, enum json_add_failure *out_failure);

// Compares numbers by their exact value, strings by their content, and objects regardless of the
// order of their members. A missing `actual` equals null, but `{}` differs from `{"a":null}`.
bool json_same_value(struct slice actual, struct slice expected);
