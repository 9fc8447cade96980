// SPDX-License-Identifier: Apache-2.0
// The TTL and the deadline are separate rows, so that keep-alives do not conflict with puts.
#include "txn/etcd/etcd_lease_rows.h"

struct etcd_lease etcd_lease_renewed(int64_t id, int64_t ttl, int64_t stored_clock_ms) {
    // Unsigned, because a raw write can put any number into a row.
    const uint64_t deadline_ms =
        (uint64_t)stored_clock_ms + ETCD_LEASE_LEAD_MS + (uint64_t)ttl * 1000;
    return (struct etcd_lease){id, ttl, (int64_t)deadline_ms};
}

static struct command_mutation set_number(struct slice key, int64_t number, uint8_t *value) {
    if (number == 0) { return (struct command_mutation){COMMAND_DELETE, .key = key}; }
    return (struct command_mutation){COMMAND_PUT, key, .value = etcd_number_encode(number, value)};
}

static struct slice queue_key(uint32_t keyspace, struct etcd_lease lease, uint8_t *out) {
    const struct slice prefix = etcd_lease_key(keyspace, ETCD_KEY_QUEUE, lease.deadline_ms, out);
    return slice_make(out, prefix.size + etcd_number_encode(lease.id, out + prefix.size).size);
}

uint32_t etcd_lease_change(uint32_t keyspace, struct etcd_lease before, struct etcd_lease after,
                           struct etcd_lease_rows *rows, struct command_mutation *out) {
    uint32_t count = 0;
    if (after.ttl != before.ttl) {
        out[count++] = set_number(etcd_lease_key(keyspace, ETCD_KEY_LEASE, after.id, rows->keys[0]),
                                  after.ttl, rows->values[0]);
    }
    if (after.deadline_ms == before.deadline_ms) { return count; }
    out[count++] = set_number(etcd_lease_key(keyspace, ETCD_KEY_RENEWAL, after.id, rows->keys[1]),
                              after.deadline_ms, rows->values[1]);
    if (before.deadline_ms != 0) {
        out[count++] = (struct command_mutation){COMMAND_DELETE,
                                                 .key = queue_key(keyspace, before, rows->keys[2])};
    }
    if (after.deadline_ms != 0) {
        out[count++] = (struct command_mutation){COMMAND_PUT,
                                                 .key = queue_key(keyspace, after, rows->keys[3])};
    }
    return count;
}

struct etcd_lease etcd_lease_of_queue_key(struct slice key) {
    // It has the shape of an index key: a number, and then the rest.
    return (struct etcd_lease){.id = etcd_number_decode(etcd_user_key_of_index(key)),
                               .deadline_ms = etcd_lease_of_key(key)};
}
