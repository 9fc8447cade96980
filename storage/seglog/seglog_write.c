// SPDX-License-Identifier: Apache-2.0
// Appends groups and seals full segments.
//
// A group that fits the formatted part of the segment is committed by its sync. One that does not
// fit extends the file, and is committed by the manifest that seals the segment. So groups of any
// size are written once, and recovery never has to interpret unformatted sectors.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <string.h>

enum {
    CHUNK_SECTORS = 512,
    PART_COUNT = 3,
};

// Moves the next bytes of the parts into a sector.
static void take_payload(struct slice parts[PART_COUNT], uint8_t *sector) {
    size_t done = 0;
    for (struct slice *part = parts; part < parts + PART_COUNT; part++) {
        const size_t n = min_u64(part->size, SEGLOG_PAYLOAD_SIZE - done);
        if (part->size == 0 || n == 0) { continue; }
        memcpy(sector + done, part->data, n);
        *part = slice_make(part->data + n, part->size - n);
        done += n;
    }
    memset(sector + done, 0, SEGLOG_PAYLOAD_SIZE - done);
}

// Writes a group at `position` of the last segment, and advances the position.
static enum status write_group(struct seglog *self, struct slice ops, struct slice values,
                               uint32_t *position) {
    const struct seglog_segment *segment = seglog__active(self);
    uint8_t header[SEGLOG_GROUP_HEADER_SIZE];
    codec_store_u32(header, seglog__active_sequence(self));
    codec_store_u32(header + 4, (uint32_t)ops.size);
    codec_store_u32(header + 8, (uint32_t)values.size);
    struct slice parts[PART_COUNT] = {{header, sizeof(header)}, ops, values};
    const size_t size = sizeof(header) + ops.size + values.size;
    const struct seglog_stamp stamp = {segment->salt, *position,
                                       (uint32_t)((size - 1) / SEGLOG_PAYLOAD_SIZE + 1)};
    const uint32_t end = stamp.first + stamp.count;
    enum status st = end <= SEGLOG_SECTORS_MAX ? STATUS_OK : STATUS_RESOURCE_EXHAUSTED;
    while (st == STATUS_OK && *position < end) {
        const uint32_t at = *position;
        const uint32_t count =
            (uint32_t)min_u64(end - at, CHUNK_SECTORS - at % SEGLOG_PAGE_SECTORS);
        *position += count;
        // The kernel would have to read an uncached page before overwriting only part of it.
        const uint32_t padding = *position < segment->capacity
                                     ? (segment->capacity - *position) % SEGLOG_PAGE_SECTORS
                                     : 0;
        uint8_t *data = seglog__scratch(&self->sectors, seglog__bytes(count + padding));
        for (uint32_t i = 0; i < count; i++) {
            take_payload(parts, data + seglog__bytes(i));
        }
        seglog__encrypt(self, segment, at, count, data);
        for (uint32_t i = 0; i < count; i++) {
            seglog__stamp_encode(data + seglog__bytes(i), at + i, stamp);
        }
        seglog__fill(data + seglog__bytes(count), *position, padding);
        st = self->dir->write(self->dir, segment->file, seglog__bytes(at),
                              slice_make(data, seglog__bytes(count + padding)));
    }
    return st;
}

void seglog__slot_dropped(void *ctx, const struct seglog_slot *slot) {
    struct seglog *self = ctx;
    self->segments[slot->segment - self->first_sequence].live_size -=
        slot->size + SEGLOG_RECORD_OVERHEAD;
}

enum status seglog__apply(struct seglog *self, const struct seglog_group *group) {
    struct seglog_segment *segment = seglog__active(self);
    uint64_t offset =
        (uint64_t)group->first * SEGLOG_PAYLOAD_SIZE + SEGLOG_GROUP_HEADER_SIZE + group->ops.size;
    const uint64_t end = offset + group->values_size;
    if (end > (uint64_t)segment->end * SEGLOG_PAYLOAD_SIZE) { return STATUS_CORRUPT; }
    struct codec_reader r;
    codec_reader_init(&r, group->ops);
    for (struct seglog_op op; seglog__op_decode(&r, &op); offset += op.size) {
        if (op.type != SEGLOG_PUT) {
            seglog_index_remove(&self->index, op.key, op.end);
            continue;
        }
        const struct seglog_slot slot = {op.key.index, seglog__active_sequence(self),
                                         (uint32_t)offset, op.size};
        seglog_index_put(&self->index, op.key, slot);
        segment->live_size += op.size + SEGLOG_RECORD_OVERHEAD;
    }
    if (r.status != STATUS_OK || offset != end) { return STATUS_CORRUPT; }
    struct codec_writer w;
    codec_writer_init(&w, &self->summary);
    codec_put_u32(&w, group->first);
    codec_put_u32(&w, group->values_size);
    codec_put_slice(&w, group->ops);
    return w.status;
}

void seglog__push_segment(struct seglog *self, const struct seglog_segment *segment) {
    ARRAY_RESERVE(self->segments, self->segment_count, self->segment_capacity, 16);
    self->segments[self->segment_count++] = *segment;
    (void)seglog__scratch(&self->summary, 0);
    self->summarized_size = 0;
}

static enum status write_summary(struct seglog *self) {
    struct seglog_segment *segment = seglog__active(self);
    uint32_t end = segment->end;
    struct buf copies;
    seglog__copies_encode(self, 0, &copies);
    enum status st = write_group(self, buf_slice(&copies), buf_slice(&self->summary), &end);
    buf_deinit(&copies);
    if (st != STATUS_OK) { return st; }
    if (!MUTANT(SEAL_NOT_SYNCED)) { self->dir->sync(self->dir, segment->file); }
    seglog__lock(self);
    segment->summary = segment->end;
    segment->end = end;
    seglog__unlock(self);
    return STATUS_OK;
}

// Skips the steps that an earlier attempt has finished.
static enum status seal(struct seglog *self) {
    const struct seglog_segment *segment = seglog__active(self);
    enum status st = STATUS_OK;
    if (segment->end > segment->capacity) {
        if (segment->summary == 0) { st = write_summary(self); }
        if (st == STATUS_OK) { st = seglog__start_segment(self); }
    }
    if (st != STATUS_OK || self->is_uncommitted) { return st; }
    st = seglog__manifest_stage(self, 0);
    return st == STATUS_OK ? seglog__manifest_commit(self) : st;
}

static enum status append_group(struct seglog *self, const struct seglog_batch *batch, bool sync) {
    struct seglog_segment *segment = seglog__active(self);
    const struct seglog_group group = {segment->end, (uint32_t)batch->values.size,
                                       buf_slice(&batch->ops)};
    uint32_t end = segment->end;
    enum status st = write_group(self, group.ops, buf_slice(&batch->values), &end);
    if (st != STATUS_OK) { return st; }
    seglog__lock(self);
    segment->end = end;
    self->written += end - group.first;
    st = seglog__apply(self, &group);
    seglog__unlock_changed(self);
    if (st != STATUS_OK) { return st; }
    self->is_sealing = end > segment->capacity;
    if (sync && !self->is_sealing) { self->dir->sync(self->dir, segment->file); }
    return STATUS_OK;
}

enum status seglog__append(struct seglog *self, const struct seglog_batch *batch, bool sync) {
    // Another group in the same place would mix with the sectors that this one has written.
    ASSERT_IF(self->unfinished != NULL, self->unfinished == batch);
    enum status st = self->is_sealing ? STATUS_OK : append_group(self, batch, sync);
    if (st == STATUS_OK && self->is_sealing) { st = seal(self); }
    const bool resumes = st == STATUS_NO_SPACE;
    self->unfinished = resumes ? batch : NULL;
    self->is_sealing = self->is_sealing && resumes;
    return st;
}
