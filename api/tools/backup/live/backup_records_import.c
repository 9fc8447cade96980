// SPDX-License-Identifier: Apache-2.0
// Records come in any order, so a batch is gathered and then sent shard by shard. The target's
// split keys are only a hint: each response says where its shard really ends.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/plural.h"
#include "txn/command/command_records.h"

#include <inttypes.h>

enum { BATCH_SIZE = 2 << 20 };

struct importing {
    const struct session *session;
    const struct backup_manifest *of;
    struct backup_manifest target;
    struct buf batch;
    struct buf request;
    struct buf start;  // of the range that is being sent
    struct buf end;    // empty = unbounded
    json_t *saved;     // of->definition, with the deleted topics that were needed so far
    uint32_t topics[COMMAND_TOPICS_MAX];  // the target's ids, by saved slot
    uint64_t skipped;                     // messages without a topic
    struct cli *cli;
    struct err *err;
};

static void set(struct buf *key, struct slice to) {
    buf_reset(key);
    text_add(key, to);
}

// Sends the request, and narrows the range to the shard that took it.
static enum status send_request(struct importing *self) {
    ARENA_SCOPE;
    Lightcone__V1__RecordImportRequest request = LIGHTCONE__V1__RECORD_IMPORT_REQUEST__INIT;
    request.keyspace_id = self->session->keyspace;
    request.key = (ProtobufCBinaryData){self->start.size, self->start.data};
    request.at = self->of->timestamp;
    request.records = (ProtobufCBinaryData){self->request.size, self->request.data};
    Lightcone__V1__RecordImportResponse *response =
        CALL(self->session, RecordImport, &request, self->err, CALL_RETRY);
    if (response == NULL) { return self->err->status; }
    const struct slice next = slice_make(response->next.data, response->next.len);
    if (next.size > 0 && (self->end.size == 0 || slice_compare(next, buf_slice(&self->end)) < 0)) {
        set(&self->end, next);
    }
    buf_reset(&self->request);
    return STATUS_OK;
}

// Makes sure that every shard's time is above the backup's, even where nothing is pending:
// receivers remember the positions of delivered effects.
static enum status pass_backup_time(struct importing *self) {
    enum status st = STATUS_OK;
    do {
        buf_reset(&self->end);
        st = send_request(self);
        set(&self->start, buf_slice(&self->end));
    } while (st == STATUS_OK && self->start.size > 0);
    return st;
}

static bool next_fact(struct codec_reader *r, struct command_record *record,
                      struct command_fact *fact) {
    return command_record_next(r, record) && command_fact_decode(record, fact) == STATUS_OK;
}

// Moves the range on to the next one that the batch has records for; false if there is none.
static bool choose_range(struct importing *self) {
    const struct slice done = buf_slice(&self->end);
    struct slice start = SLICE_EMPTY;
    struct command_record record;
    struct codec_reader r;
    bool found = false;
    codec_reader_init(&r, buf_slice(&self->batch));
    for (struct command_fact fact; next_fact(&r, &record, &fact);) {
        if (command_fact_overlaps(&fact, done, SLICE_EMPTY) &&
            (!found || slice_compare(fact.start, start) < 0)) {
            start = fact.start;
            found = true;
        }
    }
    set(&self->start, slice_compare(start, done) > 0 ? start : done);
    buf_reset(&self->end);
    for (size_t i = 0; i < self->target.cut_count && self->end.size == 0; i++) {
        const struct slice cut = bytes_slice(self->target.cuts[i]);
        if (slice_compare(cut, buf_slice(&self->start)) > 0) { set(&self->end, cut); }
    }
    return found;
}

static enum status send_range(struct importing *self) {
    struct command_record record;
    struct codec_reader r;
    struct codec_writer w;
    enum status st = STATUS_OK;
    uint32_t count = 0;
    codec_reader_init(&r, buf_slice(&self->batch));
    codec_writer_init(&w, &self->request);
    for (struct command_fact fact; st == STATUS_OK && next_fact(&r, &record, &fact);) {
        if (!command_fact_overlaps(&fact, buf_slice(&self->start), buf_slice(&self->end))) {
            continue;
        }
        command_record_encode(&w, &record);
        if (w.status != STATUS_OK) { return err_set(self->err, w.status, "out of memory"); }
        if (++count == COMMAND_RECORDS_MAX || self->request.size >= COMMAND_RECORDS_SIZE) {
            st = send_request(self);
            count = 0;
        }
    }
    return st == STATUS_OK && count > 0 ? send_request(self) : st;
}

static enum status send_batch(struct importing *self) {
    enum status st = STATUS_OK;
    buf_reset(&self->end);
    while (st == STATUS_OK && choose_range(self)) {
        st = send_range(self);
        if (self->end.size == 0) { break; }
    }
    buf_reset(&self->batch);
    return st;
}

static enum status map_topics(struct importing *self) {
    const enum status st =
        backup_definition_read(self->session, &self->target.definition, self->err);
    backup_definition_map_topics(self->saved, self->target.definition, self->topics);
    return st;
}

// Creates a message's topic if it was deleted around the time that is restored (backup_staging.h).
static enum status add_deleted_topic(struct importing *self, uint32_t id) {
    if (backup_definition_topic(self->saved, id) != NULL) { return STATUS_OK; }
    const json_t *topics = json_object_get(json_object_get(self->saved, "deleted"), "topics");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        json_t *topic = json_array_get(topics, i);
        if (backup_json_number(topic, "id") != id) { continue; }
        cli_warn(self->cli,
                 "warning: a topic was deleted close to that time; "
                 "its stored messages are restored to topic %s",
                 backup_json_text(topic, "name"));
        json_t *definition = json_pack("{s:[O]}", "topics", topic);
        enum status st = backup_definition_add_topics(self->session, definition, false, self->err);
        backup_definition_merge_topics(self->saved, definition);
        json_decref(definition);
        if (st == STATUS_OK) { st = map_topics(self); }
        return st == STATUS_OK ? pass_backup_time(self) : st;
    }
    return STATUS_OK;
}

static enum status add(struct importing *self, const struct store_row *row) {
    struct command_record record = {.key = row->key, .value = row->value};
    struct command_fact fact;
    if (command_fact_decode(&record, &fact) != STATUS_OK) {
        return err_set(self->err, STATUS_CORRUPT, "cannot decode a record in the backup");
    }
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    uint8_t value[COMMAND_FACT_VALUE_SIZE_MAX];
    if (fact.topic == 0) {
        fact.origin = command_origin_after(&fact.origin, self->of->keyspace_id, self->topics);
        record.value = command_fact_value(&fact, value);
    } else {
        const enum status st = add_deleted_topic(self, fact.topic & ~COMMAND_TOPIC_DEAD);
        if (st != STATUS_OK) { return st; }
        const char *name = backup_definition_topic(self->saved, fact.topic & ~COMMAND_TOPIC_DEAD);
        if (name == NULL) {  // deleted but not yet purged, or unknown to a stale node
            self->skipped++;
            return STATUS_OK;
        }
        const uint32_t id = backup_definition_topic_id(self->target.definition, name);
        if (id == 0) {
            return err_set(self->err, STATUS_NOT_FOUND, "the topic of a saved message is missing");
        }
        fact.topic = id | (fact.topic & COMMAND_TOPIC_DEAD);
    }
    record.key = command_fact_key(&fact, key);
    struct codec_writer w;
    codec_writer_init(&w, &self->batch);
    if (self->session->cluster_version >= CLUSTER_VERSION_REQUEUES) {
        command_record_encode(&w, &record);
    } else {
        command_record_encode_without_periods(&w, &record, &fact);
    }
    if (w.status != STATUS_OK) { return err_set(self->err, w.status, "out of memory"); }
    return self->batch.size >= BATCH_SIZE ? send_batch(self) : STATUS_OK;
}

static enum status import(struct importing *self, struct store_source *records) {
    struct progress progress;
    enum status st = backup_describe(self->session, &self->target, self->err);
    backup_definition_map_topics(self->saved, self->target.definition, self->topics);
    if (st == STATUS_OK && json_array_size(json_object_get(self->of->definition, "topics")) > 0) {
        st = pass_backup_time(self);
    }
    progress_init(&progress, self->cli, "records");
    for (uint64_t count = 0; st == STATUS_OK; count++) {
        struct store_row row;
        st = records->next(records, &row, self->err);
        if (st != STATUS_OK || row.key.size == 0) { break; }
        if (!row.gone) { st = add(self, &row); }
        progress_show(&progress, count, 0);
    }
    progress_end(&progress);
    if (self->skipped > 0) {
        cli_warn_always(self->cli,
                        "warning: skipping %" PRIu64 " message%s whose topic is not in the backup; "
                        "unless it had been deleted, restore another backup",
                        self->skipped, plural(self->skipped));
    }
    return st == STATUS_OK ? send_batch(self) : st;
}

enum status backup_records_import(struct cli *cli, const struct session *session,
                                  const struct backup_manifest *of, struct store_source *records,
                                  struct err *err) {
    if (of->records.inexact) {
        cli_warn(cli, "warning: backup %s: " BACKUP_RECORDS_INEXACT, of->id);
    }
    struct importing self = {session, of, .saved = json_copy(of->definition), .cli = cli,
                             .err = err};
    struct buf *const bufs[] = {&self.batch, &self.request, &self.start, &self.end, NULL};
    for (size_t i = 0; bufs[i] != NULL; i++) {
        buf_init(bufs[i], TEXT_BUF_MAX);
    }
    const enum status st = import(&self, records);
    for (size_t i = 0; bufs[i] != NULL; i++) {
        buf_deinit(bufs[i]);
    }
    json_decref(self.saved);
    backup_manifest_deinit(&self.target);
    if (st == STATUS_CLOCK_AHEAD) { err_wrap(err, "correct the clocks, or use --rows-only"); }
    return st;
}
