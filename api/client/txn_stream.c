// SPDX-License-Identifier: Apache-2.0
// The stream of a transaction. Requests whose answers say nothing that the caller waits for (begin,
// write) are sent together with the next one, and their answers are read before its: a transaction
// of one read, any number of writes and a commit takes two round trips. When the first
// requests leave, the transaction joins a shared stream or opens its own.
//
// The stream ends before the deadline, so that there is time left to ask another node what became
// of a commit when this one is silent.
#include "api/client/failover.h"
#include "api/client/stale.h"
#include "api/client/stream.h"
#include "api/client/txn_internal.h"
#include "dataplane/base/assert.h"

#include <grpc/slice.h>

#include <string.h>

enum { LC_TXN_MESSAGE_MAX = LC_MESSAGE_SIZE_MAX, LC_TXN_HINT = 96, LC_TXN_RESERVE_PARTS = 4 };
enum { LC_TXN_QUEUED_SOFT_MAX = 1 << 20 };
// Just below the node's limit for a message, which would end the stream for all its transactions.
enum { LC_TXN_ITEM_SIZE_MAX = (17 << 20) - LC_MESSAGE_SIZE_SOFT_MAX };

// --- Ends ---

void lc__txn_fail(struct lc_txn *self, const struct lc_result *result) {
    ASSERT(result->status != STATUS_OK);
    if (self->over) { return; }
    struct lc_result end = *result;
    if (end.message.size == 0) { end.message = slice_from_string(status_text(end.status)); }
    memcpy(end.txn, self->id, LC_TXN_ID_SIZE);
    self->over = true;
    self->failed = true;
    lc__reply_fill(&self->end, &end);
}

void lc__txn_fail_status(struct lc_txn *self, enum status st, const char *text) {
    struct lc_result result = {
        .outcome = LC_ABORTED, .status = st, .message = slice_from_string(text)};
    lc__txn_fail(self, &result);
}

static void lc_txn_keep_retry(struct lc_txn *self, struct slice token) {
    if (token.size == 0) { return; }
    bytes_unref(self->retry);
    self->retry = bytes_copy(token);
}

static void lc_txn_fail_error(struct lc_txn *self, const struct lc_error *reported) {
    const struct lc_error error = lc__stale_review(self->client, *reported);
    const struct lc_result result = lc__result_of(&error);
    self->retry_after_ms = error.retry_after_ms;
    self->action = error.action;
    lc_txn_keep_retry(self, error.retry);
    lc__txn_fail(self, &result);
}

// --- Batches ---

static void lc_txn_batch(struct lc_txn *self, const grpc_op *ops, size_t count,
                         enum lc_txn_tag tag) {
    grpc_call_error error = grpc_call_start_batch(self->call, ops, count, &self->tags[tag], NULL);
    ASSERT(error == GRPC_CALL_OK);
}

// The call's deadline ends every wait.
static bool lc_txn_wait(struct lc_txn *self, enum lc_txn_tag tag) {
    const struct lc_awaited awaited = {self->node, self->call, self->cq, lc__now_ns()};
    grpc_event event = lc__failover_pluck(&awaited, &self->tags[tag], UINT64_MAX);
    ASSERT(event.type == GRPC_OP_COMPLETE);
    return event.success != 0;
}

// Sends the encoded message; waits until the transport has taken it.
static bool lc_txn_transmit(struct lc_txn *self, struct slice message, bool first) {
    grpc_byte_buffer *out = lc__byte_buffer(message);
    const grpc_op ops[] = {self->ending.open, LC_OP_SEND(out)};
    lc_txn_batch(self, first ? ops : &ops[1], first ? 2 : 1, LC_TXN_TAG_SENT);
    bool sent = lc_txn_wait(self, LC_TXN_TAG_SENT);
    grpc_byte_buffer_destroy(out);
    return sent;
}

static void lc_txn_call(struct lc_txn *self) {
    self->cq = grpc_completion_queue_create_for_pluck(NULL);
    self->call = lc__link_call(self->node->link, "/lightcone.v1.Data/Transact", self->cq,
                               self->until_ns, &self->ending);
    self->certificate = self->ending.certificate;
    lc_txn_batch(self, &LC_OP_STATUS(&self->ending), 1, LC_TXN_TAG_ENDED);
    lc_txn_batch(self, &LC_OP_HEADERS(&self->ending), 1, LC_TXN_TAG_INITIAL);
}

static void lc_txn_drop_answer(struct lc_txn *self) {
    if (self->has_answer) { grpc_slice_unref(self->answer); }
    self->has_answer = false;
}

// Waits until the core is done with the call; the status stays readable until lc_txn_release.
static void lc_txn_drain(struct lc_txn *self) {
    (void)lc_txn_wait(self, LC_TXN_TAG_INITIAL);
    (void)lc_txn_wait(self, LC_TXN_TAG_ENDED);
}

static void lc_txn_release(struct lc_txn *self) {
    lc__ending_clear(&self->ending);
    grpc_call_unref(self->call);
    grpc_completion_queue_shutdown(self->cq);
    grpc_completion_queue_destroy(self->cq);
    self->call = NULL;
}

static void lc_txn_leave(struct lc_txn *self, bool abandon) {
    lc__guest_leave(self->guest, abandon);
    self->guest = NULL;
}

void lc__txn_hang_up(struct lc_txn *self) {
    lc_txn_leave(self, !self->ended_in_node);
    lc_txn_drop_answer(self);
    if (self->call == NULL) { return; }
    (void)grpc_call_cancel(self->call, NULL);
    lc_txn_drain(self);
    lc_txn_release(self);
}

// Returns whether a node's error proves that the commit was not applied.
static bool lc_is_certain(const struct lc_error *error) {
    return error->action != PROTO_ACTION_RESOLVE && error->status != STATUS_UNKNOWN_OUTCOME;
}

static void lc_txn_avoid_node(struct lc_txn *self) {
    (void)pthread_mutex_lock(&self->client->mu);
    lc__node_failed(self->node, lc__now_ns());
    self->client->map_wanted = true;
    (void)pthread_mutex_unlock(&self->client->mu);
}

// The stream ended where an answer was awaited. A commit may have been applied, unless the node
// itself says that it turned the transaction away.
static void lc_txn_broke(struct lc_txn *self) {
    struct lc_client *client = self->client;
    struct lc_error error;
    // When sending failed the status may not have come yet.
    (void)grpc_call_cancel(self->call, NULL);
    lc_txn_drain(self);
    struct err cause = {0};
    lc__error_explained(client, &self->ending, &error, &cause);
    bool told = lc__was_told(&self->ending) || error.too_large;
    if (error.status == STATUS_OK) { error.status = STATUS_UNAVAILABLE; }
    if (!told) {
        lc_txn_avoid_node(self);
        if (error.status == STATUS_CANCELLED) { error.status = STATUS_UNAVAILABLE; }
    }
    if (told && lc_is_certain(&error)) { self->may_have_committed = false; }
    lc_txn_fail_error(self, &error);
    lc_txn_release(self);
}

// --- Answers ---

// If a request cannot be sent, the stream is over, and its answers or its status say why.
static bool lc_txn_transmit_queued(struct lc_txn *self) {
    bool first = self->call == NULL;
    if (first) { lc_txn_call(self); }
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, buf_slice(&self->queued));
    bool sent = true;
    while (sent && proto_next(&r, &field)) {
        sent = lc_txn_transmit(self, field.bytes, first);
        first = false;
    }
    // A commit is the last request.
    if (proto_next(&r, &field)) { self->may_have_committed = false; }
    buf_reset(&self->queued);
    return sent;
}

static bool lc_txn_next_own(struct lc_txn *self) {
    (void)lc_txn_transmit_queued(self);
    lc_txn_drop_answer(self);
    self->in = NULL;
    lc_txn_batch(self, &LC_OP_RECEIVE(&self->in), 1, LC_TXN_TAG_RECEIVED);
    (void)lc_txn_wait(self, LC_TXN_TAG_RECEIVED);
    if (self->in == NULL) {
        lc_txn_broke(self);
        return false;
    }
    self->answer = lc__flat(self->in);
    self->has_answer = true;
    self->response = lc__slice(&self->answer);
    grpc_byte_buffer_destroy(self->in);
    self->in = NULL;
    return true;
}

// Takes the next response of the guest's reply, and drops its request from the queue.
static bool lc_txn_pop(struct lc_txn *self) {
    struct proto_field field;
    do {
        if (!proto_next(&self->responses, &field)) { return false; }
    } while (field.number != 1);
    self->response = proto_get_bytes(&self->responses, &field);
    struct proto_reader r;
    proto_reader_init(&r, buf_slice(&self->queued));
    const bool was_asked = proto_next(&r, &field);
    ASSERT(was_asked);
    const uint8_t *rest = field.bytes.data + field.bytes.size;
    self->queued.size -= (size_t)(rest - self->queued.data);
    memmove(self->queued.data, rest, self->queued.size);
    return true;
}

static void lc_txn_fail_guest(struct lc_txn *self, const struct lc_guest_reply *reply) {
    if (reply->outcome == LC_GUEST_LOST ? reply->unread : lc_is_certain(&reply->error)) {
        self->may_have_committed = false;
    }
    if (!reply->told) { lc_txn_avoid_node(self); }
    lc_txn_fail_error(self, &reply->error);
    lc_txn_leave(self, true);
}

// Sends what is queued, and sets `response`. False: over.
static bool lc_txn_next(struct lc_txn *self) {
    if (self->call != NULL) { return lc_txn_next_own(self); }
    const struct slice requests = buf_slice(&self->queued);
    const bool is_first = self->guest == NULL;
    if (is_first) {
        self->guest = lc__guest_start(self->node, LC_FIELD_TRANSACT, requests, self->until_ns);
        if (self->guest == NULL) { return lc_txn_next_own(self); }
    } else if (lc_txn_pop(self)) {
        return true;
    } else if (self->responses.status != STATUS_OK) {
        lc__txn_fail_status(self, STATUS_CORRUPT, "cannot decode a response");
        return false;
    } else if (requests.size > LC_TXN_ITEM_SIZE_MAX) {
        self->may_have_committed = false;
        lc__txn_fail_status(
            self, STATUS_INVALID_ARGUMENT,
            "the request exceeds the size limit of the node (17 MiB); split it into smaller ones");
        lc_txn_leave(self, true);
        return false;
    } else {
        lc__guest_send(self->guest, requests);
    }
    const struct lc_guest_reply reply = lc__guest_wait(self->guest, UINT64_MAX, 0);
    self->certificate = reply.error.certificate;
    if (reply.outcome == LC_GUEST_UNSUPPORTED && is_first) {
        lc_txn_leave(self, false);
        return lc_txn_next_own(self);
    }
    if (reply.outcome != LC_GUEST_ANSWERED) {
        lc_txn_fail_guest(self, &reply);
        return false;
    }
    proto_reader_init(&self->responses, reply.body);
    if (!lc_txn_pop(self)) {
        lc__txn_fail_status(self, STATUS_CORRUPT, "cannot decode a response");
    }
    return !self->over;
}

// An error is the last answer.
static void lc_txn_on_error(struct lc_txn *self, struct slice detail) {
    struct lc_error error;
    if (lc__decode_error(detail, &error) != STATUS_OK) {
        lc__txn_fail_status(self, STATUS_CORRUPT, "cannot decode a response");
        return;
    }
    error.certificate = self->certificate;
    if (lc_is_certain(&error)) { self->may_have_committed = false; }
    // The node knows best where the outcome is kept. Without memory our own notes have to do.
    if (error.status == STATUS_UNKNOWN_OUTCOME && error.key.size > 0 && self->has_home &&
        lc__txn_set_home(self, error.key, false) != STATUS_OK) {
        self->home_is_unsure = true;
    }
    lc_txn_fail_error(self, &error);
}

static enum status lc_txn_on_begun(struct lc_txn *self, struct slice body) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, body);
    while (proto_next(&r, &field)) {
        if (field.number == 2) { self->begin = proto_get_fixed64(&r, &field); }
        if (field.number == 3) { lc_txn_keep_retry(self, proto_get_bytes(&r, &field)); }
    }
    return r.status;
}

// One TransactResponse: its kind, 0 when it does not decode.
static uint32_t lc_txn_take(struct lc_txn *self, struct slice *out_body) {
    struct proto_reader r;
    struct proto_field field;
    uint32_t kind = 0;
    *out_body = SLICE_EMPTY;
    proto_reader_init(&r, self->response);
    while (proto_next(&r, &field)) {
        if (field.number < LC_TXN_ERROR || field.number > LC_TXN_DOCS_FOUND) { continue; }
        kind = field.number;
        bool scalar = kind == LC_TXN_WRITTEN || kind == LC_TXN_ROLLED_BACK;
        if (!scalar) { *out_body = proto_get_bytes(&r, &field); }
    }
    self->ended_in_node =
        kind == LC_TXN_ERROR || kind == LC_TXN_COMMITTED || kind == LC_TXN_ROLLED_BACK;
    if (kind == LC_TXN_BEGUN && lc_txn_on_begun(self, *out_body) != STATUS_OK) { return 0; }
    return r.status == STATUS_OK ? kind : 0;
}

// --- Opening ---

static struct lc_node *lc_txn_route_by(const struct lc_txn *self, struct slice key) {
    uint8_t full[SHARD_KEY_SIZE_MAX];
    shard_keyspace_prefix(self->keyspace, full);
    size_t size = key.size < SHARD_USER_KEY_SIZE_MAX ? key.size : SHARD_USER_KEY_SIZE_MAX;
    if (size > 0) { memcpy(full + SHARD_KEYSPACE_PREFIX_SIZE, key.data, size); }
    return lc__map_route_near(self->client, slice_make(full, SHARD_KEYSPACE_PREFIX_SIZE + size),
                              lc__now_ns());
}

struct lc_opening {
    struct lc_txn *txn;
    struct slice key;
};

static struct lc_node *lc_txn_route(void *ctx) {
    struct lc_txn *self = ((struct lc_opening *)ctx)->txn;
    const struct slice key = ((struct lc_opening *)ctx)->key;
    struct lc_client *client = self->client;
    struct lc_node *node = self->turn_at;
    self->turn_at = NULL;
    (void)pthread_mutex_lock(&client->mu);
    if (!lc__node_is_usable(node, lc__now_ns())) {
        node = lc_txn_route_by(self, lc__hot_key_route(&client->hot_key, self->keyspace, key));
    }
    (void)pthread_mutex_unlock(&client->mu);
    return node;
}

static bool lc_txn_send_begin(struct lc_txn *self) {
    struct proto_writer w;
    (void)pthread_mutex_lock(&self->client->mu);
    uint64_t hlc = self->client->hlc;
    (void)pthread_mutex_unlock(&self->client->mu);
    size_t mark = lc__txn_message(self, LC_TXN_BEGIN, &w);
    proto_put_uint(&w, 2, self->keyspace);
    proto_put_bytes(&w, 3, slice_make(self->id, LC_TXN_ID_SIZE));
    proto_put_fixed64(&w, 4, self->begin);
    proto_put_fixed64(&w, 5, self->snapshot);
    proto_put_fixed64(&w, 6, hlc);
    proto_put_bytes(&w, 7, bytes_slice(self->retry));
    return lc__txn_send(self, &w, mark);
}

bool lc__txn_open(struct lc_txn *self, struct slice key) {
    if (self->over) { return false; }
    if (self->node != NULL) { return true; }
    uint64_t now_ns = lc__now_ns();
    if (now_ns >= self->deadline_ns) {
        lc__txn_fail_status(self, STATUS_DEADLINE_EXCEEDED, "deadline exceeded");
        return false;
    }
    uint64_t until_ns = self->deadline_ns - (self->deadline_ns - now_ns) / LC_TXN_RESERVE_PARTS;
    self->node = lc__failover_choose(lc_txn_route, &(struct lc_opening){self, key}, until_ns);
    self->until_ns = until_ns;
    self->owed = 1;
    return lc_txn_send_begin(self);
}

// --- Sending ---

size_t lc__txn_message(struct lc_txn *self, enum lc_txn_request kind, struct proto_writer *w) {
    buf_reset(&self->message);
    proto_writer_init(w, &self->message);
    return proto_open(w, (uint32_t)kind, LC_TXN_HINT);
}

bool lc__txn_send(struct lc_txn *self, struct proto_writer *w, size_t mark) {
    proto_close(w, mark);
    if (w->status == STATUS_OK) {
        proto_writer_init(w, &self->queued);
        proto_put_bytes(w, 2, buf_slice(&self->message));
    }
    if (w->status == STATUS_OK) { return true; }
    self->may_have_committed = false;
    lc__txn_fail_status(self, w->status, "the request is too large");
    return false;
}

bool lc__txn_flush(struct lc_txn *self) {
    struct proto_writer w;
    struct slice body;
    if (self->over) { return false; }
    if (self->writes.size == 0) { return true; }
    const size_t mark = lc__txn_message(self, LC_TXN_WRITE, &w);
    if (w.status == STATUS_OK) { w.status = buf_append(w.buf, buf_slice(&self->writes)); }
    buf_reset(&self->writes);
    if (!lc__txn_send(self, &w, mark)) { return false; }
    const bool is_full = self->queued.size > LC_TXN_QUEUED_SOFT_MAX;
    // A guest has only one item in flight.
    if (is_full && self->guest != NULL) { return lc__txn_receive(self, LC_TXN_WRITTEN, &body); }
    self->owed++;
    if (is_full && !lc_txn_transmit_queued(self)) {
        const bool answered = lc__txn_receive(self, LC_TXN_ERROR, &body);
        ASSERT(!answered);
    }
    return !self->over;
}

// --- Receiving ---

bool lc__txn_receive(struct lc_txn *self, enum lc_txn_answer wanted, struct slice *out_body) {
    ASSERT(self->node != NULL && !self->over);
    for (;;) {
        if (!lc_txn_next(self)) { return false; }
        uint32_t kind = lc_txn_take(self, out_body);
        if (kind == LC_TXN_ERROR) {
            lc_txn_on_error(self, *out_body);
            return false;
        }
        bool is_owed = kind == LC_TXN_BEGUN || kind == LC_TXN_WRITTEN;
        if (self->owed > 0 && is_owed) {
            self->owed--;
            continue;
        }
        if (self->owed == 0 && kind == (uint32_t)wanted) { return true; }
        lc__txn_fail_status(self, STATUS_CORRUPT, "the response does not match the request");
        return false;
    }
}
