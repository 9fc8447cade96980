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
    const struct fan_range *range;   // NULL = all passes over all shards
    enum command_pass pass;          // over that range
    uint64_t after;
    uint64_t at;
    bool last;
    bool is_inexact;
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
           (next.pass != self->pass ||
            (next.shard.size > 0 && !fan_range_continues(self->range, next.shard)));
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
    self->is_inexact = page->inexact;
    buf_reset(&self->page);
    text_add(&self->page, slice_make(page->records.data, page->records.len));
    set_resume(self, page->resume);
    self->last = page->resume.len == 0 || has_left_range(self);
    codec_reader_init(&self->unread, buf_slice(&self->page));
    return STATUS_OK;
}

static enum status accept_page(struct live *self, struct err *err) {
    if (!self->is_inexact) { return STATUS_OK; }
    if (self->backup == NULL) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                       "no pin has retained the outbox at that timestamp");
    }
    self->backup->records.inexact = true;
    return STATUS_OK;
}

// The key is empty at the end of the page.
static enum status read_record(struct live *self, struct store_row *out, struct err *err) {
    struct command_record record;
    *out = (struct store_row){0};
    if (command_record_next(&self->unread, &record)) {
        *out = (struct store_row){record.key, record.value, record.version.v,
                                  .gone = record.value.size == 0};
    }
    return self->unread.status == STATUS_OK
               ? STATUS_OK
               : err_set(err, STATUS_CORRUPT, "cannot decode the cluster's records");
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct live *self = (struct live *)source;
    enum status st = read_record(self, out, err);
    while (st == STATUS_OK && out->key.size == 0 && !self->last) {
        st = export_page(self, err);
        if (st == STATUS_OK) { st = accept_page(self, err); }
        if (st == STATUS_OK) { st = read_record(self, out, err); }
    }
    return st;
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
        &w, &(struct command_export_place){self->pass, .shard = self->range->start});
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
    *self = (struct live){{next, rewind_live, close_live}, session,        .range = range,
                          .pass = COMMAND_PASS_JOURNAL,    .after = after, .at = at};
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

// --- Several ranges at once

struct visiting {
    const struct session *session;
    struct backup_manifest *backup;
    enum command_pass pass;
    backup_record_fn visit;
    void *ctx;
    bool has_failed;  // guarded by the ranges' lock, like `backup`
};

static bool is_within_shard(const struct live *self) {
    struct command_export_place next;
    return !self->last &&
           command_export_place_decode(buf_slice(&self->resume), &next) == STATUS_OK &&
           next.from.size > 0;
}

// A full page is a long turn at its leader. So a shard's later pages are fetched with the lock
// held, which keeps a keyspace with large shards to one such page at a time.
static enum status visit_shard(struct visiting *self, struct live *live, struct err *err) {
    enum status st = accept_page(live, err);
    while (st == STATUS_OK) {
        struct store_row row;
        st = read_record(live, &row, err);
        if (st != STATUS_OK || (row.key.size == 0 && !is_within_shard(live))) { break; }
        if (row.key.size > 0) {
            st = self->visit(self->ctx, &row, err);
        } else {
            st = export_page(live, err);
            if (st == STATUS_OK) { st = accept_page(live, err); }
        }
    }
    return st;
}

static enum status visit_range(void *ctx, const struct fan_range *range, struct err *err) {
    struct visiting *self = ctx;
    struct live *live = (struct live *)backup_records_of(self->session, self->backup);
    live->range = range;
    live->pass = self->pass;
    rewind_live(&live->source);
    enum status st = STATUS_OK;
    for (bool goes_on = true; goes_on;) {
        st = export_page(live, err);
        (void)pthread_mutex_lock(range->lock);
        if (st == STATUS_OK && !self->has_failed) { st = visit_shard(self, live, err); }
        self->has_failed |= st != STATUS_OK;
        goes_on = !self->has_failed && !live->last;
        (void)pthread_mutex_unlock(range->lock);
    }
    close_live(&live->source);
    return st;
}

// A message that leaves the outbox enters the journal, so a pass must end before the next begins.
enum status backup_records_visit(const struct session *session, struct backup_manifest *backup,
                                 backup_record_fn visit, void *ctx, struct err *err) {
    struct visiting self = {session, backup, .visit = visit, .ctx = ctx};
    enum status st = STATUS_OK;
    for (self.pass = COMMAND_PASS_EFFECTS; st == STATUS_OK && self.pass < COMMAND_PASS_COUNT;
         self.pass++) {
        st = fan_out(session, visit_range, &self, err);
    }
    return st;
}
