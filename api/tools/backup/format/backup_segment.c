// SPDX-License-Identifier: Apache-2.0
// A segment is one sequence of compressed blocks (backup_block.c), cut into files of bounded size.
// An entry is a kind byte and a row. Entries stay in the order of arrival: a restore reads
// thousands of segments, and has to sort them anyway.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"

#include <inttypes.h>

enum { PART_SIZE = 8 << 20, PART_SIZE_MAX = PART_SIZE + 2 * STORE_BLOCK_SIZE_MAX };

// The salt seeds both the key and the checksums, and so ties the blocks to this folder and start.
static void open_codec(struct store_codec *codec, const struct backup_log *log,
                       const struct backup_segment *segment) {
    const struct backup_manifest format = {.store = log->store, .compressed = true};
    char salt[2 * BACKUP_LOG_NAME_SIZE];
    (void)snprintf(salt, sizeof(salt), "%s/%016" PRIx64 "-%s", log->folder, segment->from,
                   segment->salt);
    backup_object_codec(&format, 0, salt, codec);
}

// --- Writing

void backup_segment_writer_init(struct backup_segment_writer *self, const struct backup_log *log,
                                uint64_t from) {
    *self = (struct backup_segment_writer){.log = log, .segment.from = from};
    store_salt_make(self->segment.salt);
    open_codec(&self->codec, log, &self->segment);
    buf_init(&self->block, TEXT_BUF_MAX);
    buf_init(&self->part, TEXT_BUF_MAX);
}

void backup_segment_writer_deinit(struct backup_segment_writer *self) {
    buf_deinit(&self->block);
    buf_deinit(&self->part);
}

static void end_block(struct backup_segment_writer *self) {
    struct buf encoded;
    buf_init(&encoded, TEXT_BUF_MAX);
    store_block_encode(&self->codec, buf_slice(&self->block), &encoded);
    text_add(&self->part, buf_slice(&encoded));
    buf_reset(&self->block);
    buf_deinit(&encoded);
}

static void end_part(struct backup_segment_writer *self) {
    char name[BACKUP_LOG_NAME_SIZE];
    const struct store_path path = {
        self->log->folder, backup_segment_name(&self->segment, self->segment.last_part, name)};
    self->err.status = store_put(self->log->store, path, buf_slice(&self->part), &self->err);
    self->segment.last_part += self->segment.to == 0;
    buf_reset(&self->part);
}

void backup_segment_add(struct backup_segment_writer *self, enum backup_entry kind,
                        const struct store_row *row) {
    if (self->err.status != STATUS_OK) { return; }
    const size_t start = self->block.size;
    text_add(&self->block, slice_make(&(uint8_t){(uint8_t)kind}, 1));
    store_row_encode(&self->block, row);
    self->crc =
        crc32c_extend(self->crc, slice_make(self->block.data + start, self->block.size - start));
    if (kind == BACKUP_ENTRY_END || self->block.size >= STORE_BLOCK_SIZE) { end_block(self); }
    if (kind == BACKUP_ENTRY_END || self->part.size >= PART_SIZE) { end_part(self); }
}

enum status backup_segment_finish(struct backup_segment_writer *self, uint64_t to,
                                  struct err *err) {
    const struct store_row end = {.key = BACKUP_ENTRY_KEY, .version = to, .expires_at = self->crc};
    self->segment.to = to;
    backup_segment_add(self, BACKUP_ENTRY_END, &end);
    if (self->err.status == STATUS_OK) { return STATUS_OK; }
    return err_set(err, self->err.status, "%s", self->err.message);
}

// --- Reading

struct reading {
    const struct backup_segment *segment;
    backup_entry_fn visit;
    void *ctx;
    struct store_codec codec;
    uint32_t crc;
    bool ended;
    struct buf block;
};

static enum status read_entries(struct reading *self, struct err *err) {
    struct codec_reader r;
    enum status st = STATUS_OK;
    codec_reader_init(&r, buf_slice(&self->block));
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        struct codec_reader start = r;
        struct store_row row;
        const uint8_t kind = codec_get_u8(&r);
        store_row_decode(&r, &row);
        if (r.status != STATUS_OK || kind >= BACKUP_ENTRY_COUNT || self->ended) {
            return STATUS_CORRUPT;
        }
        if (kind == BACKUP_ENTRY_END) {
            self->ended = row.version == self->segment->to && row.expires_at == self->crc;
        } else if (self->visit != NULL) {
            st = self->visit(self->ctx, kind, &row, err);
        }
        const size_t size = codec_remaining(&start) - codec_remaining(&r);
        self->crc = crc32c_extend(self->crc, codec_get_raw(&start, size));
    }
    return st;
}

static enum status read_blocks(struct reading *self, struct slice part, struct err *err) {
    struct codec_reader r;
    enum status st = STATUS_OK;
    codec_reader_init(&r, part);
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        struct codec_reader head = r;
        const size_t size = STORE_BLOCK_HEAD_SIZE + (size_t)codec_get_u32(&head);
        st = store_block_decode(&self->codec, codec_get_raw(&r, size), &self->block);
        if (st == STATUS_OK) { st = read_entries(self, err); }
    }
    return st;
}

enum status backup_segment_read(const struct backup_log *log, const struct backup_segment *segment,
                                backup_entry_fn visit, void *ctx, struct err *err) {
    struct reading self = {.segment = segment, .visit = visit, .ctx = ctx};
    char name[BACKUP_LOG_NAME_SIZE];
    char time[TEXT_SIZE];
    struct buf part;
    enum status st = STATUS_OK;
    open_codec(&self.codec, log, segment);
    buf_init(&self.block, TEXT_BUF_MAX);
    buf_init(&part, TEXT_BUF_MAX);
    for (uint32_t i = 0; i <= segment->last_part && st == STATUS_OK; i++) {
        const struct store_path path = {log->folder, backup_segment_name(segment, i, name)};
        buf_reset(&part);
        st = log->store->get(log->store, path, (struct store_range){0, PART_SIZE_MAX}, &part, err);
        if (st == STATUS_OK) { st = read_blocks(&self, buf_slice(&part), err); }
    }
    buf_deinit(&self.block);
    buf_deinit(&part);
    if (st == STATUS_OK && !self.ended) { st = STATUS_CORRUPT; }
    if (st != STATUS_CORRUPT && st != STATUS_NOT_FOUND) { return st; }
    return err_set(err, STATUS_CORRUPT, "the log is unreadable after %s: %s/%s is %s",
                   text_format_timestamp(segment->from, time), log->folder, name,
                   st == STATUS_CORRUPT ? "damaged or was replaced" : "missing");
}
