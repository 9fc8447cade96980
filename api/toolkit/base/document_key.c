// SPDX-License-Identifier: Apache-2.0
// A key is written in the notation of tuples, without the brackets around a single element.
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "dataplane/codec/json_scan.h"
#include "dataplane/codec/tuple.h"

#include <ctype.h>
#include <string.h>

enum { NAME_SIZE_MAX = 2048, UUID_TEXT_SIZE = 36 };

enum status document_key_of_string(struct slice text, struct buf *out_primary, struct err *err) {
    struct tuple_writer writer = {.out = out_primary};
    return tuple_write(&writer, (struct tuple_item){TUPLE_STRING, .bytes = text}) == STATUS_OK
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, "the key is not UTF-8");
}

enum status document_prefix(const char *collection, struct buf *out, struct err *err) {
    const struct slice name = slice_from_string(collection);
    if (name.size == 0 || name.size > NAME_SIZE_MAX ||
        document_key_of_string(name, out, NULL) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the name of a collection must be 1 to %d bytes of UTF-8", NAME_SIZE_MAX);
    }
    return document_key_of_string(SLICE_LITERAL("doc"), out, err);
}

// --- Reading

bool document_key_is_integer(struct slice text) {
    const size_t first = text.size > 0 && text.data[0] == '-';
    for (size_t i = first; i < text.size; i++) {
        if (!isdigit(text.data[i])) { return false; }
    }
    return text.size > first && (text.data[first] != '0' || text.size == 1);
}

static bool is_notation(struct slice text) {
    return document_key_is_integer(text) || tuple_text_opens(text) ||
           (text.size > 0 && (text.data[0] == '"' || text.data[0] == '{'));
}

enum status document_key_of_json(struct slice json, struct buf *out_primary, struct err *err) {
    if (tuple_text_opens(json)) { return tuple_text_parse(json, out_primary, NULL, err); }
    if (!is_notation(json)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "expected a string, an integer or an array as the key");
    }
    if (json_scan_value(json).size == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key is not valid JSON");
    }
    struct buf tuple;
    buf_init(&tuple, TEXT_BUF_MAX);
    text_add_string(&tuple, "[");
    text_add(&tuple, json);
    text_add_string(&tuple, "]");
    const enum status st = tuple_text_parse(buf_slice(&tuple), out_primary, NULL, err);
    buf_deinit(&tuple);
    return st;
}

enum status document_key_parse(struct slice text, struct buf *out_primary, struct err *err) {
    return is_notation(text) ? document_key_of_json(text, out_primary, err)
                             : document_key_of_string(text, out_primary, err);
}

// --- Writing

bool document_key_add_json(struct buf *out, struct slice primary) {
    const size_t start = out->size;
    if (primary.size == 0 || !tuple_text_format(primary, out)) { return false; }
    struct slice rest = slice_make(out->data + start, out->size - start);
    struct slice first = SLICE_EMPTY;
    struct slice second;
    (void)json_next_element(&rest, &first);
    if (is_notation(first) && !tuple_text_opens(first) && !json_next_element(&rest, &second)) {
        memmove(out->data + start, first.data, first.size);
        out->size = start + first.size;
    }
    return true;
}

// Returns the text between the quotes of a string without escapes, or nothing.
static struct slice plain_content(struct slice json) {
    const bool is_plain =
        json_kind_of(json) == JSON_KIND_STRING && memchr(json.data, '\\', json.size) == NULL;
    return is_plain ? slice_make(json.data + 1, json.size - 2) : SLICE_EMPTY;
}

// Returns the digits of an integer, which a large one has in a tag. Otherwise returns nothing.
static struct slice digits_of(struct slice json) {
    if (json_kind_of(json) == JSON_KIND_NUMBER) { return json; }
    return plain_content(json_find(json, SLICE_LITERAL("int")));
}

void document_key_add_text(struct buf *out, struct slice primary) {
    const size_t start = out->size;
    if (!document_key_add_json(out, primary)) {
        text_escape(out, primary, TEXT_LINE);
        return;
    }
    const struct slice json = slice_make(out->data + start, out->size - start);
    struct slice bare = plain_content(json);
    if (is_notation(bare) || text_trim(bare).size != bare.size) { return; }
    if (bare.size == 0) { bare = digits_of(json); }
    if (bare.size == 0) { return; }
    memmove(out->data + start, bare.data, bare.size);
    out->size = start + bare.size;
}

void document_add_key_member(struct buf *out, struct slice primary) {
    text_add_string(out, out->size > 0 && out->data[out->size - 1] == '{' ? "\"key" : ",\"key");
    const size_t start = out->size;
    text_add_string(out, "\":");
    if (document_key_add_json(out, primary)) { return; }
    out->size = start;
    text_add_string(out, "_base64\":\"");
    text_base64(out, primary);
    text_add_string(out, "\"");
}

bool document_key_of_uuid(struct slice text, struct buf *out_primary) {
    static const char layout[] = "00000000-0000-0000-0000-000000000000";
    if (text.size != UUID_TEXT_SIZE) { return false; }
    char lower[UUID_TEXT_SIZE + 1] = {0};
    for (size_t i = 0; i < text.size; i++) {
        if (layout[i] == '-' ? text.data[i] != '-' : !isxdigit(text.data[i])) { return false; }
        lower[i] = (char)tolower(text.data[i]);
    }
    char tagged[TEXT_SIZE];
    (void)snprintf(tagged, sizeof(tagged), "{\"uuid\":\"%s\"}", lower);
    return document_key_of_json(slice_from_string(tagged), out_primary, NULL) == STATUS_OK;
}

bool document_key_twin(struct slice primary, struct buf *out_primary) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    enum status st = STATUS_NOT_FOUND;
    if (document_key_add_json(&text, primary)) {
        const struct slice json = buf_slice(&text);
        const struct slice content = plain_content(json);
        struct slice typed = digits_of(json);
        if (typed.size == 0) { typed = plain_content(json_find(json, SLICE_LITERAL("uuid"))); }
        if (typed.size > 0) {
            st = document_key_of_string(typed, out_primary, NULL);
        } else if (document_key_is_integer(content)) {
            st = document_key_of_json(content, out_primary, NULL);
        } else if (document_key_of_uuid(content, out_primary)) {
            st = STATUS_OK;
        }
    }
    buf_deinit(&text);
    return st == STATUS_OK;
}
