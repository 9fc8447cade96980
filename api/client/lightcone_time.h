// SPDX-License-Identifier: Apache-2.0
// lightcone_time.h - liblightcone: timestamps. They are not Unix times: convert a Unix time before
// you pass it as `at`, `after`, `expires_at`, `not_before` or in a condition. Otherwise the call
// fails with INVALID_ARGUMENT.
// Invariants: a timestamp has microseconds since 1970 in its upper 52 bits.
// Ownership:  none.
// Thread:     any.
// See:        docs/how-to/c-library.md
#pragma once

#include "api/client/lightcone.h"

// Never returns 0, which often means "none". Times after the year 2112 give the largest timestamp.
uint64_t lc_timestamp_from_unix_ms(uint64_t unix_ms);
uint64_t lc_timestamp_to_unix_ms(uint64_t timestamp);
