// SPDX-License-Identifier: Apache-2.0
// Makes the outbox of an in-place restore's target agree with the restored rows.
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "txn/command/command_records.h"

static void ignore(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    (void)ctx;
    (void)topic;
    (void)it;
}

bool backup_outbox_is_exact(const struct backup_restore *spec) {
    return spec->inventory != NULL && spec->records != NULL && !spec->of->records.inexact;
}

enum status backup_outbox_undo(struct backup_outbox *self, struct err *err) {
    struct backup_effects undone = {self->name, self->timestamp, self->undone_until,
                                    LIGHTCONE__V1__AMENDMENT__AMENDMENT_BURY, .range = self->range};
    struct backup_effects redone = {self->name, 0, self->timestamp,
                                    LIGHTCONE__V1__AMENDMENT__AMENDMENT_BACK, .range = self->range};
    undone.saved = redone.saved = self->saved;
    if (self->only_counts) { undone.visit = redone.visit = ignore; }
    enum status st = backup_effects_amend(self->target, &undone, err);
    if (st == STATUS_OK && !self->foreign) {
        st = backup_effects_amend(self->target, &redone, err);
    }
    self->dead_letters = undone.amended;
    self->requeued = redone.amended;
    self->has_topics = undone.topic_count > 0;
    return st;
}

// --- The saved records that the target needs

// Returns false for anything but a message or a dead letter.
static bool decode(const struct store_row *row, struct command_fact *out) {
    const struct command_record record = {.key = row->key, .value = row->value};
    return command_fact_decode(&record, out) == STATUS_OK && out->topic != 0;
}

// Its own backup adds only the messages that it has lost. Replaces *records with what to add. The
// caller closes `consumed`, whatever the status.
static enum status find_missing(const struct backup_outbox *self, struct backup_consumed *consumed,
                                struct store_source **records, struct err *err) {
    backup_consumed_init(consumed, *records);
    if (self->foreign || self->target->keyspace == 0) { return STATUS_OK; }
    *records = &consumed->source;
    return backup_consumed_exclude(consumed, self->target, self->name, self->range, err);
}

// Counts the pending messages, and appends the topics of all messages to `topics`.
static enum status scan_messages(struct backup_outbox *self, struct store_source *records,
                                 const json_t *definition, json_t *topics, struct err *err) {
    const json_t *saved = json_object_get(definition, "topics");
    bool used[COMMAND_TOPICS_MAX] = {0};
    struct store_row row;
    enum status st = STATUS_OK;
    while ((st = records->next(records, &row, err)) == STATUS_OK && row.key.size > 0) {
        struct command_fact fact;
        if (!decode(&row, &fact)) { continue; }
        self->requeued += (fact.topic & COMMAND_TOPIC_DEAD) == 0;
        for (size_t i = 0; i < json_array_size(saved) && i < COMMAND_TOPICS_MAX; i++) {
            json_t *topic = json_array_get(saved, i);
            if (used[i] || backup_json_number(topic, "id") != (fact.topic & ~COMMAND_TOPIC_DEAD)) {
                continue;
            }
            used[i] = true;
            (void)json_array_append(topics, topic);
        }
    }
    return st;
}

enum status backup_outbox_count(struct backup_outbox *self, struct store_source *records,
                                struct err *err) {
    struct backup_consumed consumed;
    enum status st = find_missing(self, &consumed, &records, err);
    if (st == STATUS_OK) { st = scan_messages(self, records, NULL, NULL, err); }
    consumed.source.close(&consumed.source);
    return st;
}

// A topic that was deleted since the target's own backup returns only with its messages.
static enum status add_missing(struct backup_outbox *self, struct cli *cli,
                               const struct backup_manifest *staged, struct store_source *missing,
                               struct err *err) {
    json_t *used = json_object();
    json_t *topics = cli_json_array(used, "topics");
    // Reading twice would lengthen the fence by all the outcomes of another keyspace.
    enum status st =
        self->foreign ? STATUS_OK : scan_messages(self, missing, staged->definition, topics, err);
    missing->rewind(missing);
    if (st == STATUS_OK) {
        st = backup_definition_add_topics(self->target, self->foreign ? staged->definition : used,
                                          false, err);
    }
    if (st == STATUS_OK && (self->foreign || json_array_size(topics) > 0)) {
        // The first pass has found that no pin keeps the records. The fence does, however.
        struct backup_manifest of = *staged;
        of.records.inexact = false;
        st = backup_records_import(cli, self->target, &of, missing, err);
    }
    json_decref(used);
    return st;
}

enum status backup_outbox_restore(struct backup_outbox *self, struct cli *cli,
                                  const struct session *staging, uint64_t at, struct err *err) {
    struct backup_manifest staged = {.timestamp = at};
    enum status st = backup_describe(staging, &staged, err);
    if (st == STATUS_OK &&
        (self->foreign || json_array_size(json_object_get(staged.definition, "topics")) > 0)) {
        struct store_source *records = backup_records_of(staging, &staged);
        struct store_source *missing = records;
        struct backup_consumed consumed;
        st = find_missing(self, &consumed, &missing, err);
        if (st == STATUS_OK) { st = add_missing(self, cli, &staged, missing, err); }
        consumed.source.close(&consumed.source);
        records->close(records);
    }
    backup_manifest_deinit(&staged);
    return st;
}
