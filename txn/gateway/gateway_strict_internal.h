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
// Takes back a read that left its floor to one leader, but has turned out to need several.
void gateway__strict_take_floor(struct gateway_strict_call *self);
void gateway__strict_cancel(struct gateway_strict_call *self);
void gateway__strict_close(struct gateway *gateway);

// --- gateway_revealed.c ---

// Returns the newest timestamp that the result reveals; zero = none.
struct hlc_ts gateway__revealed(enum command_kind kind, const struct router_result *result);
// Returns the version that has made a commit's read stale; zero = none.
struct hlc_ts gateway__conflict(enum command_kind kind, const struct router_result *result);

// --- gateway_tick.c ---

void gateway__ticks_init(struct gateway *self);
void gateway__ticks_close(struct gateway *self);
// Has the keyspace's next request publish the timestamp. Returns false if it is too far ahead.
bool gateway__publish_later(struct gateway *self, uint32_t id, struct hlc_ts timestamp);
// Also sends that request, if nobody waits for one.
void gateway__publish_soon(struct gateway *self, uint32_t id, struct hlc_ts timestamp);
// Takes the watermark that a leader has reported in its response.
void gateway__note_watermark(struct gateway *self, uint32_t id, const struct router_result *result);
// Writes the detail of an error that the first shard has caused.
void gateway__blame_first_shard(struct shard_id shard, const char *cause,
                                char out[GATEWAY_TEXT_SIZE]);
// Returns the first shard and its leader, for a tick that is waiting.
struct story_place gateway__tick_place(const struct gateway_tick *tick);

// --- gateway_leader_ticks.c ---

// Lets this node's leaders take floors and publish.
void gateway__serve_leaders(struct gateway *self);
void gateway__leave_leaders(struct gateway *self);
