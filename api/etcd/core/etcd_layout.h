// SPDX-License-Identifier: Apache-2.0
// etcd_layout.h - how revisions, ranges and leases map to the timestamps and keys of a keyspace.
// Invariants: this layout is on disk. Every value is a record, also under a reserved key.
// Ownership:  results are views into `out`. They are full keys; shard_user_key strips the keyspace.
// Thread:     pure.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"
#include "txn/command/command_meta.h"

enum {
    ETCD_KEY_SIZE_MAX = 4000,  // leaves room for the prefix of an index key
    ETCD_NUMBER_SIZE = 8,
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
    ETCD_KEY_COMPACTED = 'c',  // holds the compacted revision, as a number
    ETCD_KEY_RENEWAL = 'n',    // + lease: holds its deadline on the lease clock
    ETCD_KEY_QUEUE = 'q',      // + deadline + lease: empty
    ETCD_KEY_REPAIRED = 'r',   // holds the time of the last recovery whose leases were repaired
    ETCD_KEY_CLOCK = 't',      // holds the lease clock, in milliseconds
    ETCD_KEY_INDEX = 'x',      // + lease + key: empty; the key may have that lease
};

// Returns the revision of a commit, or the newest one that a snapshot can contain. At least 1.
int64_t etcd_revision(struct hlc_ts ts);
// Returns the timestamp of a revision, which is not negative. Saturates below HLC_MAX.
struct hlc_ts etcd_timestamp(int64_t revision);

// Numbers are big-endian, in keys and in values.
struct slice etcd_number_encode(int64_t number, uint8_t out[ETCD_NUMBER_SIZE]);
// Returns 0 if `encoded` is too short.
int64_t etcd_number_decode(struct slice encoded);

// Whether clients can see this key.
bool etcd_key_is_visible(struct slice user_key);
// `out` has SHARD_KEYSPACE_PREFIX_SIZE bytes more than the key.
struct slice etcd_full_key(uint32_t keyspace, struct slice user_key, uint8_t *out);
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
