// SPDX-License-Identifier: Apache-2.0
// etcd_layout.h - how revisions, ranges and leases map to the timestamps and keys of a keyspace.
// Invariants: this layout is on disk. Every value is a record, also under a reserved key.
// Ownership:  results are views into `out`. They are full keys; shard_user_key strips the keyspace.
// Thread:     pure.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"
#include "txn/command/command.h"
#include "txn/command/command_meta.h"

enum {
    ETCD_KEY_SIZE_MAX = 4000,  // leaves room for the prefix of an index key
    ETCD_NUMBER_SIZE = 8,
    ETCD_FIRST_WRITE = 2,  // its revision in etcd; no commit has one this low
    ETCD_RESERVED_KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 3,
    ETCD_LEASE_KEY_SIZE = ETCD_RESERVED_KEY_SIZE + ETCD_NUMBER_SIZE,
    ETCD_BOUND_EXTRA = SHARD_KEYSPACE_PREFIX_SIZE + 2,
};

// The name of a keyspace during an import, as a format for its real name.
#define ETCD_IMPORT_NAME_FORMAT "restoring-%.40s-etcdcopy"

// The byte that follows \xff\xff. The keys of a kind end where those of `kind + 1` would begin.
enum {
    // + lease: holds its TTL in seconds, as a number
    ETCD_KEY_LEASE = COMMAND_RESERVED_LEASE,
    // + lease: holds its deadline on the lease clock
    ETCD_KEY_RENEWAL = COMMAND_RESERVED_RENEWAL,
    // holds the compacted revision, as a number
    ETCD_KEY_COMPACTED = COMMAND_RESERVED_COMPACTED,
    // holds the last measured size, negated unless it was mostly history
    ETCD_KEY_HISTORY = COMMAND_RESERVED_HISTORY,
    ETCD_KEY_QUEUE = 'q',     // + deadline + lease: empty
    ETCD_KEY_REPAIRED = 'r',  // holds the time of the last recovery whose leases were repaired
    ETCD_KEY_CLOCK = 't',     // holds the lease clock, in milliseconds
    ETCD_KEY_INDEX = 'x',     // + lease + key: empty; the key may have that lease
};

// Returns the revision of a commit, or the newest one that a snapshot can contain. At least 1.
int64_t etcd_revision(struct hlc_ts ts);
// Returns the timestamp of a revision, which is not negative. Saturates below HLC_MAX.
struct hlc_ts etcd_timestamp(int64_t revision);
// Returns the last timestamp of a revision. Up to ETCD_FIRST_WRITE it is 1, which shards accept as
// the beginning of the keyspace, unlike other timestamps before its creation.
struct hlc_ts etcd_snapshot(int64_t revision);

// Numbers are big-endian, in keys and in values.
struct slice etcd_number_encode(int64_t number, uint8_t out[ETCD_NUMBER_SIZE]);
// Returns 0 if `encoded` is too short.
int64_t etcd_number_decode(struct slice encoded);

// Whether clients can see this key.
bool etcd_key_is_visible(struct slice user_key);
// Returns a bound that the store accepts and that orders visible keys as `user_key` does. `out` has
// ETCD_BOUND_EXTRA bytes more than the key, or SHARD_KEY_SIZE_MAX.
struct slice etcd_range_start(uint32_t keyspace, struct slice user_key, uint8_t *out);
// The same for a range_end, where "\0" means no limit. The range is empty unless start < end.
struct slice etcd_range_end(uint32_t keyspace, struct slice range_end, uint8_t *out);

struct slice etcd_reserved_key(uint32_t keyspace, uint8_t kind,
                               uint8_t out[ETCD_RESERVED_KEY_SIZE]);
// With ETCD_KEY_INDEX, returns the prefix of the lease's index keys.
struct slice etcd_lease_key(uint32_t keyspace, uint8_t kind, int64_t lease,
                            uint8_t out[ETCD_LEASE_KEY_SIZE]);
// `out` has ETCD_LEASE_KEY_SIZE bytes more than the key.
struct slice etcd_index_key(uint32_t keyspace, int64_t lease, struct slice user_key, uint8_t *out);
// Returns the bound after the lease's index keys.
struct slice etcd_index_end(uint32_t keyspace, int64_t lease, uint8_t out[ETCD_LEASE_KEY_SIZE]);
// These take a lease key or an index key apart. They return 0 or nothing if it is too short.
int64_t etcd_lease_of_key(struct slice key);
struct slice etcd_user_key_of_index(struct slice key);

// --- The reserved rows of a lease.
// Invariants: this layout is on disk. A lease has one row in the queue, at its deadline.
// Ownership:  mutations point into the caller's etcd_lease_rows.

#define ETCD_LEASE_TTL_MAX INT64_C(9000000000)

enum {
    ETCD_LEASE_TTL_MIN = 2,
    // How far a keeper's clock may lead the stored one. All releases must agree on it.
    ETCD_LEASE_LEAD_MS = 1250,
    ETCD_LEASE_SEALED = 1,  // the deadline of a lease whose keys are being deleted
    ETCD_LEASE_MUTATIONS_MAX = 4,
    ETCD_QUEUE_KEY_SIZE = ETCD_LEASE_KEY_SIZE + ETCD_NUMBER_SIZE,
};

struct etcd_lease {
    int64_t id;
    int64_t ttl;          // in seconds; 0 if it is sealed or absent
    int64_t deadline_ms;  // on the lease clock; 0 if it is absent
};

struct etcd_lease_rows {
    uint8_t keys[ETCD_LEASE_MUTATIONS_MAX][ETCD_QUEUE_KEY_SIZE];
    uint8_t values[2][ETCD_NUMBER_SIZE];
};

// Returns a lease with its full TTL left. The stored clock of a new keyspace is 0.
struct etcd_lease etcd_lease_renewed(int64_t id, int64_t ttl, int64_t stored_clock_ms);
// Writes the mutations that turn one state of a lease into another, and returns their number.
uint32_t etcd_lease_change(uint32_t keyspace, struct etcd_lease before, struct etcd_lease after,
                           struct etcd_lease_rows *rows, struct command_mutation *out);
// Returns the id and the deadline in a key of the queue.
struct etcd_lease etcd_lease_of_queue_key(struct slice key);
