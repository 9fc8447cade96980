// SPDX-License-Identifier: Apache-2.0
// Jansson parses. The result is encoded as protobuf, so that both ports hand the same bytes to the
// same checks.
#include "api/etcd/etcd_codec.h"
#include "dataplane/base/assert.h"

#include <jansson.h>

#include <ctype.h>
#include <string.h>

// A transaction takes an array as well as its two messages.
enum { DEPTH_MAX = ETCD_MESSAGE_DEPTH_MAX * 3 / 2 + 1, NAME_SIZE = 32 };
#define EXACT_DOUBLE_MAX 9007199254740992.0
#define FIFTEEN_DIGITS   INT64_C(100000000000000)

// Jansson takes up to 100 times the size of the text, so count the values first.
static const char *check_shape(struct slice text) {
    uint32_t depth = 0;
    uint32_t count = 0;
    bool is_quoted = false;
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        if (c == '"') { is_quoted = !is_quoted; }
        if (is_quoted) {
            i += c == '\\';
            continue;
        }
        const bool opens = c == '{' || c == '[';
        if (opens && ++depth > DEPTH_MAX) { return ETCD_TOO_DEEP; }
        if ((opens || c == ',') && ++count > ETCD_MESSAGE_FIELDS_MAX) {
            return ETCD_TOO_MANY_FIELDS;
        }
        if ((c == '}' || c == ']') && depth > 0) { depth--; }
    }
    return NULL;
}

// --- Scalars ---

static struct slice text_of(const json_t *value) {
    return slice_make(json_string_value(value), json_string_length(value));
}

// Accepts the standard and the URL-safe alphabet. Returns -1 for other characters.
static int base64_digit(uint8_t c) {
    if (c >= 'A' && c <= 'Z') { return c - 'A'; }
    if (c >= 'a' && c <= 'z') { return c - 'a' + 26; }
    if (c >= '0' && c <= '9') { return c - '0' + 52; }
    if (c == '+' || c == '-') { return 62; }
    return c == '/' || c == '_' ? 63 : -1;
}

// Padding is optional. Line breaks are skipped, because the base64 command writes them.
static bool put_base64(struct proto_writer *w, uint32_t number, struct slice text) {
    const size_t size_max = text.size * 3 / 4;
    const size_t mark = proto_open(w, number, size_max);
    if (w->status == STATUS_OK) { w->status = buf_reserve(w->buf, size_max); }
    if (w->status != STATUS_OK) { return true; }
    uint32_t bits = 0;
    uint32_t bit_count = 0;
    uint32_t padding = 0;
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        padding += c == '=';
        if (c == '=' || c == '\n' || c == '\r') { continue; }
        const int digit = base64_digit(c);
        if (digit < 0 || padding > 0) { return false; }
        bits = bits << 6 | (uint32_t)digit;
        bit_count += 6;
        if (bit_count < 8) { continue; }
        bit_count -= 8;
        w->buf->data[w->buf->size] = (uint8_t)(bits >> bit_count);
        buf_filled(w->buf, 1);
    }
    proto_close(w, mark);
    return bit_count < 6 && (padding == 0 || padding == bit_count / 2);
}

static bool read_digits(struct slice text, bool is_signed, uint64_t *out) {
    const bool is_negative = is_signed && slice_has_prefix(text, SLICE_LITERAL("-"));
    uint64_t value = 0;
    for (size_t i = is_negative; i < text.size; i++) {
        if (!isdigit(text.data[i]) || __builtin_mul_overflow(value, 10U, &value) ||
            __builtin_add_overflow(value, (uint64_t)(text.data[i] - '0'), &value)) {
            return false;
        }
    }
    *out = is_negative ? 0 - value : value;
    return text.size > (size_t)is_negative &&
           (!is_signed || value <= (uint64_t)INT64_MAX + is_negative);
}

// Lua's cjson keeps 14 digits. A watch can start at the lowest revision that rounds to the number,
// which repeats events at worst. Any other field would silently mean something else.
static bool read_real(const ProtobufCFieldDescriptor *field, double real, int64_t *out) {
    if (real <= -EXACT_DOUBLE_MAX || real >= EXACT_DOUBLE_MAX) { return false; }
    *out = (int64_t)real;
    if ((double)*out != real) { return false; }
    int64_t step = 1;
    while (*out / step / FIFTEEN_DIGITS != 0) {
        step *= 10;
    }
    if (step == 1 || *out % step != 0) { return true; }
    *out -= step / 2;
    return strcmp(field->name, "start_revision") == 0;
}

static bool read_integer(const ProtobufCFieldDescriptor *field, const json_t *value,
                         uint64_t *out) {
    const bool is_signed = field->type == PROTOBUF_C_TYPE_INT64;
    ASSERT(is_signed || field->type == PROTOBUF_C_TYPE_UINT64);
    if (json_is_string(value)) { return read_digits(text_of(value), is_signed, out); }
    int64_t number = json_integer_value(value);
    const bool is_valid = json_is_real(value) ? read_real(field, json_real_value(value), &number)
                                              : json_is_integer(value);
    *out = (uint64_t)number;
    return is_valid && (is_signed || number >= 0);
}

static bool read_enum(const ProtobufCEnumDescriptor *type, const json_t *value, uint64_t *out) {
    if (json_is_string(value)) {
        const ProtobufCEnumValue *named =
            protobuf_c_enum_descriptor_get_value_by_name(type, json_string_value(value));
        if (named != NULL) { *out = (uint64_t)named->value; }
        return named != NULL;
    }
    const int64_t number = json_integer_value(value);
    *out = (uint64_t)number;
    return json_is_integer(value) && number >= INT32_MIN && number <= INT32_MAX;
}

// Returns NULL, or what the value should have been.
static const char *put_scalar(struct proto_writer *w, const ProtobufCFieldDescriptor *field,
                              const json_t *value) {
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        return json_is_string(value) && put_base64(w, field->id, text_of(value))
                   ? NULL
                   : "a base64 string";
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        proto_put_bytes(w, field->id, text_of(value));
        return json_is_string(value) ? NULL : "a string";
    }
    uint64_t number = json_is_true(value);
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        if (!json_is_boolean(value)) { return "true or false"; }
    } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
        if (!read_enum(field->descriptor, value, &number)) {
            return "the name or number of an enum value";
        }
    } else if (!read_integer(field, value, &number)) {
        return "an exact 64-bit integer; send large numbers as strings";
    }
    proto_put_uint_always(w, field->id, number);
    return NULL;
}

// --- Messages ---

// Also looks for the name in camelCase. Returns NULL for a null.
static const json_t *member_of(const json_t *object, const char *name) {
    const json_t *value = json_object_get(object, name);
    if (value == NULL) {
        char camel[NAME_SIZE] = {0};
        ASSERT(strlen(name) < sizeof(camel));
        for (char *to = camel; *name != '\0'; name++) {
            *to++ = (char)(*name == '_' ? toupper(*++name) : *name);
        }
        value = json_object_get(object, camel);
    }
    return json_is_null(value) ? NULL : value;
}

static enum status refuse(const ProtobufCFieldDescriptor *field, const char *expected,
                          struct err *err) {
    return err_set(err, STATUS_INVALID_ARGUMENT, "lightcone: %s must be %s", field->name, expected);
}

static enum status put_members(struct proto_writer *w, const ProtobufCMessageDescriptor *type,
                               const json_t *object, struct err *err);

// NOLINTNEXTLINE(misc-no-recursion): check_shape bounds the depth.
static enum status put_value(struct proto_writer *w, const ProtobufCFieldDescriptor *field,
                             const json_t *value, struct err *err) {
    if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
        const char *expected = put_scalar(w, field, value);
        return expected == NULL ? STATUS_OK : refuse(field, expected, err);
    }
    if (!json_is_object(value)) { return refuse(field, "an object", err); }
    const size_t mark = proto_open(w, field->id, 0);
    const enum status st = put_members(w, field->descriptor, value, err);
    if (st == STATUS_OK) { proto_close(w, mark); }
    return st;
}

// NOLINTNEXTLINE(misc-no-recursion): likewise.
static enum status put_members(struct proto_writer *w, const ProtobufCMessageDescriptor *type,
                               const json_t *object, struct err *err) {
    enum status st = STATUS_OK;
    const char *chosen = NULL;  // no message has more than one oneof
    for (unsigned i = 0; i < type->n_fields && st == STATUS_OK; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const json_t *value = member_of(object, field->name);
        if (value == NULL) { continue; }
        const bool is_choice = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        if (is_choice && chosen != NULL) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "lightcone: set either %s or %s, not both",
                           chosen, field->name);
        }
        if (is_choice) { chosen = field->name; }
        if (field->label != PROTOBUF_C_LABEL_REPEATED) {
            st = put_value(w, field, value, err);
            continue;
        }
        if (!json_is_array(value)) { return refuse(field, "an array", err); }
        for (size_t k = 0; k < json_array_size(value) && st == STATUS_OK; k++) {
            st = put_value(w, field, json_array_get(value, k), err);
        }
    }
    return st;
}

// Skips `size` bytes, and the white space after them.
static struct slice skip(struct slice text, size_t size) {
    while (size < text.size && isspace(text.data[size])) {
        size++;
    }
    return size < text.size ? slice_make(text.data + size, text.size - size) : SLICE_EMPTY;
}

enum status json_decode_requests(const ProtobufCMessageDescriptor *type, struct slice text,
                                 bool is_stream, struct buf *out, struct err *err) {
    const ProtobufCFieldDescriptor request = {"the request", 1, .type = PROTOBUF_C_TYPE_MESSAGE,
                                              .descriptor = type};
    const char *fault = check_shape(text);
    if (fault != NULL) { return err_set(err, STATUS_INVALID_ARGUMENT, "%s", fault); }
    struct proto_writer w;
    proto_writer_init(&w, out);
    text = skip(text, 0);
    if (text.size == 0 && !is_stream) { text = SLICE_LITERAL("{}"); }
    while (text.size > 0) {
        json_error_t error;
        json_t *value =
            json_loadb((const char *)text.data, text.size, JSON_DISABLE_EOF_CHECK, &error);
        if (value == NULL) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "lightcone: invalid JSON: %s", error.text);
        }
        const enum status st = put_value(&w, &request, value, err);
        json_decref(value);
        if (st != STATUS_OK) { return st; }
        text = is_stream ? skip(text, (size_t)error.position) : SLICE_EMPTY;
    }
    return w.status;
}
