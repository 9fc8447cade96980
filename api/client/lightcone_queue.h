// SPDX-License-Identifier: Apache-2.0
// lightcone_queue.h - liblightcone: inspecting a topic, and canceling its messages.
// Invariants: an unknown topic is NOT_FOUND.
// Ownership:  a dead letter is valid during its callback only.
// Thread:     these functions block; never call them from a request's callback.
// See:        docs/how-to/c-library.md
#pragma once

#include "api/client/lightcone.h"

struct lc_topic {
    uint32_t keyspace;
    const char *name;
};

struct lc_backlog {
    uint64_t pending;  // includes messages that are being processed, or not yet due
    uint64_t dead;
    uint64_t bytes;  // of both
};
// Counts a topic's messages. The nodes scan all messages of the keyspace, so do not call it often.
NODISCARD enum status lc_topic_backlog(struct lc_client *self, struct lc_topic topic,
                                       struct lc_backlog *out, struct err *err);

struct lc_dead_letter {
    struct slice key;
    struct slice payload;
    const char *id;
    const char *position;
    const char *reason;  // for the last rejection
    uint64_t buried_at;  // a timestamp
};
// Return false to stop.
typedef bool (*lc_dead_letter_fn)(void *ctx, const struct lc_dead_letter *letter);
// Calls `visit` on the caller's thread for each dead letter, in key order.
NODISCARD enum status lc_topic_dead_letters(struct lc_client *self, struct lc_topic topic,
                                            lc_dead_letter_fn visit, void *ctx, struct err *err);

// Removes the pending messages of one key. A consumer that already has one may still process it.
// This is not atomic. Sets *out_canceled after an error too; a failover can make it too low.
NODISCARD enum status lc_topic_cancel(struct lc_client *self, struct lc_topic topic,
                                      struct slice key, uint64_t *out_canceled, struct err *err);
