// SPDX-License-Identifier: Apache-2.0
// backup_manifest.h - what one backup consists of, and the backups of a directory.
// Invariants: a backup exists once its MANIFEST does. Until then the same text lies in `progress`,
//             and names only objects that are durable.
// Ownership:  a manifest owns all that it points to.
// Thread:     one.
// See:        docs/BACKUP.md; tests/e2e/backup_test.py
#pragma once

#include "api/cli/cli.h"
#include "api/cli/digest.h"

#include <limits.h>

enum { BACKUP_ID_SIZE = 96, BACKUP_NAME_SIZE = 64, BACKUP_SHA256_TEXT_SIZE = 65 };

// One file of rows. Its name is its place in the list.
struct backup_object {
    uint64_t size;
    uint64_t rows;
    char sha256[BACKUP_SHA256_TEXT_SIZE];
};

struct backup_manifest {
    char path[PATH_MAX];  // of its folder
    bool finished;
    char id[BACKUP_ID_SIZE];
    char parent[BACKUP_ID_SIZE];  // empty = a full backup
    char keyspace[BACKUP_NAME_SIZE];
    uint32_t keyspace_id;
    uint64_t timestamp;
    uint64_t retention_ms;
    uint64_t ttl_ms;
    uint64_t pin;
    struct bytes **cuts;  // between the shards, ascending
    size_t cut_count;
    struct backup_object *objects;
    size_t object_count;
    struct bytes *last_key;  // of the last object; NULL without one
    struct digest state;   // of the keyspace at the timestamp, up to last_key until it is finished
    uint64_t ending_rows;  // those of `state` that have an end
    json_t *definition;    // an object with the topics and the policy; NULL = none was saved
};

void backup_manifest_deinit(struct backup_manifest *self);
// Writes `progress`, or the MANIFEST of a finished one.
NODISCARD enum status backup_manifest_write(const struct backup_manifest *self, struct err *err);
// Returns whether the keyspace had a ttl, or a row with an end.
bool backup_manifest_has_ends(const struct backup_manifest *self);
// Returns the bytes of its own objects.
uint64_t backup_manifest_size(const struct backup_manifest *self);
// Returns what the commands print of it.
json_t *backup_manifest_json(const struct backup_manifest *self);
void backup_object_path(const struct backup_manifest *self, size_t place, char out[PATH_MAX]);
// Sets STATUS_IO, with the path and the text of an errno.
enum status backup_io_error(const char *path, int error, struct err *err);

// The backups of a directory, finished or not, the oldest first.
struct backup_shelf {
    struct backup_manifest *items;
    size_t count;
    uint32_t unreadable;  // manifests that are left out
    struct err why;       // of the first of them
};
// Passes over folders with neither file. The caller ends the shelf, whatever the status.
NODISCARD enum status backup_shelf_read(const char *dir, struct backup_shelf *out, struct err *err);
void backup_shelf_deinit(struct backup_shelf *self);
// Finds a finished backup; NULL = none has this id.
const struct backup_manifest *backup_shelf_find(const struct backup_shelf *self, const char *id);
