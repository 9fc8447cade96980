// SPDX-License-Identifier: Apache-2.0
// backup_history.h - the catalog of a cluster over time, as `backup follow` has seen it.
// Invariants: each file is a complete snapshot of one kind, so losing one does not affect others.
// Ownership:  the caller drops the snapshots that it gets, whatever the status.
// Thread:     one.
// See:        docs/internals/protocols/backup.md;
//             tests/cluster/backup/backup_catalog_test.py
#pragma once

#include "api/cli/backup/format/backup_manifest.h"

// Followed by the cluster id. No keyspace's name has a dot.
#define BACKUP_HISTORY_PREFIX "catalog."
// The kinds of snapshots.
#define BACKUP_HISTORY_NAMES  "names"   // see backup_names.h
#define BACKUP_HISTORY_ACCESS "access"  // settings, grants and tokens, as in a CLUSTER file

struct backup_history {
    struct backup_store *store;
    const char *cluster_id;
    const char *kind;
};

// The snapshots on either side of a timestamp. Each is NULL if it is missing or unreadable.
struct backup_snapshots {
    json_t *before;  // the last at or before it
    json_t *after;   // the first after it that is not stale then, or else the last
    struct err unreadable;
};
// Fails only if the store does.
NODISCARD enum status backup_history_read(const struct backup_history *self, uint64_t at,
                                          struct backup_snapshots *out, struct err *err);
void backup_snapshots_deinit(struct backup_snapshots *self);
// Returns whether the snapshot may lack a change before `at`: its "stale_since" is the last time at
// which its writer's node was in contact with the catalog.
bool backup_history_is_stale(const json_t *snapshot, uint64_t at);
// Visits every snapshot, in any order. Fails at the first that is unreadable.
NODISCARD enum status backup_history_visit(const struct backup_history *self,
                                           void (*visit)(void *ctx, const json_t *snapshot),
                                           void *ctx, struct err *err);
// Returns the entry of a keyspace in the "keyspaces" of a snapshot, or NULL.
const json_t *backup_history_entry(const json_t *keyspaces, uint32_t id);
// Adds or replaces a snapshot, an object with a "timestamp". May take the store's lock.
NODISCARD enum status backup_history_write(const struct backup_history *self,
                                           const json_t *snapshot, struct err *err);
// Removes the snapshots that no time from `until` on needs.
NODISCARD enum status backup_history_trim(const struct backup_history *self, uint64_t until,
                                          struct err *err);
