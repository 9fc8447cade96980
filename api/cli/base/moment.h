// SPDX-License-Identifier: Apache-2.0
// moment.h - reads a point in time as people have it, and refuses what it cannot place.
// Invariants: no time zone is assumed; a timestamp of the system stays as it is.
// Ownership:  none.
// Thread:     pure.
// See:        docs/how-to/use-the-cli.md "Times"; tests/unit/api/cli/moment_test.c
#pragma once

#include "dataplane/base/err.h"

#include <stdint.h>

// Sets *out to a timestamp. now_us is what "-5m" counts from. INVALID_ARGUMENT says what is
// missing.
NODISCARD enum status moment_parse(const char *text, uint64_t now_us, uint64_t *out,
                                   struct err *err);
// Returns a warning if moment_parse may read the time differently than it was meant, or NULL.
const char *moment_doubt(const char *text);
