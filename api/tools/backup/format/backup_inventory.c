// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/hlc/hlc.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ID_SUFFIX "-20261226-052107-5f3c"

enum { MANIFEST_PREFETCH_SIZE = 256 << 10 };

static int by_time(const void *a, const void *b) {
    const struct backup_manifest *x = a;
    const struct backup_manifest *y = b;
    return x->timestamp != y->timestamp ? (x->timestamp < y->timestamp ? -1 : 1)
                                        : strcmp(x->id, y->id);
}

// A key that does not fit is a mistake for the operator to correct.
uint64_t backup_folder_time(const char *folder, enum status why) {
    const size_t size = strlen(folder);
    struct tm parts = {0};
    if (why == STATUS_FAILED_PRECONDITION || size <= strlen(ID_SUFFIX) ||
        strptime(folder + size - strlen(ID_SUFFIX), "-%Y%m%d-%H%M%S-", &parts) == NULL) {
        return UINT64_MAX;
    }
    const time_t seconds = timegm(&parts);
    if (seconds < 0 || seconds > UINT32_MAX) { return UINT64_MAX; }
    return hlc_from_wall(((uint64_t)seconds + 1) * 1000000).v - 1;
}

// Saves the requests for a manifest that cannot exist: a backup's id has more parts.
static bool is_log(const char *folder) {
    int size = 0;
    (void)sscanf(folder, "log-%*32[0-9a-f]-%*[0-9]%n", &size);
    return size > 0 && folder[size] == '\0';
}

// Fails only if the store is unreachable: one bad manifest must not hide the other backups.
static enum status add(struct backup_inventory *self, const char *folder, struct err *err) {
    struct backup_manifest *item = &self->items[self->count];
    struct err why = {0};
    *item = (struct backup_manifest){.store = self->store};
    (void)snprintf(item->folder, sizeof(item->folder), "%s", folder);
    const enum status st = is_log(folder) ? STATUS_NOT_FOUND : backup_manifest_read(item, &why);
    if (st == STATUS_OK) {
        self->count++;
    } else if (st == STATUS_NOT_FOUND) {
        (void)json_array_append_new(self->others, json_string_nocheck(folder));
    } else if (st == STATUS_UNAVAILABLE || self->store->refused) {
        return err_set(err, st, "%s", why.message);
    } else {
        const uint64_t time = backup_folder_time(folder, st);
        const bool newest = time > self->unreadable_until;
        if (self->unreadable++ == 0 || newest || st == STATUS_FAILED_PRECONDITION) {
            self->why = why;
        }
        (void)json_array_append_new(self->unreadable_folders, json_string_nocheck(folder));
        self->unreadable_until = max_u64(self->unreadable_until, time);
    }
    return STATUS_OK;
}

static enum status add_skipped_parents(struct backup_inventory *self, json_t *names,
                                       struct err *err) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        const char *parent = self->items[i].parent;
        if (json_object_get(self->skipped, parent) != NULL && json_object_del(names, parent) == 0) {
            st = add(self, parent, err);
        }
    }
    return st;
}

static void reset(struct backup_inventory *self) {
    for (size_t i = 0; i < self->count; i++) {
        backup_manifest_deinit(&self->items[i]);
    }
    mem_free(self->items);
    json_decref(self->others);
    json_decref(self->unreadable_folders);
    *self = (struct backup_inventory){.store = self->store, .skipped = self->skipped};
}

static bool may_be_backup(const struct backup_inventory *self, void *entry) {
    const char *name = json_object_iter_key(entry);
    return json_is_true(json_object_iter_value(entry)) && name[0] != '.' &&
           strcmp(name, "lost+found") != 0 && json_object_get(self->skipped, name) == NULL;
}

// Returns the first entry whose manifest the store has no memory for.
static void *prefetch_manifests(struct backup_inventory *self, json_t *names, void *it) {
    const struct store_range range = {0, MANIFEST_PREFETCH_SIZE};
    for (; it != NULL; it = json_object_iter_next(names, it)) {
        const struct store_path path = {json_object_iter_key(it), BACKUP_MANIFEST_FILE};
        if (may_be_backup(self, it) && !is_log(path.folder) &&
            !store_prefetch(self->store, path, range)) {
            break;
        }
    }
    return it;
}

enum status backup_inventory_reload(struct backup_inventory *self, struct err *err) {
    json_t *names = json_object();
    enum status st = self->store->list(self->store, "", names, err);
    reset(self);
    self->others = json_array();
    self->unreadable_folders = json_array();
    self->items = mem_alloc_array(json_object_size(names) + 1, sizeof(*self->items));
    void *ahead = json_object_iter(names);
    for (void *it = ahead; it != NULL && st == STATUS_OK; it = json_object_iter_next(names, it)) {
        ahead = prefetch_manifests(self, names, ahead);
        if (ahead == it) { ahead = json_object_iter_next(names, it); }
        if (may_be_backup(self, it)) { st = add(self, json_object_iter_key(it), err); }
    }
    store_cancel_prefetches(self->store, "");
    if (st == STATUS_OK) { st = add_skipped_parents(self, names, err); }
    self->inside_backup =
        self->count == 0 && (json_is_false(json_object_get(names, BACKUP_MANIFEST_FILE)) ||
                             json_is_false(json_object_get(names, BACKUP_CLUSTER_FILE)));
    json_decref(names);
    qsort(self->items, self->count, sizeof(*self->items), by_time);
    return st;
}

enum status backup_inventory_open(const struct args *args, const char *location, bool create,
                                  struct backup_inventory *out, struct err *err) {
    *out = (struct backup_inventory){0};
    enum status st = store_open(args, location, create, &out->store, err);
    if (st == STATUS_OK) { st = backup_inventory_reload(out, err); }
    if (st != STATUS_OK || create || !out->inside_backup) { return st; }
    return err_set(
        err, STATUS_NOT_FOUND,
        "this is the directory of a single backup: specify its parent directory. To restore or "
        "verify only this backup, add --backup ID");
}

void backup_inventory_deinit(struct backup_inventory *self) {
    reset(self);
    if (self->store != NULL) { self->store->close(self->store); }
}

const struct backup_manifest *backup_inventory_find(const struct backup_inventory *self,
                                                    const char *id) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].finished && strcmp(self->items[i].id, id) == 0) {
            return &self->items[i];
        }
    }
    return NULL;
}

const struct backup_manifest *backup_inventory_last_full(const struct backup_inventory *self,
                                                         const struct backup_manifest *backup) {
    for (size_t i = (size_t)(backup - self->items) + 1; i > 0; i--) {
        const struct backup_manifest *it = &self->items[i - 1];
        if (it->finished && it->parent[0] == '\0' && backup_shares_log(it, backup)) { return it; }
    }
    return backup;
}

const struct backup_manifest *backup_inventory_newest(const struct backup_inventory *self,
                                                      const char *cluster_id, uint32_t keyspace_id,
                                                      uint64_t at) {
    for (size_t i = self->count; i > 0; i--) {
        const struct backup_manifest *it = &self->items[i - 1];
        if (it->finished && it->timestamp <= at && it->keyspace_id == keyspace_id &&
            strcmp(it->cluster_id, cluster_id) == 0) {
            return it;
        }
    }
    return NULL;
}
