// SPDX-License-Identifier: Apache-2.0
// shard_home.h - keyspace ids of homes, the regional copies of an active-active keyspace.
// Invariants: a key alone determines whether it is in a home, and in which, so that replicas apply
//             a commit alike whatever version of the catalog they have.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/shard/shard.h"
#include "dataplane/shard/shard_keyspace.h"

// An id is: u8 SHARD_HOME_TAG | 20 bits serial number | 4 bits home number.
enum {
    SHARD_HOME_TAG = 0x10,
    SHARD_HOME_SERIAL_MAX = (1 << 20) - 1,
    SHARD_HOME_NUMBERS = 16,  // over a keyspace's life; never reused
    SHARD_HOMES_MAX = 8,      // at one time
};

// `serial` comes from the counter that also numbers ordinary keyspaces.
static inline uint32_t shard_home_keyspace(uint32_t serial, uint32_t number) {
    return (uint32_t)SHARD_HOME_TAG << 24 | serial << 4 | number;
}

static inline bool shard_is_home(uint32_t keyspace) {
    return keyspace >> 24 == SHARD_HOME_TAG;
}

// Serial numbers order keyspaces by age; ids do not. For an ordinary keyspace, returns its id.
static inline uint32_t shard_keyspace_serial(uint32_t keyspace) {
    if (shard_is_strict(keyspace)) { return keyspace & SHARD_MODE_SERIAL_MAX; }
    return shard_is_home(keyspace) ? keyspace >> 4 & SHARD_HOME_SERIAL_MAX : keyspace;
}

static inline uint32_t shard_home_number(uint32_t keyspace) {
    return keyspace % SHARD_HOME_NUMBERS;
}

static inline bool shard_key_is_in_home(struct slice key) {
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE && key.data[0] == SHARD_HOME_TAG;
}

// A home stores its replication progress under the empty user key, which clients cannot name.
static inline bool shard_key_is_progress(struct slice key) {
    return key.size == SHARD_KEYSPACE_PREFIX_SIZE && key.data[0] == SHARD_HOME_TAG;
}

// The current homes of one active-active keyspace, in the order of their numbers.
struct shard_homes {
    uint32_t count;
    uint32_t keyspaces[SHARD_HOMES_MAX];
    // By home number: a bit for each removed home whose stock rights it has taken over. Its own bit
    // means the opposite: it was removed and restored, and its rights have gone to an heir.
    uint16_t inherited[SHARD_HOME_NUMBERS];
    uint16_t frozen;  // a bit for each home whose stock rights none of these can take
};

static inline bool shard_home_has_heir(const struct shard_homes *self, uint32_t number) {
    return (self->inherited[number] >> number & 1) != 0;
}
