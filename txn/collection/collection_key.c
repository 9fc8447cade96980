// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_key.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_number.h"
#include "dataplane/codec/json_scan.h"
#include "txn/command/command_collection.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

enum {
    CODE_ZERO = 0x14,  // A positive integer adds its size.
    ROOT_SIZE_MAX = SHARD_KEY_SIZE_MAX - 32,
    SHOWN_BYTES_MAX = 48,
};

// Packed strings.
#define DOCUMENT SLICE_LITERAL("\002doc\0")
#define INDEX    SLICE_LITERAL("\002index\0")
#define SCHEMA   SLICE_LITERAL("\002schema\0")

static struct slice after(struct slice bytes, size_t size) {
    return slice_make(bytes.data + size, bytes.size - size);
}

// --- Building

static enum status pack_string(struct buf *out, struct slice text) {
    return tuple_write(&(struct tuple_writer){.out = out},
                       (struct tuple_item){.type = TUPLE_STRING, .bytes = text});
}

static enum status append_both(struct buf *out, struct slice first, struct slice second) {
    const enum status st = buf_append(out, first);
    return st == STATUS_OK ? buf_append(out, second) : st;
}

enum status collection_key_root(struct buf *out, uint32_t keyspace_id, struct slice name) {
    if (name.size > ROOT_SIZE_MAX) { return STATUS_INVALID_ARGUMENT; }
    const size_t before = out->size;
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace_id, prefix);
    enum status st = buf_append(out, slice_make(prefix, sizeof(prefix)));
    if (st == STATUS_OK) { st = pack_string(out, name); }
    return out->size - before > ROOT_SIZE_MAX ? STATUS_INVALID_ARGUMENT : st;
}

enum status collection_key_schema(struct buf *out, struct slice root) {
    return append_both(out, root, SCHEMA);
}

enum status collection_key_document(struct buf *out, struct slice root, struct slice primary) {
    if (root.size + DOCUMENT.size + primary.size > SHARD_KEY_SIZE_MAX) {
        return STATUS_INVALID_ARGUMENT;
    }
    const enum status st = append_both(out, root, DOCUMENT);
    return st == STATUS_OK ? buf_append(out, primary) : st;
}

enum status collection_key_index(struct buf *out, struct slice root, uint64_t index_id) {
    ASSERT(index_id <= INT64_MAX);
    const enum status st = append_both(out, root, INDEX);
    if (st != STATUS_OK || index_id == 0) { return st; }
    return tuple_write_int64(&(struct tuple_writer){.out = out}, (int64_t)index_id);
}

enum status collection_key_end(struct buf *out) {
    return buf_append(out, SLICE_LITERAL("\xff"));
}

// --- Classifying

static void classify_index(struct collection_key *self, struct slice rest) {
    const size_t size = rest.size > 0 ? (size_t)rest.data[0] - CODE_ZERO : 0;
    if (size == 0 || size > sizeof(uint64_t) || size >= rest.size || rest.data[1] == 0) { return; }
    uint64_t id = 0;
    for (size_t i = 1; i <= size; i++) {
        id = id << 8 | rest.data[i];
    }
    if (id > INT64_MAX) { return; }
    self->index_id = id;
    self->rest = after(rest, 1 + size);
    self->kind = self->rest.size > 0 ? COLLECTION_KEY_ENTRY : COLLECTION_KEY_POSITION;
}

struct collection_key collection_key_classify(struct slice key) {
    struct collection_key self = {.kind = COLLECTION_KEY_OTHER};
    if (!collection_key_is_candidate(key)) { return self; }
    const size_t name_size = tuple_string_size(after(key, SHARD_KEYSPACE_PREFIX_SIZE));
    if (name_size == 0) { return self; }
    self.root = slice_make(key.data, SHARD_KEYSPACE_PREFIX_SIZE + name_size);
    const struct slice rest = after(key, self.root.size);
    const struct slice word = slice_make(rest.data, tuple_string_size(rest));
    if (slice_equal(word, DOCUMENT)) {
        self.kind = COLLECTION_KEY_DOCUMENT;
        self.rest = after(rest, word.size);
    } else if (slice_equal(word, INDEX)) {
        classify_index(&self, after(rest, word.size));
    } else if (command_is_schema_key(key)) {
        self.kind = COLLECTION_KEY_SCHEMA;
    }
    return self;
}

// --- Primary keys

// Counts the outermost elements. Returns 0 if the bytes are not a tuple.
static size_t count_elements(struct slice packed) {
    struct buf scratch;
    buf_init(&scratch, packed.size + 1);
    struct tuple_reader reader = {.rest = packed, .scratch = &scratch};
    size_t count = 0;
    enum status st = STATUS_OK;
    for (struct tuple_item item; (st = tuple_read(&reader, &item)) == STATUS_OK;) {
        count += reader.depth == 0;
    }
    buf_deinit(&scratch);
    return st == STATUS_NOT_FOUND ? count : 0;
}

enum status collection_primary_pack(struct buf *out, struct collection_doc_key key) {
    if (key.form == COLLECTION_FORM_TEXT) { return pack_string(out, key.bytes); }
    if (key.form == COLLECTION_FORM_INTEGER) {
        return tuple_write_int64(&(struct tuple_writer){.out = out}, key.integer);
    }
    return count_elements(key.bytes) > 0 ? buf_append(out, key.bytes) : STATUS_INVALID_ARGUMENT;
}

// Accepts only the shortest encoding, so that packing the result gives the same key.
static bool unpack_integer(struct slice primary, int64_t *out) {
    const bool is_negative = primary.data[0] < CODE_ZERO;
    const size_t size =
        (size_t)(is_negative ? CODE_ZERO - primary.data[0] : primary.data[0] - CODE_ZERO);
    uint8_t magnitude[sizeof(*out)] = {0};
    if (size > sizeof(magnitude) || primary.size != 1 + size) { return false; }
    for (size_t i = 0; i < size; i++) {
        magnitude[i] = (uint8_t)(is_negative ? ~primary.data[1 + i] : primary.data[1 + i]);
    }
    const struct tuple_item item = {
        .type = TUPLE_INTEGER, .bytes = slice_make(magnitude, size), .negative = is_negative};
    return (size == 0 || magnitude[0] != 0) && tuple_item_to_int64(item, out);
}

static bool unpack_text(struct slice primary, struct buf *scratch, struct slice *out) {
    if (tuple_string_size(primary) != primary.size) { return false; }
    *out = slice_make(primary.data + 1, primary.size - 2);
    if (memchr(out->data, 0, out->size) == NULL) { return utf8_is_valid(*out); }
    struct tuple_item item;
    if (tuple_read(&(struct tuple_reader){.rest = primary, .scratch = scratch}, &item) !=
        STATUS_OK) {
        return false;
    }
    *out = item.bytes;
    return true;
}

struct collection_doc_key collection_primary_unpack(struct slice primary, struct buf *scratch) {
    struct collection_doc_key key = {.form = COLLECTION_FORM_TEXT};
    if (primary.size > 0 && unpack_text(primary, scratch, &key.bytes)) { return key; }
    key = (struct collection_doc_key){.form = COLLECTION_FORM_INTEGER};
    if (primary.size > 0 && unpack_integer(primary, &key.integer)) { return key; }
    return (struct collection_doc_key){.form = COLLECTION_FORM_TUPLE, .bytes = primary};
}

// --- Messages. A failure to append only shortens them.

static void show_text(struct buf *out, const char *text) {
    (void)!buf_append(out, slice_from_string(text));
}

static void show_hex(struct buf *out, struct slice bytes) {
    char digits[2 * SHOWN_BYTES_MAX + 1];
    show_text(out, "0x");
    show_text(out, hex_format(bytes.data, min_u64(bytes.size, SHOWN_BYTES_MAX), digits));
}

static void show_item(struct buf *out, struct tuple_item item) {
    static const char *const WORDS[TUPLE_UUID + 1] = {[TUPLE_NULL] = "null",
                                                      [TUPLE_OPEN] = "[",
                                                      [TUPLE_CLOSE] = "]",
                                                      [TUPLE_FALSE] = "false",
                                                      [TUPLE_TRUE] = "true"};
    char text[JSON_NUMBER_TEXT_SIZE];
    int64_t integer = 0;
    if (WORDS[item.type] != NULL) {
        show_text(out, WORDS[item.type]);
    } else if (item.type == TUPLE_STRING) {
        (void)!json_quote(out, item.bytes);
    } else if (tuple_item_to_int64(item, &integer)) {
        (void)snprintf(text, sizeof(text), "%" PRId64, integer);
        show_text(out, text);
    } else if (item.type == TUPLE_DOUBLE && isfinite(item.number)) {
        (void)!buf_append(out, json_number_print(item.number, text));
    } else {
        show_text(out, item.negative ? "-" : "");
        show_hex(out, item.bytes);
    }
}

struct collection_shown collection_show_tuple(struct slice packed) {
    struct buf text;
    struct buf scratch;
    buf_init(&text, BYTES_SIZE_MAX);
    buf_init(&scratch, BYTES_SIZE_MAX);
    const size_t count = count_elements(packed);
    if (count == 0) { show_hex(&text, packed); }
    if (count > 1) { show_text(&text, "["); }
    struct tuple_reader reader = {.rest = packed, .scratch = &scratch};
    bool is_first = true;
    for (struct tuple_item item; count > 0 && tuple_read(&reader, &item) == STATUS_OK;) {
        if (!is_first && item.type != TUPLE_CLOSE) { show_text(&text, ", "); }
        show_item(&text, item);
        is_first = item.type == TUPLE_OPEN;
    }
    if (count > 1) { show_text(&text, "]"); }
    const struct collection_shown shown = collection_show(buf_slice(&text));
    buf_deinit(&scratch);
    buf_deinit(&text);
    return shown;
}

struct collection_shown collection_show_root(struct slice root) {
    ASSERT(root.size >= SHARD_KEYSPACE_PREFIX_SIZE);
    return collection_show_tuple(after(root, SHARD_KEYSPACE_PREFIX_SIZE));
}
