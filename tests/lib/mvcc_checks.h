// SPDX-License-Identifier: Apache-2.0
// mvcc_checks.h - inspects stored versions, without the code that walks them for readers.
#pragma once

#include "storage/engine/engine.h"

// Compares every cached span with the store. Returns what is wrong, or NULL.
const char *mvcc_spans_violation(struct engine *cache);
// Hashes all versions in [start, end). An empty end is unbounded. STATUS_CORRUPT, STATUS_IO.
NODISCARD enum status mvcc_digest(struct engine *engine, struct slice start, struct slice end,
                                  uint64_t *out_digest);
