// SPDX-License-Identifier: Apache-2.0
// A bound may be any bytes, so it is moved to the nearest key that the store can hold.
#include "api/etcd/core/etcd_layout.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_meta.h"

#include <endian.h>
#include <string.h>

int64_t etcd_revision(struct hlc_ts ts) {
    return (int64_t)max_u64((uint64_t)command_revision_of(ts), 1);
}

struct hlc_ts etcd_timestamp(int64_t revision) {
    ASSERT(revision >= 0);
    return command_revision_ts(revision);
}

struct hlc_ts etcd_snapshot(int64_t revision) {
    return (struct hlc_ts){revision > ETCD_FIRST_WRITE ? etcd_timestamp(revision + 1).v - 1 : 1};
}

struct slice etcd_number_encode(int64_t number, uint8_t out[ETCD_NUMBER_SIZE]) {
    const uint64_t big = htobe64((uint64_t)number);
    memcpy(out, &big, sizeof(big));
    return slice_make(out, sizeof(big));
}

int64_t etcd_number_decode(struct slice encoded) {
    uint64_t big = 0;
    if (encoded.size >= sizeof(big)) { memcpy(&big, encoded.data, sizeof(big)); }
    return (int64_t)be64toh(big);
}

static struct slice append(uint8_t *out, size_t size, struct slice more) {
    if (more.size > 0) { memcpy(out + size, more.data, more.size); }
    return slice_make(out, size + more.size);
}

static struct slice skip(struct slice key, size_t size) {
    return key.size > size ? slice_make(key.data + size, key.size - size) : SLICE_EMPTY;
}

bool etcd_key_is_visible(struct slice user_key) {
    return user_key.size > 0 && user_key.size <= SHARD_USER_KEY_SIZE_MAX &&
           !slice_has_prefix(user_key, COMMAND_RESERVED_PREFIX);
}

struct slice etcd_range_start(uint32_t keyspace, struct slice user_key, uint8_t *out) {
    if (slice_has_prefix(user_key, COMMAND_RESERVED_PREFIX)) {
        return shard_full_key(keyspace, COMMAND_RESERVED_PREFIX, out);
    }
    if (user_key.size <= SHARD_USER_KEY_SIZE_MAX) {
        return shard_full_key(keyspace, user_key, out);
    }
    // The next key that is short enough to exist. One of the first two bytes ends the loop.
    user_key.size = SHARD_USER_KEY_SIZE_MAX;
    while (user_key.data[user_key.size - 1] == UINT8_MAX) {
        user_key.size--;
    }
    const struct slice bound = shard_full_key(keyspace, user_key, out);
    out[bound.size - 1]++;
    return bound;
}

struct slice etcd_range_end(uint32_t keyspace, struct slice range_end, uint8_t *out) {
    const bool is_open = slice_equal(range_end, SLICE_LITERAL("\0"));
    return etcd_range_start(keyspace, is_open ? COMMAND_RESERVED_PREFIX : range_end, out);
}

struct slice etcd_reserved_key(uint32_t keyspace, uint8_t kind,
                               uint8_t out[ETCD_RESERVED_KEY_SIZE]) {
    return append(out, shard_full_key(keyspace, COMMAND_RESERVED_PREFIX, out).size,
                  slice_make(&kind, 1));
}

struct slice etcd_lease_key(uint32_t keyspace, uint8_t kind, int64_t lease,
                            uint8_t out[ETCD_LEASE_KEY_SIZE]) {
    (void)etcd_number_encode(lease, out + etcd_reserved_key(keyspace, kind, out).size);
    return slice_make(out, ETCD_LEASE_KEY_SIZE);
}

struct slice etcd_index_key(uint32_t keyspace, int64_t lease, struct slice user_key, uint8_t *out) {
    return append(out, etcd_lease_key(keyspace, ETCD_KEY_INDEX, lease, out).size, user_key);
}

struct slice etcd_index_end(uint32_t keyspace, int64_t lease, uint8_t out[ETCD_LEASE_KEY_SIZE]) {
    if (lease == -1) { return etcd_reserved_key(keyspace, ETCD_KEY_INDEX + 1, out); }
    return etcd_lease_key(keyspace, ETCD_KEY_INDEX, (int64_t)((uint64_t)lease + 1), out);
}

int64_t etcd_lease_of_key(struct slice key) {
    return etcd_number_decode(skip(key, ETCD_RESERVED_KEY_SIZE));
}

struct slice etcd_user_key_of_index(struct slice key) {
    return skip(key, ETCD_LEASE_KEY_SIZE);
}

// --- Leases
// The TTL and the deadline are separate rows, so that keep-alives do not conflict with puts.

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
