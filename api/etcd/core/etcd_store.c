// SPDX-License-Identifier: Apache-2.0
// Answers arrive in callbacks of the router, which must not start calls. The op keeps the answer,
// and a timer delivers it, normally in the same turn.
#include "api/etcd/core/etcd.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/gateway/gateway.h"
#include "txn/router/router_route.h"

#define LEADER_WAIT_NS UINT64_C(3000000000)  // longer than an election

enum {
    NS_PER_MS = 1000000,
    STEAL_SIZE_MIN = 16 << 10,  // smaller buffers are worth more to the participant's free list
    CALL_WORK = 16,             // in rows
    ROW_WORK_SIZE = 1024,       // this many bytes cost as much as a row
    TURN_WORK_MAX = 1000,
};

void etcd_op_init(struct etcd_op *self, struct etcd *etcd, const struct etcd_caller *caller,
                  void *ctx) {
    *self = (struct etcd_op){.etcd = etcd,
                             .keyspace = caller->keyspace,
                             .owner = caller->owner,
                             .stamp = caller->stamp,
                             .ctx = ctx,
                             .privileged = caller->privileged,
                             .needs_leader = caller->needs_leader};
    buf_init(&self->request, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&self->result, COMMAND_PAYLOAD_SIZE_MAX);
}

static void update_charge(struct etcd_op *self) {
    const uint64_t size = self->request.capacity + self->result.capacity;
    if (size > self->charged) {
        fair_pool_charge(&self->etcd->memory, self->owner, size - self->charged);
    } else if (size < self->charged) {
        fair_pool_release(&self->etcd->memory, self->owner, self->charged - size);
    }
    self->charged = size;
}

void etcd_op_deinit(struct etcd_op *self) {
    self->done = NULL;
    if (self->is_calling) { gateway_cancel(self->etcd->config.gateway, &self->call); }
    ASSERT(!self->is_calling);
    gateway_tick_cancel(&self->tick);
    timer_stop(self->etcd->config.timers, &self->timer);
    buf_deinit(&self->request);
    buf_deinit(&self->result);
    update_charge(self);
}

// --- Results ---

static void deliver(void *ctx) {
    struct etcd_op *self = ctx;
    const etcd_op_fn done = self->done;
    self->done = NULL;
    done(self);
}

static void schedule(struct etcd_op *self, uint64_t at_ns, void (*fire)(void *ctx)) {
    self->timer.fire = fire;
    self->timer.ctx = self;
    timer_by(self->etcd->config.timers, &self->timer, at_ns);
}

// The result of a failure is its text.
static void set_failure(struct etcd_op *self, enum status st, struct slice detail) {
    self->status = st;
    buf_reset(&self->result);
    if (detail.size > 0 && (buf_append(&self->result, detail) != STATUS_OK ||
                            buf_append(&self->result, SLICE_LITERAL("\0")) != STATUS_OK)) {
        buf_reset(&self->result);
    }
}

struct etcd_error etcd_op_error(const struct etcd_op *self) {
    return etcd_error_of(self->status,
                         self->result.size > 0 ? (const char *)self->result.data : NULL);
}

static void begin(struct etcd_op *self, etcd_op_fn done) {
    ASSERT(self->done == NULL && done != NULL);
    self->done = done;
    self->status = STATUS_OK;
    self->attempts = 0;
    self->count = 0;
    self->more = false;
    self->is_in_doubt = false;
    codec_reader_init(&self->rows, SLICE_EMPTY);
    buf_deinit(&self->result);
}

void etcd_op_yield(struct etcd_op *self, etcd_op_fn done) {
    begin(self, done);
    schedule(self, etcd_now(self->etcd) + 1, deliver);
}

// --- Ticks ---

static void on_tick(struct gateway_tick *tick, const struct router_result *result) {
    struct etcd_op *self = tick->ctx;
    self->ts = tick->mark;
    if (result->status != STATUS_OK) {
        set_failure(self, self->needs_leader ? STATUS_NOT_LEADER : result->status, result->detail);
    }
    deliver(self);
}

static struct gateway_tick *begin_tick(struct etcd_op *self, etcd_op_fn done) {
    begin(self, done);
    self->tick = (struct gateway_tick){.keyspace = self->keyspace,
                                       .read_index = !self->trusts_lease,
                                       .privileged = self->privileged,
                                       .deadline_ns = self->deadline_ns,
                                       .done = on_tick,
                                       .ctx = self};
    if (self->needs_leader) {
        self->tick.deadline_ns = min_u64(self->deadline_ns, etcd_now(self->etcd) + LEADER_WAIT_NS);
    }
    return &self->tick;
}

static struct hlc_ts named_at(const struct etcd_op *self) {
    return self->keyspace == self->etcd->keyspace ? self->etcd->named_at : HLC_ZERO;
}

void etcd_op_floor(struct etcd_op *self, etcd_op_fn done) {
    struct gateway *gateway = self->etcd->config.gateway;
    const struct hlc_ts lowest = named_at(self);
    if (lowest.v != 0 && hlc_before(gateway_mark(gateway, self->keyspace), lowest)) {
        etcd_op_publish(self, lowest, done);
    } else {
        gateway_floor(gateway, begin_tick(self, done));
    }
}

void etcd_op_publish(struct etcd_op *self, struct hlc_ts ts, etcd_op_fn done) {
    gateway_publish(self->etcd->config.gateway, begin_tick(self, done), ts);
}

// --- Calls ---

static enum status decode_row(struct etcd_op *self, struct codec_reader *r,
                              struct command_row *out) {
    if (self->call.kind == COMMAND_READ) { return command_read_row_decode(r, out); }
    bool more = false;
    struct slice resume = SLICE_EMPTY;
    const enum status st = command_scan_row_decode(r, out, &more, &resume);
    if (st != STATUS_OK || out->found) { return st; }
    self->more = more;
    self->resume = resume;
    return STATUS_NOT_FOUND;
}

static enum status keep_rows(struct etcd_op *self, const struct router_result *result) {
    enum status st = STATUS_OK;
    if (!fair_pool_admits(&self->etcd->memory, self->owner, result->payload.size)) {
        return STATUS_OVERLOADED;
    }
    if (result->rows != NULL && result->payload.size >= STEAL_SIZE_MIN) {
        self->result = *result->rows;
        buf_init(result->rows, self->result.size_max);
    } else if (buf_append(&self->result, result->payload) != STATUS_OK) {
        return STATUS_OVERLOADED;
    }
    codec_reader_init(&self->rows, slice_make(self->result.data, result->payload.size));
    struct codec_reader r = self->rows;
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        struct command_row row;
        st = decode_row(self, &r, &row);
        self->count += st == STATUS_OK ? 1 : 0;
    }
    const enum status last = self->call.kind == COMMAND_READ ? STATUS_OK : STATUS_NOT_FOUND;
    return st == last ? STATUS_OK : STATUS_CORRUPT;
}

static enum status take_outcome(struct etcd_op *self, const struct router_result *result) {
    if (result->status == STATUS_OK || result->status == STATUS_CONDITION_FAILED) {
        struct codec_reader r;
        struct command_outcome outcome;
        codec_reader_init(&r, result->payload);
        if (command_outcome_decode(&r, &outcome) != STATUS_OK) { return STATUS_UNKNOWN_OUTCOME; }
        self->ts = outcome.timestamp;
        return result->status;
    }
    // Only a shard can tell what became of an earlier attempt.
    const bool is_final = !self->is_in_doubt || result->certificate.method != COMMAND_METHOD_NONE;
    return is_final ? result->status : STATUS_UNKNOWN_OUTCOME;
}

static enum status take_result(struct etcd_op *self, const struct router_result *result) {
    if (self->call.kind == COMMAND_COMMIT) { return take_outcome(self, result); }
    self->ts = result->certificate.timestamp;
    if (result->status != STATUS_OK || self->call.kind == COMMAND_PIN) { return result->status; }
    if (self->call.kind != COMMAND_COUNT_ROWS) { return keep_rows(self, result); }
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    self->count = codec_get_varint(&r);
    return codec_finish(&r);
}

static void send_call(void *ctx) {
    struct etcd_op *self = ctx;
    self->call.is_only_copy = self->attempts++ == 0;
    self->is_calling = true;
    self->is_starting = true;
    gateway_start(self->etcd->config.gateway, &self->call);
    self->is_starting = false;
}

// etcd's clients do not retry after an overload, as native ones do.
static bool retry(struct etcd_op *self, enum status st, const struct router_result *result) {
    const bool is_busy = st == STATUS_OVERLOADED && (result->status == st || self->is_required);
    if (st != STATUS_UNKNOWN_OUTCOME && !is_busy) { return false; }
    self->is_in_doubt = st == STATUS_UNKNOWN_OUTCOME;
    const uint64_t backoff_ns =
        router_route_backoff_ns(self->attempts, env_random(self->etcd->config.env));
    const uint64_t at_ns =
        etcd_now(self->etcd) + max_u64(backoff_ns, (uint64_t)result->retry_after_ms * NS_PER_MS);
    if (at_ns >= self->deadline_ns) { return false; }
    schedule(self, at_ns, send_call);
    return true;
}

// A local replica answers at once, so a long scan would otherwise run in a single turn.
static uint64_t delivery_ns(struct etcd_op *self) {
    if (!self->is_starting) { return TIMER_AT_ONCE; }
    self->work += CALL_WORK + self->count + self->result.size / ROW_WORK_SIZE;
    if (self->work < TURN_WORK_MAX) { return TIMER_AT_ONCE; }
    self->work = 0;
    return etcd_now(self->etcd) + 1;
}

static void on_result(struct router_call *call, const struct router_result *result) {
    struct etcd_op *self =
        (struct etcd_op *)(void *)((char *)call - offsetof(struct etcd_op, call));
    self->is_calling = false;
    if (self->done == NULL) { return; }
    const enum status st = take_result(self, result);
    if (retry(self, st, result)) { return; }
    if (st != STATUS_OK) { set_failure(self, st, result->detail); }
    update_charge(self);
    schedule(self, delivery_ns(self), deliver);
}

static void refuse(struct etcd_op *self, enum status st, const char *text, etcd_op_fn done) {
    begin(self, done);
    buf_deinit(&self->request);
    set_failure(self, st, slice_from_string(text));
    schedule(self, TIMER_AT_ONCE, deliver);
}

// Copies the routing keys behind the payload that `w` has written, and starts self->call.
static void start(struct etcd_op *self, struct codec_writer *w, etcd_op_fn done) {
    struct router_call *call = &self->call;
    const size_t size = self->request.size;
    codec_put_raw(w, call->key);
    codec_put_raw(w, call->key_high);
    const uint64_t growth = max_u64(self->request.capacity, self->charged) - self->charged;
    if (w->status != STATUS_OK ||
        !(self->is_required || fair_pool_admits(&self->etcd->memory, self->owner, growth))) {
        refuse(self, STATUS_OVERLOADED, "", done);
        return;
    }
    call->payload = slice_make(self->request.data, size);
    call->key.data = self->request.data + size;
    call->key_high.data = call->key.data + call->key.size;
    call->deadline_ns = self->deadline_ns;
    call->privileged = self->privileged;
    call->done = on_result;
    if (call->kind == COMMAND_COMMIT) {
        const enum status st = command_commit_span(call->payload, &call->key, &call->key_high);
        ASSERT(st == STATUS_OK);
    }
    begin(self, done);
    update_charge(self);
    send_call(self);
}

// --- Reads ---

static bool is_closed_here(const struct etcd_op *self, struct hlc_ts at) {
    const struct etcd_config *config = &self->etcd->config;
    const struct shard_descriptor *shard = shard_map_find(config->map, self->call.key);
    if (shard == NULL ||
        (self->call.key_high.size > 0 && !shard_descriptor_contains(shard, self->call.key_high))) {
        return false;
    }
    struct replica *replica = replica_table_find(config->table, shard->id);
    struct replica_read read = {.at = at};
    return replica != NULL && replica_read_closed(replica, &read) == STATUS_OK;
}

// Asking the leader is faster than waiting for a follower to close a recent timestamp. The read
// needs no quorum: even a deposed leader has every commit up to a timestamp that it serves.
static struct command_snapshot choose_snapshot(struct etcd_op *self, struct hlc_ts at) {
    ASSERT(at.v != 0 || self->is_local);
    if (at.v == 0) { return (struct command_snapshot){.consistency = COMMAND_ANY}; }
    if (self->is_local || self->call.kind == COMMAND_COUNT_ROWS || is_closed_here(self, at)) {
        return (struct command_snapshot){.consistency = COMMAND_AT, .at = at};
    }

    return (struct command_snapshot){
        .consistency = COMMAND_STRONG, .at = at, .contact = COMMAND_CONTACT_EXACT};
}

void etcd_op_read(struct etcd_op *self, struct hlc_ts at, const struct slice *keys, uint32_t count,
                  etcd_op_fn done) {
    ASSERT(count > 0 && count <= COMMAND_READ_KEYS_MAX);
    struct slice low = keys[0];
    struct slice high = keys[0];
    for (uint32_t i = 1; i < count; i++) {
        if (slice_compare(keys[i], low) < 0) { low = keys[i]; }
        if (slice_compare(keys[i], high) > 0) { high = keys[i]; }
    }
    self->call = (struct router_call){
        .kind = COMMAND_READ, .key = low, .key_high = count > 1 ? high : SLICE_EMPTY};
    struct codec_writer w = codec_rewrite(&self->request);
    command_read_encode(&w, &(struct command_read){choose_snapshot(self, at), count, keys});
    start(self, &w, done);
}

static void start_scan(struct etcd_op *self, enum command_kind kind, struct command_scan scan,
                       etcd_op_fn done) {
    struct err err;
    self->call = (struct router_call){
        .kind = kind, .key = scan.start, .key_high = scan.reverse ? scan.end : SLICE_EMPTY};
    scan.snapshot = choose_snapshot(self, scan.snapshot.at);
    self->call.key_high = SLICE_EMPTY;
    if (command_scan_check(&scan, &err) != STATUS_OK) {
        refuse(self, err.status, err.message, done);
        return;
    }
    struct codec_writer w = codec_rewrite(&self->request);
    command_scan_encode(&w, &scan);
    start(self, &w, done);
}

void etcd_op_scan(struct etcd_op *self, const struct command_scan *scan, etcd_op_fn done) {
    start_scan(self, COMMAND_SCAN, *scan, done);
}

void etcd_op_count(struct etcd_op *self, struct hlc_ts at, struct command_span range,
                   etcd_op_fn done) {
    const struct command_scan scan = {{.at = at}, range.start, range.end, .row_limit = 1};
    start_scan(self, COMMAND_COUNT_ROWS, scan, done);
}

void etcd_op_pin(struct etcd_op *self, struct command_span range, etcd_op_fn done) {
    const struct command_scan scan = {.start = range.start, .end = range.end, .row_limit = 1};
    self->is_local = true;
    start_scan(self, COMMAND_PIN, scan, done);
}

struct etcd_row etcd_row_of(const struct command_row *row) {
    if (!row->found) { return (struct etcd_row){.key = row->key, .ts = row->version}; }
    const struct command_meta meta = command_meta_of(row->meta);
    return (struct etcd_row){.found = true,
                             .key = row->key,
                             .value = row->value,
                             .ts = row->version,
                             .create_revision = meta.create_revision,
                             .mod_revision = meta.mod_revision != 0 ? meta.mod_revision
                                                                    : etcd_revision(row->version),
                             .version = meta.version,
                             .lease = meta.lease,
                             .writers = row->writers};
}

Etcdpb__KeyValue etcd_row_message(const struct etcd_row *row) {
    Etcdpb__KeyValue message = ETCDPB__KEY_VALUE__INIT;
    message.key = etcd_binary(shard_user_key(row->key));
    message.value = etcd_binary(row->value);
    message.create_revision = row->create_revision;
    message.mod_revision = row->mod_revision;
    message.version = row->version;
    message.lease = row->lease;
    return message;
}

bool etcd_op_next_row(struct etcd_op *self, struct etcd_row *out) {
    struct command_row row = {0};
    ASSERT(self->status == STATUS_OK);
    if (codec_remaining(&self->rows) == 0 || decode_row(self, &self->rows, &row) != STATUS_OK) {
        return false;
    }
    *out = etcd_row_of(&row);
    return true;
}

struct buf etcd_op_steal_rows(struct etcd_op *self) {
    const struct buf rows = self->result;
    buf_init(&self->result, COMMAND_PAYLOAD_SIZE_MAX);
    update_charge(self);
    return rows;
}

void etcd_op_read_compacted(struct etcd_op *self, struct hlc_ts at, etcd_op_fn done) {
    uint8_t bytes[ETCD_RESERVED_KEY_SIZE];
    const struct slice key = etcd_reserved_key(self->keyspace, ETCD_KEY_COMPACTED, bytes);
    etcd_op_read(self, at, &key, 1, done);
}

int64_t etcd_op_compacted_by(const struct etcd_op *self, const struct etcd_row *row,
                             int64_t revision) {
    const int64_t stored = row->found ? etcd_number_decode(row->value) : -1;
    if (revision <= ETCD_FIRST_WRITE && self->etcd->is_original) { return stored; }
    const int64_t named = named_at(self).v != 0 ? etcd_revision(named_at(self)) : -1;
    return stored > named ? stored : named;
}

int64_t etcd_op_compacted(struct etcd_op *self, int64_t revision) {
    struct etcd_row row = {0};
    (void)etcd_op_next_row(self, &row);
    return etcd_op_compacted_by(self, &row, revision);
}

// --- Commits ---

struct txn_id etcd_txn_id(const struct etcd *etcd) {
    uint64_t random[2];
    random[0] = env_random(etcd->config.env);
    random[1] = env_random(etcd->config.env);
    return txn_id_make(env_wall_us(etcd->config.env) / 1000, random);
}

void etcd_op_commit(struct etcd_op *self, const struct command_commit *commit, etcd_op_fn done) {
    struct command_commit named = *commit;
    struct err err = {0};
    if (txn_id_is_zero(named.txn)) { named.txn = etcd_txn_id(self->etcd); }
    const enum status st = command_commit_check(&named, &err);
    if (st != STATUS_OK) {
        refuse(self, st, err.message, done);
        return;
    }
    self->call =
        (struct router_call){.kind = COMMAND_COMMIT,
                             .begin = self->begin,
                             .holds_claims = self->holds_claims,
                             .skips_publication = self->is_unordered,
                             .floor = self->is_unordered ? (struct hlc_ts){1} : self->floor};
    struct codec_writer w = codec_rewrite(&self->request);
    command_stamp_encode(&w, &self->stamp);
    command_commit_encode(&w, &named);
    start(self, &w, done);
}
