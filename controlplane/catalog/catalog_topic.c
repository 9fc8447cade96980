// SPDX-License-Identifier: Apache-2.0
// Topics of the outbox are a part of their keyspace, so they are stored and spread with it.
#include "controlplane/catalog/catalog_internal.h"

#include <string.h>

uint32_t catalog_topic(const struct catalog_keyspace *keyspace, struct slice name) {
    for (uint32_t i = 0; i < keyspace->topic_count; i++) {
        if (slice_equal(slice_from_string(keyspace->topics[i]), name)) { return i + 1; }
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

enum status catalog_create_topic_check(const struct catalog *catalog,
                                       const struct catalog_create_topic *self, struct err *err) {
    if (catalog->cluster_version < CLUSTER_VERSION_3) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "topics require cluster version 3: run `lightcone cluster upgrade`");
    }
    return catalog__check_name(self->name, err);
}

enum status catalog__apply_create_topic(struct catalog *self,
                                        const struct catalog_create_topic *command,
                                        struct err *err) {
    const enum status st = catalog_create_topic_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, command->keyspace);
    if (held == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    if (catalog_topic(held, command->name) != 0) {
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "name: the topic already exists in keyspace \"%s\"", held->name);
    }
    uint32_t all = 0;
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        all += self->keyspaces[i].topic_count;
    }
    if (held->topic_count == CATALOG_TOPICS_MAX || all >= CATALOG_ALL_TOPICS_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "topics: at most %d are allowed per keyspace, and %d per cluster",
                       CATALOG_TOPICS_MAX, CATALOG_ALL_TOPICS_MAX);
    }
    struct catalog_keyspace keyspace = *held;
    keyspace.settings[keyspace.topic_count] = COMMAND_TOPIC_DEFAULT;
    memcpy(keyspace.topics[keyspace.topic_count++], command->name.data, command->name.size);
    keyspace.version = ++self->version;
    return catalog__put_keyspace(self, &keyspace);
}

// --- Settings ---

static bool has_topic(const struct catalog_keyspace *keyspace, uint32_t topic) {
    return keyspace != NULL && topic > 0 && topic <= keyspace->topic_count;
}

struct command_topic catalog_topic_settings(const struct catalog *self, uint32_t keyspace,
                                            uint32_t topic) {
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, keyspace);
    return has_topic(held, topic) ? held->settings[topic - 1] : COMMAND_TOPIC_DEFAULT;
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
    if (catalog->cluster_version < CLUSTER_VERSION_4) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "topic settings require cluster version 4: run `lightcone cluster upgrade`");
    }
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
    struct command_topic *to = &keyspace.settings[command->topic - 1];
    const struct command_topic *from = &command->settings;
    if ((command->sets & CATALOG_SET_PAUSED) != 0) { to->paused = from->paused; }
    if ((command->sets & CATALOG_SET_REFUSALS_MAX) != 0) { to->refusals_max = from->refusals_max; }
    if ((command->sets & CATALOG_SET_VISIBILITY) != 0) { to->visibility_ms = from->visibility_ms; }
    if ((command->sets & CATALOG_SET_BYTES_MAX) != 0) { to->bytes_max = from->bytes_max; }
    keyspace.version = ++self->version;
    return catalog__put_keyspace(self, &keyspace);
}
