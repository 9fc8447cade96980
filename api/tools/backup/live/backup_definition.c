// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/session.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/shard/shard_keyspace.h"

#include <string.h>

enum { VOTERS_DEFAULT = 3 };

// --- Reading

static bool is_removed(const Lightcone__V1__Keyspace *keyspace) {
    return keyspace->home != NULL && keyspace->home->removed;
}

// A keyspace that an old release deleted has no stamp, and nodes do not serve it.
bool backup_definition_is_readable(const Lightcone__V1__Keyspace *keyspace) {
    return keyspace->deletion == NULL || (keyspace->named_at != 0 && !is_removed(keyspace));
}

static json_t *list_homes(const Lightcone__V1__KeyspaceListResponse *list, uint32_t home) {
    json_t *homes = json_array();
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        if (shard_keyspace_serial(it->id) != shard_keyspace_serial(home) || is_removed(it)) {
            continue;
        }
        (void)json_array_append_new(
            homes, json_pack("{s:I,s:s}", "id", (json_int_t)it->id, "name", it->name));
    }
    return homes;
}

void backup_definition_homes(const json_t *definition, struct backup_homes *out) {
    const json_t *homes = json_object_get(json_object_get(definition, "home"), "homes");
    for (out->count = 0; out->count < json_array_size(homes) && out->count < SHARD_HOMES_MAX;
         out->count++) {
        const json_t *it = json_array_get(homes, out->count);
        out->items[out->count] =
            backup_home_named((uint32_t)backup_json_number(it, "id"), backup_json_text(it, "name"));
    }
}

// Returns the session's keyspace as `keyspace list` shows it, or NULL and the error.
static json_t *find_keyspace(const struct session *session, bool deleted, struct err *err) {
    ARENA_SCOPE;
    const struct lookup lookup = {.id = session->keyspace,
                                  .deleted = deleted,
                                  .retry_ms = CALL_RETRY_MS,
                                  .freshness = CALL_PREFERS_FRESH};
    const Lightcone__V1__KeyspaceListResponse *list = lookup_list(session, lookup, err);
    if (list == NULL) { return NULL; }
    json_t *found = NULL;
    bool detached = false;
    for (size_t i = 0; i < list->n_keyspaces && found == NULL; i++) {
        if (list->keyspaces[i]->id == session->keyspace &&
            backup_definition_is_readable(list->keyspaces[i])) {
            found = admin_json_keyspace(list->keyspaces[i]);
            (void)json_object_set_new(
                found, "named",
                json_pack("{s:o,s:o}", "since",
                          backup_json_from_number(list->keyspaces[i]->named_at), "previous",
                          backup_json_from_number(list->keyspaces[i]->previously_named_at)));
            detached = list->keyspaces[i]->home != NULL && list->keyspaces[i]->home->detached;
        }
    }
    if (found != NULL && shard_is_home(session->keyspace)) {
        (void)json_object_set_new(found, "home",
                                  json_pack("{s:o,s:b,s:b}", "homes",
                                            list_homes(list, session->keyspace), "stocks", true,
                                            "detached", detached));
    }
    if (found == NULL) { (void)err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    return found;
}

static enum status read_topics(const struct session *session, json_t *topics, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    Lightcone__V1__TopicListResponse *list =
        CALL(session, TopicList, &request, err, BACKUP_CATALOG);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_topics; i++) {
        json_t *topic = admin_json_topic(list->topics[i]);
        (void)json_object_del(topic, "keyspace");
        (void)json_object_set_new(topic, "id", json_integer(list->topics[i]->id));
        (void)json_object_set_new(topic, "bytes_max",
                                  backup_json_from_number(list->topics[i]->bytes_max));
        (void)json_array_append_new(topics, topic);
    }
    return STATUS_OK;
}

static enum status read_definition(const struct session *session, const json_t *keyspace,
                                   json_t **out, struct err *err) {
    json_t *definition =
        json_pack("{s:O*,s:O*,s:[],s:[]}", "policy", json_object_get(keyspace, "policy"), "home",
                  json_object_get(keyspace, "home"), "topics", "grants");
    (void)json_object_set(definition, "named", json_object_get(keyspace, "named"));
    json_t *options = json_copy(json_object_get(keyspace, "options"));
    if (options != NULL) {
        (void)json_object_del(options, "used_size");
        (void)json_object_set_new(definition, "options", options);
    }
    if (shard_has_records(session->keyspace)) { cli_json_bool(definition, "whole_records", true); }
    enum status st = read_topics(session, json_object_get(definition, "topics"), err);
    if (st == STATUS_OK) {
        st = backup_grants_read(session, json_object_get(definition, "grants"), err);
    }
    json_decref(st == STATUS_OK ? *out : definition);
    if (st == STATUS_OK) { *out = definition; }
    return st;
}

enum status backup_definition_read(const struct session *session, json_t **out, struct err *err) {
    json_t *keyspace = find_keyspace(session, false, err);
    if (keyspace == NULL) { return err->status; }
    const enum status st = read_definition(session, keyspace, out, err);
    json_decref(keyspace);
    return st;
}

enum status backup_definition_read_deleted(const struct session *session,
                                           struct backup_manifest *out, struct err *err) {
    json_t *keyspace = find_keyspace(session, true, err);
    if (keyspace == NULL) { return err->status; }
    out->retention_ms = backup_json_number(keyspace, "retention_ms");
    out->ttl_ms = backup_json_number(keyspace, "ttl_ms");
    const enum status st = read_definition(session, keyspace, &out->definition, err);
    json_decref(keyspace);
    return st;
}

// --- The policy

static char *unless_default(const json_t *policy, const char *name, const char *fallback) {
    const char *text = backup_json_text(policy, name);
    return (char *)(strcmp(text, fallback) != 0 ? text : "");
}

// Returns false if the request says all that there is to say.
static bool take_policy(const json_t *saved, Lightcone__V1__KeyspaceCreateRequest *request,
                        Lightcone__V1__Policy *out) {
    if (saved == NULL) { return false; }
    out->voters =
        request->replicas != 0 ? request->replicas : (uint32_t)backup_json_number(saved, "voters");
    out->survive = unless_default(saved, "survive", "auto");
    out->regions = unless_default(saved, "regions", "any");
    out->leaders = unless_default(saved, "leaders", "any");
    out->read_regions = (char *)backup_json_text(saved, "read_regions");
    out->max_read_age_ms = backup_json_number(saved, "max_read_age_ms");
    if (out->voters == 1) { request->replicas = 1; }
    return out->survive[0] != '\0' || out->regions[0] != '\0' || out->leaders[0] != '\0' ||
           out->read_regions[0] != '\0' || out->max_read_age_ms != 0 ||
           (request->replicas == 0 && out->voters != VOTERS_DEFAULT);
}

enum status backup_definition_create(struct cli *cli, const struct session *session,
                                     const json_t *definition,
                                     Lightcone__V1__KeyspaceCreateRequest request,
                                     struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__Policy policy = LIGHTCONE__V1__POLICY__INIT;
    const bool has_policy = take_policy(json_object_get(definition, "policy"), &request, &policy);
    if (has_policy) { request.policy = &policy; }
    const Lightcone__V1__KeyspaceCreateResponse *response =
        CALL(session, KeyspaceCreate, &request, err);
    for (size_t i = 0; response != NULL && i < response->n_warnings; i++) {
        cli_warn(cli, "warning: %s", response->warnings[i]);
    }
    if (has_policy && err->status == STATUS_FAILED_PRECONDITION) {
        err_wrap(err, "the placement policy cannot be met (--ignore-policy overrides it)");
    }
    return err->status;
}

Lightcone__V1__KeyspaceOptions *backup_definition_options(const struct session *session,
                                                          const json_t *definition,
                                                          Lightcone__V1__KeyspaceOptions *out) {
    const json_t *saved = json_object_get(definition, "options");
    const bool is_manual = json_is_true(json_object_get(saved, "manual_compaction"));
    const bool has_mode = shard_has_records(session->keyspace);
    if (saved == NULL && !has_mode) { return NULL; }
    lightcone__v1__keyspace_options__init(out);
    out->provenance = json_is_true(json_object_get(saved, "provenance"));
    out->max_size = backup_json_number(saved, "max_size");
    out->max_ops = backup_json_number(saved, "max_ops");
    out->max_bandwidth = backup_json_number(saved, "max_bandwidth");
    out->manual_compaction = has_mode && is_manual;
    out->no_manual_compaction = has_mode && !is_manual;
    return out;
}

Lightcone__V1__KeyspaceOptions *backup_definition_provenance(const json_t *definition,
                                                             Lightcone__V1__KeyspaceOptions *out) {
    lightcone__v1__keyspace_options__init(out);
    out->provenance =
        json_is_true(json_object_get(json_object_get(definition, "options"), "provenance"));
    return out->provenance ? out : NULL;
}

// --- Topics and grants

// Before topics could be deleted, their ids followed from their order.
static uint32_t id_at(const json_t *topics, size_t index) {
    const uint64_t id = backup_json_number(json_array_get(topics, index), "id");
    return (uint32_t)(id != 0 ? id : index + 1);
}

const char *backup_definition_topic(const json_t *definition, uint32_t id) {
    const json_t *topics = json_object_get(definition, "topics");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        if (id_at(topics, i) == id) { return backup_json_text(json_array_get(topics, i), "name"); }
    }
    return NULL;
}

uint32_t backup_definition_topic_id(const json_t *definition, const char *name) {
    const json_t *topics = json_object_get(definition, "topics");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        if (strcmp(backup_json_text(json_array_get(topics, i), "name"), name) == 0) {
            return id_at(topics, i);
        }
    }
    return 0;
}

void backup_definition_map_topics(const json_t *from, const json_t *to,
                                  uint32_t out[COMMAND_TOPICS_MAX]) {
    const json_t *topics = json_object_get(from, "topics");
    memset(out, 0, COMMAND_TOPICS_MAX * sizeof(*out));
    // Deleted topics come last, and yield to the one that has reused their slot.
    for (size_t i = json_array_size(topics); i > 0; i--) {
        out[command_topic_slot(id_at(topics, i - 1))] =
            backup_definition_topic_id(to, backup_json_text(json_array_get(topics, i - 1), "name"));
    }
}

void backup_definition_merge_topics(json_t *definition, const json_t *other) {
    const json_t *topics = json_object_get(other, "topics");
    json_t *merged = json_array();  // the present array may be shared
    (void)json_array_extend(merged, json_object_get(definition, "topics"));
    for (size_t i = 0; i < json_array_size(topics); i++) {
        if (backup_definition_topic(definition, id_at(topics, i)) != NULL) { continue; }
        json_t *topic = json_copy(json_array_get(topics, i));
        (void)json_object_set_new(topic, "id", json_integer(id_at(topics, i)));
        (void)json_array_append_new(merged, topic);
    }
    (void)json_object_set_new(definition, "topics", merged);
}

static enum status add_topic(const struct session *session, const char *keyspace,
                             const json_t *saved, struct err *err) {
    Lightcone__V1__TopicCreateRequest create = LIGHTCONE__V1__TOPIC_CREATE_REQUEST__INIT;
    Lightcone__V1__TopicAlterRequest alter = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__INIT;
    create.keyspace = alter.keyspace = (char *)keyspace;
    create.name = alter.name = (char *)backup_json_text(saved, "name");
    const enum status st = CALL_STATUS(session, TopicCreate, &create, err, CALL_RETRY);
    if (st != STATUS_OK && st != STATUS_ALREADY_EXISTS) { return st; }
    alter.set_paused_case = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_PAUSED_PAUSED;
    alter.paused = json_is_true(json_object_get(saved, "paused"));
    alter.set_refusals_max_case = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_REFUSALS_MAX_REFUSALS_MAX;
    alter.refusals_max = (uint32_t)backup_json_number(saved, "refusals_max");
    alter.set_visibility_ms_case =
        LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_VISIBILITY_MS_VISIBILITY_MS;
    alter.visibility_ms = (uint32_t)backup_json_number(saved, "visibility_ms");
    alter.set_bytes_max_case = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_BYTES_MAX_BYTES_MAX;
    alter.bytes_max = backup_json_number(saved, "bytes_max");
    alter.set_deliveries_max_case =
        LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_DELIVERIES_MAX_DELIVERIES_MAX;
    alter.deliveries_max = (uint32_t)backup_json_number(saved, "deliveries_max");
    return CALL_STATUS(session, TopicAlter, &alter, err, CALL_RETRY);
}

enum status backup_definition_add_topics(const struct session *session, const json_t *definition,
                                         bool overwrite, struct err *err) {
    const json_t *topics = json_object_get(definition, "topics");
    if (json_array_size(topics) == 0) { return STATUS_OK; }
    json_t *keyspace = find_keyspace(session, false, err);
    if (keyspace == NULL) { return err->status; }
    char name[BACKUP_NAME_SIZE];
    (void)backup_home_base(backup_json_text(keyspace, "name"), name);
    json_t *present = json_pack("{s:[]}", "topics");
    enum status st = read_topics(session, json_object_get(present, "topics"), err);
    for (size_t i = 0; i < json_array_size(topics) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(topics, i);
        if (overwrite || backup_definition_topic_id(present, backup_json_text(it, "name")) == 0) {
            st = add_topic(session, name, it, err);
        }
    }
    json_decref(present);
    json_decref(keyspace);
    return st;
}

enum status backup_definition_add_grants(struct cli *cli, const struct session *session,
                                         const struct backup_manifest *of, struct err *err) {
    json_t *saved = json_object_get(of->definition, "grants");
    if (json_array_size(saved) == 0) { return STATUS_OK; }
    json_t *keyspace = find_keyspace(session, false, err);
    if (keyspace == NULL) { return err->status; }
    json_t *grants = json_copy(saved);
    char cluster_id[BACKUP_CLUSTER_ID_SIZE] = "";
    enum status st = backup_origin_fetch(session, cluster_id, err);
    if (st == STATUS_OK && strcmp(of->cluster_id, cluster_id) == 0) {
        struct session source = *session;
        source.keyspace = of->keyspace_id;
        st = backup_grants_drop_removed(cli, &source, grants, err);
    }
    if (st == STATUS_OK) {
        char name[BACKUP_NAME_SIZE];
        st = backup_grants_add(session, grants,
                               backup_home_base(backup_json_text(keyspace, "name"), name), err);
    }
    json_decref(grants);
    json_decref(keyspace);
    return st;
}
