// SPDX-License-Identifier: Apache-2.0
// backup_format.h - reads and writes the files of backups and of their logs.
// See:        docs/internals/protocols/backup.md "Files"; tests/cluster/backup/backup_test.py;
//             docs/how-to/backup.md; tests/cluster/backup/backup_store_test.py;
//             tests/cluster/backup/backup_follow_test.py; docs/internals/protocols/backup.md
#pragma once

#include "api/client/lightcone.h"
#include "api/toolkit/formats/digest.h"
#include "api/toolkit/store/store_rows.h"
#include "dataplane/codec/codec.h"

#include <openssl/evp.h>

#include <limits.h>

// --- The JSON files of backups: their fields, checksum and encryption.
// Invariants: a field that is missing, or has another type, reads as 0 or empty.
// Ownership:  the caller owns returned values and bytes; a returned text is a view.
// See:        tests/unit/api/toolkit/backup_format_test.c

// A backup gets the lowest format that can hold it, since older releases refuse newer formats.
enum { BACKUP_FORMAT_PLAIN = 1, BACKUP_FORMAT_ENDS = 2, BACKUP_FORMAT_SALTED = 3 };
enum { BACKUP_JSON_SIZE_MAX = 256 << 20 };

json_t *backup_json_from_number(uint64_t v);
json_t *backup_json_from_bytes(struct slice bytes);
uint64_t backup_json_number(const json_t *object, const char *name);
struct bytes *backup_json_bytes(const json_t *string);
const char *backup_json_text(const json_t *object, const char *name);
void backup_json_salt(const json_t *object, char out[STORE_SALT_TEXT_SIZE]);

// Replaces `out` with the contents of a file, and drops the object. An encrypted file decodes only
// under the same `context`.
void backup_json_encode(const struct store_key *key, const char *context, json_t *object,
                        struct buf *out);
// The caller drops *out, whatever the status. CORRUPT, NOT_SUPPORTED. FAILED_PRECONDITION: the key,
// or the lack of one, does not fit.
NODISCARD enum status backup_json_decode(const struct store_key *key, const char *context,
                                         struct slice text, json_t **out, struct err *err);

// --- What one backup consists of.
// Invariants: a backup exists once its MANIFEST does. Until then the same text is in `progress`,
//             and names only objects that are durable.
// Ownership:  a manifest owns all that it points to, except its store.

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
    char salt[STORE_SALT_TEXT_SIZE];  // empty before format 3
    bool of_records;
};

// A backup's effects and outcomes (backup_live.h), in objects of their own.
struct backup_records {
    bool saved;
    bool inexact;             // no pin has kept them as they were at the timestamp
    uint64_t outcomes_after;  // the parent supplies the outcomes up to here; 0 = none
    struct backup_object *objects;
    size_t object_count;
    struct digest state;
};

struct backup_manifest {
    struct store *store;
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
    json_t *definition;    // see backup_definition.c; NULL = none was saved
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

// --- The folder of one backup: locked, checked and removed.
// Invariants: a folder is marked before its removal, and loses the mark last. A backup loses its
//             manifest before its rows. No new backup builds on a marked one.
// Ownership:  the store holds the lock.

// Prepares an unfinished backup for writing or removal, and deletes half-written files.
// FAILED_PRECONDITION: another process is writing it, or has finished it.
NODISCARD enum status backup_folder_lock(const struct backup_manifest *backup, struct err *err);
// CORRUPT: an object of the manifest is missing.
NODISCARD enum status backup_folder_check(const struct backup_manifest *backup, struct err *err);
// Also reads a byte of its first and last rows, since a bucket may archive large objects while it
// still lists them and serves the manifest.
NODISCARD enum status backup_folder_probe(const struct backup_manifest *backup, struct err *err);

// Record and report whether `backup follow --keep` has read the backup back.
NODISCARD enum status backup_folder_set_verified(const struct backup_manifest *backup,
                                                 struct err *err);
NODISCARD enum status backup_folder_is_verified(const struct backup_manifest *backup, bool *out,
                                                struct err *err);

NODISCARD enum status backup_folder_mark(struct store *store, const char *folder, struct err *err);
// Returns whether a finished backup still exists, and is not marked.
NODISCARD enum status backup_folder_stays(const struct backup_manifest *backup, bool *out,
                                          struct err *err);
// Removes a folder if it is marked. Files of other names stay, and the folder with them.
NODISCARD enum status backup_folder_sweep(struct store *store, const char *folder, struct err *err);
// Marks and sweeps.
NODISCARD enum status backup_folder_remove(const struct backup_manifest *backup, struct err *err);
// Removes an unfinished backup, unless a process may be writing it.
NODISCARD enum status backup_folder_clean(struct cli *cli, const struct backup_manifest *backup,
                                          struct err *err);

// --- All backups of a store, finished or not, the oldest first.
// Invariants: a backup that exists throughout a read is listed, or counted as unreadable.
// Ownership:  an inventory owns its store and its manifests. The caller deinitializes it, whatever
//             the status.

struct backup_inventory {
    struct store *store;
    struct backup_manifest *items;
    size_t count;
    json_t *others;              // an array of the folders that have no manifest
    uint32_t unreadable;         // manifests that are left out
    json_t *unreadable_folders;  // an array of their folders
    struct err why;              // of one of them; FAILED_PRECONDITION if the key does not fit some
    // No unreadable backup is later than this timestamp. UINT64_MAX if that is not known.
    uint64_t unreadable_until;
    bool inside_backup;  // the location is the folder of one backup
    // Borrowed, and set by the caller: an object whose keys are folders that a reload reads only
    // as parents of others. NULL = none.
    const json_t *skipped;
};

// Opens the store as store_open does, and reads its manifests.
NODISCARD enum status backup_inventory_open(const struct args *args, const char *location,
                                            bool create, struct backup_inventory *out,
                                            struct err *err);
// Reads the manifests again, which invalidates pointers to them.
NODISCARD enum status backup_inventory_reload(struct backup_inventory *self, struct err *err);
void backup_inventory_deinit(struct backup_inventory *self);
// Finds a finished backup; NULL = none has this id.
const struct backup_manifest *backup_inventory_find(const struct backup_inventory *self,
                                                    const char *id);
// Returns the newest finished backup of a keyspace at or before a timestamp, or NULL.
const struct backup_manifest *backup_inventory_newest(const struct backup_inventory *self,
                                                      const char *cluster_id, uint32_t keyspace_id,
                                                      uint64_t at);
// Returns a timestamp that the backup in this folder is not later than, based on its name and by
// why it cannot be read. UINT64_MAX if that is not known.
uint64_t backup_folder_time(const char *folder, enum status why);

// --- The rows of a backup: written into objects, and read back through its parents.
// Invariants: rows come in key order; no row is shown before the checksum of its block has held; a
//             source ends only when all that it read has matched its manifests.
// Ownership:  a row is a view until the next call. Writers and sources borrow their manifests.

enum { BACKUP_CHAIN_MAX = 256 };

// Adds key, type, value and end. Versions are left out: a restore gives rows new ones.
// Ignores a row that is gone.
void backup_row_digest(struct digest *digest, const struct store_row *row);
bool backup_digests_equal(const struct digest *a, const struct digest *b);

// Opens the state that a backup and its parents hold. NOT_FOUND: a parent is missing.
NODISCARD enum status backup_source_open(const struct backup_inventory *inventory,
                                         const struct backup_manifest *backup,
                                         struct store_source **out, struct err *err);
// Reads all rows for their digest, and closes the source.
NODISCARD enum status backup_source_drain(struct cli *cli, struct store_source *source,
                                          struct digest *out, struct err *err);
// Returns the last full backup of the keyspace up to this one of the inventory, or else this one.
const struct backup_manifest *backup_inventory_last_full(const struct backup_inventory *self,
                                                         const struct backup_manifest *backup);
// Returns how many backups that reads, up to one more than BACKUP_CHAIN_MAX; 0 = one is missing.
uint32_t backup_chain_length(const struct backup_inventory *inventory,
                             const struct backup_manifest *backup);

struct backup_writer;
// Goes on behind the objects that the manifest has.
struct backup_writer *backup_writer_create(struct backup_manifest *manifest, uint64_t object_size);
// The manifest's `state` covers all up to this row: a full object is recorded with it.
NODISCARD enum status backup_writer_add(struct backup_writer *self, const struct store_row *row,
                                        struct err *err);
// Writes the last object and the MANIFEST. A view of records gets only its objects written.
NODISCARD enum status backup_writer_finish(struct backup_writer *self, struct err *err);
// Drops an object that is not full.
void backup_writer_destroy(struct backup_writer *self);

// --- One object, for its writer and its reader. store_rows.h has its layout.

// Prepares to encode or decode the object at this place in the manifest's list.
void backup_object_codec(const struct backup_manifest *backup, size_t place, const char *salt,
                         struct store_codec *out);

// The SHA-256 of an object. All zero at first.
struct backup_sum {
    EVP_MD_CTX *context;
};
void backup_sum_add(struct backup_sum *self, struct slice bytes);
// Starts over afterwards.
void backup_sum_end(struct backup_sum *self, char out[BACKUP_SHA256_TEXT_SIZE]);
void backup_sum_deinit(struct backup_sum *self);

// --- The segments that `backup follow` has written for one keyspace of one cluster.
// Invariants: a segment has every change in (from, to]. Segments may overlap, and continue any
//             backup of their keyspace.
// Ownership:  a log borrows its store. The caller deinitializes it, whatever the status.
// See:        docs/how-to/backup.md "Point-in-time recovery"

enum { BACKUP_LOG_NAME_SIZE = 96 };

struct backup_segment {
    uint64_t from;
    uint64_t to;  // 0 = unfinished
    uint32_t last_part;
    char salt[STORE_SALT_TEXT_SIZE];
};
// Returns the file of one part. Only the last has `to` in its name, and completes the segment.
const char *backup_segment_name(const struct backup_segment *self, uint32_t part,
                                char out[BACKUP_LOG_NAME_SIZE]);

struct backup_log {
    struct store *store;
    char folder[BACKUP_LOG_NAME_SIZE];
    struct backup_segment *segments;  // ordered by `from`
    size_t count;
    uint64_t end;  // the largest `to`
    uint64_t pin;  // of its writer; 0 = none
};

// Lists the log that continues this backup. A missing log is empty.
NODISCARD enum status backup_log_open(struct backup_log *self, const struct backup_manifest *backup,
                                      struct err *err);
// Leaves it all zero.
void backup_log_deinit(struct backup_log *self);
bool backup_shares_log(const struct backup_manifest *a, const struct backup_manifest *b);
// Returns the time of the next finished backup that shares this one's log, or UINT64_MAX.
uint64_t backup_next_timestamp(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup);
// Gives the log a pin id if it has none: `former_pin`, or a new one for 0. Lock its folder first.
NODISCARD enum status backup_log_claim(struct backup_log *self, uint64_t former_pin,
                                       struct err *err);

// Returns a segment with the changes just above `after`, or NULL. The search starts at `previous`,
// which is NULL or the result for a smaller timestamp.
const struct backup_segment *backup_log_next(const struct backup_log *self,
                                             const struct backup_segment *previous, uint64_t after);
// Returns how far the log continues from `after` without a gap.
uint64_t backup_log_reach(const struct backup_log *self, uint64_t after);
// Returns that for a backup, or its timestamp if the log cannot be listed.
uint64_t backup_reach(const struct backup_manifest *backup);
// Returns that for every backup of the inventory, by its index. The caller frees *out, whatever the
// status.
NODISCARD enum status backup_log_reaches(const struct backup_inventory *inventory, uint64_t **out,
                                         struct err *err);
// Removes the segments that lie between `from` and `until`.
NODISCARD enum status backup_log_trim(const struct backup_log *self, uint64_t from, uint64_t until,
                                      struct err *err);
// Removes the whole log with its folder. Nothing may be writing it.
NODISCARD enum status backup_log_remove(const struct backup_log *self, struct err *err);

// --- Writes and reads one segment of a backup's log.
// Invariants: a read succeeds only if the segment is complete and has its original name.
// Ownership:  the log is borrowed. A visitor borrows the row.

// By value in files. Each entry is a store_row.
enum backup_entry {
    BACKUP_ENTRY_ROW,
    BACKUP_ENTRY_RECORD,    // see backup_live.h
    BACKUP_ENTRY_FENCE,     // a restore was in progress from `version` up to `expires_at`
    BACKUP_ENTRY_SETTINGS,  // JSON: the keyspace's definition, retention_ms and ttl_ms
    BACKUP_ENTRY_END,  // `version` is the segment's end, `expires_at` a checksum of all entries
    BACKUP_ENTRY_PROGRESS,  // a home's crdt_progress from `version` on
    BACKUP_ENTRY_COUNT,
};
// The key of the entries that need none.
#define BACKUP_ENTRY_KEY SLICE_LITERAL("-")

// The first error is kept in `err`, and makes the later calls do nothing.
struct backup_segment_writer {
    struct err err;
    struct backup_segment segment;
    // Private.
    const struct backup_log *log;
    struct store_codec codec;
    uint32_t crc;
    struct buf block;
    struct buf part;
};
void backup_segment_writer_init(struct backup_segment_writer *self, const struct backup_log *log,
                                uint64_t from);
void backup_segment_writer_deinit(struct backup_segment_writer *self);
void backup_segment_add(struct backup_segment_writer *self, enum backup_entry kind,
                        const struct store_row *row);
// Makes the segment durable.
NODISCARD enum status backup_segment_finish(struct backup_segment_writer *self, uint64_t to,
                                            struct err *err);

typedef enum status (*backup_entry_fn)(void *ctx, enum backup_entry kind,
                                       const struct store_row *row, struct err *err);
// Visits all entries but END. What it has shown is void if it fails. `visit` may be NULL.
NODISCARD enum status backup_segment_read(const struct backup_log *log,
                                          const struct backup_segment *segment,
                                          backup_entry_fn visit, void *ctx, struct err *err);

// --- Reads consecutive segments of a log, and prefetches those that follow.
// Invariants: the store bounds the memory. Prefetching changes no result.
// Ownership:  the log is borrowed.
// See:        docs/how-to/backup.md "Transfers"; tests/cluster/backup/s3_protocol_test.py

struct backup_log_reader {
    // Private.
    const struct backup_log *log;
    uint64_t until;
    const struct backup_segment *ahead;  // has the next part to prefetch; NULL = there is none
    uint32_t ahead_part;
    size_t visited_size;  // since the last attempt to prefetch
    backup_entry_fn visit;
    void *ctx;
};

// The caller intends to read from `after` until a segment reaches `until`.
void backup_log_reader_init(struct backup_log_reader *self, const struct backup_log *log,
                            uint64_t after, uint64_t until);
void backup_log_reader_deinit(struct backup_log_reader *self);
// Like backup_segment_read, for the segments in the order of backup_log_next.
NODISCARD enum status backup_log_reader_read(struct backup_log_reader *self,
                                             const struct backup_segment *segment,
                                             backup_entry_fn visit, void *ctx, struct err *err);

// --- The catalog of a cluster over time, as `backup follow` has seen it.
// Invariants: each file is a complete snapshot of one kind, so losing one does not affect others.
//             A deleted one counts as unreadable, unless release 0.5 or an older one wrote it.
// Ownership:  the caller drops the snapshots that it gets, whatever the status.
// See:        tests/cluster/backup/backup_catalog_test.py

// Followed by the cluster id. No keyspace's name has a dot.
#define BACKUP_HISTORY_PREFIX "catalog."
// The kinds of snapshots.
#define BACKUP_HISTORY_NAMES  "names"   // see struct backup_names
#define BACKUP_HISTORY_ACCESS "access"  // settings, grants and tokens, as in a CLUSTER file

struct backup_history {
    struct store *store;
    const char *cluster_id;
    const char *kind;
};

// The snapshots on either side of a timestamp. Each is NULL if it is missing or unreadable.
struct backup_snapshots {
    json_t *before;  // the last at or before it
    json_t *after;   // the first after it that is not stale then, or else the last
    struct err unreadable;
    uint64_t lost_at;  // the time of `before` if that is unreadable, or else 0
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
// Fails at the first snapshot that is unreadable, or missing although it has a marker.
NODISCARD enum status backup_history_verify(const struct backup_history *self, struct err *err);
// Returns the entry of a keyspace in the "keyspaces" of a snapshot, or NULL.
const json_t *backup_history_entry(const json_t *keyspaces, uint32_t id);
// Adds or replaces a snapshot, an object with a "timestamp". May take the store's lock.
NODISCARD enum status backup_history_write(const struct backup_history *self,
                                           const json_t *snapshot, struct err *err);
// Removes the snapshots that no time from `until` on needs.
NODISCARD enum status backup_history_trim(const struct backup_history *self, uint64_t until,
                                          struct err *err);

// --- Which keyspaces a cluster had at a given time, and under which names.
// Invariants: keyspaces that are not deleted have distinct names.
// Ownership:  the caller deinitializes the result. Its sources are borrowed.
// See:        tests/unit/api/tools/backup_names_test.c

struct backup_name {
    uint32_t id;
    char name[BACKUP_NAME_SIZE];  // the last that is known, if it is deleted
    bool deleted;
    bool uncertain;      // it was renamed or deleted around that time, possibly before it
    bool ambiguous;      // and so a restore must not go by its name
    bool deleted_later;  // by the next snapshot
    uint64_t since;      // when it got the name, or was deleted; 0 = unknown
    uint64_t seen;       // private: the time of the latest evidence
    uint64_t previous;   // private: the former value of `since`
    uint64_t version;    // private: of its last change of any kind, if `since` is unknown
};

struct backup_names {
    struct backup_name *items;  // ordered by id
    size_t count;
};

// A snapshot has "keyspaces", each with "id", "name", and optionally "deleted", "since", "previous"
// and "version". Its "unchanged_until" is the last time at which its writer saw the previous list,
// and "confirmed_until" the last for this one.
struct backup_name_sources {
    const struct backup_inventory *inventory;
    const char *cluster_id;
    const struct backup_snapshots *snapshots;
    const json_t *cluster;  // a cluster backup at or before the time; may be NULL
};
void backup_names_at(const struct backup_name_sources *sources, uint64_t at,
                     struct backup_names *out);
void backup_names_deinit(struct backup_names *self);
// Returns NULL if nothing is known of the keyspace.
const struct backup_name *backup_names_find(const struct backup_names *self, uint32_t id);

// A reset of all nodes lets the catalog reuse ids. These return false if the stamps show that the
// later keyspace with the backup's id already existed by the end of the backup's log, which they
// may list. They also do if the backup has no stamps, or if the keyspace got its name back.
bool backup_may_precede_name(const struct backup_manifest *backup, const struct backup_name *later);
bool backup_may_precede(const struct backup_manifest *backup, const struct backup_manifest *later);
