// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/codec/json_number.h"
#include "dataplane/codec/json_scan.h"

#include <string.h>

// The notation of tuples has this before and after the digits of a lone UUID.
#define UUID_OPEN  SLICE_LITERAL("[{\"uuid\":\"")
#define UUID_CLOSE SLICE_LITERAL("\"}]")
enum { UUID_TEXT_SIZE = 36 };

static struct query_value of_integer(int64_t integer) {
    return (struct query_value){QUERY_INTEGER, .integer = integer};
}

static struct query_value of_text(struct slice text) {
    return (struct query_value){QUERY_TEXT, .bytes = text};
}

struct query_value query__value_of_sql(sqlite3_value *value) {
    const int type = sqlite3_value_type(value);
    if (type == SQLITE_NULL) { return (struct query_value){.kind = QUERY_NULL}; }
    if (type == SQLITE_INTEGER) { return of_integer(sqlite3_value_int64(value)); }
    if (type == SQLITE_FLOAT) {
        return (struct query_value){QUERY_REAL, .real = sqlite3_value_double(value)};
    }
    const void *data = sqlite3_value_blob(value);
    return (struct query_value){
        type == SQLITE_TEXT ? QUERY_TEXT : QUERY_BLOB,
        .bytes = slice_make(data, data != NULL ? (size_t)sqlite3_value_bytes(value) : 0)};
}

struct query_value query__value_of_key(struct lc_doc_key key, struct buf *scratch) {
    if (key.form == LC_DOC_KEY_INTEGER) { return of_integer(key.integer); }
    if (key.form == LC_DOC_KEY_TEXT) { return of_text(key.bytes); }
    buf_reset(scratch);
    if (!tuple_text_format(key.bytes, scratch)) {
        return (struct query_value){QUERY_BLOB, .bytes = key.bytes};
    }
    // Documents refer to a UUID by its usual text, so a join needs that.
    const struct slice text = buf_slice(scratch);
    const bool is_uuid = text.size == UUID_OPEN.size + UUID_TEXT_SIZE + UUID_CLOSE.size &&
                         slice_has_prefix(text, UUID_OPEN);
    return of_text(is_uuid ? slice_make(text.data + UUID_OPEN.size, UUID_TEXT_SIZE) : text);
}

bool query__value_parse_uuid(struct slice text, struct buf *out_packed) {
    if (text.size != UUID_TEXT_SIZE) { return false; }
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == '\0' || strchr("0123456789abcdef-", text.data[i]) == NULL) {
            return false;
        }
    }
    struct buf tuple;
    buf_init(&tuple, TEXT_BUF_MAX);
    text_add(&tuple, UUID_OPEN);
    text_add(&tuple, text);
    text_add(&tuple, UUID_CLOSE);
    buf_reset(out_packed);
    const enum status st = tuple_text_parse(buf_slice(&tuple), out_packed, NULL, &(struct err){0});
    buf_deinit(&tuple);
    return st == STATUS_OK;
}

struct query_value query__value_of_json(struct slice json, struct buf *scratch) {
    const enum json_kind kind = json_kind_of(json);
    int64_t integer = kind == JSON_KIND_TRUE;
    if (kind == JSON_KIND_MISSING || kind == JSON_KIND_NULL) {
        return (struct query_value){.kind = QUERY_NULL};
    }
    if (kind == JSON_KIND_FALSE || kind == JSON_KIND_TRUE ||
        (kind == JSON_KIND_NUMBER && json_number_to_int64(json, &integer))) {
        return of_integer(integer);
    }
    if (kind == JSON_KIND_NUMBER) {
        return (struct query_value){QUERY_REAL, .real = json_number_to_double(json)};
    }
    buf_reset(scratch);
    const bool is_text = kind == JSON_KIND_STRING && json_unquote(scratch, json) == STATUS_OK;
    return of_text(is_text ? buf_slice(scratch) : json);
}

struct query_value query__value_of_field(enum collection_type type, struct slice json,
                                         struct buf *scratch) {
    struct collection_value value;
    const enum collection_fit fit = collection_value_convert(type, json, scratch, &value);
    if (fit == COLLECTION_FIT_NONE || fit == COLLECTION_FIT_ROUNDED || value.is_null) {
        return query__value_of_json(json, scratch);
    }
    if (type == COLLECTION_TYPE_STRING) { return of_text(value.text); }
    if (type == COLLECTION_TYPE_NUMBER) {
        return (struct query_value){QUERY_REAL, .real = value.number};
    }
    if (type != COLLECTION_TYPE_TIME) { return of_integer(value.integer); }
    buf_reset(scratch);
    query__time_format(scratch, value.integer);
    return of_text(buf_slice(scratch));
}

static void add_element(struct buf *out, struct slice element) {
    if (out->size > 1) { text_add_string(out, ","); }
    text_add(out, element);
}

// Every second call consumes a part of the path, which bounds the depth.
static void add_elements(struct buf *out, struct slice value, struct slice path) {
    const enum json_kind kind = json_kind_of(value);
    if (kind == JSON_KIND_ARRAY) {
        for (struct slice element; json_next_element(&value, &element);) {
            if (path.size == 0) {
                add_element(out, element);
            } else if (json_kind_of(element) == JSON_KIND_OBJECT) {
                add_elements(out, element, path);
            }
        }
    } else if (path.size == 0) {
        if (kind != JSON_KIND_MISSING && kind != JSON_KIND_NULL) { add_element(out, value); }
    } else if (kind == JSON_KIND_OBJECT) {
        const uint8_t *dot = memchr(path.data, '.', path.size);
        const size_t size = dot != NULL ? (size_t)(dot - path.data) : path.size;
        add_elements(out, json_find(value, slice_make(path.data, size)),
                     dot != NULL ? slice_make(dot + 1, path.size - size - 1) : SLICE_EMPTY);
    }
}

struct slice query__value_elements(struct slice document, struct slice path, struct buf *scratch) {
    buf_reset(scratch);
    text_add_string(scratch, "[");
    add_elements(scratch, document, path);
    text_add_string(scratch, "]");
    return buf_slice(scratch);
}

static bool is_number(const struct query_value *value) {
    return value->kind == QUERY_INTEGER || value->kind == QUERY_REAL;
}

bool query__value_equal(const struct query_value *a, const struct query_value *b) {
    if (is_number(a) && is_number(b)) { return query__value_number(a) == query__value_number(b); }
    return a->kind == b->kind && a->kind != QUERY_NULL && slice_equal(a->bytes, b->bytes);
}

void query__value_return(sqlite3_context *context, const struct query_value *value) {
    const char *data = value->bytes.size > 0 ? (const char *)value->bytes.data : "";
    // NOLINTNEXTLINE(performance-no-int-to-ptr): SQLite's macro
    const sqlite3_destructor_type copies = SQLITE_TRANSIENT;
    switch (value->kind) {
    case QUERY_NULL:
        sqlite3_result_null(context);
        break;
    case QUERY_INTEGER:
        sqlite3_result_int64(context, value->integer);
        break;
    case QUERY_REAL:
        sqlite3_result_double(context, value->real);
        break;
    case QUERY_TEXT:
        sqlite3_result_text64(context, data, value->bytes.size, copies, SQLITE_UTF8);
        break;
    case QUERY_BLOB:
        sqlite3_result_blob64(context, data, value->bytes.size, copies);
        break;
    }
}

// An element that is a time with a zone also matches other spellings of its instant.
static bool contains(struct slice array, const struct query_value *wanted, struct buf *scratch) {
    int64_t wanted_us = 0;
    const bool is_time = wanted->kind == QUERY_TEXT && query__time_parse(wanted->bytes, &wanted_us);
    for (struct slice json; json_next_element(&array, &json);) {
        const struct query_value element = query__value_of_json(json, scratch);
        int64_t us = 0;
        if (query__value_equal(&element, wanted) ||
            (is_time && element.kind == QUERY_TEXT &&
             collection_time_parse(element.bytes, &us) != COLLECTION_FIT_NONE && us == wanted_us)) {
            return true;
        }
    }
    return false;
}

void query__value_has(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value array = query__value_of_sql(arguments[0]);
    const struct query_value wanted = query__value_of_sql(arguments[1]);
    if (array.kind == QUERY_NULL || wanted.kind == QUERY_NULL) { return; }
    const struct slice json = json_scan_value(array.bytes);
    if (json_kind_of(json) == JSON_KIND_NULL) { return; }
    if (json_kind_of(json) != JSON_KIND_ARRAY) {
        sqlite3_result_error(context, "has() takes a JSON array and a value", -1);
        return;
    }
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    sqlite3_result_int(context, contains(json, &wanted, &scratch));
    buf_deinit(&scratch);
}
