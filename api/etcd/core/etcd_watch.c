// SPDX-License-Identifier: Apache-2.0
// A stream handles one request at a time, because clients match `created` responses by their order.
// All messages are sent from its timer, so a client that does not read holds up no memory here.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_strict.h"

enum {
    NO_WATCH = -1,
    MESSAGE_SIZE = 256,  // without events
    // The work of one turn, in bytes of events. A visit to a watch counts as VISIT_COST.
    TURN_SIZE = 2 << 20,
    VISIT_COST = 4 << 10,
    QUEUED_REQUESTS_MAX = 256,  // for progress; further ones share their answers
    RETRY_NS = 100000000,
    CHECK_NS = 1000000000,
    HOLD_NS_MIN = 50000000,
    HOLD_NS_MAX = 1600000000,
};
#define FLOOR_TIMEOUT_NS UINT64_C(3000000000)

#define DENIED_TEXT   "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
#define TOO_MANY_TEXT "lightcone: this node has too many watches; cancel some, or use another node"
#define OVERSIZED_TEXT \
    "lightcone: a revision is too large for one message; watch with fragment, or without prev_kv"

struct watcher {
    int64_t id;
    struct session *session;
    struct etcd_cursor cursor;
    int64_t start_revision;  // 0 = from now
    int64_t compacted;       // the compacted revision, if it is above the start
    bool is_single_key;
    bool wants_notifications;
    bool had_events;             // in this interval of notifications
    bool is_deferred;            // it could not attach
    struct hlc_ts notification;  // to be sent once it is resolved; zero = none
    struct watcher *prev;        // in the ready list; NULL = not in it
    struct watcher *next;
    struct table_handle hh;
};

// The request that is being handled.
struct pending {
    enum { PENDING_NONE, PENDING_CREATE, PENDING_CANCEL, PENDING_PROGRESS } kind;
    bool is_prepared;         // it only waits for its turn to be answered
    uint64_t retry_ns;        // of its floor; 0 = none is due
    struct watcher *watcher;  // to create, or NULL with a refusal
    const char *refusal;
    int64_t id;  // to cancel
};

// Progress requests are answered in rounds.
struct progress {
    uint64_t queued;       // requests that have their floor, and wait for the next round
    uint64_t covered;      // requests that this round answers
    struct hlc_ts target;  // of this round; zero = there is none
    uint64_t hold_ns;
    uint64_t held_until_ns;  // later events and new watches wait until then; 0 = they do not
};

struct session {
    struct etcd *etcd;
    struct etcd_stream *stream;
    struct watcher *watchers;
    struct watcher *ready;        // those that may have something to send
    struct watcher *fragmenting;  // is inside a revision, so nothing else may be sent
    int64_t next_id;
    int64_t newest_revision;  // from which the client may resume some watch
    bool is_blocked;          // until the transport reports room
    struct pending pending;
    struct progress progress;
    struct etcd_op op;
    uint64_t check_ns;
    uint64_t notify_ns;
    struct timer timer;
};

static void wake_at(struct session *self, uint64_t at_ns) {
    timer_by(self->etcd->config.timers, &self->timer, at_ns);
}

// It is at least every floor that the stream has taken, and every event of this node.
static struct hlc_ts mark_of(const struct session *self) {
    // The gateway forgets the mark of a deleted keyspace.
    return hlc_larger(gateway_mark(self->etcd->config.gateway, self->stream->caller.keyspace),
                      etcd_timestamp(self->newest_revision));
}

static bool has_room(struct session *self, size_t size) {
    self->is_blocked =
        self->is_blocked || !self->stream->has_room(self->stream, MESSAGE_SIZE + size);
    return !self->is_blocked;
}

static Etcdpb__WatchResponse response_to(int64_t id) {
    Etcdpb__WatchResponse response = ETCDPB__WATCH_RESPONSE__INIT;
    response.watch_id = id;
    return response;
}

static void respond(struct session *self, Etcdpb__WatchResponse response, int64_t revision) {
    Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
    header.revision = revision;
    response.header = &header;
    if (!response.canceled && revision > self->newest_revision) {
        self->newest_revision = revision;
    }
    self->stream->send(self->stream, &response.base);
}

// --- Watches ---

static struct watcher *find_watcher(const struct session *self, int64_t id) {
    struct watcher *watcher;
    HASH_FIND(hh, self->watchers, &id, sizeof(id), watcher);
    return watcher;
}

static void enqueue(struct watcher *watcher) {
    if (watcher->prev == NULL) { DL_APPEND(watcher->session->ready, watcher); }
}

static void dequeue(struct watcher *watcher) {
    if (watcher->prev != NULL) { DL_DELETE(watcher->session->ready, watcher); }
    watcher->prev = NULL;
}

static void wake_watcher(void *ctx) {
    struct watcher *watcher = ctx;
    enqueue(watcher);
    wake_at(watcher->session, TIMER_AT_ONCE);
}

static void free_watcher(struct watcher *watcher) {
    if (watcher == NULL) { return; }
    etcd_cursor_deinit(&watcher->cursor);
    mem_free(watcher);
}

static void remove_watcher(struct session *self, struct watcher *watcher) {
    if (self->fragmenting == watcher) { self->fragmenting = NULL; }
    dequeue(watcher);
    HASH_DEL(self->watchers, watcher);
    free_watcher(watcher);
}

// A compaction has no revision in its header, so no client resumes after the missing events.
static void cancel(struct watcher *watcher, int64_t compact_revision, const char *reason) {
    struct session *self = watcher->session;
    Etcdpb__WatchResponse response = response_to(watcher->id);
    response.canceled = true;
    response.compact_revision = compact_revision;
    response.cancel_reason = (char *)reason;
    remove_watcher(self, watcher);
    respond(self, response, compact_revision != 0 ? 0 : etcd_revision(mark_of(self)));
}

static bool is_permitted(const struct watcher *watcher, enum etcd_access access) {
    const struct etcd_caller *caller = &watcher->session->stream->caller;
    return caller->permits == NULL ||
           caller->permits(caller->ctx, access, bytes_slice(watcher->cursor.start),
                           watcher->is_single_key ? SLICE_EMPTY : bytes_slice(watcher->cursor.end));
}

// A client that resumed from this timestamp would get events from before the watch's start.
static bool starts_after(const struct watcher *watcher, struct hlc_ts ts) {
    return watcher->start_revision - 1 > etcd_revision(ts);
}

static void send_batch(struct watcher *watcher, struct etcd_batch batch) {
    struct session *self = watcher->session;
    struct {
        Etcdpb__Event event;
        Etcdpb__KeyValue now;
        Etcdpb__KeyValue old;
    } *parts = mem_alloc_array(batch.count, sizeof(*parts));
    Etcdpb__WatchResponse response = response_to(watcher->id);
    response.fragment = batch.is_fragment;
    response.n_events = batch.count;
    response.events = mem_alloc_array(batch.count, sizeof(Etcdpb__Event *));
    for (uint32_t i = 0; i < batch.count; i++) {
        const struct etcd_event *from = watcher->cursor.events[i];
        Etcdpb__Event *event = response.events[i] = &parts[i].event;
        etcdpb__event__init(event);
        if (!from->now.found) { event->type = ETCDPB__EVENT__EVENT_TYPE__DELETE; }
        parts[i].now = etcd_row_message(&from->now);
        event->kv = &parts[i].now;
        if (!from->old.found) { continue; }
        parts[i].old = etcd_row_message(&from->old);
        event->prev_kv = &parts[i].old;
    }
    respond(self, response, parts[batch.count - 1].now.mod_revision);
    mem_free(response.events);
    mem_free(parts);
    etcd_cursor_consume(&watcher->cursor, batch);
    self->fragmenting = batch.is_fragment ? watcher : NULL;
    watcher->had_events = true;
    watcher->notification = HLC_ZERO;
}

// Sends at most one message of a ready watch. Returns the size of its events.
static size_t serve(struct session *self, struct watcher *watcher) {
    struct etcd_cursor *cursor = &watcher->cursor;
    const struct etcd_batch batch = etcd_cursor_peek(
        cursor, self->progress.held_until_ns != 0 ? self->progress.target : HLC_MAX);
    if (!has_room(self, batch.size)) { return 0; }
    dequeue(watcher);
    if (watcher->compacted != 0) {
        cancel(watcher, watcher->compacted, "");
    } else if (cursor->compact_revision != 0) {
        cancel(watcher, cursor->compact_revision, cursor->is_oversized ? OVERSIZED_TEXT : "");
    } else if (!is_permitted(watcher, ETCD_READ_AGAIN)) {
        cancel(watcher, 0, DENIED_TEXT);
    } else if (batch.count > 0) {
        send_batch(watcher, batch);
        if (cursor->count > 0) { enqueue(watcher); }
    } else {
        watcher->is_deferred = !etcd_cursor_attach(cursor);
        if (watcher->notification.v != 0 &&
            !hlc_before(etcd_cursor_resolved(cursor), watcher->notification)) {
            respond(self, response_to(watcher->id), etcd_revision(watcher->notification));
            watcher->notification = HLC_ZERO;
        }
    }
    return batch.size;
}

// Returns whether it has served any watch, and could do more in this turn.
static bool serve_ready(struct session *self, uint64_t now_ns) {
    for (size_t cost = 0; cost < TURN_SIZE;) {
        struct watcher *watcher = self->fragmenting != NULL ? self->fragmenting : self->ready;
        if (watcher == NULL || watcher->prev == NULL || self->is_blocked) { return cost > 0; }
        const bool was_fragmenting = self->fragmenting != NULL;
        cost += VISIT_COST + serve(self, watcher);
        if (was_fragmenting && self->fragmenting == NULL) { break; }  // answers may be waiting
    }
    wake_at(self, now_ns + 1);
    return false;
}

// --- Progress ---

static void end_hold(struct session *self) {
    self->progress.held_until_ns = 0;
    for (struct watcher *it = self->watchers; it != NULL; it = it->hh.next) {
        if (it->cursor.count > 0) { wake_watcher(it); }
    }
}

// Clients resume every watch from the answer, so it must not follow a later event. Such events are
// held, but only briefly, because one watch may be far behind.
static void start_round(struct session *self, uint64_t hold_ns, uint64_t now_ns) {
    struct progress *progress = &self->progress;
    end_hold(self);
    *progress =
        (struct progress){0, min_u64(progress->covered + progress->queued, QUEUED_REQUESTS_MAX),
                          mark_of(self), hold_ns, now_ns + hold_ns};
    for (struct watcher *it = self->watchers; it != NULL; it = it->hh.next) {
        etcd_cursor_demand(&it->cursor, progress->target);
    }
    wake_at(self, TIMER_AT_ONCE);
}

static void answer_progress(struct session *self, uint64_t now_ns) {
    struct progress *progress = &self->progress;
    if (progress->target.v == 0) { start_round(self, HOLD_NS_MIN, now_ns); }
    bool is_ignored = self->watchers == NULL;
    for (const struct watcher *it = self->watchers; it != NULL; it = it->hh.next) {
        if (hlc_before(etcd_cursor_resolved(&it->cursor), progress->target)) { return; }
        is_ignored = is_ignored || starts_after(it, progress->target);
    }
    const int64_t revision = etcd_revision(progress->target);
    if (revision < self->newest_revision) {
        start_round(self, min_u64(2 * progress->hold_ns, HOLD_NS_MAX), now_ns);
        return;
    }
    for (; progress->covered > 0; progress->covered--) {
        if (!has_room(self, 0)) { return; }
        if (!is_ignored) { respond(self, response_to(NO_WATCH), revision); }
    }
    for (struct watcher *it = self->watchers; it != NULL && !is_ignored; it = it->hh.next) {
        if (hlc_before(it->notification, progress->target)) { it->notification = HLC_ZERO; }
    }
    progress->target = HLC_ZERO;
    end_hold(self);
    wake_at(self, TIMER_AT_ONCE);
}

static void schedule_notifications(struct session *self) {
    const struct hlc_ts mark = mark_of(self);
    for (struct watcher *it = self->watchers; it != NULL; it = it->hh.next) {
        if (it->wants_notifications && !it->had_events && it->notification.v == 0 &&
            !starts_after(it, mark)) {
            it->notification = mark;
            etcd_cursor_demand(&it->cursor, mark);
            enqueue(it);
        }
        it->had_events = false;
    }
}

// --- Requests ---

static void close_stream(struct etcd_stream *stream) {
    struct session *self = stream->state;
    while (self->watchers != NULL) {
        remove_watcher(self, self->watchers);
    }
    free_watcher(self->pending.watcher);
    etcd_op_deinit(&self->op);
    timer_stop(self->etcd->config.timers, &self->timer);
    mem_free(self);
    stream->state = NULL;
}

static void end_without_leader(struct session *self) {
    struct etcd_stream *stream = self->stream;
    close_stream(stream);
    stream->end(stream, &etcd_error_no_leader);
}

static void on_prepared(struct etcd_op *op) {
    struct session *self = op->ctx;
    const uint64_t now_ns = etcd_now(self->etcd);
    if (op->status == STATUS_OK) {
        self->pending.is_prepared = true;
    } else if (self->stream->caller.needs_leader &&
               etcd_op_error(op).code == ETCD_CODE_UNAVAILABLE) {
        end_without_leader(self);
        return;
    } else {
        self->pending.retry_ns = now_ns + RETRY_NS;
    }
    etcd_op_deinit(op);
    wake_at(self, TIMER_AT_ONCE);
}

static void on_compacted(struct etcd_op *op) {
    struct watcher *watcher = ((struct session *)op->ctx)->pending.watcher;
    const int64_t compacted =
        op->status == STATUS_OK ? etcd_op_compacted(op, watcher->start_revision) : 0;
    if (watcher->start_revision < compacted) { watcher->compacted = compacted; }
    on_prepared(op);
}

static void on_floor(struct etcd_op *op) {
    const struct watcher *watcher = ((struct session *)op->ctx)->pending.watcher;
    if (op->status == STATUS_OK && watcher != NULL && watcher->start_revision != 0 &&
        watcher->start_revision < etcd_revision(op->ts)) {
        etcd_op_read_compacted(op, op->ts, on_compacted);
    } else {
        on_prepared(op);
    }
}

static void take_floor(struct session *self) {
    self->pending.retry_ns = 0;
    self->op.deadline_ns = etcd_now(self->etcd) + FLOOR_TIMEOUT_NS;
    etcd_op_floor(&self->op, on_floor);
}

static bool has_filter(const Etcdpb__WatchCreateRequest *request,
                       Etcdpb__WatchCreateRequest__FilterType filter) {
    for (size_t i = 0; i < request->n_filters; i++) {
        if (request->filters[i] == filter) { return true; }
    }
    return false;
}

// Returns the reason for a refusal, or NULL. Initializes the watcher either way.
static const char *init_watcher(struct watcher *watcher, struct session *self,
                                const Etcdpb__WatchCreateRequest *request) {
    const struct etcd_caller *caller = &self->stream->caller;
    const struct slice zero = SLICE_LITERAL("\0");
    const struct slice key = request->key.len > 0 ? etcd_slice(request->key) : zero;
    const struct slice range_end = etcd_slice(request->range_end);
    uint8_t bounds[2][SHARD_KEY_SIZE_MAX];
    const struct slice start = etcd_range_start(caller->keyspace, key, bounds[0]);
    struct slice end = etcd_key_is_visible(key) ? SLICE_EMPTY : start;
    if (range_end.size > 0) { end = etcd_range_end(caller->keyspace, range_end, bounds[1]); }
    *watcher = (struct watcher){request->watch_id, self, .start_revision = request->start_revision,
                                .is_single_key = range_end.size == 0,
                                .wants_notifications = request->progress_notify};
    const bool is_admitted =
        etcd_cursor_init(&watcher->cursor, self->etcd, caller->owner, start, end);
    watcher->cursor.options = (struct etcd_cursor_options){
        .skips_puts = has_filter(request, ETCDPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT),
        .skips_deletions = has_filter(request, ETCDPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE),
        .old_values = request->prev_kv,
        .fragments = request->fragment,
        .wake = wake_watcher,
        .ctx = watcher,
    };
    if (request->start_revision < 0) { return etcd_error_compacted.text; }
    if (range_end.size > 0 && !slice_equal(range_end, zero) && slice_compare(key, range_end) >= 0) {
        return "mvcc: watcher range is empty";
    }
    if (!is_permitted(watcher, ETCD_READ)) { return DENIED_TEXT; }
    if (watcher->id != 0 && find_watcher(self, watcher->id) != NULL) {
        return "mvcc: duplicate watch ID provided on the WatchStream";
    }
    return is_admitted ? NULL : TOO_MANY_TEXT;
}

static void on_request(struct etcd_stream *stream, const ProtobufCMessage *message) {
    struct session *self = stream->state;
    struct pending *pending = &self->pending;
    const Etcdpb__WatchRequest *request = (const Etcdpb__WatchRequest *)message;
    if (request == NULL) { return; }
    ASSERT(pending->kind == PENDING_NONE);
    if (request->request_union_case == ETCDPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
        pending->kind = PENDING_CREATE;
        pending->watcher = mem_alloc(sizeof(struct watcher));
        pending->refusal = init_watcher(pending->watcher, self, request->create_request);
        if (pending->refusal != NULL) {
            free_watcher(pending->watcher);
            pending->watcher = NULL;
        }
        take_floor(self);
    } else if (request->request_union_case ==
               ETCDPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST) {
        pending->kind = PENDING_PROGRESS;
        take_floor(self);
    } else if (request->request_union_case == ETCDPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST) {
        *pending = (struct pending){PENDING_CANCEL, true, .id = request->cancel_request->watch_id};
        wake_at(self, TIMER_AT_ONCE);
    } else {
        stream->read(stream);
    }
}

static void add_watcher(struct session *self, struct watcher *watcher) {
    if (watcher->id == 0) {
        do {
            watcher->id = self->next_id++;
        } while (find_watcher(self, watcher->id) != NULL);
    }
    HASH_ADD(hh, self->watchers, id, sizeof(watcher->id), watcher);
    const struct hlc_ts before_start = etcd_snapshot(watcher->start_revision - 1);
    etcd_cursor_start(&watcher->cursor,
                      watcher->start_revision != 0 ? before_start : mark_of(self));
    etcd_cursor_demand(&watcher->cursor, self->progress.target);
    wake_watcher(watcher);
}

static void answer_request(struct session *self) {
    const struct pending pending = self->pending;
    self->pending = (struct pending){0};
    if (pending.kind == PENDING_PROGRESS) {
        self->progress.queued = min_u64(self->progress.queued + 1, QUEUED_REQUESTS_MAX);
    } else if (pending.kind == PENDING_CANCEL) {
        struct watcher *watcher = find_watcher(self, pending.id);
        if (watcher != NULL) { cancel(watcher, 0, ""); }
    } else {
        Etcdpb__WatchResponse response = response_to(NO_WATCH);
        response.created = true;
        if (pending.watcher != NULL) {
            add_watcher(self, pending.watcher);
            response.watch_id = pending.watcher->id;
        } else {
            response.canceled = true;
            response.cancel_reason = (char *)pending.refusal;
        }
        respond(self, response, etcd_revision(mark_of(self)));
    }
    self->stream->read(self->stream);
}

// --- The stream ---

// Returns false if the stream has ended.
static bool check_watchers(struct session *self) {
    for (struct watcher *it = self->watchers; it != NULL; it = it->hh.next) {
        if (self->stream->caller.needs_leader && etcd_cursor_is_stalled(&it->cursor)) {
            end_without_leader(self);
            return false;
        }
        if (it->is_deferred) { enqueue(it); }
    }
    return true;
}

static bool may_answer(struct session *self) {
    return self->fragmenting == NULL && has_room(self, 0);
}

static void on_timer(void *ctx) {
    struct session *self = ctx;
    const struct progress *progress = &self->progress;
    const uint64_t now_ns = etcd_now(self->etcd);
    if (now_ns >= self->check_ns) {
        if (!check_watchers(self)) { return; }
        self->check_ns = now_ns - now_ns % CHECK_NS + CHECK_NS;  // all streams share one wakeup
    }
    if (now_ns >= self->notify_ns) {
        schedule_notifications(self);
        self->notify_ns = now_ns + self->etcd->config.progress_ns;
    }
    if (self->pending.retry_ns != 0 && now_ns >= self->pending.retry_ns) { take_floor(self); }
    if (progress->held_until_ns != 0 && now_ns >= progress->held_until_ns) { end_hold(self); }
    // Answers go first, or a busy watch would take all the room of a slow client.
    const bool is_held = self->pending.kind == PENDING_CREATE && progress->held_until_ns != 0;
    if (self->pending.is_prepared && !is_held && may_answer(self)) { answer_request(self); }
    const bool owes_progress = progress->queued + progress->covered > 0;
    if (owes_progress && may_answer(self)) { answer_progress(self, now_ns); }
    if (serve_ready(self, now_ns) && (self->pending.is_prepared || owes_progress)) {
        wake_at(self, TIMER_AT_ONCE);
    }
    wake_at(self, min_u64(self->check_ns, self->notify_ns));
    if (self->pending.retry_ns != 0) { wake_at(self, self->pending.retry_ns); }
    if (progress->held_until_ns != 0) { wake_at(self, progress->held_until_ns); }
}

static void on_writable(struct etcd_stream *stream) {
    struct session *self = stream->state;
    self->is_blocked = false;
    wake_at(self, TIMER_AT_ONCE);
}

static void open_stream(struct etcd *etcd, struct etcd_stream *stream) {
    ASSERT(etcd->config.progress_ns > 0);
    struct session *self = mem_alloc(sizeof(*self));
    *self = (struct session){etcd, stream, .notify_ns = etcd_now(etcd) + etcd->config.progress_ns,
                             .timer = {.fire = on_timer, .ctx = self}};
    etcd_op_init(&self->op, etcd, &stream->caller, self);
    stream->state = self;
}

const struct etcd_stream_method etcd_watch_method = {open_stream, on_request, on_writable,
                                                     close_stream};
