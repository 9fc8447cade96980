// SPDX-License-Identifier: Apache-2.0
// etcd_call.h - calls and streams of the etcd API, whichever wire format carries them.
// Invariants: a call or stream ends exactly once, and a call by its deadline. No key is read or
//             written before the caller's permission for it has been checked.
// Ownership:  the transport owns these structs until they end. A response lives during its
//             callback.
// Thread:     the shard loop.
// See:        txn/etcd/README.md
#pragma once

#include "dataplane/base/bytes.h"
#include "txn/command/command_context.h"
#include "txn/etcd/etcd.pb-c.h"

struct etcd;

// A gRPC status. Clients compare both fields with those of etcd's errors.
struct etcd_error {
    int code;
    const char *text;
};

enum etcd_access {
    ETCD_READ,
    ETCD_WRITE,
    ETCD_WRITE_OPTIONAL,  // the call goes on without it, so a denial is not audited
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
