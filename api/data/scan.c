// SPDX-License-Identifier: Apache-2.0
// Data.Scan: page after page, each one a command of its own with its own certificate.
//
//   start (poller) --task--> page: gateway --> done: send it --> writable (poller) --task--> page
//                                              last page: send it and finish
//
// The next page is fetched when the transport has taken the last one: however slow the client and
// large the range, a scan holds one answer. The call's task is posted by one side at a time: first
// by start, then by writable, which the rpc layer calls once a write; and by done for a page
// without rows (the border of a shard), which is not sent.
//
// Where answers are slow to come, as from a leader in another region, one command fetches as many
// pages as an answer holds: each command costs a round trip.
//
// A short scan at one snapshot begins without a PIN, which would ask every shard of its range. It
// holds its first answer back until probes of the next shards confirm that snapshot
// (docs/internals/protocols/snapshot-reads.md, "Short scans"). In a strict keyspace, the first
// answer of any strong scan needs no confirmation, because its snapshot is above the floor.
//
// Answers shrink as the pool of replies fills. A refusal would not help a client that merges many
// scans, because it reads none of the others until the refused one continues.
//
// Encoding and sending a MiB takes a millisecond, so a job does that for large pages. Meanwhile
// the loop only notes what it hears: that the next page is wanted, or that the client went away.
#include "api/data/scan.h"

#include "api/data/data_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/gateway/gateway_partial.h"
#include "txn/gateway/gateway_rate.h"

#include <protobuf-c/protobuf-c.h>

#include <stddef.h>
#include <string.h>

enum {
    DATA_SCAN_PAYLOAD_MAX = 3 * SHARD_KEY_SIZE_MAX,
    DATA_SCAN_FAR_NS = 20000000,
    DATA_SCAN_JOB_SIZE = 32 << 10,
    DATA_SCAN_LONG_SIZE = 256 << 10,
    DATA_SCAN_PROBES_MAX = 2,     // Each is a round trip to a leader, and a PIN takes two.
    DATA_SCAN_POOL_DIVISOR = 16,  // an answer may take this fraction of the free reply memory
};

// State of a call.
struct data_scan {
    struct loop_task task;    // the next page
    struct loop_task cancel;  // the client went away
    struct router_call call;
    struct data *data;
    struct data_scan_request request;
    uint64_t deadline_ns;  // of the whole scan; UINT64_MAX = none
    uint64_t left;
    uint8_t bound[SHARD_KEY_SIZE_MAX];  // where the scan goes on
    struct buf payload;
    struct data_partial partial;
    // The loop's.
    uint64_t asked_ns;
    uint32_t rows_max;        // per answer, while memory is short; 0 = no limit
    struct data_timer timer;  // of the page: the whole scan lasts as long as its reader likes
    bool far;                 // the latest answer was slow to come
    struct command_certificate certificate;  // of that answer
    struct codec_reader rows;                // of that answer, those not sent yet
    struct buf *offered;                     // their memory, while the router's result lasts
    struct buf kept;                         // holds them after that; empty = none are left
    uint64_t charged;                        // for them, in RPC_POOL_REPLIES
    struct data_page page;                   // the latest one written
    enum status status;                      // of writing it
    bool is_tentative;                       // the snapshot of a short scan is not confirmed yet
    uint32_t probes;                         // of that scan, so far
    struct command_scan probe;
    struct job job;
    struct buf out;  // of the job
    bool writing;    // the job has `out`, `page`, `status`, `rows`, `kept`, `bound` and `left`
    bool wanted;     // the next page, while it does
    bool observed;
    bool has_answer;
    bool running;
    bool cancelled;
    bool finished;
};

static struct data_scan *data_scan_of(void *member, size_t offset) {
    return (struct data_scan *)(void *)((uint8_t *)member - offset);
}

// --- On the loop ---

static void data_scan_fail(struct data_scan *state, const struct rpc_error *error) {
    state->finished = true;
    rpc_fail(rpc_call_of(state), error);
}

static void data_scan_fail_status(struct data_scan *state, enum status st) {
    struct rpc_error error = {.status = st};
    data_scan_fail(state, &error);
}

// Where the next page begins: a copy, because the result goes away.
static void data_scan_resume(struct data_scan *state, struct command_scan *scan,
                             struct slice resume) {
    ASSERT(resume.size <= sizeof(state->bound));
    memcpy(state->bound, resume.data, resume.size);
    *(scan->reverse ? &scan->end : &scan->start) = slice_make(state->bound, resume.size);
}

static void data_scan_post(struct data_scan *state) {
    rpc_call_ref(rpc_call_of(state));
    loop_post_completion(state->data->config.loop, &state->task);
}

// Keeps the rows that no page has taken, beyond the life of their answer. A peer's are copied.
static void data_scan_keep_rest(struct data_scan *state) {
    const size_t size = codec_remaining(&state->rows);
    if (size == 0 || state->kept.size > 0) { return; }
    if (state->offered != NULL) {
        state->kept = *state->offered;
        *state->offered = (struct buf){0};
        return;
    }
    buf_init(&state->kept, size);
    if (buf_append(&state->kept, codec_get_raw(&state->rows, size)) != STATUS_OK) {
        FATAL("out of memory for a page of %zu bytes", size);
    }
    codec_reader_init(&state->rows, buf_slice(&state->kept));
}

// Advances past state->page, which is in `w`, and completes it with a cursor.
static enum status data_scan_advance(struct data_scan *state, struct proto_writer *w) {
    struct data_scan_request *request = &state->request;
    const struct data_page *page = &state->page;
    const bool is_resumable = request->one_snapshot || request->partial_ms != 0;
    const bool more = page->more && state->left > 0;
    if (more && page->resume.size > 0) { data_scan_resume(state, &request->scan, page->resume); }
    if (request->is_resumed || (is_resumable && page->more)) {
        data__cursor_put(w, request, more ? state->left : 0, buf_slice(&state->partial.token));
    }
    state->page.more = more;
    return w->status;
}

// Adds the next page to the header in `out`, and has the call gather both. On the loop or in a job.
static void data_scan_write(struct data_scan *state, struct buf *out) {
    struct data_page *page = &state->page;
    struct proto_writer w;
    proto_writer_init(&w, out);
    state->status = data__encode_page(state->data, &w, &state->rows, &state->request, page);
    if (state->status == STATUS_OK && state->request.partial_ms != 0) {
        data__partial_continue(&state->partial, page, &w);
        state->status = w.status;
    }
    if (page->rows > state->left) { state->status = STATUS_CORRUPT; }  // no more were asked for
    state->left -= page->rows;
    if (state->status == STATUS_OK) { state->status = data_scan_advance(state, &w); }
    if (state->status == STATUS_OK && (page->rows > 0 || !page->more)) {
        state->status = rpc_gather(rpc_call_of(state), buf_slice(out));
    }
    if (codec_remaining(&state->rows) == 0) { buf_deinit(&state->kept); }
}

// Ends the call after the last page. Returns whether another follows.
static bool data_scan_written(struct data_scan *state) {
    if (codec_remaining(&state->rows) == 0) {
        rpc_pool_resize(rpc_call_of(state), RPC_POOL_REPLIES, &state->charged, 0);
    }
    if (state->status != STATUS_OK) {
        data_scan_fail_status(state, state->status);
        return false;
    }
    if (!state->page.more) {
        state->finished = true;
        rpc_finish(rpc_call_of(state));
        return false;
    }
    data_scan_keep_rest(state);
    return true;
}

static void data_scan_job_run(struct job *job) {
    struct data_scan *state = data_scan_of(job, offsetof(struct data_scan, job));
    data_scan_write(state, &state->out);
    buf_deinit(&state->out);
    if (state->status == STATUS_OK) { rpc_flush(rpc_call_of(state)); }
}

// The server ends its calls before the node stops, so this job is never abandoned.
static void data_scan_job_done(struct job *job) {
    struct data_scan *state = data_scan_of(job, offsetof(struct data_scan, job));
    ASSERT(!job_is_abandoned(job));
    state->writing = false;
    if (state->cancelled) {
        data_scan_fail_status(state, STATUS_CANCELLED);
    } else if (data_scan_written(state) && (state->wanted || state->page.rows == 0)) {
        data_scan_post(state);
    }
    state->wanted = false;
    rpc_call_unref(rpc_call_of(state));
}

// Has a job write a large page, behind that header. False when the loop has to.
static bool data_scan_job_start(struct data_scan *state, struct slice header) {
    const struct jobs *jobs = state->data->config.jobs;
    const size_t size = codec_remaining(&state->rows);
    if (jobs == NULL || size < DATA_SCAN_JOB_SIZE) { return false; }
    data_scan_keep_rest(state);
    state->job.run = data_scan_job_run;
    state->job.done = data_scan_job_done;
    state->job.rank = size < DATA_SCAN_LONG_SIZE ? JOB_SHORT : JOB_LONG;
    buf_init(&state->out, DATA_RESPONSE_SIZE_MAX);
    if (buf_append(&state->out, header) != STATUS_OK ||
        jobs_submit(jobs, &state->job) != STATUS_OK) {
        buf_deinit(&state->out);
        return false;
    }
    state->writing = true;
    rpc_call_ref(rpc_call_of(state));
    return true;
}

static void data_scan_send(struct data_scan *state) {
    struct rpc_call *call = rpc_call_of(state);
    struct data *data = state->data;
    struct proto_writer w;
    struct err err;
    if (access_need_again(call, &err) != STATUS_OK) {
        data_scan_fail(state,
                       &(struct rpc_error){err.status, .message = slice_from_string(err.message)});
        return;
    }
    buf_reset(&data->out);
    proto_writer_init(&w, &data->out);
    data__put_header(data, &w, &state->certificate);
    if (w.status != STATUS_OK) {
        data_scan_fail_status(state, w.status);
        return;
    }
    if (data_scan_job_start(state, buf_slice(&data->out))) { return; }
    data_scan_write(state, &data->out);
    if (!data_scan_written(state)) { return; }
    if (state->page.rows > 0) {
        rpc_flush(call);
    } else {
        data_scan_post(state);
    }
}

// Sends a partial scan's token or missing range, or the end of a scan that was already complete.
static void data_scan_send_notice(struct data_scan *state) {
    struct data *data = state->data;
    struct proto_writer w;
    buf_reset(&data->out);
    proto_writer_init(&w, &data->out);
    data__put_header(data, &w, &state->certificate);
    state->page = state->left > 0
                      ? data__partial_put_page(&state->partial, &state->request.scan, &w)
                      : (struct data_page){0};
    state->status = data_scan_advance(state, &w);
    if (state->status == STATUS_OK) {
        state->status = rpc_gather(rpc_call_of(state), buf_slice(&data->out));
    }
    if (data_scan_written(state)) { rpc_flush(rpc_call_of(state)); }
}

// Turns the failed page of a partial scan into a gap. After a timeout, the remaining shards are
// probed together: when a region fails, a wait for each in turn would use up the deadline.
static bool data_scan_skip(struct data_scan *state, const struct router_result *result) {
    struct data_scan_request *request = &state->request;
    if (request->partial_ms == 0 || request->pins || !gateway_partial_tolerates(result) ||
        gateway_rate_is_refusal(result)) {
        return false;
    }
    struct codec_writer w;
    codec_writer_init(&w, &state->partial.token);
    const bool skipped =
        gateway_partial_skip_page(state->data->config.gateway, &state->call, result, &w);
    request->pins = result->status == STATUS_DEADLINE_EXCEEDED;
    return w.status == STATUS_OK && (skipped || request->pins);
}

static void data_scan_fix_snapshot(struct data_scan *state, struct hlc_ts at) {
    struct command_snapshot *snapshot = &state->request.scan.snapshot;
    *snapshot = (struct command_snapshot){
        .consistency = COMMAND_AT, .at = at, .ignores_fence = snapshot->ignores_fence};
}

static void data_scan_pinned(struct data_scan *state, const struct router_result *result) {
    struct data_scan_request *request = &state->request;
    request->pins = false;
    if (request->partial_ms != 0 &&
        data__partial_pinned(&state->partial, result->gaps) != STATUS_OK) {
        const struct rpc_error error = {
            .status = STATUS_RESOURCE_EXHAUSTED,
            .message = SLICE_LITERAL("too many ranges are missing; scan a smaller range")};
        data_scan_fail(state, &error);
        return;
    }
    // There is no certificate if the whole range is missing.
    if (result->certificate.method != COMMAND_METHOD_NONE) {
        state->certificate = result->certificate;
        data_scan_fix_snapshot(state, result->certificate.timestamp);
    }
    data_scan_post(state);
}

static bool data_scan_fits(struct data_scan *state, size_t size) {
    return size <= RPC_SMALL_SIZE ||
           rpc_pool_admits(rpc_call_of(state), RPC_POOL_REPLIES, size * DATA_SCAN_POOL_DIVISOR);
}

// Counts the rows of an answer, and finds where it ends. Returns whether it decodes.
static bool data_scan_skim(struct slice answer, struct data_page *out) {
    struct codec_reader r;
    struct command_row row;
    *out = (struct data_page){0};
    codec_reader_init(&r, answer);
    while (command_scan_row_decode(&r, &row, &out->more, &out->resume) == STATUS_OK) {
        if (!row.found) { return !out->more || out->resume.size >= SHARD_KEYSPACE_PREFIX_SIZE; }
        out->rows++;
    }
    return false;
}

static bool data_scan_has_floor(const struct data_scan_request *request) {
    return shard_key_is_strict(request->scan.start) &&
           command_consistency_is_strong(request->scan.snapshot.consistency);
}

// Takes the first answer of a short scan, or that of a probe. Returns whether the snapshot is now
// confirmed. Otherwise the next call is a probe, or a PIN that starts the scan again.
static bool data_scan_confirms(struct data_scan *state, const struct router_result *result) {
    struct command_scan *probe = &state->probe;
    if (state->probes == 0) {
        *probe = state->request.scan;
        probe->snapshot.at = state->certificate.timestamp;
        probe->row_limit = (uint32_t)state->left;
        probe->keys_only = !probe->tombstones;
    }
    struct data_page page;
    const bool is_certain = result->uncertain.v == 0 && data_scan_skim(result->payload, &page);
    if (data_scan_has_floor(&state->request) ||
        (is_certain && (!page.more || page.rows >= probe->row_limit))) {
        data_scan_fix_snapshot(state, probe->snapshot.at);
        state->is_tentative = false;
        return true;
    }
    if (is_certain && state->probes < DATA_SCAN_PROBES_MAX &&
        command_consistency_is_strong(probe->snapshot.consistency)) {
        state->probes++;
        probe->row_limit -= (uint32_t)page.rows;
        data_scan_resume(state, probe, page.resume);
        data_scan_keep_rest(state);
        return false;
    }
    state->is_tentative = false;
    state->request.pins = true;
    buf_deinit(&state->kept);
    rpc_pool_resize(rpc_call_of(state), RPC_POOL_REPLIES, &state->charged, 0);
    return false;
}

static bool data_scan_is_probing(const struct data_scan *state) {
    return state->is_tentative && state->probes > 0;
}

// Adapts rows_max to the free memory. Returns whether to fetch this answer again with fewer rows.
static bool data_scan_shrinks(struct data_scan *state, struct slice answer) {
    if (data_scan_fits(state, answer.size)) {
        if (state->rows_max > 0 && data_scan_fits(state, 2 * answer.size)) {
            state->rows_max = state->rows_max < COMMAND_SCAN_ROWS_MAX ? 2 * state->rows_max : 0;
        }
        return false;
    }
    struct data_page page;
    if (!data_scan_skim(answer, &page) || page.rows <= 1) { return false; }
    const uint32_t rows = (uint32_t)page.rows;
    state->rows_max = rows / 2;
    while (state->rows_max > 1 && !data_scan_fits(state, answer.size / rows * state->rows_max)) {
        state->rows_max /= 2;
    }
    return true;
}

static void data_scan_done(struct router_call *router_call, const struct router_result *result) {
    struct data_scan *state = data_scan_of(router_call, offsetof(struct data_scan, call));
    struct data_answer answer = {COMMAND_SCAN, .result = result};
    state->running = false;
    if (data__is_slow(state->data, &state->timer)) {
        struct data_slow slow = data__slow_of(router_call, result->status);
        slow.trace = data__trace(rpc_call_of(state));
        data__tell_slow(state->data, &state->timer, &slow);
    }
    if (state->cancelled) {
        data_scan_fail_status(state, STATUS_CANCELLED);
    } else if (data_scan_is_probing(state) &&
               (result->status == STATUS_OK || result->uncertain.v != 0)) {
        (void)data_scan_confirms(state, result);
        data_scan_post(state);
    } else if (result->status != STATUS_OK && data_scan_skip(state, result)) {
        data_scan_post(state);
    } else if (result->status != STATUS_OK) {
        struct rpc_error error = data__result_error(&answer);
        data_scan_fail(state, &error);
    } else if (state->request.pins) {
        data_scan_pinned(state, result);
    } else if (data_scan_shrinks(state, result->payload)) {
        data_scan_post(state);
    } else if (!rpc_pool_try_resize(rpc_call_of(state), RPC_POOL_REPLIES, &state->charged,
                                    result->payload.size)) {
        const struct rpc_error error = rpc_pool_error(rpc_call_of(state), RPC_POOL_REPLIES);
        data_scan_fail(state, &error);
    } else {
        state->far = data__now(state->data) - state->asked_ns >= DATA_SCAN_FAR_NS;
        state->has_answer = true;
        state->certificate = result->certificate;
        codec_reader_init(&state->rows, result->payload);
        state->offered = result->rows;
        rpc_call_ref(rpc_call_of(state));
        if (!state->is_tentative || data_scan_confirms(state, result)) {
            data_scan_send(state);
        } else {
            data_scan_post(state);
        }
        state->offered = NULL;
        rpc_call_unref(rpc_call_of(state));
    }
}

// Sets the size of the next page, and the floor of a short scan's snapshot.
static void data_scan_prepare(const struct data_scan *state, struct command_scan *scan) {
    const struct data_config *config = &state->data->config;
    scan->types = true;
    if (state->far) { scan->row_limit *= COMMAND_SCAN_ROWS_MAX / scan->row_limit; }
    if (state->rows_max > 0 && scan->row_limit > state->rows_max) {
        scan->row_limit = state->rows_max;
    }
    const uint64_t allowed =
        gateway_rate_page_rows(config->gateway, shard_keyspace_of(scan->start));
    scan->row_limit = (uint32_t)min_u64(scan->row_limit, min_u64(allowed, state->left));
    // An idle leader would choose an old timestamp, at which other shards may have no history.
    if (state->is_tentative && command_consistency_is_strong(scan->snapshot.consistency)) {
        const struct hlc_ts now = hlc_now(config->hlc, env_wall_us(config->env));
        scan->snapshot.at_least = hlc_larger(scan->snapshot.at_least, now);
    }
}

static void data_scan_page(struct data_scan *state) {
    struct data *data = state->data;
    const bool is_probe = data_scan_is_probing(state);
    if (state->kept.size > 0 && !is_probe) {
        data_scan_send(state);
        return;
    }
    struct command_scan scan = is_probe ? state->probe : state->request.scan;
    const uint32_t partial_ms = state->request.partial_ms;
    if (state->left == 0 ||
        (partial_ms != 0 && !state->request.pins && data__partial_is_due(&state->partial, &scan))) {
        data_scan_send_notice(state);
        return;
    }
    if (!is_probe) { data_scan_prepare(state, &scan); }
    state->asked_ns = data__now(data);
    data__timer_begin(&state->timer, state->asked_ns);
    struct codec_writer w = codec_rewrite(&state->payload);
    command_scan_encode(&w, &scan);
    ASSERT(w.status == STATUS_OK);
    state->call = (struct router_call){
        .kind = state->request.pins ? COMMAND_PIN : COMMAND_SCAN,
        .key = scan.start,
        .payload = buf_slice(&state->payload),
        .deadline_ns = data__deadline(state->asked_ns, state->deadline_ns),
        .done = data_scan_done,
        .story = &state->timer.story,
        .privileged = rpc_call_is_privileged(rpc_call_of(state)),
        .is_background = rpc_call_is_background(rpc_call_of(state)),
    };
    if (state->request.pins) {
        state->call.partial_ms = partial_ms;
    } else if (partial_ms != 0) {
        state->call.deadline_ns =
            gateway_partial_deadline_ns(state->asked_ns, state->call.deadline_ns, partial_ms);
    }
    state->running = true;
    data__count(data, COMMAND_SCAN);
    // A refused scan resumes at its last row, and would cross the same empty shards again.
    const enum gateway_rate_mode mode =
        state->has_answer && state->page.rows == 0 ? GATEWAY_RATE_ONGOING : GATEWAY_RATE_NEW;
    if (!is_probe && gateway_rate_takes(data->config.gateway, &state->call, mode)) { return; }
    gateway_start(data->config.gateway, &state->call);
}

static void data_scan_run(struct loop_task *task) {
    struct data_scan *state = data_scan_of(task, offsetof(struct data_scan, task));
    struct rpc_call *call = rpc_call_of(state);
    if (state->writing) {
        state->wanted = true;
    } else if (!state->finished) {
        enum status st =
            state->observed ? STATUS_OK : data__observe(state->data, state->request.hlc);
        state->observed = true;
        if (st == STATUS_OK) {
            data_scan_page(state);
        } else {
            struct rpc_error error = {.status = st, .field = "hlc"};
            data_scan_fail(state, &error);
        }
    }
    rpc_call_unref(call);
}

static void data_scan_cancel_run(struct loop_task *task) {
    struct data_scan *state = data_scan_of(task, offsetof(struct data_scan, cancel));
    struct rpc_call *call = rpc_call_of(state);
    MARK("data.scan.cancelled");
    state->cancelled = true;
    if (state->running) {
        gateway_cancel(state->data->config.gateway, &state->call);
    } else if (!state->finished && !state->writing) {
        data_scan_fail_status(state, STATUS_CANCELLED);
    }
    rpc_call_unref(call);
}

// --- On a poller ---

// The bounds outlive the scratch memory in the call's arena.
static bool data_scan_keep(struct data_scan *state, struct slice *bound) {
    ProtobufCAllocator *allocator = rpc_call_allocator(rpc_call_of(state));
    if (bound->size == 0) { return true; }
    uint8_t *copy = allocator->alloc(allocator->allocator_data, bound->size);
    if (copy == NULL) { return false; }
    memcpy(copy, bound->data, bound->size);
    bound->data = copy;
    return true;
}

static enum status data_scan_decode(struct data_scan *state, struct slice request,
                                    struct data_refusal *refusal) {
    struct data_scratch *scratch = data__scratch_take_for(state->data, rpc_call_of(state));
    enum status st = data__room_for_keys(scratch, request.size);
    if (st != STATUS_OK) { (void)data__refuse(refusal, st, NULL, 0, "out of memory"); }
    if (st == STATUS_OK) { st = data__decode_scan(scratch, request, &state->request, refusal); }
    if (st == STATUS_OK) { st = data__cursor_open(&state->request, refusal); }
    if (st == STATUS_OK && (!data_scan_keep(state, &state->request.scan.start) ||
                            !data_scan_keep(state, &state->request.scan.end))) {
        st = data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    }
    if (st == STATUS_OK && state->request.partial_ms != 0) {
        st = data__partial_open(&state->partial, &state->request, refusal);
    }
    data__scratch_give(state->data, scratch);
    return st;
}

static bool data_scan_is_short(const struct data_scan_request *request) {
    return request->pins && request->partial_ms == 0 &&
           (data_scan_has_floor(request) ||
            (request->ends_at_limit && request->limit <= request->scan.row_limit));
}

static void data_scan_start(void *ctx, struct rpc_call *call, struct slice request) {
    struct data_scan *state = rpc_call_state(call);
    struct data_refusal refusal;
    data__refusal_init(&refusal);
    state->data = ctx;
    state->task.run = data_scan_run;
    buf_init(&state->payload, DATA_SCAN_PAYLOAD_MAX);
    if (data_scan_decode(state, request, &refusal) != STATUS_OK) {
        atomic_fetch_add_explicit(&state->data->refused, 1, memory_order_relaxed);
        struct rpc_error error = data__refusal_error(&refusal);
        rpc_fail(call, &error);
        return;
    }
    state->deadline_ns = rpc_call_deadline_ns(call);
    // Leaves time to name the missing ranges, or the first shard of a strict keyspace.
    if ((state->request.partial_ms != 0 || shard_key_is_strict(state->request.scan.start)) &&
        state->deadline_ns != UINT64_MAX) {
        state->deadline_ns = data__answer_deadline(loop_monotonic_ns(), state->deadline_ns);
    }
    state->left = state->request.limit;
    if (data_scan_is_short(&state->request)) {
        state->request.pins = false;
        state->is_tentative = true;
    }
    rpc_call_ref(call);
    if (loop_post(state->data->config.loop, &state->task) != STATUS_OK) {
        struct rpc_error error = {.status = STATUS_OVERLOADED,
                                  .retry_after_ms = DATA_RETRY_AFTER_MS};
        rpc_fail(call, &error);
        rpc_call_unref(call);
    }
}

static void data_scan_writable(void *ctx, struct rpc_call *call) {
    (void)ctx;
    data_scan_post(rpc_call_state(call));
}

static void data_scan_cancelled(void *ctx, struct rpc_call *call) {
    struct data_scan *state = rpc_call_state(call);
    (void)ctx;
    rpc_call_ref(call);
    state->cancel.run = data_scan_cancel_run;
    loop_post_completion(state->data->config.loop, &state->cancel);
}

static void data_scan_released(void *ctx, struct rpc_call *call) {
    struct data_scan *state = rpc_call_state(call);
    (void)ctx;
    if (state->data != NULL) { buf_deinit(&state->payload); }
    buf_deinit(&state->partial.token);
    buf_deinit(&state->kept);
}

void data__scan_register(struct data *self) {
    static const struct rpc_handler handler = {
        .start = data_scan_start,
        .writable = data_scan_writable,
        .cancelled = data_scan_cancelled,
        .released = data_scan_released,
    };
    struct rpc_method method = {.path = "/lightcone.v1.Data/Scan",
                                .kind = RPC_SERVER_STREAM,
                                .state_size = sizeof(struct data_scan),
                                .handler = &handler,
                                .ctx = self};
    rpc_register(self->config.server, &method);
}
