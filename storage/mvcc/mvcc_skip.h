// SPDX-License-Identifier: Apache-2.0
// mvcc_skip.h - lets mvcc_scan and mvcc_above jump over dead rows, with a span cache.
// Invariants: the cache changes the cost of a walk, and not its result. A row that was written
//             after the reader's last refresh may appear in its old or its new state.
// Ownership:  the reader borrows the cache.
// Thread:     that of the reader.
// See:        storage/spans/README.md; tests/unit/storage/mvcc/mvcc_skip_test.c
#pragma once

#include "storage/mvcc/mvcc.h"
#include "storage/spans/spans.h"

// Makes a new reader use and fill the cache of its store, in ranges that have an end.
void mvcc_reader_use_spans(struct mvcc_reader *self, struct engine *cache);
// Compares every cached span with the store. Returns what is wrong, or NULL.
const char *mvcc_spans_violation(struct engine *cache);
