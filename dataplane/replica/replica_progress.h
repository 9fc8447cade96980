// SPDX-License-Identifier: Apache-2.0
// replica_progress.h - lets reads and watches wait for a replica without polling it. A replica
// makes progress when it applies entries or raises its closed timestamp.
// Invariants: one request causes at most one call. A replica that is closed first causes none, so
//             whoever waits also needs a timer.
// Ownership:  the table borrows each listener's context until it is replaced.
// Thread:     the shard loop.
// See:        docs/internals/protocols/follower-reads.md
#pragma once

#include "dataplane/replica/replica_table.h"

enum replica_listener { REPLICA_LISTENER_READS, REPLICA_LISTENER_WATCHES, REPLICA_LISTENER_COUNT };

// Runs in the middle of a turn, before applied entries are visible. It must only schedule work.
typedef void (*replica_progress_fn)(void *ctx, struct shard_id shard);

// A NULL function removes the listener.
void replica_table_listen(struct replica_table *self, enum replica_listener listener,
                          replica_progress_fn on_progress, void *ctx);
// Has the listener called at the replica's next progress.
void replica_await_progress(struct replica *self, enum replica_listener listener);
// Has a leader close what it can. If that exceeds `shared`, it sends its closed timestamp and
// commit index to the followers now, instead of at the next heartbeat. Returns the timestamp.
struct hlc_ts replica_share_progress(struct replica *self, struct hlc_ts shared);
