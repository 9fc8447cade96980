// SPDX-License-Identifier: Apache-2.0
// backup_rows.h - the rows of a backup: written into objects, and read back through its parents.
// Invariants: rows come in key order; no row is shown before the checksum of its block has held; a
//             source ends only when all that it read has matched its manifests.
// Ownership:  a row is a view until the next call. Writers and sources borrow their manifests.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files"; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"
#include "api/client/lightcone.h"

enum { BACKUP_CHAIN_MAX = 256 };

struct backup_row {
    struct slice key;  // empty behind the last row
    struct slice value;
    uint64_t version;
    enum lc_merge_type type;  // 0 = a plain value
    bool gone;                // in an incremental backup: its parent has the key
    uint64_t expires_at;      // 0 = never
    bool stock;               // of an active-active keyspace; its type is LC_COUNTER
    // In a home: the version's CRDT metadata. Sources also yield `gone` rows that have any.
    struct slice state;
};

// Adds key, type, value and end. Versions are left out: a restore gives rows new ones.
// Ignores a row that is gone.
void backup_row_digest(struct digest *digest, const struct backup_row *row);
// Compares what the digest covers, and `stock`, which older backups lack.
bool backup_rows_equal(const struct backup_row *a, const struct backup_row *b);
bool backup_digests_equal(const struct digest *a, const struct digest *b);

// The rows of a keyspace at one timestamp.
struct backup_source {
    enum status (*next)(struct backup_source *self, struct backup_row *out, struct err *err);
    void (*rewind)(struct backup_source *self);  // to the first row of the keyspace
    void (*close)(struct backup_source *self);
};

// Opens the state that a backup and its parents hold. NOT_FOUND: a parent is missing.
NODISCARD enum status backup_source_open(const struct backup_shelf *shelf,
                                         const struct backup_manifest *backup,
                                         struct backup_source **out, struct err *err);
// Reads all rows for their digest, and closes the source.
NODISCARD enum status backup_source_drain(struct cli *cli, struct backup_source *source,
                                          struct digest *out, struct err *err);
// Returns how many backups that reads, up to one more than BACKUP_CHAIN_MAX; 0 = one is missing.
uint32_t backup_chain_length(const struct backup_shelf *shelf,
                             const struct backup_manifest *backup);

struct backup_writer;
// Goes on behind the objects that the manifest has.
struct backup_writer *backup_writer_create(struct backup_manifest *manifest, uint64_t object_size);
// The manifest's `state` covers all up to this row: a full object is recorded with it.
NODISCARD enum status backup_writer_add(struct backup_writer *self, const struct backup_row *row,
                                        struct err *err);
// Writes the last object and the MANIFEST. A view of records gets only its objects written.
NODISCARD enum status backup_writer_finish(struct backup_writer *self, struct err *err);
// Drops an object that is not full.
void backup_writer_destroy(struct backup_writer *self);
