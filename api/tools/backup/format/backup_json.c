// SPDX-License-Identifier: Apache-2.0
// Numbers of 64 bits are strings, and bytes are base64. The field "crc32c" covers the compact,
// sorted form of all others. An encrypted object is wrapped in a second one, whose checksum tells
// damage from a wrong key.
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

// --- Fields

json_t *backup_json_from_number(uint64_t v) {
    return json_sprintf("%" PRIu64, v);
}

json_t *backup_json_from_bytes(struct slice bytes) {
    return json_text_encoded(bytes, text_base64);
}

uint64_t backup_json_number(const json_t *object, const char *name) {
    const json_t *member = json_object_get(object, name);
    return json_is_string(member) ? strtoull(json_string_value(member), NULL, 10)
                                  : (uint64_t)json_integer_value(member);
}

const char *backup_json_text(const json_t *object, const char *name) {
    return json_text_member(object, name);
}

// A salt becomes part of a path, so only its digits are taken.
void backup_json_salt(const json_t *object, char out[STORE_SALT_TEXT_SIZE]) {
    (void)snprintf(out, STORE_SALT_TEXT_SIZE, "%s", backup_json_text(object, "salt"));
    out[strspn(out, "0123456789abcdef")] = '\0';
}

struct bytes *backup_json_bytes(const json_t *string) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    (void)!text_unbase64(&key, slice_make(json_string_value(string), json_string_length(string)));
    struct bytes *copy = bytes_copy(buf_slice(&key));
    buf_deinit(&key);
    return copy;
}

// --- Files

static uint32_t crc_of(const json_t *object) {
    const size_t flags = JSON_COMPACT | JSON_SORT_KEYS;
    const size_t size = json_dumpb(object, NULL, 0, flags);
    char *text = mem_alloc(size + 1);
    (void)json_dumpb(object, text, size, flags);
    const uint32_t crc = crc32c_extend(0, slice_make(text, size));
    mem_free(text);
    return crc;
}

// Replaces `out` with the object and its checksum, and drops the object.
static void dump(json_t *object, struct buf *out) {
    buf_reset(out);
    (void)json_object_set_new(object, "crc32c", json_integer(crc_of(object)));
    (void)json_text_dump(out, object, JSON_INDENT(1));
    json_decref(object);
}

void backup_json_encode(const struct store_key *key, const char *context, json_t *object,
                        struct buf *out) {
    dump(object, out);
    if (key->size == 0) { return; }
    char salt[STORE_SALT_TEXT_SIZE];
    struct store_cipher cipher;
    struct buf encrypted;
    buf_init(&encrypted, TEXT_BUF_MAX);
    store_salt_make(salt);
    store_cipher_init(&cipher, key, salt, context);
    store_cipher_encrypt(&cipher, buf_slice(out), &encrypted);
    dump(json_pack("{s:i,s:s,s:o}", "format", BACKUP_FORMAT_SALTED, "salt", salt, "encrypted",
                   backup_json_from_bytes(buf_slice(&encrypted))),
         out);
    buf_deinit(&encrypted);
}

// Replaces *object, whatever the status.
static enum status load(struct slice text, json_t **object, struct err *err) {
    json_decref(*object);
    *object = json_loadb((const char *)text.data, text.size, 0, NULL);
    const uint64_t crc = backup_json_number(*object, "crc32c");
    if (backup_json_number(*object, "format") > BACKUP_FORMAT_SALTED) {
        return err_set(err, STATUS_NOT_SUPPORTED, "it was written by a newer release");
    }
    if (json_object_del(*object, "crc32c") != 0 || crc != crc_of(*object)) {
        return err_set(err, STATUS_CORRUPT, "its manifest is damaged");
    }
    return STATUS_OK;
}

// With a key a plain manifest is refused: anyone who can write to the store could have made it.
static enum status decrypt(const struct store_key *key, const char *context, json_t **object,
                           struct err *err) {
    const json_t *field = json_object_get(*object, "encrypted");
    if (field == NULL && key->size == 0) { return STATUS_OK; }
    if (field == NULL || key->size == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       field == NULL ? "it is not encrypted, but --key-file was given"
                                     : "it is encrypted: use --key-file");
    }
    char salt[STORE_SALT_TEXT_SIZE];
    struct store_cipher cipher;
    struct buf text;
    struct bytes *encrypted = backup_json_bytes(field);
    buf_init(&text, TEXT_BUF_MAX);
    backup_json_salt(*object, salt);
    store_cipher_init(&cipher, key, salt, context);
    const enum status st =
        store_cipher_decrypt(&cipher, bytes_slice(encrypted), &text) == STATUS_OK
            ? load(buf_slice(&text), object, err)
            : err_set(err, STATUS_FAILED_PRECONDITION, "wrong key, or its manifest was altered");
    buf_deinit(&text);
    bytes_unref(encrypted);
    return st;
}

enum status backup_json_decode(const struct store_key *key, const char *context, struct slice text,
                               json_t **out, struct err *err) {
    *out = NULL;
    const enum status st = load(text, out, err);
    return st == STATUS_OK ? decrypt(key, context, out, err) : st;
}
