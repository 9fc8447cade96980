// SPDX-License-Identifier: Apache-2.0
// Data.Watch: takes changes from its watch whenever the client can take a message.
//
// With `initial`, the watch opens first, so that replicas buffer its changes during the scan. The
// scan takes its own, later snapshot, because the origin may precede an acknowledged write.
#include "api/data/records.h"
#include "api/homes/homes.h"
#include "api/stream/stream_internal.h"
#include "api/stream/stream_rows.h"
#include "controlplane/catalog/catalog_homes.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_context.h"
#include "txn/command/command_meta.h"
#include "txn/watch/watch_batch.h"

enum { INTERVAL_MS = 10000, INTERVAL_MS_MIN = 200, CHANGE_OVERHEAD = 32 };
enum { RESCAN_PAUSE_NS = 200000000 };
// One more change, with its key, writers and two of the largest records, must fit in gRPC's limit.
enum {
    RECORDS_FULL_SIZE = (4 << 20) - 2 * (COMMAND_RECORD_VALUE_SIZE_MAX + SHARD_KEY_SIZE_MAX +
                                         COMMAND_WRITERS_SIZE_MAX)
};

struct request {
    struct slice name;
    uint32_t keyspace;
    uint32_t interval_ms;
    bool types;
    bool atomic_restores;
    bool allow_deleted;
    bool cursors;
    bool initial;
    bool is_raw;
    bool writers;
    struct watch_cursor cursor;  // zero = none
    struct watch_config config;  // with user keys
};

struct watcher {
    struct stream stream;  // first
    struct request request;
    struct watch *watch;
    struct stream_rows *rows;  // NULL before the watch has an origin, and after the last row
    struct watch_batch batch;
    enum { SENDING_CHANGES, SENDING_RESET, SENDING_ROWS } phase;
    bool was_opened;
    uint64_t scan_delay_ns;
    struct hlc_ts resolved;  // as the client was told
};

static enum status decode_cursor(struct slice cursor, struct request *out, struct err *err) {
    if (out->initial && out->config.after.v != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "initial cannot be combined with after; resume with cursor");
    }
    if (out->initial && out->config.progress) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "initial cannot be combined with home_state");
    }
    if (cursor.size > 0) { out->config.oldest = false; }
    if (out->config.oldest && out->config.after.v != 1) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "oldest requires after = 1; clear it to resume from a timestamp");
    }
    out->cursors = out->cursors || out->initial || cursor.size > 0;
    if (cursor.size == 0) { return STATUS_OK; }
    if (watch_cursor_decode(cursor, &out->cursor) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "cursor: not a cursor of a watch");
    }
    out->config.after = out->cursor.after;
    return STATUS_OK;
}

static enum status decode(struct slice message, struct request *out, struct err *err) {
    struct watch_config *config = &out->config;
    struct slice cursor = SLICE_EMPTY;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == 1) { out->name = proto_get_bytes(&r, &field); }
        if (field.number == 2) { out->keyspace = proto_get_uint32(&r, &field); }
        if (field.number == 3) { config->start = proto_get_bytes(&r, &field); }
        if (field.number == 4) { config->end = proto_get_bytes(&r, &field); }
        if (field.number == 5) { config->after.v = proto_get_fixed64(&r, &field); }
        if (field.number == 6) { config->old_values = proto_get_bool(&r, &field); }
        if (field.number == 7) { out->interval_ms = proto_get_uint32(&r, &field); }
        if (field.number == 8) { out->types = proto_get_bool(&r, &field); }
        if (field.number == 9) { config->expirations = proto_get_bool(&r, &field); }
        if (field.number == 10) { out->atomic_restores = proto_get_bool(&r, &field); }
        if (field.number == 11) { out->allow_deleted = proto_get_bool(&r, &field); }
        if (field.number == 12) { config->progress = proto_get_bool(&r, &field); }
        if (field.number == 13) { out->cursors = proto_get_bool(&r, &field); }
        if (field.number == 14) { cursor = proto_get_bytes(&r, &field); }
        if (field.number == 15) { out->initial = proto_get_bool(&r, &field); }
        if (field.number == 17) { config->oldest = proto_get_bool(&r, &field); }
        if (field.number == 22) { out->writers = proto_get_bool(&r, &field); }
        if (field.number == 23) { config->lazy = proto_get_bool(&r, &field); }
        if (field.number == PROTO_RAW) { out->is_raw = proto_get_bool(&r, &field); }
    }
    if (r.status != STATUS_OK) { return stream__garbage(err); }
    if (config->start.size > SHARD_USER_KEY_SIZE_MAX ||
        config->end.size > SHARD_USER_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "start and end must be at most %d bytes",
                       SHARD_USER_KEY_SIZE_MAX);
    }
    if (config->end.size > 0 && slice_compare(config->start, config->end) >= 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the start of the range must be before its end");
    }
    if (out->interval_ms == 0) { out->interval_ms = INTERVAL_MS; }
    if (out->interval_ms < INTERVAL_MS_MIN) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "resolved_interval_ms must be at least %d",
                       INTERVAL_MS_MIN);
    }
    config->interval_ns = out->interval_ms * UINT64_C(1000000);
    return decode_cursor(cursor, out, err);
}

// Returns the request's configuration with full keys.
static struct watch_config config_of(const struct watcher *self,
                                     uint8_t bounds[2][SHARD_KEY_SIZE_MAX]) {
    struct watch_config config = self->request.config;
    config.start = shard_full_key(self->stream.keyspace, config.start, bounds[0]);
    config.end =
        shard_full_key(self->stream.keyspace + (config.end.size == 0), config.end, bounds[1]);
    return config;
}

static void open_watch(struct watcher *self, bool resets) {
    uint8_t bounds[2][SHARD_KEY_SIZE_MAX];
    struct watch_config config = config_of(self, bounds);
    if (resets) { config.after = HLC_ZERO; }
    self->watch = watch_open(node_core_watches(self->stream.core), &config);
    self->phase = resets ? SENDING_RESET : SENDING_CHANGES;
    self->batch = (struct watch_batch){0};
    self->resolved = HLC_ZERO;
    self->was_opened = true;
}

static void end(struct stream *stream) {
    struct watcher *self = (struct watcher *)stream;
    stream_rows_close(self->rows);
    if (self->watch != NULL) { watch_close(self->watch); }
    self->rows = NULL;
    self->watch = NULL;
}

static enum status check_after(struct stream *stream, struct hlc_ts after, struct err *err) {
    const struct hlc_clock *hlc = node_core_hlc(stream->core);
    const struct hlc_ts limit =
        hlc_add_us(hlc_peek(hlc, node_core_wall_us(stream->core)), hlc->lead_us_max);
    if (hlc_before(hlc_add_us(limit, hlc->lag_us), after)) {
        return err_set(err, STATUS_CLOCK_AHEAD,
                       "after: the timestamp is in the future, according to this node's clock");
    }
    if (hlc_before(limit, after)) {
        return err_set(err, STATUS_UNAVAILABLE,
                       "this node's clock has not been confirmed by a quorum yet");
    }
    return STATUS_OK;
}

// Checks the grant, and hides any reserved keys unless the request is raw.
static enum status permit_range(struct watcher *self, struct err *err) {
    struct request *request = &self->request;
    struct watch_config *config = &request->config;
    if (!shard_has_records(self->stream.keyspace)) {
        request->is_raw = false;
    } else if (data_reaches_reserved(config->end)) {
        if (request->is_raw) {
            return stream__permit(&self->stream, SLICE_EMPTY, SLICE_EMPTY, ACCESS_READ, err);
        }
        if (data_is_reserved(config->start)) {
            return err_set(err, STATUS_INVALID_ARGUMENT, DATA_RESERVED_TEXT);
        }
        config->end = COMMAND_RESERVED_PREFIX;
    }
    return stream__permit(&self->stream, config->start, config->end, ACCESS_READ, err);
}

static enum status take(struct stream *stream, struct slice message, struct err *err) {
    struct watcher *self = (struct watcher *)stream;
    struct request *request = &self->request;
    struct watch_config *config = &request->config;
    const struct catalog_keyspace *keyspace = NULL;
    *request = (struct request){
        .config = {.wake = stream__wake, .ctx = self, .owner = rpc_call_owner(rpc_call_of(self))}};
    enum status st = decode(message, request, err);
    if (st == STATUS_OK) {
        stream->allows_deleted = request->allow_deleted;
        if (request->initial) { stream__follow(stream, request->name); }
        st = stream__keyspace(stream, request->name, request->keyspace, &keyspace, err);
    }
    if (st == STATUS_OK) { st = permit_range(self, err); }
    if (st == STATUS_OK) { st = check_after(stream, config->after, err); }
    if (st != STATUS_OK) { return st; }
    const bool resumes = request->cursor.keyspace == keyspace->id;
    if (request->cursor.keyspace != 0 && !resumes && !request->initial) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                       "cursor: it belongs to another keyspace, which may have had this name; "
                       "start over with a new scan");
    }
    open_watch(self, request->initial && (!resumes || self->was_opened));
    return STATUS_OK;
}

struct others {
    const struct stream *stream;
    struct proto_writer *w;
};

static void put_other(void *ctx, const struct crdt_value *other) {
    const struct others *self = ctx;
    const struct catalog *catalog = node_core_catalog(self->stream->core);
    home_wire_put_other(self->w, other,
                        catalog_home_region(catalog, self->stream->keyspace, other->home));
}

static void put_others(const struct watcher *self, struct proto_writer *w,
                       const struct command_row *row) {
    if (row->meta.size == 0 || shard_has_records(self->stream.keyspace)) { return; }
    const enum status st = crdt_each_other(row, put_other, &(struct others){&self->stream, w});
    if (st != STATUS_OK) { w->status = st; }
}

static void put_writers(struct proto_writer *w, struct slice writers) {
    struct codec_reader r;
    codec_reader_init(&r, writers);
    for (struct command_writer writer; command_writers_next(&r, &writer);) {
        const size_t mark =
            proto_open(w, 12, sizeof(writer.txn.v) + writer.user.size + writer.note.size);
        proto_put_bytes(w, 1, slice_make(writer.txn.v, sizeof(writer.txn.v)));
        proto_put_bytes(w, 2, writer.user);
        proto_put_bytes(w, 3, writer.note);
        proto_close(w, mark);
    }
}

static void put_change(const struct watcher *self, struct proto_writer *w,
                       struct command_change *change) {
    if (self->request.is_raw) {
        data_show_record(&change->now);
        data_show_record(&change->old);
    }
    const size_t mark = proto_open(
        w, 1, change->key.size + change->now.value.size + change->old.value.size + CHANGE_OVERHEAD);
    proto_put_bytes(w, 1, shard_user_key(change->key));
    proto_put_fixed64(w, 2, change->now.version.v);
    proto_put_uint(w, 3, !change->now.found);
    data_put_value(w, 4, &change->now);
    proto_put_fixed64(w, 6, change->now.expires.v);
    if (self->request.types || self->request.is_raw) { proto_put_uint(w, 7, change->now.type); }
    proto_put_uint(w, 8, change->expired);
    const bool is_row = !shard_key_is_progress(change->key);
    if (self->request.config.old_values && is_row && self->phase == SENDING_CHANGES) {
        const size_t old = proto_open(w, 5, change->old.value.size);
        proto_put_uint(w, 1, change->old.found);
        data_put_value(w, 2, &change->old);
        proto_put_fixed64(w, 3, change->old.version.v);
        proto_put_fixed64(w, 4, change->old.expires.v);
        put_others(self, w, &change->old);
        proto_close(w, old);
    }
    if (is_row) { put_others(self, w, &change->now); }
    proto_put_uint(w, 10, self->request.types && crdt_is_stock(&change->now));
    if (self->request.config.progress && shard_is_home(self->stream.keyspace)) {
        proto_put_bytes(w, 11, change->now.meta);
    }
    if (self->request.writers) { put_writers(w, change->now.writers); }
    proto_close(w, mark);
}

// --- Messages ---

static struct hlc_ts next_resolved(const struct watcher *self) {
    if (self->resolved.v == 0) { return watch_origin(self->watch); }
    return hlc_larger(self->resolved, self->request.atomic_restores ? watch_snapshot(self->watch)
                                                                    : watch_resolved(self->watch));
}

static bool is_full(const struct watcher *self, const struct proto_writer *w) {
    const size_t full_size =
        shard_has_records(self->stream.keyspace) ? RECORDS_FULL_SIZE : COMMAND_WATCH_PAGE_SIZE;
    return w->buf->size >= full_size ||
           (self->request.cursors &&
            watch_batch_should_end(&self->batch, next_resolved(self), watch_resolved(self->watch),
                                   w->buf->size));
}

static void put_changes(struct watcher *self, struct proto_writer *w) {
    struct command_change change;
    const size_t size = min_u64(watch_pending_size(self->watch), COMMAND_WATCH_PAGE_SIZE);
    const bool takes_changes = self->resolved.v != 0 && stream__may_fill(&self->stream, size);
    while (takes_changes && !is_full(self, w) && watch_next(self->watch, &change)) {
        if (watch_batch_add(&self->batch, change.now.version)) { put_change(self, w, &change); }
    }
    self->resolved = next_resolved(self);
}

static void put_rows(struct watcher *self, struct proto_writer *w) {
    const struct hlc_ts origin = watch_origin(self->watch);
    if (origin.v == 0) { return; }
    if (self->rows == NULL) {
        uint8_t bounds[2][SHARD_KEY_SIZE_MAX];
        const struct watch_config config = config_of(self, bounds);
        self->rows =
            stream_rows_open(&self->stream, config.start, config.end, origin, self->scan_delay_ns);
    }
    for (struct command_row row;
         w->buf->size < COMMAND_WATCH_PAGE_SIZE && stream_rows_next(self->rows, &row);) {
        put_change(self, w, &(struct command_change){.key = row.key, .now = row});
    }
    self->resolved = self->batch.snapshot = stream_rows_completed_at(self->rows);
    if (self->resolved.v == 0) { return; }
    ASSERT(!hlc_before(self->resolved, origin));
    stream_rows_close(self->rows);
    self->rows = NULL;
    self->phase = SENDING_CHANGES;
}

static bool fill(struct stream *stream, struct proto_writer *w) {
    struct watcher *self = (struct watcher *)stream;
    const struct hlc_ts before = self->resolved;
    if (self->phase == SENDING_RESET) {
        proto_put_uint(w, 5, true);
        self->phase = SENDING_ROWS;
    } else if (self->phase == SENDING_ROWS) {
        put_rows(self, w);
    } else {
        put_changes(self, w);
    }
    const bool has_news = w->buf->size > 0 || !hlc_equal(before, self->resolved);
    if (self->resolved.v == 0 && self->phase == SENDING_CHANGES) { return false; }
    // Even a zero is written, because an empty heartbeat would not be sent.
    proto_put_fixed64_always(w, 2, self->resolved.v);
    proto_put_uint(w, 3, self->request.config.expirations);
    if (self->request.cursors && watch_batch_end_message(&self->batch, self->resolved)) {
        const struct watch_cursor cursor = {stream->keyspace, self->resolved};
        proto_put_bytes(w, 4, watch_cursor_encode(cursor, (uint8_t[WATCH_CURSOR_SIZE]){0}));
    }
    if (!has_news) { proto_put_fixed64(w, 6, watch_idle_at(self->watch).v); }
    return has_news;
}

static bool is_stalled(const struct stream *stream) {
    return watch_is_stalled(((const struct watcher *)stream)->watch);
}

static enum status check(struct stream *stream, struct err *err) {
    struct watcher *self = (struct watcher *)stream;
    const bool has_lost_rows = self->rows != NULL && stream_rows_is_too_old(self->rows);
    if (!watch_is_too_old(self->watch) && !has_lost_rows) { return STATUS_OK; }
    if (self->request.initial) {
        self->scan_delay_ns = has_lost_rows ? RESCAN_PAUSE_NS : 0;
        end(stream);
        open_watch(self, true);
        return STATUS_OK;
    }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                   "after: the timestamp is older than the retention period of the keyspace; "
                   "start over with a new scan, and if the watch fell behind, first raise the "
                   "period with `lightcone keyspace alter --retention`");
}

static void start(void *ctx, struct rpc_call *call, struct slice request) {
    static const struct stream_kind kind = {take, NULL, fill, is_stalled, end, check};
    stream__start(ctx, call, &kind, request);
}

struct rpc_method stream__watch_method(struct streams *streams) {
    static const struct rpc_handler handler = {start, STREAM_HANDLERS};
    return (struct rpc_method){"/lightcone.v1.Data/Watch", RPC_SERVER_STREAM,
                               .may_be_recalled = true,    .state_size = sizeof(struct watcher),
                               .handler = &handler,        .ctx = streams};
}
