// SPDX-License-Identifier: Apache-2.0
// Walks the protobuf descriptors, so that new counters appear in bundles and new strings do not.
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/tools/diagnose/bundle/allowlist.h"
#include "api/tools/diagnose/bundle/bundle.h"
#include "dataplane/base/utf8.h"

#include <inttypes.h>
#include <string.h>

static json_t *text_json(bool allowed, const char *text) {
    return json_string(allowed && utf8_is_valid(slice_from_string(text)) ? text : REDACTED);
}

json_t *redact_setting(const char *name, const char *value) {
    return text_json(allowlist_setting(name, value), value);
}

static json_t *unsigned_json(uint64_t value) {
    return value <= UINT64_C(1) << 53 ? json_integer((json_int_t)value)
                                      : json_sprintf("%" PRIu64, value);
}

static json_t *enum_json(const ProtobufCEnumDescriptor *type, int number) {
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(type, number);
    return value != NULL ? json_string(value->name) : json_integer(number);
}

static json_t *bytes_json(const char *field, ProtobufCBinaryData bytes) {
    if (strcmp(field, "cluster_id") != 0) { return text_json(bytes.len == 0, ""); }
    return json_text_encoded(slice_make(bytes.data, bytes.len), text_hex);
}

// NOLINTBEGIN(misc-no-recursion): the schema has no recursive messages.
static json_t *element_json(const char *message, const ProtobufCFieldDescriptor *field,
                            const void *array, size_t i) {
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        return json_integer(((const int32_t *)array)[i]);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        return json_integer(((const int64_t *)array)[i]);
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return json_integer(((const uint32_t *)array)[i]);
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return unsigned_json(((const uint64_t *)array)[i]);
    case PROTOBUF_C_TYPE_FLOAT:
        return json_real((double)((const float *)array)[i]);
    case PROTOBUF_C_TYPE_DOUBLE:
        return json_real(((const double *)array)[i]);
    case PROTOBUF_C_TYPE_BOOL:
        return json_boolean(((const protobuf_c_boolean *)array)[i]);
    case PROTOBUF_C_TYPE_ENUM:
        return enum_json(field->descriptor, ((const int *)array)[i]);
    case PROTOBUF_C_TYPE_STRING: {
        const char *text = ((char *const *)array)[i];
        return text_json(allowlist_message_field(message, field->name, text), text);
    }
    case PROTOBUF_C_TYPE_BYTES:
        return bytes_json(field->name, ((const ProtobufCBinaryData *)array)[i]);
    case PROTOBUF_C_TYPE_MESSAGE:
        return redact_message(((ProtobufCMessage *const *)array)[i]);
    }
    return json_null();
}

static json_t *field_json(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field) {
    const char *name = message->descriptor->short_name;
    const void *value = (const char *)message + field->offset;
    const void *quantifier = (const char *)message + field->quantifier_offset;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 &&
        *(const uint32_t *)quantifier != field->id) {
        return json_null();
    }
    if (field->label != PROTOBUF_C_LABEL_REPEATED) { return element_json(name, field, value, 0); }
    json_t *array = json_array();
    for (size_t i = 0; i < *(const size_t *)quantifier; i++) {
        (void)json_array_append_new(array, element_json(name, field, *(void *const *)value, i));
    }
    return array;
}

json_t *redact_message(const ProtobufCMessage *message) {
    if (message == NULL) { return json_null(); }
    json_t *object = json_object();
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        (void)json_object_set_new(object, field->name, field_json(message, field));
    }
    return object;
}
// NOLINTEND(misc-no-recursion)
