// SPDX-License-Identifier: Apache-2.0
// The authorizer admits only what a SELECT needs. Behind it, the VFS cannot reach any file, so a
// statement that a later SQLite forgets to authorize, as it does VACUUM, fails too.
#include "api/tools/query/query_internal.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { PROGRESS_STEPS = 1000, VALUE_SIZE_MAX = 128 << 20 };
// Before 3.42, SQLite's Bloom filters hash a string's length, whatever its collation. A join would
// then miss equal times in different spellings.
enum { BLOOM_FILTER = 0x00080000, BLOOM_FIXED_VERSION = 3042000 };

static int refuse_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                       int *out_flags) {
    (void)vfs, (void)name, (void)flags;
    file->pMethods = NULL;
    if (out_flags != NULL) { *out_flags = 0; }
    return SQLITE_CANTOPEN;
}

static int refuse_delete(sqlite3_vfs *vfs, const char *name, int syncs) {
    (void)vfs, (void)name, (void)syncs;
    return SQLITE_IOERR_DELETE;
}

static const char *register_vfs(void) {
    static sqlite3_vfs vfs;
    if (vfs.zName == NULL) {
        vfs = *sqlite3_vfs_find(NULL);
        vfs.zName = "lightcone";
        vfs.xOpen = refuse_open;
        vfs.xDelete = refuse_delete;
        (void)sqlite3_vfs_register(&vfs, 0);
    }
    return vfs.zName;
}

// lint: allow parameters: the signature is SQLite's
static int authorize(void *ctx, int action, const char *first, const char *second,
                     const char *database, const char *trigger) {
    (void)ctx, (void)database, (void)trigger;
    switch (action) {
    case SQLITE_SELECT:
    case SQLITE_READ:
    case SQLITE_RECURSIVE:
        return SQLITE_OK;
    case SQLITE_FUNCTION:
        return strcmp(second, "load_extension") == 0 || strcmp(second, "fts3_tokenizer") == 0
                   ? SQLITE_DENY
                   : SQLITE_OK;
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
        // Declaring a virtual table compiles these, but never runs them. No statement may.
        return strcmp(first, "sqlite_master") == 0 ? SQLITE_OK : SQLITE_DENY;
    default:
        return SQLITE_DENY;
    }
}

static int on_progress(void *query) {
    return !query__continues(query);
}

static int configure(struct query *self) {
    static const char *modules[] = {"json_each", "json_tree", NULL};
    sqlite3 *db = self->db;
    int failed =
        sqlite3_exec(db, "PRAGMA temp_store = MEMORY; PRAGMA query_only = ON", NULL, NULL, NULL);
    failed |= sqlite3_drop_modules(db, modules);
    failed |= sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL);
    failed |= sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, NULL);
    // Otherwise a quoted name that is not a column would silently be a string.
    failed |= sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
    failed |=
        sqlite3_create_collation(db, QUERY_TIME_COLLATION, SQLITE_UTF8, self, query__time_compare);
    failed |= sqlite3_create_function(db, "has", 2, SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL,
                                      query__value_has, NULL, NULL);
    failed |= query__convert_register(self);
    failed |= sqlite3_set_authorizer(db, authorize, NULL);
    (void)sqlite3_limit(db, SQLITE_LIMIT_ATTACHED, 0);
    // Printing a value takes several times its size, outside SQLite's heap.
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH,
                        (int)min_u64(self->options->memory_max / 8, VALUE_SIZE_MAX));
    if (sqlite3_libversion_number() < BLOOM_FIXED_VERSION) {
        (void)sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, db, BLOOM_FILTER);
    }
    sqlite3_progress_handler(db, PROGRESS_STEPS, on_progress, self);
    return failed;
}

enum status query__sandbox_open(struct query *self) {
    (void)sqlite3_hard_heap_limit64((int64_t)self->options->memory_max);
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX;
    if (sqlite3_open_v2(":memory:", &self->db, flags, register_vfs()) != SQLITE_OK ||
        configure(self) != SQLITE_OK) {
        return query__fail(self, STATUS_NOT_SUPPORTED, NULL, "cannot set up SQLite: %s",
                           sqlite3_errmsg(self->db));
    }
    return STATUS_OK;
}

void query__sandbox_close(struct query *self) {
    (void)sqlite3_close(self->db);
    self->db = NULL;
    (void)sqlite3_hard_heap_limit64(0);
    (void)sqlite3_soft_heap_limit64(0);
}
