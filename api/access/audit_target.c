// SPDX-License-Identifier: Apache-2.0
// Describes any request by its descriptor, so a new field is audited without a line here. Fields of
// bytes are keys and show as their hash, except the prefix of a grant, which is what was granted.
#include "api/access/audit.h"
#include "dataplane/base/hex.h"

#include <openssl/sha.h>

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SECRET_DIGITS_MIN = 32, NUMBER_SIZE = 24 };
static const char CUT[] = "...";

struct text {
    char *data;
    size_t size;
    bool is_cut;
};

static void put(struct text *self, const char *more) {
    const size_t size = strlen(more);
    self->is_cut = self->is_cut || self->size + size + sizeof(CUT) > AUDIT_TARGET_SIZE;
    if (self->is_cut) { return; }
    memcpy(self->data + self->size, more, size + 1);
    self->size += size;
}

// Returns whether the text has "lc_<digits>_" and a long run of hexadecimal digits: a token that
// was pasted in place of a name.
static bool holds_token(struct slice text) {
    for (size_t at = 0; at < text.size; at++) {
        if (!slice_has_prefix(slice_make(text.data + at, text.size - at), SLICE_LITERAL("lc_"))) {
            continue;
        }
        size_t end = at + strlen("lc_");
        while (end < text.size && (isxdigit(text.data[end]) || text.data[end] == '_')) {
            end++;
        }
        if (end - at > SECRET_DIGITS_MIN) { return true; }
    }
    return false;
}

static void put_escaped(struct text *self, struct slice value) {
    if (holds_token(value)) {
        put(self, "(token)");
        return;
    }
    for (size_t i = 0; i < value.size && !self->is_cut; i++) {
        const uint8_t c = value.data[i];
        const bool is_plain = c > ' ' && c < 0x7f && strchr("\"\\%={}", c) == NULL;
        char shown[4];
        (void)snprintf(shown, sizeof(shown), is_plain ? "%c" : "%%%02X", c);
        put(self, shown);
    }
}

void audit_hash(struct slice key, char out[AUDIT_HASH_SIZE]) {
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)SHA256(key.data, key.size, digest);
    (void)hex_format(digest, AUDIT_HASH_SIZE / 2, out);
}

static size_t size_of(ProtobufCType type) {
    switch (type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM:
        break;
    }
    return sizeof(uint32_t);
}

static uint64_t number_at(const void *value, size_t size) {
    return size == sizeof(uint64_t) ? *(const uint64_t *)value : *(const uint32_t *)value;
}

static bool is_default(const ProtobufCFieldDescriptor *field, const void *value) {
    if (field->type == PROTOBUF_C_TYPE_STRING) { return **(char *const *)value == '\0'; }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) { return *(void *const *)value == NULL; }
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        return ((const ProtobufCBinaryData *)value)->len == 0;
    }
    return number_at(value, size_of(field->type)) == 0;
}

static void put_number(struct text *self, const ProtobufCFieldDescriptor *field, uint64_t number) {
    const ProtobufCEnumValue *named =
        field->type == PROTOBUF_C_TYPE_ENUM
            ? protobuf_c_enum_descriptor_get_value(field->descriptor, (int)number)
            : NULL;
    char digits[NUMBER_SIZE];
    (void)snprintf(digits, sizeof(digits),
                   field->type == PROTOBUF_C_TYPE_SINT64 ? "%" PRId64 : "%" PRIu64, number);
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        put(self, number != 0 ? "true" : "false");
    } else {
        put(self, named != NULL ? named->name : digits);
    }
}

static void put_bytes(struct text *self, const char *name, const ProtobufCBinaryData *bytes) {
    char hash[AUDIT_HASH_SIZE];
    if (strcmp(name, "prefix") == 0) {
        put_escaped(self, slice_make(bytes->data, bytes->len));
        return;
    }
    audit_hash(slice_make(bytes->data, bytes->len), hash);
    put(self, "#");
    put(self, hash);
}

static void put_message(struct text *self, const ProtobufCMessage *message);

// NOLINTNEXTLINE(misc-no-recursion): as deep as the schema, where no message holds its own type
static void put_value(struct text *self, const ProtobufCFieldDescriptor *field, const void *value) {
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        put(self, "{");
        put_message(self, *(const ProtobufCMessage *const *)value);
        put(self, "}");
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        put_escaped(self, slice_from_string(*(char *const *)value));
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        put_bytes(self, field->name, value);
    } else {
        put_number(self, field, number_at(value, size_of(field->type)));
    }
}

// Returns how many values of the field are to be shown, and where they lie.
static size_t values_of(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                        const char **out) {
    const void *quantifier = (const char *)message + field->quantifier_offset;
    const void *member = (const char *)message + field->offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        *out = *(const char *const *)member;
        return *(const size_t *)quantifier;
    }
    *out = member;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return *(const uint32_t *)quantifier == field->id;
    }
    return !is_default(field, member);
}

// NOLINTNEXTLINE(misc-no-recursion): see put_value
static void put_message(struct text *self, const ProtobufCMessage *message) {
    const size_t start = self->size;
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const char *values = NULL;
        const size_t count = values_of(message, field, &values);
        if (count == 0) { continue; }
        put(self, self->size > start ? " " : "");
        put(self, field->name);
        for (size_t k = 0; k < count && !self->is_cut; k++) {
            put(self, k == 0 ? ":" : ",");
            put_value(self, field, values + k * size_of(field->type));
        }
    }
}

void audit_target(const ProtobufCMessage *request, char out[AUDIT_TARGET_SIZE]) {
    struct text text = {.data = out};
    out[0] = '\0';
    put_message(&text, request);
    if (text.is_cut) { memcpy(out + text.size, CUT, sizeof(CUT)); }
}

void audit_name(struct slice name, char out[AUDIT_TARGET_SIZE]) {
    struct text text = {.data = out};
    out[0] = '\0';
    put_escaped(&text, name);
    if (text.is_cut) { memcpy(out + text.size, CUT, sizeof(CUT)); }
}
