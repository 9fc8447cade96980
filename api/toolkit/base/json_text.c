// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/json_text.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_scan.h"

size_t json_text_span(struct slice text) {
    struct json_scan scan = {.is_prefix = true};
    if (json_scan(&scan, text) == STATUS_OK) {
        const size_t size = (size_t)(scan.value.data - text.data) + scan.value.size;
        const bool may_go_on = size == text.size && json_kind_of(scan.value) == JSON_KIND_NUMBER;
        return may_go_on ? 0 : size;
    }
    if (scan.cause == JSON_CAUSE_TRUNCATED) { return 0; }
    const struct slice rest = slice_make(text.data + scan.offset, text.size - scan.offset);
    return scan.offset + max_u64(utf8_character(rest), 1);
}

// Counts characters from the start of the line, from 1.
static size_t column_of(struct slice text, size_t offset) {
    size_t column = 1;
    for (; offset > 0 && text.data[offset - 1] != '\n'; offset--) {
        column += (text.data[offset - 1] & 0xc0) != 0x80;
    }
    return column;
}

enum status json_text_check(struct slice text, struct err *err) {
    struct json_scan scan = {0};
    if (json_scan(&scan, text) == STATUS_OK) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "invalid JSON: %s (column %zu)",
                   json_cause_text(scan.cause), column_of(text, scan.offset));
}

bool json_text_unquote(struct buf *out, struct slice string) {
    string = json_scan_value(string);
    if (json_kind_of(string) != JSON_KIND_STRING) { return false; }
    const enum status st = json_unquote(out, string);
    if (st == STATUS_RESOURCE_EXHAUSTED) { FATAL("out of memory"); }
    return st == STATUS_OK;
}

static int add_dumped(const char *text, size_t size, void *ctx) {
    text_add(ctx, slice_make(text, size));
    return 0;
}

void json_text_quote(struct buf *out, struct slice text) {
    if (json_quote(out, text) != STATUS_OK) { FATAL("out of memory"); }
}

bool json_text_dump(struct buf *out, const json_t *value, size_t flags) {
    return json_dump_callback(value, add_dumped, out, flags) == 0;
}

json_t *json_text_encoded(struct slice bytes, void (*encode)(struct buf *, struct slice)) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    encode(&text, bytes);
    json_t *json = json_string(text_string(&text));
    buf_deinit(&text);
    return json;
}

json_t *json_text_escaped(struct slice bytes) {
    ARENA_SCOPE;
    return json_string(arena_escape(bytes));
}

const char *json_text_member(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}
