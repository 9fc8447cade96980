// SPDX-License-Identifier: Apache-2.0
// A definition is read shortly after its timestamp, so it may lack a topic that still existed.
#include "api/cli/backup/backup_topics.h"

#include "api/cli/backup/format/backup_json.h"
#include "api/cli/base/text.h"
#include "txn/command/command_records.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *key_of(uint64_t id, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "%u", (uint32_t)id);
    return out;
}

static uint64_t newest(const struct backup_topics *self, uint64_t id) {
    char key[TEXT_SIZE];
    return (uint64_t)json_integer_value(json_object_get(self->newest, key_of(id, key)));
}

void backup_topics_note(struct backup_topics *self, const struct backup_row *record) {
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

void backup_topics_finish(struct backup_topics *self, json_t *definition) {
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
