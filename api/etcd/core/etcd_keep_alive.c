// SPDX-License-Identifier: Apache-2.0
// The keep-alives of all streams share one read and one commit at a time. A lease is rewritten only
// if the stored clock has moved since its last renewal, so about once a second at most. Shards
// recognize these commits by their first read and mutation, and store no outcome for them.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/tables.h"

#include <string.h>

enum { STREAM_RENEWALS_MAX = 2 * ETCD_LEASE_BATCH_MAX, RESPONSE_SIZE_MAX = 80 };

struct renewal {
    struct renewal *prev;
    struct renewal *next;
    struct renewal **list;  // waiting or running; NULL once it has its result
    struct renewal *later;  // in its stream
    struct client *client;
    int64_t id;
    int64_t ttl;
    int64_t revision;
};

struct client {
    struct etcd *etcd;
    struct etcd_stream *stream;
    struct renewal *first;
    struct renewal *last;
    uint32_t count;
    bool is_reading;
    bool is_half_closed;
};

struct etcd_leases {
    struct etcd *etcd;
    struct etcd_op op;
    struct timer timer;
    struct renewal *waiting;
    struct renewal *running;  // these arrived before the batch asked for its floor
    uint32_t count;           // 0 = no batch runs
    struct etcd_lease leases[ETCD_LEASE_BATCH_MAX];  // sorted by id
};

// --- Responses ---

static void move_to(struct renewal *renewal, struct renewal **list) {
    if (renewal->list != NULL) { DL_DELETE(*renewal->list, renewal); }
    renewal->list = list;
    if (list != NULL) { DL_APPEND(*list, renewal); }
}

static void drop_first(struct client *client) {
    struct renewal *first = client->first;
    move_to(first, NULL);
    client->first = first->later;
    client->count--;
    fair_pool_release(&client->etcd->memory, client->stream->caller.owner, sizeof(*first));
    mem_free(first);
}

static void on_close(struct etcd_stream *stream) {
    struct client *client = stream->state;
    while (client->first != NULL) {
        drop_first(client);
    }
    mem_free(client);
}

static void end_stream(struct etcd_stream *stream, const struct etcd_error *error) {
    on_close(stream);
    stream->end(stream, error);
}

static void flush(struct etcd_stream *stream) {
    struct client *client = stream->state;
    while (client->first != NULL && client->first->list == NULL &&
           stream->has_room(stream, RESPONSE_SIZE_MAX)) {
        Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
        Etcdpb__LeaseKeepAliveResponse response = ETCDPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;
        header.revision = client->first->revision;
        response.header = &header;
        response.id = client->first->id;
        response.ttl = client->first->ttl;
        drop_first(client);
        stream->send(stream, &response.base);
    }
    if (client->is_half_closed) {
        if (client->count == 0) { end_stream(stream, NULL); }
        return;
    }
    if (client->is_reading || client->count >= STREAM_RENEWALS_MAX) { return; }
    if (client->count == 0 ||
        fair_pool_admits(&client->etcd->memory, stream->caller.owner, sizeof(struct renewal))) {
        client->is_reading = true;
        stream->read(stream);
    }
}

// --- Batches ---

static void on_floor(struct etcd_op *op);

static void schedule(struct etcd_leases *self) {
    if (self->count > 0 || self->waiting == NULL) { return; }
    timer_by(self->etcd->config.timers, &self->timer, TIMER_AT_ONCE);
}

static uint32_t position_of(const struct etcd_leases *self, int64_t id) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, self->leases[at].id < id);
    return at;
}

static void end_batch(struct etcd_leases *self) {
    while (self->running != NULL) {
        struct renewal *renewal = self->running;
        move_to(renewal, NULL);
        if (self->op.status == STATUS_OK) {
            renewal->ttl = self->leases[position_of(self, renewal->id)].ttl;
            renewal->revision = etcd_revision(self->op.ts);
            flush(renewal->client->stream);
        } else {
            const struct etcd_error error = etcd__lease_error(&self->op);
            end_stream(renewal->client->stream, &error);
        }
    }
    etcd_op_deinit(&self->op);
    self->count = 0;
    schedule(self);
}

// A retry admits no new leases. Those that were renewed or revoked drop out, so conflicts end.
static void on_commit(struct etcd_op *op) {
    if (op->status == STATUS_ABORTED_RETRY && etcd_now(op->etcd) < op->deadline_ns) {
        etcd_op_floor(op, on_floor);
    } else {
        end_batch(op->ctx);
    }
}

static void on_read(struct etcd_op *op) {
    struct etcd_leases *self = op->ctx;
    if (op->status != STATUS_OK) {
        end_batch(self);
        return;
    }
    const int64_t clock_ms = etcd__leases_take(op, self->leases, self->count);
    struct command_span reads[ETCD_LEASE_BATCH_MAX];
    uint8_t keys[ETCD_LEASE_BATCH_MAX][ETCD_LEASE_KEY_SIZE];
    struct etcd_lease_rows *rows = mem_alloc_array(self->count, sizeof(*rows));
    struct command_mutation *writes =
        mem_alloc_array(self->count, ETCD_LEASE_MUTATIONS_MAX * sizeof(*writes));
    struct command_commit commit = {.snapshot = op->ts, .reads = reads, .mutations = writes};
    for (uint32_t i = 0; i < self->count; i++) {
        const struct etcd_lease before = self->leases[i];
        const struct etcd_lease after = etcd_lease_renewed(before.id, before.ttl, clock_ms);
        if (before.ttl == 0 || before.deadline_ms >= after.deadline_ms) { continue; }
        reads[commit.read_count++] = (struct command_span){
            .start = etcd_lease_key(op->keyspace, ETCD_KEY_RENEWAL, before.id, keys[i])};
        commit.mutation_count += etcd_lease_change(op->keyspace, before, after, &rows[i],
                                                   writes + commit.mutation_count);
    }
    if (commit.mutation_count > 0) {
        op->floor = op->ts;
        etcd_op_commit(op, &commit, on_commit);
    } else {
        end_batch(self);
    }
    mem_free(writes);
    mem_free(rows);
}

static void on_floor(struct etcd_op *op) {
    struct etcd_leases *self = op->ctx;
    if (op->status == STATUS_OK) {
        etcd__leases_read(op, self->leases, self->count, on_read);
    } else {
        end_batch(self);
    }
}

static void begin_batch(void *ctx) {
    struct etcd_leases *self = ctx;
    ASSERT(self->count == 0);
    if (self->waiting == NULL) { return; }
    const uint32_t keyspace = self->waiting->client->stream->caller.keyspace;
    for (uint32_t i = 0; i < ETCD_LEASE_BATCH_MAX && self->waiting != NULL; i++) {
        if (self->waiting->client->stream->caller.keyspace != keyspace) { break; }
        const int64_t id = self->waiting->id;
        const uint32_t at = position_of(self, id);
        move_to(self->waiting, &self->running);
        if (at < self->count && self->leases[at].id == id) { continue; }
        memmove(&self->leases[at + 1], &self->leases[at],
                (self->count++ - at) * sizeof(self->leases[0]));
        self->leases[at].id = id;
    }
    // Overload must not stop renewals while the keeper continues.
    etcd__system_op_init(&self->op, self->etcd, keyspace, self);
    self->op.is_required = true;
    self->op.trusts_lease = false;  // a keep-alive may be answered from the read alone
    self->op.deadline_ns = etcd_now(self->etcd) + ETCD_ATTEMPT_NS;
    etcd_op_floor(&self->op, on_floor);
}

// --- Requests ---

static void on_open(struct etcd *etcd, struct etcd_stream *stream) {
    if (etcd->leases == NULL) {
        etcd->leases = mem_alloc(sizeof(*etcd->leases));
        etcd->leases->etcd = etcd;
        etcd->leases->timer = (struct timer){.fire = begin_batch, .ctx = etcd->leases};
    }
    struct client *client = mem_alloc(sizeof(*client));
    *client = (struct client){etcd, stream, .is_reading = true};
    stream->state = client;
}

static void on_request(struct etcd_stream *stream, const ProtobufCMessage *request) {
    struct client *client = stream->state;
    client->is_reading = false;
    client->is_half_closed = request == NULL;
    if (request != NULL) {
        struct renewal *renewal = mem_alloc(sizeof(*renewal));
        fair_pool_charge(&client->etcd->memory, stream->caller.owner, sizeof(*renewal));
        renewal->client = client;
        renewal->id = ((const Etcdpb__LeaseKeepAliveRequest *)request)->id;
        *(client->first == NULL ? &client->first : &client->last->later) = renewal;
        client->last = renewal;
        client->count++;
        move_to(renewal, &client->etcd->leases->waiting);
        schedule(client->etcd->leases);
    }
    flush(stream);
}

const struct etcd_stream_method etcd_lease_keep_alive = {on_open, on_request, flush, on_close};

void etcd__keep_alives_destroy(struct etcd *etcd) {
    struct etcd_leases *self = etcd->leases;
    if (self == NULL) { return; }
    ASSERT(self->waiting == NULL);
    ASSERT(self->running == NULL);
    if (self->count > 0) { etcd_op_deinit(&self->op); }
    timer_stop(etcd->config.timers, &self->timer);
    mem_free(self);
}
