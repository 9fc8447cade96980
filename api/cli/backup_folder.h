// SPDX-License-Identifier: Apache-2.0
// backup_folder.h - the folder of one backup, while it is written.
// Invariants: one process at a time writes to a folder or removes it.
// Ownership:  the caller closes the descriptor of a lock.
// Thread:     one.
// See:        docs/BACKUP.md; tests/e2e/backup_test.py
#pragma once

#include "api/cli/backup_manifest.h"

// Makes a directory, and those above it, durably.
NODISCARD enum status backup_folder_make(const char *path, struct err *err);
// FAILED_PRECONDITION: another process is at work there.
NODISCARD enum status backup_folder_lock(const struct backup_manifest *backup, int *out_fd,
                                         struct err *err);
// Removes what a process that was killed has left half written.
void backup_folder_tidy(const struct backup_manifest *backup);
// Removes an unfinished backup. Files of other names stay, and their folder with them.
NODISCARD enum status backup_folder_remove(const struct backup_manifest *backup, struct err *err);
