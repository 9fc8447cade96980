// SPDX-License-Identifier: Apache-2.0
// The manifest lists the segments, so that a missing or truncated one is detected. It takes the
// name of RocksDB's root file, so one rename both commits a migration and disables the old store.
//
//   magic | codec_seal(first sequence u32 | count varint | segments)
//   segment = id u32 | salt u32 | capacity u32 | summary u32 | end u32
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MAGIC "lightcone log segments\n"

enum { MAGIC_SIZE = sizeof(MAGIC) - 1, VERSION = 1, ITEM_SIZE = 20, FILE_SIZE_MAX = 64 << 20 };

enum { KIND_PLAIN = 0, KIND_ENCRYPTED = 1 };

static uint8_t kind_of(const struct seglog *self) {
    return self->options.cipher != NULL ? KIND_ENCRYPTED : KIND_PLAIN;
}

const char *seglog__name(uint32_t id, char out[SEGLOG_NAME_SIZE]) {
    (void)snprintf(out, SEGLOG_NAME_SIZE, "%06" PRIu32 ".seg", id);
    return out;
}

uint32_t seglog__id(const char *name) {
    char expected[SEGLOG_NAME_SIZE];
    const uint32_t id = (uint32_t)strtoul(name, NULL, 10);
    return strcmp(name, seglog__name(id, expected)) == 0 ? id : 0;
}

static enum status encode(const struct seglog *self, uint32_t skip, struct buf *out) {
    struct buf payload;
    buf_init(&payload, FILE_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&payload);
    codec_put_u32(&w, self->first_sequence + skip);
    codec_put_varint(&w, self->segment_count - skip);
    for (uint32_t i = skip; i < self->segment_count; i++) {
        const struct seglog_segment *segment = &self->segments[i];
        codec_put_u32(&w, segment->id);
        codec_put_u32(&w, segment->salt);
        codec_put_u32(&w, segment->capacity);
        codec_put_u32(&w, segment->summary);
        codec_put_u32(&w, segment->end);
    }
    enum status st = w.status;
    if (st == STATUS_OK) { st = buf_append(out, SLICE_LITERAL(MAGIC)); }
    if (st == STATUS_OK) { st = codec_seal(out, VERSION, kind_of(self), buf_slice(&payload)); }
    buf_deinit(&payload);
    return st;
}

enum status seglog__manifest_stage(struct seglog *self, uint32_t skip) {
    int file = -1;
    struct buf bytes;
    buf_init(&bytes, FILE_SIZE_MAX);
    enum status st = encode(self, skip, &bytes);
    if (st == STATUS_OK) { st = self->dir->create(self->dir, SEGLOG_MANIFEST_STAGED, &file); }
    if (st == STATUS_OK) { st = self->dir->write(self->dir, file, 0, buf_slice(&bytes)); }
    if (st == STATUS_OK && !MUTANT(MANIFEST_NOT_SYNCED)) { self->dir->sync(self->dir, file); }
    if (file >= 0) { self->dir->close(self->dir, file); }
    buf_deinit(&bytes);
    return st;
}

enum status seglog__manifest_commit(struct seglog *self) {
    const enum status st = self->dir->rename(self->dir, SEGLOG_MANIFEST_STAGED, SEGLOG_MANIFEST);
    if (st == STATUS_OK && !MUTANT(RENAME_NOT_SYNCED)) { self->dir->sync_names(self->dir); }
    return st;
}

// Reads the whole file, and checks its magic.
static enum status load(struct seglog_dir *dir, struct buf *out) {
    int file = -1;
    uint64_t size = 0;
    enum status st = dir->open(dir, SEGLOG_MANIFEST, &file, &size);
    if (st != STATUS_OK) { return st; }
    st = size > FILE_SIZE_MAX ? STATUS_CORRUPT
                              : seglog__read_file(dir, file, 0, size, seglog__scratch(out, size));
    dir->close(dir, file);
    if (st != STATUS_OK) { return st; }
    buf_filled(out, size);
    return slice_has_prefix(buf_slice(out), SLICE_LITERAL(MAGIC)) ? STATUS_OK : STATUS_CORRUPT;
}

bool seglog_exists(struct seglog_dir *dir) {
    struct buf bytes;
    buf_init(&bytes, FILE_SIZE_MAX);
    const bool exists = load(dir, &bytes) == STATUS_OK;
    buf_deinit(&bytes);
    return exists;
}

static void decode_segment(struct codec_reader *r, bool is_last, struct seglog_segment *out) {
    out->id = codec_get_u32(r);
    out->salt = codec_get_u32(r);
    out->capacity = codec_get_u32(r);
    out->summary = codec_get_u32(r);
    out->end = codec_get_u32(r);
    const bool ordered = is_last ? out->summary == 0 && out->end > 0 && out->end <= out->capacity
                                 : out->capacity < out->summary && out->summary < out->end;
    if (!ordered || out->id == 0 || out->end > SEGLOG_SECTORS_MAX) { codec_fail(r); }
}

enum status seglog__manifest_read(struct seglog *self, struct seglog_segment **out,
                                  uint32_t *out_count) {
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload;
    enum status st = load(self->dir, &self->sectors);
    if (st != STATUS_OK) { return st; }
    st = codec_open(slice_make(self->sectors.data + MAGIC_SIZE, self->sectors.size - MAGIC_SIZE),
                    VERSION, &version, &kind, &payload);
    if (st != STATUS_OK) { return st; }
    if (kind != kind_of(self)) { return STATUS_FAILED_PRECONDITION; }
    struct codec_reader r;
    codec_reader_init(&r, payload);
    self->first_sequence = codec_get_u32(&r);
    const uint32_t count = (uint32_t)codec_get_count(&r, ITEM_SIZE);
    if (count == 0 || self->first_sequence > UINT32_MAX - count) { return STATUS_CORRUPT; }
    struct seglog_segment *segments = mem_alloc_array(count, sizeof(*segments));
    for (uint32_t i = 0; i < count; i++) {
        decode_segment(&r, i + 1 == count, &segments[i]);
    }
    if (codec_finish(&r) != STATUS_OK) {
        mem_free(segments);
        return STATUS_CORRUPT;
    }
    *out = segments;
    *out_count = count;
    return STATUS_OK;
}
