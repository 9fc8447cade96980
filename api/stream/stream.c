// SPDX-License-Identifier: Apache-2.0
// Pollers set bits, and the first one posts the stream's task. A beat each second sends a sign of
// life, by which a client tells a frozen node from a quiet one.
#include "api/data/answers.h"
#include "api/homes/homes.h"
#include "api/stream/stream_internal.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/tables.h"
#include "txn/collection/collection.h"

enum { REQUEST = 1, HALF_CLOSED = 2, WRITABLE = 4, END = 8, CANCELED = 16 };
enum {
    MESSAGE_FULL_SIZE = 1 << 20,
    MESSAGE_SIZE_MAX = 4 << 20,
    MESSAGES_MAX = 64,
    BEAT_NS = 1000000000,
    FILL_RETRY_NS = 20000000,
    STALLS_MAX = 5
};

struct stream_message {
    struct stream_message *prev, *next;
    struct buf bytes;
};

// --- Messages ---

static uint64_t queued_size(const struct stream *self) {
    uint64_t size = 0;
    for (const struct stream_message *it = self->messages; it != NULL; it = it->next) {
        size += it->bytes.size;
    }
    return size;
}

void stream__charge(struct stream *self) {
    rpc_pool_resize(rpc_call_of(self), RPC_POOL_REPLIES, &self->charged, queued_size(self));
}

bool stream__may_fill(struct stream *self, size_t size) {
    if (size <= RPC_SMALL_SIZE || rpc_pool_admits(rpc_call_of(self), RPC_POOL_REPLIES, size)) {
        return true;
    }
    timer_by(node_core_timers(self->core), &self->flush, loop_monotonic_ns() + FILL_RETRY_NS);
    return false;
}

static void drop_message(struct stream *self) {
    struct stream_message *message = self->messages;
    DL_DELETE(self->messages, message);
    self->message_count--;
    buf_deinit(&message->bytes);
    mem_free(message);
    stream__charge(self);
}

struct buf *stream__out(struct stream *self) {
    if (self->messages == NULL || self->messages->prev->bytes.size >= MESSAGE_FULL_SIZE) {
        if (self->message_count == MESSAGES_MAX) { return NULL; }
        struct stream_message *message = mem_alloc(sizeof(*message));
        buf_init(&message->bytes, MESSAGE_SIZE_MAX);
        DL_APPEND(self->messages, message);
        self->message_count++;
    }
    return &self->messages->prev->bytes;
}

void stream__wake(void *stream) {
    struct stream *self = stream;
    if (!self->writing && !self->ended) {
        timer_by(node_core_timers(self->core), &self->flush, TIMER_AT_ONCE);
    }
}

static void flush(void *ctx) {
    struct stream *self = ctx;
    struct proto_writer w;
    struct err err;
    if (self->writing || self->is_replaced) { return; }
    if (access_need_again(rpc_call_of(self), &err) != STATUS_OK ||
        (self->kind->check != NULL && self->kind->check(self, &err) != STATUS_OK)) {
        stream__end(self, err.status, err.message);
        return;
    }
    proto_writer_init(&w, self->messages != NULL ? &self->messages->bytes : stream__out(self));
    if (self->kind->fill(self, &w) || self->owes_sign || w.status != STATUS_OK) {
        if (w.status == STATUS_CORRUPT) {
            stream__end(self, w.status, "cannot decode the concurrent values of a key");
            return;
        }
        if (w.status != STATUS_OK || rpc_gather(rpc_call_of(self), buf_slice(w.buf)) != STATUS_OK) {
            stream__end(self, STATUS_OVERLOADED, "out of memory for the response");
            return;
        }
        self->owes_sign = false;
        self->writing = w.buf->size > 0;
        rpc_flush(rpc_call_of(self));
    }
    drop_message(self);
}

static bool may_read_deleted(struct stream *self) {
    if (!self->allows_deleted) { return false; }
    struct access_view view;
    access_view_open(&view, rpc_call_of(self));
    const bool may = access_view_sees_catalog(&view);
    access_view_close(&view);
    return may;
}

static const struct catalog_keyspace *find_by_id(struct stream *self, uint32_t id) {
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(self->core), id);
    if (keyspace == NULL || !catalog_keyspace_is_deleted(keyspace)) { return keyspace; }
    return may_read_deleted(self) && !catalog_home_is_removed(keyspace) ? keyspace : NULL;
}

// The stream pauses first, until the grants have followed the catalog.
bool stream__awaits_reopening(struct stream *self, bool needs_name) {
    if (self->name.size == 0) { return false; }
    const struct catalog_keyspace *named =
        catalog_keyspace_or_home(node_core_catalog(self->core), self->name);
    if (named != NULL ? named->id == self->keyspace : !needs_name) { return false; }
    self->is_replaced = true;
    timer_by(node_core_timers(self->core), &self->beat, loop_monotonic_ns() + FILL_RETRY_NS);
    return true;
}

static void beat(void *ctx) {
    struct stream *self = ctx;
    struct err err;
    if (self->is_replaced && self->name.size > 0) {
        self->kind->end(self);
        if (self->kind->take(self, self->request, &err) != STATUS_OK) {
            stream__end(self, err.status, err.message);
            return;
        }
    }
    self->is_replaced = false;
    if (stream__awaits_reopening(self, false)) { return; }
    if (find_by_id(self, self->keyspace) == NULL) {
        stream__end(self, STATUS_NOT_FOUND,
                    shard_is_home(self->keyspace)
                        ? "the home was removed, or its keyspace was deleted"
                        : "the keyspace was deleted");
        return;
    }
    self->stalls = self->kind->is_stalled(self) ? self->stalls + 1 : 0;
    if (self->stalls == STALLS_MAX) {
        stream__end(self, STATUS_UNAVAILABLE,
                    "some shards of the keyspace do not answer requests from this node");
        return;
    }
    self->owes_sign = true;
    stream__wake(self);
    timer_by(node_core_timers(self->core), &self->beat, loop_monotonic_ns() + BEAT_NS);
}

// --- Requests ---

void stream__fail(struct stream *self, const struct rpc_error *error) {
    if (self->ended) { return; }
    self->ended = true;
    if (self->core != NULL) {
        self->kind->end(self);
        rpc_pool_release(rpc_call_of(self), RPC_POOL_STREAMS, 1);
        timer_stop(node_core_timers(self->core), &self->flush);
        timer_stop(node_core_timers(self->core), &self->beat);
    }
    while (self->messages != NULL) {
        drop_message(self);
    }
    if (error->status == STATUS_OK) {
        rpc_finish(rpc_call_of(self));
    } else if (self->commit.size > 0) {
        rpc_fail(rpc_call_of(self),
                 &(struct rpc_error){STATUS_UNKNOWN_OUTCOME, .txn_id = self->commit,
                                     .message = error->message});
    } else if (self->is_bare) {
        home_lookup_refuse(self->streams->node, self->keyspace, rpc_call_of(self));
    } else {
        rpc_fail(rpc_call_of(self), error);
    }
}

void stream__end(struct stream *self, enum status st, const char *text) {
    stream__fail(self, &(struct rpc_error){
                           st, .message = st == STATUS_OK ? SLICE_EMPTY : slice_from_string(text)});
}

void stream__call(struct stream *self, struct router_call *call) {
    call->deadline_ns = data_step_deadline_ns(loop_monotonic_ns(), rpc_call_of(self));
    call->privileged = rpc_call_is_privileged(rpc_call_of(self));
    // Every Acquire ends with a commit. Watching and waiting are free.
    if (call->kind == COMMAND_COMMIT) {
        collection_admit(node_core_collections(self->core), call, GATEWAY_RATE_NEW);
        return;
    }
    gateway_start(node_core_gateway(self->core), call);
}

void stream__read_failed(struct stream *self, enum status st, const struct router_result *result) {
    if (stream__awaits_reopening(self, false)) { return; }
    // The deadline was this node's, and the client may have time to try another.
    stream__fail(self, &(struct rpc_error){st == STATUS_DEADLINE_EXCEEDED ? STATUS_UNAVAILABLE : st,
                                           .retry_after_ms = result->retry_after_ms,
                                           .message = result->detail});
}

void stream__follow(struct stream *self, struct slice name) {
    self->name = name;
    if (name.size > 0) { access_follow_name(rpc_call_of(self)); }
}

enum status stream__keyspace(struct stream *self, struct slice name, uint32_t id,
                             const struct catalog_keyspace **out, struct err *err) {
    const struct catalog *catalog = node_core_catalog(self->core);
    *out = name.size > 0 ? catalog_keyspace_or_home(catalog, name) : find_by_id(self, id);
    if (name.size > 0) {
        id = *out != NULL ? (*out)->id
                          : catalog_homes_named(catalog, home_wire_bare_name(name)).keyspaces[0];
    }
    struct access_view view;
    access_view_open(&view, rpc_call_of(self));
    const enum status st = access_need_keyspace(&view, id, err);
    access_view_close(&view);
    if (st == STATUS_NOT_FOUND) { return node_core_not_found(self->core, "keyspace", name, err); }
    if (st != STATUS_OK) { return st; }
    if (*out == NULL) { return home_lookup_not_found(self->streams->node, name, err); }
    self->keyspace = id;
    self->is_bare = name.size > 0 && !slice_equal(name, slice_from_string((*out)->name));
    if (!self->is_bare && catalog_home_is_initializing(*out)) {
        return home_wire_initializing((*out)->name, err);
    }
    return self->is_bare ? err_set(err, STATUS_INVALID_ARGUMENT, "name a home") : STATUS_OK;
}

enum status stream__permit(struct stream *self, struct slice start, struct slice end,
                           enum access_use use, struct err *err) {
    const struct access_span range = {.keyspace = self->keyspace, .start = start, .end = end};
    return stream__permit_span(self, range, use, err);
}

enum status stream__permit_span(struct stream *self, struct access_span span, enum access_use use,
                                struct err *err) {
    struct access_view view;
    access_view_open(&view, rpc_call_of(self));
    const enum status st = access_need(&view, &span, use, err);
    access_view_close(&view);
    return st;
}

enum status stream__garbage(struct err *err) {
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the request is not a valid protobuf message of the expected type");
}

static enum status admit(struct stream *self, struct err *err) {
    struct node_core *core = node_core_get(self->streams->node);
    if (core == NULL || !node_core_is_current(core)) {
        return err_set(err, STATUS_UNAVAILABLE, "this node has not loaded the catalog yet");
    }
    if (!rpc_pool_take(rpc_call_of(self), RPC_POOL_STREAMS, 1)) {
        const struct rpc_error error = rpc_pool_error(rpc_call_of(self), RPC_POOL_STREAMS);
        return err_set(err, error.status, "%s", (const char *)error.message.data);
    }
    self->core = core;
    self->flush = (struct timer){.fire = flush, .ctx = self};
    self->beat = (struct timer){.fire = beat, .ctx = self};
    timer_by(node_core_timers(core), &self->beat, TIMER_AT_ONCE);
    return STATUS_OK;
}

static void take_request(struct stream *self) {
    struct err err;
    enum status st =
        self->core == NULL ? admit(self, &err) : access_need_again(rpc_call_of(self), &err);
    if (st == STATUS_OK) { st = self->kind->take(self, self->request, &err); }
    if (st != STATUS_OK) {
        stream__end(self, st, err.message);
    } else if (self->kind->leave != NULL) {
        rpc_read(rpc_call_of(self));
    }
}

static void run(struct loop_task *task) {
    struct stream *self = (struct stream *)task;
    const unsigned events = atomic_exchange(&self->events, 0);
    if ((events & REQUEST) != 0 && !self->ended) { take_request(self); }
    if ((events & HALF_CLOSED) != 0 && !self->ended) { self->kind->leave(self); }
    if ((events & (END | CANCELED)) != 0) {
        self->canceled = (events & END) == 0;
        const struct rpc_error error = rpc_call_drain_error(rpc_call_of(self));
        stream__end(self, error.status, (const char *)error.message.data);
    }
    if ((events & WRITABLE) != 0) {
        self->writing = false;
        stream__wake(self);
    }
    rpc_call_unref(rpc_call_of(self));
}

// --- On a poller ---

static void post(struct streams *streams, struct rpc_call *call, unsigned event) {
    struct stream *self = rpc_call_state(call);
    if (atomic_fetch_or(&self->events, event) != 0) { return; }
    rpc_call_ref(call);
    self->task.run = run;
    loop_post_completion(node_loop(streams->node), &self->task);
}

void stream__start(struct streams *streams, struct rpc_call *call, const struct stream_kind *kind,
                   struct slice request) {
    struct stream *self = rpc_call_state(call);
    self->streams = streams;
    self->kind = kind;
    if (kind->leave != NULL) {
        rpc_read(call);
    } else {
        stream__on_message(streams, call, request);
    }
}

void stream__on_message(void *ctx, struct rpc_call *call, struct slice message) {
    ((struct stream *)rpc_call_state(call))->request = message;
    post(ctx, call, REQUEST);
}

void stream__on_half_closed(void *ctx, struct rpc_call *call) {
    post(ctx, call, HALF_CLOSED);
}

void stream__on_writable(void *ctx, struct rpc_call *call) {
    post(ctx, call, WRITABLE);
}

void stream__on_end(void *ctx, struct rpc_call *call) {
    post(ctx, call, END);
}

void stream__on_canceled(void *ctx, struct rpc_call *call) {
    post(ctx, call, CANCELED);
}

void streams_register(struct streams *self, struct node *node, struct data *data,
                      struct rpc_server *server) {
    const struct rpc_method methods[] = {stream__subscribe_method(self), stream__watch_method(self),
                                         stream__acquire_method(self),
                                         stream__observe_method(self)};
    *self = (struct streams){.node = node, .data = data};
    rpc_pool_set_capacity(server, RPC_POOL_STREAMS, STREAMS_MAX);
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        rpc_register(server, &methods[i]);
    }
}
