// SPDX-License-Identifier: Apache-2.0
// etcd_cursor.h - a position in the events of a range, with a queue of the events that follow it.
// Invariants: events come once, ordered by timestamp and key, and are published. The queue is only
//             a cache: it is dropped if its consumer is slow, and fetched again.
// Ownership:  the caller owns the struct, which must not move. Events last until the caller
//             consumes them, or returns to the loop.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_store.h"

// A batch exceeds this only to keep an event whole or, without fragments, a revision.
enum { ETCD_BATCH_SIZE = 1 << 20 };

// Shared by all the queues that hold it.
struct etcd_event {
    uint32_t refs;
    size_t size;          // in memory, which is more than in a message
    struct etcd_row now;  // a deletion is not found, but has a key, ts and mod_revision
    struct etcd_row old;
    uint8_t data[];
};

struct etcd_cursor_options {
    bool skips_puts;
    bool skips_deletions;
    bool old_values;
    bool fragments;  // a batch may end inside a large revision
    // Reports that a batch, progress or the end may be there. Must not call a cursor.
    void (*wake)(void *ctx);
    void *ctx;
};

struct etcd_cursor {
    struct etcd_cursor_options options;  // the caller's, until it starts
    // Read-only.
    struct bytes *start;
    struct bytes *end;
    struct etcd_event **events;
    uint32_t count;
    // Nonzero once it has ended because events are missing: the revision to start again from.
    int64_t compact_revision;
    bool is_oversized;  // it has ended at a revision that does not fit in memory
    // Private.
    struct etcd_watches *hub;
    struct etcd_source *source;  // NULL = detached
    uint32_t keyspace;
    uint64_t owner;
    struct hlc_ts after;      // with after_key: the position up to which events are consumed
    struct bytes *after_key;  // NULL = the whole timestamp
    uint32_t capacity;
    size_t size;            // of the queue
    size_t revision_size;   // of its newest revision
    uint64_t offered_ns;    // since when a batch has waited for the consumer; 0 = none does
    struct hlc_ts awaited;  // it is in the source's `waiting` list until this is resolved
    struct etcd_cursor *prev;
    struct etcd_cursor *next;
};

// The first `count` events of a queue.
struct etcd_batch {
    uint32_t count;
    size_t size;
    bool is_fragment;  // more events of its last revision follow
};

// Takes full keys of clients; an empty `end` means `start` alone. The range may be empty. Returns
// false if the owner has too many cursors, but initializes the cursor either way.
bool etcd_cursor_init(struct etcd_cursor *self, struct etcd *etcd, uint64_t owner,
                      struct slice start, struct slice end);
void etcd_cursor_deinit(struct etcd_cursor *self);
// Sets the position, which may be in the future.
void etcd_cursor_start(struct etcd_cursor *self, struct hlc_ts after);
// Makes sure that the queue is being filled. Call it after each wake, once there is room for
// events. Returns false if too many cursors are catching up: call it again later.
bool etcd_cursor_attach(struct etcd_cursor *self);
// Returns the next batch of events at or below `limit`, which may be empty.
struct etcd_batch etcd_cursor_peek(const struct etcd_cursor *self, struct hlc_ts limit);
void etcd_cursor_consume(struct etcd_cursor *self, struct etcd_batch batch);
// Returns the timestamp up to which all events are consumed.
struct hlc_ts etcd_cursor_resolved(const struct etcd_cursor *self);
// Wakes the cursor once it has all events up to a published timestamp.
void etcd_cursor_demand(struct etcd_cursor *self, struct hlc_ts timestamp);
// Whether a shard that it needs has been unavailable for seconds.
bool etcd_cursor_is_stalled(const struct etcd_cursor *self);
