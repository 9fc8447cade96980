// SPDX-License-Identifier: Apache-2.0
// etcd_server_internal.h - the method table, and the state of the server and its calls.
// Invariants: both ports run a method through the same rpc_handler.
// Ownership:  an etcd_job is the state of its rpc_call.
// Thread:     the shard loop, except where marked.
// See:        api/etcd/README.md
#pragma once

#include "api/etcd/core/etcd.h"
#include "api/etcd/etcd_server.h"
#include "api/proto/methods.h"
#include "api/rpc/rpc.h"
#include "dataplane/loop/mailbox.h"
#include "txn/gateway/gateway_rate.h"

#define ETCD_TOKEN_HEADER  "token"
#define ETCD_LEADER_HEADER "hasleader"
#define ETCD_HEALTH_PATH   "/lightcone.etcd.Probe/Health"

// Clients only check that the term never decreases.
enum { ETCD_RAFT_TERM = 1 };

enum etcd_kind {
    ETCD_UNARY,
    ETCD_LOCAL,  // unary, and needs no keyspace
    ETCD_WAIT,   // unary, and may wait indefinitely
    ETCD_SERVER_STREAM,
    ETCD_BIDI_STREAM,
};

struct etcd_method {
    struct proto_method rule;  // with the gRPC path
    const char *json_path;     // after "/v3/"; NULL = none
    const ProtobufCMessageDescriptor *request;
    const ProtobufCMessageDescriptor *response;
    enum etcd_kind kind;
    etcd_method_fn call;                      // for one response
    const struct etcd_stream_method *stream;  // otherwise
};

// The context of a registered method.
struct etcd_route {
    struct etcd_server *server;
    const struct etcd_method *method;
};

struct etcd_server {
    struct loop_task drain_task;  // must be first
    // Constant while the ports are open.
    struct etcd_server_config config;
    struct tls_keeper *tls;  // of the ports; NULL = plaintext
    struct rpc_listener *listener;
    struct etcd_route *routes;
    struct json_server *json;
    uint32_t drain_ms;
    // The loop's.
    struct etcd *etcd;       // NULL until the catalog is current
    bool has_provenance;     // in the served keyspace
    struct err unavailable;  // why no keyspace is served
    uint64_t cluster_id;
    uint64_t memory_charged;
    struct etcd_job *jobs;  // that a service is running
    struct timer drain_timer;
};

// A call or stream.
struct etcd_job {
    struct loop_task task;  // must be first
    atomic_uint events;     // whoever sets the first bit posts the task
    atomic_bool wants_writable;
    // Set by the poller before it posts.
    struct etcd_server *server;
    const struct etcd_method *method;
    ProtobufCMessage *request;
    uint64_t request_charge;
    struct rpc_error request_error;  // of a stream's message
    struct etcd_call call;
    // The loop's.
    struct etcd_stream stream;
    struct gateway_toll toll;
    struct etcd_job *prev, *next;
    struct timer timer;
    struct rpc_error failure;  // why it is being ended; the message is static
    size_t wanted_size;        // for which the stream had no room
    bool wants_room;
    bool wants_read;
    bool is_reading;
    bool is_running;
};

static inline struct etcd_job *etcd__job_of(struct etcd_call *call) {
    return (struct etcd_job *)(void *)((char *)call - offsetof(struct etcd_job, call));
}

// etcd_methods.c, any thread. The lookups return NULL for an unknown path.
extern const struct etcd_method ETCD__METHODS[];
extern const uint32_t ETCD__METHOD_COUNT;
const struct etcd_method *etcd__method(const char *path);
const struct etcd_method *etcd__json_method(const char *json_path);
// Returns what to use instead of an unsupported method, by its gRPC path or JSON path.
const char *etcd__advice(struct slice path);

// etcd_errors.c, any thread.
struct rpc_error etcd__rpc_error(const struct etcd_error *error);
void etcd__translate(struct rpc_call *call, struct rpc_error *error);

// etcd_deadline.c, any thread. `asked_ns` is the client's deadline, or UINT64_MAX.
uint64_t etcd__deadline_ns(const struct etcd_job *job, uint64_t asked_ns);

// etcd_job.c
struct rpc_method etcd__rpc_method(struct etcd_route *route);
// Ends a running job from a timer. It sends no more messages.
void etcd__job_abort(struct etcd_job *self, struct rpc_error failure);
// Ends a job that the service has let go of. NULL means OK.
void etcd__job_end(struct etcd_job *self, const struct etcd_error *error);
// Completes the header and encodes the response. Returns false if there is no memory.
bool etcd__job_pack(const struct etcd_job *self, ProtobufCMessage *response, struct buf *out);

// etcd_rate.c
// Returns false if the call is free. Otherwise starts or refuses it, possibly after a wait.
bool etcd__rate_takes(struct etcd_job *self);
// Pays for a service's response, which is NULL after an error.
void etcd__rate_settle(const struct etcd_job *self, const ProtobufCMessage *response);

// etcd_streams.c
void etcd__stream_open(struct etcd_job *self);
// Hands the request to the service.
void etcd__stream_deliver(struct etcd_job *self);
// Resumes whatever waited for the client to catch up.
void etcd__stream_resume(struct etcd_job *self);

// etcd_cluster.c
void etcd__status(struct etcd *etcd, struct etcd_call *call);
void etcd__health(struct etcd *etcd, struct etcd_call *call);
void etcd__member_list(struct etcd *etcd, struct etcd_call *call);
void etcd__alarm(struct etcd *etcd, struct etcd_call *call);
void etcd__defragment(struct etcd *etcd, struct etcd_call *call);
void etcd__authenticate(struct etcd *etcd, struct etcd_call *call);
void etcd__auth_status(struct etcd *etcd, struct etcd_call *call);
