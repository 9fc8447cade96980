// SPDX-License-Identifier: Apache-2.0
// shard_mode.h - the ids of strict keyspaces and record keyspaces.
// Invariants: a key alone tells the mode of its keyspace, so gateways and replicas agree on it
//             whatever version of the catalog they have. A record keyspace is also strict.
// Ownership:  values.
// Thread:     pure.
// See:        dataplane/shard/shard_home.h
#pragma once

#include "dataplane/shard/shard.h"

// Such an id is: u8 tag | 24 bits serial number.
enum {
    SHARD_STRICT_TAG = 0x12,
    SHARD_RECORD_TAG = 0x13,  // all values are records, and no two commits share a timestamp
    SHARD_MODE_SERIAL_MAX = (1 << 24) - 1,
};

// `tag` is 0 for an ordinary keyspace.
static inline uint32_t shard_mode_keyspace(uint32_t tag, uint32_t serial) {
    return tag << 24 | serial;
}

static inline bool shard_is_strict(uint32_t keyspace) {
    return keyspace >> 25 == SHARD_STRICT_TAG >> 1;
}

// Returns the id of the restore that this staging keyspace belongs to. It grows with each restore.
static inline uint32_t shard_restore_id(uint32_t staging) {
    return shard_is_strict(staging) ? staging & SHARD_MODE_SERIAL_MAX : staging;
}

static inline bool shard_has_records(uint32_t keyspace) {
    return keyspace >> 24 == SHARD_RECORD_TAG;
}

static inline bool shard_key_is_strict(struct slice key) {
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE && key.data[0] >> 1 == SHARD_STRICT_TAG >> 1;
}

static inline bool shard_key_has_record(struct slice key) {
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE && key.data[0] == SHARD_RECORD_TAG;
}
