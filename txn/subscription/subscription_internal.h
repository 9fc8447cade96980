// SPDX-License-Identifier: Apache-2.0
// subscription_internal.h - the state of a subscription.
// Invariants: an exclusive message is delivered only while the consumer has no other active one.
// Ownership:  a subscription owns its sources and held messages.
// Thread:     the shard loop.
// See:        txn/subscription/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/subscription/subscription_answers.h"

struct subscription {
    uint64_t id;
    struct subscriptions *table;
    struct subscription_config config;
    struct source *sources;
    uint32_t source_count;
    uint64_t map_version;
    uint32_t free;        // room that is neither held nor granted
    size_t refused_size;  // of a row that was handed back for lack of memory; 0 = none
    struct subscription_answers answers;
    struct buf message;
    struct timer timer;
    uint64_t silence_ns_max;  // after which the consumer counts as frozen; 0 = it never does
    uint64_t heard_ns;
    bool closing;
    bool interrupted;
    void (*closed)(void *ctx, bool kept);
    struct table_handle hh;

    // Unanswered messages.
    struct held *held;  // oldest first
    size_t held_size;
    uint32_t active;         // those that have not timed out
    struct held *suspect;    // the active one that may crash the consumer
    struct held *exclusive;  // no other message is accepted while this is set
    bool expects_exclusive;  // the latest message was exclusive, and they come in groups
    bool hung;               // the consumer has not answered anything since a timeout
    uint64_t delivered;      // deliveries so far
    uint64_t received;       // as the consumer last reported; UINT64_MAX = it never did
    uint64_t excused;        // deliveries up to this one may have waited for one that timed out
    uint64_t renewed_ns;     // when unread deliveries were last kept alive
};

static inline bool subscription__has_memory(const struct subscription *self, size_t size) {
    // The consumer of a closing subscription may be gone.
    return self->closing || self->config.has_memory == NULL ||
           self->config.has_memory(self->config.ctx, size);
}

bool subscription__is_published(const struct subscription *self, struct hlc_ts commit);
bool subscription__is_frozen(const struct subscription *self);
// Delivers, defers or hands back a row of a page. `encoded` is the row and its tries.
void subscription__accept(struct subscription *self, const struct command_outbox_row *row,
                          uint32_t tries, struct slice encoded);
// Delivers a deferred exclusive message if the consumer has become idle.
void subscription__deliver_deferred(struct subscription *self);
// Tells the leaders which messages the consumer holds.
void subscription__reclaim(struct subscription *self);
// Reports and forgets the messages of a consumer that has left.
void subscription__abandon(struct subscription *self);
void subscription__forget_held(struct subscription *self);
