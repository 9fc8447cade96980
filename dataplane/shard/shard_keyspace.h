// SPDX-License-Identifier: Apache-2.0
// shard_keyspace.h - the kinds of keyspaces, and their options.
// Ownership:  values.
// See:        dataplane/shard/shard_home.h; docs/how-to/quotas.md;
//             api/tools/backup/staging/backup_staging.c; api/etcd/core/etcd_layout.h
#pragma once

#include "dataplane/shard/shard.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

// --- Modes ---
// The ids of strict keyspaces and record keyspaces.
// Invariants: a key alone determines the mode of its keyspace, so gateways and replicas agree on it
//             whatever version of the catalog they have. A record keyspace is also strict.
// Thread:     pure.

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

static inline bool shard_descriptor_is_first(const struct shard_descriptor *shard) {
    return bytes_slice(shard->start).size == SHARD_KEYSPACE_PREFIX_SIZE;
}

static inline bool shard_descriptor_is_whole_keyspace(const struct shard_descriptor *shard) {
    return shard_descriptor_is_first(shard) &&
           bytes_slice(shard->end).size <= SHARD_KEYSPACE_PREFIX_SIZE;
}

// --- Options ---
// The provenance setting and the limits of a keyspace.
// Invariants: homes have the same values, and each has the limits to itself. Nodes learn of changes
//             at different times, so apply never reads them.
// Thread:     any.

#define SHARD_LIMIT_MAX (UINT64_C(1) << 53)  // exact in JSON

// A limit of 0 means none.
struct shard_options {
    bool provenance;
    uint64_t max_size;       // bytes in one replica of every shard
    uint64_t max_ops;        // keys per second and node
    uint64_t max_bandwidth;  // bytes per second and node
    bool manual_compaction;  // a record keyspace keeps its history until it is compacted
};

static inline bool shard_has_options(const struct shard_options *self) {
    return self->provenance || self->manual_compaction ||
           (self->max_size | self->max_ops | self->max_bandwidth) != 0;
}

// Returns NULL below 80% of the quota.
static inline const char *shard_quota_warning(uint64_t used, uint64_t max_size) {
    if (used > max_size) { return "writes are refused; delete data or raise --max-size"; }
    return used >= max_size / 5 * 4 ? "nearly full; delete data or raise --max-size" : NULL;
}

// --- Staging keyspaces ---
// Recognizes the keyspace that a restore or an etcd import is still filling.
// Invariants: it matches the names that every release generates, and no others.
// Thread:     pure.

// The name is restoring-TARGET-SUFFIX, followed by @REGION for a home.
static inline bool shard_is_staging(const char *keyspace) {
    static const char prefix[] = "restoring-";
    enum { SUFFIX_SIZE = 8 };
    const size_t size = strcspn(keyspace, "@");
    if (size <= sizeof(prefix) + SUFFIX_SIZE || strncmp(keyspace, prefix, strlen(prefix)) != 0) {
        return false;
    }
    const char *suffix = keyspace + size - SUFFIX_SIZE;
    return suffix[-1] == '-' && (strspn(suffix, "0123456789abcdef") == SUFFIX_SIZE ||
                                 strncmp(suffix, "etcdcopy", SUFFIX_SIZE) == 0);
}
