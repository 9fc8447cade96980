// SPDX-License-Identifier: Apache-2.0
// All changes of a transaction have one timestamp, so any time cuts between transactions.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "txn/command/command_records.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// --- Infers which topics existed at a time between the definitions in a log.
// A definition is read shortly after its timestamp, so it may lack a topic that still existed.
// Invariants: a name belongs to the topic that had the newest message by that time.

struct backup_topics {
    json_t *newest;   // by topic id, the commit timestamp of its newest message
    json_t *earlier;  // the definition before the current one, or NULL
    json_t *later;    // the one after it, or NULL
    uint64_t earlier_at;
    uint64_t current_at;
};

static const char *key_of(uint64_t id, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "%u", (uint32_t)id);
    return out;
}

static uint64_t newest(const struct backup_topics *self, uint64_t id) {
    char key[TEXT_SIZE];
    return (uint64_t)json_integer_value(json_object_get(self->newest, key_of(id, key)));
}

static void backup_topics_note(struct backup_topics *self, const struct store_row *record) {
    char key[TEXT_SIZE];
    struct command_fact fact;
    const struct command_record stored = {.key = record->key, .value = record->value};
    if (record->gone || command_fact_decode(&stored, &fact) != STATUS_OK) { return; }
    const uint32_t id = fact.topic & ~COMMAND_TOPIC_DEAD;
    if (id == 0 || fact.position.commit.v <= newest(self, id)) { return; }
    if (self->newest == NULL) { self->newest = json_object(); }
    (void)json_object_set_new(self->newest, key_of(id, key),
                              json_integer((json_int_t)fact.position.commit.v));
}

// Returns the topic with this name that has the newest message; on a tie, the first.
static const json_t *owner_of(const struct backup_topics *self, const json_t *topics,
                              const char *name) {
    const json_t *owner = NULL;
    for (size_t i = 0; i < json_array_size(topics); i++) {
        const json_t *it = json_array_get(topics, i);
        if (strcmp(backup_json_text(it, "name"), name) != 0) { continue; }
        if (owner == NULL || newest(self, backup_json_number(it, "id")) >
                                 newest(self, backup_json_number(owner, "id"))) {
            owner = it;
        }
    }
    return owner;
}

// Appends those topics of a definition that own their names.
static void add_owners(const struct backup_topics *self, const json_t *definition, json_t *out) {
    const json_t *topics = json_object_get(definition, "topics");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        json_t *it = json_array_get(topics, i);
        if (owner_of(self, topics, backup_json_text(it, "name")) == it) {
            (void)json_array_append(out, it);
        }
    }
}

// Appends the topics that have recent messages but appear in no definition.
static void add_unnamed(const struct backup_topics *self, const json_t *known, json_t *out) {
    const struct command_topic defaults = COMMAND_TOPIC_DEFAULT;
    for (void *it = json_object_iter(self->newest); it != NULL;
         it = json_object_iter_next(self->newest, it)) {
        const char *key = json_object_iter_key(it);
        const uint32_t id = (uint32_t)strtoul(key, NULL, 10);
        if (newest(self, id) <= self->earlier_at || backup_definition_topic(known, id) != NULL) {
            continue;
        }
        (void)json_array_append_new(
            out, json_pack("{s:s+,s:I,s:I,s:I,s:o}", "name", "deleted-", key, "id", (json_int_t)id,
                           "refusals_max", (json_int_t)defaults.refusals_max, "visibility_ms",
                           (json_int_t)defaults.visibility_ms, "bytes_max",
                           backup_json_from_number(defaults.bytes_max)));
    }
}

// Updates the topics of the current definition. Its "deleted" member becomes a definition of the
// topics that were deleted around that time, which are restored only if they have messages.
static void backup_topics_finish(struct backup_topics *self, json_t *definition) {
    json_t *known = json_object();
    json_t *topics = json_array();
    json_t *deleted = json_array();
    backup_definition_merge_topics(known, definition);
    backup_definition_merge_topics(known, self->later);
    add_owners(self, known, topics);
    backup_definition_merge_topics(known, self->earlier);
    add_owners(self, known, deleted);
    add_unnamed(self, known, deleted);
    (void)json_object_set_new(definition, "topics", topics);
    (void)json_object_set_new(definition, "deleted", json_pack("{s:o}", "topics", deleted));
    json_decref(known);
    json_decref(self->newest);
    json_decref(self->earlier);
    json_decref(self->later);
}

// --- Replay

enum { SORT_MEMORY_SIZE = 32 << 20 };

// --- The time

struct fence_search {
    uint64_t at;
    uint64_t before;  // the last time before the fences that contain `at`
};

static enum status note_fence(void *ctx, enum backup_entry kind, const struct store_row *row,
                              struct err *err) {
    struct fence_search *self = ctx;
    (void)err;
    if (kind == BACKUP_ENTRY_FENCE && row->version != 0 && row->version <= self->before &&
        self->at < row->expires_at) {
        self->before = row->version - 1;
    }
    return STATUS_OK;
}

// Moves *at back until no in-place restore is in progress, or to the backup.
static enum status leave_fences(const struct backup_log *log, uint64_t start, uint64_t *at,
                                struct err *err) {
    while (*at > start) {
        struct fence_search search = {*at, *at};
        const struct backup_segment *segment = backup_log_next(log, NULL, *at - 1);
        const enum status st = backup_segment_read(log, segment, note_fence, &search, err);
        if (st != STATUS_OK || search.before == *at) { return st; }
        *at = search.before > start ? search.before : start;
    }
    return STATUS_OK;
}

static enum status choose_time(const struct backup_log *log, const struct backup_manifest *backup,
                               uint64_t until, uint64_t *out, struct err *err) {
    char time[TEXT_SIZE];
    const uint64_t reach = backup_log_reach(log, backup->timestamp);
    *out = until < reach ? until : reach;
    const enum status st = leave_fences(log, backup->timestamp, out, err);
    if (st != STATUS_OK || *out == until || (until == BACKUP_LATEST && reach >= log->end)) {
        return st;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "keyspace %s: %s; the closest earlier time that can be restored is --until %s",
                   backup->keyspace,
                   until <= reach     ? "an in-place restore was in progress at that time"
                   : reach < log->end ? "the log has a gap"
                   : log->count > 0   ? "the log ends before that time"
                                      : "there is no change log (see `backup follow`)",
                   text_format_timestamp(*out, time));
}

enum status backup_replay_check(const struct backup_manifest *backup, uint64_t until,
                                struct err *err) {
    struct backup_log log;
    enum status st = backup_log_open(&log, backup, err);
    if (st == STATUS_OK) { st = choose_time(&log, backup, until, &until, err); }
    backup_log_deinit(&log);
    return st;
}

// --- The changes

struct replaying {
    struct backup_manifest *state;
    uint64_t after;  // earlier changes have been taken
    struct store_sort *rows;
    struct store_sort *records;
    struct backup_topics topics;
    json_t *progress;  // of a home; NULL if the backup or a segment lacks its state
};

// Settings are saved at the end of a segment. Of later ones only the topics count: an effect may
// need one that was created during the segment.
static enum status take_settings(struct replaying *self, const struct store_row *row) {
    struct backup_manifest *state = self->state;
    json_t *settings = json_loadb((const char *)row->value.data, row->value.size, 0, NULL);
    json_t *definition = NULL;
    json_int_t retention_ms = 0;
    json_int_t ttl_ms = 0;
    const bool valid = json_unpack(settings, "{s:o,s:I,s:I}", "definition", &definition,
                                   "retention_ms", &retention_ms, "ttl_ms", &ttl_ms) == 0;
    const bool applies = valid && !backup_stale_is_behind(definition, state->definition);
    if (applies && row->version <= state->timestamp) {
        json_decref(self->topics.earlier);
        self->topics.earlier = state->definition;
        self->topics.earlier_at = self->topics.current_at;
        self->topics.current_at = row->version;
        state->definition = json_incref(definition);
        state->retention_ms = (uint64_t)retention_ms;
        state->ttl_ms = (uint64_t)ttl_ms;
    } else if (applies) {
        json_decref(self->topics.later);
        self->topics.later = json_incref(definition);
    }
    if (!json_is_true(json_object_get(settings, "home_state"))) {
        json_decref(self->progress);
        self->progress = NULL;
    }
    json_decref(settings);
    return valid ? STATUS_OK : STATUS_CORRUPT;
}

static enum status take(void *ctx, enum backup_entry kind, const struct store_row *row,
                        struct err *err) {
    struct replaying *self = ctx;
    if (kind == BACKUP_ENTRY_SETTINGS) { return take_settings(self, row); }
    if (kind == BACKUP_ENTRY_FENCE || row->version <= self->after ||
        row->version > self->state->timestamp) {
        return STATUS_OK;
    }
    if (kind == BACKUP_ENTRY_PROGRESS) {
        if (self->progress == NULL) { return STATUS_OK; }
        json_decref(self->progress);
        self->progress = backup_json_from_bytes(row->value);
        return STATUS_OK;
    }
    if (kind == BACKUP_ENTRY_RECORD) {
        backup_topics_note(&self->topics, row);
        return store_sort_add(self->records, row, err);
    }
    self->state->ending_rows += row->expires_at != 0;
    return store_sort_add(self->rows, row, err);
}

static enum status take_saved_records(struct replaying *self, struct store_source *records,
                                      struct err *err) {
    struct store_row row;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && (st = records->next(records, &row, err)) == STATUS_OK &&
           row.key.size > 0) {
        backup_topics_note(&self->topics, &row);
        st = store_sort_add(self->records, &row, err);
    }
    records->close(records);
    return st;
}

enum status backup_replay_open(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup, uint64_t until,
                               struct backup_replay *out, struct err *err) {
    struct replaying self = {
        &out->state,
        backup->timestamp,
        store_sort_create(&backup->store->key, backup->compressed, SORT_MEMORY_SIZE),
        store_sort_create(&backup->store->key, backup->compressed, SORT_MEMORY_SIZE),
        {.earlier_at = backup->timestamp, .current_at = backup->timestamp},
        json_incref(json_object_get(backup->definition, BACKUP_HOME_PROGRESS))};
    struct backup_log log = {0};
    struct store_source *saved = NULL;
    out->state = *backup;
    out->state.definition = json_copy(backup->definition);
    enum status st = backup_log_open(&log, backup, err);
    if (st == STATUS_OK) { st = choose_time(&log, backup, until, &out->state.timestamp, err); }
    const bool has_time = st == STATUS_OK;
    if (st == STATUS_OK) { st = backup_source_open(inventory, backup, &saved, err); }
    if (st == STATUS_OK) {
        st = take_saved_records(&self, backup_records_open(inventory, backup), err);
    }
    out->has_damaged_base = has_time && backup_is_damage(st);
    struct backup_log_reader reader;
    backup_log_reader_init(&reader, &log, self.after, out->state.timestamp);
    for (const struct backup_segment *it = NULL;
         st == STATUS_OK && self.after < out->state.timestamp; self.after = it->to) {
        it = backup_log_next(&log, it, self.after);
        st = backup_log_reader_read(&reader, it, take, &self, err);
        out->state.state.rows = 0;  // no longer known
    }
    backup_log_reader_deinit(&reader);
    (void)json_object_del(out->state.definition, BACKUP_HOME_PROGRESS);
    (void)json_object_set_new(out->state.definition, BACKUP_HOME_PROGRESS, self.progress);
    backup_topics_finish(&self.topics, out->state.definition);
    out->rows = store_sort_finish(self.rows, saved, out->state.timestamp);
    out->records = store_sort_finish(self.records, NULL, out->state.timestamp);
    backup_log_deinit(&log);
    return st;
}

void backup_replay_close(struct backup_replay *self) {
    self->rows->close(self->rows);
    self->records->close(self->records);
    json_decref(self->state.definition);
}

enum status backup_replay_verify_base(struct cli *cli, const struct backup_inventory *inventory,
                                      const struct backup_manifest *backup, struct err *err) {
    struct store_source *source = NULL;
    struct digest digest;
    enum status st = backup_source_open(inventory, backup, &source, err);
    if (st == STATUS_OK) { st = backup_source_drain(cli, source, &digest, err); }
    if (st != STATUS_OK) { return st; }
    return backup_source_drain(cli, backup_records_open(inventory, backup), &digest, err);
}

// `backup follow` ends a gap with a new backup. It also trims the log after a backup that has left
// the window, except for the segment that spans the next one. Any other gap is a lost file.
enum status backup_replay_verify(const struct backup_inventory *inventory,
                                 const struct backup_manifest *backup, struct err *err) {
    char time[TEXT_SIZE];
    struct backup_log log = {0};
    uint64_t after = backup->timestamp;
    const uint64_t next = backup_next_timestamp(inventory, backup);
    enum status st = backup_log_open(&log, backup, err);
    struct backup_log_reader reader;
    backup_log_reader_init(&reader, &log, after, next);
    for (const struct backup_segment *it = NULL;
         st == STATUS_OK && after < next && (it = backup_log_next(&log, it, after)) != NULL;
         after = it->to) {
        st = backup_log_reader_read(&reader, it, NULL, NULL, err);
    }
    backup_log_reader_deinit(&reader);
    for (size_t i = 0; i < log.count && st == STATUS_OK; i++) {
        const bool is_trimmed = after == backup->timestamp && log.segments[i].to > next;
        if (after < log.segments[i].from && log.segments[i].from < next && !is_trimmed) {
            st = err_set(err, STATUS_CORRUPT, "backup %s: the log has a gap after %s", backup->id,
                         text_format_timestamp(after, time));
        }
    }
    backup_log_deinit(&log);
    return st;
}
