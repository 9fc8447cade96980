// SPDX-License-Identifier: Apache-2.0
// A put with a lease needs permission for the lease's other keys: otherwise their owner could no
// longer revoke it. Only the first keys are checked, so that filling a lease takes linear time.
#include "api/etcd/core/etcd_internal.h"

enum { CHECKED_KEYS = 8 };  // their values fit in one read

bool etcd__may_write_all(const struct etcd_caller *caller) {
    uint8_t start[ETCD_BOUND_EXTRA];
    uint8_t end[ETCD_BOUND_EXTRA + 1];
    return caller->permits == NULL ||
           caller->permits(caller->ctx, ETCD_WRITE_OPTIONAL,
                           etcd_range_start(caller->keyspace, SLICE_EMPTY, start),
                           etcd_range_end(caller->keyspace, SLICE_LITERAL("\0"), end));
}

static void on_foreign_keys(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    for (struct etcd_row row; etcd_op_next_row(op, &row);) {
        if (row.lease != run->step->request.put->lease) { continue; }
        (void)etcd__fail(run, &etcd_error_permission_denied);
        return;
    }
    run->checked_lease = run->step->request.put->lease;
    etcd__advance(run);
}

static void on_index(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    uint8_t space[CHECKED_KEYS][SHARD_KEY_SIZE_MAX];
    struct slice keys[CHECKED_KEYS];
    uint32_t count = 0;
    for (struct etcd_row row; count < CHECKED_KEYS && etcd_op_next_row(op, &row);) {
        const struct command_span span = {
            .start = shard_full_key(op->keyspace, etcd_user_key_of_index(row.key), space[count])};
        if (!etcd__permits(&run->call->caller, ETCD_WRITE_OPTIONAL, span)) {
            keys[count++] = span.start;
        }
    }
    if (count > 0) {
        etcd_op_read(op, run->snapshot, keys, count, on_foreign_keys);
    } else {
        run->checked_lease = run->step->request.put->lease;
        etcd__advance(run);
    }
}

void etcd__check_leases(struct etcd_run *run) {
    for (; run->step < run->end; run->step++) {
        const int64_t id = run->step->kind == ETCD_STEP_LEASE ? run->step->request.put->lease : 0;
        if (id == 0 || id == run->checked_lease) { continue; }
        if (etcd__may_write_all(&run->call->caller)) { break; }
        uint8_t start[ETCD_LEASE_KEY_SIZE];
        uint8_t end[ETCD_LEASE_KEY_SIZE];
        const struct command_scan scan = {
            .snapshot.at = run->snapshot,
            .start = etcd_lease_key(run->op.keyspace, ETCD_KEY_INDEX, id, start),
            .end = etcd_index_end(run->op.keyspace, id, end),
            .row_limit = CHECKED_KEYS,
            .keys_only = true};
        etcd_op_scan(&run->op, &scan, on_index);
        return;
    }
    etcd__enter(run, run->is_blind ? etcd__write : etcd__decide);
}
