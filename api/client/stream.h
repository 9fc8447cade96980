// SPDX-License-Identifier: Apache-2.0
// stream.h - the gRPC call of a Batch stream, for reads and commits or for shared.h.
// Invariants: at most one write is in flight. The first write starts the reading.
// Ownership:  a stream frees itself after its last event, unless it is shared.
// Thread:     the client's mutex is held. Writing and closing release it meanwhile.
// See:        api/client/README.md
#pragma once

#include "api/client/batch_reply.h"
#include "api/client/client_internal.h"

struct lc_stream {
    struct lc_client *client;
    struct lc_node *node;
    struct lc_shared *shared;  // its owner, or NULL
    grpc_call *call;
    uint32_t ops;  // batches that have not completed
    bool writing;
    bool metadata_sent;
    bool ended;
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
