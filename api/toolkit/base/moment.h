// SPDX-License-Identifier: Apache-2.0
// moment.h - reads a point in time as people have it, and refuses what it cannot place.
// Invariants: no time zone is assumed; a timestamp of the system stays as it is.
// Ownership:  none.
// Thread:     pure.
// See:        docs/how-to/use-the-cli.md "Times"; tests/unit/api/toolkit/moment_test.c
#pragma once

#include "dataplane/base/err.h"

#include <stdint.h>

// Sets *out to a timestamp. now_us is what "-5m" counts from. INVALID_ARGUMENT says what is
// missing or ambiguous.
NODISCARD enum status moment_parse(const char *text, uint64_t now_us, uint64_t *out,
                                   struct err *err);
// Refuses text that can mean two different times, as moment_parse does.
NODISCARD enum status moment_check_ambiguity(const char *text, struct err *err);
