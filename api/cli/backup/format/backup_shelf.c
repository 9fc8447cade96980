// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/format/backup_shelf.h"

#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { MANIFEST_PREFETCH_SIZE = 256 << 10 };

static int by_time(const void *a, const void *b) {
    const struct backup_manifest *x = a;
    const struct backup_manifest *y = b;
    return x->timestamp != y->timestamp ? (x->timestamp < y->timestamp ? -1 : 1)
                                        : strcmp(x->id, y->id);
}

// Fails only if the store is unreachable: one bad manifest must not hide the other backups.
static enum status add(struct backup_shelf *self, const char *folder, struct err *err) {
    struct backup_manifest *item = &self->items[self->count];
    struct err why = {0};
    *item = (struct backup_manifest){.store = self->store};
    (void)snprintf(item->folder, sizeof(item->folder), "%s", folder);
    const enum status st = backup_manifest_read(item, &why);
    if (st == STATUS_OK) {
        self->count++;
    } else if (st == STATUS_NOT_FOUND) {
        (void)json_array_append_new(self->others, json_string_nocheck(folder));
    } else if (st == STATUS_UNAVAILABLE || st == STATUS_UNAUTHENTICATED) {
        return err_set(err, st, "%s", why.message);
    } else if (self->unreadable++ == 0 || st == STATUS_FAILED_PRECONDITION) {
        self->why = why;
    }
    return STATUS_OK;
}

static void reset(struct backup_shelf *self) {
    for (size_t i = 0; i < self->count; i++) {
        backup_manifest_deinit(&self->items[i]);
    }
    mem_free(self->items);
    json_decref(self->others);
    *self = (struct backup_shelf){.store = self->store};
}

static bool may_be_backup(void *entry) {
    const char *name = json_object_iter_key(entry);
    return json_is_true(json_object_iter_value(entry)) && name[0] != '.' &&
           strcmp(name, "lost+found") != 0;
}

// Returns the first entry whose manifest the store has no memory for.
static void *prefetch_manifests(struct backup_shelf *self, json_t *names, void *it) {
    const struct backup_range range = {0, MANIFEST_PREFETCH_SIZE};
    for (; it != NULL; it = json_object_iter_next(names, it)) {
        const struct backup_path path = {json_object_iter_key(it), BACKUP_MANIFEST_FILE};
        if (may_be_backup(it) && !backup_store_prefetch(self->store, path, range)) { break; }
    }
    return it;
}

enum status backup_shelf_reload(struct backup_shelf *self, struct err *err) {
    json_t *names = json_object();
    enum status st = self->store->list(self->store, "", names, err);
    reset(self);
    self->others = json_array();
    self->items = mem_alloc_array(json_object_size(names) + 1, sizeof(*self->items));
    void *ahead = json_object_iter(names);
    for (void *it = ahead; it != NULL && st == STATUS_OK; it = json_object_iter_next(names, it)) {
        ahead = prefetch_manifests(self, names, ahead);
        if (ahead == it) { ahead = json_object_iter_next(names, it); }
        if (may_be_backup(it)) { st = add(self, json_object_iter_key(it), err); }
    }
    backup_store_cancel_prefetches(self->store, "");
    self->inside_backup =
        self->count == 0 && (json_is_false(json_object_get(names, BACKUP_MANIFEST_FILE)) ||
                             json_is_false(json_object_get(names, BACKUP_CLUSTER_FILE)));
    json_decref(names);
    qsort(self->items, self->count, sizeof(*self->items), by_time);
    return st;
}

enum status backup_shelf_open(const struct args *args, const char *location, bool create,
                              struct backup_shelf *out, struct err *err) {
    *out = (struct backup_shelf){0};
    enum status st = backup_store_open(args, location, create, &out->store, err);
    if (st == STATUS_OK) { st = backup_shelf_reload(out, err); }
    if (st != STATUS_OK || create || !out->inside_backup) { return st; }
    return err_set(
        err, STATUS_NOT_FOUND,
        "this is the directory of a single backup: specify its parent directory. To restore or "
        "verify only this backup, add --backup ID");
}

void backup_shelf_deinit(struct backup_shelf *self) {
    reset(self);
    if (self->store != NULL) { self->store->close(self->store); }
}

const struct backup_manifest *backup_shelf_find(const struct backup_shelf *self, const char *id) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].finished && strcmp(self->items[i].id, id) == 0) {
            return &self->items[i];
        }
    }
    return NULL;
}
