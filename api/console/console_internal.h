// SPDX-License-Identifier: Apache-2.0
// console_internal.h - the files of the page, which the build puts into the program.
// Invariants: the table ends with a NULL name.
// Ownership:  constants.
// Thread:     any.
// See:        api/console/BUILD
#pragma once

#include <stddef.h>
#include <stdint.h>

struct console__file {
    const char *name;
    size_t size;
    const uint8_t *data;
};

extern const struct console__file console__files[];
