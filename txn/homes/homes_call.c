// SPDX-License-Identifier: Apache-2.0
// The requests that replication makes of the local home. Reads ignore the fence, so that a sealed
// home can still hand over its last commits.
#include "dataplane/base/assert.h"
#include "txn/homes/homes_internal.h"

enum { SCAN_PAGES = 4 };  // a scan returns this many times `page_keys` rows

void homes__call_init(struct homes_call *self, struct homes *homes, struct timer *timer,
                      uint32_t keyspace) {
    *self = (struct homes_call){.homes = homes, .timer = timer, .keyspace = keyspace};
    buf_init(&self->request, COMMAND_PAYLOAD_SIZE_MAX);
}

void homes__call_deinit(struct homes_call *self) {
    if (self->state == HOMES_CALL_RUNNING) {
        gateway_cancel(self->homes->config.gateway, &self->call);
    }
    buf_deinit(&self->request);
    bytes_unref(self->key);
    bytes_unref(self->response);
}

bool homes__call_take(struct homes_call *self) {
    if (self->state != HOMES_CALL_DONE) { return false; }
    self->state = HOMES_CALL_IDLE;
    return true;
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct homes_call *self = (struct homes_call *)call;
    self->state = HOMES_CALL_DONE;
    self->status = result->status;
    self->timestamp = result->certificate.timestamp;
    homes__set_bytes(&self->response, result->payload);
    timer_by(self->homes->timers, self->timer, TIMER_AT_ONCE);
}

void homes__call_retry(struct homes_call *self) {
    ASSERT(self->state == HOMES_CALL_IDLE);
    self->state = HOMES_CALL_RUNNING;
    self->call.deadline_ns = homes__now(self->homes) + 2 * HOMES_TIMEOUT_NS;
    gateway_start(self->homes->config.gateway, &self->call);
}

// Returns the writer of a new request. The memory of a large one is not kept.
static struct codec_writer begin(struct homes_call *self, enum command_kind kind,
                                 struct slice user_key) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    homes__set_bytes(&self->key, shard_full_key(self->keyspace, user_key, key));
    self->call = (struct router_call){kind, bytes_slice(self->key), .done = on_done};
    buf_deinit(&self->request);
    buf_init(&self->request, COMMAND_PAYLOAD_SIZE_MAX);
    return codec_rewrite(&self->request);
}

static void start(struct homes_call *self, enum status encoded) {
    self->call.payload = buf_slice(&self->request);
    if (encoded == STATUS_OK) {
        homes__call_retry(self);
    } else {
        on_done(&self->call, &(struct router_result){.status = STATUS_INVALID_ARGUMENT});
    }
}

static struct command_snapshot snapshot_at(struct hlc_ts at) {
    return (struct command_snapshot){
        .consistency = at.v != 0 ? COMMAND_AT : COMMAND_STRONG, .at = at, .ignores_fence = true};
}

void homes__call_read_progress(struct homes_call *self, struct hlc_ts at) {
    struct codec_writer w = begin(self, COMMAND_READ, SLICE_EMPTY);
    command_read_encode(&w, &(struct command_read){snapshot_at(at), 1, &self->call.key});
    start(self, w.status);
}

enum status homes__call_row(const struct homes_call *self, struct command_row *out) {
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(self->response));
    return self->status == STATUS_OK ? command_read_row_decode(&r, out) : self->status;
}

void homes__call_scan(struct homes_call *self, struct hlc_ts at, struct slice from,
                      struct slice end) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    struct codec_writer w = begin(self, COMMAND_SCAN, from);
    command_scan_encode(
        &w, &(struct command_scan){
                .snapshot = snapshot_at(at),
                .start = self->call.key,
                .end = end.size > 0 ? shard_full_key(self->keyspace, end, key) : SLICE_EMPTY,
                .row_limit = SCAN_PAGES * self->homes->config.limits.page_keys,
                .types = true,
                .tombstones = true,
            });
    start(self, w.status);
}

bool homes__scan_next(struct codec_reader *rows, struct command_row *out, struct slice *end) {
    bool more = false;
    struct slice resume;
    while (command_scan_row_decode(rows, out, &more, &resume) == STATUS_OK && out->found) {
        out->key = shard_user_key(out->key);
        if (out->key.size > 0) { return true; }
    }
    if (more) { *end = shard_user_key(resume); }
    return false;
}

void homes__call_commit(struct homes_call *self, struct command_commit commit) {
    const struct watches *node = self->homes->config.watches;
    struct codec_writer w = begin(self, COMMAND_COMMIT, SLICE_EMPTY);
    codec_store_u64(commit.txn.v, env_random(node->env) | 1);
    codec_store_u64(commit.txn.v + sizeof(uint64_t), env_random(node->env));
    self->call.begin = hlc_now(node->hlc, env_wall_us(node->env));
    enum status st = command_commit_check(&commit, NULL);
    if (st == STATUS_OK) {
        command_commit_encode(&w, &commit);
        st = command_commit_span(buf_slice(&self->request), &self->call.key, &self->call.key_high);
    }
    start(self, st);
}

void homes__call_retain(struct homes_call *self, struct slice user_key,
                        const struct command_retain *order) {
    struct codec_writer w = begin(self, COMMAND_RETAIN, user_key);
    command_retain_encode(&w, order);
    start(self, w.status);
}
