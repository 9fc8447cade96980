// SPDX-License-Identifier: Apache-2.0
// A session scans if asked to, and then streams. Lost pages are resent from the first missing one.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_internal.h"

enum { WINDOW_SIZE = 4 << 20, SENDERS_MAX = 8192, RESEND_NS = 2 * HOMES_HEARTBEAT_NS };

struct homes_sent {
    struct homes_sent *prev, *next;
    uint64_t number;
    uint64_t sent_ns;
    struct buf message;
};

// --- Retention pins ---
// A scan that takes long pins the sender's position on every shard. The pin then follows the stream
// through its backlog, for about twice the scan's duration. The receiver's scans of other homes
// count too, since the stream may wait for them. A stalled scan counts as finished. A pin blocks
// shard merges, so it is released as soon as the retention period covers the position. That of a
// lost sender expires.

enum { TTL_US_MIN = 10000000, TTL_US_MAX = 30000000 };

// The longer a scan has run, the longer the outage that its pin survives. The outage starts with
// the receiver's last message.
static uint64_t ttl_us(const struct homes_sender *self) {
    const uint64_t now_ns = homes__now(self->homes);
    const uint64_t age_us = (now_ns - self->started_ns) / 1000;
    const uint64_t silent_us = min_u64(now_ns - self->heard_ns, HOMES_TIMEOUT_NS) / 1000;
    return min_u64(max_u64(age_us / 4, TTL_US_MIN), TTL_US_MAX) - silent_us;
}

static void update_shard(struct homes_sender *self, struct slice user_key) {
    struct command_retain order = {COMMAND_RETAIN_UNPIN, .id = self->session};
    if (self->pin.is_held) {
        MARK("homes.pin");
        order = (struct command_retain){COMMAND_RETAIN_PIN, self->position, self->session,
                                        ttl_us(self), .owner = "home replication"};
    }
    homes__call_retain(&self->pin.call, user_key, &order);
}

static void update_next_shard(struct homes_sender *self) {
    struct command_space space;
    if (command_space_decode(bytes_slice(self->pin.call.response), &space) == STATUS_OK &&
        space.end.size > SHARD_KEYSPACE_PREFIX_SIZE) {
        update_shard(self, shard_user_key(space.end));
    }
    command_held_deinit(&space.held);
}

static void start_round(struct homes_sender *self, bool holds) {
    self->pin.is_held = holds;
    update_shard(self, SLICE_EMPTY);
}

static bool has_caught_up(const struct homes_sender *self) {
    const struct watches *watches = self->homes->config.watches;
    const uint64_t margin_ns =
        2 * homes__quarter_retention_ns(self->homes, self->source, HOMES_TIMEOUT_NS);
    return self->phase == HOMES_STREAMING &&
           hlc_before(hlc_peek(watches->hlc, env_wall_us(watches->env)),
                      hlc_add_us(self->position, margin_ns / 1000));
}

static void pin_step(struct homes_sender *self) {
    struct homes_pin *pin = &self->pin;
    const uint64_t now_ns = homes__now(self->homes);
    if (pin->receiver_scans && (self->phase == HOMES_SCANNING || self->phase == HOMES_STREAMING)) {
        if (pin->until_ns == 0) { pin->since_ns = now_ns; }
        pin->until_ns = now_ns + 2 * (now_ns - pin->since_ns) + HOMES_TIMEOUT_NS;
    }
    if (homes__call_take(&pin->call) && pin->call.status == STATUS_OK) { update_next_shard(self); }
    if (pin->call.state != HOMES_CALL_IDLE) { return; }
    if (now_ns > pin->until_ns || self->phase == HOMES_FAILED || has_caught_up(self)) {
        pin->until_ns = 0;
        if (pin->is_held) { start_round(self, false); }
        return;
    }
    if (now_ns >= pin->due_ns) {
        if (pin->due_ns != 0) { start_round(self, true); }
        pin->due_ns =
            now_ns + homes__quarter_retention_ns(self->homes, self->source, HOMES_TIMEOUT_NS);
    }
    timer_by(self->homes->timers, &self->timer, pin->due_ns);
}

// --- The window ---

bool homes__sender_has_room(const struct homes_sender *self) {
    return self->window == NULL ||
           (self->page_count - self->window->number < self->homes->config.limits.window &&
            self->window_size < WINDOW_SIZE &&
            self->homes->stats.sending_size < self->homes->config.limits.size_max &&
            !env_crowded(self->homes->config.watches->env, self->node));
}

static void transmit(struct homes_sender *self, struct homes_sent *sent) {
    self->sent_ns = sent->sent_ns = homes__now(self->homes);
    self->homes->stats.sent_bytes += sent->message.size;
    env_send(self->homes->config.watches->env, self->node, PEER_HOMES, buf_slice(&sent->message));
}

static void release(struct homes_sender *self, uint64_t joined) {
    while (self->window != NULL && self->window->number < joined) {
        struct homes_sent *sent = self->window;
        DL_DELETE(self->window, sent);
        self->window_size -= sent->message.size;
        self->homes->stats.sending_size -= sent->message.size;
        buf_deinit(&sent->message);
        mem_free(sent);
    }
}

static void resend(struct homes_sender *self) {
    struct homes_sent *sent;
    LL_SEARCH_SCALAR(self->window, sent, number, self->request.received);
    if (sent == NULL || env_crowded(self->homes->config.watches->env, self->node) ||
        self->heard_ns <
            sent->sent_ns + RESEND_NS + 2 * homes__round_trip_ns(self->homes, self->node)) {
        return;
    }
    MARK("homes.resend");
    for (; sent != NULL; sent = sent->next) {
        transmit(self, sent);
    }
}

void homes__sender_fail(struct homes_sender *self) {
    self->phase = HOMES_FAILED;
    release(self, UINT64_MAX);
    homes__send(self->homes, self->node,
                &(struct homes_message){HOMES_NEEDS_SCAN, self->source, self->target,
                                        .session = self->session});
}

void homes__sender_send(struct homes_sender *self, struct homes_page page,
                        struct homes_batch *batch) {
    struct homes_sent *sent = mem_alloc(sizeof(*sent));
    page.number = sent->number = self->page_count++;
    page.progress = bytes_slice(self->progress.encoded);
    buf_init(&sent->message, SHARD_COMMIT_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&sent->message);
    homes_message_encode(&w, &(struct homes_message){HOMES_PAGE, self->source, self->target,
                                                     self->session, .page = page});
    for (const struct homes_change *it = batch->changes; it != NULL; it = it->hh.next) {
        homes_row_encode(&w, &it->row);
    }
    homes_batch_clear(batch);
    DL_APPEND(self->window, sent);
    self->window_size += sent->message.size;
    self->homes->stats.sending_size += sent->message.size;
    self->position = page.at;
    if (w.status == STATUS_OK) {
        transmit(self, sent);
    } else {
        homes__sender_fail(self);
    }
}

// --- Reading the home ---

enum status homes__sender_row(struct homes_sender *self, const struct command_row *version,
                              struct homes_row *out) {
    struct crdt state;
    struct codec_writer w = codec_rewrite(&self->homes->scratch);
    const enum status st = crdt_from_row(version, shard_home_number(self->source), &state);
    crdt_encode(&w, &state);
    *out = (struct homes_row){version->key, state.news, buf_slice(w.buf)};
    crdt_deinit(&state);
    return st == STATUS_OK ? w.status : st;
}

static enum status take_progress(struct homes_sender *self, struct slice encoded) {
    const enum status st =
        crdt_progress_load(&self->progress, encoded, shard_home_number(self->source), HLC_ZERO);
    if (st == STATUS_OK) { self->phase = self->request.scan ? HOMES_SCANNING : HOMES_STREAMING; }
    return st;
}

static enum status send_scanned(struct homes_sender *self) {
    struct homes_page page = {
        .scan = true, .at = self->position, .start = bytes_slice(self->cursor)};
    struct homes_batch batch = {0};
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(self->call.response));
    for (struct command_row version; homes__scan_next(&r, &version, &page.end);) {
        if (batch.size >= WINDOW_SIZE / 4) {
            page.end = version.key;
            break;
        }
        struct homes_row row;
        if (homes__sender_row(self, &version, &row) != STATUS_OK) { codec_fail(&r); }
        row.news = (struct crdt_vector){0};
        (void)homes_batch_add(&batch, &row);
    }
    if (r.status == STATUS_OK) {
        if (page.end.size == 0) { self->phase = HOMES_STREAMING; }
        homes__sender_send(self, page, &batch);
        homes__set_bytes(&self->cursor, page.end);
    }
    homes_batch_clear(&batch);
    return r.status;
}

static enum status take_result(struct homes_sender *self) {
    if (self->call.status != STATUS_OK) { return self->call.status; }
    if (self->phase == HOMES_SCANNING) { return send_scanned(self); }
    if (self->phase == HOMES_CHOOSING_SNAPSHOT) {
        self->position = self->call.timestamp;
        self->phase = HOMES_READING_PROGRESS;
        return STATUS_OK;
    }
    struct command_row row;
    const enum status st = homes__call_row(&self->call, &row);
    return st == STATUS_OK ? take_progress(self, row.meta) : st;
}

static void read_more(struct homes_sender *self, uint64_t now_ns) {
    if (now_ns < self->retry_ns) {
        timer_by(self->homes->timers, &self->timer, self->retry_ns);
    } else if (self->phase == HOMES_READING_PROGRESS && self->position.v == 0) {
        (void)take_progress(self, SLICE_EMPTY);
    } else if (self->phase != HOMES_SCANNING) {
        homes__call_read_progress(&self->call, self->position);
    } else if (homes__sender_has_room(self)) {
        homes__call_scan(&self->call, self->position, bytes_slice(self->cursor), SLICE_EMPTY);
    }
}

static void on_timer(void *ctx) {
    struct homes_sender *self = ctx;
    const uint64_t now_ns = homes__now(self->homes);
    if (now_ns >= self->heard_ns + HOMES_TIMEOUT_NS) {
        homes__sender_destroy(self);
        return;
    }
    timer_by(self->homes->timers, &self->timer, now_ns + HOMES_HEARTBEAT_NS);
    const enum status st = homes__call_take(&self->call) ? take_result(self) : STATUS_OK;
    if (st == STATUS_SNAPSHOT_TOO_OLD) { homes__sender_fail(self); }
    if (st != STATUS_OK) { self->retry_ns = now_ns + HOMES_PAUSE_NS; }
    if (self->phase < HOMES_STREAMING && self->call.state == HOMES_CALL_IDLE) {
        read_more(self, now_ns);
    }
    if (self->phase == HOMES_STREAMING) { homes__stream_step(self); }
    if (self->phase == HOMES_FAILED) { homes__stream_close(&self->stream); }
    pin_step(self);
}

// --- Sessions ---

static struct homes_sender *create(struct homes *homes, struct node_id node,
                                   const struct homes_message *message) {
    const struct homes_subscribe *request = &message->subscribe;
    struct homes_sender *self = mem_alloc(sizeof(*self));
    *self = (struct homes_sender){.homes = homes,
                                  .timer = {.fire = on_timer, .ctx = self},
                                  .session = message->session,
                                  .source = message->source,
                                  .target = message->target,
                                  .node = node,
                                  .request = *request,
                                  .started_ns = homes__now(homes)};
    homes__set_bytes(&self->cursor, request->start);
    self->request.start = SLICE_EMPTY;  // a view into the message
    if (!request->scan) {
        self->phase = HOMES_READING_PROGRESS;
        self->position = request->vector.of[shard_home_number(self->source)];
    }
    homes__call_init(&self->call, homes, &self->timer, self->source);
    homes__call_init(&self->pin.call, homes, &self->timer, self->source);
    HASH_ADD(hh, homes->senders, session, sizeof(self->session), self);
    return self;
}

void homes__sender_destroy(struct homes_sender *self) {
    HASH_DEL(self->homes->senders, self);
    homes__stream_close(&self->stream);
    homes__call_deinit(&self->call);
    homes__call_deinit(&self->pin.call);
    timer_stop(self->homes->timers, &self->timer);
    release(self, UINT64_MAX);
    crdt_progress_deinit(&self->progress);
    bytes_unref(self->cursor);
    mem_free(self);
}

void homes__on_subscribe(struct homes *homes, struct node_id from,
                         const struct homes_message *message) {
    const struct homes_subscribe *request = &message->subscribe;
    struct homes_sender *self;
    HASH_FIND(hh, homes->senders, &message->session, sizeof(message->session), self);
    if (self == NULL && (request->received > 0 || HASH_COUNT(homes->senders) == SENDERS_MAX)) {
        struct homes_message refusal = *message;
        refusal.kind = HOMES_NO_SESSION;
        homes__send(homes, from, &refusal);
        return;
    }
    if (self == NULL) { self = create(homes, from, message); }
    self->heard_ns = homes__now(homes);
    self->pin.receiver_scans = request->scan;
    self->request.received = max_u64(self->request.received, request->received);
    crdt_vector_raise(&self->request.vector, &request->vector);
    release(self, request->joined);
    resend(self);
    if (self->phase == HOMES_FAILED) { homes__sender_fail(self); }
    timer_by(homes->timers, &self->timer, TIMER_AT_ONCE);
}
