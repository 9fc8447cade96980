// SPDX-License-Identifier: Apache-2.0
// Reads records from the cluster, one page at a time. Below version 11 the pages come from
// Outbox.Show, which has neither outcomes nor removed effects.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_records.h"

#include <stdlib.h>
#include <string.h>

struct live {
    struct backup_source source;  // first
    const struct session *session;
    struct backup_manifest *backup;  // NULL = an inexact page is an error
    const struct fan_range *range;   // of changes; NULL for a state
    uint64_t after;
    uint64_t at;
    uint32_t list;  // of Show; each topic has two, with the dead letters in the second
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
        CALL(self->session, RecordExport, &request, err, BACKUP_RETRY);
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

// --- Below version 11

// Rebuilds the record that the outbox holds.
static enum status encode_shown(const Lightcone__V1__WaitingEffect *shown, uint32_t topic,
                                struct buf *out) {
    const Lightcone__V1__Effect *effect = shown->effect;
    char txn[2 * LC_TXN_ID_SIZE + 1];
    if (strlen(shown->id) <= sizeof(txn)) { return STATUS_CORRUPT; }
    (void)snprintf(txn, sizeof(txn), "%.32s", shown->id);
    struct command_emit emit = {.ordinal = (uint16_t)strtoul(shown->id + sizeof(txn), NULL, 10),
                                .topic = topic & ~COMMAND_TOPIC_DEAD,
                                .not_before = {effect->not_before},
                                .payload = slice_make(effect->payload.data, effect->payload.len)};
    for (size_t i = 0; i < effect->n_headers; i++) {
        const struct command_header header = {slice_from_string(effect->headers[i]->key),
                                              slice_from_string(effect->headers[i]->value)};
        if (!command_emit_set_header(&emit, header)) { return STATUS_CORRUPT; }
    }
    struct codec_writer w;
    codec_writer_init(&w, out);
    if (topic != emit.topic) {
        codec_put_u64(&w, shown->buried);
        codec_put_slice(&w, slice_from_string(shown->reason));
    }
    const enum status st = text_unhex(out, txn);
    command_emit_encode(&w, &emit);
    return st == STATUS_OK ? w.status : st;
}

static enum status add_shown(struct live *self, const Lightcone__V1__WaitingEffect *shown,
                             uint32_t topic) {
    const bool dead = shown->buried != 0 && shown->buried <= self->at;
    struct command_fact fact = {.topic = dead ? topic | COMMAND_TOPIC_DEAD : topic};
    if (shown->effect == NULL || shown->effect->key.len > SHARD_USER_KEY_SIZE_MAX ||
        !command_position_parse(slice_from_string(shown->position), &fact.position)) {
        return STATUS_CORRUPT;
    }
    if (shown->timestamp > self->at) { return STATUS_OK; }
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, TEXT_BUF_MAX);
    codec_writer_init(&w, &self->page);
    fact.start = slice_make(shown->effect->key.data, shown->effect->key.len);
    const enum status st = encode_shown(shown, fact.topic, &value);
    const struct command_record record = {command_fact_key(&fact, key), buf_slice(&value),
                                          .version = {dead ? shown->buried : shown->timestamp}};
    command_record_encode(&w, &record);
    buf_deinit(&value);
    return st == STATUS_OK ? w.status : st;
}

static enum status show_page(struct live *self, struct err *err) {
    ARENA_SCOPE;
    const uint32_t topic = 1 + self->list / 2;
    Lightcone__V1__OutboxShowRequest request = LIGHTCONE__V1__OUTBOX_SHOW_REQUEST__INIT;
    request.keyspace_id = self->session->keyspace;
    request.topic = (char *)backup_definition_topic(self->backup->definition, topic);
    request.dead = self->list % 2 != 0;
    request.resume = (ProtobufCBinaryData){self->resume.size, self->resume.data};
    self->backup->records.inexact = true;
    self->last = request.topic == NULL;
    if (self->last) { return STATUS_OK; }
    Lightcone__V1__OutboxShowResponse *page =
        CALL(self->session, OutboxShow, &request, err, BACKUP_RETRY);
    if (page == NULL) { return err->status; }
    enum status st = STATUS_OK;
    for (size_t i = 0; i < page->n_effects && st == STATUS_OK; i++) {
        st = add_shown(self, page->effects[i], topic);
    }
    set_resume(self, page->resume);
    self->list += page->resume.len == 0;
    return st == STATUS_OK ? st : err_set(err, st, "cannot decode an outbox message");
}

// --- The source

static enum status next(struct backup_source *source, struct backup_row *out, struct err *err) {
    struct live *self = (struct live *)source;
    const bool shows =
        self->backup != NULL && !backup_has_version(self->session, CLUSTER_VERSION_BACKUP_RECORDS);
    struct command_record record;
    *out = (struct backup_row){0};
    while (!command_record_next(&self->unread, &record)) {
        if (self->unread.status != STATUS_OK) {
            return err_set(err, STATUS_CORRUPT, "cannot decode the cluster's records");
        }
        if (self->last) { return STATUS_OK; }
        buf_reset(&self->page);
        const enum status st = shows ? show_page(self, err) : export_page(self, err);
        if (st != STATUS_OK) { return st; }
        codec_reader_init(&self->unread, buf_slice(&self->page));
    }
    *out = (struct backup_row){record.key, record.value, record.version.v,
                               .gone = record.value.size == 0};
    return STATUS_OK;
}

static void rewind_live(struct backup_source *source) {
    struct live *self = (struct live *)source;
    self->list = 0;
    self->last = false;
    buf_reset(&self->resume);
    codec_reader_init(&self->unread, SLICE_EMPTY);
    if (self->range == NULL) { return; }
    struct codec_writer w;
    codec_writer_init(&w, &self->resume);
    command_export_place_encode(
        &w, &(struct command_export_place){COMMAND_PASS_JOURNAL, .shard = self->range->start});
}

static void close_live(struct backup_source *source) {
    struct live *self = (struct live *)source;
    buf_deinit(&self->resume);
    buf_deinit(&self->page);
    mem_free(self);
}

struct backup_source *backup_records_changed(const struct session *session,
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

struct backup_source *backup_records_of(const struct session *session,
                                        struct backup_manifest *backup) {
    struct backup_source *source = backup_records_changed(session, NULL, 0, backup->timestamp);
    ((struct live *)source)->backup = backup;
    return source;
}
