// SPDX-License-Identifier: Apache-2.0
// lightcone_stream.h - liblightcone: calls that stay open, and go on at another node when theirs
// fails.
// Invariants: a node counts as failed when it is frozen, or when the stream is silent for the
//             client's timeout, and 3 s at least.
// Ownership:  options are copied. Close a stream before its client.
// Thread:     the functions wait, so no callback may call them. One thread at a time uses a stream;
//             lc_answer may come from any until the close.
// See:        api/client/README.md; api/proto/lightcone.proto
#pragma once

#include "api/client/lightcone.h"

// --- Effects ---

// See SubscribeRequest.
struct lc_subscribe_options {
    uint32_t keyspace;
    const char *topic;
    uint32_t room;
    uint32_t room_bytes;
};

// See WaitingEffect. To consume it: {LC_CONSUME, key, position, .effect = effect}.
struct lc_delivery {
    struct lc_effect effect;
    struct slice key;
    struct slice payload;
    struct slice position;
    struct slice id;
    uint64_t timestamp;
    uint32_t tries;
    uint32_t visibility_ms;
};

// See Answer. LC_UNSTARTED is an LC_LATER that does not count as a delivery.
enum lc_answer_kind { LC_DONE = 2, LC_LATER, LC_REFUSED, LC_WORKING, LC_UNSTARTED };
struct lc_answer {
    const struct lc_delivery *delivery;
    enum lc_answer_kind kind;
    uint32_t later_ms;   // LC_LATER; 0 = the leader backs off
    const char *reason;  // LC_LATER, LC_REFUSED; may be NULL
};

struct lc_subscription;

// Makes a consumer. It joins its topic at the first lc_subscription_next.
struct lc_subscription *lc_subscribe(struct lc_client *client,
                                     const struct lc_subscribe_options *options);
// Waits up to wait_ms for a delivery, which is the caller's; *out is NULL when none came.
// UNAVAILABLE: no node has served for the client's timeout, and the next call tries on. Other
// errors are refusals, such as NOT_FOUND.
NODISCARD enum status lc_subscription_next(struct lc_subscription *self, uint32_t wait_ms,
                                           struct lc_delivery **out, struct err *err);
// Sends answers, best many at once. After a failover, unconfirmed ones are sent again. Each call
// also keeps alive the deliveries that lc_subscription_next has yet to return.
void lc_answer(struct lc_subscription *self, const struct lc_answer *answers, uint32_t count);
void lc_delivery_free(struct lc_delivery *self);
// Leaves the topic, and waits until the leaders have taken the answers.
// Returns false when they may not have. NULL is allowed.
bool lc_subscription_close(struct lc_subscription *self);

// --- Changes ---

// See WatchRequest.
struct lc_watch_options {
    uint32_t keyspace;
    struct slice start;
    struct slice end;
    uint64_t after;  // 0 = now; for a checkpoint that starts at 0, pass LC_WATCH_OLDEST
    bool old_values;
    uint32_t resolved_interval_ms;
};

struct lc_change {
    struct lc_row row;  // not found = deleted; the version is the commit's timestamp
    struct lc_row old;  // with old_values
};
// Tells whether the change is a deletion by expiry. Its version is then the expiry timestamp.
bool lc_change_expired(const struct lc_change *change);

// All changes above the last `resolved` up to this one: whole commits, each once.
struct lc_changes {
    const struct lc_change *items;
    uint32_t count;
    uint64_t resolved;  // the first that is not 0 comes without changes, and tells where they begin
};

struct lc_watch;

// Makes a watch. It begins at the first lc_watch_next.
struct lc_watch *lc_watch_open(struct lc_client *client, const struct lc_watch_options *options);
enum {
    LC_WATCH_EXPIRATIONS = 1,      // delivers each expiry as a deletion, from cluster version 11 on
    LC_WATCH_ATOMIC_RESTORES = 2,  // delivers an in-place restore as one batch, of up to 1 GiB
    LC_WATCH_ALLOW_DELETED = 4,    // outlasts the keyspace's deletion; for admins, from version 12
    LC_WATCH_WRITERS = 8,          // for lc_watch_writers
    LC_WATCH_OLDEST = 16,          // if `after` is 0, starts at the oldest retained change
};
// Like lc_watch_open, with any of these flags.
struct lc_watch *lc_watch_open_with(struct lc_client *client,
                                    const struct lc_watch_options *options, uint32_t flags);
// Like lc_watch_open_with, for the key `options->start` alone. Ignores `end`.
struct lc_watch *lc_watch_open_key(struct lc_client *client, const struct lc_watch_options *options,
                                   uint32_t flags);
// Tells whether the latest batch of changes came from a stream that delivers expirations.
bool lc_watch_has_expirations(const struct lc_watch *self);
// Waits up to wait_ms for more to be resolved. The changes live until the next call. Errors as
// those of lc_subscription_next.
NODISCARD enum status lc_watch_next(struct lc_watch *self, uint32_t wait_ms, struct lc_changes *out,
                                    struct err *err);
// NULL is allowed.
void lc_watch_close(struct lc_watch *self);
