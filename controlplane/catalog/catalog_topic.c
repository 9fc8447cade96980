// SPDX-License-Identifier: Apache-2.0
// Topics of the outbox are a part of their keyspace, so they are stored and spread with it.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/mutant.h"

#include <string.h>

enum { GENERATIONS_MAX = COMMAND_TOPIC_MAX / CATALOG_TOPICS_MAX - 1 };  // placeholders have it

uint32_t catalog_topic_at(const struct catalog_keyspace *keyspace, uint32_t slot) {
    if (slot >= keyspace->topic_count || keyspace->topics[slot][0] == '\0') { return 0; }
    return 1 + slot + CATALOG_TOPICS_MAX * keyspace->generations[slot];
}

// Returns CATALOG_TOPICS_MAX if there is none.
static uint32_t free_slot(const struct catalog_keyspace *keyspace) {
    uint32_t slot = 0;
    while (slot < keyspace->topic_count && (catalog_topic_at(keyspace, slot) != 0 ||
                                            keyspace->generations[slot] >= GENERATIONS_MAX)) {
        slot++;
    }
    return slot;
}

uint32_t catalog_topic(const struct catalog_keyspace *keyspace, struct slice name) {
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        if (slice_equal(slice_from_string(keyspace->topics[i]), name)) {
            return catalog_topic_at(keyspace, i);
        }
    }
    return 0;
}

void catalog_create_topic_encode(struct codec_writer *w, const struct catalog_create_topic *self) {
    codec_put_u8(w, CATALOG_CREATE_TOPIC);
    codec_put_u32(w, self->keyspace);
    codec_put_slice(w, self->name);
}

void catalog__create_topic_decode(struct codec_reader *r, struct catalog_create_topic *out) {
    out->keyspace = codec_get_u32(r);
    out->name = codec_get_slice(r, CATALOG_NAME_SIZE_MAX);
}

enum status catalog_create_topic_check(const struct catalog_create_topic *self, struct err *err) {
    return catalog__check_name(self->name, err);
}

uint32_t catalog__topic_count(const struct catalog_keyspace *keyspace) {
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < keyspace->topic_count; slot++) {
        count += catalog_topic_at(keyspace, slot) != 0;
    }
    return count;
}

static enum status refuse_excess(struct err *err) {
    return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                   "topics: at most %d are allowed per keyspace, and %d per cluster",
                   CATALOG_TOPICS_MAX, CATALOG_ALL_TOPICS_MAX);
}

enum status catalog__check_topic_room(const struct catalog *self, uint32_t added, struct err *err) {
    uint32_t all = added;
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        all += catalog__topic_count(&self->keyspaces[i]);
    }
    return all <= CATALOG_ALL_TOPICS_MAX ? STATUS_OK : refuse_excess(err);
}

enum status catalog__apply_create_topic(struct catalog *self,
                                        const struct catalog_create_topic *command,
                                        struct err *err) {
    enum status st = catalog_create_topic_check(command, err);
    if (st != STATUS_OK) { return st; }
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, command->keyspace);
    if (held == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    if (catalog_topic(held, command->name) != 0) {
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "name: the topic already exists in keyspace \"%.*s\"",
                       (int)catalog_base_name(held).size, held->name);
    }
    const uint32_t slot = free_slot(held);
    if (slot == CATALOG_TOPICS_MAX) { return refuse_excess(err); }
    st = catalog__check_topic_room(self, catalog_siblings(self, held->id).count, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_keyspace keyspace = *held;
    // Generation 0 proves that the topic has no predecessor with the same name.
    if (slot == held->topic_count && catalog_has_deleted_topics(held)) {
        keyspace.generations[slot] = 1;
    }
    keyspace.topic_count += slot == keyspace.topic_count;
    keyspace.settings[slot] = COMMAND_TOPIC_DEFAULT;
    memcpy(keyspace.topics[slot], command->name.data, command->name.size);
    keyspace.version = ++self->version;
    return catalog__put_shared(self, &keyspace);
}

// --- Settings ---

static bool has_topic(const struct catalog_keyspace *keyspace, uint32_t topic) {
    return keyspace != NULL && topic > 0 &&
           catalog_topic_at(keyspace, command_topic_slot(topic)) == topic;
}

struct command_topic catalog_topic_settings(const struct catalog *self, uint32_t keyspace,
                                            uint32_t topic) {
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, keyspace);
    if (has_topic(held, topic)) { return held->settings[command_topic_slot(topic)]; }
    struct command_topic settings = COMMAND_TOPIC_DEFAULT;
    settings.deleted = catalog_topic_is_deleted(held, topic);
    return settings;
}

void catalog_alter_topic_encode(struct codec_writer *w, const struct catalog_alter_topic *self) {
    codec_put_u8(w, CATALOG_ALTER_TOPIC);
    codec_put_u32(w, self->keyspace);
    codec_put_u32(w, self->topic);
    codec_put_u8(w, self->sets);
    command_topic_encode(w, &self->settings);
}

void catalog__alter_topic_decode(struct codec_reader *r, struct catalog_alter_topic *out) {
    out->keyspace = codec_get_u32(r);
    out->topic = codec_get_u32(r);
    out->sets = codec_get_u8(r);
    out->settings = command_topic_decode(r);
}

enum status catalog_alter_topic_check(const struct catalog *catalog,
                                      const struct catalog_alter_topic *self, struct err *err) {
    if (!has_topic(catalog_keyspace_by_id(catalog, self->keyspace), self->topic)) {
        return err_set(err, STATUS_NOT_FOUND, "no such topic");
    }
    return command_topic_check(&self->settings, err);
}

enum status catalog__apply_alter_topic(struct catalog *self,
                                       const struct catalog_alter_topic *command, struct err *err) {
    const enum status st = catalog_alter_topic_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_keyspace keyspace = *catalog_keyspace_by_id(self, command->keyspace);
    struct command_topic *to = &keyspace.settings[command_topic_slot(command->topic)];
    const struct command_topic *from = &command->settings;
    if ((command->sets & CATALOG_SET_PAUSED) != 0) { to->paused = from->paused; }
    if ((command->sets & CATALOG_SET_REFUSALS_MAX) != 0) { to->refusals_max = from->refusals_max; }
    if ((command->sets & CATALOG_SET_VISIBILITY) != 0) { to->visibility_ms = from->visibility_ms; }
    if ((command->sets & CATALOG_SET_BYTES_MAX) != 0) { to->bytes_max = from->bytes_max; }
    if ((command->sets & CATALOG_SET_DELIVERIES_MAX) != 0) {
        to->deliveries_max = from->deliveries_max;
    }
    keyspace.version = ++self->version;
    return catalog__put_shared(self, &keyspace);
}

// --- Deletion ---

bool catalog_topic_is_deleted(const struct catalog_keyspace *keyspace, uint32_t topic) {
    const uint32_t generation = (topic - 1) / CATALOG_TOPICS_MAX;
    return generation == GENERATIONS_MAX ||
           (keyspace != NULL && generation < keyspace->generations[command_topic_slot(topic)]);
}

uint32_t catalog_topic_placeholder(const struct catalog_keyspace *keyspace) {
    if (!catalog_has_deleted_topics(keyspace)) { return 0; }
    const uint32_t slot = free_slot(keyspace) % CATALOG_TOPICS_MAX;
    return 1 + slot + CATALOG_TOPICS_MAX * GENERATIONS_MAX;
}

bool catalog_has_deleted_topics(const struct catalog_keyspace *keyspace) {
    for (uint32_t slot = 0; keyspace != NULL && slot < keyspace->topic_count; slot++) {
        if (keyspace->generations[slot] != 0) { return true; }
    }
    return false;
}

void catalog_delete_topic_encode(struct codec_writer *w, const struct catalog_delete_topic *self) {
    codec_put_u8(w, CATALOG_DELETE_TOPIC);
    codec_put_u32(w, self->keyspace);
    codec_put_u32(w, self->topic);
    codec_put_u8(w, (uint8_t)self->step);
    codec_put_varint(w, self->version);
}

void catalog__delete_topic_decode(struct codec_reader *r, struct catalog_delete_topic *out) {
    out->keyspace = codec_get_u32(r);
    out->topic = codec_get_u32(r);
    out->step = codec_get_u8(r);
    out->version = codec_get_varint(r);
    if (out->step >= CATALOG_TOPIC_STEP_COUNT) { codec_fail(r); }
}

enum status catalog_delete_topic_check(const struct catalog *catalog,
                                       const struct catalog_delete_topic *self, struct err *err) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, self->keyspace);
    if (!has_topic(keyspace, self->topic) && !catalog_topic_is_deleted(keyspace, self->topic)) {
        return err_set(err, STATUS_NOT_FOUND, "no such topic");
    }
    return STATUS_OK;
}

enum status catalog__apply_delete_topic(struct catalog *self,
                                        const struct catalog_delete_topic *command,
                                        struct err *err) {
    const enum status st = catalog_delete_topic_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_keyspace keyspace = *catalog_keyspace_by_id(self, command->keyspace);
    if (!has_topic(&keyspace, command->topic)) { return STATUS_OK; }
    const uint32_t slot = command_topic_slot(command->topic);
    struct command_topic *topic = &keyspace.settings[slot];
    const bool reopened = topic->closed == 0 || topic->closed > command->version;
    if (command->step == CATALOG_TOPIC_FINISH && reopened && !MUTANT(DELETE_AFTER_REOPEN)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the topic was reopened");
    }
    // FINISH names the newest home that was found empty. A newer one counts even if it is removed.
    const bool is_newest = !catalog_home_is_removed(&keyspace) &&
                           catalog__next_home(self, keyspace.id, &keyspace) == NULL;
    if (command->step == CATALOG_TOPIC_FINISH && !is_newest) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "a home was added");
    }
    keyspace.version = ++self->version;
    if (command->step == CATALOG_TOPIC_CLOSE) {
        if (topic->closed == 0) { topic->closed = self->version; }
        topic->renewed = self->version;
    } else if (command->step == CATALOG_TOPIC_REOPEN) {
        topic->closed = 0;
        topic->renewed = 0;
    } else {
        memset(keyspace.topics[slot], 0, sizeof(keyspace.topics[slot]));
        *topic = COMMAND_TOPIC_DEFAULT;
        keyspace.generations[slot] += !MUTANT(TOPIC_ID_REUSED);
    }
    return catalog__put_shared(self, &keyspace);
}
