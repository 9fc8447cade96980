// SPDX-License-Identifier: Apache-2.0
// etcd_source.h - an engine watch that fills the queues of the cursors attached to it.
// Invariants: a source covers the ranges of its cursors. Each of them has consumed or queued all
//             its events up to the source's `resolved`.
// Ownership:  the hub owns its sources, and exists as long as any cursor does.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_cursor.h"
#include "txn/gateway/gateway_strict.h"
#include "txn/watch/watch.h"

struct etcd_source {
    struct etcd_watches *hub;
    struct bytes *start;
    struct bytes *end;
    uint32_t keyspace;
    struct watch *watch;           // NULL while it waits for a restore to end
    struct timer pause;            // it does no work while this is set
    struct hlc_ts taken;           // the timestamp of its last change, or its origin
    struct hlc_ts resolved;        // published
    struct hlc_ts goal;            // it has caught up once this is resolved
    bool is_live;                  // it has caught up, so others may hand their cursors to it
    struct etcd_cursor **cursors;  // sorted by start
    uint32_t count;
    uint32_t capacity;
    struct slice *block_ends;  // the highest end in each block of cursors
    bool has_block_ends;
    struct etcd_cursor *waiting;
    struct timer timer;
    struct etcd_source *prev;
    struct etcd_source *next;
};

// The hub: what the cursors of a node share.
struct etcd_watches {
    struct etcd *etcd;
    struct fair_pool cursors;  // bytes, without their queues
    struct etcd_source *sources;
    uint32_t source_count;
    uint32_t live_count;
    size_t queued_size;
    // While the queues are full, only this source takes changes, up to that timestamp.
    struct etcd_source *favored;
    struct hlc_ts favored_until;
    struct timer sweep;
    struct gateway_tick floor;
};

static inline bool etcd__queues_are_full(const struct etcd_watches *hub) {
    return hub->queued_size >= hub->etcd->config.watches->urgent.capacity;
}

// etcd_hub.c
struct etcd_watches *etcd__hub_acquire(struct etcd *etcd);
// Frees the hub if it has no cursors.
void etcd__hub_release(struct etcd_watches *hub);
// Returns the highest known mark.
struct hlc_ts etcd__hub_mark(const struct etcd_watches *hub, uint32_t keyspace);
// Returns a source that has all of the cursor's events still ahead, or NULL if there are too many.
struct etcd_source *etcd__hub_source_for(const struct etcd_cursor *cursor);
// Takes a source that has caught up. Makes it live, or tries to move its cursors to a live one.
void etcd__hub_share(struct etcd_source *source);

// etcd_source.c
struct etcd_source *etcd__source_create(struct etcd_watches *hub, struct slice start,
                                        struct slice end, struct hlc_ts after);
void etcd__source_destroy(struct etcd_source *self);
void etcd__source_wake(void *source);
void etcd__source_set_live(struct etcd_source *self, bool is_live);
void etcd__source_add(struct etcd_source *self, struct etcd_cursor *cursor);
void etcd__source_remove(struct etcd_source *self, struct etcd_cursor *cursor);
// Wakes the cursor at each step, until its `awaited` is resolved.
void etcd__source_await(struct etcd_source *self, struct etcd_cursor *cursor);

// etcd_cursor.c
// Queues the change if the cursor wants it, which may detach this cursor. `shared` caches the
// change's events without and with the old value; release them with etcd__event_unref.
void etcd__cursor_offer(struct etcd_cursor *self, const struct command_change *change,
                        struct etcd_event *shared[2]);
void etcd__event_unref(struct etcd_watches *hub, struct etcd_event *event);
bool etcd__cursor_has_batch(const struct etcd_cursor *self);
// Leaves the source, but keeps the queue.
void etcd__cursor_leave(struct etcd_cursor *self);
// Leaves the source, drops the queue, and wakes the consumer.
void etcd__cursor_detach(struct etcd_cursor *self);
// Detaches it for good. A new cursor can start after `timestamp`.
void etcd__cursor_end(struct etcd_cursor *self, struct hlc_ts timestamp);
