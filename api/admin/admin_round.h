// SPDX-License-Identifier: Apache-2.0
// admin_round.h - asks many shards at once, so that their round trips do not add up.
// Invariants: a call has at most ADMIN_ROUND_MAX requests in flight. A round ends only after all of
//             its requests have, so the call may end then.
// Ownership:  everything lives in the call's arena.
// Thread:     the shard loop.
// See:        api/admin/README.md; tests/cluster/streams/many_shards_test.py
#pragma once

#include "api/admin/admin_internal.h"
#include "txn/gateway/gateway_rate.h"

enum { ADMIN_ROUND_MAX = 64 };

// --- Rounds

struct admin_request {
    struct router_call router;  // first
    // Private.
    struct admin_round *round;
    struct bytes *payload;
};

struct admin_round {
    struct admin_call *call;
    // Either may run before the function that causes it returns.
    void (*on_answer)(struct admin_round *self, struct admin_request *request,
                      const struct router_result *result);
    void (*on_end)(struct admin_round *self);
    // Read-only: the status, detail and retry time of the first admin__round_fail.
    struct router_result failure;
    // Private.
    enum gateway_rate_mode rate_mode;
    uint32_t waiting;
    char detail[ERR_MESSAGE_SIZE];
};

// With GATEWAY_RATE_NEW, the keyspace's rate limit may refuse the round's first request, and delays
// the others.
void admin__round_begin(struct admin_round *self, enum gateway_rate_mode rate_mode);
// Sends request->router, with a copy of what the writer holds as its payload.
void admin__round_send(struct admin_round *self, struct admin_request *request,
                       const struct codec_writer *payload);
// Says that no more requests follow.
void admin__round_close(struct admin_round *self);
void admin__round_fail(struct admin_round *self, const struct router_result *result);
// Fails the round because a response does not decode.
void admin__round_fail_corrupt(struct admin_round *self);
// Fails the call if the round has failed, and returns whether it did.
bool admin__round_report(const struct admin_round *self);

// Returns where the shard of a key ends, or `end` if that comes first. The result is valid until
// the shard map changes.
struct slice admin__shard_end(const struct admin_call *call, struct slice key, struct slice end);

// --- Walks over a keyspace
// A walk takes the place of gateway_start for code that sends a COMMAND_TALLY or a fence order to
// one shard after another, and continues at the key that each response names. Each request becomes
// a round, and gets one response for all of that round's shards. Of the response to a fence order,
// only `end` and the certificate's timestamp are set, which is the latest of all.
// Invariants: a walk reaches every key, and counts no message twice, also while shards change.

struct admin_walk;

struct admin_walk *admin__walk_create(struct admin_call *call, enum gateway_rate_mode rate_mode);
// Takes a fence order from call->payload, and overwrites that. Until the walk has failed or has
// reached the end of the keyspace, each request must continue where the previous response said.
void admin__walk_step(struct admin_walk *self, struct router_call *request);
