// SPDX-License-Identifier: Apache-2.0
// ClusterStatus is cheap and has the catalog's version, so the catalog is read only after a change.
#include "api/cli/backup/backup_recorder.h"

#include "api/cli/backup/backup_access.h"
#include "api/cli/backup/backup_call.h"
#include "api/cli/backup/format/backup_json.h"
#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "dataplane/base/minmax.h"

#include <string.h>

void backup_recorder_deinit(struct backup_recorder *self) {
    json_decref(self->names);
    json_decref(self->access);
}

// Unlike backup_call, it does not wait: the callers retry.
static void *ask(const struct backup_recorder *self, const char *method,
                 const ProtobufCMessage *request, struct err *err) {
    const struct lc_admin_call call = {method, request, .only_reads = true};
    ProtobufCMessage *response = NULL;
    err->status = lc_admin(self->session->client, &call, &response, err);
    return response;
}

struct moment {
    uint64_t timestamp;
    uint64_t version;
};

// After a disaster, a new cluster may take over the addresses, and reuse the keyspace ids.
static enum status check_cluster(struct backup_recorder *self, ProtobufCBinaryData id,
                                 struct err *err) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_hex(&text, slice_make(id.data, id.len));
    const bool is_own = strcmp(text_string(&text), self->cluster_id) == 0;
    buf_deinit(&text);
    if (is_own) { return STATUS_OK; }
    self->is_foreign = true;
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "the address now belongs to another cluster: run the command again to back up that one");
}

static enum status ask_moment(struct backup_recorder *self, struct moment *out, struct err *err) {
    const Lightcone__V1__ClusterStatusRequest request = LIGHTCONE__V1__CLUSTER_STATUS_REQUEST__INIT;
    Lightcone__V1__ClusterStatusResponse *status = ask(self, "ClusterStatus", &request.base, err);
    if (status == NULL) { return err->status; }
    *out = (struct moment){status->hlc, status->catalog_version};
    const enum status st =
        status->initialized ? check_cluster(self, status->cluster_id, err)
                            : err_set(err, STATUS_UNAVAILABLE, "the node has not joined a cluster");
    backup_call_free(status);
    return st;
}

// --- The store

static enum status load(struct backup_recorder *self, const char *kind, json_t **last,
                        struct err *err) {
    struct backup_snapshots found;
    const struct backup_history history = {self->store, self->cluster_id, kind};
    const enum status st = backup_history_read(&history, UINT64_MAX, &found, err);
    if (st == STATUS_OK) {
        json_decref(*last);
        *last = json_incref(found.before);
    }
    backup_snapshots_deinit(&found);
    return st;
}

// A lifecycle rule may have removed the last snapshots. They are then written again.
static enum status check_store(struct backup_recorder *self, struct err *err) {
    if (progress_now_ns() < self->check_ns) { return STATUS_OK; }
    self->version = self->access_version = 0;
    enum status st = load(self, BACKUP_HISTORY_NAMES, &self->names, err);
    if (st == STATUS_OK) { st = load(self, BACKUP_HISTORY_ACCESS, &self->access, err); }
    if (st == STATUS_OK) { self->check_ns = progress_now_ns() + self->check_interval_ns; }
    return st;
}

// The snapshot sorts after the last one, and after every change that it describes.
static enum status save(struct backup_recorder *self, const char *kind, json_t *snapshot,
                        json_t **last, struct err *err) {
    const json_t *keyspaces = json_object_get(snapshot, "keyspaces");
    struct moment now = {0};
    enum status st = ask_moment(self, &now, err);
    uint64_t time = max_u64(now.timestamp, backup_json_number(*last, "timestamp") + 1);
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        time = max_u64(time, backup_json_number(json_array_get(keyspaces, i), "since"));
    }
    cli_json_timestamp(snapshot, "timestamp", time);
    const struct backup_history history = {self->store, self->cluster_id, kind};
    if (st == STATUS_OK) { st = backup_history_write(&history, snapshot, err); }
    if (st != STATUS_OK) { return st; }
    json_decref(*last);
    *last = json_incref(snapshot);
    return STATUS_OK;
}

// --- Names

const char *backup_recorder_name(const json_t *keyspaces, uint32_t id) {
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const json_t *it = json_array_get(keyspaces, i);
        if (backup_json_number(it, "id") == id) { return backup_json_text(it, "name"); }
    }
    return NULL;
}

static void add_keyspaces(json_t *array, Lightcone__V1__Keyspace *const *keyspaces, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Keyspace *it = keyspaces[i];
        if (backup_is_staging(it->name) || backup_recorder_name(array, it->id) != NULL) {
            continue;
        }
        json_t *item = json_pack("{s:I,s:s}", "id", (json_int_t)it->id, "name", it->name);
        uint64_t since = it->named_at;
        if (it->deletion != NULL) {
            cli_json_bool(item, "deleted", true);
            since = max_u64(since, it->deletion->since);
        }
        if (since != 0) {
            (void)json_object_set_new(item, "since", backup_json_from_number(since));
        }
        (void)json_array_append_new(array, item);
    }
}

// Returns a new array.
static json_t *live_keyspaces(const json_t *snapshot) {
    const json_t *all = json_object_get(snapshot, "keyspaces");
    json_t *live = json_array();
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *it = json_array_get(all, i);
        if (json_object_get(it, "deleted") == NULL) {
            (void)json_array_append_new(live, json_deep_copy(it));
        }
    }
    return live;
}

static bool is_news(const struct backup_recorder *self, const json_t *keyspaces, uint64_t version) {
    json_t *known = live_keyspaces(self->names);
    const bool differs = self->names == NULL || !json_equal(known, keyspaces);
    json_decref(known);
    return differs && version >= backup_json_number(self->names, "version");
}

static enum status save_names(struct backup_recorder *self, json_t *keyspaces, uint64_t version,
                              struct err *err) {
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = true;
    Lightcone__V1__KeyspaceListResponse *deleted = ask(self, "KeyspaceList", &request.base, err);
    if (deleted == NULL) { return err->status; }
    add_keyspaces(keyspaces, deleted->keyspaces, deleted->n_keyspaces);
    backup_call_free(deleted);
    json_t *snapshot = json_pack("{s:O,s:o,s:o}", "keyspaces", keyspaces, "version",
                                 backup_json_from_number(version), "unchanged_until",
                                 backup_json_from_number(self->reached));
    const enum status st = save(self, BACKUP_HISTORY_NAMES, snapshot, &self->names, err);
    json_decref(snapshot);
    return st;
}

static enum status compare_names(struct backup_recorder *self, struct err *err) {
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    Lightcone__V1__MapGetResponse *map = ask(self, "MapGet", &request.base, err);
    if (map == NULL) { return err->status; }
    json_t *keyspaces = json_array();
    add_keyspaces(keyspaces, map->keyspaces, map->n_keyspaces);
    const enum status st = is_news(self, keyspaces, map->version)
                               ? save_names(self, keyspaces, map->version, err)
                               : STATUS_OK;
    if (st == STATUS_OK) { self->version = map->version; }
    json_decref(keyspaces);
    backup_call_free(map);
    return st;
}

static enum status update(struct backup_recorder *self, struct err *err) {
    struct moment now = {0};
    enum status st = check_store(self, err);
    if (st == STATUS_OK) { st = ask_moment(self, &now, err); }
    if (st == STATUS_OK && now.version != self->version) { st = compare_names(self, err); }
    if (st == STATUS_OK) { self->reached = max_u64(self->reached, now.timestamp); }
    return st;
}

enum status backup_recorder_reach(struct backup_recorder *self, uint64_t timestamp,
                                  struct err *err) {
    (void)pthread_mutex_lock(&self->lock);
    const enum status st = timestamp > self->reached ? update(self, err) : STATUS_OK;
    (void)pthread_mutex_unlock(&self->lock);
    return st;
}

enum status backup_recorder_list(struct backup_recorder *self, json_t **out, struct err *err) {
    (void)pthread_mutex_lock(&self->lock);
    const enum status st = update(self, err);
    if (st == STATUS_OK) { *out = live_keyspaces(self->names); }
    (void)pthread_mutex_unlock(&self->lock);
    return st;
}

// --- Settings, grants and tokens

static enum status read_access(const struct backup_recorder *self, json_t *out, struct err *err) {
    const Lightcone__V1__ClusterSettingsRequest request =
        LIGHTCONE__V1__CLUSTER_SETTINGS_REQUEST__INIT;
    Lightcone__V1__ClusterSettingsResponse *list = ask(self, "ClusterSettings", &request.base, err);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_settings; i++) {
        const Lightcone__V1__Setting *it = list->settings[i];
        if (strcmp(it->value, it->default_value) != 0) {
            cli_json_string(json_object_get(out, "settings"), it->name, it->value);
        }
    }
    backup_call_free(list);
    const enum status st = backup_grants_read(self->session, json_object_get(out, "grants"), err);
    return st == STATUS_OK ? backup_tokens_read(self->session, json_object_get(out, "tokens"), err)
                           : st;
}

static bool has_access_changed(const struct backup_recorder *self, json_t *now) {
    for (void *it = json_object_iter(now); it != NULL; it = json_object_iter_next(now, it)) {
        if (!json_equal(json_object_iter_value(it),
                        json_object_get(self->access, json_object_iter_key(it)))) {
            return true;
        }
    }
    return false;
}

// The calls may wait for a minute, so they do not hold the lock.
enum status backup_recorder_save_access(struct backup_recorder *self, struct err *err) {
    (void)pthread_mutex_lock(&self->lock);
    const uint64_t version = self->version;
    const bool due = version > self->access_version;
    (void)pthread_mutex_unlock(&self->lock);
    if (!due) { return STATUS_OK; }
    json_t *now = json_pack("{s:{},s:[],s:[]}", "settings", "grants", "tokens");
    enum status st = read_access(self, now, err);
    (void)pthread_mutex_lock(&self->lock);
    if (st == STATUS_OK && version >= backup_json_number(self->access, "version") &&
        has_access_changed(self, now)) {
        (void)json_object_set_new(now, "version", backup_json_from_number(version));
        st = save(self, BACKUP_HISTORY_ACCESS, now, &self->access, err);
    }
    if (st == STATUS_OK) { self->access_version = version; }
    json_decref(now);
    (void)pthread_mutex_unlock(&self->lock);
    return st;
}
