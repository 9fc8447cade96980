// SPDX-License-Identifier: Apache-2.0
// An object gets its name when it is complete and durable; only then `progress` lists it.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/mem.h"

enum { UPLOADS_MAX = 16 };

// The fields of the manifest as they were at the end of an object.
struct checkpoint {
    size_t object_count;
    struct bytes *last_key;
    struct digest state;
    uint64_t ending_rows;
};

struct backup_writer {
    struct backup_manifest *manifest;
    uint64_t object_size;
    bool open;  // the store has begun the object
    struct store_codec codec;
    struct backup_object object;
    struct backup_sum sum;
    struct buf block;
    struct buf encoded;
    struct buf last_key;
    size_t durable_count;                            // of the manifest's objects
    size_t recorded_count;                           // of those that `progress` need not add
    struct checkpoint checkpoints[UPLOADS_MAX + 1];  // a ring, by the number of objects
};

void backup_sum_add(struct backup_sum *self, struct slice bytes) {
    if (self->context == NULL) {
        self->context = EVP_MD_CTX_new();
        if (self->context == NULL || EVP_DigestInit(self->context, EVP_sha256()) != 1) {
            FATAL("OpenSSL cannot compute SHA-256");
        }
    }
    (void)EVP_DigestUpdate(self->context, bytes.data, bytes.size);
}

void backup_sum_end(struct backup_sum *self, char out[BACKUP_SHA256_TEXT_SIZE]) {
    uint8_t sum[EVP_MAX_MD_SIZE] = {0};
    backup_sum_add(self, SLICE_EMPTY);
    (void)EVP_DigestFinal(self->context, sum, NULL);
    (void)hex_format(sum, BACKUP_SHA256_TEXT_SIZE / 2, out);
    backup_sum_deinit(self);
}

void backup_sum_deinit(struct backup_sum *self) {
    EVP_MD_CTX_free(self->context);
    self->context = NULL;
}

struct backup_writer *backup_writer_create(struct backup_manifest *manifest, uint64_t object_size) {
    struct backup_writer *self = mem_alloc(sizeof(*self));
    self->manifest = manifest;
    self->object_size = object_size;
    self->durable_count = self->recorded_count = manifest->object_count;
    buf_init(&self->block, STORE_BLOCK_SIZE_MAX);
    buf_init(&self->encoded, TEXT_BUF_MAX);
    buf_init(&self->last_key, TEXT_BUF_MAX);
    return self;
}

// With the salt in the name, two processes that resume one backup cannot overwrite each other.
static enum status begin_object(struct backup_writer *self, struct err *err) {
    const struct backup_manifest *manifest = self->manifest;
    char name[BACKUP_NAME_SIZE];
    self->object.of_records = manifest->of_records;
    if (manifest->salted) { store_salt_make(self->object.salt); }
    backup_object_codec(manifest, manifest->object_count, self->object.salt, &self->codec);
    const struct store_path path = {
        manifest->folder, backup_object_name(&self->object, manifest->object_count, name)};
    const enum status st = manifest->store->begin(manifest->store, path, err);
    self->open = st == STATUS_OK;
    return st;
}

static enum status end_block(struct backup_writer *self, struct err *err) {
    struct store *store = self->manifest->store;
    if (self->block.size == 0) { return STATUS_OK; }
    const enum status st = self->open ? STATUS_OK : begin_object(self, err);
    if (st != STATUS_OK) { return st; }
    store_block_encode(&self->codec, buf_slice(&self->block), &self->encoded);
    buf_reset(&self->block);
    backup_sum_add(&self->sum, buf_slice(&self->encoded));
    self->object.size += self->encoded.size;
    return store->append(store, buf_slice(&self->encoded), err);
}

static struct checkpoint *checkpoint_at(struct backup_writer *self, size_t object_count) {
    return &self->checkpoints[object_count % (UPLOADS_MAX + 1)];
}

static enum status end_object(struct backup_writer *self, struct err *err) {
    struct backup_manifest *manifest = self->manifest;
    enum status st = end_block(self, err);
    if (st != STATUS_OK || !self->open) { return st; }
    self->open = false;
    if (manifest->store->upload != NULL) {
        manifest->store->upload(manifest->store);
    } else {
        st = manifest->store->commit(manifest->store, err);
    }
    if (st != STATUS_OK) { return st; }
    backup_sum_end(&self->sum, self->object.sha256);
    manifest->objects =
        mem_realloc(manifest->objects, (manifest->object_count + 1) * sizeof(self->object));
    manifest->objects[manifest->object_count++] = self->object;
    bytes_unref(manifest->last_key);
    manifest->last_key = bytes_copy(buf_slice(&self->last_key));
    self->object = (struct backup_object){0};
    struct checkpoint *checkpoint = checkpoint_at(self, manifest->object_count);
    bytes_unref(checkpoint->last_key);
    *checkpoint = (struct checkpoint){manifest->object_count, bytes_ref(manifest->last_key),
                                      manifest->state, manifest->ending_rows};
    return STATUS_OK;
}

// Waits until all but the last `pending` objects are durable.
static enum status await_objects(struct backup_writer *self, size_t pending, struct err *err) {
    struct store *store = self->manifest->store;
    enum status st = STATUS_OK;
    if (store->upload != NULL) {
        st = store->await_uploads(store, &pending, err);
    } else {
        pending = 0;
    }
    ASSERT(pending <= self->manifest->object_count - self->durable_count);
    self->durable_count = self->manifest->object_count - pending;
    return st;
}

static enum status write_progress(struct backup_writer *self, struct err *err) {
    if (self->manifest->of_records || self->durable_count == self->recorded_count) {
        return STATUS_OK;
    }
    self->recorded_count = self->durable_count;
    const struct checkpoint *checkpoint = checkpoint_at(self, self->durable_count);
    struct backup_manifest durable = *self->manifest;
    ASSERT(checkpoint->object_count == self->durable_count);
    durable.object_count = checkpoint->object_count;
    durable.last_key = checkpoint->last_key;
    durable.state = checkpoint->state;
    durable.ending_rows = checkpoint->ending_rows;
    return backup_manifest_write(&durable, err);
}

enum status backup_writer_add(struct backup_writer *self, const struct store_row *row,
                              struct err *err) {
    store_row_encode(&self->block, row);
    self->object.rows++;
    buf_reset(&self->last_key);
    text_add(&self->last_key, row->key);
    if (self->object.size + self->block.size < self->object_size) {
        return self->block.size < STORE_BLOCK_SIZE ? STATUS_OK : end_block(self, err);
    }
    enum status st = end_object(self, err);
    if (st == STATUS_OK) { st = await_objects(self, UPLOADS_MAX, err); }
    return st == STATUS_OK ? write_progress(self, err) : st;
}

enum status backup_writer_finish(struct backup_writer *self, struct err *err) {
    enum status st = end_object(self, err);
    if (st == STATUS_OK) { st = await_objects(self, 0, err); }
    if (st == STATUS_OK) { self->recorded_count = self->durable_count; }
    if (self->manifest->of_records) { return st; }
    if (st == STATUS_OK) { st = backup_folder_check(self->manifest, err); }
    self->manifest->finished = st == STATUS_OK;
    return st == STATUS_OK ? backup_manifest_write(self->manifest, err) : st;
}

// After a failure, records the uploads that succeeded, so that `--resume` need not repeat them.
void backup_writer_destroy(struct backup_writer *self) {
    struct store *store = self->manifest->store;
    struct err ignored = {0};
    if (self->open) { store->abort(store); }
    if (store->upload != NULL) {
        (void)await_objects(self, 0, &ignored);
        store->cancel_uploads(store);
        (void)write_progress(self, &ignored);
    }
    for (size_t i = 0; i <= UPLOADS_MAX; i++) {
        bytes_unref(self->checkpoints[i].last_key);
    }
    backup_sum_deinit(&self->sum);
    buf_deinit(&self->block);
    buf_deinit(&self->encoded);
    buf_deinit(&self->last_key);
    mem_free(self);
}
