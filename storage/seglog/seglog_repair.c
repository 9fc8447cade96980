// SPDX-License-Identifier: Apache-2.0
// Reports bad sectors, and limits what they can cost.
//
// A sealed segment holds its keys and its metadata twice, so one bad sector there can destroy only
// entries. The active segment gets the same protection from interim summaries, up to the latest
// one. It is sealed early when it has a bad sector, and before a clean stop.
//
//   copies          = (shard varint | kind varint | value slice)...
//   interim summary = copies slice | the summary's items since the previous interim summary
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/engine/engine_fault.h"
#include "storage/seglog/seglog_internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { KIND_PADDING = 0, KIND_INTERIM_SUMMARY = 2 };

// --- Reports ---

static void ignore_slot(void *ctx, const struct seglog_slot *slot) {
    (void)ctx;
    (void)slot;
}

void seglog__faults_init(struct seglog *self) {
    self->faults = (struct seglog_index){.dropped = ignore_slot};
}

bool seglog__take_fault(struct engine *engine, struct engine_fault *out) {
    struct seglog *self = (struct seglog *)engine;
    struct seglog_key key = {0};
    seglog__lock(self);
    const bool found = seglog_index_seek(&self->faults, &key, UINT32_MAX) != NULL;
    if (found) {
        out->key_size = seglog_key_format(key, out->key).size;
        seglog_index_remove(&self->faults, key, seglog_key_next(key));
    }
    seglog__unlock(self);
    return found;
}

void seglog__report(struct seglog *self, uint32_t sequence, uint32_t position, enum status status) {
    char name[SEGLOG_NAME_SIZE];
    char detail[96];
    (void)snprintf(detail, sizeof(detail), "%s in %s at or after offset %" PRIu64,
                   status == STATUS_CORRUPT ? "bad checksum" : "I/O error",
                   seglog__name(self->segments[sequence - self->first_sequence].id, name),
                   seglog__bytes(position));
    engine_fault_report("log", status, detail);
    if (sequence >= self->seal_sequence) { self->seal_sequence = sequence + 1; }
    if (seglog__wants_protection(self)) { self->wants_maintain = true; }
}

enum status seglog__report_record(struct seglog *self, struct seglog_key key,
                                  const struct seglog_slot *slot, enum status status) {
    seglog__report(self, slot->segment, slot->offset / SEGLOG_PAYLOAD_SIZE, status);
    seglog_index_put(&self->faults, key, *slot);
    const bool may_be_empty = seglog_key_is_entry(key) || MUTANT(LOST_VOTE_TOLERATED);
    return status == STATUS_CORRUPT && may_be_empty ? STATUS_OK : status;
}

// --- Protecting the active segment ---

static bool can_append(const struct seglog *self) {
    return !self->is_space_low && self->free_size > 0;
}

static bool needs_seal(const struct seglog *self) {
    return seglog__active_sequence(self) < self->seal_sequence ||
           (self->purge_id != 0 && seglog__active(self)->id <= self->purge_id);
}

bool seglog__wants_protection(const struct seglog *self) {
    return can_append(self) && (self->wants_summary || needs_seal(self));
}

// Appends an ordinary batch that removes its value again, so no crash case is new. Its key is in
// shard 0, which does not exist.
static enum status append_unindexed(struct seglog *self, uint32_t kind, struct slice value) {
    uint8_t bytes[SEGLOG_KEY_SIZE_MAX];
    const struct slice key = seglog_key_format((struct seglog_key){.kind = kind}, bytes);
    struct seglog_batch *batch = seglog__batch_create();
    engine_put(&batch->base, ENGINE_LOG, key, value);
    engine_remove(&batch->base, ENGINE_LOG, key);
    self->copy = batch;
    return seglog__append_copy(self);
}

enum status seglog_seal(struct seglog *self) {
    seglog__lock(self);
    const bool seals = can_append(self) && self->failure == STATUS_OK && self->unfinished == NULL;
    seglog__unlock(self);
    if (!seals) { return self->failure; }
    const struct seglog_segment *segment = seglog__active(self);
    const size_t size = (size_t)(segment->capacity - segment->end) * SEGLOG_PAYLOAD_SIZE + 1;
    uint8_t *padding = mem_alloc(size);
    const enum status st = append_unindexed(self, KIND_PADDING, slice_make(padding, size));
    mem_free(padding);
    return st;
}

static enum status append_interim_summary(struct seglog *self) {
    if (self->summary.size == self->summarized_size) { return STATUS_OK; }
    const struct slice items = {self->summary.data + self->summarized_size,
                                self->summary.size - self->summarized_size};
    struct buf copies;
    struct buf value;
    seglog__copies_encode(self, codec_load_u32(items.data), &copies);
    buf_init(&value, SEGLOG_BUF_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&value);
    codec_put_slice(&w, buf_slice(&copies));
    codec_put_raw(&w, items);
    self->summarized_size = self->summary.size;
    const enum status st = w.status == STATUS_OK
                               ? append_unindexed(self, KIND_INTERIM_SUMMARY, buf_slice(&value))
                               : w.status;
    buf_deinit(&value);
    buf_deinit(&copies);
    return st;
}

bool seglog__is_interim_summary(const struct seglog_group *group) {
    struct codec_reader r;
    struct seglog_op op;
    codec_reader_init(&r, group->ops);
    return seglog__op_decode(&r, &op) && op.key.shard == 0 && op.key.kind == KIND_INTERIM_SUMMARY;
}

void seglog_request_summary(struct seglog *self) {
    seglog__lock(self);
    self->wants_summary = true;
    seglog__unlock_changed(self);
}

enum status seglog__protect(struct seglog *self) {
    seglog__lock(self);
    const bool seals = needs_seal(self);
    self->wants_summary = false;
    seglog__unlock_changed(self);
    return seals ? seglog_seal(self) : append_interim_summary(self);
}

// --- Copies of metadata ---

void seglog__copies_encode(struct seglog *self, uint32_t first, struct buf *out) {
    buf_init(out, SEGLOG_BUF_SIZE_MAX);
    struct codec_writer w = codec_rewrite(out);
    for (struct seglog_key key = {0};; key.kind++, key.index = 0) {
        const struct seglog_slot *slot = seglog_index_seek(&self->index, &key, UINT32_MAX);
        if (slot == NULL) { break; }
        if (seglog_key_is_entry(key) || slot->offset / SEGLOG_PAYLOAD_SIZE < first ||
            slot->segment != seglog__active_sequence(self)) {
            continue;
        }
        const enum status st = seglog__read_value(self, slot, &self->sectors);
        if (st != STATUS_OK) {
            seglog__lock(self);
            (void)seglog__report_record(self, key, slot, st);
            seglog__unlock(self);
            continue;
        }
        codec_put_varint(&w, key.shard);
        codec_put_varint(&w, key.kind);
        codec_put_slice(&w, buf_slice(&self->sectors));
    }
    if (w.status != STATUS_OK) { buf_reset(out); }
}

enum status seglog__copies_recover(struct seglog *self, struct slice copies, uint32_t start) {
    struct seglog_segment *segment = seglog__active(self);
    struct buf original;
    struct codec_reader r;
    buf_init(&original, SEGLOG_BUF_SIZE_MAX);
    codec_reader_init(&r, copies);
    while (r.status == STATUS_OK && codec_remaining(&r) > 0) {
        const uint64_t shard = codec_get_varint(&r);
        const uint32_t kind = (uint32_t)codec_get_varint(&r);
        const struct slice value = codec_get_slice(&r, copies.size);
        struct seglog_key key = {shard, kind, 0};
        const struct seglog_slot *slot = seglog_index_seek(&self->index, &key, UINT32_MAX);
        if (slot == NULL || key.shard != shard || key.kind != kind || slot->size != value.size ||
            slot->segment != seglog__active_sequence(self)) {
            codec_fail(&r);
            break;
        }
        const enum status st = seglog__read_value(self, slot, &original);
        if (st == STATUS_OK) { continue; }
        (void)seglog__report_record(self, key, slot, st);
        struct seglog_slot copy = *slot;
        copy.offset = start + (uint32_t)(value.data - copies.data);
        const uint64_t live_size = segment->live_size;  // the record only moves within it
        seglog_index_put(&self->index, key, copy);
        segment->live_size = live_size;
    }
    buf_deinit(&original);
    return r.status;
}
