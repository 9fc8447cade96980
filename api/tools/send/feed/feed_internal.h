// SPDX-License-Identifier: Apache-2.0
// feed_internal.h - a feed's stored position, and its batch of undelivered events.
// Invariants: the stored position never passes an undelivered change.
// Ownership:  the caller owns the structs; a batch borrows its sink.
// Thread:     one.
// See:        api/tools/send/feed/README.md
#pragma once

#include "api/toolkit/base/wait.h"
#include "api/toolkit/follow/follower.h"
#include "api/tools/send/feed/feed.h"
#include "api/tools/send/sink/sink.h"
#include "txn/command/command_follower.h"

#include <pthread.h>

// --- The position

// In the order of a feed's life. The cluster stores the numbers.
enum feed_phase { FEED_MISSING, FEED_SCANNING, FEED_STREAMING, FEED_RESET };
#define FEED_RESET_TEXT "all nodes were reset to older files, which may have undone sent changes"

struct feed_position {
    enum feed_phase phase;
    uint64_t at;  // the snapshot of the scan, or the timestamp up to which all is delivered
    // The scan has delivered the rows before this key.
    size_t cursor_size;
    uint8_t cursor[COMMAND_FOLLOWER_STATE_SIZE_MAX - 1];
};
// A long key is cut, which only makes the scan resume earlier.
void feed__set_cursor(struct feed_position *self, struct slice key);

enum { FEED_SAVE_MS = 2000, FEED_LEASE_MS = 3 * FEED_SAVE_MS };

struct feed_record {
    struct follower_record follower;
    const char *name;
    uint32_t lease_ms;  // of the next claim or save
    uint64_t origin;    // read-only: a hash of the cluster, the keyspace and the name
    uint64_t started;   // read-only: differs from that of earlier feeds of its name; 0 = only pins
    uint64_t saved;     // private: the position in the cluster
};
void feed__record_init(struct feed_record *self, const struct session *session, const char *name,
                       struct slice start, struct slice end);

// Stores *position, or replaces it with the stored one if there is any. SNAPSHOT_TOO_OLD: that is
// lost. FAILED_PRECONDITION: it has another range, or a later sender has taken over.
// ALREADY_EXISTS: another sender has the lease, and has renewed it while this call waited.
NODISCARD enum status feed__claim(struct feed_record *self, struct feed_position *position,
                                  struct err *err);
// Renews the record, and moves it forward to the position. Fails as feed__claim does.
NODISCARD enum status feed__advance(struct feed_record *self, const struct feed_position *position,
                                    struct err *err);
// Renews only the lease. Another thread may be saving.
void feed__renew(struct feed_record *self);
// Makes the feed refuse to continue, if it has a position. Fails if another sender has taken over.
NODISCARD enum status feed__mark_reset(struct feed_record *self, struct err *err);

// --- The lease

// Renews a sender's lease while its own thread waits for the receiver, and so cannot save.
struct feed_lease {
    struct feed_record *record;
    _Atomic uint64_t saved_ns;  // when the sender last saved
    // Private.
    atomic_bool is_stopping;
    pthread_t thread;
};
NODISCARD enum status feed__lease_start(struct feed_lease *self, struct err *err);
void feed__lease_stop(struct feed_lease *self);

// --- Resets that no sender has witnessed

// Adds the members to a `resolved` event that feed__check_receiver looks for.
void feed__add_origin(const struct feed_record *self, json_t *event);
// Compares a claimed record with the last `resolved` event at its destination. SNAPSHOT_TOO_OLD:
// the nodes were reset since then, and the feed is now marked. IO: the destination is unreadable,
// and a reset cannot be ruled out without it.
NODISCARD enum status feed__check_receiver(struct feed_record *self, struct sink *sink,
                                           struct err *err);

// --- The size of a webhook's requests

struct feed_limit {
    size_t size;  // read-only: in bytes; 0 = no limit
    // Private.
    uint32_t failures;  // in a row
    bool is_recovering;
};

struct feed_request {
    uint32_t count;  // of events
    size_t size;
    bool is_full;      // the limit has kept an event out
    bool is_slow;      // it took more than half of the timeout
    bool is_rejected;  // as by HTTP 413
};

void feed__limit_succeed(struct feed_limit *self, struct feed_request request);
// For a failure that the request's size may have caused. Returns whether the limit has shrunk.
bool feed__limit_fail(struct feed_limit *self, struct feed_request request);

// --- The batch

enum { FEED_BATCH_COUNT_MAX = 1024, FEED_BATCH_SIZE_FULL = 512 << 10, FEED_EVENT_ID_SIZE = 17 };

struct feed_event {
    char id[FEED_EVENT_ID_SIZE];  // for --skip; empty unless it is a row or a change
    uint32_t partition;           // as in struct parcel
    // Private.
    size_t offset;  // in `bytes`: of the key, which the line of JSON follows
    size_t key_size;
    size_t line_size;
    struct lc_delivery delivery;
    struct parcel parcel;
    bool is_linked;
    const struct feed_event *previous;  // with the same key
};

struct feed_batch {
    struct sink *sink;
    uint32_t timeout_ms;
    struct buf bytes;
    uint32_t count;
    uint32_t
        retry_after_ms;  // read-only: the pause that the receiver asked for when it last failed
    // Private.
    uint32_t delivered;      // the first so many events
    uint32_t request_count;  // events in the request that is to be retried; 0 = none
    char request_id[2 * LC_TXN_ID_SIZE + 1];
    struct feed_limit limit;
    bool is_split;  // Kafka has rejected a batch, so the remaining records go alone
    struct feed_event events[FEED_BATCH_COUNT_MAX];
};

// Copies the key, the line of JSON and the event's public fields. An empty line adds a Kafka
// tombstone. The batch must not be full.
void feed__batch_add(struct feed_batch *self, struct slice key, struct slice line,
                     const struct feed_event *event);
bool feed__batch_is_full(const struct feed_batch *self);
// Sends a part of the batch, and empties the batch once all of it is delivered. The only error is
// UNAVAILABLE, after which the next call retries. No Kafka record starts once `lease` is over.
NODISCARD enum status feed__batch_send(struct feed_batch *self, const struct wait *lease,
                                       struct err *err);
