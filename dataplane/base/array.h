// SPDX-License-Identifier: Apache-2.0
// array.h - growth and binary search for arrays of any element type.
// Invariants: the macros evaluate their arguments more than once.
// Ownership:  the caller frees a grown array with mem_free.
// Thread:     confined to the owner of the array.
// See:        tests/unit/dataplane/base/array_test.c
#pragma once

#include "dataplane/base/mem.h"

// Makes room for one more element. A full array doubles; an unallocated one gets `initial` slots.
#define ARRAY_RESERVE(items, count, capacity, initial)                               \
    do {                                                                             \
        if ((count) == (capacity)) {                                                 \
            (capacity) = (capacity) == 0 ? (initial) : 2 * (capacity);               \
            (items) = mem_realloc(items, (capacity) * sizeof(__typeof__(*(items)))); \
        }                                                                            \
    } while (0)

// Sets `at` to the first index for which `is_before`, an expression of `at`, is false, or to
// `count` if there is none. The elements for which it is true must come first.
#define ARRAY_LOWER_BOUND(at, count, is_before)               \
    do {                                                      \
        __typeof__(at) low_ = 0;                              \
        for (__typeof__(at) high_ = (count); low_ < high_;) { \
            (at) = low_ + (high_ - low_) / 2;                 \
            if (is_before) {                                  \
                low_ = (at) + 1;                              \
            } else {                                          \
                high_ = (at);                                 \
            }                                                 \
        }                                                     \
        (at) = low_;                                          \
    } while (0)
