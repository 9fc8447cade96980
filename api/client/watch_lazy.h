// SPDX-License-Identifier: Apache-2.0
// watch_lazy.h - lets an idle watch of many shards advance rarely, for the CLI's followers.
// Invariants: as for `lazy` in WatchRequest.
// Ownership:  as for other watches.
// Thread:     as for other watches.
// See:        docs/internals/protocols/watch.md; tests/cluster/streams/idle_follower_test.py
#pragma once

#include "api/client/lightcone_stream.h"

enum { LC_WATCH_LAZY = 1 << 28 };  // for lc_watch_open_with

// Returns a number that grows while the watch is idle, but not while it is stalled.
uint64_t lc_watch_idle_at(const struct lc_watch *self);
// Has an idle watch resolve the present. Returns true while lc_watch_next has yet to report that,
// for at most five seconds.
bool lc_watch_refresh(struct lc_watch *self);
