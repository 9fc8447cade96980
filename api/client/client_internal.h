// SPDX-License-Identifier: Apache-2.0
// client_internal.h - the structs behind lightcone.h.
// Invariants: a request is FREE, SENT (in its node's list, its attempt's answer is awaited) or
//             WAITING (for its next attempt); its timer is in the heap unless it is FREE.
// Ownership:  the client owns requests, nodes and streams; nodes live as long as the client.
// Thread:     everything is guarded by client->mu unless the field says otherwise. Batches of the
//             core are started without it: `starting` counts them, so that lc_close can wait.
// See:        api/client/README.md
#pragma once

#include "api/client/admin.h"
#include "api/client/call.h"
#include "api/client/hot_key.h"
#include "api/client/lightcone.h"
#include "api/client/link.h"
#include "api/client/liveness.h"
#include "api/proto/wire.h"
#include "dataplane/base/heap.h"
#include "dataplane/base/prng.h"
#include "dataplane/shard/shard_map.h"

#include <grpc/grpc.h>

#include <pthread.h>
#include <stdatomic.h>

enum {
    LC_NODES_MAX = 80,
    LC_ADDRESS_SIZE = 256,
    LC_MESSAGE_SIZE_MAX = 20 << 20,
    LC_MESSAGE_ITEMS_MAX = 2048,  // of one Batch message
    // Only a single item or a fast link makes a message larger. A node answers nothing of a message
    // before it has all of it, so large ones would make a narrow link look like a frozen node.
    LC_MESSAGE_SIZE_SOFT_MAX = 16 << 10,
    LC_MESSAGE_KEPT_MAX = 4 << 20,
    // Larger requests get a call of their own, so that a proxy's size limit hits no others.
    LC_ITEM_SIZE_MAX = 1000000,
    LC_QUEUED_SIZE_MAX = 1 << 30,  // of all requests in flight
    LC_TEXT_SIZE_MAX = 1024,
};

enum lc_event {
    LC_EVENT_STREAM_WRITTEN,
    LC_EVENT_STREAM_READ,
    LC_EVENT_STREAM_INITIAL,
    LC_EVENT_STREAM_ENDED,
    LC_EVENT_UNARY,
    LC_EVENT_MAP,
    LC_EVENT_HEALTH,
    LC_EVENT_CONNECT,  // the state of a channel changed, or is to be looked at again
    LC_EVENT_WAKE,
};
struct lc_tag {
    enum lc_event event;
    void *owner;  // struct lc_stream, lc_unary or lc_node
    // Released when the batch starts, acquired with its completion. The core orders the two as
    // well, but a race detector does not see into it.
    atomic_uint order;
};

enum lc_state { LC_FREE, LC_SENT, LC_WAITING };

struct lc_request {
    struct heap_node timer;  // deadline, or earlier next attempt
    struct lc_client *client;
    uint32_t slot;
    uint32_t generation;  // of the attempt; answers to others do not match
    enum lc_kind kind;
    enum lc_state state;
    struct lc_node *node;         // SENT: where to
    struct lc_request *next;      // of the node's list, or of the free list
    struct lc_request *previous;  // of the node's list
    struct lc_request *next_done;
    uint64_t deadline_ns;
    uint64_t retry_at_ns;
    struct buf body;   // the encoded request
    struct buf route;  // full key by which it is routed
    struct buf low;    // smallest and largest full key touched; empty = that one alone
    struct buf high;
    uint8_t txn[LC_TXN_ID_SIZE];
    uint32_t attempts;
    bool maybe_applied;           // an attempt ended without an answer
    bool any_replica;             // a read that need not go to the leader
    bool by_unary;                // also in batch mode
    bool abort_is_final;          // a commit that depends on reads: ABORTED_RETRY ends it
    bool was_left;                // an attempt was given up because its node seemed frozen
    struct lc_node *declined_by;  // the next attempt prefers another node; or NULL
    size_t queued_size;           // its share of the client's
    bool is_empty;                // a commit of nothing, which succeeds without being sent
    enum status last_status;
    struct lc_unary *unary;  // LC_UNARY: the attempt's call
    bool handed;             // the attempt was given to the transport
    uint64_t handed_ns;      // when, if on a Batch stream
    uint64_t hlc;            // the client's when the request was made
    uint64_t session;        // likewise
    uint32_t restore;        // likewise
    uint64_t run;            // likewise
    lc_done_fn done;
    void *ctx;
};

// One unary call: a request's attempt, a look at the map, or a liveness probe.
struct lc_unary {
    struct lc_client *client;
    struct lc_node *node;
    struct lc_tag tag;
    uint32_t slot;
    uint32_t generation;
    grpc_call *call;
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    struct lc_ending ending;
    struct lc_unary *next;
    struct lc_unary *previous;
};

// An attempt that waits for its node's next message; one that ended meanwhile is passed over.
struct lc_pending {
    uint32_t slot;
    uint32_t generation;
};

enum { LC_STALLS_MAX = 256 };

struct lc_node {
    struct lc_client *client;
    uint32_t id;  // 0 = not known yet
    char address[LC_ADDRESS_SIZE];
    struct lc_link *link;
    struct lc_stream *stream;    // NULL = none
    struct lc_shared *shared;    // for new scans and transactions; NULL = none
    uint64_t shares_at_ns;       // until then, they get calls of their own
    struct lc_request *sent;     // whose answers are awaited
    struct lc_pending *pending;  // attempts to be sent, oldest first
    uint32_t pending_first;
    uint32_t pending_count;
    uint32_t pending_capacity;
    uint8_t distance;  // LC_NEAR and up, from where the client is
    bool connecting;   // a watch is under way
    struct lc_tag connect_tag;
    uint64_t usable_at_ns;  // after a failure
    uint32_t failures;      // in a row
    uint64_t sampled_ns;
    uint64_t sampled_size;          // bytes received until then
    bool has_delivered;             // a whole message, since then
    _Atomic uint64_t receiving_ns;  // when a large response was last seen arriving
    struct lc_liveness liveness;
    uint64_t probed_ns;         // when the liveness probe in flight was sent; 0 = there is none
    uint64_t left_ns;           // when it was last declared frozen
    uint64_t patient_until_ns;  // it may still be receiving a large request
    bool has_parked;            // a unary attempt waits for the connection
    bool named;                 // by the caller, directly or through a DNS name
    bool resolved;              // only through a DNS name
    bool doubted;               // it has declined a request since its last health check
    bool unconfirmed;           // it has not answered since another node stopped serving
    uint64_t check_at_ns;       // of the next health check, at the earliest
    struct lc_lookup *lookup;   // in progress, or NULL
    uint64_t lookup_at_ns;
    uint32_t stall_count;  // keyspaces that have timed out here; see lc__standby_for
    uint32_t stalled[LC_STALLS_MAX];
    uint64_t stalled_until_ns[LC_STALLS_MAX];
    uint64_t listed_in;  // the latest map with this address, as map_count; 0 = the caller named it
};

enum { LC_NEAR, LC_IN_REGION, LC_FAR, LC_PLACE_SIZE = 128 };

struct lc_keyspace_entry {
    uint32_t id;
    char name[128];
};

struct lc_client {
    enum lc_mode mode;
    bool via_gateway;
    uint32_t timeout_ms;
    uint32_t outstanding_max;
    char region[LC_PLACE_SIZE];  // fixed from lc_connect on; empty = anywhere
    char zone[LC_PLACE_SIZE];
    struct lc_credentials credentials;  // has a mutex of its own
    pthread_mutex_t mu;
    pthread_cond_t idle;  // starting == 0
    grpc_completion_queue *cq;
    pthread_t thread;
    bool thread_started;
    bool closing;
    uint32_t starting;
    uint64_t sleep_until_ns;  // when the thread looks at the timers by itself
    grpc_call *wake_call;     // never sent: an empty batch on it wakes the thread
    struct lc_tag wake_tag;
    bool waking;
    bool in_event;  // the client's thread only
    struct lc_node *nodes[LC_NODES_MAX];
    uint32_t node_count;
    struct lc_request **requests;  // by slot
    uint32_t request_count;
    uint32_t request_capacity;
    struct lc_request *free_requests;
    uint32_t in_flight;
    size_t queued_size;
    struct heap timers;
    struct lc_unary *unaries;
    struct prng prng;
    struct shard_map *map;
    uint64_t map_count;  // taken so far
    struct lc_keyspace_entry *keyspaces;
    uint32_t keyspace_count;
    uint64_t keyspaces_at_ns;
    atomic_bool keyspaces_forgotten;
    struct lc_home *homes;
    atomic_bool has_foreign_token;  // lc_session_raise was called
    uint64_t map_at_ns;             // of the last look
    bool map_asked;                 // one is under way
    bool map_wanted;
    uint32_t map_rotor;
    uint32_t near_rotor;
    uint32_t witness_rotor;
    uint32_t standby_rotor;
    uint64_t tick_ns;       // of the next liveness tick; UINT64_MAX = none
    bool any_answered;      // since the last tick
    uint64_t epoch_due_ns;  // see lc__epoch_refresh
    uint64_t hlc;           // largest seen
    uint64_t session;       // largest timestamp of a snapshot or commit seen
    uint32_t restore;       // see lc_set_restore
    uint64_t run;
    _Atomic bool raw;          // see lc_set_raw; read without the mutex
    _Atomic bool typed_reads;  // see lc_set_typed_reads
    struct buf message;        // being encoded
    struct lc_stats stats;
    struct lc_hot_key hot_key;
    struct lc_sharing *sharing;
    // The client's thread only.
    struct lc_rows rows;
    uint32_t reads_started;  // by callbacks since the last flush
};

// Whether the client has said where it is.
static inline bool lc__is_placed(const struct lc_client *self) {
    return self->region[0] != 0 || self->zone[0] != 0;
}

// Starts a batch of a call; must succeed, for only our bugs make it fail.
void lc__start_batch(grpc_call *call, const grpc_op *ops, size_t count, struct lc_tag *tag);

// --- client.c ---
uint64_t lc__now_ns(void);
// As pthread_create, but the thread leaves the program's signals to the program's own threads.
int lc__thread_start(pthread_t *out, void *(*run)(void *ctx), void *ctx);
// Between these two a batch may be started; false: the client is closing. The mutex is held.
bool lc__may_start(struct lc_client *self);
void lc__started(struct lc_client *self);          // takes the mutex
void lc__start_cancelled(struct lc_client *self);  // mutex held
bool lc__is_own_thread(const struct lc_client *self);
// Starts a request if `encoded` is OK. Drops it if it is not started.
NODISCARD enum status lc__request_launch(struct lc_request *request, enum status encoded);
// Makes the thread look at the timers when it would sleep beyond `at_ns`. Mutex held.
void lc__wake_for(struct lc_client *self, uint64_t at_ns);

// --- node.c ---
// Found by address, or made; id 0 leaves the id as it is. NULL when there are too many.
struct lc_node *lc__node(struct lc_client *self, const char *address, uint32_t id);
// The latest map has this address, so lc__node does not reuse its node.
void lc__node_listed(struct lc_client *self, const char *address);
void lc__node_destroy(struct lc_node *self);
void lc__node_failed(struct lc_node *self, uint64_t now_ns);
// Whether new calls should go to the node, which may be NULL. Mutex held.
bool lc__node_is_usable(const struct lc_node *self, uint64_t now_ns);
// Does what lc__links_refusal does, for all nodes. Mutex held.
bool lc__nodes_refusal(const struct lc_client *self, struct err *err);
// Gives the error of a failed connection its cause, if that is TLS; the text lies in `memory`.
// Mutex held.
void lc__explain(const struct lc_client *self, struct lc_error *error, struct err *memory);
// Does lc__error_of_call, and lc__explain unless the node has spoken. Takes the mutex.
void lc__error_explained(struct lc_client *self, const struct lc_ending *ending,
                         struct lc_error *out, struct err *memory);

// --- stream.c (mutex held unless said otherwise) ---
// Adds the attempt to the node's next message.
void lc__stream_send(struct lc_node *node, const struct lc_request *request);
// Ends the attempts on a node; `unread`: it has read none of those on its Batch stream. The mutex
// is held, and given up for the callbacks.
void lc__fail_sent(struct lc_node *node, const struct lc_error *error, bool unread);
// Sends what is pending on each node; takes and releases the mutex.
void lc__streams_flush(struct lc_client *self);
// The node's channel changed its state, on the client's thread.
void lc__on_connect(struct lc_node *node);
// Events, on the client's thread, without the mutex.
void lc__on_stream_event(struct lc_stream *stream, enum lc_event event, bool ok);

// --- unary.c ---
// Starts an attempt; the mutex is held, and given up meanwhile.
void lc__unary_send(struct lc_node *node, struct lc_request *request, uint64_t now_ns);
void lc__on_unary(struct lc_unary *unary);
// Starts a MapGet at some node; the mutex is held, and given up meanwhile.
void lc__map_ask(struct lc_client *self, uint64_t now_ns);
void lc__on_map(struct lc_unary *unary);
// Starts a liveness probe unless one is in flight; the mutex is held, and given up meanwhile.
void lc__health_ask(struct lc_node *node, uint64_t now_ns);
void lc__on_health(struct lc_unary *unary);

// --- epoch.c ---
// Only a new call learns a new epoch, so streams start one now and then. The mutex is held, and
// given up meanwhile.
void lc__epoch_refresh(struct lc_node *node);

// --- request.c ---
// A new request with empty body and route, or NULL at outstanding_max. Takes the mutex.
struct lc_request *lc__request_new(struct lc_client *self, enum lc_kind kind,
                                   const struct lc_call *call);
void lc__request_drop(struct lc_request *request);
// Sends it for the first time. Takes the mutex.
// OVERLOADED, without starting it, beyond LC_QUEUED_SIZE_MAX.
NODISCARD enum status lc__request_start(struct lc_request *request);
// Has the timers repeat the unary attempts that waited for the node's connection.
void lc__requests_unpark(struct lc_node *node);
// The request of an answer, or NULL when it is over.
struct lc_request *lc__request_of(struct lc_client *self, uint32_t slot, uint32_t generation);
// The attempt ended with this error; decides whether the request goes on. True: it is over, and
// the caller calls lc__request_end without the mutex.
bool lc__attempt_ended(struct lc_request *request, const struct lc_error *error);
// Takes the request out of every list but leaves it to the caller.
void lc__request_detach(struct lc_request *request);
// Tells the caller and frees the request. Without the mutex.
void lc__request_end(struct lc_request *request, struct lc_result *result);
// An end without an answer.
void lc__request_end_status(struct lc_request *request, enum status st, const char *text);
// Attempts that are due, and deadlines; returns when to look again. Without the mutex.
uint64_t lc__timers_run(struct lc_client *self);

// Whether the caller is not known, or not allowed: no other node and no later attempt does better.
static inline bool lc__is_refusal(enum status st) {
    return st == STATUS_UNAUTHENTICATED || st == STATUS_PERMISSION_DENIED;
}
// How long to wait before the attempt behind this many. Mutex held.
uint64_t lc__retry_delay(struct lc_client *self, uint32_t attempts, uint32_t after_ms);
// What an answer says of clock and session. Mutex held.
void lc__note_result(struct lc_client *self, const struct lc_result *result);

// --- encode.c: INVALID_ARGUMENT with err; RESOURCE_EXHAUSTED ---
void lc__put_snapshot(struct proto_writer *w, struct proto_snapshot_fields numbers,
                      const struct lc_snapshot *snapshot, uint64_t hlc);
NODISCARD enum status lc__encode_read(struct lc_request *request, const struct lc_read *read);
NODISCARD enum status lc__encode_commit(struct lc_request *request, const struct lc_commit *commit,
                                        const char *note);
NODISCARD enum status lc__encode_txn_status(struct lc_request *request, uint32_t keyspace,
                                            const uint8_t *txn, struct slice key);
// Behind lc__encode_txn_status: what has no outcome is aborted.
NODISCARD enum status lc__encode_settle(struct lc_request *request);
// Messages of their own, as field `field`.
void lc__put_mutation(struct proto_writer *w, uint32_t field, const struct lc_mutation *mutation);
void lc__put_condition(struct proto_writer *w, uint32_t field,
                       const struct lc_condition *condition);
bool lc__is_strong(enum lc_consistency consistency);
// Sets the key by which a request is routed.
NODISCARD enum status lc__route(struct lc_request *request, uint32_t keyspace, struct slice key);
// Sets the request's transaction id; NULL = a new one. Returns whether it must only be settled.
bool lc__set_txn(struct lc_request *request, const uint8_t *txn);

// --- map.c ---
// Takes a MapGetResponse. CORRUPT; WRONG_CLUSTER. Mutex held.
NODISCARD enum status lc__map_take(struct lc_client *self, struct slice message);
// Takes only the names of its keyspaces. Mutex held.
struct Lightcone__V1__MapGetResponse;
void lc__map_take_keyspaces(struct lc_client *self,
                            const struct Lightcone__V1__MapGetResponse *response);
// Where to send a request now; never NULL.
struct lc_node *lc__map_route(struct lc_client *self, struct slice key, uint64_t now_ns);
// The same for what touches keys from low to high: a near node when there are several leaders and
// the one of `key` is further away.
struct lc_node *lc__map_route_span(struct lc_client *self, struct slice key, struct slice low,
                                   struct slice high, uint64_t now_ns);
// The same for what will touch keys that are not known yet.
struct lc_node *lc__map_route_near(struct lc_client *self, struct slice key, uint64_t now_ns);
// The same for what any replica may answer; `turn` counts the attempts before.
struct lc_node *lc__map_route_any(struct lc_client *self, struct slice key, uint32_t turn,
                                  uint64_t now_ns);

// --- prefix.c ---
// Returns the end of a range that holds only this key, which is not too long.
struct slice lc__key_end(struct slice key, uint8_t memory[SHARD_USER_KEY_SIZE_MAX]);

// --- wait.c ---
// Copies a result and all that it points to.
void lc__reply_fill(struct lc_reply *out, const struct lc_result *result);
// Calls `start`, and waits for the result of the request that it has started, if it returns OK.
typedef enum status (*lc_start_fn)(struct lc_client *self, const void *ctx,
                                   const struct lc_call *call);
struct lc_start {
    lc_start_fn start;
    const void *ctx;
    uint32_t timeout_ms;
};
enum status lc__wait(struct lc_client *self, const struct lc_start *start, struct lc_reply *out);
// Fills the reply with INVALID_ARGUMENT, and returns that.
enum status lc__reply_invalid(struct lc_reply *out, const char *text);
// Moves the status and message of a reply to err, and frees the reply.
enum status lc__reply_to_err(struct lc_reply *reply, struct err *err);
// What became of a transaction; with `settle`, it has an outcome after that.
struct lc_question {
    uint32_t keyspace;
    const uint8_t *txn;
    struct slice key;
    bool settle;
};
// In client.c. Unlike lc_txn_status, it is for an id of this client, so any home is allowed.
NODISCARD enum status lc__ask(struct lc_client *self, const struct lc_question *question,
                              const struct lc_call *call);
void lc__ask_wait(struct lc_client *self, const struct lc_question *question, uint32_t timeout_ms,
                  struct lc_reply *out);

// --- blocking.c ---
// Contiguous bytes of a message; unref the slice.
grpc_slice lc__flat(grpc_byte_buffer *buffer);
grpc_byte_buffer *lc__byte_buffer(struct slice message);
struct slice lc__slice(const grpc_slice *slice);
gpr_timespec lc__timespec(uint64_t monotonic_ns);

static inline bool lc__is_of_effect(const struct lc_mutation *mutation) {
    return mutation->kind == LC_EMIT || mutation->kind == LC_CONSUME;
}

void lc__put_raw(struct proto_writer *w, const struct lc_client *self, uint32_t keyspace);
