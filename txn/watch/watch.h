// SPDX-License-Identifier: Apache-2.0
// watch.h - the changes of a range at a gateway, over all its shards, in the order of their
// commits.
// Invariants: each version above the start comes once; a shard is asked again when its page has
//             been taken. In a strict keyspace, only published changes can be taken.
// Ownership:  the table owns its watches until they are closed.
// Thread:     the shard loop.
// See:        txn/watch/README.md; docs/internals/protocols/watch.md
#pragma once

#include "dataplane/base/fair_pool.h"
#include "txn/command/command_watch.h"
#include "txn/router/router.h"

struct gateway;
struct watch;

// The watches of a node.
struct watches {
    struct node_id self;
    const struct env *env;  // sends to this node too
    struct heap *timers;    // fired between the turns of the replicas
    struct hlc_clock *hlc;
    struct router *router;
    const struct shard_map *map;
    // Bytes of pages; the caller sets the capacities. `urgent` takes only the page that a watch
    // needs next, so it always drains.
    struct fair_pool prefetched;
    struct fair_pool urgent;
    struct gateway *gateway;  // for strict keyspaces
    // Private; zero at first.
    struct watch_feed *feeds;
};
// Closes all, before the router ends.
void watches_deinit(struct watches *self);
// Takes a PEER_CHANGES. STATUS_CORRUPT.
NODISCARD enum status watches_on_page(struct watches *self, struct node_id from, struct slice body);

struct watch_config {
    struct slice start;  // bounds in one keyspace, copied
    struct slice end;
    struct hlc_ts after;  // zero = now
    bool old_values;
    uint64_t interval_ns;  // idle shards are resolved so often
    // Tells that there may be changes to take, or more is resolved. Must not call the watch.
    void (*wake)(void *ctx);
    void *ctx;
    bool expirations;
    bool progress;   // includes the changes of a home's progress key
    uint64_t owner;  // in the pools
    // Fetches from leaders, which answer without delay. The changes of one timestamp come in
    // key order.
    bool on_demand;
    bool oldest;  // raises a nonzero `after` as far as a shard requires, but only at the start
    bool lazy;    // lengthens the interval with the number of shards
};
struct watch *watch_open(struct watches *table, const struct watch_config *config);
void watch_close(struct watch *self);
// Returns the timestamp behind which the changes begin. Of a watch from now it is zero until all
// later commits lie above. With `oldest`, it is zero until all shards have accepted it.
struct hlc_ts watch_origin(const struct watch *self);
// Returns how much space the consumer should have before it calls watch_next. That is 0 for an
// urgent change, which it has already accepted.
size_t watch_pending_size(const struct watch *self);
// Whether the next change is an urgent one. Other watches may wait until the consumer takes it.
bool watch_has_urgent(const struct watch *self);
// Takes the next change, if none can come before it. Views live until the timers fire.
bool watch_next(struct watch *self, struct command_change *out);
// Returns the timestamp up to which all changes have been taken; zero without an origin.
struct hlc_ts watch_resolved(const struct watch *self);
// Returns this node's clock if only a lengthened interval holds `resolved` back, or else zero.
struct hlc_ts watch_idle_at(const struct watch *self);
// Has all shards close a timestamp, which must be published if the keyspace is strict.
void watch_demand(struct watch *self, struct hlc_ts timestamp);
// Returns the interval of the first known restore that ends after the origin, or zeros. It is known
// before the watch passes its start. It ends at HLC_MAX if the restore was still running then.
struct command_gap watch_first_restore(const struct watch *self);
// Returns watch_resolved or, if that may lie within a restore, a timestamp before the restore. The
// result can decrease while shards are being fenced or reopened; earlier results stay valid.
struct hlc_ts watch_snapshot(const struct watch *self);
// Tells whether changes that it has yet to take may be gone: it cannot go on.
bool watch_is_too_old(const struct watch *self);
// Tells whether some shard has given nothing of use for seconds: another gateway may do better.
bool watch_is_stalled(const struct watch *self);
