// SPDX-License-Identifier: Apache-2.0
// homes_wire.h - the messages between homes: PEER_HOMES.
// Invariants: a page describes itself, so lost, repeated and reordered messages cost only time.
// Ownership:  decoded messages hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "txn/crdt/crdt_vector.h"

// By value on the wire: append only.
enum homes_message_kind {
    HOMES_SUBSCRIBE,  // also acknowledges pages, and keeps the session alive
    HOMES_PAGE,
    HOMES_NEEDS_SCAN,
    HOMES_NO_SESSION,
    HOMES_BORROW,
    HOMES_MESSAGE_KIND_COUNT
};

struct homes_subscribe {
    bool scan;          // after the first page: whether a scan of any home is advancing
    uint64_t received;  // pages
    uint64_t joined;
    struct crdt_vector vector;  // that all of the receiver's spans have reached
    struct slice start;         // the user key at which a scan begins
};

struct homes_page {
    uint64_t number;  // in the session, from 0
    bool scan;
    struct hlc_ts after;  // streamed: it has the keys that changed in (after, at]
    struct hlc_ts at;
    struct slice start;  // scanned: it has all user keys in [start, end), in order
    struct slice end;    // empty = unbounded
    struct slice progress;
    struct slice rows;
    uint32_t row_count;  // decoding finds it
};

struct homes_borrow {
    struct slice key;  // a user key
    int64_t needed;
    int64_t received;
};

struct homes_message {
    enum homes_message_kind kind;
    uint32_t source;  // the keyspace that sends pages or lends
    uint32_t target;
    uint64_t session;
    union {
        struct homes_subscribe subscribe;
        struct homes_page page;
        struct homes_borrow borrow;
    };
};
void homes_message_encode(struct codec_writer *w, const struct homes_message *self);
// Verifies a page's progress and rows too. STATUS_CORRUPT.
NODISCARD enum status homes_message_decode(struct slice encoded, struct homes_message *out);

struct homes_row {
    struct slice key;  // a user key
    struct crdt_vector news;
    struct slice state;
};
void homes_row_encode(struct codec_writer *w, const struct homes_row *self);
// Returns false after the last row, or if the reader has failed.
bool homes_row_next(struct codec_reader *rows, struct homes_row *out);
