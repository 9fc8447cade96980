// SPDX-License-Identifier: Apache-2.0
// subscription.h - a consumer at its gateway: shares its room out among the nodes, and takes its
// answers to the leaders.
// Invariants: a consumer never has more deliveries without an answer than it has room for.
// Ownership:  the table owns its subscriptions; each lives until it is closed and its answers are
//             logged.
// Thread:     the shard loop.
// See:        txn/subscription/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "txn/command/command_act.h"
#include "txn/command/command_take.h"
#include "txn/command/command_topic.h"
#include "txn/router/router.h"

struct subscription;

// The subscriptions of a node.
struct subscriptions {
    const struct env *env;  // sends to this node too
    struct heap *timers;    // fired between the turns of the replicas
    struct router *router;
    const struct shard_map *map;
    struct node_id self;
    struct command_topic (*settings)(void *ctx, uint32_t keyspace, uint32_t topic);
    void *ctx;
    struct gateway *gateway;     // only strict keyspaces need it
    struct subscription *by_id;  // private; NULL at first
};
// Ends all without a callback, before the router ends.
void subscriptions_deinit(struct subscriptions *self);
// Takes a PEER_EFFECTS. STATUS_CORRUPT.
NODISCARD enum status subscriptions_on_page(struct subscriptions *self, struct node_id from,
                                            struct slice body);

struct subscription_config {
    uint32_t keyspace;
    uint32_t topic;
    uint32_t room;       // 1 to COMMAND_TAKE_ROOM_MAX
    uint32_t room_size;  // with so many bytes unanswered no more is asked for
    // May answer and close. Views live during the call.
    void (*deliver)(void *ctx, const struct command_outbox_row *row, uint32_t tries);
    void *ctx;
    // Called when subscription_confirmed may have changed. If it is set, the subscription also
    // reclaims its messages from new leaders.
    void (*progress)(void *ctx);
    // Returns whether `deliver` can buffer so many bytes now (may be NULL: always).
    bool (*has_memory)(void *ctx, size_t size);
};
struct subscription *subscription_open(struct subscriptions *table,
                                       const struct subscription_config *config);
// Stops deliveries whenever three such intervals pass without subscription_heard.
void subscription_expect_heartbeats(struct subscription *self, uint64_t interval_ns);
// Notes that the consumer has sent a request.
void subscription_heard(struct subscription *self);
// Takes an answer within the limits of command_act, for any effect of the topic.
void subscription_answer(struct subscription *self, const struct command_act *act);
// Returns how many of the first answers have taken effect.
uint64_t subscription_confirmed(const struct subscription *self);
// Returns whether an answer was dropped, so that no further one will be confirmed.
bool subscription_has_lost(const struct subscription *self);
// Keeps the deliveries after the first `received` alive. They are unstarted if the consumer closes
// with a callback.
void subscription_received(struct subscription *self, uint64_t received);
// Closes with NULL because of the node, so that unanswered deliveries do not count as failures.
void subscription_interrupt(struct subscription *self);
// Tells whether most of the nodes that it asks are silent: another gateway may do better.
bool subscription_is_stalled(const struct subscription *self);
// Ends deliveries. `closed` tells later whether all answers have reached their leaders, and the
// subscription is gone then. Until then the caller may give it up by closing it with NULL.
void subscription_close(struct subscription *self, void (*closed)(void *ctx, bool kept));
