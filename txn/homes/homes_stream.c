// SPDX-License-Identifier: Apache-2.0
// Turns a watch of the whole home into pages. The changes of one timestamp gather in a group first,
// so that the page can still end before them.
#include "dataplane/base/mark.h"
#include "txn/homes/homes_internal.h"

enum {
    IDLE_INTERVAL_NS = 1000000000,
    PAGE_INTERVAL_NS = 40000000,  // between pages that are not full
    // For this part of it the watch rests, and then fetches its changes in one batch.
    REST_NS = 37000000,
};

static void wake(void *ctx) {
    struct homes_sender *self = ctx;
    timer_by(self->homes->timers, &self->timer, TIMER_AT_ONCE);
}

static void open_watch(struct homes_sender *self) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(self->source, prefix);
    const struct slice start = slice_make(prefix, sizeof(prefix));
    const struct watch_config config = {
        .start = start,
        .end = command_keyspace_end(start, end),
        .after = hlc_larger(self->position, (struct hlc_ts){1}),
        .interval_ns = homes__quarter_retention_ns(self->homes, self->source, IDLE_INTERVAL_NS),
        .wake = wake,
        .ctx = self,
        .progress = true};
    self->stream.watch = watch_open(self->homes->config.watches, &config);
}

void homes__stream_close(struct homes_stream *self) {
    if (self->watch != NULL) { watch_close(self->watch); }
    self->watch = NULL;
    homes_batch_clear(&self->page);
    homes_batch_clear(&self->group);
    crdt_progress_deinit(&self->group_progress);
}

static void send_page(struct homes_sender *self, struct hlc_ts at) {
    homes__sender_send(self, (struct homes_page){.after = self->position, .at = at},
                       &self->stream.page);
}

// A page ends before a baseline rises: the receiver may need exactly that much of this home's
// history to reach the baseline of another. But every page of a scan raises a baseline, so the
// stream skips those that the receiver has reached. Otherwise its backlog could outlast its pin.
static bool stops_at_baseline(const struct homes_sender *self) {
    const struct crdt_progress *next = &self->stream.group_progress;
    if (!crdt_progress_baseline_rose(next, &self->progress)) { return false; }
    for (uint32_t i = 0; i < next->count; i++) {
        struct crdt_vector missing = next->spans[i].baseline;
        crdt_vector_drop_known(&missing, &self->request.vector);
        if (crdt_vector_homes(&missing) != 0) { return true; }
    }
    return false;
}

static void close_group(struct homes_sender *self) {
    struct homes_stream *stream = &self->stream;
    const bool has_progress = stream->group_progress.count > 0;
    const bool overflows =
        stream->page.count + stream->group.count > self->homes->config.limits.page_keys ||
        stream->page.size + stream->group.size > HOMES_PAGE_SIZE;
    if ((overflows && stream->page.count > 0) || (has_progress && stops_at_baseline(self))) {
        send_page(self, (struct hlc_ts){stream->group_ts.v - 1});
    }
    for (const struct homes_change *it = stream->group.changes; it != NULL; it = it->hh.next) {
        (void)homes_batch_add(&stream->page, &it->row);
    }
    homes_batch_clear(&stream->group);
    if (has_progress) {
        crdt_progress_deinit(&self->progress);
        self->progress = stream->group_progress;
        stream->group_progress = (struct crdt_progress){0};
    }
    stream->group_ts = HLC_ZERO;
}

static enum status add_change(struct homes_sender *self, struct command_change *change) {
    struct homes_stream *stream = &self->stream;
    const uint32_t own = shard_home_number(self->source);
    if (!hlc_equal(stream->group_ts, change->now.version) && stream->group_ts.v != 0) {
        close_group(self);
    }
    stream->group_ts = change->now.version;
    if (shard_key_is_progress(change->key)) {
        return crdt_progress_load(&stream->group_progress, change->now.meta, own, HLC_ZERO);
    }
    struct homes_row row;
    change->now.key = shard_user_key(change->key);
    const enum status st = homes__sender_row(self, &change->now, &row);
    if (st != STATUS_OK) { return st; }
    crdt_vector_drop_known(&row.news, &self->request.vector);
    // A key that is in the page must have its state at the page's end.
    if (crdt_vector_homes(&row.news) != 0 || homes_batch_find(&stream->page, row.key) != NULL) {
        (void)homes_batch_add(&stream->group, &row);
    }
    if (stream->group.count > self->homes->config.limits.join_keys ||
        stream->group.size > SHARD_COMMIT_SIZE_MAX) {
        MARK("homes.timestamp_too_large");
        return STATUS_RESOURCE_EXHAUSTED;
    }
    return STATUS_OK;
}

// A watch pauses whenever a shard's page is used up. Resting then would let a backlog across many
// shards advance by only one of them per page.
static bool is_behind(const struct homes_sender *self, struct hlc_ts resolved) {
    const uint64_t wall_us = env_wall_us(self->homes->config.watches->env);
    return hlc_wall_us(resolved) + 2 * PAGE_INTERVAL_NS / 1000 < wall_us;
}

// A stalled sender stays silent, so that the receiver tries another node.
static void send_when_due(struct homes_sender *self) {
    struct homes_stream *stream = &self->stream;
    struct hlc_ts resolved = watch_resolved(stream->watch);
    if (hlc_equal(resolved, watch_origin(stream->watch))) { resolved = self->position; }
    if (stream->group_ts.v != 0 && !hlc_before(resolved, stream->group_ts)) { close_group(self); }
    const uint64_t due_ns =
        self->sent_ns + (stream->page.count > 0 ? PAGE_INTERVAL_NS : HOMES_HEARTBEAT_NS);
    if (homes__now(self->homes) < due_ns) {
        timer_by(self->homes->timers, &self->timer, due_ns);
    } else if (hlc_before(self->position, resolved) || !watch_is_stalled(stream->watch)) {
        if (stream->page.count > 0 && !is_behind(self, resolved)) {
            stream->rest_until_ns = homes__now(self->homes) + REST_NS;
        }
        send_page(self, resolved);
    }
}

void homes__stream_step(struct homes_sender *self) {
    if (homes__now(self->homes) < self->stream.rest_until_ns) {
        timer_by(self->homes->timers, &self->timer, self->stream.rest_until_ns);
        return;
    }
    if (self->stream.watch == NULL) { open_watch(self); }
    if (watch_is_too_old(self->stream.watch)) { homes__sender_fail(self); }
    while (self->phase == HOMES_STREAMING && homes__sender_has_room(self)) {
        struct command_change change;
        if (!watch_next(self->stream.watch, &change)) {
            send_when_due(self);
            return;
        }
        if (add_change(self, &change) != STATUS_OK) { homes__sender_fail(self); }
    }
}
