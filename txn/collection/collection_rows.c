// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_rows.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"

#include <string.h>

static void must(enum status st) {
    if (st != STATUS_OK) { FATAL("out of memory for a key"); }
}

void collection__keys_init(struct collection_keys *self, struct slice root) {
    enum { SUFFIXES_SIZE_MAX = 32 };
    struct buf *memory = &self->memory;
    buf_init(memory, (3 * root.size) + SUFFIXES_SIZE_MAX);
    must(buf_reserve(memory, memory->size_max));
    must(collection_key_schema(memory, root));
    self->schema = buf_slice(memory);

    size_t at = memory->size;
    must(collection_key_document(memory, root, SLICE_EMPTY));
    self->documents = slice_make(memory->data + at, memory->size - at);
    must(collection_key_end(memory));
    self->documents_end = slice_make(memory->data + at, memory->size - at);

    at = memory->size;
    must(buf_append(memory, root));
    must(collection_key_end(memory));
    self->root = root;
    self->root_end = slice_make(memory->data + at, memory->size - at);
}

void collection__keys_deinit(struct collection_keys *self) {
    buf_deinit(&self->memory);
}

struct slice collection__document_key(struct collection_op *op, const struct collection_keys *keys,
                                      struct slice primary) {
    const size_t size = keys->documents.size + primary.size;
    if (size > SHARD_KEY_SIZE_MAX) { return SLICE_EMPTY; }
    uint8_t *key = collection__alloc(op, size);
    memcpy(key, keys->documents.data, keys->documents.size);
    if (primary.size > 0) { memcpy(key + keys->documents.size, primary.data, primary.size); }
    return slice_make(key, size);
}

struct slice collection__key_of_position(struct collection_op *op,
                                         const struct collection_keys *keys, struct slice value) {
    const struct slice prefix = shard_user_key(keys->documents);
    if (!slice_has_prefix(value, prefix)) { return SLICE_EMPTY; }
    const struct slice key = collection__document_key(
        op, keys, slice_make(value.data + prefix.size, value.size - prefix.size));
    return slice_compare(key, keys->documents_end) < 0 ? key : SLICE_EMPTY;
}

struct slice collection__key_after(struct collection_op *op, struct slice key) {
    return slice_make(memcpy(collection__alloc(op, key.size + 1), key.data, key.size),
                      key.size + 1);
}

void collection__keys_of_entries(struct collection_op *op, const struct collection_keys *keys,
                                 const struct command_row *entries, uint32_t count,
                                 struct slice *out) {
    for (uint32_t i = 0; i < count; i++) {
        out[i] = collection__document_key(op, keys, entries[i].value);
        if (out[i].size == 0) { out[i] = keys->documents_end; }
    }
}

bool collection__check_readable(struct collection_op *op, const struct collection_keys *keys,
                                const struct command_row *row) {
    struct json_scan scan = {0};
    if (json_scan(&scan, row->value) == STATUS_OK) { return true; }
    struct collection_rejection why;
    const enum status st = collection_reject(
        &why, "UNREADABLE_DOCUMENT", SLICE_EMPTY,
        "document %s of collection %s is not JSON (%s at byte %zu); put or delete it",
        collection_show_tuple(collection__primary_of(keys, row->key)).text,
        collection_show_root(keys->root).text, json_cause_text(scan.cause), scan.offset);
    collection__refuse(op, st, &why);
    return false;
}

void collection__set_key(struct buf *out, struct slice key) {
    ASSERT(key.size <= out->size_max);
    buf_reset(out);
    must(buf_append(out, key));
}

bool collection__is_in_one_shard(const struct collection_op *op,
                                 const struct collection_keys *keys) {
    const struct shard_descriptor *shard =
        gateway_shard_of(op->service->config.gateway, keys->documents);
    return shard != NULL && shard_descriptor_contains(shard, keys->schema);
}

uint64_t collection__share_of_time_ns(const struct collection_op *op, uint64_t wanted_ns) {
    const uint64_t now_ns = collection__now_ns(op);
    const uint64_t left_ns = max_u64(op->call->deadline_ns, now_ns) - now_ns;
    return now_ns + min_u64(wanted_ns, left_ns / 2);
}

void collection__refuse_or_fail(struct collection_op *op, enum status st,
                                const struct collection_rejection *why) {
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        collection__fail_memory(op);
    } else {
        collection__refuse(op, st, why);
    }
}
