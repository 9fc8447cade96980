// SPDX-License-Identifier: Apache-2.0
// watch_batch.h - groups the messages of a watch into batches, and encodes their cursors.
// Invariants: a message has a cursor only if every change sent so far is resolved. A batch that
//             spans messages ends at the first such point, so a busy watch still gets cursors.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/watch.md; tests/unit/txn/watch/watch_batch_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/status.h"
#include "dataplane/hlc/hlc.h"

enum { WATCH_CURSOR_SIZE = 13 };

// A cursor is not signed: it allows nothing that `after` does not.
struct watch_cursor {
    uint32_t keyspace;
    struct hlc_ts after;  // not zero
};
struct slice watch_cursor_encode(struct watch_cursor self, uint8_t out[WATCH_CURSOR_SIZE]);
// STATUS_CORRUPT.
NODISCARD enum status watch_cursor_decode(struct slice encoded, struct watch_cursor *out);

// Starts zeroed.
struct watch_batch {
    struct hlc_ts snapshot;  // of the initial rows; the caller sets it
    struct hlc_ts latest;    // of the changes sent
    bool is_open;            // an earlier message began this batch
};

// Returns whether to send a change. The initial rows already include the others.
bool watch_batch_add(struct watch_batch *self, struct hlc_ts version);
// Returns whether a message of `size` bytes should end before the next change. All changes up to
// `taken` have been added; `resolved` is lower than that during an atomic restore.
bool watch_batch_should_end(const struct watch_batch *self, struct hlc_ts resolved,
                            struct hlc_ts taken, size_t size);
// Ends a message. Returns whether it completes a batch.
bool watch_batch_end_message(struct watch_batch *self, struct hlc_ts resolved);
