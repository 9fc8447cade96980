// SPDX-License-Identifier: Apache-2.0
#include "api/client/follow.h"

#include "api/client/failover.h"
#include "api/client/stale.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <grpc/slice.h>

enum {
    SILENCE_MS_MIN = 3000,
    UNCONFIRMED_SIZE_MAX = 16 << 20,  // beyond it, the oldest answers are not sent again
    PAUSE_NS = 20000000,
    PAUSES_MAX = 25,
    GOOD_CALL_MS = 3000,
    RETURN_INTERVAL_MS = 60000,
};

static uint64_t patience_ns(const struct lc_follow *self) {
    const uint32_t ms = self->client->timeout_ms;
    return UINT64_C(1000000) * (ms > SILENCE_MS_MIN ? ms : SILENCE_MS_MIN);
}

// --- Batches ---

static void start(struct lc_follow *self, enum lc_follow_tag tag, const grpc_op *ops,
                  size_t count) {
    self->pending[tag] = true;
    const grpc_call_error error =
        grpc_call_start_batch(self->call, ops, count, &self->pending[tag], NULL);
    ASSERT(error == GRPC_CALL_OK);
}

// Returns whether the batch has ended.
static bool await(struct lc_follow *self, enum lc_follow_tag tag, uint64_t until_ns) {
    bool *pending = &self->pending[tag];
    if (*pending) {
        const struct lc_awaited awaited = {self->node, self->call, self->cq, self->dialled_ns};
        *pending = lc__failover_pluck(&awaited, pending, until_ns).type != GRPC_OP_COMPLETE;
    }
    return !*pending;
}

// Waits for the message before, and cancels a call that does not take it.
static void await_sent(struct lc_follow *self) {
    if (!await(self, LC_FOLLOW_SENT, lc__now_ns() + patience_ns(self))) {
        (void)grpc_call_cancel(self->call, NULL);
    }
    (void)await(self, LC_FOLLOW_SENT, UINT64_MAX);
    grpc_byte_buffer_destroy(self->out);
    self->out = NULL;
}

static grpc_op message_op(struct lc_follow *self, struct slice message) {
    self->out = lc__byte_buffer(message);
    self->sent_ns = lc__now_ns();
    return LC_OP_SEND(self->out);
}

// Returns whether a message has come, or the end of them.
static bool receive(struct lc_follow *self, uint64_t until_ns) {
    if (!self->pending[LC_FOLLOW_RECEIVED]) {
        grpc_byte_buffer_destroy(self->in);
        self->in = NULL;
        self->silent_ns = lc__now_ns() + patience_ns(self);
        start(self, LC_FOLLOW_RECEIVED, &LC_OP_RECEIVE(&self->in), 1);
    }
    while (!await(self, LC_FOLLOW_RECEIVED, min_u64(until_ns, self->silent_ns))) {
        self->silent_ns = lc__failover_extend(self->node, self->silent_ns, patience_ns(self));
        if (lc__now_ns() >= min_u64(until_ns, self->silent_ns)) { return false; }
    }
    return true;
}

// --- Answers ---

struct lc_answers {
    struct lc_answers *prev, *next;
    struct bytes *message;
    uint32_t count;
    bool is_resent;
    uint64_t end;  // the call's number of answers after these
};

// Adds SubscribeRequest.received, so that the node keeps the unread deliveries alive.
static void send_request(struct lc_follow *self, struct slice answers) {
    struct buf message;
    struct proto_writer w;
    buf_init(&message, LC_MESSAGE_SIZE_MAX);
    proto_writer_init(&w, &message);
    proto_put_uint_always(&w, 8, self->received);
    const bool joined = w.status == STATUS_OK && buf_append(&message, answers) == STATUS_OK;
    await_sent(self);
    const grpc_op op = message_op(self, joined ? buf_slice(&message) : answers);
    start(self, LC_FOLLOW_SENT, &op, 1);
    buf_deinit(&message);
}

static void send_answers(struct lc_follow *self, struct lc_answers *answers) {
    self->answered += answers->count;
    answers->end = self->answered;
    send_request(self, bytes_slice(answers->message));
}

static void forget_oldest(struct lc_follow *self) {
    struct lc_answers *oldest = self->unconfirmed;
    DL_DELETE(self->unconfirmed, oldest);
    self->unconfirmed_size -= oldest->message->size;
    bytes_unref(oldest->message);
    mem_free(oldest);
}

void lc__follow_send(struct lc_follow *self, struct slice message, uint32_t count) {
    struct lc_answers *answers = mem_alloc(sizeof(*answers));
    *answers = (struct lc_answers){.message = bytes_copy(message), .count = count};
    (void)pthread_mutex_lock(&self->mu);
    while (self->unconfirmed != NULL && self->unconfirmed_size > UNCONFIRMED_SIZE_MAX) {
        forget_oldest(self);
    }
    DL_APPEND(self->unconfirmed, answers);
    self->unconfirmed_size += message.size;
    if (self->call != NULL) { send_answers(self, answers); }
    (void)pthread_mutex_unlock(&self->mu);
}

bool lc__follow_any_resent(struct lc_follow *self, lc_match_fn matches, const void *ctx) {
    bool found = false;
    (void)pthread_mutex_lock(&self->mu);
    for (const struct lc_answers *it = self->unconfirmed; it != NULL && it->is_resent && !found;
         it = it->next) {
        found = matches(ctx, bytes_slice(it->message));
    }
    (void)pthread_mutex_unlock(&self->mu);
    return found;
}

uint64_t lc__follow_beat(struct lc_follow *self, uint32_t interval_ms) {
    const uint64_t interval_ns = interval_ms * UINT64_C(1000000);
    (void)pthread_mutex_lock(&self->mu);
    if (self->call != NULL && lc__now_ns() >= self->sent_ns + interval_ns) {
        send_request(self, SLICE_EMPTY);
    }
    const uint64_t next_ns = (self->call != NULL ? self->sent_ns : lc__now_ns()) + interval_ns;
    (void)pthread_mutex_unlock(&self->mu);
    return next_ns;
}

void lc__follow_confirm(struct lc_follow *self, uint64_t count) {
    (void)pthread_mutex_lock(&self->mu);
    while (self->unconfirmed != NULL && self->unconfirmed->end <= count) {
        forget_oldest(self);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

// --- Calls ---

// Begins with the nearest node, and goes on through all in their order, usable ones first.
static struct lc_node *next_node(struct lc_follow *self) {
    struct lc_client *client = self->client;
    (void)pthread_mutex_lock(&client->mu);
    const uint64_t now_ns = lc__now_ns();
    // Nodes end old streams, which must not push a stream away from the nearest node. They also
    // end a stream whose shards they cannot reach, so it does not return twice in a row.
    const bool was_good = self->failures == 1 && now_ns < self->silent_ns &&
                          now_ns >= self->return_ns &&
                          now_ns - self->dialled_ns > GOOD_CALL_MS * UINT64_C(1000000);
    if (self->calls > 0) { self->return_ns = now_ns + RETURN_INTERVAL_MS * UINT64_C(1000000); }
    const bool starts_over = self->calls == 0 || was_good;
    if (starts_over) { self->place = 0; }
    for (uint32_t i = 0; starts_over && !client->via_gateway && i < client->node_count; i++) {
        if (client->nodes[i]->distance < client->nodes[self->place]->distance) { self->place = i; }
    }
    for (uint32_t i = 0; i < client->node_count; i++) {
        if (lc__node_is_usable(client->nodes[self->place % client->node_count], now_ns)) { break; }
        self->place++;
    }
    struct lc_node *node = client->nodes[self->place++ % client->node_count];
    if (++self->calls > 1) {
        client->map_wanted = true;
        lc__wake_for(client, 0);
    }
    (void)pthread_mutex_unlock(&client->mu);
    return node;
}

// Opens a call on the next node. Returns false if that is still connecting at until_ns.
static bool dial(struct lc_follow *self, uint64_t until_ns) {
    if (self->connecting == NULL) {
        self->connecting = next_node(self);
        self->connecting_ns = lc__now_ns();
    }
    struct lc_node *node = self->connecting;
    const uint64_t end_ns = self->connecting_ns + patience_ns(self);
    const enum lc_reach reach =
        lc__failover_connect(node, self->connecting_ns, until_ns < end_ns ? until_ns : end_ns);
    if (reach == LC_TRYING && lc__now_ns() < end_ns) { return false; }
    self->connecting = NULL;
    (void)pthread_mutex_lock(&self->mu);
    self->node = node;
    self->dialled_ns = lc__now_ns();
    self->call = lc__link_call(node->link, self->path, self->cq, UINT64_MAX, &self->ending);
    self->answered = 0;
    self->received = 0;
    const grpc_op sends[] = {self->ending.open, message_op(self, buf_slice(&self->request)),
                             LC_OP_CLOSE};
    start(self, LC_FOLLOW_SENT, sends, self->talks ? 2 : 3);
    start(self, LC_FOLLOW_INITIAL, &LC_OP_HEADERS(&self->ending), 1);
    start(self, LC_FOLLOW_ENDED, &LC_OP_STATUS(&self->ending), 1);
    for (struct lc_answers *it = self->unconfirmed; it != NULL; it = it->next) {
        it->is_resent = true;
        send_answers(self, it);
    }
    (void)pthread_mutex_unlock(&self->mu);
    return true;
}

// Ends the call, and returns its status: UNAVAILABLE for all that another node may do better.
static enum status hang_up(struct lc_follow *self, struct err *err) {
    const bool over = !self->pending[LC_FOLLOW_RECEIVED] && self->in == NULL;
    if (!over || !await(self, LC_FOLLOW_ENDED, self->silent_ns)) {
        (void)grpc_call_cancel_with_status(self->call, GRPC_STATUS_UNAVAILABLE,
                                           "the node stopped responding", NULL);
    }
    (void)pthread_mutex_lock(&self->mu);
    await_sent(self);
    for (enum lc_follow_tag tag = 0; tag < LC_FOLLOW_TAG_COUNT; tag++) {
        (void)await(self, tag, UINT64_MAX);
    }
    struct lc_error error;
    struct err cause = {0};
    lc__error_explained(self->client, &self->ending, &error, &cause);
    error = lc__stale_review(self->client, error);
    enum status st = error.status;
    if ((lc__error_may_retry(&error) && st != STATUS_CLOCK_AHEAD) || error.too_large) {
        st = STATUS_UNAVAILABLE;
    }
    (void)err_set(err, st, "%.*s", (int)error.message.size, error.message.data);
    lc__ending_clear(&self->ending);
    grpc_call_unref(self->call);
    self->call = NULL;
    (void)pthread_mutex_unlock(&self->mu);
    return st;
}

// Returns OK while the caller need not hear of it.
static enum status broke(struct lc_follow *self, struct err *err) {
    const enum status st = hang_up(self, err);
    // An invalid answer would end every later call too.
    if (st == STATUS_INVALID_ARGUMENT) { lc__follow_confirm(self, UINT64_MAX); }
    const uint64_t now_ns = lc__now_ns();
    self->retry_ns = now_ns + self->failures * PAUSE_NS;
    self->failures += self->failures < PAUSES_MAX;
    if (self->failing_ns == 0) { self->failing_ns = now_ns; }
    if (st == STATUS_UNAVAILABLE && now_ns - self->failing_ns < patience_ns(self)) {
        return STATUS_OK;
    }
    self->failing_ns = now_ns;
    return st;
}

void lc__follow_reopen(struct lc_follow *self) {
    if (self->call == NULL) { return; }
    (void)hang_up(self, NULL);
    self->connecting = self->node;
    self->connecting_ns = lc__now_ns();
    self->calls++;
}

enum status lc__follow_next(struct lc_follow *self, uint64_t until_ns, struct slice *out,
                            struct err *err) {
    ASSERT(!lc__is_own_thread(self->client));
    enum status st = STATUS_OK;
    *out = SLICE_EMPTY;
    while (st == STATUS_OK) {
        if (self->call == NULL) {
            gpr_sleep_until(lc__timespec(until_ns < self->retry_ns ? until_ns : self->retry_ns));
            if (lc__now_ns() < self->retry_ns || !dial(self, until_ns)) { break; }
        }
        const bool received = receive(self, until_ns);
        if (received && self->in != NULL) {
            grpc_slice_unref(self->message);
            self->message = lc__flat(self->in);
            self->failing_ns = self->failures = 0;
            if (self->pending[LC_FOLLOW_INITIAL] && await(self, LC_FOLLOW_INITIAL, UINT64_MAX)) {
                lc__epoch_learn(&self->ending);
            }
            (void)pthread_mutex_lock(&self->client->mu);
            lc__failover_answered(self->node);
            lc__epoch_refresh(self->node);
            (void)pthread_mutex_unlock(&self->client->mu);
            *out = lc__slice(&self->message);
            break;
        }
        if (!received && lc__now_ns() < self->silent_ns) { break; }
        st = broke(self, err);
    }
    return st;
}

// --- Life ---

void lc__follow_init(struct lc_follow *self, struct lc_client *client, const char *path,
                     bool talks) {
    *self = (struct lc_follow){.client = client,
                               .path = path,
                               .talks = talks,
                               .mu = PTHREAD_MUTEX_INITIALIZER,
                               .cq = grpc_completion_queue_create_for_pluck(NULL),
                               .message = grpc_empty_slice()};
    buf_init(&self->request, LC_MESSAGE_SIZE_MAX);
}

static enum status leave(struct lc_follow *self) {
    if (self->talks) {
        const uint64_t until_ns = lc__now_ns() + patience_ns(self);
        send_request(self, SLICE_EMPTY);
        await_sent(self);
        start(self, LC_FOLLOW_SENT, &LC_OP_CLOSE, 1);
        while (receive(self, until_ns) && self->in != NULL) {}
    }
    return hang_up(self, NULL);
}

bool lc__follow_deinit(struct lc_follow *self) {
    enum status st = self->call != NULL ? leave(self) : STATUS_UNAVAILABLE;
    if (st == STATUS_UNAVAILABLE && self->unconfirmed != NULL) {
        (void)dial(self, UINT64_MAX);
        st = leave(self);
    }
    const bool ended_well = st == STATUS_OK || self->node == NULL;
    lc__follow_confirm(self, UINT64_MAX);
    grpc_byte_buffer_destroy(self->in);
    grpc_slice_unref(self->message);
    grpc_completion_queue_shutdown(self->cq);
    grpc_completion_queue_destroy(self->cq);
    buf_deinit(&self->request);
    (void)pthread_mutex_destroy(&self->mu);
    return ended_well;
}
