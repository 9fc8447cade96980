// SPDX-License-Identifier: Apache-2.0
// gateway_strict.h - floors and publication in strict keyspaces. The leader of the first shard
// keeps the watermark: the highest published timestamp. gateway_start uses it on its own; these
// functions are for callers that choose snapshots or deliver commits themselves.
// Invariants: a floor comes from a request that was sent after gateway_floor was called, so it is
//             at least every timestamp that was published before. The known watermark never
//             decreases.
// Ownership:  the caller owns a gateway_tick, which must not move while it waits.
// Thread:     the shard loop; any function may be called from any callback.
// See:        docs/internals/protocols/strict-keyspaces.md
#pragma once

#include "dataplane/base/timers.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/gateway/gateway.h"

// One wait for the first shard. All waits of a turn share one request. Zero it before first use.
struct gateway_tick {
    uint32_t keyspace;
    bool read_index;       // a floor is confirmed by a quorum instead of the lease
    bool privileged;       // as in router_call
    uint64_t deadline_ns;  // monotonic; UINT64_MAX = none
    // Never called before the starting function returns. It may start calls, and reuse or free the
    // tick. With STATUS_OK, `mark` is set. Otherwise the result's detail names the first shard. A
    // node that stops reports CANCELLED, after which the tick must not be restarted.
    void (*done)(struct gateway_tick *self, const struct router_result *result);
    void *ctx;
    struct hlc_ts mark;  // not zero, and not above this node's clock
    // Private.
    struct gateway_ticker *ticker;  // NULL = not waiting
    struct gateway_tick *prev;
    struct gateway_tick *next;
    struct timer timer;
    uint64_t sequence;         // of the first request that counts
    struct hlc_ts ahead;       // to publish, but too far ahead of this node's clock; 0 = none
    uint64_t parked_until_ns;  // 0 = not parked
    bool is_floor;
};

// Takes a floor: the keyspace's current watermark, below which a call that begins now must not be
// ordered. It is at most half the retention period old, and not before the end of a restore.
void gateway_floor(struct gateway *self, struct gateway_tick *tick);
// Raises the watermark to `timestamp`, retrying until the deadline. It always asks the first shard,
// so check gateway_mark first. The resulting watermark is also a floor.
void gateway_publish(struct gateway *self, struct gateway_tick *tick, struct hlc_ts timestamp);
// Ends the wait without calling `done`. Does nothing if the tick is not waiting.
void gateway_tick_cancel(struct gateway_tick *tick);
// Returns the highest watermark that this gateway has seen, or zero. It may be too old for a new
// read, which needs gateway_floor.
struct hlc_ts gateway_mark(const struct gateway *self, uint32_t keyspace);

static inline bool gateway_tick_is_waiting(const struct gateway_tick *tick) {
    return tick->ticker != NULL;
}
