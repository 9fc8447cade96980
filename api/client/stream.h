// SPDX-License-Identifier: Apache-2.0
// stream.h - Batch streams.
// See:        api/client/README.md "Shared streams"; tests/unit/api/client/client_shared_test.c
#pragma once

#include "api/client/client_internal.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/bytes.h"

// --- Decoding a BatchReply, and reassembling one that arrives in parts ---
// Invariants: parts of different replies are never joined.
// Ownership:  a reply points into its message or into the parts.
// Thread:     confined to the reader of the stream.

// The fields of BatchReply that no enum lc_kind stands for. BatchItem has the same numbers.
enum {
    LC_FIELD_ERROR = PB_BATCH_REPLY_ERROR,
    LC_FIELD_SCAN = PB_BATCH_REPLY_SCAN,
    LC_FIELD_TRANSACT = PB_BATCH_REPLY_TRANSACT,
};

struct lc_batch_reply {
    uint64_t tag;
    uint32_t field;  // of the body; 0 = more parts follow
    struct slice body;
};

// Starts zeroed.
struct lc_parts {
    uint64_t tag;
    struct buf joined;
};

// CORRUPT; RESOURCE_EXHAUSTED. After either, no later reply of the stream can be trusted.
NODISCARD enum status lc__batch_reply_decode(struct lc_parts *parts, struct slice message,
                                             struct lc_batch_reply *out);
// Call this after using a reply.
void lc__batch_reply_release(struct lc_parts *parts, const struct lc_batch_reply *reply);

// --- A stream's gRPC call ---
// Invariants: at most one write is in flight. The first write starts the reading.
// Ownership:  a stream frees itself after its last event, unless it is shared.
// Thread:     the client's mutex is held. Writing and closing release it meanwhile.

struct lc_stream {
    struct lc_client *client;
    struct lc_node *node;
    struct lc_shared *shared;  // its owner, or NULL
    grpc_call *call;
    uint32_t ops;  // batches that have not completed
    bool writing;
    bool metadata_sent;
    bool ended;
    bool has_old_token;    // it takes no more requests
    bool is_closed;        // half-closed for that reason, after its last reply
    bool refused;          // the node has refused the caller, or is overloaded
    bool lossy;            // a batch has failed, upon which the core may drop replies
    uint64_t period_ns;    // when the current measurement of the link's speed began
    uint64_t period_size;  // of the requests that were both sent and answered since then
    uint64_t tick_size;    // what the link carried per liveness tick in the period before
    struct lc_tag written, read, initial, status_tag;
    grpc_byte_buffer *in;
    grpc_byte_buffer *out;
    struct lc_ending ending;
    struct lc_parts parts;
};

struct lc_stream *lc__stream_create(struct lc_node *node);
void lc__stream_destroy(struct lc_stream *stream);
// Sends client->message. Call lc__may_start first.
void lc__stream_write(struct lc_stream *stream);
void lc__stream_half_close(struct lc_stream *stream);

// --- Guests: scans and transactions that share a stream to their node ---
// Invariants: I1 a guest stays on one stream, and has at most one item in flight. I2 an item is
//             reported as unread only if the node has not executed it and never will.
// Ownership:  the client owns the streams. A guest is the caller's until lc__guest_leave.

// Without other threads.

// Reads LIGHTCONE_BATCH. INVALID_ARGUMENT; call lc__sharing_deinit in any case.
NODISCARD enum status lc__sharing_init(struct lc_client *client, struct err *err);
void lc__sharing_deinit(struct lc_client *client);

// On a caller's thread, without the mutex.

struct lc_guest;

// Sends a ScanRequest, or the first `requests` of a BatchTransact; `field` says which. Returns NULL
// if the caller should make a call of its own instead.
struct lc_guest *lc__guest_start(struct lc_node *node, uint32_t field, struct slice body,
                                 uint64_t deadline_ns);
// Sends a transaction's next requests. Every item must be waited for before the next.
void lc__guest_send(struct lc_guest *self, struct slice requests);

enum lc_guest_outcome {
    LC_GUEST_ANSWERED,
    LC_GUEST_REJECTED,     // the node has answered the item with an error
    LC_GUEST_UNSUPPORTED,  // likewise, but a call of its own will work
    LC_GUEST_LOST,         // there is no answer
};
// Valid until the guest sends again or leaves.
struct lc_guest_reply {
    enum lc_guest_outcome outcome;
    struct slice body;      // a ScanResponse or a BatchTransactReply
    struct lc_error error;  // if answered, only its `certificate`
    bool told;              // the error comes from the node
    bool unread;
};
// Waits until the deadline or `until_ns`, whichever is earlier. The latter moves as in
// lc__failover_extend. After an error, only leave.
struct lc_guest_reply lc__guest_wait(struct lc_guest *self, uint64_t until_ns, uint64_t silence_ns);
// `abandon`: the transaction may still be open in the node. NULL is allowed.
void lc__guest_leave(struct lc_guest *self, bool abandon);

// With the mutex.

void lc__sharing_cancel(struct lc_client *client);
// The rest is for the client's thread.
void lc__shared_reply(struct lc_shared *self, const struct lc_batch_reply *reply);
// No more replies will come. `unread`: the node has executed none of the unanswered items.
void lc__shared_over(struct lc_shared *self, bool unread);
// Wakes callers, sends what is ready, and closes streams. Releases the mutex meanwhile.
void lc__sharing_flush(struct lc_client *client, uint64_t now_ns);
// Returns when to flush again at the latest.
uint64_t lc__sharing_due_ns(const struct lc_client *client, uint64_t now_ns);
