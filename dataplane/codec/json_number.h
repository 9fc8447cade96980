// SPDX-License-Identifier: Apache-2.0
// json_number.h - converts, compares and prints JSON numbers.
// Invariants: every `number` is the text of a valid JSON number, of any length. No result depends
//             on the locale.
// Thread:     pure.
// See:        dataplane/codec/README.md
#pragma once

#include "dataplane/base/bytes.h"

enum { JSON_NUMBER_TEXT_SIZE = 32 };

// Whether the exact value is an integer, however it is spelled: 100, 100.0 or 1e2.
bool json_number_is_integer(struct slice number);
// Returns false unless the exact value is an integer that fits.
bool json_number_to_int64(struct slice number, int64_t *out);
// Returns the nearest double, which is infinite beyond their range.
double json_number_to_double(struct slice number);
// Compares exact values.
bool json_number_equal(struct slice a, struct slice b);
// Prints the fewest digits that read back as this finite double. The result points into `text`.
struct slice json_number_print(double value, char text[JSON_NUMBER_TEXT_SIZE]);
// Whether `value`, the number's nearest double, prints as the same number again.
bool json_number_survives(struct slice number, double value);
