// SPDX-License-Identifier: Apache-2.0
// DocGet and IndexList. A get does not involve the schema.
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_rows.h"

struct get {
    struct collection_keys keys;
    struct collection_document *documents;
    uint32_t checked_count;
    size_t size;  // of the values checked
    struct collection_schema *schema;
};

static void release(void *state) {
    struct get *self = state;
    collection__keys_deinit(&self->keys);
    collection_schema_unref(self->schema);
}

static void start(struct collection_op *op, collection_step_fn first) {
    struct get *self = collection__state(op, sizeof(*self), release);
    collection__keys_init(&self->keys, op->call->root);
    collection__begin(op, false, first);
}

// --- DocGet

static void check_documents(struct collection_op *op) {
    struct get *self = op->state;
    const struct collection_get *get = &op->call->get;
    while (self->checked_count < op->row_count) {
        const uint32_t i = self->checked_count++;
        const struct command_row *row = &op->rows[i];
        self->documents[i].primary = get->primaries[i];
        if (!row->found) { continue; }
        if (!collection__check_readable(op, &self->keys, row)) { return; }
        self->documents[i].json = row->value;
        self->documents[i].version = row->version;
        self->documents[i].expires = row->expires;
        self->size += row->value.size;
        if (collection__is_tired(op, row->value.size)) {
            collection__yield(op, check_documents);
            return;
        }
    }
    if (op->row_count < get->count || self->size > COMMAND_READ_SIZE_MAX) {
        collection__fail(op, STATUS_RESOURCE_EXHAUSTED,
                         "the documents exceed 16 MiB in total; get fewer at once");
        return;
    }
    op->result.documents = self->documents;
    op->result.document_count = get->count;
    collection__finish(op);
}

static void read_documents(struct collection_op *op) {
    struct get *self = op->state;
    const struct collection_get *get = &op->call->get;
    struct slice *keys = collection__alloc(op, get->count * sizeof(*keys));
    for (uint32_t i = 0; i < get->count; i++) {
        keys[i] = collection__document_key(op, &self->keys, get->primaries[i]);
        if (keys[i].size == 0) {
            collection__fail(op, STATUS_INVALID_ARGUMENT,
                             "key %u is too long: with the collection's name, it exceeds %d bytes",
                             i, SHARD_USER_KEY_SIZE_MAX);
            return;
        }
    }
    self->documents = collection__alloc(op, get->count * sizeof(*self->documents));
    op->read_size_max = COMMAND_READ_SIZE_MAX;
    collection__read(op, keys, get->count, check_documents);
}

void collection__get(struct collection_op *op) {
    const uint32_t count = op->call->get.count;
    if (count == 0 || count > COLLECTION_KEYS_MAX) {
        collection__fail(op, STATUS_INVALID_ARGUMENT, "got %u keys; expected 1 to %d", count,
                         COLLECTION_KEYS_MAX);
        return;
    }
    start(op, read_documents);
}

// --- IndexList

static void take_schema(struct collection_op *op) {
    struct get *self = op->state;
    struct collection_schema *schema = collection__schema_of(op, self->keys.root, &op->rows[0]);
    if (schema == NULL) { return; }
    op->result.schema = self->schema = schema;
    collection__finish(op);
}

static void read_schema(struct collection_op *op) {
    const struct get *self = op->state;
    collection__read(op, &self->keys.schema, 1, take_schema);
}

// Callers go on to read the documents at the listing's snapshot, so it must suit all of them.
static void pin_collection(struct collection_op *op) {
    const struct get *self = op->state;
    collection__pin(op, self->keys.root, self->keys.root_end, read_schema);
}

void collection__list(struct collection_op *op) {
    start(op, pin_collection);
}
