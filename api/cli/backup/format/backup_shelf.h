// SPDX-License-Identifier: Apache-2.0
// backup_shelf.h - all backups of a store, finished or not, the oldest first.
// Invariants: a backup that exists throughout a read is listed, or counted as unreadable.
// Ownership:  a shelf owns its store and its manifests. The caller ends it, whatever the status.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_store_test.py
#pragma once

#include "api/cli/backup/format/backup_manifest.h"

struct backup_shelf {
    struct backup_store *store;
    struct backup_manifest *items;
    size_t count;
    json_t *others;       // an array of the folders that have no manifest
    uint32_t unreadable;  // manifests that are left out
    struct err why;       // of one of them; FAILED_PRECONDITION if the key does not fit some
    // No unreadable backup is later than this timestamp. UINT64_MAX if that is not known.
    uint64_t unreadable_until;
    bool inside_backup;  // the location is the folder of one backup
    // Borrowed, and set by the caller: an object whose keys are folders that a reload reads only
    // as parents of others. NULL = none.
    const json_t *skipped;
};

// Opens the store as backup_store_open does, and reads its manifests.
NODISCARD enum status backup_shelf_open(const struct args *args, const char *location, bool create,
                                        struct backup_shelf *out, struct err *err);
// Reads the manifests again, which invalidates pointers to them.
NODISCARD enum status backup_shelf_reload(struct backup_shelf *self, struct err *err);
void backup_shelf_deinit(struct backup_shelf *self);
// Finds a finished backup; NULL = none has this id.
const struct backup_manifest *backup_shelf_find(const struct backup_shelf *self, const char *id);
// Returns the newest finished backup of a keyspace at or before a timestamp, or NULL.
const struct backup_manifest *backup_shelf_newest(const struct backup_shelf *self,
                                                  const char *cluster_id, uint32_t keyspace_id,
                                                  uint64_t at);
// Returns a timestamp that the backup in this folder is not later than, judging by its name and by
// why it cannot be read. UINT64_MAX if that is not known.
uint64_t backup_folder_time(const char *folder, enum status why);
