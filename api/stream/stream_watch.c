// SPDX-License-Identifier: Apache-2.0
// Data.Watch: takes changes from its watch whenever the client can take a message.
#include "api/homes/home_wire.h"
#include "api/stream/stream_internal.h"
#include "controlplane/catalog/catalog_homes.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { INTERVAL_MS = 10000, INTERVAL_MS_MIN = 200, CHANGE_OVERHEAD = 32 };

struct watcher {
    struct stream stream;  // first
    struct watch *watch;
    bool old_values;
    bool types;
    bool expirations;
    bool home_state;
    bool atomic_restores;
    bool awaits_upgrade;     // expirations were requested, but the cluster version was too low
    struct hlc_ts resolved;  // as the client was told
};

struct request {
    struct slice name;
    uint32_t keyspace;
    uint32_t interval_ms;
    bool types;
    bool atomic_restores;
    bool allow_deleted;
    struct watch_config config;
};

static enum status decode(struct slice message, struct request *out, struct err *err) {
    struct watch_config *config = &out->config;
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
    return STATUS_OK;
}

static struct slice full_key(uint32_t keyspace, struct slice key, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    shard_keyspace_prefix(keyspace, out);
    if (key.size > 0) { memcpy(out + SHARD_KEYSPACE_PREFIX_SIZE, key.data, key.size); }
    return slice_make(out, SHARD_KEYSPACE_PREFIX_SIZE + key.size);
}

static bool supports_expirations(const struct stream *stream) {
    return node_core_cluster_version(stream->core) >= CLUSTER_VERSION_WATCH_EXPIRY;
}

static enum status take(struct stream *stream, struct slice message, struct err *err) {
    struct watcher *self = (struct watcher *)stream;
    struct request request = {.config = {.wake = stream__wake, .ctx = self}};
    struct watch_config *config = &request.config;
    const struct catalog_keyspace *keyspace = NULL;
    enum status st = decode(message, &request, err);
    if (st == STATUS_OK) {
        stream->allows_deleted = request.allow_deleted;
        st = stream__keyspace(stream, request.name, request.keyspace, &keyspace, err);
    }
    if (st == STATUS_OK) {
        st = stream__permit(stream, config->start, config->end, ACCESS_READ, err);
    }
    if (st != STATUS_OK) { return st; }
    const struct hlc_clock *hlc = node_core_hlc(stream->core);
    const struct hlc_ts limit =
        hlc_add_us(hlc_peek(hlc, node_core_wall_us(stream->core)), hlc->lead_us_max);
    if (hlc_before(hlc_add_us(limit, hlc->lag_us), config->after)) {
        return err_set(err, STATUS_CLOCK_AHEAD,
                       "after: the timestamp is in the future, according to this node's clock");
    }
    if (hlc_before(limit, config->after)) {
        return err_set(err, STATUS_UNAVAILABLE,
                       "this node's clock has not been confirmed by a quorum yet");
    }
    uint8_t bounds[2][SHARD_KEY_SIZE_MAX];
    config->start = full_key(keyspace->id, config->start, bounds[0]);
    config->end = full_key(keyspace->id + (config->end.size == 0), config->end, bounds[1]);
    self->old_values = config->old_values;
    self->home_state = config->progress;
    self->types = request.types;
    self->atomic_restores = request.atomic_restores;
    self->awaits_upgrade = config->expirations && !supports_expirations(stream);
    if (self->awaits_upgrade) { config->expirations = false; }
    self->expirations = config->expirations;
    config->owner = rpc_call_owner(rpc_call_of(self));
    self->watch = watch_open(node_core_watches(stream->core), config);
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
    if (row->meta.size == 0) { return; }
    const enum status st = crdt_each_other(row, put_other, &(struct others){&self->stream, w});
    if (st != STATUS_OK) { w->status = st; }
}

static void put_change(const struct watcher *self, struct proto_writer *w,
                       const struct command_change *change) {
    const size_t mark = proto_open(
        w, 1, change->key.size + change->now.value.size + change->old.value.size + CHANGE_OVERHEAD);
    proto_put_bytes(w, 1, shard_user_key(change->key));
    proto_put_fixed64(w, 2, change->now.version.v);
    proto_put_uint(w, 3, !change->now.found);
    proto_put_bytes(w, 4, change->now.value);
    proto_put_fixed64(w, 6, change->now.expires.v);
    if (self->types) { proto_put_uint(w, 7, change->now.type); }
    proto_put_uint(w, 8, change->expired);
    const bool is_row = !shard_key_is_progress(change->key);
    if (self->old_values && is_row) {
        const size_t old = proto_open(w, 5, change->old.value.size);
        proto_put_uint(w, 1, change->old.found);
        proto_put_bytes(w, 2, change->old.value);
        proto_put_fixed64(w, 3, change->old.version.v);
        proto_put_fixed64(w, 4, change->old.expires.v);
        put_others(self, w, &change->old);
        proto_close(w, old);
    }
    if (is_row) { put_others(self, w, &change->now); }
    if (self->types && crdt_is_stock(&change->now)) {
        proto_put_uint(
            w, 10, node_core_cluster_version(self->stream.core) >= CLUSTER_VERSION_HOME_RESTORE);
    }
    if (self->home_state) { proto_put_bytes(w, 11, change->now.meta); }
    proto_close(w, mark);
}

static struct hlc_ts next_resolved(const struct watcher *self) {
    if (self->resolved.v == 0) { return watch_origin(self->watch); }
    if (!self->atomic_restores) { return watch_resolved(self->watch); }
    return hlc_larger(self->resolved, watch_snapshot(self->watch));
}

static bool fill(struct stream *stream, struct proto_writer *w) {
    struct watcher *self = (struct watcher *)stream;
    const struct hlc_ts before = self->resolved;
    struct command_change change;
    const size_t size = min_u64(watch_pending_size(self->watch), COMMAND_WATCH_PAGE_SIZE);
    const bool takes_changes = before.v != 0 && stream__may_fill(stream, size);
    while (takes_changes && w->buf->size < COMMAND_WATCH_PAGE_SIZE &&
           watch_next(self->watch, &change)) {
        put_change(self, w, &change);
    }
    self->resolved = next_resolved(self);
    const bool has_news = w->buf->size > 0 || !hlc_equal(before, self->resolved);
    proto_put_fixed64(w, 2, self->resolved.v);
    proto_put_uint(w, 3, self->expirations && self->resolved.v != 0);
    return has_news;
}

static bool is_stalled(const struct stream *stream) {
    return watch_is_stalled(((const struct watcher *)stream)->watch);
}

static enum status check(const struct stream *stream, struct err *err) {
    const struct watcher *self = (const struct watcher *)stream;
    if (self->awaits_upgrade && supports_expirations(stream)) {
        return err_set(err, STATUS_UNAVAILABLE,
                       "the cluster was upgraded: resume the watch to receive expirations");
    }
    if (!watch_is_too_old(self->watch)) { return STATUS_OK; }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                   "after: the timestamp is older than the retention period of the keyspace");
}

static void end(struct stream *stream) {
    struct watcher *self = (struct watcher *)stream;
    if (self->watch != NULL) { watch_close(self->watch); }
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
