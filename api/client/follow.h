// SPDX-License-Identifier: Apache-2.0
// follow.h - a stream of messages that is opened anew, at the next node, whenever it breaks.
// Invariants: while there is a call, its status and its initial metadata are being received.
// Ownership:  owns its queue, its call and the latest message.
// Thread:     one receives; any may send. `mu` guards `call` and the answers.
// See:        api/client/lightcone_stream.h
#pragma once

#include "api/client/client_internal.h"

enum lc_follow_tag {
    LC_FOLLOW_SENT,
    LC_FOLLOW_INITIAL,
    LC_FOLLOW_RECEIVED,
    LC_FOLLOW_ENDED,
    LC_FOLLOW_TAG_COUNT
};

struct lc_follow {
    struct buf request;  // the owner's: what each call begins with
    uint32_t calls;      // read-only: begun so far
    struct lc_client *client;
    const char *path;
    bool talks;  // the client sends further messages
    pthread_mutex_t mu;
    struct lc_answers *unconfirmed;  // oldest first; each new call sends them again
    size_t unconfirmed_size;
    uint64_t sent_ns;           // of the latest request
    uint64_t answered;          // answers sent on this call
    _Atomic uint64_t received;  // deliveries of this call; the owner counts them
    grpc_completion_queue *cq;
    grpc_call *call;
    struct lc_node *node;        // of the call
    uint64_t dialled_ns;         // when the call began
    struct lc_node *connecting;  // chosen for the next call, or NULL
    uint64_t connecting_ns;
    bool pending[LC_FOLLOW_TAG_COUNT];  // their addresses are the tags
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    grpc_slice message;
    struct lc_ending ending;
    uint32_t place;       // of the next node to try, among the client's
    uint64_t silent_ns;   // the node counts as failed from then on
    uint64_t return_ns;   // no call returns to the nearest node earlier
    uint64_t retry_ns;    // no call begins earlier
    uint64_t failing_ns;  // since when calls fail; 0 = they do not
    uint32_t failures;
};

void lc__follow_init(struct lc_follow *self, struct lc_client *client, const char *path,
                     bool talks);
// Returns whether the node of a stream that talks has ended it with OK.
bool lc__follow_deinit(struct lc_follow *self);
// Waits for a message, which lives until the next call; *out is empty when
// none came. Errors as those of lc_subscription_next.
NODISCARD enum status lc__follow_next(struct lc_follow *self, uint64_t until_ns, struct slice *out,
                                      struct err *err);
// Ends the present call, if any. The next one goes to the same node.
void lc__follow_reopen(struct lc_follow *self);
// Sends a SubscribeRequest with `count` answers, and keeps it until they are confirmed.
void lc__follow_send(struct lc_follow *self, struct slice message, uint32_t count);
typedef bool (*lc_match_fn)(const void *ctx, struct slice message);
// Returns whether an unconfirmed request matches that was sent again when this call began.
bool lc__follow_any_resent(struct lc_follow *self, lc_match_fn matches, const void *ctx);
// Sends an empty request if none was sent for interval_ms. Returns when the next is due.
uint64_t lc__follow_beat(struct lc_follow *self, uint32_t interval_ms);
// Forgets the first `count` answers of the present call.
void lc__follow_confirm(struct lc_follow *self, uint64_t count);

// Returns the end of a wait. gRPC rounds the present up to a millisecond, so that of 0 ms lies in
// the past.
static inline uint64_t lc__follow_until(uint32_t wait_ms) {
    return wait_ms == 0 ? 0 : lc__now_ns() + wait_ms * UINT64_C(1000000);
}
