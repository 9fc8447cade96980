// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/json_fields.h"

#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "dataplane/base/assert.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

enum { WORD_SIZE = 48 };

struct item {
    char name[WORD_SIZE];
    char field[WORD_SIZE];  // empty for name={list}
    char style[WORD_SIZE];
    char column[WORD_SIZE];
    bool optional;
    char bracket;      // '{', '(' or 0
    const char *list;  // follows the bracket
};

// --- The list

static const char *parse_word(const char *at, char out[WORD_SIZE]) {
    const size_t size = strspn(at, "abcdefghijklmnopqrstuvwxyz0123456789_");
    ASSERT(size < WORD_SIZE);
    (void)snprintf(out, WORD_SIZE, "%.*s", (int)size, at);
    return at + size;
}

// Returns the start of the next item.
static const char *parse_item(const char *at, struct item *out) {
    *out = (struct item){0};
    const char *end = parse_word(at, out->name);
    ASSERT(end != at);
    at = parse_word(*end == '=' ? end + 1 : at, out->field);
    out->optional = *at == '?';
    at += out->optional;
    if (*at == ':') { at = parse_word(at + 1, out->style); }
    if (*at == '[') {
        const size_t size = strcspn(++at, "]");
        ASSERT(size < WORD_SIZE && at[size] == ']');
        memcpy(out->column, at, size);
        at += size + 1;
    }
    if (*at == '{' || *at == '(') {
        out->bracket = *at++;
        out->list = at;
        for (int depth = 1; depth > 0; at++) {
            ASSERT(*at != '\0');
            depth += (*at == '{' || *at == '(') - (*at == '}' || *at == ')');
        }
    }
    return at + strspn(at, " ");
}

static bool has_style(const struct item *item, const char *style) {
    return strcmp(item->style, style) == 0;
}

// --- Values. A singular field is an array of one.

// Returns a number, the length of a text, or whether a message is set.
static uint64_t number_at(ProtobufCType type, const void *array, size_t i) {
    switch (type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM:
        return (uint64_t)((const int32_t *)array)[i];
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return ((const uint32_t *)array)[i];
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return ((const uint64_t *)array)[i];
    case PROTOBUF_C_TYPE_STRING:
        return strlen(((char *const *)array)[i]);
    case PROTOBUF_C_TYPE_BYTES:
        return ((const ProtobufCBinaryData *)array)[i].len;
    case PROTOBUF_C_TYPE_MESSAGE:
        return ((ProtobufCMessage *const *)array)[i] != NULL;
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_DOUBLE:
        break;
    }
    ASSERT(false);  // the schema has no such field
    return 0;
}

static struct slice bytes_at(const void *array, size_t i) {
    const ProtobufCBinaryData *bytes = &((const ProtobufCBinaryData *)array)[i];
    return slice_make(bytes->data, bytes->len);
}

// The values of NodeState begin with NODE_STATE_, which has one underscore for each capital.
static json_t *enum_json(const ProtobufCEnumDescriptor *type, int number) {
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(type, number);
    if (value == NULL) { return json_string("?"); }
    const char *rest = value->name;
    for (const char *at = type->short_name; *at != '\0'; at++) {
        rest += isupper((unsigned char)*at) ? 2 : 1;
    }
    char name[WORD_SIZE] = "";
    for (size_t i = 0; rest[i] != '\0' && i + 1 < WORD_SIZE; i++) {
        name[i] = (char)tolower((unsigned char)rest[i]);
    }
    return json_string(strcmp(name, "unspecified") == 0 ? "unknown" : name);
}

// NOLINTBEGIN(misc-no-recursion): the depth is that of the list, which is a constant.
static json_t *element_json(const struct item *item, const ProtobufCFieldDescriptor *field,
                            const void *array, size_t i) {
    const ProtobufCType type = field->type;
    const uint64_t number = number_at(type, array, i);
    if (type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *message = ((ProtobufCMessage *const *)array)[i];
        if (message == NULL) { return json_null(); }
        return item->list != NULL ? json_of(message, item->list) : admin_json_message(message);
    }
    if (has_style(item, "hex")) {
        return type == PROTOBUF_C_TYPE_BYTES ? json_text_encoded(bytes_at(array, i), text_hex)
                                             : json_sprintf("%016" PRIx64, number);
    }
    ASSERT(type != PROTOBUF_C_TYPE_BYTES);
    if (type == PROTOBUF_C_TYPE_STRING) { return json_string(((char *const *)array)[i]); }
    if (type == PROTOBUF_C_TYPE_ENUM) { return enum_json(field->descriptor, (int)number); }
    return type == PROTOBUF_C_TYPE_BOOL ? json_boolean(number) : json_integer((json_int_t)number);
}

static void add_singular(json_t *object, const struct item *item,
                         const ProtobufCFieldDescriptor *field, const void *value) {
    const uint64_t number = number_at(field->type, value, 0);
    const bool is_wide =
        field->type == PROTOBUF_C_TYPE_UINT64 || field->type == PROTOBUF_C_TYPE_FIXED64;
    if (has_style(item, "time")) {
        cli_json_timestamp(object, item->name, number);
    } else if (has_style(item, "null") && number == 0) {
        cli_json_string(object, item->name, NULL);
    } else if (is_wide && !has_style(item, "hex")) {
        cli_json_u64(object, item->name, number);
    } else if (field->type == PROTOBUF_C_TYPE_BYTES && !has_style(item, "hex")) {
        cli_json_bytes(object, item->name, bytes_at(value, 0));
    } else {
        cli_json_set(object, item->name, element_json(item, field, value, 0));
    }
}

static void visit_singular(const struct json_fields_visitor *visitor, const struct item *item,
                           const ProtobufCFieldDescriptor *field, const void *value) {
    struct json_fields_value cell = {.is_text = true, .number = number_at(field->type, value, 0)};
    json_t *name = NULL;
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        cell.text = bytes_at(value, 0);
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        cell.text = slice_from_string(*(char *const *)value);
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        cell.text = slice_from_string(cell.number != 0 ? "yes" : "no");
    } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
        name = enum_json(field->descriptor, (int)cell.number);
        cell.text = slice_from_string(json_string_value(name));
    } else {
        cell.is_text = false;
        cell.format = has_style(item, "time") || has_style(item, "hex") ? item->style : NULL;
    }
    visitor->visit(visitor->ctx, item->column, &cell);
    json_decref(name);
}

static void add_field(json_t *object, const ProtobufCMessage *message, const struct item *item,
                      const struct json_fields_visitor *visitor) {
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, item->field);
    ASSERT(field != NULL);
    ASSERT((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0);
    const void *value = (const char *)message + field->offset;
    const size_t *count = (const void *)((const char *)message + field->quantifier_offset);
    const bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
    const bool is_set = repeated ? *count > 0 : number_at(field->type, value, 0) != 0;
    if (!is_set && (item->optional || item->bracket == '(')) { return; }
    if (item->bracket == '(') {
        json_fields_visit(object, message, item->list, visitor);
    } else if (repeated) {
        json_t *array = cli_json_array(object, item->name);
        for (size_t i = 0; i < *count; i++) {
            (void)json_array_append_new(array, element_json(item, field, *(void *const *)value, i));
        }
    } else {
        add_singular(object, item, field, value);
        if (visitor != NULL && item->column[0] != '\0') {
            visit_singular(visitor, item, field, value);
        }
    }
}

void json_fields_visit(json_t *object, const void *message, const char *list,
                       const struct json_fields_visitor *visitor) {
    while (*list != '\0' && *list != '}' && *list != ')') {
        struct item item;
        list = parse_item(list, &item);
        ASSERT(item.style[0] == '\0' || has_style(&item, "time") || has_style(&item, "hex") ||
               has_style(&item, "null"));
        if (item.field[0] != '\0') {
            add_field(object, message, &item, visitor);
        } else {
            ASSERT(item.bracket == '{');
            cli_json_set(object, item.name, json_of(message, item.list));
        }
    }
}

json_t *json_fields(json_t *object, const void *message, const char *list) {
    json_fields_visit(object, message, list, NULL);
    return object;
}

json_t *json_of(const void *message, const char *list) {
    return json_fields(json_object(), message, list);
}
// NOLINTEND(misc-no-recursion)
