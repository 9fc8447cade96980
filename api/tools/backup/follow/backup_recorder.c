// SPDX-License-Identifier: Apache-2.0
// ClusterStatus is cheap and has the catalog's version, so the catalog is read only after a change.
#include "api/client/epoch.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/tools/backup/follow/backup_follow_internal.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/format/backup_legacy.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"

#include <string.h>

#define CONFIRM_NS UINT64_C(60000000000)

void backup_recorder_deinit(struct backup_recorder *self) {
    json_decref(self->names);
    json_decref(self->access);
}

struct moment {
    uint64_t timestamp;
    uint64_t version;
    bool has_leader;  // the node is in contact with the catalog's
};

// After a disaster, a new cluster may take over the addresses, and reuse the keyspace ids.
static enum status refuse_cluster(struct backup_recorder *self, struct err *err) {
    self->is_foreign = true;
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "the address now belongs to another cluster: run the command again to back up that one");
}

static enum status check_cluster(struct backup_recorder *self, ProtobufCBinaryData id,
                                 struct err *err) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_hex(&text, slice_make(id.data, id.len));
    const bool is_own = strcmp(text_string(&text), self->cluster_id) == 0;
    buf_deinit(&text);
    return is_own ? STATUS_OK : refuse_cluster(self, err);
}

static enum status ask_moment(struct backup_recorder *self, struct moment *out, struct err *err) {
    ARENA_SCOPE;
    char reason[REASON_SIZE] = "";
    Lightcone__V1__ClusterStatusResponse *status =
        CALL(self->session, ClusterStatus, NULL, err, .reason = reason);
    if (status == NULL && follower_was_reset(err)) {
        self->was_reset = true;
        return err_set(err, STATUS_UNAVAILABLE, BACKUP_RESET);
    }
    if (status == NULL) {
        return follower_note_cut_off(reason, err) ? refuse_cluster(self, err) : err->status;
    }
    *out = (struct moment){status->hlc, status->catalog_version, status->catalog_leader != 0};
    const enum status st =
        status->initialized ? check_cluster(self, status->cluster_id, err)
                            : err_set(err, STATUS_UNAVAILABLE, "the node has not joined a cluster");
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
    const json_t *entry = backup_history_entry(keyspaces, id);
    return entry != NULL && json_object_get(entry, "deleted") == NULL
               ? backup_json_text(entry, "name")
               : NULL;
}

static void add_number(json_t *object, const char *name, uint64_t value) {
    if (value != 0) { (void)json_object_set_new(object, name, backup_json_from_number(value)); }
}

static void add_keyspaces(json_t *array, Lightcone__V1__Keyspace *const *keyspaces, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Keyspace *it = keyspaces[i];
        if (backup_history_entry(array, it->id) != NULL) { continue; }
        json_t *item = json_pack("{s:I,s:s}", "id", (json_int_t)it->id, "name", it->name);
        uint64_t since = it->named_at;
        if (it->deletion != NULL) {
            cli_json_bool(item, "deleted", true);
            cli_json_bool(item, "readable", backup_definition_is_readable(it));
            since = max_u64(since, it->deletion->since);
        }
        add_number(item, "since", since);
        add_number(item, "previous", it->previously_named_at);
        if (since == 0) { add_number(item, "version", it->version); }
        (void)json_array_append_new(array, item);
    }
}

// A keyspace that a snapshot lacks counts as erased. The map has the shards of deleted keyspaces
// too, and that of the catalog only if grants hide no keyspace.
static enum status check_complete(const struct backup_recorder *self,
                                  const Lightcone__V1__MapGetResponse *map, const json_t *keyspaces,
                                  struct err *err) {
    const json_t *known = json_object_get(self->names, "keyspaces");
    bool sees_all = false;
    for (size_t i = 0; i < map->n_shards; i++) {
        const uint32_t id = admin_json_range_of(map->shards[i]).keyspace;
        sees_all |= id == 0;
        if (backup_history_entry(keyspaces, id) == NULL &&
            backup_history_entry(known, id) != NULL) {
            return err_set(err, STATUS_UNAVAILABLE, "the catalog changed while it was being read");
        }
    }
    return sees_all ? STATUS_OK
                    : err_set(err, STATUS_PERMISSION_DENIED,
                              "a continuous backup requires the admin role");
}

static enum status read_keyspaces(const struct backup_recorder *self,
                                  const Lightcone__V1__MapGetResponse *map, json_t *out,
                                  struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    request.deleted = true;
    Lightcone__V1__KeyspaceListResponse *deleted = CALL(self->session, KeyspaceList, &request, err);
    if (deleted == NULL) { return err->status; }
    add_keyspaces(out, map->keyspaces, map->n_keyspaces);
    add_keyspaces(out, deleted->keyspaces, deleted->n_keyspaces);
    const enum status st = check_complete(self, map, out, err);
    for (size_t i = json_array_size(out); i > 0; i--) {
        if (backup_is_skipped(backup_json_text(json_array_get(out, i - 1), "name"))) {
            (void)json_array_remove(out, i - 1);
        }
    }
    return st;
}

// After a reset of all nodes, even a fresh catalog is older than the snapshot, which then says
// nothing about the present one. There was no reset if the epoch is still the same.
static void drop_if_undone(struct backup_recorder *self, struct moment now, json_t **last) {
    const uint64_t saved = backup_json_number(*last, "version");
    const uint64_t epoch = backup_json_number(*last, "epoch");
    if (!now.has_leader || now.version == 0 || now.version >= saved) { return; }
    const uint64_t fresh = backup_catalog_version(self->session, CALL_NEEDS_FRESH);
    if (fresh == 0 || fresh >= saved ||
        (epoch != 0 && epoch == lc_client_epoch(self->session->client))) {
        self->is_behind = true;
        return;
    }
    json_decref(*last);
    *last = NULL;
    self->version = self->access_version = 0;
}

// Returns whether `last` differs in a field of `now`.
static bool has_changed(const json_t *last, json_t *now) {
    for (void *it = json_object_iter(now); it != NULL; it = json_object_iter_next(now, it)) {
        if (!json_equal(json_object_iter_value(it),
                        json_object_get(last, json_object_iter_key(it)))) {
            return true;
        }
    }
    return false;
}

// A keyspace can be deleted and erased between two polls. A recovery or a reset can remove it too,
// but not while the catalog stays in view.
static void add_erased(const struct backup_recorder *self, json_t *snapshot) {
    if (self->watched_ns == 0 || progress_now_ns() > self->watched_ns + CONFIRM_NS ||
        json_object_get(self->names, "stale_since") != NULL) {
        return;
    }
    const json_t *known = json_object_get(self->names, "keyspaces");
    json_t *erased = json_array();
    for (size_t i = 0; i < json_array_size(known); i++) {
        const uint32_t id = (uint32_t)backup_json_number(json_array_get(known, i), "id");
        if (backup_history_entry(json_object_get(snapshot, "keyspaces"), id) == NULL) {
            (void)json_array_append(erased, json_array_get(known, i));
        }
    }
    (void)json_object_set_new(snapshot, "erased", erased);
}

static enum status compare_names(struct backup_recorder *self, struct moment moment,
                                 struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__MapGetResponse *map = CALL(self->session, MapGet, NULL, err);
    if (map == NULL) { return err->status; }
    // The second member makes this differ from a legacy snapshot with the same names.
    json_t *now = json_pack("{s:[],s:b}", "keyspaces", BACKUP_LEGACY_UNSTAMPED, false);
    enum status st = STATUS_OK;
    if (map->version >= backup_json_number(self->names, "version")) {
        st = read_keyspaces(self, map, json_object_get(now, "keyspaces"), err);
        if (st == STATUS_OK && has_changed(self->names, now)) {
            add_number(now, "version", map->version);
            add_number(now, "epoch", lc_client_epoch(self->session->client));
            add_number(now, "unchanged_until", self->observed);
            add_erased(self, now);
            if (!moment.has_leader || map->version < moment.version) {
                add_number(now, "stale_since", max_u64(self->observed, 1));
            }
            st = save(self, BACKUP_HISTORY_NAMES, now, &self->names, err);
        }
    }
    if (st == STATUS_OK) { self->version = map->version; }
    json_decref(now);
    return st;
}

// Without this, the next process could not tell when the names were last watched.
static void confirm(struct backup_recorder *self) {
    const struct backup_history history = {self->store, self->cluster_id, BACKUP_HISTORY_NAMES};
    self->confirm_ns = progress_now_ns() + CONFIRM_NS;
    if (self->names == NULL || self->observed <= backup_json_number(self->names, "timestamp")) {
        return;
    }
    add_number(self->names, "confirmed_until", self->observed);
    (void)!backup_history_write(&history, self->names, &(struct err){0});
}

void backup_recorder_confirm(struct backup_recorder *self) {
    (void)pthread_mutex_lock(&self->lock);
    confirm(self);
    (void)pthread_mutex_unlock(&self->lock);
}

// The log must continue while the catalog is out of reach, so the last snapshot records the doubt.
// A new snapshot could hide one that a follower on another node has written.
static enum status note_contact(struct backup_recorder *self, struct moment now, struct err *err) {
    const struct backup_history history = {self->store, self->cluster_id, BACKUP_HISTORY_NAMES};
    const bool is_current = now.has_leader && self->version >= now.version &&
                            now.version >= backup_json_number(self->names, "version");
    if (is_current) { self->observed = max_u64(self->observed, now.timestamp); }
    if (is_current == (json_object_get(self->names, "stale_since") == NULL)) { return STATUS_OK; }
    json_t *snapshot = json_copy(self->names);
    const uint64_t until =
        max_u64(self->observed, max_u64(backup_json_number(snapshot, "timestamp"),
                                        backup_json_number(snapshot, "confirmed_until")));
    (void)json_object_del(snapshot, "stale_since");
    add_number(snapshot, "confirmed_until", until);
    if (!is_current) { add_number(snapshot, "stale_since", until); }
    const enum status st = backup_history_write(&history, snapshot, err);
    json_decref(st == STATUS_OK ? self->names : snapshot);
    if (st == STATUS_OK) { self->names = snapshot; }
    return st;
}

static enum status update(struct backup_recorder *self, struct err *err) {
    struct moment now = {0};
    enum status st = check_store(self, err);
    if (st == STATUS_OK) { st = ask_moment(self, &now, err); }
    self->is_behind = false;
    drop_if_undone(self, now, &self->names);
    drop_if_undone(self, now, &self->access);
    // The version is hidden from a user without a cluster-wide role.
    if (st == STATUS_OK && (now.version != self->version || now.version == 0)) {
        st = compare_names(self, now, err);
    }
    if (st == STATUS_OK) { st = note_contact(self, now, err); }
    self->watched_ns = st == STATUS_OK ? progress_now_ns() : 0;
    if (st != STATUS_OK) { return st; }
    self->reached = max_u64(self->reached, now.timestamp);
    if (progress_now_ns() >= self->confirm_ns) { confirm(self); }
    return STATUS_OK;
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
    enum status st = update(self, err);
    if (st == STATUS_OK && self->is_behind) {
        st = err_set(err, STATUS_UNAVAILABLE, "the node's catalog is older than the saved one");
    }
    if (st == STATUS_OK) { *out = json_deep_copy(json_object_get(self->names, "keyspaces")); }
    (void)pthread_mutex_unlock(&self->lock);
    return st;
}

// --- Settings, grants and tokens

static enum status read_access(const struct backup_recorder *self, json_t *out, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__ClusterSettingsResponse *list =
        CALL(self->session, ClusterSettings, NULL, err, .freshness = CALL_PREFERS_FRESH);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_settings; i++) {
        const Lightcone__V1__Setting *it = list->settings[i];
        if (strcmp(it->value, it->default_value) != 0) {
            cli_json_string(json_object_get(out, "settings"), it->name, it->value);
        }
    }
    enum status st = backup_grants_read(self->session, json_object_get(out, "grants"), err);
    if (st == STATUS_OK) { st = backup_jobs_read(self->session, out, err); }
    if (st == STATUS_OK) { st = backup_revocations_read(self->session, out, err); }
    return st == STATUS_OK ? backup_tokens_read(self->session, json_object_get(out, "tokens"), err)
                           : st;
}

// The calls may wait for a minute, so they do not hold the lock.
enum status backup_recorder_save_access(struct backup_recorder *self, struct err *err) {
    struct cli *cli = self->session->cli;
    (void)pthread_mutex_lock(&self->lock);
    const uint64_t watched = self->version;
    const bool is_stale = watched != 0 && json_object_get(self->names, "stale_since") != NULL;
    (void)pthread_mutex_unlock(&self->lock);
    const uint64_t stale_ns = cli->stale_ns;
    // Other nodes may have changes to access that the watched node has missed.
    uint64_t version =
        max_u64(watched, is_stale ? backup_catalog_version(self->session, CALL_PREFERS_FRESH) : 0);
    (void)pthread_mutex_lock(&self->lock);
    const bool due = version != 0 && version != self->access_version;
    (void)pthread_mutex_unlock(&self->lock);
    if (!due) { return STATUS_OK; }
    json_t *now = json_pack("{s:{},s:[],s:[]}", "settings", "grants", "tokens");
    enum status st = read_access(self, now, err);
    const bool has_ledgers =
        st == STATUS_OK && backup_ledgers_read(self->session, now, &self->ledgers_err) == STATUS_OK;
    if (has_ledgers) { self->ledgers_err.status = STATUS_OK; }
    json_t *marks = json_object();
    backup_stale_mark(self->session, marks, version, stale_ns);
    version = backup_json_number(marks, "version");
    if (version > watched) {
        cli_warn_always(cli, "warning: this follower's node has lost the catalog's leader, so new "
                             "keyspaces are not being saved; see `lightcone cluster status`");
    }
    (void)pthread_mutex_lock(&self->lock);
    if (!has_ledgers) {
        (void)json_object_set(now, "ledgers", json_object_get(self->access, "ledgers"));
    }
    if (st == STATUS_OK && version >= backup_json_number(self->access, "version") &&
        has_changed(self->access, now)) {
        (void)json_object_update(now, marks);
        st = save(self, BACKUP_HISTORY_ACCESS, now, &self->access, err);
    }
    if (st == STATUS_OK && has_ledgers) { self->access_version = version; }
    json_decref(marks);
    json_decref(now);
    (void)pthread_mutex_unlock(&self->lock);
    return st;
}
