// SPDX-License-Identifier: Apache-2.0
// A manifest is JSON, so that people and scripts can read it. Numbers of 64 bits are strings, keys
// are base64. Its member "crc32c" covers the compact, sorted form of all others.
#include "api/cli/backup_manifest.h"

#include "api/cli/output.h"
#include "api/cli/text.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// Only a backup with ends has the second format, which former releases refuse.
enum { FORMAT_PLAIN = 1, FORMAT_ENDS = 2, FILE_NAME_SIZE_MAX = 32 };

enum status backup_io_error(const char *path, int error, struct err *err) {
    const size_t size = strlen(path);
    return err_set(err, STATUS_IO, "%s%s: %s", size > 160 ? "..." : "",
                   path + (size > 160 ? size - 160 : 0), strerror(error));
}

static void path_of(const struct backup_manifest *self, const char *name, char out[PATH_MAX]) {
    (void)snprintf(out, PATH_MAX, "%.*s/%s", PATH_MAX - FILE_NAME_SIZE_MAX - 2, self->path, name);
}

void backup_object_path(const struct backup_manifest *self, size_t place, char out[PATH_MAX]) {
    char name[FILE_NAME_SIZE_MAX];
    (void)snprintf(name, sizeof(name), "%06zu.rows", place + 1);
    path_of(self, name, out);
}

void backup_manifest_deinit(struct backup_manifest *self) {
    for (size_t i = 0; i < self->cut_count; i++) {
        bytes_unref(self->cuts[i]);
    }
    mem_free(self->cuts);
    mem_free(self->objects);
    bytes_unref(self->last_key);
    json_decref(self->definition);
}

bool backup_manifest_has_ends(const struct backup_manifest *self) {
    return self->ttl_ms != 0 || self->ending_rows != 0;
}

uint64_t backup_manifest_size(const struct backup_manifest *self) {
    uint64_t size = 0;
    for (size_t i = 0; i < self->object_count; i++) {
        size += self->objects[i].size;
    }
    return size;
}

json_t *backup_manifest_json(const struct backup_manifest *self) {
    json_t *object = json_object();
    cli_json_string(object, "id", self->id);
    cli_json_string(object, "keyspace", self->keyspace);
    cli_json_string(object, "parent", self->parent[0] != '\0' ? self->parent : NULL);
    cli_json_timestamp(object, "timestamp", self->timestamp);
    cli_json_bool(object, "finished", self->finished);
    cli_json_u64(object, "rows", self->state.rows);
    cli_json_u64(object, "rows_with_end", self->ending_rows);
    cli_json_u64(object, "ttl_ms", self->ttl_ms);
    cli_json_u64(object, "objects", self->object_count);
    cli_json_u64(object, "size", backup_manifest_size(self));
    return object;
}

// --- Writing

static json_t *number_json(uint64_t v) {
    return json_sprintf("%" PRIu64, v);
}

static json_t *key_json(const struct bytes *key) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_base64(&text, bytes_slice(key));
    json_t *string = json_string(text_string(&text));
    buf_deinit(&text);
    return string;
}

static uint32_t crc_of(const json_t *object) {
    const size_t flags = JSON_COMPACT | JSON_SORT_KEYS;
    const size_t size = json_dumpb(object, NULL, 0, flags);
    char *text = mem_alloc(size + 1);
    (void)json_dumpb(object, text, size, flags);
    const uint32_t crc = crc32c_extend(0, slice_make(text, size));
    mem_free(text);
    return crc;
}

static json_t *encode(const struct backup_manifest *self) {
    json_t *cuts = json_array();
    json_t *objects = json_array();
    for (size_t i = 0; i < self->cut_count; i++) {
        (void)json_array_append_new(cuts, key_json(self->cuts[i]));
    }
    for (size_t n = 0; n < self->object_count; n++) {
        const struct backup_object *it = &self->objects[n];
        (void)json_array_append_new(objects,
                                    json_pack("{s:I,s:I,s:s}", "size", (json_int_t)it->size, "rows",
                                              (json_int_t)it->rows, "sha256", it->sha256));
    }
    json_t *object = json_pack(
        "{s:i,s:s,s:s,s:s,s:I,s:o,s:I,s:o,s:I,s:I,s:o,s:I,s:o,s:o,s:o}", "format",
        backup_manifest_has_ends(self) ? FORMAT_ENDS : FORMAT_PLAIN, "id", self->id, "parent",
        self->parent, "keyspace", self->keyspace, "keyspace_id", (json_int_t)self->keyspace_id,
        "timestamp", number_json(self->timestamp), "retention_ms", (json_int_t)self->retention_ms,
        "pin", number_json(self->pin), "rows", (json_int_t)self->state.rows, "bytes",
        (json_int_t)self->state.bytes, "rows_hash", number_json(self->state.hash), "rows_crc32c",
        (json_int_t)self->state.crc, "last_key", key_json(self->last_key), "cuts", cuts, "objects",
        objects);
    if (backup_manifest_has_ends(self)) {
        cli_json_u64(object, "ttl_ms", self->ttl_ms);
        cli_json_u64(object, "rows_with_end", self->ending_rows);
    }
    if (self->definition != NULL) { (void)json_object_set(object, "definition", self->definition); }
    (void)json_object_set_new(object, "crc32c", json_integer(crc_of(object)));
    return object;
}

enum status backup_manifest_write(const struct backup_manifest *self, struct err *err) {
    char path[PATH_MAX];
    struct output output;
    path_of(self, self->finished ? "MANIFEST" : "progress", path);
    int error = output_open(&output, path);
    if (error != 0) { return backup_io_error(path, error, err); }
    json_t *object = encode(self);
    const int failed = json_dumpf(object, output.file, JSON_INDENT(1)) != 0 ? errno : 0;
    json_decref(object);
    error = output_close(&output, failed == 0);
    if (failed != 0 || error != 0) {
        return backup_io_error(path, failed != 0 ? failed : error, err);
    }
    path_of(self, "progress", path);
    if (self->finished) { (void)unlink(path); }
    return STATUS_OK;
}

// --- Reading

static uint64_t get_number(const json_t *object, const char *name) {
    const json_t *member = json_object_get(object, name);
    return json_is_string(member) ? strtoull(json_string_value(member), NULL, 10)
                                  : (uint64_t)json_integer_value(member);
}

static void get_text(const json_t *object, const char *name, char *out, size_t size) {
    const char *text = json_string_value(json_object_get(object, name));
    (void)snprintf(out, size, "%s", text != NULL ? text : "");
}

static struct bytes *get_key(const json_t *string) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    (void)!text_unbase64(&key, slice_make(json_string_value(string), json_string_length(string)));
    struct bytes *copy = bytes_copy(buf_slice(&key));
    buf_deinit(&key);
    return copy;
}

static void decode(const json_t *object, struct backup_manifest *out) {
    const json_t *cuts = json_object_get(object, "cuts");
    const json_t *objects = json_object_get(object, "objects");
    json_t *definition = json_object_get(object, "definition");
    out->definition = json_is_object(definition) ? json_incref(definition) : NULL;
    get_text(object, "id", out->id, sizeof(out->id));
    get_text(object, "parent", out->parent, sizeof(out->parent));
    get_text(object, "keyspace", out->keyspace, sizeof(out->keyspace));
    out->keyspace_id = (uint32_t)get_number(object, "keyspace_id");
    out->timestamp = get_number(object, "timestamp");
    out->retention_ms = get_number(object, "retention_ms");
    out->ttl_ms = get_number(object, "ttl_ms");
    out->ending_rows = get_number(object, "rows_with_end");
    out->pin = get_number(object, "pin");
    out->state = (struct digest){get_number(object, "rows"), get_number(object, "bytes"),
                                 get_number(object, "rows_hash"),
                                 (uint32_t)get_number(object, "rows_crc32c")};
    out->last_key = get_key(json_object_get(object, "last_key"));
    out->cuts = mem_alloc_array(json_array_size(cuts) + 1, sizeof(struct bytes *));
    for (; out->cut_count < json_array_size(cuts); out->cut_count++) {
        out->cuts[out->cut_count] = get_key(json_array_get(cuts, out->cut_count));
    }
    out->objects = mem_alloc_array(json_array_size(objects) + 1, sizeof(*out->objects));
    for (; out->object_count < json_array_size(objects); out->object_count++) {
        const json_t *item = json_array_get(objects, out->object_count);
        struct backup_object *it = &out->objects[out->object_count];
        it->size = get_number(item, "size");
        it->rows = get_number(item, "rows");
        get_text(item, "sha256", it->sha256, sizeof(it->sha256));
    }
}

// NOT_FOUND: the folder holds no backup.
static enum status read_one(const char *name, struct backup_manifest *out, struct err *err) {
    char path[PATH_MAX];
    path_of(out, "MANIFEST", path);
    out->finished = access(path, F_OK) == 0;
    if (!out->finished) { path_of(out, "progress", path); }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return errno == ENOENT || errno == ENOTDIR ? STATUS_NOT_FOUND
                                                   : backup_io_error(path, errno, err);
    }
    json_t *object = json_loadf(file, 0, NULL);
    (void)fclose(file);
    const uint64_t crc = get_number(object, "crc32c");
    enum status st = STATUS_OK;
    if (get_number(object, "format") > FORMAT_ENDS) {
        st = err_set(err, STATUS_NOT_SUPPORTED, "backup %.100s: a newer release has written it",
                     name);
    } else if (json_object_del(object, "crc32c") != 0 || crc != crc_of(object)) {
        st = err_set(err, STATUS_CORRUPT, "backup %.100s: its manifest is damaged", name);
    } else {
        decode(object, out);
    }
    json_decref(object);
    return st;
}

static int by_time(const void *a, const void *b) {
    const struct backup_manifest *x = a;
    const struct backup_manifest *y = b;
    return x->timestamp != y->timestamp ? (x->timestamp < y->timestamp ? -1 : 1)
                                        : strcmp(x->id, y->id);
}

enum status backup_shelf_read(const char *dir, struct backup_shelf *out, struct err *err) {
    *out = (struct backup_shelf){0};
    DIR *folder = opendir(dir);
    if (folder == NULL) { return backup_io_error(dir, errno, err); }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        if (entry->d_name[0] == '.' || strcmp(entry->d_name, "lost+found") == 0) { continue; }
        out->items = mem_realloc(out->items, (out->count + 1) * sizeof(*out->items));
        struct backup_manifest *item = &out->items[out->count];
        struct err why = {0};
        *item = (struct backup_manifest){0};
        (void)snprintf(item->path, sizeof(item->path), "%s/%s", dir, entry->d_name);
        const enum status st = read_one(entry->d_name, item, &why);
        out->count += st == STATUS_OK;
        if (st != STATUS_OK && st != STATUS_NOT_FOUND && out->unreadable++ == 0) { out->why = why; }
    }
    (void)closedir(folder);
    if (out->count > 1) { qsort(out->items, out->count, sizeof(*out->items), by_time); }
    return STATUS_OK;
}

void backup_shelf_deinit(struct backup_shelf *self) {
    for (size_t i = 0; i < self->count; i++) {
        backup_manifest_deinit(&self->items[i]);
    }
    mem_free(self->items);
}

const struct backup_manifest *backup_shelf_find(const struct backup_shelf *self, const char *id) {
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].finished && strcmp(self->items[i].id, id) == 0) {
            return &self->items[i];
        }
    }
    return NULL;
}
