// SPDX-License-Identifier: Apache-2.0
// stream_internal.h - what the methods share: events on the loop, messages of a bounded size, signs
// of life.
// Invariants: a message goes to gRPC when the one before has been written, so none are joined.
// Ownership:  a stream is the head of its call's state.
// Thread:     the loop, but for `events` and `request`.
// See:        api/stream/README.md
#pragma once

#include "api/access/access.h"
#include "api/rpc/admission.h"
#include "api/stream/stream.h"
#include "controlplane/node/node_core.h"

struct stream;

struct stream_kind {
    // Takes a request. Any other status than OK ends the call.
    enum status (*take)(struct stream *self, struct slice request, struct err *err);
    // Tells that the client sends no more; NULL for a method with one request.
    void (*leave)(struct stream *self);
    // Completes the message that is about to go. Returns false to send an empty one only as a sign
    // of life.
    bool (*fill)(struct stream *self, struct proto_writer *w);
    bool (*is_stalled)(const struct stream *self);
    // Gives back what `take` has opened.
    void (*end)(struct stream *self);
    // Tells before each message whether the stream can go on. May be NULL.
    enum status (*check)(struct stream *self, struct err *err);
};

struct stream {
    struct loop_task task;  // first
    const struct stream_kind *kind;
    struct streams *streams;
    struct node_core *core;  // NULL until the first request is taken
    atomic_uint events;
    struct slice request;
    struct stream_message *messages;
    uint32_t message_count;
    uint64_t charged;  // for the messages, in RPC_POOL_REPLIES
    struct timer flush;
    struct timer beat;
    struct slice name;    // of the keyspace, if the stream follows that; see stream__follow
    struct slice commit;  // the id of a commit in flight, which an error leaves in doubt
    uint32_t keyspace;
    uint32_t stalls;  // beats in a row
    bool is_bare;     // the request has the bare name of an active-active keyspace
    bool allows_deleted;
    bool is_replaced;  // `name` belongs to another keyspace now
    bool owes_sign;
    bool writing;
    bool ended;
    bool canceled;  // by the client, or with its connection
};

// Begins a call, on its poller.
void stream__start(struct streams *streams, struct rpc_call *call, const struct stream_kind *kind,
                   struct slice request);
// Returns the buffer that takes the next item of a repeated field; NULL when the client lags too
// far.
struct buf *stream__out(struct stream *self);
// Charges the queued messages, even if the pool is full.
void stream__charge(struct stream *self);
// Returns whether `fill` may add so many bytes. If not, it is called again soon.
bool stream__may_fill(struct stream *self, size_t size);
// Has `fill` called once the client can take a message. The argument is the stream.
void stream__wake(void *stream);
// Ends the call; `text` is for a status other than OK.
void stream__end(struct stream *self, enum status st, const char *text);
void stream__fail(struct stream *self, const struct rpc_error *error);
// Starts a gateway call, with the deadline and the privileges of the stream.
void stream__call(struct stream *self, struct router_call *call);
// Ends the stream because such a call, which changed nothing, has failed with `st`.
void stream__read_failed(struct stream *self, enum status st, const struct router_result *result);
// For a method with one request, before stream__keyspace: when another keyspace takes this name,
// calls `end` and `take` again instead of failing. An empty name follows nothing.
void stream__follow(struct stream *self, struct slice name);
// Returns whether that is about to happen; otherwise the name is checked only once per second. With
// `needs_name` it also happens if no keyspace has the name, and `take` then fails.
bool stream__awaits_reopening(struct stream *self, bool needs_name);
// Finds a keyspace by name, or without one by id. NOT_FOUND, or a refusal of the caller.
NODISCARD enum status stream__keyspace(struct stream *self, struct slice name, uint32_t id,
                                       const struct catalog_keyspace **out, struct err *err);
// Needs a grant for as long as the stream lasts. The range is of user keys of its keyspace.
NODISCARD enum status stream__permit(struct stream *self, struct slice start, struct slice end,
                                     enum access_use use, struct err *err);
NODISCARD enum status stream__permit_span(struct stream *self, struct access_span span,
                                          enum access_use use, struct err *err);
NODISCARD enum status stream__garbage(struct err *err);

// The handlers that all methods share.
void stream__on_message(void *ctx, struct rpc_call *call, struct slice message);
void stream__on_half_closed(void *ctx, struct rpc_call *call);
void stream__on_writable(void *ctx, struct rpc_call *call);
void stream__on_end(void *ctx, struct rpc_call *call);
void stream__on_canceled(void *ctx, struct rpc_call *call);
#define STREAM_HANDLERS \
    .writable = stream__on_writable, .cancelled = stream__on_canceled, .drain = stream__on_end

struct rpc_method stream__subscribe_method(struct streams *streams);
struct rpc_method stream__watch_method(struct streams *streams);
struct rpc_method stream__acquire_method(struct streams *streams);
struct rpc_method stream__observe_method(struct streams *streams);
