// SPDX-License-Identifier: Apache-2.0
// command_meta.h - the values of record keyspaces, their revisions, and the reserved keys.
// Invariants: every value in a record keyspace has this metadata, and never expires.
//             Commit timestamps there convert to revisions and back without loss.
// Ownership:  values, and views into the caller's arrays.
// Thread:     pure.
// See:        docs/internals/protocols/strict-keyspaces.md
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_keyspace.h"

enum {
    COMMAND_RECORD_VALUE_SIZE_MAX = 3 << 19,
    COMMAND_META_SIZE_MAX = 40,  // encoded
    COMMAND_REVISION_SHIFT = 9,
    COMMAND_RESERVED_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 2,
};

#define COMMAND_RECORD_MERGE_TEXT                                                            \
    "this keyspace does not support counters, sets or registers; read and put the key in a " \
    "transaction, or use another keyspace"
#define COMMAND_RECORD_TTL_TEXT \
    "this keyspace does not support TTLs or locks; use a lease, or another keyspace"

static inline size_t command_value_size_max(struct slice key) {
    return shard_key_has_record(key) ? COMMAND_RECORD_VALUE_SIZE_MAX : SHARD_VALUE_SIZE_MAX;
}

// --- Records ---

// A put leaves the first two fields zero, and apply derives them. A raw put, for a restore or an
// import, sets both to positive numbers, which are stored unchanged.
struct command_meta {
    int64_t create_revision;
    int64_t version;  // 1 for a new key
    int64_t lease;    // opaque here; 0 = none
    // Only a raw put can set it, to keep the revision that the key had in its source. Otherwise it
    // is zero, and the mod revision is that of the commit.
    int64_t mod_revision;
};

static inline bool command_meta_is_zero(const struct command_meta *self) {
    return (self->create_revision | self->version | self->lease | self->mod_revision) == 0;
}

// Returns whether a put may carry it.
bool command_meta_is_valid(const struct command_meta *self);
struct slice command_meta_store(const struct command_meta *self,
                                uint8_t out[COMMAND_META_SIZE_MAX]);
// Fails the reader unless the result is valid.
struct command_meta command_meta_decode(struct codec_reader *r);
// Decodes the `meta` of a row from a read, a scan (even of keys only) or a change. Returns zeros if
// it is empty, as for an absent key, or corrupt.
struct command_meta command_meta_of(struct slice meta);
// Returns what a put at `commit` stores. `before` is zero if the key is absent.
struct command_meta command_meta_next(struct command_meta before, struct command_meta put,
                                      struct hlc_ts commit);

// --- Revisions ---

#define COMMAND_REVISION_EPOCH_US UINT64_C(1767225600000000)  // 2026-01-01T00:00:00Z

// Rounds down, so a read at the revision sees the same commits as one at `ts`. 0 before the epoch.
int64_t command_revision_of(struct hlc_ts ts);
// Returns the epoch for a revision below 1, and saturates below HLC_MAX.
struct hlc_ts command_revision_ts(int64_t revision);

// --- Reserved keys: those of a record keyspace from FF FF on ---

#define COMMAND_RESERVED_PREFIX SLICE_LITERAL("\xFF\xFF")  // of user keys

// These follow the prefix. api/etcd/core/etcd_layout.h describes them.
enum {
    COMMAND_RESERVED_COMPACTED = 'c',
    COMMAND_RESERVED_HISTORY = 'h',
    COMMAND_RESERVED_LEASE = 'm',
    COMMAND_RESERVED_RENEWAL = 'n',
};

// Takes a full key or bound.
static inline bool command_key_is_reserved(struct slice key) {
    return shard_key_has_record(key) && key.size >= COMMAND_RESERVED_SIZE &&
           key.data[SHARD_KEYSPACE_PREFIX_SIZE] == 0xFF &&
           key.data[SHARD_KEYSPACE_PREFIX_SIZE + 1] == 0xFF;
}

// Returns the byte after the prefix of a reserved key, or 0 for any other key.
static inline uint8_t command_reserved_kind(struct slice key) {
    const bool has_kind = command_key_is_reserved(key) && key.size > COMMAND_RESERVED_SIZE;
    return has_kind ? key.data[COMMAND_RESERVED_SIZE] : 0;
}

// Returns the first reserved key, which is the prefix of all others.
struct slice command_reserved_start(uint32_t keyspace, uint8_t out[COMMAND_RESERVED_SIZE]);
// Returns the end of a range (empty = unbounded), lowered to exclude any reserved keys.
struct slice command_visible_end(uint32_t keyspace, struct slice end,
                                 uint8_t out[COMMAND_RESERVED_SIZE]);
