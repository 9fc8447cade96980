// SPDX-License-Identifier: Apache-2.0
// A client restarts the whole scan after an error, so overload and lack of memory only delay it.
#include "api/stream/stream_rows.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { FIRST_PAGE_ROWS = 256, RETRY_NS = 50000000, PAYLOAD_SIZE_MAX = 3 * SHARD_KEY_SIZE_MAX };

struct stream_rows {
    struct router_call call;  // first
    struct stream *stream;
    struct command_scan scan;  // of the next page
    struct timer timer;
    struct buf payload;
    struct bytes *page;
    struct codec_reader reader;
    uint64_t charged;
    size_t awaited_size;  // of a single row that did not fit; 0 = none
    bool is_calling;
    bool is_complete;
    bool is_too_old;
    uint8_t start[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEY_SIZE_MAX];
};

static void fetch_in(struct stream_rows *self, uint64_t delay_ns) {
    timer_by(node_core_timers(self->stream->core), &self->timer,
             delay_ns == 0 ? TIMER_AT_ONCE : loop_monotonic_ns() + delay_ns);
}

static void drop_page(struct stream_rows *self) {
    bytes_unref(self->page);
    self->page = NULL;
    rpc_pool_resize(rpc_call_of(self->stream), RPC_POOL_REPLIES, &self->charged, 0);
}

// Returns the number of rows, or -1 if the page is corrupt.
static int64_t count_rows(struct slice page) {
    struct codec_reader r;
    struct command_row row;
    struct slice resume = SLICE_EMPTY;
    bool more = false;
    codec_reader_init(&r, page);
    for (int64_t count = 0; command_scan_row_decode(&r, &row, &more, &resume) == STATUS_OK;
         count++) {
        const size_t key_size = row.found ? row.key.size : resume.size;
        if (!row.found && !more) { return count; }
        if (key_size < SHARD_KEYSPACE_PREFIX_SIZE || key_size > SHARD_KEY_SIZE_MAX) { break; }
        if (!row.found) { return count; }
    }
    return -1;
}

static void on_page(struct stream_rows *self, const struct router_result *result) {
    const struct slice page = result->payload;
    const int64_t count = count_rows(page);
    if (count < 0) {
        stream__read_failed(self->stream, STATUS_CORRUPT, result);
    } else if (rpc_pool_try_resize(rpc_call_of(self->stream), RPC_POOL_REPLIES, &self->charged,
                                   page.size)) {
        // The next page should be about one message.
        const uint64_t fitting = (uint64_t)count * COMMAND_WATCH_PAGE_SIZE / page.size;
        const uint64_t limit = min_u64(2 * (uint64_t)self->scan.row_limit, COMMAND_SCAN_ROWS_MAX);
        if (count > 0) { self->scan.row_limit = (uint32_t)max_u64(min_u64(fitting, limit), 1); }
        self->page = bytes_copy(page);
        codec_reader_init(&self->reader, bytes_slice(self->page));
        stream__wake(self->stream);
    } else {
        self->scan.row_limit = (uint32_t)max_u64((uint64_t)count / 4, 1);
        self->awaited_size = count <= 1 ? page.size : 0;
        fetch_in(self, RETRY_NS);
    }
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct stream_rows *self = (struct stream_rows *)call;
    if (!self->is_calling) { return; }
    self->is_calling = false;
    if (result->status == STATUS_OVERLOADED) {
        fetch_in(self, RETRY_NS);
    } else if (result->status == STATUS_SNAPSHOT_TOO_OLD) {
        self->is_too_old = true;
        stream__wake(self->stream);
    } else if (result->status != STATUS_OK) {
        stream__read_failed(self->stream, result->status, result);
    } else if (call->kind == COMMAND_PIN) {
        self->scan.snapshot =
            (struct command_snapshot){COMMAND_AT, .at = result->certificate.timestamp};
        fetch_in(self, 0);
    } else {
        on_page(self, result);
    }
}

static void fetch(void *ctx) {
    struct stream_rows *self = ctx;
    ASSERT(self->page == NULL);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_scan_encode(&w, &self->scan);
    if (w.status != STATUS_OK ||
        (self->awaited_size > 0 &&
         !rpc_pool_admits(rpc_call_of(self->stream), RPC_POOL_REPLIES, self->awaited_size))) {
        fetch_in(self, RETRY_NS);
        return;
    }
    self->awaited_size = 0;
    self->call = (struct router_call){
        self->scan.snapshot.consistency == COMMAND_AT ? COMMAND_SCAN : COMMAND_PIN,
        self->scan.start, .payload = buf_slice(&self->payload), .done = on_done};
    self->is_calling = true;
    stream__call(self->stream, &self->call);
}

struct stream_rows *stream_rows_open(struct stream *stream, struct slice start, struct slice end,
                                     struct hlc_ts at_least, uint64_t delay_ns) {
    struct stream_rows *self = mem_alloc(sizeof(*self));
    ASSERT(start.size <= sizeof(self->start));
    ASSERT(end.size <= sizeof(self->end));
    const bool is_bounded = shard_keyspace_of(start) == shard_keyspace_of(end);
    self->stream = stream;
    self->scan = (struct command_scan){
        .snapshot = {COMMAND_STRONG, .at_least = at_least},
        .start = slice_make(memcpy(self->start, start.data, start.size), start.size),
        .end = slice_make(memcpy(self->end, end.data, end.size), is_bounded ? end.size : 0),
        .row_limit = FIRST_PAGE_ROWS,
        .types = true,
        .writers = true};
    self->timer = (struct timer){.fire = fetch, .ctx = self};
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    fetch_in(self, delay_ns);
    return self;
}

void stream_rows_close(struct stream_rows *self) {
    if (self == NULL) { return; }
    if (self->is_calling) {
        self->is_calling = false;
        gateway_cancel(node_core_gateway(self->stream->core), &self->call);
    }
    timer_stop(node_core_timers(self->stream->core), &self->timer);
    drop_page(self);
    buf_deinit(&self->payload);
    mem_free(self);
}

bool stream_rows_next(struct stream_rows *self, struct command_row *out) {
    if (self->page == NULL) { return false; }
    struct slice resume = SLICE_EMPTY;
    bool more = false;
    const enum status st = command_scan_row_decode(&self->reader, out, &more, &resume);
    ASSERT(st == STATUS_OK);  // count_rows has checked the page
    if (out->found) { return true; }
    if (more) {
        self->scan.start = slice_make(memcpy(self->start, resume.data, resume.size), resume.size);
        fetch_in(self, 0);
    }
    self->is_complete = !more;
    drop_page(self);
    return false;
}

struct hlc_ts stream_rows_completed_at(const struct stream_rows *self) {
    return self->is_complete ? self->scan.snapshot.at : HLC_ZERO;
}

bool stream_rows_is_too_old(const struct stream_rows *self) {
    return self->is_too_old;
}
