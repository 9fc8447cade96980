// SPDX-License-Identifier: Apache-2.0
// gateway_strict_internal.h - a gateway's state for strict keyspaces.
// Invariants: calls are bounded by `pool`, and the answers that they hold by the row pool.
// Ownership:  the gateway owns everything.
// Thread:     the shard loop.
// See:        txn/gateway/gateway_strict.h
#pragma once

#include "txn/gateway/gateway_strict.h"

#define GATEWAY_ID_STRICT (UINT64_C(1) << 57)  // see gateway_internal.h

struct gateway_strict {
    struct heap timers;
    struct timer sweep;  // forgets deleted keyspaces
    struct gateway_keyspace *keyspaces;
    struct gateway_strict_call *calls;
    struct fair_pool pool;
};

// --- gateway_strict.c ---

// Takes over the call if it needs a floor or publication, and returns whether it did.
bool gateway__strict_start(struct gateway *gateway, struct router_call *call);
void gateway__strict_cancel(struct gateway_strict_call *self);
void gateway__strict_close(struct gateway *gateway);

// --- gateway_tick.c ---

void gateway__ticks_init(struct gateway *self);
void gateway__ticks_close(struct gateway *self);
// Has the keyspace's next request publish the timestamp. Returns false if it is too far ahead.
bool gateway__publish_later(struct gateway *self, uint32_t id, struct hlc_ts timestamp);
// Returns the first shard and its leader, for a tick that is waiting.
struct story_place gateway__tick_place(const struct gateway_tick *tick);
