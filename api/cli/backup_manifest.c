// SPDX-License-Identifier: Apache-2.0
// A manifest is JSON, so that people and scripts can read it. Numbers of 64 bits are strings, keys
// are base64. Its member "crc32c" covers the compact, sorted form of all others. An encrypted
// manifest is wrapped in a second one, whose checksum tells damage from a wrong key.
#include "api/cli/backup_manifest.h"

#include "api/cli/text.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// A backup gets the lowest format that can hold it, since older releases refuse newer formats.
enum { FORMAT_PLAIN = 1, FORMAT_ENDS = 2, FORMAT_SALTED = 3, MANIFEST_SIZE_MAX = 256 << 20 };

const char *backup_object_name(const struct backup_object *object, size_t place,
                               char out[BACKUP_NAME_SIZE]) {
    (void)snprintf(out, BACKUP_NAME_SIZE, "%06zu%s%s.rows", place + 1,
                   object->salt[0] != '\0' ? "-" : "", object->salt);
    return out;
}

static struct backup_path path_of(const struct backup_manifest *self, bool finished) {
    return (struct backup_path){self->folder,
                                finished ? BACKUP_MANIFEST_FILE : BACKUP_PROGRESS_FILE};
}

uint64_t backup_manifest_age_us(const struct backup_manifest *self) {
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const uint64_t now_us = (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
    const uint64_t then_us = hlc_wall_us((struct hlc_ts){self->timestamp});
    return now_us > then_us ? now_us - then_us : 0;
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
    cli_json_string(object, "cluster_id", self->cluster_id[0] != '\0' ? self->cluster_id : NULL);
    cli_json_bool(object, "compressed", self->compressed);
    cli_json_bool(object, "encrypted", self->store->key.size > 0);
    return object;
}

// --- Writing

static json_t *number_json(uint64_t v) {
    return json_sprintf("%" PRIu64, v);
}

static json_t *base64_json(struct slice bytes) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_base64(&text, bytes);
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
        (void)json_array_append_new(cuts, base64_json(bytes_slice(self->cuts[i])));
    }
    for (size_t n = 0; n < self->object_count; n++) {
        const struct backup_object *it = &self->objects[n];
        (void)json_array_append_new(objects,
                                    json_pack("{s:I,s:I,s:s}", "size", (json_int_t)it->size, "rows",
                                              (json_int_t)it->rows, "sha256", it->sha256));
        if (self->salted) { cli_json_string(json_array_get(objects, n), "salt", it->salt); }
    }
    const int unsalted = backup_manifest_has_ends(self) ? FORMAT_ENDS : FORMAT_PLAIN;
    json_t *object = json_pack(
        "{s:i,s:s,s:s,s:s,s:I,s:o,s:I,s:o,s:I,s:I,s:o,s:I,s:o,s:o,s:o}", "format",
        self->salted ? FORMAT_SALTED : unsalted, "id", self->id, "parent", self->parent, "keyspace",
        self->keyspace, "keyspace_id", (json_int_t)self->keyspace_id, "timestamp",
        number_json(self->timestamp), "retention_ms", (json_int_t)self->retention_ms, "pin",
        number_json(self->pin), "rows", (json_int_t)self->state.rows, "bytes",
        (json_int_t)self->state.bytes, "rows_hash", number_json(self->state.hash), "rows_crc32c",
        (json_int_t)self->state.crc, "last_key", base64_json(bytes_slice(self->last_key)), "cuts",
        cuts, "objects", objects);
    if (backup_manifest_has_ends(self)) {
        cli_json_u64(object, "ttl_ms", self->ttl_ms);
        cli_json_u64(object, "rows_with_end", self->ending_rows);
    }
    if (self->definition != NULL) { (void)json_object_set(object, "definition", self->definition); }
    cli_json_string(object, "cluster_id", self->cluster_id);
    cli_json_bool(object, "finished", self->finished);
    if (self->compressed) { cli_json_bool(object, "compressed", true); }
    return object;
}

static int add_text(const char *text, size_t size, void *out) {
    text_add(out, slice_make(text, size));
    return 0;
}

// Replaces `out` with the object and its checksum, and drops the object.
static void dump(json_t *object, struct buf *out) {
    buf_reset(out);
    (void)json_object_set_new(object, "crc32c", json_integer(crc_of(object)));
    (void)json_dump_callback(object, add_text, out, JSON_INDENT(1));
    json_decref(object);
}

void backup_manifest_encode(const struct backup_manifest *self, struct buf *out) {
    dump(encode(self), out);
    if (self->store->key.size == 0) { return; }
    char salt[BACKUP_SALT_TEXT_SIZE];
    struct backup_cipher cipher;
    struct buf encrypted;
    buf_init(&encrypted, TEXT_BUF_MAX);
    backup_salt_make(salt);
    backup_cipher_init(&cipher, &self->store->key, salt, BACKUP_MANIFEST_FILE);
    backup_cipher_encrypt(&cipher, buf_slice(out), &encrypted);
    dump(json_pack("{s:i,s:s,s:o}", "format", FORMAT_SALTED, "salt", salt, "encrypted",
                   base64_json(buf_slice(&encrypted))),
         out);
    buf_deinit(&encrypted);
}

enum status backup_manifest_write(const struct backup_manifest *self, struct err *err) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    backup_manifest_encode(self, &text);
    const enum status st =
        backup_store_put(self->store, path_of(self, self->finished), buf_slice(&text), err);
    buf_deinit(&text);
    if (st == STATUS_OK && self->finished) {
        (void)self->store->remove(self->store, path_of(self, false), NULL);
    }
    return st;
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

// A salt becomes part of a path, so only its digits are taken.
static void get_salt(const json_t *object, char out[BACKUP_SALT_TEXT_SIZE]) {
    get_text(object, "salt", out, BACKUP_SALT_TEXT_SIZE);
    out[strspn(out, "0123456789abcdef")] = '\0';
}

static struct bytes *get_base64(const json_t *string) {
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
    get_text(object, "cluster_id", out->cluster_id, sizeof(out->cluster_id));
    out->salted = get_number(object, "format") == FORMAT_SALTED;
    out->compressed = json_is_true(json_object_get(object, "compressed"));
    out->keyspace_id = (uint32_t)get_number(object, "keyspace_id");
    out->timestamp = get_number(object, "timestamp");
    out->retention_ms = get_number(object, "retention_ms");
    out->ttl_ms = get_number(object, "ttl_ms");
    out->ending_rows = get_number(object, "rows_with_end");
    out->pin = get_number(object, "pin");
    out->state = (struct digest){get_number(object, "rows"), get_number(object, "bytes"),
                                 get_number(object, "rows_hash"),
                                 (uint32_t)get_number(object, "rows_crc32c")};
    out->last_key = get_base64(json_object_get(object, "last_key"));
    out->cuts = mem_alloc_array(json_array_size(cuts) + 1, sizeof(struct bytes *));
    for (; out->cut_count < json_array_size(cuts); out->cut_count++) {
        out->cuts[out->cut_count] = get_base64(json_array_get(cuts, out->cut_count));
    }
    out->objects = mem_alloc_array(json_array_size(objects) + 1, sizeof(*out->objects));
    for (; out->object_count < json_array_size(objects); out->object_count++) {
        const json_t *item = json_array_get(objects, out->object_count);
        struct backup_object *it = &out->objects[out->object_count];
        it->size = get_number(item, "size");
        it->rows = get_number(item, "rows");
        get_text(item, "sha256", it->sha256, sizeof(it->sha256));
        get_salt(item, it->salt);
    }
}

// Replaces *object, whatever the status.
static enum status load(struct slice text, json_t **object, struct err *err) {
    json_decref(*object);
    *object = json_loadb((const char *)text.data, text.size, 0, NULL);
    const uint64_t crc = get_number(*object, "crc32c");
    if (get_number(*object, "format") > FORMAT_SALTED) {
        return err_set(err, STATUS_NOT_SUPPORTED, "a newer release has written it");
    }
    if (json_object_del(*object, "crc32c") != 0 || crc != crc_of(*object)) {
        return err_set(err, STATUS_CORRUPT, "its manifest is damaged");
    }
    return STATUS_OK;
}

// With a key a plain manifest is refused: anyone who can write to the store could have made it.
static enum status decrypt(const struct backup_key *key, json_t **object, struct err *err) {
    const json_t *field = json_object_get(*object, "encrypted");
    if (field == NULL && key->size == 0) { return STATUS_OK; }
    if (field == NULL || key->size == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       field == NULL ? "it is not encrypted, but --key-file was given"
                                     : "it is encrypted: give --key-file");
    }
    char salt[BACKUP_SALT_TEXT_SIZE];
    struct backup_cipher cipher;
    struct buf text;
    struct bytes *encrypted = get_base64(field);
    buf_init(&text, TEXT_BUF_MAX);
    get_salt(*object, salt);
    backup_cipher_init(&cipher, key, salt, BACKUP_MANIFEST_FILE);
    const enum status st =
        backup_cipher_decrypt(&cipher, bytes_slice(encrypted), &text) == STATUS_OK
            ? load(buf_slice(&text), object, err)
            : err_set(err, STATUS_FAILED_PRECONDITION, "wrong key, or its manifest was altered");
    buf_deinit(&text);
    bytes_unref(encrypted);
    return st;
}

// `progress` under the name MANIFEST would pass for a backup of fewer rows.
static enum status check_name(const struct backup_manifest *self, const json_t *object,
                              struct err *err) {
    char id[BACKUP_ID_SIZE];
    get_text(object, "id", id, sizeof(id));
    if (get_number(object, "format") == FORMAT_SALTED && strcmp(id, self->folder) != 0) {
        return err_set(err, STATUS_CORRUPT, "its manifest belongs in folder %s", id);
    }
    if (self->finished && json_is_false(json_object_get(object, "finished"))) {
        return err_set(err, STATUS_CORRUPT, "its manifest is that of an unfinished backup");
    }
    return STATUS_OK;
}

enum status backup_manifest_decode(struct backup_manifest *self, struct slice text,
                                   struct err *err) {
    json_t *object = NULL;
    enum status st = load(text, &object, err);
    if (st == STATUS_OK) { st = decrypt(&self->store->key, &object, err); }
    if (st == STATUS_OK) { st = check_name(self, object, err); }
    if (st == STATUS_OK) {
        decode(object, self);
    } else {
        err_wrap(err, "backup %.100s", self->folder);
    }
    json_decref(object);
    return st;
}

enum status backup_manifest_read(struct backup_manifest *self, struct err *err) {
    // The backup may finish between the first two reads.
    static const bool finished[] = {true, false, true};
    const struct backup_range all = {0, MANIFEST_SIZE_MAX};
    enum status st = STATUS_NOT_FOUND;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (size_t i = 0; i < sizeof(finished) / sizeof(finished[0]) && st == STATUS_NOT_FOUND; i++) {
        self->finished = finished[i];
        st = self->store->get(self->store, path_of(self, self->finished), all, &text, err);
    }
    if (st == STATUS_OK) { st = backup_manifest_decode(self, buf_slice(&text), err); }
    buf_deinit(&text);
    return st;
}
