// SPDX-License-Identifier: Apache-2.0
// These streams are separate from that of reads and commits, because a transaction cannot move to
// another stream. They are retired before a proxy would cut them:
//
//   current --large, old, idle, or a guest gave up--> retired --no guests--> closed --> over
//
// A stream also counts as old once its token has been renewed.
//
// Only the client's thread frees a stream. Callers block, so each holds at most one item and one
// reply. The items that abandon transactions are bounded by what a stream accepts before retiring.
#include "api/client/failover.h"
#include "api/client/stream.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { BUSY_CALLS = 32, FIRST_ITEM_SIZE_MAX = 64 << 10, STREAM_SIZE_MAX = 512 << 10 };
enum { ITEM_OVERHEAD = 32 };
static const uint64_t MS = UINT64_C(1000000);
static const uint64_t SECOND = UINT64_C(1000000000);
static const uint64_t BUSY_GAP_NS = UINT64_C(100000000);
static const uint64_t IDLE_NS = UINT64_C(2000000000);
static const uint64_t AGE_NS_MAX = UINT64_C(60000000000);

struct lc_sharing {
    uint32_t calls_min;  // in quick succession, before any is shared
    uint32_t calls;
    uint64_t called_ns;
    struct lc_shared *streams;
    struct lc_guest *to_wake;
};

struct lc_shared {
    struct lc_stream *stream;
    struct lc_shared *next;
    struct lc_shared *prev;
    struct lc_guest *guests;  // by id
    struct lc_guest *queue;
    uint64_t last_id;
    uint64_t size;  // of all items so far
    uint64_t opened_ns;
    uint64_t used_ns;
    uint32_t owed;      // replies
    uint32_t resuming;  // callers that have a reply but have not run yet
    bool is_closed;
    bool is_over;
    bool unread;
};

enum guest_state { IDLE, QUEUED, SENT, WOKEN };

struct lc_guest {
    struct lc_shared *shared;
    uint64_t id;  // also the tag of its items
    struct table_handle hh;
    struct lc_guest *next;  // in `queue` or `to_wake`
    struct lc_guest *prev;
    enum guest_state state;
    uint32_t field;
    uint64_t deadline_ns;
    struct bytes *body;     // of the item and then of its reply; NULL abandons the transaction
    uint32_t reply_field;   // 0 = no reply
    bool handed;            // the item was given to gRPC
    bool is_awaited;        // its caller is asleep in lc__guest_wait
    sem_t wakeup;           // posted once each time that the state becomes WOKEN
    atomic_bool is_posted;  // orders what the semaphore does, for race detectors
};

// --- Streams; the mutex is held ---

static void retire(struct lc_shared *self) {
    struct lc_node *node = self->stream->node;
    if (node->shared == self) { node->shared = NULL; }
}

// A proxy may lead to another node by the time that this ends.
static void stop_sharing(struct lc_shared *self) {
    self->stream->node->shares_at_ns = lc__now_ns() + AGE_NS_MAX;
    retire(self);
}

static void guest_destroy(struct lc_guest *self) {
    (void)sem_destroy(&self->wakeup);
    bytes_unref(self->body);
    mem_free(self);
}

static void put_item(struct proto_writer *w, const struct lc_guest *guest, uint64_t now_ns) {
    const struct slice body = bytes_slice(guest->body);
    const size_t item = proto_open(w, PB_BATCH_REQUEST_ITEMS, body.size + ITEM_OVERHEAD);
    proto_put_uint(w, PB_BATCH_ITEM_TAG, guest->body != NULL ? guest->id : guest->id + 1);
    if (guest->deadline_ns != UINT64_MAX) {
        const uint64_t left_ns = max_u64(guest->deadline_ns, now_ns) - now_ns;
        proto_put_uint(w, PB_BATCH_ITEM_TIMEOUT_MS, min_u64(left_ns / MS + 1, UINT32_MAX));
    }
    const size_t request = proto_open(w, guest->field, body.size);
    if (guest->field == LC_FIELD_TRANSACT) { proto_put_uint(w, PB_BATCH_TRANSACT_ID, guest->id); }
    if (w->status == STATUS_OK) { w->status = buf_append(w->buf, body); }
    proto_close(w, request);
    proto_close(w, item);
}

static struct lc_guest *dequeue(struct lc_shared *self, struct lc_guest *guest) {
    ASSERT(guest->state == QUEUED);
    DL_DELETE(self->queue, guest);
    return guest;
}

// Releases the mutex meanwhile, after which only a guest or the client's thread may use `self`.
static void send_queue(struct lc_shared *self) {
    struct lc_stream *stream = self->stream;
    struct buf *message = &stream->client->message;
    if (self->queue == NULL || stream->writing || stream->ended || !lc__may_start(stream->client)) {
        return;
    }
    ASSERT(!self->is_closed);
    const uint64_t now_ns = lc__now_ns();
    struct proto_writer w;
    buf_reset(message);
    proto_writer_init(&w, message);
    do {
        struct lc_guest *guest = dequeue(self, self->queue);
        put_item(&w, guest, now_ns);
        guest->state = SENT;
        guest->handed = true;
        self->owed += guest->body != NULL;
        if (guest->body == NULL) { guest_destroy(guest); }
    } while (self->queue != NULL &&
             message->size + bytes_slice(self->queue->body).size < LC_MESSAGE_SIZE_SOFT_MAX);
    ASSERT(w.status == STATUS_OK);
    lc__stream_write(stream);
}

// Callers that are about to run will probably send too. The last of them sends for all.
static void send_unless_more_follow(struct lc_shared *self) {
    if (self->resuming == 0) { send_queue(self); }
}

static void enqueue(struct lc_guest *guest) {
    struct lc_shared *self = guest->shared;
    ASSERT(guest->state == IDLE);
    guest->state = QUEUED;
    DL_APPEND(self->queue, guest);
    self->size += bytes_slice(guest->body).size + ITEM_OVERHEAD;
    if (self->size > STREAM_SIZE_MAX) { retire(self); }
    send_unless_more_follow(self);
}

static void wake_later(struct lc_guest *guest) {
    guest->state = WOKEN;
    guest->shared->resuming += guest->is_awaited;
    DL_APPEND(guest->shared->stream->client->sharing->to_wake, guest);
}

void lc__shared_reply(struct lc_shared *self, const struct lc_batch_reply *reply) {
    struct lc_guest *guest = NULL;
    if (reply->tag % 2 == 0 && self->owed > 0) { self->owed--; }
    HASH_FIND(hh, self->guests, &reply->tag, sizeof(reply->tag), guest);
    if (guest == NULL || guest->state != SENT) { return; }
    bytes_unref(guest->body);
    guest->body = bytes_copy(reply->body);
    guest->reply_field = reply->field;
    wake_later(guest);
}

void lc__shared_over(struct lc_shared *self, bool unread) {
    struct lc_error error;
    lc__error_of_call(&self->stream->ending, &error);
    // A proxy's limit applies to the whole stream, so a guest may still succeed as a separate call.
    if (error.too_large) { stop_sharing(self); }
    retire(self);
    self->is_over = true;
    self->unread = unread;
    while (self->queue != NULL) {
        struct lc_guest *guest = dequeue(self, self->queue);
        guest->body != NULL ? wake_later(guest) : guest_destroy(guest);
    }
    for (struct lc_guest *guest = self->guests; guest != NULL; guest = guest->hh.next) {
        if (guest->state == SENT) { wake_later(guest); }
    }
}

// A half-close counts as no error in the node's metrics, but needs a node that responds.
static void close_if_unused(struct lc_shared *self, uint64_t now_ns) {
    struct lc_stream *stream = self->stream;
    if (self->guests != NULL || stream->ended) { return; }
    if (now_ns > self->used_ns + IDLE_NS) { retire(self); }
    if (stream->node->shared == self) { return; }
    if (self->owed > 0 || now_ns > self->used_ns + 3 * IDLE_NS) {
        (void)grpc_call_cancel(stream->call, NULL);
    } else if (!self->is_closed && self->queue == NULL && !stream->writing) {
        self->is_closed = true;
        lc__stream_half_close(stream);
    }
}

static void shared_destroy(struct lc_shared *self) {
    ASSERT(self->queue == NULL);
    DL_DELETE(self->stream->client->sharing->streams, self);
    lc__stream_destroy(self->stream);
    mem_free(self);
}

// --- All streams of a client ---

enum status lc__sharing_init(struct lc_client *client, struct err *err) {
    struct lc_sharing *self = client->sharing = mem_alloc(sizeof(*self));
    const char *mode = getenv("LIGHTCONE_BATCH");
    if (mode == NULL || mode[0] == '\0' || strcmp(mode, "auto") == 0) {
        self->calls_min = BUSY_CALLS;
    } else if (strcmp(mode, "never") == 0) {
        self->calls_min = UINT32_MAX;
    } else if (strcmp(mode, "always") != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "LIGHTCONE_BATCH must be auto, always or never, not '%.40s'", mode);
    }
    if (client->mode == LC_UNARY) { self->calls_min = UINT32_MAX; }
    return STATUS_OK;
}

void lc__sharing_deinit(struct lc_client *client) {
    while (client->sharing != NULL && client->sharing->streams != NULL) {
        shared_destroy(client->sharing->streams);
    }
    mem_free(client->sharing);
}

void lc__sharing_cancel(struct lc_client *client) {
    if (client->sharing == NULL) { return; }
    for (struct lc_shared *it = client->sharing->streams; it != NULL; it = it->next) {
        (void)grpc_call_cancel(it->stream->call, NULL);
    }
}

// Posts without the mutex, which is the first thing that each caller needs.
static void wake_all(struct lc_client *client) {
    struct lc_guest *guest = client->sharing->to_wake;
    if (guest == NULL) { return; }
    client->sharing->to_wake = NULL;
    (void)pthread_mutex_unlock(&client->mu);
    for (struct lc_guest *next; guest != NULL; guest = next) {
        next = guest->next;
        atomic_store(&guest->is_posted, true);
        (void)sem_post(&guest->wakeup);
    }
    (void)pthread_mutex_lock(&client->mu);
}

void lc__sharing_flush(struct lc_client *client, uint64_t now_ns) {
    wake_all(client);
    for (struct lc_shared *it = client->sharing->streams, *next; it != NULL; it = next) {
        send_unless_more_follow(it);
        close_if_unused(it, now_ns);
        next = it->next;
        if (it->is_over && it->guests == NULL && it->stream->ops == 0) { shared_destroy(it); }
    }
}

uint64_t lc__sharing_due_ns(const struct lc_client *client, uint64_t now_ns) {
    return client->sharing->streams != NULL ? now_ns + SECOND : UINT64_MAX;
}

// --- Guests ---

// Counts a call, and returns the stream for it or NULL. Mutex held.
static struct lc_shared *stream_for(struct lc_node *node, uint64_t now_ns) {
    struct lc_sharing *sharing = node->client->sharing;
    if (now_ns > sharing->called_ns + BUSY_GAP_NS) { sharing->calls = 0; }
    sharing->called_ns = now_ns;
    sharing->calls += sharing->calls < BUSY_CALLS;
    // A node that has not joined a cluster has no ID.
    if (sharing->calls < sharing->calls_min || lc__link_node(node->link) == 0 ||
        now_ns < node->shares_at_ns || node->client->closing) {
        return NULL;
    }
    if (node->shared != NULL && now_ns < node->shared->opened_ns + AGE_NS_MAX &&
        !lc__credentials_have_newer_token(&node->client->credentials, &node->shared->stream->ending,
                                          now_ns)) {
        return node->shared;
    }
    struct lc_shared *self = node->shared = mem_alloc(sizeof(*self));
    self->stream = lc__stream_create(node);
    self->stream->shared = self;
    self->opened_ns = now_ns;
    DL_APPEND(sharing->streams, self);
    return self;
}

struct lc_guest *lc__guest_start(struct lc_node *node, uint32_t field, struct slice body,
                                 uint64_t deadline_ns) {
    const uint64_t now_ns = lc__now_ns();
    if (body.size > FIRST_ITEM_SIZE_MAX || now_ns >= deadline_ns) { return NULL; }
    struct lc_guest *self = mem_alloc(sizeof(*self));
    (void)sem_init(&self->wakeup, 0, 0);
    self->field = field;
    self->deadline_ns = deadline_ns;
    self->body = bytes_copy(body);
    (void)pthread_mutex_lock(&node->client->mu);
    struct lc_shared *shared = self->shared = stream_for(node, now_ns);
    if (shared != NULL) {
        self->id = shared->last_id += 2;  // Odd tags abandon transactions.
        HASH_ADD(hh, shared->guests, id, sizeof(self->id), self);
        enqueue(self);
    }
    (void)pthread_mutex_unlock(&node->client->mu);
    if (shared != NULL) { return self; }
    guest_destroy(self);
    return NULL;
}

void lc__guest_send(struct lc_guest *self, struct slice requests) {
    struct lc_client *client = self->shared->stream->client;
    ASSERT(self->state == IDLE);
    bytes_unref(self->body);
    self->body = bytes_copy(requests);
    self->reply_field = 0;
    self->handed = false;
    (void)pthread_mutex_lock(&client->mu);
    if (!self->shared->is_over && lc__now_ns() < self->deadline_ns) { enqueue(self); }
    (void)pthread_mutex_unlock(&client->mu);
}

static bool sleep_until(struct lc_guest *self, uint64_t until_ns) {
    const struct timespec time = {(time_t)(until_ns / SECOND), (long)(until_ns % SECOND)};
    return sem_clockwait(&self->wakeup, CLOCK_MONOTONIC, &time) == 0 &&
           atomic_exchange(&self->is_posted, false);
}

// Takes the item out of flight. The mutex is held, and released while a wakeup is on its way.
static void make_idle(struct lc_guest *self, bool has_woken) {
    pthread_mutex_t *mu = &self->shared->stream->client->mu;
    while (self->state == WOKEN && !has_woken) {
        (void)pthread_mutex_unlock(mu);
        has_woken = sleep_until(self, lc__now_ns() + SECOND);
        (void)pthread_mutex_lock(mu);
    }
    if (self->state == QUEUED) { (void)dequeue(self->shared, self); }
    self->state = IDLE;
}

// Mutex held.
static struct lc_guest_reply reply_of(const struct lc_guest *self) {
    struct lc_guest_reply out = {LC_GUEST_ANSWERED, bytes_slice(self->body), .told = true};
    if (self->reply_field == self->field) { return out; }
    out.outcome = LC_GUEST_REJECTED;
    if (self->reply_field != LC_FIELD_ERROR ||
        lc__decode_error(out.body, &out.error) != STATUS_OK) {
        out.outcome = LC_GUEST_LOST;
        out.error =
            (struct lc_error){STATUS_CORRUPT, .message = SLICE_LITERAL("cannot decode a response")};
    } else if (out.error.status == STATUS_INVALID_ARGUMENT &&
               slice_equal(out.error.field, SLICE_LITERAL("request"))) {
        out.outcome = LC_GUEST_UNSUPPORTED;
        stop_sharing(self->shared);
    } else if (out.error.status == STATUS_CANCELLED && out.error.action == PROTO_ACTION_RESOLVE) {
        // To the caller, CANCELLED means that the transaction was settled.
        out.error.status =
            lc__now_ns() < self->deadline_ns ? STATUS_UNAVAILABLE : STATUS_DEADLINE_EXCEEDED;
        out.error.message = SLICE_EMPTY;
    }
    return out;
}

// `why` is the reason for leaving the node, or NULL. Mutex held.
static struct lc_guest_reply loss_of(const struct lc_guest *self, const char *why) {
    struct lc_shared *shared = self->shared;
    struct lc_guest_reply out = {LC_GUEST_LOST, .unread = !self->handed || shared->unread};
    retire(shared);
    if (shared->is_over) {
        lc__error_of_call(&shared->stream->ending, &out.error);
        out.told = lc__was_told(&shared->stream->ending);
        if (shared->stream->refused || (out.told && lc__error_may_retry(&out.error))) {
            return out;
        }
        why = "the connection to the node was lost";
    }
    out.error =
        (struct lc_error){why != NULL ? STATUS_UNAVAILABLE : STATUS_DEADLINE_EXCEEDED,
                          .message = slice_from_string(why != NULL ? why : "deadline exceeded")};
    return out;
}

struct lc_guest_reply lc__guest_wait(struct lc_guest *self, uint64_t until_ns,
                                     uint64_t silence_ns) {
    struct lc_shared *shared = self->shared;
    struct lc_node *node = shared->stream->node;
    const uint64_t since_ns = lc__now_ns();
    uint64_t end_ns = min_u64(until_ns, self->deadline_ns);
    const char *why = NULL;
    bool has_woken = false;
    (void)pthread_mutex_lock(&node->client->mu);
    self->is_awaited = self->state == QUEUED || self->state == SENT;
    while ((self->state == QUEUED || self->state == SENT) && why == NULL && lc__now_ns() < end_ns) {
        (void)pthread_mutex_unlock(&node->client->mu);
        has_woken = sleep_until(self, lc__failover_slice_end_ns(end_ns));
        if (!has_woken) { why = lc__failover_check_in(node, since_ns); }
        end_ns = min_u64(lc__failover_extend(node, until_ns, silence_ns), self->deadline_ns);
        (void)pthread_mutex_lock(&node->client->mu);
    }
    shared->resuming -= self->is_awaited && self->state == WOKEN;
    self->is_awaited = false;
    make_idle(self, has_woken);
    struct lc_guest_reply reply = self->reply_field != 0 ? reply_of(self) : loss_of(self, why);
    reply.error.certificate = shared->stream->ending.certificate;
    send_unless_more_follow(shared);
    (void)pthread_mutex_unlock(&node->client->mu);
    return reply;
}

void lc__guest_leave(struct lc_guest *self, bool abandon) {
    if (self == NULL) { return; }
    struct lc_shared *shared = self->shared;
    struct lc_node *node = shared->stream->node;
    (void)pthread_mutex_lock(&node->client->mu);
    make_idle(self, false);
    HASH_DEL(shared->guests, self);
    shared->used_ns = lc__now_ns();
    if (shared->guests == NULL && node->shared != shared) { lc__wake_for(node->client, 0); }
    if (abandon && !shared->is_over) {
        bytes_unref(self->body);
        self->body = NULL;
        enqueue(self);
    } else {
        guest_destroy(self);
    }
    (void)pthread_mutex_unlock(&node->client->mu);
}
