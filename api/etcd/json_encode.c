// SPDX-License-Identifier: Apache-2.0
// Reads the wire format directly. It already omits default values, and keeps the elements of a
// repeated field together.
#include "api/etcd/etcd_codec.h"
#include "dataplane/base/assert.h"

#include <openssl/evp.h>

#include <inttypes.h>
#include <stdio.h>

void json_put_text(struct proto_writer *w, const char *text) {
    if (w->status == STATUS_OK) { w->status = buf_append(w->buf, slice_from_string(text)); }
}

void json_put_number(struct proto_writer *w, uint64_t number) {
    char digits[24];
    (void)snprintf(digits, sizeof(digits), "%" PRIu64, number);
    json_put_text(w, digits);
}

void json_put_string(struct proto_writer *w, struct slice text) {
    json_put_text(w, "\"");
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        char piece[8] = {(char)c};
        if (c < ' ' || c > '~') { (void)snprintf(piece, sizeof(piece), "\\u%04x", c); }
        if (c == '"' || c == '\\') { json_put_text(w, "\\"); }
        json_put_text(w, piece);
    }
    json_put_text(w, "\"");
}

static void put_base64(struct proto_writer *w, struct slice bytes) {
    const size_t size = (bytes.size + 2) / 3 * 4;
    if (w->status == STATUS_OK) { w->status = buf_reserve(w->buf, size + 1); }
    if (w->status != STATUS_OK) { return; }
    (void)EVP_EncodeBlock(buf_room(w->buf, size + 1), bytes.data, (int)bytes.size);
    buf_filled(w->buf, size);
}

static void put_quoted(struct proto_writer *w, const ProtobufCFieldDescriptor *known,
                       const struct proto_field *field) {
    json_put_text(w, "\"");
    if (known->type == PROTOBUF_C_TYPE_BYTES) {
        put_base64(w, field->bytes);
    } else if (known->type == PROTOBUF_C_TYPE_ENUM) {
        const ProtobufCEnumValue *value =
            protobuf_c_enum_descriptor_get_value(known->descriptor, (int)field->value);
        ASSERT(value != NULL);
        json_put_text(w, value->name);
    } else if (known->type == PROTOBUF_C_TYPE_INT64 && (int64_t)field->value < 0) {
        json_put_text(w, "-");
        json_put_number(w, 0 - field->value);
    } else {
        ASSERT(field->type == PROTO_VARINT);
        json_put_number(w, field->value);
    }
    json_put_text(w, "\"");
}

static bool is_repeated(const ProtobufCFieldDescriptor *known) {
    return known != NULL && known->label == PROTOBUF_C_LABEL_REPEATED;
}

// Writes what comes between the value of `previous`, if any, and that of `known`.
static void put_name(struct proto_writer *w, const ProtobufCFieldDescriptor *previous,
                     const ProtobufCFieldDescriptor *known) {
    if (known != previous && is_repeated(previous)) { json_put_text(w, "]"); }
    if (previous != NULL) { json_put_text(w, ","); }
    if (known == previous) { return; }
    json_put_text(w, "\"");
    json_put_text(w, known->name);
    json_put_text(w, is_repeated(known) ? "\":[" : "\":");
}

// NOLINTNEXTLINE(misc-no-recursion): a response is about as deep as its request.
void json_put_response(struct proto_writer *w, const ProtobufCMessageDescriptor *type,
                       struct slice message) {
    const ProtobufCFieldDescriptor *previous = NULL;
    struct proto_reader reader;
    proto_reader_init(&reader, message);
    json_put_text(w, "{");
    for (struct proto_field field; proto_next(&reader, &field);) {
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(type, field.number);
        if (known == NULL) { continue; }
        put_name(w, previous, known);
        previous = known;
        if (known->type == PROTOBUF_C_TYPE_MESSAGE) {
            json_put_response(w, known->descriptor, field.bytes);
        } else if (known->type == PROTOBUF_C_TYPE_STRING) {
            json_put_string(w, field.bytes);
        } else if (known->type == PROTOBUF_C_TYPE_BOOL) {
            json_put_text(w, "true");
        } else {
            put_quoted(w, known, &field);
        }
    }
    ASSERT(reader.status == STATUS_OK);
    json_put_text(w, is_repeated(previous) ? "]}" : "}");
}
