// SPDX-License-Identifier: Apache-2.0
// stream_rows.h - scans the initial rows of a watch at one snapshot.
// Invariants: it holds one page, charged to RPC_POOL_REPLIES, and fetches the next only when that
//             has been taken. Pages shrink when the pool is short of memory.
// Ownership:  borrows its stream; copies the bounds.
// Thread:     the loop.
// See:        docs/internals/protocols/watch.md; tests/cluster/data/thin_streams_test.py
#pragma once

#include "api/stream/stream_internal.h"

struct stream_rows;

// Chooses a strong snapshot at or above `at_least`. The bounds are full keys. Wakes the stream when
// there are rows, and ends it if the scan fails.
struct stream_rows *stream_rows_open(struct stream *stream, struct slice start, struct slice end,
                                     struct hlc_ts at_least, uint64_t delay_ns);
// NULL is allowed.
void stream_rows_close(struct stream_rows *self);
// Takes the next row, if one is at hand. Its views live until the next call.
bool stream_rows_next(struct stream_rows *self, struct command_row *out);
// Returns the snapshot once all rows have been taken; zero until then.
struct hlc_ts stream_rows_completed_at(const struct stream_rows *self);
// Returns whether the snapshot has left the retention period, so that the scan cannot continue.
bool stream_rows_is_too_old(const struct stream_rows *self);
