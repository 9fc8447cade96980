// SPDX-License-Identifier: Apache-2.0
// Reads the reserved rows of leases.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"

void etcd__system_op_init(struct etcd_op *op, struct etcd *etcd, uint32_t keyspace, void *ctx) {
    const struct etcd_caller system = {keyspace, FAIR_OWNER_SYSTEM, .privileged = true};
    etcd_op_init(op, etcd, &system, ctx);
    op->trusts_lease = true;
}

struct etcd_error etcd__lease_error(const struct etcd_op *op) {
    return op->status == STATUS_SNAPSHOT_TOO_OLD ? etcd_error_timeout : etcd_op_error(op);
}

void etcd__leases_read(struct etcd_op *op, const struct etcd_lease *leases, uint32_t count,
                       etcd_op_fn done) {
    ASSERT(count <= ETCD_LEASE_BATCH_MAX);
    uint8_t space[COMMAND_READ_KEYS_MAX][ETCD_LEASE_KEY_SIZE];
    struct slice keys[COMMAND_READ_KEYS_MAX];
    keys[0] = etcd_reserved_key(op->keyspace, ETCD_KEY_CLOCK, space[0]);
    for (uint32_t i = 0; i < 2 * count; i++) {
        const uint8_t kind = i % 2 == 0 ? ETCD_KEY_LEASE : ETCD_KEY_RENEWAL;
        keys[1 + i] = etcd_lease_key(op->keyspace, kind, leases[i / 2].id, space[1 + i]);
    }
    etcd_op_read(op, op->ts, keys, 1 + 2 * count, done);
}

static int64_t next_number(struct etcd_op *op) {
    struct etcd_row row;
    return etcd_op_next_row(op, &row) && row.found ? etcd_number_decode(row.value) : 0;
}

int64_t etcd__leases_take(struct etcd_op *op, struct etcd_lease *leases, uint32_t count) {
    ASSERT(op->status == STATUS_OK);
    const int64_t clock_ms = next_number(op);
    for (uint32_t i = 0; i < count; i++) {
        leases[i].ttl = next_number(op);
        leases[i].deadline_ms = next_number(op);
    }
    return clock_ms;
}

void etcd__reserved_scan(struct etcd_op *op, uint8_t kind, struct slice from, uint32_t limit,
                         etcd_op_fn done) {
    uint8_t start[ETCD_RESERVED_KEY_SIZE];
    uint8_t end[ETCD_RESERVED_KEY_SIZE];
    const struct command_scan scan = {
        .snapshot.at = op->ts,
        .start = from.size > 0 ? from : etcd_reserved_key(op->keyspace, kind, start),
        .end = etcd_reserved_key(op->keyspace, (uint8_t)(kind + 1), end),
        .row_limit = limit,
        .keys_only = true};
    etcd_op_scan(op, &scan, done);
}
