// SPDX-License-Identifier: Apache-2.0
// plural.h - the ending of a counted noun in a message: "1 voter", "3 voters".
// Invariants: none.
// Ownership:  the result is static.
// Thread:     any.
// See:        dataplane/base/README.md
#pragma once

#include <stdint.h>

static inline const char *plural(uint64_t count) {
    return count == 1 ? "" : "s";
}
