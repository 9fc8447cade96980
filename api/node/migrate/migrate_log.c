// SPDX-License-Identifier: Apache-2.0
// Both stores keep their root in CURRENT, so the rename that creates the segment log also disables
// RocksDB. Its other files are garbage from then on.
#include "api/node/migrate/migrate_log.h"

#include "dataplane/base/mutant.h"

#include <fnmatch.h>
#include <string.h>

#define ROCKSDB_MANIFEST_PREFIX "MANIFEST-"

bool migrate_log_is_rocksdb(struct seglog_dir *dir) {
    int file = -1;
    uint64_t size = 0;
    if (dir->open(dir, SEGLOG_MANIFEST, &file, &size) != STATUS_OK) { return false; }
    uint8_t prefix[sizeof(ROCKSDB_MANIFEST_PREFIX) - 1];
    const enum status st = dir->read(dir, file, 0, sizeof(prefix), prefix);
    dir->close(dir, file);
    return st == STATUS_OK && memcmp(prefix, ROCKSDB_MANIFEST_PREFIX, sizeof(prefix)) == 0;
}

static bool is_old_file(const char *name) {
    static const char *const PATTERNS[] = {"[0-9]*.sst", "[0-9]*.log", "*.dbtmp",
                                           "MANIFEST-*", "OPTIONS-*",  "IDENTITY",
                                           "LOCK",       "LOG",        "LOG.old.*"};
    for (size_t i = 0; i < sizeof(PATTERNS) / sizeof(PATTERNS[0]); i++) {
        if (fnmatch(PATTERNS[i], name, 0) == 0) { return true; }
    }
    return false;
}

static enum status stop_at_old_file(void *ctx, const char *name) {
    (void)ctx;
    return is_old_file(name) ? STATUS_ALREADY_EXISTS : STATUS_OK;
}

bool migrate_log_has_old_files(struct seglog_dir *dir) {
    return dir->list(dir, stop_at_old_file, NULL) == STATUS_ALREADY_EXISTS;
}

static enum status remove_if_old(void *ctx, const char *name) {
    struct seglog_dir *dir = ctx;
    if (is_old_file(name)) { dir->remove(dir, name); }
    return STATUS_OK;
}

void migrate_log_remove_old_files(struct seglog_dir *dir) {
    dir->sync_names(dir);  // an earlier run may have been killed right after its rename
    (void)dir->list(dir, remove_if_old, dir);
    dir->sync_names(dir);
}

enum status migrate_log_copy(const struct seglog_options *options, struct engine *source) {
    if (MUTANT(LEGACY_DELETED_EARLY)) { migrate_log_remove_old_files(options->dir); }
    const enum status st = seglog_create(options, source);
    if (st == STATUS_OK) { migrate_log_remove_old_files(options->dir); }
    return st;
}
