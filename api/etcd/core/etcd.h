// SPDX-License-Identifier: Apache-2.0
// etcd.h - the services of etcd's v3 API.
// See:        api/etcd/core/README.md; docs/internals/protocols/etcd.md
#pragma once

#include "api/etcd/core/etcd.pb-c.h"
#include "api/etcd/core/etcd_layout.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/timers.h"
#include "txn/command/command_context.h"
#include "txn/gateway/gateway.h"
#include "txn/gateway/gateway_strict.h"

// --- Calls and streams of the etcd API, whichever wire format carries them.
// Invariants: a call or stream ends exactly once, and a call by its deadline. No key is read or
//             written before the caller's permission for it has been checked.
// Ownership:  the transport owns these structs until they end. A response lives during its
//             callback.
// Thread:     the shard loop.

struct etcd;

// A gRPC status. Clients compare both fields with those of etcd's errors.
struct etcd_error {
    int code;
    const char *text;
};

enum etcd_access {
    ETCD_READ,
    ETCD_READ_AGAIN,  // a watch's range before a message, which is not audited again
    ETCD_WRITE,
    ETCD_WRITE_OPTIONAL,  // the call continues without it, so a denial is not audited
};

struct etcd_caller {
    uint32_t keyspace;
    uint64_t owner;     // in the fair pools
    bool privileged;    // as in router_call
    bool needs_leader;  // sent `hasleader`: prefers an error to waiting for a quorum
    // Takes full keys; an empty `end` means `start` alone. NULL permits everything.
    bool (*permits)(void *ctx, enum etcd_access access, struct slice start, struct slice end);
    void *ctx;
    struct command_stamp stamp;  // for its commits
};

// A unary call. The service sets the revision of a response's header, and the transport the rest.
struct etcd_call {
    struct etcd_caller caller;
    const ProtobufCMessage *request;
    uint64_t deadline_ns;  // monotonic; UINT64_MAX only for Lock and Campaign
    // Gets a response or an error, possibly before the method returns.
    void (*done)(struct etcd_call *self, ProtobufCMessage *response,
                 const struct etcd_error *error);
    // Set by the method. Calls `done` before it returns; a write may still apply.
    void (*cancel)(struct etcd_call *self);
    void *state;  // the method's
};
typedef void (*etcd_method_fn)(struct etcd *self, struct etcd_call *call);

// Watch, LeaseKeepAlive or Observe. The transport's callbacks never call the service.
struct etcd_stream {
    struct etcd_caller caller;
    // Whether the client keeps up. After false, the transport calls `writable` once it does.
    bool (*has_room)(struct etcd_stream *self, size_t size);
    void (*send)(struct etcd_stream *self, ProtobufCMessage *response);
    // Asks for the next request. The first one comes unasked.
    void (*read)(struct etcd_stream *self);
    // The service has ended the stream and freed its state. NULL means OK.
    void (*end)(struct etcd_stream *self, const struct etcd_error *error);
    void *state;  // the method's
};

struct etcd_stream_method {
    void (*open)(struct etcd *self, struct etcd_stream *stream);
    // The request lives during the call. NULL: the client has no more.
    void (*request)(struct etcd_stream *stream, const ProtobufCMessage *request);
    void (*writable)(struct etcd_stream *stream);
    // The transport ends the stream, and gets no further callback.
    void (*close)(struct etcd_stream *stream);
};

// --- The errors of the etcd API.
// Invariants: texts that begin with "etcdserver:" are part of the protocol. Clients compare them.
// Thread:     any.

// gRPC status codes.
enum {
    ETCD_CODE_CANCELLED = 1,
    ETCD_CODE_UNKNOWN = 2,
    ETCD_CODE_INVALID_ARGUMENT = 3,
    ETCD_CODE_DEADLINE_EXCEEDED = 4,
    ETCD_CODE_NOT_FOUND = 5,
    ETCD_CODE_PERMISSION_DENIED = 7,
    ETCD_CODE_RESOURCE_EXHAUSTED = 8,
    ETCD_CODE_FAILED_PRECONDITION = 9,
    ETCD_CODE_OUT_OF_RANGE = 11,
    ETCD_CODE_UNIMPLEMENTED = 12,
    ETCD_CODE_INTERNAL = 13,
    ETCD_CODE_UNAVAILABLE = 14,
    ETCD_CODE_UNAUTHENTICATED = 16,
};

// X(name, code, text) defines the constant etcd_error_<name>.
#define ETCD_ERROR_LIST(X)                                                                       \
    X(empty_key, INVALID_ARGUMENT, "etcdserver: key is not provided")                            \
    X(key_not_found, INVALID_ARGUMENT, "etcdserver: key not found")                              \
    X(value_provided, INVALID_ARGUMENT, "etcdserver: value is provided")                         \
    X(lease_provided, INVALID_ARGUMENT, "etcdserver: lease is provided")                         \
    X(too_many_ops, INVALID_ARGUMENT, "etcdserver: too many operations in txn request")          \
    X(duplicate_key, INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")         \
    X(invalid_sort, INVALID_ARGUMENT, "etcdserver: invalid sort option")                         \
    X(too_large, INVALID_ARGUMENT, "etcdserver: request is too large")                           \
    X(compacted, OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")         \
    X(future_revision, OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision") \
    X(no_space, RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")                 \
    X(too_many_requests, RESOURCE_EXHAUSTED, "etcdserver: too many requests")                    \
    X(lease_not_found, NOT_FOUND, "etcdserver: requested lease not found")                       \
    X(lease_exists, FAILED_PRECONDITION, "etcdserver: lease already exists")                     \
    X(lease_ttl_too_large, OUT_OF_RANGE, "etcdserver: too large lease TTL")                      \
    X(permission_denied, PERMISSION_DENIED, "etcdserver: permission denied")                     \
    X(user_empty, INVALID_ARGUMENT, "etcdserver: user name is empty")                            \
    X(auth_failed, INVALID_ARGUMENT,                                                             \
      "etcdserver: authentication failed, invalid user ID or password")                          \
    X(auth_not_enabled, FAILED_PRECONDITION, "etcdserver: authentication is not enabled")        \
    X(invalid_token, UNAUTHENTICATED, "etcdserver: invalid auth token")                          \
    X(no_leader, UNAVAILABLE, "etcdserver: no leader")                                           \
    X(stopped, UNAVAILABLE, "etcdserver: server stopped")                                        \
    X(timeout, UNAVAILABLE, "etcdserver: request timed out")                                     \
    X(canceled, CANCELLED, "context canceled")                                                   \
    X(key_too_long, INVALID_ARGUMENT, "lightcone: a key can have at most 4000 bytes")            \
    X(key_reserved, INVALID_ARGUMENT, "lightcone: keys that begin with \\xff\\xff are reserved")

#define ETCD_ERROR_DECLARE(name, code, text) extern const struct etcd_error etcd_error_##name;
ETCD_ERROR_LIST(ETCD_ERROR_DECLARE)
#undef ETCD_ERROR_DECLARE

// Translates a failure. Where etcd has no such error, the text is `detail`, unless that is NULL.
struct etcd_error etcd_error_of(enum status st, const char *detail);

// --- The state that the services of the etcd API share on one node.
// Invariants: all work runs in a method or in a timer of the node, so there is no turn to call.
// Ownership:  the creator ends every call and stream, and destroys this before the node core.
// Thread:     the shard loop.

struct etcd_config {
    struct node_id self;
    const struct env *env;
    struct hlc_clock *hlc;
    struct heap *timers;  // the node's, fired in each turn
    struct gateway *gateway;
    struct watches *watches;
    struct replica_table *table;
    struct apply *apply;
    struct shard_map *map;
    uint64_t memory_size;  // for rows, commits and responses in progress
    uint64_t progress_ns;  // the interval of progress_notify
    uint64_t txn_ops_max;  // in each list of a Txn; at most 1,024
    // False for a keyspace that is deleted or still being filled: its leases do not expire. May be
    // NULL.
    bool (*is_in_use)(void *ctx, uint32_t keyspace);
    // Returns the next keyspace in use that has manual compaction, or 0. May be NULL.
    uint32_t (*manual_keyspace_after)(void *ctx, uint32_t keyspace);
    // Reports on such a keyspace, as in node_history. Returns its size if history may deserve a
    // warning, or else 0.
    uint64_t (*report_history)(void *ctx, uint32_t keyspace, struct hlc_ts compacted,
                               bool has_leases, bool dominates);
    void *ctx;
};

struct etcd {
    struct etcd_config config;
    struct fair_pool memory;  // in bytes, by etcd_caller.owner
    uint32_t keyspace;        // the one that is served; 0 = none
    // Set by the creator: when that keyspace got its name. Clients may hold older revisions from
    // another keyspace, so those count as compacted.
    struct hlc_ts named_at;
    bool is_original;  // its history began then, so etcd's first revisions mean its beginning
    // Each of these is private to its module.
    uint64_t mark_fresh_until_ns;  // serializable reads need no floor until then
    uint64_t isolated_until_ns;    // and until then they assume that there is no quorum
    uint64_t waiting_size;         // of the plans of reads that wait for memory
    struct etcd_count *counts;
    struct etcd_watches *watch_state;
    struct etcd_leases *leases;
    struct etcd_keeper *keeper;
    struct etcd_history *history;
    struct etcd_contender *contenders;
    void (*destroy_contenders)(struct etcd *self);  // set with the first one
};

struct etcd *etcd_create(const struct etcd_config *config);
void etcd_destroy(struct etcd *self);
// Names the served keyspace, or 0. Calls in progress keep theirs. Cheap if nothing changes, and
// safe in any callback.
void etcd_set_keyspace(struct etcd *self, uint32_t keyspace);

static inline uint64_t etcd_now(const struct etcd *self) {
    return env_now(self->config.env);
}

// --- The KV service.
// Invariants: a response shows the state at its header's revision. A write that may have been
//             applied is never reported as refused.
// Ownership:  `done` may free the call, or start another.
// Thread:     the shard loop, outside the callbacks of the gateway and the router.

// RangeRequest -> RangeResponse
void etcd_kv_range(struct etcd *self, struct etcd_call *call);
// PutRequest -> PutResponse
void etcd_kv_put(struct etcd *self, struct etcd_call *call);
// DeleteRangeRequest -> DeleteRangeResponse
void etcd_kv_delete_range(struct etcd *self, struct etcd_call *call);
// TxnRequest -> TxnResponse
void etcd_kv_txn(struct etcd *self, struct etcd_call *call);
// CompactionRequest -> HeaderResponse
void etcd_kv_compact(struct etcd *self, struct etcd_call *call);

// --- The Watch service.
// Invariants: a watch gets each event of its range once and in order, or is canceled. Only
//             fragments divide a revision. No event is sent before its commit is published.
// Ownership:  `struct etcd` owns the shared state; a stream owns its watches.
// Thread:     the shard loop.

// Takes WatchRequests and sends WatchResponses. The stream outlives its last request.
//
// `caller.permits` is asked again before each message with events. If another keyspace takes the
// name, the transport must end the stream. Watches that resume there end as compacted.
extern const struct etcd_stream_method etcd_watch_method;

// --- The Lease service.
// Invariants: a lease lasts for its TTL after the start of its grant, and of each acknowledged
//             keep-alive, unless it is revoked. Once it is reported gone, so are its keys.
// Thread:     the shard loop.

// LeaseGrantRequest -> LeaseGrantResponse
void etcd_lease_grant(struct etcd *self, struct etcd_call *call);
// LeaseRevokeRequest -> HeaderResponse
void etcd_lease_revoke(struct etcd *self, struct etcd_call *call);
// LeaseTimeToLiveRequest -> LeaseTimeToLiveResponse
void etcd_lease_time_to_live(struct etcd *self, struct etcd_call *call);
// Empty -> LeaseLeasesResponse
void etcd_lease_leases(struct etcd *self, struct etcd_call *call);
// LeaseKeepAliveRequest -> LeaseKeepAliveResponse, in order. Ends after the last response.
extern const struct etcd_stream_method etcd_lease_keep_alive;

// --- The Lock and Election services.
// Invariants: a contender's key is the name, a slash and its lease id in hexadecimal. The key with
//             the lowest create revision holds the lock or leads, as in the Go client's recipes.
// Thread:     the shard loop.

// LockRequest -> LockResponse. May have no deadline.
void etcd_lock(struct etcd *self, struct etcd_call *call);
// UnlockRequest -> HeaderResponse
void etcd_unlock(struct etcd *self, struct etcd_call *call);
// CampaignRequest -> CampaignResponse. May have no deadline.
void etcd_election_campaign(struct etcd *self, struct etcd_call *call);
// ProclaimRequest -> HeaderResponse
void etcd_election_proclaim(struct etcd *self, struct etcd_call *call);
// LeaderRequest -> LeaderResponse
void etcd_election_leader(struct etcd *self, struct etcd_call *call);
// ResignRequest -> HeaderResponse
void etcd_election_resign(struct etcd *self, struct etcd_call *call);
// One LeaderRequest -> a LeaderResponse for each leader and each value that it proclaims.
extern const struct etcd_stream_method etcd_election_observe;

// --- Asynchronous reads and commits for the etcd services, one at a time per etcd_op.
// Invariants: `done` is called once, by the deadline, and always from a timer, so it may start the
//             next operation or free the op. A commit that may have been applied ends with OK or
//             UNKNOWN_OUTCOME. Requests and rows are charged to etcd.memory.
// Ownership:  arguments are copied, and may point into the previous result. A result lasts until
//             the next operation starts. All keys are full keys.
// Thread:     the shard loop, outside the callbacks of the gateway and the router.

struct etcd_op;
typedef void (*etcd_op_fn)(struct etcd_op *op);

// The numbers are zero for a key that does not exist.
struct etcd_row {
    bool found;
    struct slice key;  // scans only
    struct slice value;
    struct hlc_ts ts;  // of the last write or deletion, for COMMAND_VERSION_EQUALS
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
    struct slice writers;  // only from a scan that asks for them
};

struct etcd_op {
    struct etcd *etcd;
    uint32_t keyspace;
    uint64_t owner;
    struct command_stamp stamp;
    // The caller may change these between operations.
    void *ctx;
    uint64_t deadline_ns;
    bool privileged;
    bool needs_leader;    // a floor fails early, with NOT_LEADER
    bool is_local;        // reads go to the nearest replica, and need no quorum
    bool is_unordered;    // commits take no floor, and are not published
    bool holds_claims;    // as in router_call
    bool is_required;     // a read waits for memory instead of failing
    bool trusts_lease;    // a floor needs no quorum, so a paused leader may give a stale one
    struct hlc_ts begin;  // as in router_call
    struct hlc_ts floor;  // spares a commit its own; zero = none
    // The result.
    enum status status;
    struct hlc_ts ts;     // the floor, the snapshot, or the timestamp of the outcome
    uint64_t count;       // of rows, read or counted
    bool more;            // the scan continues at `resume`, even after an empty page
    struct slice resume;  // the next start, or the next end in reverse
    // Private.
    etcd_op_fn done;
    struct router_call call;
    struct gateway_tick tick;
    struct timer timer;
    struct buf request;
    struct buf result;
    struct codec_reader rows;
    uint64_t charged;
    uint32_t attempts;
    bool is_calling;
    bool is_in_doubt;
    bool is_starting;
    uint64_t work;  // rows read on the loop since it last yielded
};

// Uses the caller's keyspace, owner, stamp and flags; checks no permission. Set deadline_ns next.
void etcd_op_init(struct etcd_op *self, struct etcd *etcd, const struct etcd_caller *caller,
                  void *ctx);
// Frees the result, and abandons a running operation without calling `done`. A commit may still
// apply. The op can be used again.
void etcd_op_deinit(struct etcd_op *self);
// Translates the status of a failed operation. The text lasts as long as the result.
struct etcd_error etcd_op_error(const struct etcd_op *self);

// Calls `done` in a later turn of the loop.
void etcd_op_yield(struct etcd_op *self, etcd_op_fn done);
// Gets a published timestamp that covers every call that has ended. A quorum confirms it.
void etcd_op_floor(struct etcd_op *self, etcd_op_fn done);
// The same, and it is at least `ts`.
void etcd_op_publish(struct etcd_op *self, struct hlc_ts ts, etcd_op_fn done);

// Reads 1 to COMMAND_READ_KEYS_MAX keys at exactly `at`, without a tick. With is_local, zero lets
// the replicas choose.
void etcd_op_read(struct etcd_op *self, struct hlc_ts at, const struct slice *keys, uint32_t count,
                  etcd_op_fn done);
// Reads one page at scan->snapshot.at.
void etcd_op_scan(struct etcd_op *self, const struct command_scan *scan, etcd_op_fn done);
void etcd_op_count(struct etcd_op *self, struct hlc_ts at, struct command_span range,
                   etcd_op_fn done);
// Finds the newest snapshot of the range that nearby replicas can serve.
void etcd_op_pin(struct etcd_op *self, struct command_span range, etcd_op_fn done);
// Takes the next row of a read or scan. Returns false after the last.
bool etcd_op_next_row(struct etcd_op *self, struct etcd_row *out);
// Hands over the memory that the rows point into, no longer charged. etcd_op_next_row still works.
struct buf etcd_op_steal_rows(struct etcd_op *self);

// Reads the compacted revision as of `at`, a floor. etcd_op_compacted then returns the one that
// applies to a request for `revision`, or -1.
void etcd_op_read_compacted(struct etcd_op *self, struct hlc_ts at, etcd_op_fn done);
int64_t etcd_op_compacted(struct etcd_op *self, int64_t revision);
// The same for a caller that has read ETCD_KEY_COMPACTED itself.
int64_t etcd_op_compacted_by(const struct etcd_op *self, const struct etcd_row *row,
                             int64_t revision);

// Commits, and retries while the outcome is unknown. A zero id gets a new one.
// After ABORTED_RETRY, nothing was or will be applied, and the id is free for another commit. Only
// a lease renewal may have conflicted with its own earlier attempt.
void etcd_op_commit(struct etcd_op *self, const struct command_commit *commit, etcd_op_fn done);
struct txn_id etcd_txn_id(const struct etcd *etcd);

struct etcd_row etcd_row_of(const struct command_row *row);
// The message points into the row's key and value.
Etcdpb__KeyValue etcd_row_message(const struct etcd_row *row);

static inline struct slice etcd_slice(ProtobufCBinaryData data) {
    return slice_make(data.data, data.len);
}

static inline ProtobufCBinaryData etcd_binary(struct slice slice) {
    return (ProtobufCBinaryData){slice.size, (uint8_t *)slice.data};
}
