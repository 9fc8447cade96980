// SPDX-License-Identifier: Apache-2.0
// backup_manifest.h - what one backup consists of.
// Invariants: a backup exists once its MANIFEST does. Until then the same text lies in `progress`,
//             and names only objects that are durable.
// Ownership:  a manifest owns all that it points to, except its store.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files"; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/store/backup_store.h"
#include "api/cli/formats/digest.h"

#include <limits.h>

#define BACKUP_CLUSTER_FILE  "CLUSTER"
#define BACKUP_MANIFEST_FILE "MANIFEST"
#define BACKUP_PROGRESS_FILE "progress"

enum {
    BACKUP_ID_SIZE = 96,
    BACKUP_NAME_SIZE = 64,
    BACKUP_SHA256_TEXT_SIZE = 65,
    BACKUP_CLUSTER_ID_SIZE = 33,
};

// One file of rows. Its name is its place in the list, and its salt.
struct backup_object {
    uint64_t size;
    uint64_t rows;
    char sha256[BACKUP_SHA256_TEXT_SIZE];
    char salt[BACKUP_SALT_TEXT_SIZE];  // empty before format 3
    bool of_records;
};

// A backup's effects and outcomes (backup_records.h), in objects of their own.
struct backup_records {
    bool saved;
    bool inexact;             // no pin has kept them as they were at the timestamp
    uint64_t outcomes_after;  // the parent supplies the outcomes up to here; 0 = none
    struct backup_object *objects;
    size_t object_count;
    struct digest state;
};

struct backup_manifest {
    struct backup_store *store;
    char folder[NAME_MAX + 1];
    bool finished;
    bool salted;  // format 3
    bool compressed;
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];  // in hexadecimal; empty = not recorded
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
    json_t *definition;    // see backup_definition.h; NULL = none was saved
    struct backup_records records;
    uint64_t recovered_at;  // not stored: backup_describe finds the latest unsafe recovery
    uint64_t map_version;   // not stored: of the catalog, at backup_describe
    uint64_t pinned_at;     // not stored: the cluster's time at the last backup_pin
    bool pin_effects;       // not stored: backup_pin also keeps what the records need
    bool of_records;        // not stored: this is the view below
};

// Returns a view whose rows are the backup's records. It borrows their objects.
struct backup_manifest backup_manifest_records(const struct backup_manifest *self);
void backup_id_make(const char *name, uint64_t timestamp, uint64_t pin, char out[BACKUP_ID_SIZE]);
void backup_manifest_deinit(struct backup_manifest *self);
// Writes `progress`, or the MANIFEST of a finished one.
NODISCARD enum status backup_manifest_write(const struct backup_manifest *self, struct err *err);
// Reads one of the two, given `store` and `folder`. NOT_FOUND: the folder has neither.
// FAILED_PRECONDITION: the store's key, or its lack of one, does not fit.
NODISCARD enum status backup_manifest_read(struct backup_manifest *self, struct err *err);
// The same without I/O. Decoding also needs `finished`, and changes nothing if it fails.
void backup_manifest_encode(const struct backup_manifest *self, struct buf *out);
NODISCARD enum status backup_manifest_decode(struct backup_manifest *self, struct slice text,
                                             struct err *err);
// Returns the age of its timestamp by this machine's clock; 0 if it is in the future.
uint64_t backup_manifest_age_us(const struct backup_manifest *self);
// Returns whether the keyspace had a ttl, or a row with an end.
bool backup_manifest_has_ends(const struct backup_manifest *self);
// Returns the bytes of its own objects.
uint64_t backup_manifest_size(const struct backup_manifest *self);
// Returns what the commands print of it.
json_t *backup_manifest_json(const struct backup_manifest *self);
const char *backup_object_name(const struct backup_object *object, size_t place,
                               char out[BACKUP_NAME_SIZE]);
