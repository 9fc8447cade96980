// SPDX-License-Identifier: Apache-2.0
// Compact only raises the stored revision below which reads and watches are refused. Garbage
// collection frees the space later: see etcd_history.c.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"

struct compaction {
    struct etcd_call *call;
    struct etcd_op op;
    struct txn_id txn;
    int64_t revision;
};

static void on_floor(struct etcd_op *op);

static void finish(struct compaction *self, ProtobufCMessage *response,
                   const struct etcd_error *error) {
    self->call->done(self->call, response, error);
    etcd_op_deinit(&self->op);
    mem_free(self);
}

static bool check(struct etcd_op *op) {
    if (op->status == STATUS_OK) { return true; }
    const struct etcd_error error = etcd_op_error(op);
    finish(op->ctx, NULL, &error);
    return false;
}

static void on_committed(struct etcd_op *op) {
    if (op->status == STATUS_ABORTED_RETRY) {
        etcd_op_floor(op, on_floor);
    } else if (check(op)) {
        Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
        Etcdpb__HeaderResponse response = ETCDPB__HEADER_RESPONSE__INIT;
        header.revision = etcd_revision(op->ts);
        response.header = &header;
        finish(op->ctx, &response.base, NULL);
    }
}

static void on_read(struct etcd_op *op) {
    struct compaction *self = op->ctx;
    if (!check(op)) { return; }
    if (self->revision <= etcd_op_compacted(op, self->revision)) {
        finish(self, NULL, &etcd_error_compacted);
        return;
    }
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    uint8_t value[ETCD_NUMBER_SIZE];
    const struct command_span read = {.start =
                                          etcd_reserved_key(op->keyspace, ETCD_KEY_COMPACTED, key)};
    const struct command_mutation put = {
        .kind = COMMAND_PUT, .key = read.start, .value = etcd_number_encode(self->revision, value)};
    struct command_commit commit = {.txn = self->txn,
                                    .snapshot = op->floor,
                                    .read_count = 1,
                                    .reads = &read,
                                    .mutation_count = 1,
                                    .mutations = &put};
    etcd_op_commit(op, &commit, on_committed);
}

static void on_floor(struct etcd_op *op) {
    struct compaction *self = op->ctx;
    if (!check(op)) { return; }
    op->floor = op->ts;
    if (self->revision > etcd_revision(op->floor)) {
        finish(self, NULL, &etcd_error_future_revision);
    } else {
        etcd_op_read_compacted(op, op->floor, on_read);
    }
}

static void cancel(struct etcd_call *call) {
    finish(call->state, NULL, &etcd_error_canceled);
}

void etcd_kv_compact(struct etcd *self, struct etcd_call *call) {
    uint8_t start[ETCD_BOUND_EXTRA];
    uint8_t end[ETCD_BOUND_EXTRA + 1];
    const struct command_span all = {
        etcd_range_start(call->caller.keyspace, SLICE_EMPTY, start),
        etcd_range_end(call->caller.keyspace, SLICE_LITERAL("\0"), end)};
    if (!etcd__permits(&call->caller, ETCD_WRITE, all)) {
        call->done(call, NULL, &etcd_error_permission_denied);
        return;
    }
    struct compaction *compaction = mem_alloc(sizeof(*compaction));
    compaction->call = call;
    compaction->txn = etcd_txn_id(self);
    compaction->revision = ((const Etcdpb__CompactionRequest *)call->request)->revision;
    call->state = compaction;
    call->cancel = cancel;
    etcd_op_init(&compaction->op, self, &call->caller, compaction);
    compaction->op.deadline_ns = call->deadline_ns;
    etcd_op_floor(&compaction->op, on_floor);
}
