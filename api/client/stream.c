// SPDX-License-Identifier: Apache-2.0
// Batch streams: one per node, made when there is something to send, made anew after a failure.
// Requests gather while a write is in flight and leave as one message.
//
// A message is handed to the core only while the channel is READY. So a request whose message was
// never handed over certainly did not reach the node, and a cluster that is down is reported as
// ABORTED rather than UNKNOWN.
#include "api/client/stream.h"

#include "api/client/failover.h"
#include "api/client/stale.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <grpc/slice.h>

#include <string.h>

enum { LC_ITEM_OVERHEAD = 24, LC_SLOT_BITS = 32, LC_PENDING_MIN = 64, LC_REPLIES_PER_FLUSH = 64 };
enum { LC_FAST_MESSAGE_SIZE_MAX = 512 << 10, LC_PERIOD_MS = 500 };
static const uint64_t LC_WATCH_NS = UINT64_C(200000000);
static const uint64_t LC_MS = UINT64_C(1000000);

// What the server gets of the time that is left: its answer has to travel, too.
static uint32_t lc_server_timeout(uint64_t deadline_ns, uint64_t now_ns) {
    uint64_t left_ms = deadline_ns > now_ns ? (deadline_ns - now_ns) / LC_MS : 0;
    uint64_t travel_ms = left_ms / 8 < 50 ? left_ms / 8 : 50;
    left_ms -= travel_ms;
    if (left_ms == 0) { return 1; }
    return left_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)left_ms;
}

// The array starts over when its beginning is free; it grows to the number of requests in flight.
void lc__stream_send(struct lc_node *node, const struct lc_request *request) {
    uint32_t end = node->pending_first + node->pending_count;
    if (end == node->pending_capacity && node->pending_first > 0) {
        memmove(node->pending, node->pending + node->pending_first,
                node->pending_count * sizeof(*node->pending));
        node->pending_first = 0;
        end = node->pending_count;
    }
    ARRAY_RESERVE(node->pending, end, node->pending_capacity, LC_PENDING_MIN);
    node->pending[end] = (struct lc_pending){request->slot, request->generation};
    node->pending_count++;
}

// --- Connecting ---

static void lc_watch(struct lc_node *node, grpc_connectivity_state state) {
    node->connecting = true;
    node->connect_tag = (struct lc_tag){.event = LC_EVENT_CONNECT, .owner = node};
    atomic_fetch_add_explicit(&node->connect_tag.order, 1, memory_order_release);
    lc__link_watch(node->link, state, lc__now_ns() + LC_WATCH_NS, node->client->cq,
                   &node->connect_tag);
}

void lc__fail_sent(struct lc_node *node, const struct lc_error *error, bool unread) {
    struct lc_client *self = node->client;
    struct lc_request *ended = NULL;
    while (node->sent != NULL) {
        struct lc_request *request = node->sent;
        const bool is_unread = unread && request->unary == NULL;
        if (lc__kind_commits(request->kind) && request->handed && !is_unread) {
            request->maybe_applied = true;
        }
        if (lc__attempt_ended(request, error)) {
            request->next_done = ended;
            ended = request;
        }
    }
    node->pending_first = 0;
    node->pending_count = 0;
    node->has_parked = false;
    (void)pthread_mutex_unlock(&self->mu);
    while (ended != NULL) {
        struct lc_request *request = ended;
        ended = request->next_done;
        struct lc_result result = lc__result_of(error);
        if (request->maybe_applied) { result.status = STATUS_UNKNOWN_OUTCOME; }
        lc__request_end(request, &result);
    }
    (void)pthread_mutex_lock(&self->mu);
}

// Whether messages may be handed to the core; if not, the way there is watched. Mutex held.
static bool lc_connected(struct lc_node *node) {
    grpc_connectivity_state state = lc__link_state(node->link, true);
    if (state == GRPC_CHANNEL_READY) { return true; }
    if (!node->connecting && !node->client->closing) { lc_watch(node, state); }
    return false;
}

void lc__on_connect(struct lc_node *node) {
    struct lc_client *self = node->client;
    (void)pthread_mutex_lock(&self->mu);
    grpc_connectivity_state state = lc__link_state(node->link, true);
    node->connecting = false;
    if (state == GRPC_CHANNEL_READY) { lc__failover_answered(node); }
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE && node->stream == NULL && !self->closing) {
        lc__node_failed(node, lc__now_ns());
        struct err cause = {0};
        (void)err_set(&cause, STATUS_UNAVAILABLE, "%.80s: the node cannot be reached",
                      node->address);
        struct lc_error error = {.status = cause.status,
                                 .message = slice_from_string(cause.message)};
        lc__explain(self, &error, &cause);
        lc__fail_sent(node, &error, false);
    }
    (void)pthread_mutex_unlock(&self->mu);  // the flush after each event goes on
}

// --- Writing ---

static void lc_start_read(struct lc_stream *stream) {
    lc__start_batch(stream->call, &LC_OP_RECEIVE(&stream->in), 1, &stream->read);
}

static void lc_start_write(struct lc_stream *stream, bool first) {
    const grpc_op ops[] = {stream->ending.open, LC_OP_SEND(stream->out)};
    lc__start_batch(stream->call, first ? ops : &ops[1], first ? 2 : 1, &stream->written);
}

static void lc_start_receiving(struct lc_stream *stream) {
    lc__start_batch(stream->call, &LC_OP_STATUS(&stream->ending), 1, &stream->status_tag);
    lc__start_batch(stream->call, &LC_OP_HEADERS(&stream->ending), 1, &stream->initial);
    lc_start_read(stream);
}

struct lc_stream *lc__stream_create(struct lc_node *node) {
    struct lc_stream *stream = mem_alloc(sizeof(*stream));
    stream->client = node->client;
    stream->node = node;
    stream->written = (struct lc_tag){.event = LC_EVENT_STREAM_WRITTEN, .owner = stream};
    stream->read = (struct lc_tag){.event = LC_EVENT_STREAM_READ, .owner = stream};
    stream->initial = (struct lc_tag){.event = LC_EVENT_STREAM_INITIAL, .owner = stream};
    stream->status_tag = (struct lc_tag){.event = LC_EVENT_STREAM_ENDED, .owner = stream};
    stream->call =
        lc__link_route(node->link, LC_ROUTE_BATCH, node->client->cq, UINT64_MAX, &stream->ending);
    return stream;
}

static void lc_put_item(struct proto_writer *w, struct lc_request *request, uint64_t now_ns) {
    uint64_t tag = (uint64_t)request->generation << LC_SLOT_BITS | request->slot;
    size_t item = proto_open(w, 1, request->body.size + LC_ITEM_OVERHEAD);
    proto_put_uint(w, 1, tag);
    proto_put_uint(w, 2, lc_server_timeout(request->deadline_ns, now_ns));
    proto_put_bytes_always(w, (uint32_t)request->kind, buf_slice(&request->body));
    proto_put_uint(w, 8, lc__kind_reads(request->kind));  // accepts_parts
    proto_close(w, item);
    request->handed = true;
    request->handed_ns = now_ns;
}

// Returns the size of a message that the link has proved to carry within a liveness tick.
static size_t lc_message_size_max(struct lc_stream *stream, uint64_t now_ns) {
    if (stream == NULL) { return LC_MESSAGE_SIZE_SOFT_MAX; }
    const uint64_t elapsed_ms = (now_ns - stream->period_ns) / LC_MS;
    if (elapsed_ms >= LC_PERIOD_MS) {
        stream->tick_size = stream->period_size * LC_TICK_MS / elapsed_ms;
        stream->period_ns = now_ns;
        stream->period_size = 0;
    }
    const uint64_t size = stream->tick_size;
    if (size > LC_FAST_MESSAGE_SIZE_MAX) { return LC_FAST_MESSAGE_SIZE_MAX; }
    return size > LC_MESSAGE_SIZE_SOFT_MAX ? size : LC_MESSAGE_SIZE_SOFT_MAX;
}

// Encodes the node's next message into client->message. Mutex held.
static void lc_encode_message(struct lc_node *node) {
    struct lc_client *self = node->client;
    struct proto_writer w;
    uint64_t now_ns = lc__now_ns();
    const size_t size_max = lc_message_size_max(node->stream, now_ns);
    uint32_t count = 0;
    buf_reset(&self->message);
    proto_writer_init(&w, &self->message);
    while (node->pending_count > 0 && count < LC_MESSAGE_ITEMS_MAX) {
        const struct lc_pending *next = &node->pending[node->pending_first];
        struct lc_request *request = lc__request_of(self, next->slot, next->generation);
        if (request != NULL && count > 0 && self->message.size + request->body.size > size_max) {
            break;
        }
        node->pending_first++;
        node->pending_count--;
        if (request == NULL) { continue; }
        lc_put_item(&w, request, now_ns);
        count++;
    }
    if (node->pending_count == 0) { node->pending_first = 0; }
    // One body of at most LC_MESSAGE_SIZE_MAX, or several that stay below the soft maximum.
    ASSERT(w.status == STATUS_OK);
}

void lc__stream_write(struct lc_stream *stream) {
    ASSERT(!stream->writing);
    const bool first = !stream->metadata_sent;
    struct lc_client *self = stream->client;
    stream->out = lc__byte_buffer(buf_slice(&self->message));
    stream->writing = true;
    stream->metadata_sent = true;
    stream->ops += first ? 4 : 1;
    self->stats.messages++;
    if (self->message.capacity > LC_MESSAGE_KEPT_MAX) {
        buf_deinit(&self->message);
        buf_init(&self->message, 2 * LC_MESSAGE_SIZE_MAX);
    }
    (void)pthread_mutex_unlock(&self->mu);
    // `writing` keeps others out, and the operations counted keep the stream.
    lc_start_write(stream, first);
    if (first) { lc_start_receiving(stream); }
    (void)pthread_mutex_lock(&self->mu);
    lc__start_cancelled(self);
}

void lc__stream_half_close(struct lc_stream *stream) {
    struct lc_client *self = stream->client;
    ASSERT(!stream->writing);
    if (!lc__may_start(self)) { return; }
    stream->writing = true;
    stream->ops++;
    (void)pthread_mutex_unlock(&self->mu);
    lc__start_batch(stream->call, &LC_OP_CLOSE, 1, &stream->written);
    (void)pthread_mutex_lock(&self->mu);
    lc__start_cancelled(self);
}

// Mutex held, and given up while the batch starts.
static void lc_close_if_drained(struct lc_stream *stream) {
    if (stream->is_closed || stream->writing || stream->ended) { return; }
    for (const struct lc_request *it = stream->node->sent; it != NULL; it = it->next) {
        if (!it->by_unary) { return; }
    }
    stream->is_closed = true;
    lc__stream_half_close(stream);
}

// True when the node had something to send. The mutex is held, and given up while a batch starts.
static bool lc_node_flush(struct lc_node *node) {
    struct lc_client *self = node->client;
    if (node->has_parked && lc_connected(node)) { lc__requests_unpark(node); }
    if (node->pending_count == 0 && node->stream != NULL && node->stream->has_old_token) {
        lc_close_if_drained(node->stream);
    }
    if (node->pending_count == 0 ||
        (node->stream != NULL && (node->stream->writing || node->stream->ended))) {
        return false;
    }
    if (node->stream == NULL && !lc_connected(node)) { return false; }
    if (!lc__may_start(self)) { return false; }
    lc_encode_message(node);
    if (self->message.size == 0) {  // all of it ended meanwhile
        lc__start_cancelled(self);
        return false;
    }
    if (node->stream == NULL) { node->stream = lc__stream_create(node); }
    lc__stream_write(node->stream);
    return true;
}

void lc__streams_flush(struct lc_client *self) {
    (void)pthread_mutex_lock(&self->mu);
    for (uint32_t i = 0; i < self->node_count; i++) {
        (void)lc_node_flush(self->nodes[i]);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

// --- Replies ---

static void lc_reply_error(const struct lc_stream *stream, struct lc_request *request,
                           struct slice detail) {
    struct lc_client *self = stream->client;
    struct lc_error error;
    if (lc__decode_error(detail, &error) != STATUS_OK) {
        error = (struct lc_error){.status = STATUS_CORRUPT};
        request->maybe_applied = true;
    }
    error.certificate = stream->ending.certificate;
    (void)pthread_mutex_lock(&self->mu);
    bool over = lc__attempt_ended(request, &error);
    (void)pthread_mutex_unlock(&self->mu);
    if (!over) { return; }
    struct lc_result result = lc__result_of(&error);
    lc__request_end(request, &result);
}

static void lc_reply_response(struct lc_client *self, struct lc_request *request,
                              struct slice message) {
    struct lc_result result = {.outcome = LC_COMMITTED, .status = STATUS_OK};
    enum status st = lc__decode_response(&self->rows, request->kind, message, &result);
    (void)pthread_mutex_lock(&self->mu);
    lc__request_detach(request);
    lc__note_result(self, &result);
    (void)pthread_mutex_unlock(&self->mu);
    if (st != STATUS_OK) {
        request->maybe_applied = true;
        lc__request_end_status(request, st, "cannot decode the response");
        return;
    }
    lc__request_end(request, &result);
}

static void lc_reply(struct lc_stream *stream, const struct lc_batch_reply *reply) {
    struct lc_client *self = stream->client;
    struct lc_request *request = NULL;
    (void)pthread_mutex_lock(&self->mu);
    if (stream->shared != NULL) {
        lc__shared_reply(stream->shared, reply);
    } else {
        request =
            lc__request_of(self, (uint32_t)reply->tag, (uint32_t)(reply->tag >> LC_SLOT_BITS));
    }
    if (request != NULL && request->handed_ns >= stream->period_ns) {
        stream->period_size += request->body.size;
    }
    (void)pthread_mutex_unlock(&self->mu);
    if (request == NULL) { return; }
    // This thread alone ends requests that were sent, so it is still there.
    if (reply->field == LC_FIELD_ERROR) {
        lc_reply_error(stream, request, reply->body);
    } else if (reply->field == lc__kind_reply_field(request->kind)) {
        lc_reply_response(self, request, reply->body);
    }
}

// Returns false if a reply cannot be decoded.
static bool lc_replies(struct lc_stream *stream, struct slice message) {
    struct lc_client *self = stream->client;
    struct proto_reader r;
    struct proto_field field;
    uint32_t count = 0;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number == 1) {
            struct lc_batch_reply reply;
            const struct slice encoded = proto_get_bytes(&r, &field);
            if (lc__batch_reply_decode(&stream->parts, encoded, &reply) != STATUS_OK) {
                return false;
            }
            if (reply.field == 0) { continue; }
            lc_reply(stream, &reply);
            lc__batch_reply_release(&stream->parts, &reply);
            // What the callbacks sent so far leaves while the rest is read: otherwise all that is
            // in flight would move to and fro as one message, and one side always wait for the
            // other.
            if (++count % LC_REPLIES_PER_FLUSH == 0) { lc__streams_flush(self); }
        }
        if (field.number == 2) { self->stats.load_percent = proto_get_uint32(&r, &field); }
    }
    return true;
}

// --- Events ---

void lc__stream_destroy(struct lc_stream *stream) {
    ASSERT(stream->ops == 0);
    buf_deinit(&stream->parts.joined);
    lc__ending_clear(&stream->ending);
    if (stream->in != NULL) { grpc_byte_buffer_destroy(stream->in); }
    if (stream->out != NULL) { grpc_byte_buffer_destroy(stream->out); }
    grpc_call_unref(stream->call);
    mem_free(stream);
}

static void lc_on_read(struct lc_stream *stream, bool ok) {
    struct lc_client *self = stream->client;
    if (!ok || stream->in == NULL) { return; }  // the end comes by itself
    grpc_slice flat = lc__flat(stream->in);
    grpc_byte_buffer_destroy(stream->in);
    stream->in = NULL;
    const bool decoded = lc_replies(stream, lc__slice(&flat));
    if (!decoded) { (void)grpc_call_cancel(stream->call, NULL); }
    grpc_slice_unref(flat);
    (void)pthread_mutex_lock(&self->mu);
    stream->node->failures = 0;
    lc__failover_answered(stream->node);
    stream->lossy = stream->lossy || !decoded;
    bool again = decoded && (!stream->ended || stream->refused) && lc__may_start(self);
    if (again) { stream->ops++; }
    (void)pthread_mutex_unlock(&self->mu);
    if (again) {
        lc_start_read(stream);
        lc__started(self);
    }
}

// Ends the attempts that the stream has left without an answer. Mutex held.
static void lc_stream_over(struct lc_stream *stream) {
    struct lc_node *node = stream->node;
    struct lc_error error;
    lc__error_of_call(&stream->ending, &error);
    // A node that refuses the stream has answered all that it has begun. Other ends of the stream
    // say nothing about a request, which is tried elsewhere.
    const bool unread = stream->refused && !stream->lossy && lc__was_told(&stream->ending);
    if (stream->shared != NULL) {
        lc__shared_over(stream->shared, unread);
        return;
    }
    if (stream->is_closed && stream->ending.code == GRPC_STATUS_OK) {
        node->stream = NULL;
        return;
    }
    // A proxy's limit applies to the whole stream, so only a call of its own tells about a request.
    for (struct lc_request *it = node->sent; error.too_large && it != NULL; it = it->next) {
        it->by_unary = true;
    }
    if (!stream->refused) {
        const bool passes = status_is_retryable(error.status) && !error.too_large;
        error = (struct lc_error){.status = passes ? error.status : STATUS_UNAVAILABLE,
                                  .message = SLICE_LITERAL("the connection to the node was lost")};
    }
    node->stream = NULL;
    if (!stream->client->closing) {
        lc__node_failed(node, lc__now_ns());
        lc__fail_sent(node, &error, unread);
    }
}

// After a refusal the stream is over only when its last reply has been read. Mutex held.
static void lc_on_ended(struct lc_stream *stream) {
    struct lc_error error;
    lc__error_of_call(&stream->ending, &error);
    lc__stale_note_failure(stream->client, error.status);
    stream->ended = true;
    stream->refused = lc__is_refusal(error.status) ||
                      (error.status == STATUS_OVERLOADED && lc__was_told(&stream->ending)) ||
                      slice_equal(error.reason, SLICE_LITERAL(PROTO_REASON_WRONG_CLUSTER)) ||
                      slice_equal(error.field, SLICE_LITERAL(PROTO_EPOCH_KEY));
    if (!stream->refused) { lc_stream_over(stream); }
}

void lc__on_stream_event(struct lc_stream *stream, enum lc_event event, bool ok) {
    struct lc_client *self = stream->client;
    if (event == LC_EVENT_STREAM_INITIAL) { lc__epoch_learn(&stream->ending); }
    if (event == LC_EVENT_STREAM_READ) { lc_on_read(stream, ok); }
    (void)pthread_mutex_lock(&self->mu);
    if (event == LC_EVENT_STREAM_READ) { lc__epoch_refresh(stream->node); }
    stream->lossy = stream->lossy || !ok;
    if (event == LC_EVENT_STREAM_ENDED) { lc_on_ended(stream); }
    if (event == LC_EVENT_STREAM_WRITTEN) {
        grpc_byte_buffer_destroy(stream->out);
        stream->out = NULL;
        stream->writing = false;
    }
    if (stream->refused && stream->ops == 1) { lc_stream_over(stream); }
    ASSERT(stream->ops > 0);
    if (--stream->ops == 0 && stream->shared == NULL) { lc__stream_destroy(stream); }
    (void)pthread_mutex_unlock(&self->mu);
}
