// SPDX-License-Identifier: Apache-2.0
// seglog_posix.h - a seglog_dir on a real file system.
// Invariants: a failed sync stops the process, because the disk's contents are then unknown.
// Ownership:  the caller destroys it after closing the log. The path is copied.
// Thread:     any.
// See:        storage/seglog/README.md
#pragma once

#include "storage/engine/ballast.h"
#include "storage/seglog/seglog.h"

// Does not access the directory, which need not exist yet.
struct seglog_dir *seglog_posix_create(const char *path);
// Lets writes use the ballast when the disk is full. It must outlive the directory.
void seglog_posix_set_ballast(struct seglog_dir *dir, struct ballast *ballast);
// Returns how many syncs have finished.
uint64_t seglog_posix_syncs(const struct seglog_dir *dir);
// Returns the bytes of all writes that have begun.
uint64_t seglog_posix_written_size(const struct seglog_dir *dir);
// NULL is allowed.
void seglog_posix_destroy(struct seglog_dir *dir);
