// SPDX-License-Identifier: Apache-2.0
// units.h - parses and formats durations ("1h30m", "1.5s") and sizes ("64MiB", "10MB").
// Invariants: parsing never rounds; units_parse reads what units_format writes as the same value.
// Ownership:  text is written into the caller's array.
// Thread:     pure, any thread.
// See:        dataplane/base/README.md; tests/unit/dataplane/base/units_test.c
#pragma once

#include "dataplane/base/err.h"

#include <stdbool.h>
#include <stdint.h>

enum { UNITS_TEXT_SIZE = 32 };

// The unit in which the program stores a value.
enum units_unit {
    UNITS_NONE,  // marks a plain count in a table; only units_format accepts it
    UNITS_US,
    UNITS_MS,
    UNITS_SECONDS,
    UNITS_MINUTES,
    UNITS_HOURS,
    UNITS_DAYS,
    UNITS_BYTES,
    UNITS_KIB,
    UNITS_MIB,
    UNITS_GIB,
    UNITS_TIB,
};

struct units_range {
    enum units_unit unit;  // of min, max, the result, and a number typed without a unit
    uint64_t min;
    uint64_t max;
    bool needs_unit;  // reject a number without a unit
};

// Durations take us, ms, s, m, h and d, and may have several parts. Sizes take B, KiB, MiB, GiB and
// TiB (powers of 1024), or kB, KB, MB, GB, TB, k, M and G (powers of 1000).
// INVALID_ARGUMENT if the text is malformed, out of range or not a whole number of range.unit. The
// message quotes the text and gives the range and valid forms; the caller prefixes a name.
NODISCARD enum status units_parse(const char *text, struct units_range range, uint64_t *out,
                                  struct err *err);

// Formats a configured value exactly, in the largest unit that divides it: "90s", "4h", "64MiB".
char *units_format(uint64_t value, enum units_unit unit, char out[UNITS_TEXT_SIZE]);
// Formats a measured duration, rounded: "950 ns", "4.56 ms", "2 min 05 s", "3 h 20 min", "7 d 0 h".
char *units_format_duration(uint64_t ns, char out[UNITS_TEXT_SIZE]);
// Formats a measured size, rounded: "512 B", "3.4 MiB".
char *units_format_size(uint64_t size, char out[UNITS_TEXT_SIZE]);
// Returns the unit that a setting's name ends in (_ms, _mb or _bytes), or UNITS_NONE.
enum units_unit units_of_setting(const char *name);
// Returns the plural name of the unit: "milliseconds", "MiB".
const char *units_name(enum units_unit unit);
