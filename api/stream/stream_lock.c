// SPDX-License-Identifier: Apache-2.0
// Data.Acquire and Data.Observe: performs the steps of lock_wait.h, one gateway call at a time.
// Acquire runs as a stream of one message, so that its wait can be ended like any stream.
#include "api/access/access.h"
#include "api/data/answers.h"
#include "api/proto/lightcone.fields.h"
#include "api/stream/lock_line.h"
#include "api/stream/lock_wait.h"
#include "api/stream/stream_internal.h"
#include "dataplane/base/minmax.h"
#include "txn/collection/collection.h"

#include <stddef.h>
#include <string.h>

enum { PAYLOAD_SIZE_MAX = 4 * SHARD_KEY_SIZE_MAX, RESPONSE_SIZE_MAX = 4 * LOCK_VALUE_SIZE_MAX };
// Waiters need no resolved timestamps, and each would cost an idle shard a log entry.
#define RESOLVE_NS UINT64_C(60000000000)

struct request {
    struct slice name;
    uint32_t keyspace;
    struct slice key;
    struct slice owner;
    struct slice text;
    uint64_t ttl_ms;
    uint32_t wait_ms;
    struct slice txn;
    struct slice note;
    struct hlc_ts hlc;
};

struct waiter {
    struct stream stream;  // first
    struct lock_wait wait;
    struct lock_line_entry entry;  // of an acquisition that may wait
    struct buf key;                // a full key
    struct txn_id txn;
    struct command_stamp stamp;
    bool has_note;
    uint64_t ttl_ms;
    uint64_t until_ns;
    struct watch *watch;
    struct timer timer;
    struct router_call call;
    struct buf payload;
    struct command_certificate certificate;  // of the latest read or commit
    uint64_t turns;                          // as last reported to the observer or the line
    bool is_calling;
};

static struct slice key_of(const struct waiter *self) {
    return buf_slice(&self->key);
}

static struct slice txn_of(const struct waiter *self) {
    return slice_make(self->txn.v, sizeof(self->txn.v));
}

static void wake(void *ctx) {
    struct waiter *self = ctx;
    timer_by(node_core_timers(self->stream.core), &self->timer, TIMER_AT_ONCE);
}

// --- The line ---

static void join_line(struct waiter *self) {
    char remote[RPC_REMOTE_SIZE];
    self->entry = (struct lock_line_entry){.wake = wake, .ctx = self};
    lock_line_join(&self->stream.streams->lock_lines, &self->entry, key_of(self),
                   slice_from_string(rpc_call_remote(rpc_call_of(self), remote)),
                   loop_monotonic_ns());
}

static void leave_line(struct waiter *self, enum lock_exit exit) {
    lock_line_leave(&self->stream.streams->lock_lines, &self->entry, exit, loop_monotonic_ns());
}

// Those behind it watch nothing, but must also leave a node that cannot reach the shard.
static void note_stall(const struct waiter *self, bool is_stalled) {
    struct lock_line *line = self->entry.line;
    if (line != NULL && line->entries == &self->entry) { line->is_stalled = is_stalled; }
}

// The new owner may be an earlier copy of a request that waits further back.
static void notify_line(struct waiter *self) {
    if (self->entry.line == NULL || self->wait.state != LOCK_HELD) { return; }
    self->turns = self->wait.turns;
    for (struct lock_line_entry *it = self->entry.next; it != NULL; it = it->next) {
        struct waiter *other = it->ctx;
        if (lock_wait_on_owner(&other->wait, lock_value_owner(&self->wait.holder))) { wake(other); }
    }
}

// --- Responses ---

static void put_holder(const struct waiter *self, struct proto_writer *w, uint32_t field) {
    if (self->wait.state != LOCK_HELD) { return; }
    const size_t mark = proto_open(w, field, self->wait.holder.size);
    proto_put_bytes(w, PB_LOCK_HOLDER_OWNER, lock_value_owner(&self->wait.holder));
    proto_put_bytes(w, PB_LOCK_HOLDER_TEXT, lock_value_text(&self->wait.holder));
    proto_put_fixed64(w, PB_LOCK_HOLDER_EXPIRES_AT, self->wait.expires.v);
    proto_close(w, mark);
}

static void respond(struct waiter *self, struct hlc_ts token) {
    struct buf out;
    struct proto_writer w;
    buf_init(&out, RESPONSE_SIZE_MAX);
    proto_writer_init(&w, &out);
    data_put_header(self->stream.streams->data, &w, &self->certificate);
    proto_put_fixed64(&w, PB_ACQUIRE_RESPONSE_TOKEN, token.v);
    proto_put_bytes(&w, PB_ACQUIRE_RESPONSE_VALUE,
                    slice_make(self->wait.mine.data, self->wait.mine.size));
    if (token.v == 0) { put_holder(self, &w, PB_ACQUIRE_RESPONSE_HOLDER); }
    const enum status st =
        w.status == STATUS_OK ? rpc_gather(rpc_call_of(self), buf_slice(&out)) : w.status;
    buf_deinit(&out);
    stream__end(&self->stream, st == STATUS_OK ? st : STATUS_OVERLOADED,
                "out of memory for the response");
}

static void refuse(struct waiter *self) {
    uint8_t copy[SHARD_KEY_SIZE_MAX];  // ending the stream frees the key
    const struct slice key =
        slice_make(memcpy(copy, self->key.data, self->key.size), self->key.size);
    stream__fail(
        &self->stream,
        &(struct rpc_error){STATUS_INVALID_ARGUMENT, "key", .key = shard_user_key(key),
                            .message = SLICE_LITERAL("the key holds a value that is not a lock")});
}

static bool fill_nothing(struct stream *stream, struct proto_writer *w) {
    (void)stream;
    (void)w;
    return false;
}

static bool fill_holder(struct stream *stream, struct proto_writer *w) {
    struct waiter *self = (struct waiter *)stream;
    if (self->wait.state != LOCK_FREE && self->wait.state != LOCK_HELD) { return false; }
    const bool is_read = hlc_equal(self->wait.at, self->certificate.timestamp);
    const bool has_news = self->turns != self->wait.turns;
    data_put_header(stream->streams->data, w,
                    is_read ? &self->certificate : &(struct command_certificate){0});
    put_holder(self, w, PB_OBSERVE_RESPONSE_HOLDER);
    self->turns = self->wait.turns;
    return has_news;
}

// --- Gateway calls ---

static enum status on_read(struct waiter *self, const struct router_result *result) {
    struct codec_reader r;
    struct command_row row;
    if (result->status != STATUS_OK) { return result->status; }
    codec_reader_init(&r, result->payload);
    if (command_read_row_decode(&r, &row) != STATUS_OK) { return STATUS_CORRUPT; }
    self->certificate = result->certificate;
    lock_wait_on_read(&self->wait, &row, result->certificate.timestamp, loop_monotonic_ns());
    return STATUS_OK;
}

static enum status on_status(struct waiter *self, const struct router_result *result) {
    const bool is_unused =
        result->status == STATUS_NOT_FOUND && result->certificate.method != COMMAND_METHOD_NONE;
    if (result->status != STATUS_OK && !is_unused) { return result->status; }
    lock_wait_on_id(&self->wait, !is_unused);
    return STATUS_OK;
}

static void on_commit(struct waiter *self, const struct router_result *result) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->payload);
    if (result->status == STATUS_CONDITION_FAILED) {
        self->stream.commit = SLICE_EMPTY;
        leave_line(self, loop_monotonic_ns() < self->until_ns ? LOCK_EXIT_LOST : LOCK_EXIT_TIMEOUT);
        lock_wait_on_busy(&self->wait);
        wake(self);
    } else if (result->status != STATUS_OK) {
        const struct rpc_error error = data_call_error(&self->call, &self->txn, result);
        self->stream.commit = SLICE_EMPTY;
        stream__fail(&self->stream, &error);
    } else if (command_outcome_decode(&r, &outcome) != STATUS_OK) {
        stream__end(&self->stream, STATUS_CORRUPT, "cannot decode the shard's response");
    } else {
        self->certificate = result->certificate;
        respond(self, outcome.timestamp);
    }
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct waiter *self = (struct waiter *)(void *)((char *)call - offsetof(struct waiter, call));
    if (!self->is_calling) { return; }
    self->is_calling = false;
    if (call->kind == COMMAND_COMMIT) {
        on_commit(self, result);
        return;
    }
    const enum status st = (call->kind == COMMAND_READ ? on_read : on_status)(self, result);
    note_stall(self, st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED);
    if (st == STATUS_OK) {
        wake(self);
    } else {
        stream__read_failed(&self->stream, st, result);
    }
}

static void encode_commit(const struct waiter *self, struct codec_writer *w) {
    const struct command_condition absent = {COMMAND_ABSENT, .key = key_of(self)};
    const struct command_mutation put = {
        COMMAND_PUT, key_of(self), slice_make(self->wait.mine.data, self->wait.mine.size),
        .expiry = {.kind = COMMAND_EXPIRES_AFTER, .ttl_ms = self->ttl_ms}};
    // The setting may have changed during the wait.
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(self->stream.core), self->stream.keyspace);
    if (self->has_note || (keyspace != NULL && keyspace->options.provenance)) {
        command_stamp_encode(w, &self->stamp);
    }
    command_commit_encode(w, &(struct command_commit){.txn = self->txn,
                                                      .condition_count = 1,
                                                      .conditions = &absent,
                                                      .mutation_count = 1,
                                                      .mutations = &put});
}

static void call(struct waiter *self, enum command_kind kind) {
    struct codec_writer w = codec_rewrite(&self->payload);
    const struct slice key = key_of(self);
    if (kind == COMMAND_COMMIT) {
        encode_commit(self, &w);
    } else if (kind == COMMAND_READ) {
        command_read_encode(&w, &(struct command_read){{COMMAND_STRONG}, 1, &key});
    } else {
        codec_put_raw(&w, txn_of(self));
    }
    if (w.status != STATUS_OK) {
        stream__end(&self->stream, STATUS_OVERLOADED, "out of memory for the request");
        return;
    }
    if (kind == COMMAND_COMMIT) {
        self->stream.commit = txn_of(self);
        self->stream.name = SLICE_EMPTY;  // a second keyspace would mean a second commit
    }
    self->call =
        (struct router_call){kind, key, .payload = buf_slice(&self->payload), .done = on_done};
    self->is_calling = true;
    stream__call(&self->stream, &self->call);
}

// --- Steps ---

static void close_watch(struct waiter *self) {
    if (self->watch != NULL) { watch_close(self->watch); }
    self->watch = NULL;
}

static void take_changes(struct waiter *self) {
    if (self->watch == NULL) { return; }
    for (struct command_change change; watch_next(self->watch, &change);) {
        lock_wait_on_change(&self->wait, &change.now);
    }
    if (watch_is_too_old(self->watch)) {
        close_watch(self);
        lock_wait_on_gap(&self->wait);
    }
}

// Returns the smallest bound above a key. A bound is no longer than the longest key.
static struct slice bound_after(struct slice key, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    memcpy(out, key.data, key.size);
    size_t size = key.size;
    if (size < SHARD_KEY_SIZE_MAX) {
        out[size] = 0;
        return slice_make(out, size + 1);
    }
    while (++out[size - 1] == 0) {
        size--;
    }
    return slice_make(out, max_u64(size, SHARD_KEYSPACE_PREFIX_SIZE));
}

static void sleep_until(struct waiter *self, uint64_t wake_ns) {
    timer_by(node_core_timers(self->stream.core), &self->timer, wake_ns);
    if (self->watch != NULL) { return; }
    uint8_t end[SHARD_KEY_SIZE_MAX];
    // A follower would hear of a release too late for its turn, so the watch asks the leader.
    self->watch = watch_open(node_core_watches(self->stream.core),
                             &(struct watch_config){.start = key_of(self),
                                                    .end = bound_after(key_of(self), end),
                                                    .after = self->wait.at,
                                                    .interval_ns = RESOLVE_NS,
                                                    .on_demand = true,
                                                    .wake = wake,
                                                    .ctx = self,
                                                    .owner = rpc_call_owner(rpc_call_of(self))});
}

static void step(void *ctx) {
    struct waiter *self = ctx;
    struct node_core *core = self->stream.core;
    if (self->is_calling || self->stream.is_replaced) { return; }
    take_changes(self);
    if (self->turns != self->wait.turns && self->wait.mine.size == 0) { stream__wake(self); }
    if (self->turns != self->wait.turns) { notify_line(self); }
    self->wait.turn_ns = lock_line_turn_ns(&self->entry);
    uint64_t wake_ns = UINT64_MAX;
    const struct hlc_ts clock = hlc_peek(node_core_hlc(core), node_core_wall_us(core));
    struct err err;
    switch (lock_wait_next(&self->wait, loop_monotonic_ns(), clock, &wake_ns)) {
    case LOCK_SLEEP:
        sleep_until(self, wake_ns);
        break;
    case LOCK_STAND_BY:
        close_watch(self);
        self->turns = 0;
        timer_by(node_core_timers(core), &self->timer, wake_ns);
        break;
    case LOCK_READ:
        call(self, COMMAND_READ);
        break;
    case LOCK_CHECK_ID:
        call(self, COMMAND_TXN_STATUS);
        break;
    case LOCK_COMMIT:
        close_watch(self);
        // The client renews, releases and settles by name.
        if (stream__awaits_reopening(&self->stream, true)) { break; }
        if (access_need_again(rpc_call_of(self), &err) == STATUS_OK) {
            call(self, COMMAND_COMMIT);
        } else {
            stream__end(&self->stream, err.status, err.message);
        }
        break;
    case LOCK_GIVE_UP:
        respond(self, HLC_ZERO);
        break;
    case LOCK_REFUSE:
        refuse(self);
        break;
    }
}

static bool is_stalled(const struct stream *stream) {
    const struct waiter *self = (const struct waiter *)stream;
    if (self->watch == NULL) { return self->entry.line != NULL && self->entry.line->is_stalled; }
    note_stall(self, watch_is_stalled(self->watch));
    return watch_is_stalled(self->watch);
}

static void end(struct stream *stream) {
    struct waiter *self = (struct waiter *)stream;
    if (self->is_calling) {
        self->is_calling = false;
        collection_withdraw(node_core_collections(stream->core), &self->call);
    }
    close_watch(self);
    leave_line(self, LOCK_EXIT_DONE);
    timer_stop(node_core_timers(stream->core), &self->timer);
    buf_deinit(&self->key);
    buf_deinit(&self->payload);
}

// --- Requests ---

// ObserveRequest has the keyspace and the key under the same numbers as AcquireRequest.
static enum status decode(struct slice message, bool acquires, struct request *out,
                          struct err *err) {
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_ACQUIRE_REQUEST_KEYSPACE) {
            out->name = proto_get_bytes(&r, &field);
        }
        if (field.number == PB_ACQUIRE_REQUEST_KEYSPACE_ID) {
            out->keyspace = proto_get_uint32(&r, &field);
        }
        if (field.number == PB_ACQUIRE_REQUEST_KEY) { out->key = proto_get_bytes(&r, &field); }
        if (field.number == (acquires ? PB_ACQUIRE_REQUEST_HLC : PB_OBSERVE_REQUEST_HLC)) {
            out->hlc.v = proto_get_fixed64(&r, &field);
        }
        if (!acquires) { continue; }
        if (field.number == PB_ACQUIRE_REQUEST_OWNER) { out->owner = proto_get_bytes(&r, &field); }
        if (field.number == PB_ACQUIRE_REQUEST_TEXT) { out->text = proto_get_bytes(&r, &field); }
        if (field.number == PB_ACQUIRE_REQUEST_TTL_MS) { out->ttl_ms = proto_get_uint(&r, &field); }
        if (field.number == PB_ACQUIRE_REQUEST_WAIT_MS) {
            out->wait_ms = proto_get_uint32(&r, &field);
        }
        if (field.number == PB_ACQUIRE_REQUEST_TXN_ID) { out->txn = proto_get_bytes(&r, &field); }
        if (field.number == PB_ACQUIRE_REQUEST_NOTE) { out->note = proto_get_bytes(&r, &field); }
    }
    if (r.status != STATUS_OK) { return stream__garbage(err); }
    if (out->key.size == 0 || out->key.size > SHARD_USER_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "key has %zu bytes; it must have 1 to %d",
                       out->key.size, SHARD_USER_KEY_SIZE_MAX);
    }
    return STATUS_OK;
}

static enum status check_acquisition(const struct request *request, struct txn_id *out_txn,
                                     struct err *err) {
    const enum status bad = STATUS_INVALID_ARGUMENT;
    if (request->owner.size != LOCK_OWNER_SIZE) {
        return err_set(err, bad, "owner has %zu bytes; it must be %d random bytes",
                       request->owner.size, LOCK_OWNER_SIZE);
    }
    if (request->text.size > LOCK_TEXT_SIZE_MAX) {
        return err_set(err, bad, "text has %zu bytes; the limit is %d", request->text.size,
                       LOCK_TEXT_SIZE_MAX);
    }
    if (request->ttl_ms < LOCK_TTL_MS_MIN || request->ttl_ms > LOCK_TTL_MS_MAX) {
        return err_set(err, bad, "ttl_ms must be between %d and %d", LOCK_TTL_MS_MIN,
                       LOCK_TTL_MS_MAX);
    }
    const bool fits = request->txn.size == sizeof(out_txn->v);
    if (fits) { memcpy(out_txn->v, request->txn.data, sizeof(out_txn->v)); }
    if (!fits || txn_id_is_zero(*out_txn)) {
        return err_set(err, bad, "txn_id must have %zu bytes, not all zero", sizeof(out_txn->v));
    }
    return STATUS_OK;
}

static enum status begin(struct waiter *self, const struct request *request, enum access_use use,
                         struct err *err) {
    struct stream *stream = &self->stream;
    const struct catalog_keyspace *keyspace;
    stream__follow(stream, request->name);
    if (stream__keyspace(stream, request->name, request->keyspace, &keyspace, err) != STATUS_OK) {
        return err->status;
    }
    if (shard_has_records(keyspace->id)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, COMMAND_RECORD_TTL_TEXT);
    }
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace->id, prefix);
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    buf_init(&self->key, SHARD_KEY_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->key);
    codec_put_raw(&w, slice_make(prefix, sizeof(prefix)));
    codec_put_raw(&w, request->key);
    if (w.status != STATUS_OK) { return err_set(err, STATUS_OVERLOADED, "out of memory"); }
    if (stream__permit_span(stream, access_span_of_key(key_of(self)), use, err) != STATUS_OK) {
        return err->status;
    }
    if (request->hlc.v != 0 && hlc_observe(node_core_hlc(stream->core), request->hlc,
                                           node_core_wall_us(stream->core)) != STATUS_OK) {
        return err_set(err, STATUS_CLOCK_AHEAD,
                       "hlc: the timestamp is in the future, according to this node's clock");
    }
    self->wait = (struct lock_wait){0};
    self->turns = 0;
    self->timer = (struct timer){.fire = step, .ctx = self};
    wake(self);
    return STATUS_OK;
}

static enum status take_observe(struct stream *stream, struct slice message, struct err *err) {
    struct request request = {0};
    const enum status st = decode(message, false, &request, err);
    return st == STATUS_OK ? begin((struct waiter *)stream, &request, ACCESS_READ, err) : st;
}

static enum status take_acquire(struct stream *stream, struct slice message, struct err *err) {
    struct waiter *self = (struct waiter *)stream;
    struct request request = {0};
    enum status st = decode(message, true, &request, err);
    if (st == STATUS_OK) { st = check_acquisition(&request, &self->txn, err); }
    if (st == STATUS_OK) {
        st = access_stamp(rpc_call_of(self), true, request.note, &self->stamp, err);
    }
    if (st == STATUS_OK) { st = begin(self, &request, ACCESS_WRITE, err); }
    if (st != STATUS_OK) { return st; }
    if (self->until_ns == 0) {
        self->until_ns = lock_wait_until_ns(loop_monotonic_ns(), request.wait_ms,
                                            rpc_call_deadline_ns(rpc_call_of(self)));
    }
    // Without TTLs the gateway refuses the commit, so there is nothing to wait for.
    const bool has_ttls = !shard_is_home(stream->keyspace);
    self->wait.until_ns = has_ttls ? self->until_ns : 0;
    self->ttl_ms = request.ttl_ms;
    self->has_note = request.note.size > 0;
    lock_value_init(&self->wait.mine, request.owner, request.text);
    if (request.wait_ms > 0 && has_ttls) { join_line(self); }
    return STATUS_OK;
}

static void start_acquire(void *ctx, struct rpc_call *call, struct slice request) {
    static const struct stream_kind kind = {take_acquire, NULL, fill_nothing,
                                            is_stalled,   end,  NULL};
    stream__start(ctx, call, &kind, request);
}

static void start_observe(void *ctx, struct rpc_call *call, struct slice request) {
    static const struct stream_kind kind = {take_observe, NULL, fill_holder, is_stalled, end, NULL};
    stream__start(ctx, call, &kind, request);
}

struct rpc_method stream__acquire_method(struct streams *streams) {
    static const struct rpc_handler handler = {start_acquire, STREAM_HANDLERS};
    return (struct rpc_method){"/lightcone.v1.Data/Acquire", RPC_SERVER_STREAM,
                               .may_be_recalled = true,      .state_size = sizeof(struct waiter),
                               .handler = &handler,          .ctx = streams};
}

struct rpc_method stream__observe_method(struct streams *streams) {
    static const struct rpc_handler handler = {start_observe, STREAM_HANDLERS};
    return (struct rpc_method){"/lightcone.v1.Data/Observe", RPC_SERVER_STREAM,
                               .may_be_recalled = true,      .state_size = sizeof(struct waiter),
                               .handler = &handler,          .ctx = streams};
}
