// SPDX-License-Identifier: Apache-2.0
// hex.h - formats bytes as lower-case hexadecimal digits.
// Invariants: the text is NUL-terminated.
// Ownership:  the caller provides the output.
// Thread:     pure.
// See:        dataplane/base/README.md
#pragma once

#include <stddef.h>
#include <stdint.h>

// Writes 2 * size digits and a NUL, and returns `out`.
static inline char *hex_format(const uint8_t *bytes, size_t size, char *out) {
    static const char hex_digits[] = "0123456789abcdef";
    for (size_t i = 0; i < size; i++) {
        out[2 * i] = hex_digits[bytes[i] >> 4];
        out[2 * i + 1] = hex_digits[bytes[i] & 15];
    }
    out[2 * size] = '\0';
    return out;
}
