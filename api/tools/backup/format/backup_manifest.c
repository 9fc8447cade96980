// SPDX-License-Identifier: Apache-2.0
// A manifest is JSON, so that people and scripts can read it. Older releases ignore the fields
// "definition" and "records".
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <string.h>
#include <time.h>

void backup_id_make(const char *name, uint64_t timestamp, uint64_t pin, char out[BACKUP_ID_SIZE]) {
    const time_t seconds = (time_t)(hlc_wall_us((struct hlc_ts){timestamp}) / 1000000);
    char time_text[20];
    struct tm parts;
    (void)strftime(time_text, sizeof(time_text), "%Y%m%d-%H%M%S", gmtime_r(&seconds, &parts));
    (void)snprintf(out, BACKUP_ID_SIZE, "%s-%s-%04x", name, time_text, (unsigned)(pin >> 48));
}

const char *backup_object_name(const struct backup_object *object, size_t place,
                               char out[BACKUP_NAME_SIZE]) {
    (void)snprintf(out, BACKUP_NAME_SIZE, "%06zu%s%s.%s", place + 1,
                   object->salt[0] != '\0' ? "-" : "", object->salt,
                   object->of_records ? "records" : "rows");
    return out;
}

static struct store_path path_of(const struct backup_manifest *self, bool finished) {
    return (struct store_path){self->folder,
                               finished ? BACKUP_MANIFEST_FILE : BACKUP_PROGRESS_FILE};
}

uint64_t backup_manifest_age_us(const struct backup_manifest *self) {
    const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
    const uint64_t then_us = hlc_wall_us((struct hlc_ts){self->timestamp});
    return now_us > then_us ? now_us - then_us : 0;
}

void backup_manifest_deinit(struct backup_manifest *self) {
    for (size_t i = 0; i < self->cut_count; i++) {
        bytes_unref(self->cuts[i]);
    }
    mem_free(self->cuts);
    mem_free(self->objects);
    mem_free(self->records.objects);
    bytes_unref(self->last_key);
    json_decref(self->definition);
}

struct backup_manifest backup_manifest_records(const struct backup_manifest *self) {
    struct backup_manifest view = {.store = self->store,
                                   .salted = self->salted,
                                   .compressed = self->compressed,
                                   .of_records = true,
                                   .objects = self->records.objects,
                                   .object_count = self->records.object_count,
                                   .state = self->records.state};
    memcpy(view.folder, self->folder, sizeof(view.folder));
    memcpy(view.id, self->id, sizeof(view.id));
    return view;
}

bool backup_manifest_has_ends(const struct backup_manifest *self) {
    return self->ttl_ms != 0 || self->ending_rows != 0;
}

uint64_t backup_manifest_size(const struct backup_manifest *self) {
    uint64_t size = 0;
    for (size_t i = 0; i < self->object_count; i++) {
        size += self->objects[i].size;
    }
    for (size_t i = 0; i < self->records.object_count; i++) {
        size += self->records.objects[i].size;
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
    cli_json_u64(object, "records", self->records.state.rows);
    cli_json_bool(object, "records_exact", self->records.saved && !self->records.inexact);
    return object;
}

void backup_object_codec(const struct backup_manifest *backup, size_t place, const char *salt,
                         struct store_codec *out) {
    char context[BACKUP_ID_SIZE + TEXT_SIZE];
    (void)snprintf(context, sizeof(context), "%s/%zu", backup->id, place + 1);
    store_codec_init(out, &backup->store->key, salt, context);
    out->compressed = backup->compressed;
}

// --- Writing

static json_t *encode_objects(const struct backup_manifest *self) {
    json_t *objects = json_array();
    for (size_t n = 0; n < self->object_count; n++) {
        const struct backup_object *it = &self->objects[n];
        (void)json_array_append_new(objects,
                                    json_pack("{s:I,s:I,s:s}", "size", (json_int_t)it->size, "rows",
                                              (json_int_t)it->rows, "sha256", it->sha256));
        if (self->salted) { cli_json_string(json_array_get(objects, n), "salt", it->salt); }
    }
    return json_pack("{s:I,s:I,s:o,s:I,s:o}", "rows", (json_int_t)self->state.rows, "bytes",
                     (json_int_t)self->state.bytes, "rows_hash",
                     backup_json_from_number(self->state.hash), "rows_crc32c",
                     (json_int_t)self->state.crc, "objects", objects);
}

static json_t *encode_records(const struct backup_manifest *self) {
    const struct backup_manifest view = backup_manifest_records(self);
    json_t *object = encode_objects(&view);
    cli_json_bool(object, "inexact", self->records.inexact);
    (void)json_object_set_new(object, "outcomes_after",
                              backup_json_from_number(self->records.outcomes_after));
    return object;
}

static json_t *encode(const struct backup_manifest *self) {
    json_t *cuts = json_array();
    for (size_t i = 0; i < self->cut_count; i++) {
        (void)json_array_append_new(cuts, backup_json_from_bytes(bytes_slice(self->cuts[i])));
    }
    const int unsalted = backup_manifest_has_ends(self) ? BACKUP_FORMAT_ENDS : BACKUP_FORMAT_PLAIN;
    json_t *object = json_pack(
        "{s:i,s:s,s:s,s:s,s:I,s:o,s:I,s:o,s:o,s:o}", "format",
        self->salted ? BACKUP_FORMAT_SALTED : unsalted, "id", self->id, "parent", self->parent,
        "keyspace", self->keyspace, "keyspace_id", (json_int_t)self->keyspace_id, "timestamp",
        backup_json_from_number(self->timestamp), "retention_ms", (json_int_t)self->retention_ms,
        "pin", backup_json_from_number(self->pin), "last_key",
        backup_json_from_bytes(bytes_slice(self->last_key)), "cuts", cuts);
    (void)json_object_update_new(object, encode_objects(self));
    if (self->records.saved) { (void)json_object_set_new(object, "records", encode_records(self)); }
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

void backup_manifest_encode(const struct backup_manifest *self, struct buf *out) {
    backup_json_encode(&self->store->key, BACKUP_MANIFEST_FILE, encode(self), out);
}

enum status backup_manifest_write(const struct backup_manifest *self, struct err *err) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    backup_manifest_encode(self, &text);
    const enum status st =
        store_put(self->store, path_of(self, self->finished), buf_slice(&text), err);
    buf_deinit(&text);
    if (st == STATUS_OK && self->finished) {
        (void)self->store->remove(self->store, path_of(self, false), NULL);
    }
    return st;
}

// --- Reading

static void get_text(const json_t *object, const char *name, char *out, size_t size) {
    (void)snprintf(out, size, "%s", backup_json_text(object, name));
}

static void decode_objects(const json_t *object, struct backup_manifest *out) {
    const json_t *objects = json_object_get(object, "objects");
    out->state =
        (struct digest){backup_json_number(object, "rows"), backup_json_number(object, "bytes"),
                        backup_json_number(object, "rows_hash"),
                        (uint32_t)backup_json_number(object, "rows_crc32c")};
    out->objects = mem_alloc_array(json_array_size(objects) + 1, sizeof(*out->objects));
    for (; out->object_count < json_array_size(objects); out->object_count++) {
        const json_t *item = json_array_get(objects, out->object_count);
        struct backup_object *it = &out->objects[out->object_count];
        it->size = backup_json_number(item, "size");
        it->rows = backup_json_number(item, "rows");
        get_text(item, "sha256", it->sha256, sizeof(it->sha256));
        backup_json_salt(item, it->salt);
        it->of_records = out->of_records;
    }
}

static void decode_records(const json_t *object, struct backup_records *out) {
    struct backup_manifest view = {.of_records = true};
    decode_objects(object, &view);
    *out = (struct backup_records){.saved = object != NULL,
                                   .inexact = json_is_true(json_object_get(object, "inexact")),
                                   .outcomes_after = backup_json_number(object, "outcomes_after"),
                                   .objects = view.objects,
                                   .object_count = view.object_count,
                                   .state = view.state};
}

static void decode(const json_t *object, struct backup_manifest *out) {
    const json_t *cuts = json_object_get(object, "cuts");
    json_t *definition = json_object_get(object, "definition");
    out->definition = json_is_object(definition) ? json_incref(definition) : NULL;
    get_text(object, "id", out->id, sizeof(out->id));
    get_text(object, "parent", out->parent, sizeof(out->parent));
    get_text(object, "keyspace", out->keyspace, sizeof(out->keyspace));
    get_text(object, "cluster_id", out->cluster_id, sizeof(out->cluster_id));
    out->salted = backup_json_number(object, "format") == BACKUP_FORMAT_SALTED;
    out->compressed = json_is_true(json_object_get(object, "compressed"));
    out->keyspace_id = (uint32_t)backup_json_number(object, "keyspace_id");
    out->timestamp = backup_json_number(object, "timestamp");
    out->retention_ms = backup_json_number(object, "retention_ms");
    out->ttl_ms = backup_json_number(object, "ttl_ms");
    out->ending_rows = backup_json_number(object, "rows_with_end");
    out->pin = backup_json_number(object, "pin");
    out->last_key = backup_json_bytes(json_object_get(object, "last_key"));
    out->cuts = mem_alloc_array(json_array_size(cuts) + 1, sizeof(struct bytes *));
    for (; out->cut_count < json_array_size(cuts); out->cut_count++) {
        out->cuts[out->cut_count] = backup_json_bytes(json_array_get(cuts, out->cut_count));
    }
    decode_objects(object, out);
    decode_records(json_object_get(object, "records"), &out->records);
}

// `progress` under the name MANIFEST would pass for a backup of fewer rows.
static enum status check_name(const struct backup_manifest *self, const json_t *object,
                              struct err *err) {
    char id[BACKUP_ID_SIZE];
    get_text(object, "id", id, sizeof(id));
    if (backup_json_number(object, "format") == BACKUP_FORMAT_SALTED &&
        strcmp(id, self->folder) != 0) {
        return err_set(err, STATUS_CORRUPT, "its manifest belongs in directory %s", id);
    }
    if (self->finished && json_is_false(json_object_get(object, "finished"))) {
        return err_set(err, STATUS_CORRUPT, "its manifest describes an unfinished backup");
    }
    return STATUS_OK;
}

enum status backup_manifest_decode(struct backup_manifest *self, struct slice text,
                                   struct err *err) {
    json_t *object = NULL;
    enum status st =
        backup_json_decode(&self->store->key, BACKUP_MANIFEST_FILE, text, &object, err);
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
    const struct store_range all = {0, BACKUP_JSON_SIZE_MAX};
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
