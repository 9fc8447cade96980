// SPDX-License-Identifier: Apache-2.0
// The scan iterator: a stream of pages, read on the caller's thread, one page at a time. When the
// stream breaks, another one begins behind the last row that was handed out; so each row comes once
// and in order. A short scan may get its first page from a shared stream, and then continues in the
// same way.
#include "api/client/bypass.h"
#include "api/client/call.h"
#include "api/client/client_internal.h"
#include "api/client/failover.h"
#include "api/client/home_state.h"
#include "api/client/homes.h"
#include "api/client/stale.h"
#include "api/client/stream.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

#include <grpc/slice.h>

#include <string.h>

enum {
    LC_SCAN_REQUEST_MAX = 4 * SHARD_KEY_SIZE_MAX,
    LC_SCAN_RETRIES_MAX = 8,
    LC_SCAN_SHORT_ROWS_MAX = 1000,
    LC_SCAN_SMALL_PAGE_ROWS = 32,
    LC_SCAN_TOKEN_MAX = 4 << 20
};
static const uint64_t LC_SCAN_RETRY_NS = UINT64_C(20000000);
static const uint64_t LC_SCAN_SLOW_PAGE_NS = UINT64_C(1000000000);
static const uint64_t LC_COUNT_RETRY_NS = UINT64_C(250000000);

// The tags of the three kinds of batches.
enum lc_scan_tag { LC_SCAN_SENT, LC_SCAN_READ, LC_SCAN_ENDED, LC_SCAN_TAG_COUNT };

struct lc_scan {
    struct lc_client *client;
    struct lc_scan_options options;  // start and end are views into the buffers
    struct buf start;
    struct buf end;
    uint64_t deadline_ns;
    uint64_t page_timeout_ns;
    uint64_t read_ns;           // when the latest read began
    uint64_t page_deadline_ns;  // 0 = no page is awaited
    uint64_t left;
    uint32_t failures;   // streams that broke since the last row
    struct err refusal;  // why the last stream broke, until a page comes
    bool seen;           // a row was handed out
    struct lc_row row;
    struct lc_certificate certificate;
    struct lc_partial_scan partial;  // on_missing is NULL for an ordinary scan
    struct buf token;
    bool home_state;
    bool snapshot_per_page;
    bool states_default;  // asks for one snapshot, which is not the default on release 0.5

    bool may_share;
    struct lc_guest *guest;  // awaits the first page, or NULL
    bool continues;          // on a stream of its own, which is not open yet

    // The stream; call == NULL: none.
    grpc_completion_queue *cq;
    grpc_call *call;
    struct lc_node *node;
    bool declined;  // that node has asked for another to be tried
    char tags[LC_SCAN_TAG_COUNT];
    grpc_byte_buffer *out;
    grpc_byte_buffer *in;
    struct lc_ending ending;

    // The page.
    bool has_page;
    grpc_slice page;
    struct proto_reader reader;
    bool finished;
};

// --- The stream ---

static void lc_scan_encode(const struct lc_scan *self, uint64_t hlc, bool ignores_fence,
                           struct buf *out) {
    struct proto_writer w;
    proto_writer_init(&w, out);
    proto_put_uint(&w, 2, self->options.keyspace);
    proto_put_bytes(&w, 3, buf_slice(&self->start));
    proto_put_bytes(&w, 4, buf_slice(&self->end));
    bool again = self->seen && !self->options.reverse;
    proto_put_uint(&w, 5, self->left == UINT64_MAX ? 0 : self->left + (again ? 1 : 0));
    proto_put_uint(&w, 6, self->options.page_rows);
    proto_put_uint(&w, 7, self->options.reverse ? 1 : 0);
    proto_put_uint(&w, 8, self->options.keys_only ? 1 : 0);
    const struct lc_snapshot snapshot = {LC_SNAPSHOT_OF(self->options)};
    lc__put_snapshot(&w, PROTO_SNAPSHOT_OF_RANGE, &snapshot, hlc);
    proto_put_uint(&w, 14, self->options.one_snapshot || self->states_default);
    proto_put_uint(&w, 22, self->states_default);  // ends_at_limit
    proto_put_uint(&w, 23, self->snapshot_per_page);
    proto_put_uint(&w, PROTO_IGNORE_FENCE, ignores_fence);
    proto_put_uint(&w, 19, self->home_state);
    lc__put_raw(&w, self->client, self->options.keyspace);
    if (self->partial.on_missing != NULL) {
        lc__put_partial(&w, self->partial.shard_timeout_ms, buf_slice(&self->token));
    }
    ASSERT(w.status == STATUS_OK);  // the bounds were checked at open
}

static void lc_scan_batch(struct lc_scan *self, const grpc_op *ops, size_t count,
                          enum lc_scan_tag tag) {
    grpc_call_error error = grpc_call_start_batch(self->call, ops, count, &self->tags[tag], NULL);
    ASSERT(error == GRPC_CALL_OK);
}

// Returns whether there is time left for the page.
static bool lc_scan_extend(struct lc_scan *self) {
    self->page_deadline_ns =
        lc__failover_extend(self->node, self->page_deadline_ns, self->page_timeout_ns);
    return lc__now_ns() < self->page_deadline_ns;
}

static void lc_scan_wait(struct lc_scan *self, enum lc_scan_tag tag) {
    const struct lc_awaited awaited = {self->node, self->call, self->cq, lc__now_ns()};
    grpc_event event = lc__failover_pluck(
        &awaited, &self->tags[tag], tag == LC_SCAN_READ ? self->page_deadline_ns : UINT64_MAX);
    while (event.type == GRPC_QUEUE_TIMEOUT && lc_scan_extend(self)) {
        event = lc__failover_pluck(&awaited, &self->tags[tag], self->page_deadline_ns);
    }
    if (event.type == GRPC_QUEUE_TIMEOUT) {
        (void)grpc_call_cancel_with_status(self->call, GRPC_STATUS_DEADLINE_EXCEEDED,
                                           "timed out waiting for the next page of the scan", NULL);
        event = lc__failover_pluck(&awaited, &self->tags[tag], UINT64_MAX);
    }
    ASSERT(event.type == GRPC_OP_COMPLETE);
}

static void lc_scan_start(struct lc_scan *self, struct slice request) {
    self->may_share = false;
    self->out = lc__byte_buffer(request);
    self->cq = grpc_completion_queue_create_for_pluck(NULL);
    self->call = lc__link_call(self->node->link, "/lightcone.v1.Data/Scan", self->cq,
                               self->deadline_ns, &self->ending);
    const grpc_op ops[] = {self->ending.open, LC_OP_SEND(self->out), LC_OP_CLOSE,
                           LC_OP_HEADERS(&self->ending)};
    lc_scan_batch(self, &LC_OP_STATUS(&self->ending), 1, LC_SCAN_ENDED);
    lc_scan_batch(self, ops, 4, LC_SCAN_SENT);
}

// Returns the keyspace for lc__standby_for, or 0 if even a partitioned replica can answer.
static uint32_t lc_quorum_keyspace(const struct lc_scan_options *options) {
    return options->consistency != LC_ANY ? options->keyspace : 0;
}

// Returns the node that leads the first key, or one that holds it.
static struct lc_node *lc_scan_route(void *ctx) {
    struct lc_scan *self = ctx;
    struct lc_client *client = self->client;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    shard_keyspace_prefix(self->options.keyspace, key);
    const struct buf *bound = self->options.reverse ? &self->end : &self->start;
    size_t size = bound->size;
    if (size > 0) { memcpy(key + SHARD_KEYSPACE_PREFIX_SIZE, bound->data, size); }
    (void)pthread_mutex_lock(&client->mu);
    struct slice route = slice_make(key, SHARD_KEYSPACE_PREFIX_SIZE + size);
    struct lc_node *node = lc__is_strong(self->options.consistency)
                               ? lc__map_route(client, route, lc__now_ns())
                               : lc__map_route_any(client, route, self->failures, lc__now_ns());
    node = lc__standby_for(node, lc_quorum_keyspace(&self->options));
    if (self->declined && node == self->node) { node = lc__standby_next(node, lc__now_ns()); }
    (void)pthread_mutex_unlock(&client->mu);
    return node;
}

// Begins a stream at the current bounds.
static void lc_scan_connect(struct lc_scan *self) {
    struct lc_client *client = self->client;
    struct buf request;
    uint64_t until_ns = self->page_deadline_ns != 0 && self->page_deadline_ns != UINT64_MAX
                            ? self->page_deadline_ns
                            : lc__now_ns() + client->timeout_ms * UINT64_C(1000000);
    if (self->deadline_ns < until_ns) { until_ns = self->deadline_ns; }
    self->node = lc__failover_choose(lc_scan_route, self, until_ns);
    (void)pthread_mutex_lock(&client->mu);
    const uint64_t hlc = client->hlc;
    const bool ignores_fence = client->run != 0;
    (void)pthread_mutex_unlock(&client->mu);
    buf_init(&request, LC_SCAN_REQUEST_MAX + self->token.size);
    lc_scan_encode(self, hlc, ignores_fence, &request);
    if (self->may_share) {
        self->guest =
            lc__guest_start(self->node, LC_FIELD_SCAN, buf_slice(&request), self->deadline_ns);
    }
    if (self->guest == NULL) { lc_scan_start(self, buf_slice(&request)); }
    self->continues = false;
    buf_deinit(&request);
}

static void lc_scan_drop_page(struct lc_scan *self) {
    if (self->has_page) { grpc_slice_unref(self->page); }
    self->has_page = false;
}

// Waits until the core is done with the call. The status stays readable until lc_scan_release.
static void lc_scan_settle(struct lc_scan *self) {
    lc_scan_wait(self, LC_SCAN_SENT);
    lc_scan_wait(self, LC_SCAN_ENDED);
}

static void lc_scan_release(struct lc_scan *self) {
    lc__guest_leave(self->guest, false);
    self->guest = NULL;
    if (self->call == NULL) { return; }
    lc__ending_clear(&self->ending);
    grpc_byte_buffer_destroy(self->out);
    grpc_call_unref(self->call);
    grpc_completion_queue_shutdown(self->cq);
    grpc_completion_queue_destroy(self->cq);
    self->call = NULL;
}

// --- Pages ---

// Header and flags of a page; its rows are read one by one later.
static enum status lc_scan_open_page(struct lc_scan *self) {
    struct proto_reader r;
    struct proto_field field;
    struct lc_result header = {.status = STATUS_OK};
    enum status st = STATUS_OK;
    proto_reader_init(&r, lc__slice(&self->page));
    while (st == STATUS_OK && proto_next(&r, &field)) {
        if (field.number != 1) { continue; }
        header = (struct lc_result){.status = STATUS_OK};
        st = lc__decode_header(proto_get_bytes(&r, &field), &header.certificate, &header.hlc,
                               &header.served_by);
    }
    self->certificate = header.certificate;
    (void)pthread_mutex_lock(&self->client->mu);
    lc__note_result(self->client, &header);
    lc__failover_answered(self->node);
    (void)pthread_mutex_unlock(&self->client->mu);
    proto_reader_init(&self->reader, lc__slice(&self->page));
    return st == STATUS_OK ? r.status : st;
}

// Keeps the snapshot of the first page for the streams that may follow, and holds later pages to
// it.
static enum status lc_scan_keep_snapshot(struct lc_scan *self, struct err *err) {
    if (self->snapshot_per_page) { return STATUS_OK; }
    // A page that only reports a missing range may have no read proof.
    if (self->partial.on_missing != NULL && self->certificate.method == 0) { return STATUS_OK; }
    if (self->options.at == 0) { self->options.at = self->certificate.timestamp; }
    if (self->options.at == self->certificate.timestamp || !self->options.one_snapshot) {
        return STATUS_OK;
    }
    lc_scan_drop_page(self);
    return err_set(err, STATUS_NOT_SUPPORTED, "the node's release does not support snapshot scans");
}

static enum status lc_scan_take_page(struct lc_scan *self, grpc_slice page, struct err *err) {
    self->page = page;
    self->has_page = true;
    self->page_deadline_ns = 0;
    self->refusal.status = STATUS_OK;
    const enum status st = lc_scan_open_page(self);
    if (st != STATUS_OK) { return err_set(err, st, "cannot decode a page"); }
    return lc_scan_keep_snapshot(self, err);
}

// A scan that is taken up again begins at this row, and passes it over when it comes once more (the
// key behind a key of the largest size cannot be named).
static enum status lc_scan_note(struct lc_scan *self) {
    struct buf *bound = self->options.reverse ? &self->end : &self->start;
    buf_reset(bound);
    enum status st = buf_append(bound, self->row.key);
    self->seen = true;
    self->finished |= self->options.reverse && slice_equal(self->row.key, buf_slice(&self->start));
    if (self->left != UINT64_MAX) { self->left--; }
    self->failures = 0;
    return st;
}

// Reports a missing range, and moves past it so that a resumed scan does not report it again.
static enum status lc_scan_skip(struct lc_scan *self, struct slice message) {
    Lightcone__V1__MissingRange *range =
        lightcone__v1__missing_range__unpack(NULL, message.size, message.data);
    if (range == NULL) { return STATUS_CORRUPT; }
    const struct lc_missing missing = lc__missing_of(range);
    self->partial.on_missing(self->partial.ctx, &missing);
    const bool reverse = self->options.reverse;
    const struct slice next = reverse ? missing.start : missing.end;
    struct buf *bound = reverse ? &self->end : &self->start;
    self->finished = slice_equal(next, buf_slice(reverse ? &self->start : &self->end));
    self->seen = false;
    buf_reset(bound);
    const enum status st = buf_append(bound, next);
    lightcone__v1__missing_range__free_unpacked(range, NULL);
    return st;
}

static enum status lc_scan_partial_field(struct lc_scan *self, const struct proto_field *field) {
    if (field->number == 5) { return lc_scan_skip(self, proto_get_bytes(&self->reader, field)); }
    if (field->number != 6) { return STATUS_OK; }
    buf_reset(&self->token);
    return buf_append(&self->token, proto_get_bytes(&self->reader, field));
}

// The next row of the page: true, or false at its end or when it is garbage (*out_st).
static bool lc_scan_row(struct lc_scan *self, enum status *out_st) {
    struct proto_field field;
    while (proto_next(&self->reader, &field)) {
        if (field.number != 2) {
            if (self->partial.on_missing != NULL) { *out_st = lc_scan_partial_field(self, &field); }
            if (*out_st != STATUS_OK) { return false; }
            continue;
        }
        *out_st = lc__decode_row(proto_get_bytes(&self->reader, &field), true, &self->row);
        const bool resumes = self->seen && !self->options.reverse;
        if (resumes && slice_equal(self->row.key, buf_slice(&self->start))) { continue; }
        if (*out_st == STATUS_OK) { *out_st = lc_scan_note(self); }
        return *out_st == STATUS_OK;
    }
    *out_st = self->reader.status;
    return false;
}

// The stream ended. OK: the scan is over, or was taken up again.
static enum status lc_scan_ended(struct lc_scan *self, struct lc_error error, bool told,
                                 struct err *err) {
    error = lc__stale_review(self->client, error);
    enum status st = error.status;
    if (st == STATUS_OK) {
        self->finished = true;
    } else {
        struct slice text = error.message;
        if (text.size == 0) { text = slice_from_string(status_text(st)); }
        (void)err_set(err, st, "%.*s", (int)text.size, (const char *)text.data);
    }
    // This includes DEADLINE_EXCEEDED, with which a node ends a stream that is not being read.
    const bool may_retry = lc__error_may_retry(&error) && st != STATUS_CLOCK_AHEAD;
    const bool is_limited = slice_equal(error.reason, SLICE_LITERAL(PROTO_REASON_RATE_LIMITED));
    if (st == STATUS_DEADLINE_EXCEEDED && !self->seen) {
        lc__standby_timed_out(self->node, lc_quorum_keyspace(&self->options));
    }
    self->declined = error.action == PROTO_ACTION_NEXT_NODE;
    lc_scan_release(self);
    if (st == STATUS_OK) { return STATUS_OK; }
    if (!lc_scan_extend(self) && self->refusal.status != STATUS_OK) {
        return err_set(err, self->refusal.status, "%s", self->refusal.message);
    }
    if (err != NULL) { self->refusal = *err; }
    if (!may_retry || (!is_limited && self->failures++ >= LC_SCAN_RETRIES_MAX)) { return st; }
    const uint64_t pause_ns =
        is_limited ? error.retry_after_ms * UINT64_C(1000000) : LC_SCAN_RETRY_NS << self->failures;
    const uint64_t retry_ns = lc__now_ns() + pause_ns;
    if (retry_ns >= self->deadline_ns || retry_ns >= self->page_deadline_ns) { return st; }
    (void)pthread_mutex_lock(&self->client->mu);
    self->client->map_wanted = true;
    if (!told && st == STATUS_UNAVAILABLE) { lc__node_failed(self->node, lc__now_ns()); }
    (void)pthread_mutex_unlock(&self->client->mu);
    // The page may never arrive whole: a proxy or a busy node may not wait for it.
    if (self->node->receiving_ns > self->read_ns + LC_SCAN_SLOW_PAGE_NS) {
        const uint32_t rows = self->options.page_rows;
        self->options.page_rows =
            rows == 0 || rows > LC_SCAN_SMALL_PAGE_ROWS ? LC_SCAN_SMALL_PAGE_ROWS : 1;
    }
    system_sleep_ns(pause_ns);
    lc_scan_connect(self);
    return STATUS_OK;
}

static enum status lc_scan_read_own(struct lc_scan *self, struct err *err) {
    self->in = NULL;
    lc_scan_batch(self, &LC_OP_RECEIVE(&self->in), 1, LC_SCAN_READ);
    lc_scan_wait(self, LC_SCAN_READ);
    if (self->in != NULL) {
        const grpc_slice page = lc__flat(self->in);
        grpc_byte_buffer_destroy(self->in);
        return lc_scan_take_page(self, page, err);
    }
    struct lc_error error;
    struct err cause = {0};
    lc_scan_settle(self);
    lc__error_explained(self->client, &self->ending, &error, &cause);
    return lc_scan_ended(self, error, lc__was_told(&self->ending), err);
}

static enum status lc_scan_read_shared(struct lc_scan *self, struct err *err) {
    const struct lc_guest_reply reply =
        lc__guest_wait(self->guest, self->page_deadline_ns, self->page_timeout_ns);
    if (reply.outcome == LC_GUEST_REJECTED || reply.outcome == LC_GUEST_LOST) {
        return lc_scan_ended(self, reply.error, reply.told, err);
    }
    enum status st = STATUS_OK;
    if (reply.outcome == LC_GUEST_ANSWERED) {
        struct proto_fields page;
        self->finished = proto_fields_of(reply.body, &page) && page.values[3] == 0;  // `more`
        const char *data = (const char *)reply.body.data;
        st = lc_scan_take_page(self, grpc_slice_from_copied_buffer(data, reply.body.size), err);
    }
    self->may_share = false;
    self->continues = st == STATUS_OK;
    lc_scan_release(self);
    return st;
}

// OK: there is a page, the scan is over, or it is to be read again.
static enum status lc_scan_read(struct lc_scan *self, struct err *err) {
    self->read_ns = lc__now_ns();
    if (self->page_deadline_ns == 0) {
        self->page_deadline_ns =
            self->page_timeout_ns == 0 ? UINT64_MAX : self->read_ns + self->page_timeout_ns;
    }
    if (self->continues) { lc_scan_connect(self); }
    if (self->guest != NULL) { return lc_scan_read_shared(self, err); }
    if (self->call != NULL) { return lc_scan_read_own(self, err); }
    return err_set(err, STATUS_FAILED_PRECONDITION, "the scan has already failed");
}

// --- The iterator ---

static enum status lc_check_options(struct lc_client *client, const struct lc_scan_options *options,
                                    struct err *err) {
    if (lc__read_bypasses(options->consistency)) { return lc__bypass_err(err); }
    if (lc__is_unix_time(options->at) || lc__is_unix_time(options->at_least)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, LC_UNIX_TIME_TEXT);
    }
    if (lc__home_rejects_token(client, options->keyspace, options->consistency,
                               options->at_least)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, LC_TOKEN_NEEDS_HOME);
    }
    if (options->start.size > SHARD_USER_KEY_SIZE_MAX ||
        options->end.size > SHARD_USER_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a range bound must be at most %d bytes",
                       SHARD_USER_KEY_SIZE_MAX);
    }
    return STATUS_OK;
}

enum lc_scan_form { LC_SCAN_PLAIN, LC_SCAN_HOME_STATE, LC_SCAN_PER_PAGE };

static enum status lc_scan_create(struct lc_client *self, const struct lc_partial_scan *partial,
                                  enum lc_scan_form form, struct lc_scan **out_scan,
                                  struct err *err) {
    const struct lc_scan_options *options = &partial->scan;
    ASSERT(!lc__is_own_thread(self));
    enum status st = lc_check_options(self, options, err);
    if (st != STATUS_OK) { return st; }
    struct lc_scan *scan = mem_alloc(sizeof(*scan));
    scan->client = self;
    scan->options = *options;
    scan->options.one_snapshot |= partial->on_missing != NULL || options->consistency == LC_STRICT;
    scan->partial = *partial;
    scan->home_state = form == LC_SCAN_HOME_STATE;
    scan->snapshot_per_page = form == LC_SCAN_PER_PAGE;
    scan->states_default = !scan->options.one_snapshot && !scan->snapshot_per_page;
    buf_init(&scan->token, LC_SCAN_TOKEN_MAX);
    if (options->consistency == LC_SESSION && options->at_least == 0) {
        scan->options.at_least = lc_session_token(self);
    }
    scan->left = options->limit == 0 ? UINT64_MAX : options->limit;
    scan->deadline_ns = options->timeout_ms == 0
                            ? UINT64_MAX
                            : lc__now_ns() + (uint64_t)options->timeout_ms * UINT64_C(1000000);
    buf_init(&scan->start, SHARD_USER_KEY_SIZE_MAX);
    buf_init(&scan->end, SHARD_USER_KEY_SIZE_MAX);
    st = buf_append(&scan->start, options->start);
    if (st == STATUS_OK) { st = buf_append(&scan->end, options->end); }
    scan->may_share = scan->left <= LC_SCAN_SHORT_ROWS_MAX && partial->on_missing == NULL;
    if (st != STATUS_OK) {
        lc_scan_close(scan);
        return err_set(err, st, "out of memory");
    }
    lc_scan_connect(scan);
    *out_scan = scan;
    return STATUS_OK;
}

enum status lc_scan_open(struct lc_client *self, const struct lc_scan_options *options,
                         struct lc_scan **out_scan, struct err *err) {
    return lc_scan_create(self, &(struct lc_partial_scan){.scan = *options}, LC_SCAN_PLAIN,
                          out_scan, err);
}

enum status lc_scan_open_per_page(struct lc_client *self, const struct lc_scan_options *options,
                                  struct lc_scan **out_scan, struct err *err) {
    return lc_scan_create(self, &(struct lc_partial_scan){.scan = *options}, LC_SCAN_PER_PAGE,
                          out_scan, err);
}

enum status lc_scan_open_home(struct lc_client *self, const struct lc_scan_options *options,
                              struct lc_scan **out_scan, struct err *err) {
    return lc_scan_create(self, &(struct lc_partial_scan){.scan = *options}, LC_SCAN_HOME_STATE,
                          out_scan, err);
}

enum status lc_scan_open_partial(struct lc_client *self, const struct lc_partial_scan *options,
                                 struct lc_scan **out_scan, struct err *err) {
    if (options->on_missing == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "a partial scan requires on_missing");
    }
    return lc_scan_create(self, options, LC_SCAN_PLAIN, out_scan, err);
}

enum status lc_scan_next(struct lc_scan *self, const struct lc_row **out_row, struct err *err) {
    enum status st = STATUS_OK;
    *out_row = NULL;
    while (st == STATUS_OK) {
        if (self->has_page && self->left > 0 && lc_scan_row(self, &st)) {
            *out_row = &self->row;
            return STATUS_OK;
        }
        if (st != STATUS_OK) { return err_set(err, st, "cannot decode a page"); }
        lc_scan_drop_page(self);
        if (self->finished || self->left == 0) { return STATUS_OK; }
        st = lc_scan_read(self, err);
    }
    return st;
}

void lc_scan_set_page_timeout(struct lc_scan *self, uint32_t timeout_ms) {
    self->page_timeout_ns = timeout_ms * UINT64_C(1000000);
}

const struct lc_certificate *lc_scan_certificate(const struct lc_scan *self) {
    return &self->certificate;
}

void lc_scan_close(struct lc_scan *self) {
    if (self == NULL) { return; }
    lc_scan_drop_page(self);
    if (self->call != NULL) {
        (void)grpc_call_cancel(self->call, NULL);
        lc_scan_settle(self);
        lc_scan_release(self);
    }
    lc__guest_leave(self->guest, false);
    buf_deinit(&self->start);
    buf_deinit(&self->end);
    buf_deinit(&self->token);
    mem_free(self);
}

// --- Counts ---

static enum status lc_take_count(struct lc_client *self,
                                 const Lightcone__V1__CountResponse *response, uint64_t *out_count,
                                 struct lc_certificate *out_certificate) {
    if (response->header == NULL || response->header->certificate == NULL) {
        return STATUS_CORRUPT;
    }
    *out_count = response->count;
    *out_certificate = lc__take_header(self, response->header);
    return STATUS_OK;
}

// Retries while the node is overloaded, and there is time for an answer.
static enum status lc_ask_count(struct lc_client *self, const struct lc_scan_options *options,
                                struct slice request, ProtobufCMessage **out_response,
                                struct err *err) {
    struct lc_admin_call call = {"Data/Count", .keyspace = lc_quorum_keyspace(options)};
    call.timeout_ms = options->timeout_ms != 0 ? options->timeout_ms : self->timeout_ms;
    const uint64_t until_ns = lc__now_ns() + call.timeout_ms * UINT64_C(1000000);
    for (;;) {
        const enum status st = lc__call_packed(self, &call, request, out_response, err);
        const uint64_t retry_ns = lc__now_ns() + LC_COUNT_RETRY_NS;
        if (st != STATUS_OVERLOADED || retry_ns + LC_COUNT_RETRY_NS > until_ns) { return st; }
        system_sleep_ns(LC_COUNT_RETRY_NS);
        call.timeout_ms = (uint32_t)((until_ns - retry_ns) / 1000000);
    }
}

enum status lc_count(struct lc_client *self, const struct lc_scan_options *options,
                     uint64_t *out_count, struct lc_certificate *out_certificate, struct err *err) {
    enum status st = lc_check_options(self, options, err);
    if (st != STATUS_OK) { return st; }
    struct lc_snapshot snapshot = {LC_SNAPSHOT_OF(*options)};
    if (snapshot.consistency == LC_SESSION && snapshot.at_least == 0) {
        snapshot.at_least = lc_session_token(self);
    }
    struct buf request;
    struct proto_writer w;
    buf_init(&request, LC_SCAN_REQUEST_MAX);
    proto_writer_init(&w, &request);
    proto_put_uint(&w, 2, options->keyspace);
    proto_put_bytes(&w, 3, options->start);
    proto_put_bytes(&w, 4, options->end);
    (void)pthread_mutex_lock(&self->mu);
    lc__put_snapshot(&w, PROTO_SNAPSHOT_OF_RANGE, &snapshot, self->hlc);
    proto_put_uint(&w, PROTO_IGNORE_FENCE, self->run != 0);
    (void)pthread_mutex_unlock(&self->mu);
    ASSERT(w.status == STATUS_OK);
    ProtobufCMessage *response = NULL;
    st = lc_ask_count(self, options, buf_slice(&request), &response, err);
    buf_deinit(&request);
    if (st != STATUS_OK) { return st; }
    st = lc_take_count(self, (const void *)response, out_count, out_certificate);
    protobuf_c_message_free_unpacked(response, NULL);
    return st == STATUS_OK ? st : err_set(err, st, "the count has no read proof");
}
