// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/codec.h"

void backup_plan_encode(const struct backup_plan *self, struct buf *out) {
    struct codec_writer w;
    codec_writer_init(&w, out);
    codec_put_u8(&w, self->flags);
    codec_put_u8(&w, self->replicas);
    codec_put_u64(&w, self->timestamp);
    codec_put_u32(&w, self->target);
    codec_put_u32(&w, self->pinned);
    codec_put_varint(&w, self->retention_ms);
    codec_put_varint(&w, self->ttl_ms);
    codec_put_varint(&w, self->rows);
    codec_put_varint(&w, self->rows_expired);
    codec_put_varint(&w, self->bytes);
    codec_put_u32(&w, self->source);
    for (size_t i = 0; i < self->lineage.count; i++) {
        codec_put_u32(&w, self->lineage.items[i].source);
        codec_put_u64(&w, self->lineage.items[i].until);
    }
    ASSERT(w.status == STATUS_OK);
}

enum status backup_plan_decode(struct slice note, struct backup_plan *out, struct err *err) {
    struct backup_plan plan = {0};
    struct codec_reader r;
    codec_reader_init(&r, note);
    plan.flags = codec_get_u8(&r);
    plan.replicas = codec_get_u8(&r);
    plan.timestamp = codec_get_u64(&r);
    plan.target = codec_get_u32(&r);
    plan.pinned = codec_get_u32(&r);
    plan.retention_ms = codec_get_varint(&r);
    plan.ttl_ms = codec_get_varint(&r);
    plan.rows = codec_get_varint(&r);
    plan.rows_expired = codec_get_varint(&r);
    plan.bytes = codec_get_varint(&r);
    plan.source = codec_get_u32(&r);
    while (codec_remaining(&r) > 0 && plan.lineage.count < BACKUP_LINEAGE_MAX) {
        struct backup_ancestor *it = &plan.lineage.items[plan.lineage.count++];
        it->source = codec_get_u32(&r);
        it->until = codec_get_u64(&r);
    }
    if (codec_finish(&r) != STATUS_OK) {
        return err_set(err, STATUS_NOT_SUPPORTED,
                       "the restore was started by another program, or by a newer release");
    }
    *out = plan;
    return STATUS_OK;
}
