// SPDX-License-Identifier: Apache-2.0
// migrate_log.h - replaces a Raft log in RocksDB with segments in the same directory.
// Invariants: after a crash at any step, CURRENT names a complete log: the old one or the new one.
// Thread:     any one.
// See:        api/node/migrate/README.md; tests/unit/api/node/migrate_log_test.c
#pragma once

#include "storage/seglog/seglog.h"

// Returns whether CURRENT names a RocksDB store.
bool migrate_log_is_rocksdb(struct seglog_dir *dir);
// Returns whether any other file of such a store exists.
bool migrate_log_has_old_files(struct seglog_dir *dir);
// Copies `source`, the store in options->dir, and then deletes its files. Always closes it.
NODISCARD enum status migrate_log_copy(const struct seglog_options *options, struct engine *source);
// Best effort. CURRENT must no longer name the store.
void migrate_log_remove_old_files(struct seglog_dir *dir);
