// SPDX-License-Identifier: Apache-2.0
// All keyspaces are pinned first, and the largest of their timestamps becomes that of every backup.
// A keyspace that is unavailable at any step is recorded as missing, and the others are saved.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/plural.h"
#include "dataplane/shard/shard_keyspace.h"

#include <string.h>

#define PIN_WAIT_NS UINT64_C(15000000000)  // for elections; all keyspaces share it
#define RENEW_NS    (UINT64_C(3600) * 1000000000)

struct saving {
    struct cli *cli;
    const struct backup_create *spec;
    const char *only;  // the active-active keyspace to save; NULL = the cluster
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    json_t *cluster;
    json_t *keyspaces;  // a field of it
    uint64_t pin;
    uint64_t timestamp;
    uint64_t renew_ns;
    json_t *backups;   // for the report
    bool unavailable;  // a keyspace did not answer its pin
    struct err err;
};

static struct session session_of(const struct saving *self, size_t place) {
    struct session session = *self->spec->session;
    session.keyspace = (uint32_t)backup_json_number(json_array_get(self->keyspaces, place), "id");
    return session;
}

static const char *name_of(const struct saving *self, size_t place) {
    return backup_json_text(json_array_get(self->keyspaces, place), "name");
}

static const struct backup_manifest *saved_before(const struct saving *self, size_t place) {
    return backup_cluster_member(self->spec->inventory, self->cluster,
                                 json_array_get(self->keyspaces, place));
}

// Takes over the object, which may be NULL.
static void adopt(struct saving *self, json_t *cluster) {
    json_decref(self->cluster);
    self->cluster = cluster;
    self->keyspaces = json_object_get(cluster, "keyspaces");
    self->pin = backup_json_number(cluster, "pin");
    self->timestamp = backup_json_number(cluster, "timestamp");
}

static enum status write_file(struct saving *self) {
    return self->only != NULL
               ? STATUS_OK
               : backup_cluster_write(self->spec->inventory->store, self->cluster, &self->err);
}

// Fails with the keyspace's own error if it is the last one.
static enum status leave_out(struct saving *self, size_t place, enum status st) {
    self->unavailable = json_array_size(self->keyspaces) == 1;
    if (self->unavailable) { return st; }
    cli_warn(self->cli, "warning: leaving out %s", self->err.message);
    backup_missing_add(self->cluster, place, &self->err);
    return STATUS_OK;
}

// --- Pins

static enum status pin_one(struct saving *self, size_t place, uint64_t at, uint64_t until_ns) {
    struct session session = session_of(self, place);
    session.notice = &(struct session_notice){self->cli, .keyspace = name_of(self, place)};
    struct backup_manifest moment = {
        .timestamp = at, .pin = self->pin, .pin_effects = !self->spec->rows_only};
    // A deleted keyspace would still take a pin.
    enum status st = at != 0 ? backup_describe(&session, &moment, &self->err) : STATUS_OK;
    if (moment.recovered_at > at) {
        st = err_set(&self->err, STATUS_SNAPSHOT_TOO_OLD, FOLLOWER_RECOVERED);
    }
    if (st == STATUS_OK) { st = backup_missing_probe(&session, until_ns, &self->err); }
    if (st == STATUS_OK) { st = backup_keep_pin(&session, &moment, &self->err); }
    if (st != STATUS_OK) { err_wrap(&self->err, "keyspace %s", name_of(self, place)); }
    self->pin = moment.pin;
    if (moment.timestamp > self->timestamp) { self->timestamp = moment.timestamp; }
    backup_manifest_deinit(&moment);
    return st;
}

// Pins the keyspaces that have yet to be saved. An `at` of 0 raises the timestamp to the present.
static enum status pin_from(struct saving *self, size_t first, uint64_t at) {
    const uint64_t until_ns = progress_now_ns() + PIN_WAIT_NS;
    enum status st = STATUS_OK;
    for (size_t i = first; i < json_array_size(self->keyspaces) && st == STATUS_OK;) {
        if (at == 0 || saved_before(self, i) == NULL) { st = pin_one(self, i, at, until_ns); }
        if (backup_is_unavailable(st)) {
            st = leave_out(self, i, st);
        } else {
            i++;
        }
    }
    return st;
}

// Lets homes exchange the commits that were acknowledged before the backup began.
static enum status pin_after_replication(struct saving *self) {
    size_t first = 0;  // homes have the highest ids
    while (first < json_array_size(self->keyspaces) &&
           !shard_is_home(session_of(self, first).keyspace)) {
        first++;
    }
    if (first == json_array_size(self->keyspaces)) { return STATUS_OK; }
    (void)json_object_set_new(self->cluster, "positions",
                              backup_home_positions(self->spec->session,
                                                    self->only != NULL ? self->only : "",
                                                    self->timestamp));
    return pin_from(self, first, 0);
}

// A pin that cannot be released expires.
static void give_up(struct saving *self) {
    for (size_t i = 0; i < json_array_size(self->keyspaces) && self->pin != 0; i++) {
        const struct session session = session_of(self, i);
        (void)!retain_release(&session, self->pin, &(struct err){0});
    }
    adopt(self, NULL);
}

// --- The beginning

static enum status list_keyspaces(struct saving *self) {
    ARENA_SCOPE;
    const Lightcone__V1__KeyspaceListResponse *list =
        CALL(self->spec->session, KeyspaceList, NULL, &self->err, BACKUP_CATALOG);
    if (list == NULL) { return self->err.status; }
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        char name[BACKUP_NAME_SIZE];
        (void)backup_home_base(it->name, name);
        if (self->only != NULL && strcmp(name, self->only) != 0) { continue; }
        if (self->only == NULL && backup_is_skipped(name)) {
            if (shard_is_staging(name)) {
                cli_warn(self->cli, "skipping keyspace %s of an unfinished restore", it->name);
            }
            continue;
        }
        if (it->home != NULL && it->home->initializing) {
            cli_warn(self->cli, "skipping home %s, which is still copying the others", it->name);
            continue;
        }
        (void)json_array_append_new(
            self->keyspaces, json_pack("{s:I,s:s}", "id", (json_int_t)it->id, "name", it->name));
    }
    if (json_array_size(self->keyspaces) > 0) { return STATUS_OK; }
    return err_set(&self->err, STATUS_NOT_FOUND, "the cluster has no keyspaces");
}

static enum status read_catalog(struct saving *self) {
    ARENA_SCOPE;
    const struct session *session = self->spec->session;
    Lightcone__V1__ClusterSettingsResponse *list =
        CALL(session, ClusterSettings, NULL, &self->err, BACKUP_CATALOG);
    if (list == NULL) { return self->err.status; }
    for (size_t i = 0; i < list->n_settings; i++) {
        const Lightcone__V1__Setting *it = list->settings[i];
        if (strcmp(it->value, it->default_value) != 0) {
            cli_json_string(json_object_get(self->cluster, "settings"), it->name, it->value);
        }
    }
    enum status st =
        backup_grants_read(session, json_object_get(self->cluster, "grants"), &self->err);
    if (st == STATUS_OK) { st = backup_jobs_read(session, self->cluster, &self->err); }
    if (st == STATUS_OK) { st = backup_revocations_read(session, self->cluster, &self->err); }
    if (st != STATUS_OK) { return st; }
    struct err cause = {0};
    if (backup_ledgers_read(session, self->cluster, &cause) != STATUS_OK) {
        cli_warn(self->cli, "warning: %s", cause.message);
    }
    return backup_tokens_read(session, json_object_get(self->cluster, "tokens"), &self->err);
}

static enum status describe(struct saving *self) {
    adopt(self,
          json_pack("{s:i,s:s,s:[],s:{},s:[],s:[]}", "format", BACKUP_FORMAT_PLAIN, "cluster_id",
                    self->cluster_id, "keyspaces", "settings", "grants", "tokens"));
    return list_keyspaces(self);
}

static void inherit_catalog(struct saving *self) {
    json_t *list = json_array();
    (void)!backup_cluster_list(self->spec->inventory, list, &(struct err){0});
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *it = json_array_get(list, i);
        if (strcmp(backup_json_text(it, "cluster_id"), self->cluster_id) != 0) { continue; }
        backup_stale_inherit_cluster(self->cluster, it);
        break;
    }
    json_decref(list);
}

// Sets *should_repeat if the quorum returned after the keyspaces were listed without it.
static enum status pin_and_describe(struct saving *self, bool *should_repeat) {
    const uint64_t stale_ns = self->cli->stale_ns;
    enum status st = describe(self);
    if (st == STATUS_OK) { st = pin_from(self, 0, 0); }
    if (st == STATUS_OK) { st = pin_after_replication(self); }
    if (st != STATUS_OK || self->only != NULL) { return st; }
    const uint64_t pinned_stale_ns = self->cli->stale_ns;
    const uint64_t version = backup_catalog_version(self->spec->session, CALL_PREFERS_FRESH);
    st = read_catalog(self);
    backup_stale_mark(self->spec->session, self->cluster, version, stale_ns);
    if (self->cli->stale_ns != stale_ns) {
        *should_repeat = self->cli->stale_ns == pinned_stale_ns;
        inherit_catalog(self);
    }
    return st;
}

static enum status begin_again(struct saving *self) {
    char id[BACKUP_ID_SIZE];
    bool should_repeat = false;
    enum status st = pin_and_describe(self, &should_repeat);
    if (st == STATUS_OK && should_repeat) {
        give_up(self);
        st = pin_and_describe(self, &should_repeat);
    }
    backup_id_make(BACKUP_CLUSTER_PREFIX "all", self->timestamp, self->pin, id);
    cli_json_string(self->cluster, "id", id);
    cli_json_timestamp(self->cluster, "timestamp", self->timestamp);
    (void)json_object_set_new(self->cluster, "pin", backup_json_from_number(self->pin));
    if (st == STATUS_OK) { st = write_file(self); }
    if (st != STATUS_OK) { give_up(self); }
    return st;
}

// Without a CLUSTER file, the newest backup of a home has the timestamp and the pin.
static enum status adopt_homes(struct saving *self) {
    const struct backup_inventory *inventory = self->spec->inventory;
    const struct backup_manifest *newest = NULL;
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        char name[BACKUP_NAME_SIZE];
        if (strcmp(backup_home_target(it, name), self->only) == 0 &&
            !backup_is_foreign(it, self->cluster_id) &&
            (newest == NULL || newest->finished || it->timestamp > newest->timestamp)) {
            newest = it;
        }
    }
    if (newest == NULL || newest->finished) { return STATUS_OK; }
    const enum status st = describe(self);
    cli_json_string(self->cluster, "id", newest->id);
    cli_json_timestamp(self->cluster, "timestamp", newest->timestamp);
    self->pin = newest->pin;
    self->timestamp = newest->timestamp;
    return st;
}

static void adopt_cluster(struct saving *self) {
    json_t *list = json_array();
    if (backup_cluster_list(self->spec->inventory, list, &self->err) != STATUS_OK) {
        cli_warn(self->cli, "%s", self->err.message);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *it = json_array_get(list, i);
        if (strcmp(backup_json_text(it, "cluster_id"), self->cluster_id) != 0) { continue; }
        if (!backup_cluster_is_finished(it)) { adopt(self, json_incref(it)); }
        break;
    }
    json_decref(list);
}

// Leaves self->cluster NULL if there is nothing to continue.
static enum status resume(struct saving *self) {
    enum status st = self->only != NULL ? adopt_homes(self) : STATUS_OK;
    if (self->only == NULL) { adopt_cluster(self); }
    if (st == STATUS_OK) { st = pin_from(self, 0, self->timestamp); }
    if (st != STATUS_SNAPSHOT_TOO_OLD && st != STATUS_NOT_FOUND) { return st; }
    cli_warn(self->cli, "restarting backup %s: %s", backup_json_text(self->cluster, "id"),
             self->err.message);
    give_up(self);
    return STATUS_OK;
}

// --- The keyspaces

// One keyspace may take longer than the pins of the later ones last. A renewal that fails has more
// chances, and each backup checks its pin.
static void renew_waiting(void *ctx) {
    struct saving *self = ctx;
    if (progress_now_ns() < self->renew_ns) { return; }
    for (size_t i = json_array_size(self->backups) + 1; i < json_array_size(self->keyspaces); i++) {
        if (saved_before(self, i) == NULL) { (void)!pin_one(self, i, self->timestamp, 0); }
    }
    self->renew_ns = progress_now_ns() + RENEW_NS;
}

static enum status save(struct saving *self, size_t place) {
    struct session session = session_of(self, place);
    session.notice = &(struct session_notice){self->cli, .keyspace = name_of(self, place)};
    const struct backup_manifest *before = saved_before(self, place);
    struct backup_manifest backup = {0};
    struct backup_create spec = *self->spec;
    spec.session = &session;
    spec.pin = self->pin;
    spec.timestamp = self->timestamp;
    spec.takes_pin = true;
    spec.on_row = renew_waiting;
    spec.ctx = self;
    spec.positions = json_object_get(self->cluster, "positions");
    const enum status st =
        before != NULL ? STATUS_OK : backup_create(self->cli, &spec, &backup, &self->err);
    if (st == STATUS_OK) {
        const struct backup_manifest *saved = before != NULL ? before : &backup;
        (void)json_array_append_new(self->backups, backup_manifest_json(saved));
        if (self->cli->format == CLI_TABLE) { backup_create_print(self->cli, saved); }
        cli_flush(self->cli);
    } else {
        err_wrap(&self->err, "keyspace %s", name_of(self, place));
    }
    backup_manifest_deinit(&backup);
    return st;
}

static enum status save_all(struct saving *self) {
    self->renew_ns = progress_now_ns() + RENEW_NS;
    for (size_t i = 0; i < json_array_size(self->keyspaces);) {
        const struct session session = session_of(self, i);
        renew_waiting(self);
        enum status st = save(self, i);
        // The store may be what is unavailable.
        if (backup_is_unavailable(st) &&
            backup_is_unavailable(backup_missing_probe(&session, 0, &(struct err){0}))) {
            st = leave_out(self, i, st);
        } else {
            i++;
        }
        if (st != STATUS_OK) { return st; }
    }
    cli_json_bool(self->cluster, "finished", true);
    return write_file(self);
}

static void report(const struct saving *self) {
    const char *id = self->only == NULL ? backup_json_text(self->cluster, "id") : NULL;
    const size_t count = json_array_size(self->backups);
    char text[TEXT_SIZE];
    if (self->cli->format == CLI_TABLE) {
        struct buf missing;
        buf_init(&missing, TEXT_BUF_MAX);
        (void)fprintf(self->cli->out, "%s %s: %zu %s%s at %s%s\n",
                      id != NULL ? "backup" : "keyspace", id != NULL ? id : self->only, count,
                      id != NULL ? "keyspace" : "home", plural(count),
                      text_format_timestamp(self->timestamp, text),
                      backup_missing_text(self->cluster, &missing));
        buf_deinit(&missing);
        return;
    }
    json_t *object = json_pack("{s:s*,s:O,s:o}", "id", id, "backups", self->backups, "missing",
                               backup_missing_names(self->cluster));
    cli_json_timestamp(object, "timestamp", self->timestamp);
    cli_print_json(self->cli, object);
}

enum cli_exit backup_cluster_create(struct cli *cli, const struct backup_create *spec,
                                    const char *only) {
    struct saving self = {cli, spec, only, .backups = json_array()};
    enum status st = backup_origin_fetch(spec->session, self.cluster_id, &self.err);
    if (st == STATUS_OK && spec->resume) { st = resume(&self); }
    if (st == STATUS_OK && self.cluster == NULL) { st = begin_again(&self); }
    if (st == STATUS_OK) { st = save_all(&self); }
    if (st == STATUS_OK) { report(&self); }
    // A restore has fenced that time. Without its pins, the next --resume starts again.
    if (st == STATUS_SNAPSHOT_TOO_OLD) { give_up(&self); }
    const char *hint = self.cluster != NULL ? backup_create_hint(st) : NULL;
    if (self.unavailable) { hint = BACKUP_CREATE_LOST_SHARD; }
    json_t *missing = backup_missing_names(self.cluster);
    const enum cli_exit saved = json_array_size(missing) > 0 ? CLI_PARTIAL : CLI_OK;
    json_decref(missing);
    json_decref(self.cluster);
    json_decref(self.backups);
    return st == STATUS_OK ? saved : cli_fail_err(cli, &self.err, hint);
}
