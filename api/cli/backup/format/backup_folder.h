// SPDX-License-Identifier: Apache-2.0
// backup_folder.h - the folder of one backup: locked, checked and removed.
// Invariants: a folder is marked before its removal, and loses the mark last. A backup loses its
//             manifest before its rows. No new backup builds on a marked one.
// Ownership:  the store holds the lock.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_store_test.py
#pragma once

#include "api/cli/backup/format/backup_manifest.h"

// Prepares an unfinished backup for writing or removal, and deletes half-written files.
// FAILED_PRECONDITION: another process is writing it, or has finished it.
NODISCARD enum status backup_folder_lock(const struct backup_manifest *backup, struct err *err);
// CORRUPT: an object of the manifest is missing.
NODISCARD enum status backup_folder_check(const struct backup_manifest *backup, struct err *err);
// Also reads a byte of its first and last rows, since a bucket may archive large objects while it
// still lists them and serves the manifest.
NODISCARD enum status backup_folder_probe(const struct backup_manifest *backup, struct err *err);

NODISCARD enum status backup_folder_mark(struct backup_store *store, const char *folder,
                                         struct err *err);
// Tells whether a finished backup still exists, and is not marked.
NODISCARD enum status backup_folder_stays(const struct backup_manifest *backup, bool *out,
                                          struct err *err);
// Removes a folder if it is marked. Files of other names stay, and the folder with them.
NODISCARD enum status backup_folder_sweep(struct backup_store *store, const char *folder,
                                          struct err *err);
// Marks and sweeps.
NODISCARD enum status backup_folder_remove(const struct backup_manifest *backup, struct err *err);
