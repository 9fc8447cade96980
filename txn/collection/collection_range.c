// SPDX-License-Identifier: Apache-2.0
// No tuple element begins with 0xff, so a prefix followed by that byte sorts just after all tuples
// that begin with it. Null packs to 0x00, so a prefix followed by 0x01 sorts after its nulls.
#include "txn/collection/collection_range.h"

#include "dataplane/base/hex.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_key.h"

void collection_range_init(struct collection_range *self) {
    buf_init(&self->start, BYTES_SIZE_MAX);
    buf_init(&self->end, BYTES_SIZE_MAX);
    buf_init(&self->low, BYTES_SIZE_MAX);
    self->is_point = false;
}

void collection_range_deinit(struct collection_range *self) {
    buf_deinit(&self->start);
    buf_deinit(&self->end);
    buf_deinit(&self->low);
}

static enum status assign(struct buf *to, struct slice key) {
    buf_reset(to);
    return buf_append(to, key);
}

// Turns a key into the next one that can be stored.
static enum status advance(struct buf *key) {
    if (key->size < SHARD_KEY_SIZE_MAX) { return buf_append(key, SLICE_LITERAL("\0")); }
    while (key->data[key->size - 1] == 0xff) {
        key->size--;
    }
    key->data[key->size - 1]++;
    return STATUS_OK;
}

// Sets `start` from `low`, and moves one end past the cursor. INVALID_ARGUMENT for a bad one.
static enum status apply_cursor(struct collection_range *self, struct slice prefix,
                                const struct collection_query *query) {
    if (query->after.size == 0) { return assign(&self->start, buf_slice(&self->low)); }
    struct buf *cursor = &self->start;
    buf_reset(cursor);
    enum status st = collection_cursor_decode(cursor, prefix, query->after);
    if (st == STATUS_OK && !query->is_reverse) {
        st = advance(cursor);
        if (slice_compare(buf_slice(cursor), buf_slice(&self->low)) > 0) { return st; }
    } else if (st == STATUS_OK && slice_compare(buf_slice(cursor), buf_slice(&self->end)) < 0) {
        st = assign(&self->end, buf_slice(cursor));
    }
    return st == STATUS_OK ? assign(&self->start, buf_slice(&self->low)) : st;
}

// --- Indexes

struct encoder {
    const struct collection_index *index;
    struct buf *scratch;
    struct collection_rejection *why;
    bool has_null;
};

// Every entry is shorter than SHARD_KEY_SIZE_MAX, so cutting a bound there changes no comparison.
static enum status cut(struct buf *key, enum status st) {
    key->size = min_u64(key->size, SHARD_KEY_SIZE_MAX);
    return st;
}

static enum status append_value(struct encoder *self, struct buf *key, uint32_t position,
                                struct slice text) {
    const struct collection_field *field = &self->index->fields[position];
    struct json_scan scan = {0};
    if (json_scan(&scan, text) != STATUS_OK) {
        return collection_index_reject(self->why, self->index, "INVALID_JSON",
                                       "the value for \"%s\" is invalid JSON at offset %zu: %s",
                                       collection_show(field->path).text, scan.offset,
                                       json_cause_text(scan.cause));
    }
    struct collection_value value = {0};
    const enum collection_fit fit =
        collection_value_convert(field->type, scan.value, self->scratch, &value);
    if (fit == COLLECTION_FIT_NONE || fit == COLLECTION_FIT_ROUNDED) {
        const struct collection_misfit misfit = {.field = field, .json = scan.value, .fit = fit};
        return collection_index_reject_misfit(self->why, self->index, &misfit);
    }
    self->has_null |= value.is_null;
    return cut(key, collection_value_pack(key, &value));
}

static enum status append_bound(struct encoder *self, struct buf *key, uint32_t position,
                                struct slice text, bool is_after) {
    self->has_null = false;
    enum status st = append_value(self, key, position, text);
    if (st == STATUS_OK && self->has_null) {
        return collection_index_reject(self->why, self->index, "WRONG_TYPE",
                                       "null cannot bound \"%s\"; leave the bound out",
                                       collection_show(self->index->fields[position].path).text);
    }
    if (st == STATUS_OK && is_after) { st = collection_key_end(key); }
    return st;
}

static enum status append_bounds(struct collection_range *self, struct encoder *encoder,
                                 const struct collection_query *query) {
    const struct collection_bound *lower = &query->lower;
    const struct collection_bound *upper = &query->upper;
    enum status st = assign(&self->end, buf_slice(&self->low));
    if (st == STATUS_OK && lower->value.size > 0) {
        st = append_bound(encoder, &self->low, query->value_count, lower->value,
                          lower->is_exclusive);
    } else if (st == STATUS_OK && upper->value.size > 0) {
        st = buf_append(&self->low, SLICE_LITERAL("\x01"));
    }
    if (st == STATUS_OK) {
        st = upper->value.size == 0 ? collection_key_end(&self->end)
                                    : append_bound(encoder, &self->end, query->value_count,
                                                   upper->value, !upper->is_exclusive);
    }
    return cut(&self->low, cut(&self->end, st));
}

enum status collection_range_of_index(struct collection_range *self,
                                      const struct collection_index *index,
                                      const struct collection_query *query,
                                      struct collection_rejection *why) {
    const bool has_bound = query->lower.value.size > 0 || query->upper.value.size > 0;
    if ((uint64_t)query->value_count + has_bound > index->field_count) {
        return collection_index_reject(
            why, index, "", "it has %u field%s, which is too few for these values and bounds",
            index->field_count, index->field_count == 1 ? "" : "s");
    }
    struct encoder encoder = {.index = index, .scratch = &self->start, .why = why};
    enum status st = assign(&self->low, index->prefix);
    for (uint32_t i = 0; st == STATUS_OK && i < query->value_count; i++) {
        st = append_value(&encoder, &self->low, i, query->values[i]);
    }
    const bool is_whole = index->is_unique && query->value_count == index->field_count;
    if (st == STATUS_OK && is_whole && encoder.has_null) {
        return collection_index_reject(
            why, index, "WRONG_TYPE",
            "null is not a unique value, and would match every document that lacks one");
    }
    if (st == STATUS_OK) { st = append_bounds(self, &encoder, query); }
    if (st != STATUS_OK) { return st; }
    if (query->value_count == 0 && !has_bound) {
        st = advance(&self->low);  // past the position of a backfill
    }
    if (st == STATUS_OK) { st = apply_cursor(self, index->prefix, query); }
    if (st == STATUS_INVALID_ARGUMENT) {
        return collection_index_reject(why, index, "",
                                       "after is not the cursor of one of its documents");
    }
    self->is_point = is_whole && query->after.size == 0 && !collection_range_is_empty(self);
    return st;
}

// --- Documents

static enum status document_bound(struct buf *key, struct slice root, struct slice primary,
                                  bool is_after) {
    buf_reset(key);
    const enum status st = collection_key_document(key, root, primary);
    return st == STATUS_OK && is_after && primary.size > 0 ? advance(key) : st;
}

enum status collection_range_of_documents(struct collection_range *self, struct slice root,
                                          const struct collection_query *query,
                                          struct collection_rejection *why) {
    self->is_point = false;
    if (query->value_count > 0) {
        return collection_reject(why, "", SLICE_EMPTY, "a find with values needs an index");
    }
    const struct collection_bound *upper = &query->upper;
    enum status st =
        document_bound(&self->low, root, query->lower.value, query->lower.is_exclusive);
    if (st == STATUS_OK) {
        st = document_bound(&self->end, root, upper->value, !upper->is_exclusive);
    }
    if (st == STATUS_INVALID_ARGUMENT) {
        return collection_reject(why, "", SLICE_EMPTY, "the key of a bound would exceed %d bytes",
                                 SHARD_USER_KEY_SIZE_MAX);
    }
    if (st == STATUS_OK && upper->value.size == 0) { st = collection_key_end(&self->end); }
    struct buf prefix;
    buf_init(&prefix, SHARD_KEY_SIZE_MAX);
    if (st == STATUS_OK && query->after.size > 0) {
        st = collection_key_document(&prefix, root, SLICE_EMPTY);
    }
    if (st == STATUS_OK) { st = apply_cursor(self, buf_slice(&prefix), query); }
    buf_deinit(&prefix);
    if (st != STATUS_INVALID_ARGUMENT) { return st; }
    return collection_reject(why, "", SLICE_EMPTY,
                             "after is not the cursor of a document of collection %s in key order",
                             collection_show_root(root).text);
}

// --- Cursors

enum status collection_cursor_encode(struct buf *out, struct slice key) {
    const size_t size = key.size - SHARD_KEYSPACE_PREFIX_SIZE;
    const enum status st = buf_reserve(out, 2 * size + 1);
    if (st != STATUS_OK) { return st; }
    (void)hex_format(key.data + SHARD_KEYSPACE_PREFIX_SIZE, size, (char *)out->data + out->size);
    buf_filled(out, 2 * size);
    return STATUS_OK;
}

static int hex_digit(uint8_t c) {
    if (c >= '0' && c <= '9') { return c - '0'; }
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (c | 0x20) - 'a' + 10 : -1;
}

enum status collection_cursor_decode(struct buf *out, struct slice prefix, struct slice cursor) {
    const size_t size = cursor.size / 2;
    if (cursor.size % 2 != 0 || size > SHARD_USER_KEY_SIZE_MAX) { return STATUS_INVALID_ARGUMENT; }
    const size_t before = out->size;
    enum status st = buf_append(out, slice_make(prefix.data, SHARD_KEYSPACE_PREFIX_SIZE));
    if (st == STATUS_OK) { st = buf_reserve(out, size); }
    for (size_t i = 0; st == STATUS_OK && i < size; i++) {
        const int high = hex_digit(cursor.data[2 * i]);
        const int low = hex_digit(cursor.data[2 * i + 1]);
        if (high < 0 || low < 0) { st = STATUS_INVALID_ARGUMENT; }
        out->data[out->size++] = (uint8_t)(high * 16 + low);
    }
    if (st == STATUS_OK &&
        !slice_has_prefix(slice_make(out->data + before, out->size - before), prefix)) {
        st = STATUS_INVALID_ARGUMENT;
    }
    if (st != STATUS_OK) { out->size = before; }
    return st;
}
