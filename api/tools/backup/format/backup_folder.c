// SPDX-License-Identifier: Apache-2.0
// The mark is an empty file, so that a full disk can still be pruned.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"

#include <fnmatch.h>

#define MARK_FILE     "REMOVING"
#define VERIFIED_FILE "VERIFIED"
#define PARTIAL_FILES "*.part-??????"

// With advisory locks, only its age suggests that nobody is writing a backup.
#define ABANDONED_US (UINT64_C(24) * 3600 * 1000000)

static bool is_like(const void *ctx, const char *name) {
    return fnmatch(ctx, name, 0) == 0;
}

static enum status remove_like(struct store *store, struct store_path pattern, json_t *names,
                               struct err *err) {
    return store_remove_if(store, pattern.folder, names,
                           (struct store_filter){is_like, pattern.file}, err);
}

enum status backup_folder_lock(const struct backup_manifest *backup, struct err *err) {
    struct store *store = backup->store;
    json_t *names = json_object();
    enum status st = store->lock != NULL ? store->lock(store, backup->folder, err) : STATUS_OK;
    if (st == STATUS_OK) { st = store->list(store, backup->folder, names, err); }
    if (st == STATUS_OK && json_object_get(names, BACKUP_MANIFEST_FILE) != NULL) {
        st = err_set(err, STATUS_FAILED_PRECONDITION, "backup %s has just finished", backup->id);
    }
    if (st == STATUS_OK) {
        st = remove_like(store, (struct store_path){backup->folder, PARTIAL_FILES}, names, err);
    }
    json_decref(names);
    return st;
}

static enum status check_objects(const struct backup_manifest *backup, const json_t *names,
                                 struct err *err) {
    char name[BACKUP_NAME_SIZE];
    for (size_t i = 0; i < backup->object_count; i++) {
        if (json_object_get(names, backup_object_name(&backup->objects[i], i, name)) == NULL) {
            return err_set(err, STATUS_CORRUPT, "backup %s: object %s is missing", backup->id,
                           name);
        }
    }
    return STATUS_OK;
}

enum status backup_folder_check(const struct backup_manifest *backup, struct err *err) {
    const struct backup_manifest records = backup_manifest_records(backup);
    json_t *names = json_object();
    enum status st = backup->store->list(backup->store, backup->folder, names, err);
    if (st == STATUS_OK) { st = check_objects(backup, names, err); }
    if (st == STATUS_OK) { st = check_objects(&records, names, err); }
    json_decref(names);
    return st;
}

enum status backup_folder_probe(const struct backup_manifest *backup, struct err *err) {
    char name[BACKUP_NAME_SIZE];
    struct buf byte;
    buf_init(&byte, TEXT_BUF_MAX);
    enum status st = backup_folder_check(backup, err);
    for (size_t i = 0; i < backup->object_count && st == STATUS_OK; i++) {
        if (i > 0 && i + 1 < backup->object_count) { continue; }
        const struct store_path path = {backup->folder,
                                        backup_object_name(&backup->objects[i], i, name)};
        st = backup->store->get(backup->store, path, (struct store_range){0, 1}, &byte, err);
        if (st == STATUS_NOT_FOUND) {
            st = err_set(err, STATUS_CORRUPT, "backup %s: object %s is missing", backup->id, name);
        }
    }
    buf_deinit(&byte);
    return st;
}

enum status backup_folder_set_verified(const struct backup_manifest *backup, struct err *err) {
    const struct store_path path = {backup->folder, VERIFIED_FILE};
    return store_put(backup->store, path, SLICE_EMPTY, err);
}

enum status backup_folder_is_verified(const struct backup_manifest *backup, bool *out,
                                      struct err *err) {
    const struct store_path path = {backup->folder, VERIFIED_FILE};
    return store_has(backup->store, path, out, err);
}

enum status backup_folder_mark(struct store *store, const char *folder, struct err *err) {
    return store_put(store, (struct store_path){folder, MARK_FILE}, SLICE_EMPTY, err);
}

// Looks in the opposite order to a sweep, so that one cannot slip between the two steps.
enum status backup_folder_stays(const struct backup_manifest *backup, bool *out, struct err *err) {
    struct store_path path = {backup->folder, MARK_FILE};
    bool marked = false;
    *out = false;
    const enum status st = store_has(backup->store, path, &marked, err);
    path.file = BACKUP_MANIFEST_FILE;
    return st == STATUS_OK && !marked ? store_has(backup->store, path, out, err) : st;
}

enum status backup_folder_sweep(struct store *store, const char *folder, struct err *err) {
    static const char *const order[] = {VERIFIED_FILE, BACKUP_PROGRESS_FILE, BACKUP_MANIFEST_FILE,
                                        "[0-9]*.rows", "[0-9]*.records",     PARTIAL_FILES,
                                        MARK_FILE};
    json_t *names = json_object();
    enum status st = store->list(store, folder, names, err);
    if (json_object_get(names, MARK_FILE) != NULL) {
        for (size_t i = 0; i < sizeof(order) / sizeof(order[0]) && st == STATUS_OK; i++) {
            st = remove_like(store, (struct store_path){folder, order[i]}, names, err);
        }
        if (st == STATUS_OK) { st = store->remove(store, (struct store_path){folder, ""}, err); }
    }
    json_decref(names);
    return st;
}

enum status backup_folder_remove(const struct backup_manifest *backup, struct err *err) {
    const enum status st = backup_folder_mark(backup->store, backup->folder, err);
    return st == STATUS_OK ? backup_folder_sweep(backup->store, backup->folder, err) : st;
}

enum status backup_folder_clean(struct cli *cli, const struct backup_manifest *backup,
                                struct err *err) {
    if (backup->store->advisory_locks && backup_manifest_age_us(backup) < ABANDONED_US) {
        return STATUS_OK;
    }
    enum status st = backup_folder_lock(backup, err);
    if (st != STATUS_OK) { return st == STATUS_FAILED_PRECONDITION ? STATUS_OK : st; }
    st = backup_folder_remove(backup, err);
    if (st == STATUS_OK) { cli_warn(cli, "removed the unfinished backup %s", backup->id); }
    return st;
}
