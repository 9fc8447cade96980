// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/json_text.h"
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"

#include <openssl/rand.h>

#include <inttypes.h>
#include <string.h>

enum { SALT_SIZE = 16, HASH_DIGITS = 2 * LEDGER_HASH_SIZE };

static const char *const kinds[] = {"start", "row", "put", "delete", "seal", "erase"};

static bool parse_kind(struct slice name, enum ledger_kind *out) {
    for (*out = LEDGER_START; *out <= LEDGER_ERASE; (*out)++) {
        if (slice_equal(name, slice_from_string(kinds[*out]))) { return true; }
    }
    return false;
}

struct slice ledger_entry_format(struct ledger_entry self, struct slice line,
                                 char out[LEDGER_ENTRY_SIZE]) {
    char digits[HASH_DIGITS + 1];
    const struct ledger_hash hash = ledger_hash_of(line, SLICE_EMPTY);
    (void)snprintf(out, LEDGER_ENTRY_SIZE, "%s %" PRIu64 " %s\n", kinds[self.kind], self.timestamp,
                   hex_format(hash.bytes, LEDGER_HASH_SIZE, digits));
    return slice_from_string(out);
}

enum status ledger_entry_parse(struct slice text, struct ledger_entry *out) {
    struct slice field;
    const bool valid = ledger_take_field(&text, ' ', &field) && parse_kind(field, &out->kind) &&
                       ledger_take_number(&text, ' ', &out->timestamp) &&
                       ledger_take_field(&text, '\n', &field) && field.size == HASH_DIGITS;
    return valid && text.size == 0 ? STATUS_OK : STATUS_CORRUPT;
}

// --- Reading

static struct slice text_of(const json_t *object, const char *name) {
    const json_t *member = json_object_get(object, name);
    return slice_make(json_string_value(member), json_string_length(member));
}

static bool parse_timestamp(const json_t *object, const char *name, uint64_t *out) {
    struct slice text = text_of(object, name);
    text.size += text.size > 0;  // includes the NUL
    return ledger_take_number(&text, '\0', out) && text.size == 0;
}

static bool parse_members(struct ledger_record *self) {
    if (ledger_kind_has_key(self->entry.kind)) {
        const struct slice encoded = text_of(self->json, "key_base64");
        text_add(&self->key, text_of(self->json, "key"));
        return (self->key.size > 0) != (encoded.size > 0) &&
               text_unbase64(&self->key, encoded) == STATUS_OK;
    }
    if (self->entry.kind != LEDGER_SEAL && text_of(self->json, "reason").size == 0) {
        return false;
    }
    if (self->entry.kind == LEDGER_ERASE) {
        const json_t *indexes = json_object_get(self->json, "indexes");
        json_int_t previous = 0;
        for (size_t i = 0; i < json_array_size(indexes); i++) {
            const json_int_t index = json_integer_value(json_array_get(indexes, i));
            if (index <= previous) { return false; }
            previous = index;
        }
        return previous > 0;
    }
    const struct slice cluster = text_of(self->json, "cluster_id");
    const json_int_t keyspace = json_integer_value(json_object_get(self->json, "keyspace_id"));
    if (cluster.size == 0 || cluster.size >= LEDGER_CLUSTER_ID_SIZE) { return false; }
    memcpy(self->source.cluster_id, cluster.data, cluster.size);
    self->source.keyspace_id = (uint32_t)keyspace;
    if (!parse_timestamp(self->json, "epoch", &self->source.epoch)) { self->source.epoch = 0; }
    return keyspace > 0 && keyspace <= UINT32_MAX &&
           parse_timestamp(self->json, "started_at", &self->source.started_at);
}

enum status ledger_record_parse(struct slice line, struct ledger_record *out) {
    *out =
        (struct ledger_record){.json = json_loadb((const char *)line.data, line.size,
                                                  JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL)};
    buf_init(&out->key, TEXT_BUF_MAX);
    const bool valid = parse_kind(text_of(out->json, "kind"), &out->entry.kind) &&
                       parse_timestamp(out->json, "timestamp", &out->entry.timestamp) &&
                       parse_members(out);
    return valid ? STATUS_OK : STATUS_CORRUPT;
}

void ledger_record_deinit(struct ledger_record *self) {
    json_decref(self->json);
    buf_deinit(&self->key);
}

// --- Writing

void ledger_members_format(const json_t *members, struct buf *out) {
    ASSERT(json_object_size(members) > 0);
    if (!json_text_dump(out, members, JSON_COMPACT | JSON_EMBED)) {
        FATAL("out of memory for a record");
    }
}

void ledger_record_format(struct ledger_entry entry, const json_t *members, struct buf *out) {
    uint8_t salt[SALT_SIZE];
    char text[TEXT_SIZE];
    if (RAND_bytes(salt, SALT_SIZE) != 1) { FATAL("no random bytes for a salt"); }
    text_addf(out, "{\"kind\":\"%s\",\"timestamp\":\"%" PRIu64 "\",\"timestamp_text\":\"%s\",",
              kinds[entry.kind], entry.timestamp, text_format_timestamp(entry.timestamp, text));
    ledger_members_format(members, out);
    text_addf(out, ",\"salt\":\"%s\"}", hex_format(salt, SALT_SIZE, text));
}

json_t *ledger_source_json(const struct ledger_source *self) {
    return json_pack("{s:s,s:I,s:o,s:o*}", "cluster_id", self->cluster_id, "keyspace_id",
                     (json_int_t)self->keyspace_id, "started_at",
                     json_sprintf("%" PRIu64, self->started_at), "epoch",
                     self->epoch != 0 ? json_sprintf("%" PRIu64, self->epoch) : NULL);
}
