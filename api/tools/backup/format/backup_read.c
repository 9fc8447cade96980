// SPDX-License-Identifier: Apache-2.0
// A backup and its parents are read side by side. Of each key the newest backup that names it wins.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"

#include <string.h>

// Large reads save requests to S3. The backups of a chain share a budget for them equally, and one
// for prefetching in proportion to their sizes.
enum {
    READ_SIZE_MAX = 4 << 20,
    CHAIN_READ_SIZE_MAX = 32 << 20,
    CHAIN_PREFETCH_SIZE_MAX = 64 << 20,
    PREFETCHES_MAX = 32,
};

void backup_row_digest(struct digest *digest, const struct store_row *row) {
    if (row->gone) { return; }
    digest_add(digest, row->key, row->value);
    digest->hash = hash64_u64(digest->hash + row->type);
    if (row->expires_at != 0) { digest->hash = hash64_u64(digest->hash + row->expires_at); }
}

bool backup_digests_equal(const struct digest *a, const struct digest *b) {
    return a->rows == b->rows && a->bytes == b->bytes && a->hash == b->hash && a->crc == b->crc;
}

// --- The objects of one backup

// The next range to prefetch. Ranges start at multiples of the read size.
struct ahead {
    size_t place;
    uint64_t offset;
    uint32_t count;  // of those that are prefetched and unread
    uint64_t size;
    uint64_t size_max;
};

struct reader {
    const struct backup_manifest *manifest;
    size_t place;  // of the object that is open, or the next
    size_t read_size;
    uint64_t offset;  // of the next read from the store
    bool at_end;      // the store has no more of the object
    struct ahead ahead;
    struct buf window;
    struct slice unread;  // the end of the window
    struct store_codec codec;
    struct backup_sum sum;
    struct buf block;
    struct codec_reader rows;
    struct store_row row;
    bool used;  // the row has been passed, or none has been read yet
};

static void reader_init(struct reader *self, const struct backup_manifest *manifest,
                        uint32_t chain_length, uint64_t chain_size) {
    const size_t share = CHAIN_READ_SIZE_MAX / chain_length;
    *self = (struct reader){.manifest = manifest,
                            .read_size = share < READ_SIZE_MAX ? share : READ_SIZE_MAX,
                            .used = true};
    self->ahead.size_max =
        backup_manifest_size(manifest) / (chain_size / CHAIN_PREFETCH_SIZE_MAX + 1);
    buf_init(&self->window, TEXT_BUF_MAX);
    buf_init(&self->block, TEXT_BUF_MAX);
}

static enum status damaged(const struct reader *self, const char *how, struct err *err) {
    char name[BACKUP_NAME_SIZE];
    return err_set(err, STATUS_CORRUPT, "backup %s: object %s %s", self->manifest->id,
                   backup_object_name(&self->manifest->objects[self->place], self->place, name),
                   how);
}

static enum status end_object(struct reader *self, struct err *err) {
    char sum[BACKUP_SHA256_TEXT_SIZE];
    const struct backup_object *object = &self->manifest->objects[self->place];
    const uint64_t size = self->offset;
    backup_sum_end(&self->sum, sum);
    self->offset = 0;
    self->at_end = false;
    if (size != object->size || strcmp(sum, object->sha256) != 0) {
        return damaged(self, "does not match the manifest", err);
    }
    self->place++;
    return STATUS_OK;
}

// The last range of an object asks for one byte more than it has, and so finds its end.
static size_t range_size(const struct reader *self, size_t place, uint64_t offset) {
    const uint64_t left = self->manifest->objects[place].size - offset;
    return left < self->read_size ? left + 1 : self->read_size;
}

static void pass_range(struct reader *self) {
    struct ahead *ahead = &self->ahead;
    ahead->offset += self->read_size;
    if (ahead->offset > self->manifest->objects[ahead->place].size) {
        ahead->place++;
        ahead->offset = 0;
    }
}

static void read_ahead(struct reader *self) {
    const struct backup_manifest *manifest = self->manifest;
    struct ahead *ahead = &self->ahead;
    char name[BACKUP_NAME_SIZE];
    while (ahead->place < manifest->object_count && ahead->count < PREFETCHES_MAX &&
           ahead->size <= ahead->size_max) {
        const struct store_path path = {
            manifest->folder,
            backup_object_name(&manifest->objects[ahead->place], ahead->place, name)};
        const struct store_range range = {ahead->offset,
                                          range_size(self, ahead->place, ahead->offset)};
        if (!store_prefetch(manifest->store, path, range)) { return; }
        ahead->count++;
        ahead->size += range.size;
        pass_range(self);
    }
}

static enum status read_range(struct reader *self, struct err *err) {
    const struct backup_manifest *manifest = self->manifest;
    const struct backup_object *object = &manifest->objects[self->place];
    if (self->offset > object->size) { return damaged(self, "does not match the manifest", err); }
    char name[BACKUP_NAME_SIZE];
    const struct store_path path = {manifest->folder,
                                    backup_object_name(object, self->place, name)};
    const struct store_range range = {self->offset, self->read_size};
    const size_t kept = self->window.size;
    read_ahead(self);
    if (self->ahead.count == 0) {
        pass_range(self);
    } else {
        self->ahead.count--;
        self->ahead.size -= range_size(self, self->place, self->offset);
    }
    const enum status st = manifest->store->get(manifest->store, path, range, &self->window, err);
    self->offset += self->window.size - kept;
    self->at_end = self->window.size - kept < range.size;
    read_ahead(self);
    return st == STATUS_NOT_FOUND ? damaged(self, "is missing", err) : st;
}

// Makes `size` bytes unread, unless the object ends first.
static enum status fill(struct reader *self, size_t size, struct err *err) {
    const size_t kept = self->unread.size;
    enum status st = STATUS_OK;
    if (kept >= size || self->at_end) { return STATUS_OK; }
    if (kept > 0) { memmove(self->window.data, self->unread.data, kept); }
    buf_reset(&self->window);
    buf_filled(&self->window, kept);
    while (st == STATUS_OK && self->window.size < size && !self->at_end) {
        st = read_range(self, err);
    }
    self->unread = buf_slice(&self->window);
    return st;
}

static enum status read_block(struct reader *self, struct err *err) {
    const struct backup_manifest *manifest = self->manifest;
    if (self->offset == 0) {
        backup_object_codec(manifest, self->place, manifest->objects[self->place].salt,
                            &self->codec);
    }
    enum status st = fill(self, STORE_BLOCK_HEAD_SIZE, err);
    if (st != STATUS_OK) { return st; }
    if (self->unread.size == 0) { return end_object(self, err); }
    if (self->unread.size < STORE_BLOCK_HEAD_SIZE) { return damaged(self, "is truncated", err); }
    const size_t size = codec_load_u32(self->unread.data);
    if (size == 0 || size > STORE_BLOCK_SIZE_MAX) { return damaged(self, "is damaged", err); }
    st = fill(self, STORE_BLOCK_HEAD_SIZE + size, err);
    if (st != STATUS_OK) { return st; }
    const struct slice block = slice_make(self->unread.data, STORE_BLOCK_HEAD_SIZE + size);
    if (self->unread.size < block.size) { return damaged(self, "is truncated", err); }
    if (store_block_decode(&self->codec, block, &self->block) != STATUS_OK) {
        return damaged(self, manifest->salted ? "is damaged or was replaced" : "is damaged", err);
    }
    backup_sum_add(&self->sum, block);
    self->unread = slice_make(block.data + block.size, self->unread.size - block.size);
    codec_reader_init(&self->rows, buf_slice(&self->block));
    return STATUS_OK;
}

static enum status read_row(struct reader *self, struct err *err) {
    self->used = false;
    self->row = (struct store_row){0};
    while (codec_remaining(&self->rows) == 0) {
        if (self->place == self->manifest->object_count) { return STATUS_OK; }
        const enum status st = read_block(self, err);
        if (st != STATUS_OK) { return st; }
    }
    store_row_decode(&self->rows, &self->row);
    return self->rows.status == STATUS_OK
               ? STATUS_OK
               : damaged(self, "contains a row that cannot be decoded", err);
}

// --- The chain

struct chain {
    struct store_source source;  // first
    struct digest state;
    uint64_t size;  // of all objects
    uint32_t count;
    struct reader readers[];  // the newest first
};

// Gives the smallest key, as the newest backup has it.
static enum status merge(struct chain *self, struct store_row *out, struct err *err) {
    *out = (struct store_row){0};
    for (struct reader *it = self->readers; it != self->readers + self->count; it++) {
        const enum status st = it->used ? read_row(it, err) : STATUS_OK;
        if (st != STATUS_OK) { return st; }
        if (it->row.key.size > 0 &&
            (out->key.size == 0 || slice_compare(it->row.key, out->key) < 0)) {
            *out = it->row;
        }
    }
    for (struct reader *it = self->readers; it != self->readers + self->count; it++) {
        it->used = slice_equal(it->row.key, out->key);
    }
    return STATUS_OK;
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct chain *self = (struct chain *)source;
    const struct backup_manifest *newest = self->readers[0].manifest;
    enum status st = STATUS_OK;
    do {
        st = merge(self, out, err);
    } while (st == STATUS_OK && out->gone && out->state.size == 0);
    if (st != STATUS_OK) { return st; }
    if (out->key.size > 0) {
        backup_row_digest(&self->state, out);
    } else if (!backup_digests_equal(&self->state, &newest->state)) {
        return err_set(err, STATUS_CORRUPT, "backup %s: its rows differ from those that were saved",
                       newest->id);
    }
    return STATUS_OK;
}

static void rewind_chain(struct store_source *source) {
    struct chain *self = (struct chain *)source;
    for (struct reader *it = self->readers; it != self->readers + self->count; it++) {
        if (it->ahead.count > 0) {
            store_cancel_prefetches(it->manifest->store, it->manifest->folder);
        }
        buf_deinit(&it->window);
        backup_sum_deinit(&it->sum);
        buf_deinit(&it->block);
        reader_init(it, it->manifest, self->count, self->size);
    }
    digest_init(&self->state);
}

static void close_chain(struct store_source *source) {
    rewind_chain(source);
    mem_free(source);
}

uint32_t backup_chain_length(const struct backup_inventory *inventory,
                             const struct backup_manifest *backup) {
    uint32_t count = 1;
    for (; backup->parent[0] != '\0' && count <= BACKUP_CHAIN_MAX; count++) {
        backup = backup_inventory_find(inventory, backup->parent);
        if (backup == NULL) { return 0; }
    }
    return count;
}

enum status backup_source_open(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup, struct store_source **out,
                               struct err *err) {
    const uint32_t count = backup_chain_length(inventory, backup);
    if (count == 0) {
        while (backup_inventory_find(inventory, backup->parent) != NULL) {
            backup = backup_inventory_find(inventory, backup->parent);
        }
        return err_set(err, STATUS_NOT_FOUND, "backup %s: its parent %s is missing", backup->id,
                       backup->parent);
    }
    struct chain *self = mem_alloc(sizeof(*self) + count * sizeof(self->readers[0]));
    self->source = (struct store_source){next, rewind_chain, close_chain};
    for (; self->count < count; backup = backup_inventory_find(inventory, backup->parent)) {
        self->readers[self->count++].manifest = backup;
        self->size += backup_manifest_size(backup);
    }
    for (struct reader *it = self->readers; it != self->readers + count; it++) {
        reader_init(it, it->manifest, count, self->size);
    }
    *out = &self->source;
    return STATUS_OK;
}

enum status backup_source_drain(struct cli *cli, struct store_source *source, struct digest *out,
                                struct err *err) {
    struct progress progress;
    struct store_row row;
    enum status st = STATUS_OK;
    progress_init(&progress, cli, "rows");
    digest_init(out);
    while ((st = source->next(source, &row, err)) == STATUS_OK && row.key.size > 0) {
        backup_row_digest(out, &row);
        progress_show(&progress, out->rows, 0);
    }
    progress_end(&progress);
    source->close(source);
    return st;
}
