// SPDX-License-Identifier: Apache-2.0
// backup_sort.h - sorts changes by key in bounded memory, and lays them over a backup's rows.
// Invariants: of each key the highest version wins, and among equal ones the last that was added.
//             The temporary file has no name, and is encrypted if the backup is.
// Ownership:  rows are copied. A sorter borrows the manifest.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/unit/api/cli/backup_sort_test.c
#pragma once

#include "api/cli/backup/format/backup_rows.h"

struct backup_sort;

// Rows beyond `memory_size` bytes go to a file in $TMPDIR, or else /var/tmp.
struct backup_sort *backup_sort_create(const struct backup_manifest *backup, size_t memory_size);
NODISCARD enum status backup_sort_add(struct backup_sort *self, const struct backup_row *row,
                                      struct err *err);
// Returns the rows that exist and have not expired at `at`. The result owns the sorter and `base`,
// which is sorted and may be NULL. Closing it is the only way to destroy a sorter.
struct backup_source *backup_sort_finish(struct backup_sort *self, struct backup_source *base,
                                         uint64_t at);
