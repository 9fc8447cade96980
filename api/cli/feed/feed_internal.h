// SPDX-License-Identifier: Apache-2.0
// feed_internal.h - a feed's stored position, and its batch of undelivered events.
// Invariants: the stored position never passes an undelivered change.
// Ownership:  the caller owns the structs; a batch borrows its sink.
// Thread:     one.
// See:        api/cli/feed/README.md
#pragma once

#include "api/cli/feed/feed.h"
#include "api/cli/sink/sink.h"

// --- The position

// In the order of a feed's life. Pins store the numbers.
enum feed_phase { FEED_MISSING, FEED_SCANNING, FEED_STREAMING, FEED_RESET };
#define FEED_RESET_TEXT "all nodes were reset to older files, which may have undone sent changes"

struct feed_position {
    enum feed_phase phase;
    uint64_t at;     // the snapshot of the scan, or the timestamp up to which all is delivered
    uint64_t fence;  // of the sender; 0 = none
};

// Replaces *position with the stored one, if there is any, and stores it with the caller's fence.
// SNAPSHOT_TOO_OLD: the position is lost. FAILED_PRECONDITION: a later sender has taken over.
NODISCARD enum status feed__claim(const struct session *session, const char *name,
                                  struct feed_position *position, struct err *err);
// Renews the pin, and moves it forward to the position. Fails as feed__claim does.
NODISCARD enum status feed__advance(const struct session *session, const char *name,
                                    struct feed_position position, struct err *err);
NODISCARD enum status feed__store_reset(const struct session *session, const char *name,
                                        struct err *err);

// --- The batch

enum { FEED_BATCH_COUNT_MAX = 1024, FEED_BATCH_SIZE_FULL = 512 << 10 };

struct feed_event {
    size_t offset;  // in `bytes`: of the key, which the line of JSON follows
    size_t key_size;
    size_t line_size;
    uint32_t partition;  // as in struct parcel
    // Private.
    struct lc_delivery delivery;
    struct parcel parcel;
    const struct feed_event *previous;  // with the same key
};

struct feed_batch {
    struct sink *sink;
    struct buf bytes;
    uint32_t count;
    // Private.
    uint32_t delivered;      // the first so many events
    uint32_t request_count;  // events per request; 0 = all
    char id[2 * LC_TXN_ID_SIZE + 1];
    struct feed_event events[FEED_BATCH_COUNT_MAX];
};

// Takes ownership of the object. The batch must not be full.
void feed__batch_add(struct feed_batch *self, struct slice key, json_t *object, uint32_t partition);
bool feed__batch_is_full(const struct feed_batch *self);
// Empties the batch. After an error, which is always UNAVAILABLE, the next call sends the rest.
NODISCARD enum status feed__batch_send(struct feed_batch *self, struct err *err);
