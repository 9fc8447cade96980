// SPDX-License-Identifier: Apache-2.0
// catalog_removal.h - what leaves the catalog: deleted keyspaces, and the records of former
// nodes.
// Invariants: ids are never given twice, so an id that was given and
//             is not held has been removed; a keyspace is erased with all its shards at once, and
//             only while it is deleted.
// See:        docs/internals/protocols/recovery.md;
//             tests/unit/controlplane/catalog/catalog_removal_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

enum catalog_retire_step {
    CATALOG_RETIRE_DELETE,   // hides it
    CATALOG_RETIRE_RESTORE,  // shows it again
    CATALOG_RETIRE_AGE,      // notes how long it has been kept
    CATALOG_RETIRE_ERASE,    // removes it
    CATALOG_RETIRE_STEP_COUNT
};

// RETIRE_KEYSPACE. Its result is the catalog's version afterwards.
struct catalog_retire {
    enum catalog_retire_step step;
    uint32_t keyspace;
    // `version` guards the step: the keyspace's for DELETE, that of its deletion for the others.
    struct catalog_deletion deletion;
    char name[CATALOG_NAME_SIZE_MAX];  // for RESTORE
};
void catalog_retire_encode(struct codec_writer *w, const struct catalog_retire *self);
// NOT_FOUND, INVALID_ARGUMENT (name), ALREADY_EXISTS (name), FAILED_PRECONDITION (the cluster's
// version, or the keyspace has changed). OK for a step that has been taken already.
NODISCARD enum status catalog_retire_check(const struct catalog *catalog,
                                           const struct catalog_retire *self, struct err *err);

static inline bool catalog_keyspace_is_deleted(const struct catalog_keyspace *keyspace) {
    return keyspace->deletion.version != 0;
}
// Returns the keyspace that clients may use under this id; NULL for a deleted one too.
const struct catalog_keyspace *catalog_keyspace_shown(const struct catalog *self, uint32_t id);
// Returns whether the shard belongs to a deleted keyspace.
bool catalog_shard_is_deleted(const struct catalog *self, const struct shard_descriptor *shard);
bool catalog_keyspace_is_erased(const struct catalog *self, uint32_t id);
// Returns whether a full key lies in an erased keyspace.
bool catalog_key_is_erased(const struct catalog *self, struct slice key);
// The erased ids between two neighboring keyspaces, as half-open ranges that may be empty.
enum { CATALOG_GAP_RANGES = 4 };
struct catalog_gap {
    uint32_t low[CATALOG_GAP_RANGES];
    uint32_t high[CATALOG_GAP_RANGES];
};
// `position` is that of the later keyspace, or the keyspace count.
struct catalog_gap catalog_erased_before(const struct catalog *self, uint32_t position);
// Returns the serial number that the next keyspace gets.
uint32_t catalog_keyspace_next(const struct catalog *self);

enum { CATALOG_ERASED_SHARDS_MAX = 2 * CATALOG_SHARDS_MAX };
// Returns the version of the latest removal; 0 = there was none.
uint64_t catalog_removal_version(const struct catalog *self);
// Returns the shards that were erased last, the oldest first; id 0 behind the last.
struct shard_id catalog_erased_shard_at(const struct catalog *self, uint32_t position);

// Returns whether the node was decommissioned and has given its place to another.
bool catalog_node_is_removed(const struct catalog *self, struct node_id id);
// Returns whether the node is removed or fenced: what it sends counts for nothing.
bool catalog_node_is_gone(const struct catalog *self, struct node_id id);
// Returns the id that the next node gets.
uint32_t catalog_node_next(const struct catalog *self);

// --- Deleted topics
// The id that a resent commit uses for a topic that may have been deleted.
// Invariants: no topic ever has a placeholder id, and even a stale catalog considers it deleted.
// Ownership:  the keyspace is borrowed.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/cluster/streams/queue_test.py

// Prefers the first vacated slot. Returns 0 if the keyspace has never deleted a topic.
uint32_t catalog_topic_placeholder(const struct catalog_keyspace *keyspace);
