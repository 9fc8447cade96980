// SPDX-License-Identifier: Apache-2.0
// Reads records from the cluster, one page at a time.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_records.h"

struct live {
    struct store_source source;  // first
    const struct session *session;
    struct backup_manifest *backup;  // NULL = an inexact page is an error
    const struct fan_range *range;   // of changes; NULL for a state
    uint64_t after;
    uint64_t at;
    bool last;
    struct buf resume;
    struct buf page;
    struct codec_reader unread;
};

static void set_resume(struct live *self, ProtobufCBinaryData resume) {
    buf_reset(&self->resume);
    text_add(&self->resume, slice_make(resume.data, resume.len));
}

static bool has_left_range(const struct live *self) {
    struct command_export_place next;
    return self->range != NULL &&
           command_export_place_decode(buf_slice(&self->resume), &next) == STATUS_OK &&
           next.shard.size > 0 && !fan_range_continues(self->range, next.shard);
}

static enum status export_page(struct live *self, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__RecordExportRequest request = LIGHTCONE__V1__RECORD_EXPORT_REQUEST__INIT;
    request.keyspace_id = self->session->keyspace;
    request.after = self->after;
    request.at = self->at;
    request.origins = true;
    request.earlier_periods = true;
    request.outcomes_after = self->backup != NULL ? self->backup->records.outcomes_after : 0;
    request.resume = (ProtobufCBinaryData){self->resume.size, self->resume.data};
    Lightcone__V1__RecordExportResponse *page =
        CALL(self->session, RecordExport, &request, err, CALL_RETRY);
    if (page == NULL) { return err->status; }
    const bool inexact = page->inexact;
    text_add(&self->page, slice_make(page->records.data, page->records.len));
    set_resume(self, page->resume);
    self->last = page->resume.len == 0 || has_left_range(self);
    if (!inexact) { return STATUS_OK; }
    if (self->backup == NULL) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                       "no pin has retained the outbox at that timestamp");
    }
    self->backup->records.inexact = true;
    return STATUS_OK;
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct live *self = (struct live *)source;
    struct command_record record;
    *out = (struct store_row){0};
    while (!command_record_next(&self->unread, &record)) {
        if (self->unread.status != STATUS_OK) {
            return err_set(err, STATUS_CORRUPT, "cannot decode the cluster's records");
        }
        if (self->last) { return STATUS_OK; }
        buf_reset(&self->page);
        const enum status st = export_page(self, err);
        if (st != STATUS_OK) { return st; }
        codec_reader_init(&self->unread, buf_slice(&self->page));
    }
    *out = (struct store_row){record.key, record.value, record.version.v,
                              .gone = record.value.size == 0};
    return STATUS_OK;
}

static void rewind_live(struct store_source *source) {
    struct live *self = (struct live *)source;
    self->last = false;
    buf_reset(&self->resume);
    codec_reader_init(&self->unread, SLICE_EMPTY);
    if (self->range == NULL) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &self->resume);
    command_export_place_encode(
        &w, &(struct command_export_place){COMMAND_PASS_JOURNAL, .shard = self->range->start});
}

static void close_live(struct store_source *source) {
    struct live *self = (struct live *)source;
    buf_deinit(&self->resume);
    buf_deinit(&self->page);
    mem_free(self);
}

struct store_source *backup_records_changed(const struct session *session,
                                            const struct fan_range *range, uint64_t after,
                                            uint64_t at) {
    struct live *self = mem_alloc(sizeof(*self));
    *self = (struct live){
        {next, rewind_live, close_live}, session, .range = range, .after = after, .at = at};
    buf_init(&self->resume, TEXT_BUF_MAX);
    buf_init(&self->page, TEXT_BUF_MAX);
    rewind_live(&self->source);
    return &self->source;
}

struct store_source *backup_records_of(const struct session *session,
                                       struct backup_manifest *backup) {
    struct store_source *source = backup_records_changed(session, NULL, 0, backup->timestamp);
    ((struct live *)source)->backup = backup;
    return source;
}
