// SPDX-License-Identifier: Apache-2.0
//   catalog.CLUSTER/KIND-TIMESTAMP     hexadecimal; JSON, like a manifest
//                   saved-KIND-TIMESTAMP   empty; written next, so that a lost snapshot is noticed
//
// The folder has no manifest, so older releases ignore it.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define MARKER_PREFIX "saved-"

struct place {
    char folder[BACKUP_NAME_SIZE];
    char file[BACKUP_NAME_SIZE];
};

static struct store_path path_of(const struct backup_history *self, uint64_t timestamp,
                                 struct place *out) {
    (void)snprintf(out->folder, sizeof(out->folder), BACKUP_HISTORY_PREFIX "%.*s",
                   (int)strspn(self->cluster_id, "0123456789abcdef"), self->cluster_id);
    (void)snprintf(out->file, sizeof(out->file), "%s-%016" PRIx64, self->kind, timestamp);
    return (struct store_path){out->folder, out->file};
}

// Returns 0 for a file of another kind, or a half-written one.
static uint64_t time_of(const struct backup_history *self, const char *file) {
    struct place place;
    const char *dash = strchr(file, '-');
    const uint64_t timestamp = dash != NULL ? strtoull(dash + 1, NULL, 16) : 0;
    return strcmp(path_of(self, timestamp, &place).file, file) == 0 ? timestamp : 0;
}

// Likewise, for a snapshot or its marker.
static uint64_t time_of_either(const struct backup_history *self, const char *file) {
    const size_t size = strlen(MARKER_PREFIX);
    return time_of(self, strncmp(file, MARKER_PREFIX, size) == 0 ? file + size : file);
}

struct neighbors {
    uint64_t before;  // 0 = none
    uint64_t after;   // likewise
};

static struct neighbors neighbors_of(const struct backup_history *self, json_t *files,
                                     uint64_t at) {
    struct neighbors found = {0};
    for (void *it = json_object_iter(files); it != NULL; it = json_object_iter_next(files, it)) {
        const uint64_t time = time_of_either(self, json_object_iter_key(it));
        if (time <= at && time > found.before) { found.before = time; }
        if (time > at && (found.after == 0 || time < found.after)) { found.after = time; }
    }
    return found;
}

static enum status list(const struct backup_history *self, json_t *files, struct err *err) {
    struct place place;
    return self->store->list(self->store, path_of(self, 0, &place).folder, files, err);
}

// Leaves *out NULL if it fails.
static enum status read_snapshot(const struct backup_history *self, uint64_t timestamp,
                                 json_t **out, struct err *err) {
    if (timestamp == 0) { return STATUS_OK; }
    struct place place;
    const struct store_path path = path_of(self, timestamp, &place);
    const struct store_range all = {0, BACKUP_JSON_SIZE_MAX};
    json_t *snapshot = NULL;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    enum status st = self->store->get(self->store, path, all, &text, err);
    if (st == STATUS_OK) {
        st = backup_json_decode(&self->store->key, path.file, buf_slice(&text), &snapshot, err);
    }
    if (st == STATUS_OK && (backup_json_number(snapshot, "timestamp") != timestamp ||
                            strcmp(backup_json_text(snapshot, "id"), path.folder) != 0)) {
        st = err_set(err, STATUS_CORRUPT, "it has the wrong name");
    }
    if (st == STATUS_OK) {
        *out = json_incref(snapshot);
    } else if (st == STATUS_NOT_FOUND) {
        (void)err_set(err, st, "%s/%s is missing", path.folder, path.file);
    } else {
        err_wrap(err, "%s/%s", path.folder, path.file);
    }
    json_decref(snapshot);
    buf_deinit(&text);
    return st;
}

// Replaces *out. Fails only if the store does.
static enum status read_or_note(const struct backup_history *self, uint64_t timestamp, json_t **out,
                                struct err *unreadable, struct err *err) {
    struct err why = {0};
    json_decref(*out);
    *out = NULL;
    const enum status st = read_snapshot(self, timestamp, out, &why);
    if (st != STATUS_OK) { *unreadable = why; }
    return st == STATUS_UNAVAILABLE || st == STATUS_UNAUTHENTICATED
               ? err_set(err, st, "%s", why.message)
               : STATUS_OK;
}

bool backup_history_is_stale(const json_t *snapshot, uint64_t at) {
    const uint64_t since = backup_json_number(snapshot, "stale_since");
    return since != 0 && since < at;
}

enum status backup_history_read(const struct backup_history *self, uint64_t at,
                                struct backup_snapshots *out, struct err *err) {
    json_t *files = json_object();
    *out = (struct backup_snapshots){0};
    enum status st = list(self, files, err);
    const struct neighbors times = neighbors_of(self, files, at);
    if (st == STATUS_OK) {
        st = read_or_note(self, times.before, &out->before, &out->unreadable, err);
        if (out->before == NULL) { out->lost_at = times.before; }
    }
    for (uint64_t next = times.after; st == STATUS_OK && next != 0;
         next = neighbors_of(self, files, next).after) {
        st = read_or_note(self, next, &out->after, &out->unreadable, err);
        if (!backup_history_is_stale(out->after, at)) { break; }
    }
    json_decref(files);
    return st;
}

void backup_snapshots_deinit(struct backup_snapshots *self) {
    json_decref(self->before);
    json_decref(self->after);
    *self = (struct backup_snapshots){0};
}

enum status backup_history_visit(const struct backup_history *self,
                                 void (*visit)(void *ctx, const json_t *snapshot), void *ctx,
                                 struct err *err) {
    json_t *files = json_object();
    enum status st = list(self, files, err);
    for (void *it = json_object_iter(files); it != NULL && st == STATUS_OK;
         it = json_object_iter_next(files, it)) {
        json_t *snapshot = NULL;
        st = read_snapshot(self, time_of(self, json_object_iter_key(it)), &snapshot, err);
        if (st == STATUS_NOT_FOUND) { st = STATUS_OK; }  // it has just been trimmed
        if (snapshot != NULL) { visit(ctx, snapshot); }
        json_decref(snapshot);
    }
    json_decref(files);
    return st;
}

static int by_time(const void *left, const void *right) {
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

// Release 0.5 trims the oldest snapshots without their markers.
enum status backup_history_verify(const struct backup_history *self, struct err *err) {
    json_t *files = json_object();
    enum status st = list(self, files, err);
    uint64_t *times = mem_alloc_array(json_object_size(files) + 1, sizeof(*times));
    size_t count = 0;
    for (void *it = json_object_iter(files); it != NULL; it = json_object_iter_next(files, it)) {
        times[count++] = time_of_either(self, json_object_iter_key(it));
    }
    qsort(times, count, sizeof(*times), by_time);
    bool has_earlier = false;
    for (size_t i = 0; i < count && st == STATUS_OK; i++) {
        if (times[i] == times[i + 1]) { continue; }  // a snapshot and its marker
        json_t *snapshot = NULL;
        st = read_snapshot(self, times[i], &snapshot, err);
        if (st == STATUS_NOT_FOUND && !has_earlier && i + 1 < count) { st = STATUS_OK; }
        has_earlier |= snapshot != NULL;
        json_decref(snapshot);
    }
    mem_free(times);
    json_decref(files);
    return st;
}

const json_t *backup_history_entry(const json_t *keyspaces, uint32_t id) {
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const json_t *it = json_array_get(keyspaces, i);
        if (backup_json_number(it, "id") == id) { return it; }
    }
    return NULL;
}

// Only locking creates a folder. Followers share this one, so another may have the lock.
enum status backup_history_write(const struct backup_history *self, const json_t *snapshot,
                                 struct err *err) {
    struct store *store = self->store;
    struct place place;
    const struct store_path path = path_of(self, backup_json_number(snapshot, "timestamp"), &place);
    json_t *object = json_deep_copy(snapshot);
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    cli_json_u64(object, "format", BACKUP_FORMAT_PLAIN);
    cli_json_string(object, "id", path.folder);
    cli_json_string(object, "cluster_id", self->cluster_id);
    backup_json_encode(&store->key, path.file, object, &text);
    enum status st = store_put(store, path, buf_slice(&text), err);
    if (st == STATUS_IO && store->lock(store, path.folder, err) != STATUS_IO) {
        st = store_put(store, path, buf_slice(&text), err);
    }
    buf_deinit(&text);
    if (st != STATUS_OK) { return st; }
    char marker[sizeof(MARKER_PREFIX) + BACKUP_NAME_SIZE];
    (void)snprintf(marker, sizeof(marker), MARKER_PREFIX "%s", path.file);
    return store_put(store, (struct store_path){path.folder, marker}, SLICE_EMPTY, err);
}

struct trim {
    const struct backup_history *history;
    uint64_t before;
};

static bool is_trimmed(const void *ctx, const char *name) {
    const struct trim *trim = ctx;
    const uint64_t time = time_of_either(trim->history, name);
    return time != 0 && time < trim->before;
}

enum status backup_history_trim(const struct backup_history *self, uint64_t until,
                                struct err *err) {
    json_t *files = json_object();
    struct place place;
    enum status st = list(self, files, err);
    const struct trim trim = {self, neighbors_of(self, files, until).before};
    if (st == STATUS_OK) {
        st = store_remove_if(self->store, path_of(self, 0, &place).folder, files,
                             (struct store_filter){is_trimmed, &trim}, err);
    }
    json_decref(files);
    return st;
}
