// SPDX-License-Identifier: Apache-2.0
// minmax.h - the minimum and maximum of two unsigned integers.
// Invariants: none.
// Ownership:  values.
// Thread:     any.
// See:        dataplane/base/README.md
#pragma once

#include <stdint.h>

static inline uint64_t min_u64(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}
