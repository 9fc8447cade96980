// SPDX-License-Identifier: Apache-2.0
// watch_internal.h - a watch and its feeds, one for each shard.
// Invariants: a feed's key in `order` is the smallest timestamp that its next change can have.
// Ownership:  a watch owns its feeds.
// Thread:     the shard loop.
// See:        txn/watch/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_strict.h"
#include "txn/watch/watch.h"

struct watch_feed {
    struct heap_node order;  // first
    uint64_t id;
    struct watch *watch;
    struct watch_feed *next;
    struct bytes *start;
    struct bytes *end;
    struct hlc_ts after;  // with after_key: the place at which the latest page ends
    struct bytes *after_key;
    struct bytes *page;
    struct codec_reader rows;
    struct command_change head;
    bool has_head;
    // Memory.
    struct fair_pool *pool;  // that is charged for the page, or for the next one; NULL = none
    size_t charged;
    size_t dropped_size;  // of the first change of a page that did not fit; 0 = none
    struct hlc_ts floor;  // the timestamp of the latest such change
    // Asking.
    struct node_id node;
    uint64_t number;            // of the latest request
    uint64_t first_number;      // the first that asked from this place
    struct hlc_ts need;         // that it has named
    uint64_t ask_ns;            // when the next request is due
    uint64_t good_ns;           // of the latest answer that was of use
    uint64_t chosen_ns;         // of the node
    uint64_t leader_term;       // of the leader that it chose last
    bool refused;               // by the node
    bool too_old;               // its place lies below the shard's frontier
    bool scanning;              // the node has closed more than its place, but has to scan first
    uint64_t standby_ns;        // when the other replicas are next asked to stand by
    struct hlc_ts next_expiry;  // from the latest page
    struct command_gap gap;     // from the latest page of a replica that was not behind
    struct router_call renewal;
    uint64_t renew_ns;   // none begins earlier; UINT64_MAX = one is under way
    struct timer timer;  // for what concerns no other feed; the watch's timer visits them all
    struct table_handle hh;
};

struct watch_strict {
    uint32_t keyspace;          // 0 = it is not strict
    struct hlc_ts published;    // later changes must wait
    struct hlc_ts floor;        // for the origin; zero = none yet
    uint64_t waiting_since_ns;  // for the first shard; 0 = not waiting
    uint64_t retry_ns;
    struct gateway_tick tick;
};

struct watch {
    struct watches *table;
    struct watch_config config;
    struct watch_feed *feeds;
    struct heap order;
    struct watch_feed *urgent;  // the feed that is charged to that pool, or NULL
    size_t size;                // of its pages
    // Whether the consumer has asked for a change since it was offered an urgent one.
    enum { WATCH_NOT_OFFERED, WATCH_OFFERED, WATCH_ACCEPTED } offer;
    // WATCH_NOTING: the replicas begin their notes; WATCH_CLOSING: they close the origin.
    // WATCH_SEEKING, instead of both: they check that they retain it.
    enum { WATCH_NOTING, WATCH_CLOSING, WATCH_SEEKING, WATCH_OPEN } phase;
    struct hlc_ts origin;
    bool was_too_old;        // some feed, which may have moved since
    struct hlc_ts retained;  // the highest start that a replica has required
    struct hlc_ts readable;  // WATCH_CLOSING: the origin, or the start of a restore that spans it
    struct hlc_ts need;      // all shards are to close this
    struct hlc_ts latest;    // the part of `need` that comes from pages and demands
    struct hlc_ts clock;     // this node's, at the last timer
    uint64_t tick_ns;        // when that is raised to the present
    bool is_slowed;          // `lazy` has postponed that
    uint64_t retry_ns;       // no origin is chosen earlier
    struct timer timer;
    struct buf message;
    struct command_gap first_restore;
    struct watch_strict strict;
};

// watch.c
// Returns the feed whose change has to come next.
struct watch_feed *watch__first_feed(const struct watch *self);

// watch_strict.c
void watch__strict_init(struct watch *self, struct slice start);
// Returns a floor, or zero while it waits for one. The watch's timer fires when the wait ends.
struct hlc_ts watch__take_floor(struct watch *self, struct hlc_ts at_least);
// Raises `published` toward `latest`.
void watch__publish(struct watch *self);

// watch_feed.c
struct watch_feed *watch__feed_create(struct watch *watch, struct slice start, struct slice end,
                                      struct command_place after);
void watch__feed_destroy(struct watch_feed *feed);
// Sets the place from which the feed asks.
void watch__feed_move(struct watch_feed *feed, struct command_place after);
// Goes to the page's next change.
void watch__feed_step(struct watch_feed *feed);
// Asks and renews as far as that is due, and sets a timer.
void watch__feed_tend(struct watch_feed *feed, uint64_t now_ns);
