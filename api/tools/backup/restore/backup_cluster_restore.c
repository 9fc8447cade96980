// SPDX-License-Identifier: Apache-2.0
// Keyspaces come first, in the order of their ids. Access and settings come last and are only added
// to, so a restore cannot lock itself out. Only revocations precede the data that they protect,
// and `auth` precedes everything, because only a cluster without rules gets it.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

struct restoring {
    struct cli *cli;
    struct backup_restore *spec;
    const struct backup_inventory *inventory;
    struct session session;
    char origin[BACKUP_CLUSTER_ID_SIZE];  // that the backup must have; empty = any
    uint64_t at;
    json_t *cluster;
    json_t *access;       // for each part of the access rules, the newest file that has it
    uint64_t damaged_at;  // no unreadable file with access rules is later; 0 = there is none
    struct err damage;
    const struct backup_manifest **members;  // ends with NULL
    size_t replaced;                         // members that an earlier run has finished
    struct backup_names names;               // with --until
    json_t *missing;                         // the names of the keyspaces that are not restored
    json_t *incomplete;                      // and of those that are restored to an earlier time
    bool falls_short;                        // the error is that a log does not reach the time
    bool is_own;  // this cluster wrote the backup, so its access rules are newer
    json_t *report;
    struct err err;
};

static struct backup_until until_of(const struct restoring *self) {
    return (struct backup_until){self->cli, self->inventory, self->origin, self->at};
}

// `backup follow --all` writes no cluster backup, so with --until the backup of any keyspace stands
// for its cluster. Returns the id of the cluster backup that --backup names, or NULL.
static const char *resolve_backup_option(struct restoring *self) {
    const char *id = args_text(&self->cli->args, "backup");
    const struct backup_manifest *backup =
        id != NULL ? backup_inventory_find(self->inventory, id) : NULL;
    if (backup == NULL || backup->cluster_id[0] == '\0' || !self->spec->replays) { return id; }
    memcpy(self->origin, backup->cluster_id, sizeof(self->origin));
    return NULL;
}

// Takes the newest that fits. A file that cannot be read is an error if it may be that one.
static enum status choose(struct restoring *self, uint64_t at) {
    const bool is_mixed = self->origin[0] != '\0';
    const bool replays = self->spec->replays;
    const char *id = resolve_backup_option(self);
    json_t *list = json_array();
    uint64_t unreadable_until = 0;
    enum status st = backup_cluster_list_some(self->inventory, list, &unreadable_until, &self->err);
    bool any = false;
    for (size_t i = 0; i < json_array_size(list) && self->cluster == NULL; i++) {
        json_t *it = json_array_get(list, i);
        if (!backup_cluster_is_finished(it) ||
            (id != NULL && strcmp(backup_json_text(it, "id"), id) != 0) ||
            (at != 0 && backup_json_number(it, "timestamp") > at)) {
            continue;
        }
        any = true;
        if (self->origin[0] == '\0' ||
            strcmp(backup_json_text(it, "cluster_id"), self->origin) == 0) {
            self->cluster = json_incref(it);
        }
    }
    json_decref(list);
    if (st != STATUS_OK && (self->cluster == NULL || id == NULL) &&
        backup_json_number(self->cluster, "timestamp") <= unreadable_until) {
        return st;
    }
    const struct backup_until until = until_of(self);
    st = replays && (id == NULL || self->cluster != NULL)
             ? backup_until_access(&until, &self->cluster, self->spec->is_partial, &self->err)
             : STATUS_OK;
    if (st != STATUS_OK || self->cluster != NULL) { return st; }
    if (is_mixed && (any || replays)) { return backup_origin_ambiguous(&self->err); }
    return err_set(
        &self->err, STATUS_NOT_FOUND,
        "no matching finished backup from `backup create --all`; that of `backup follow --all` "
        "needs --until");
}

// With --until, the keyspaces are those of that time, and each has its newest backup.
static enum status find_members(struct restoring *self) {
    if (self->spec->replays) {
        const struct backup_until until = until_of(self);
        struct backup_until_plan plan;
        const enum status st = backup_until_plan(&until, self->cluster, &plan, &self->err);
        self->names = plan.names;
        self->members = plan.members;
        self->missing = plan.missing;
        *self->spec->is_partial |= plan.has_damaged_names;
        return st;
    }
    const json_t *keyspaces = json_object_get(self->cluster, "keyspaces");
    self->members =
        mem_alloc_array(json_array_size(keyspaces) + 1, sizeof(struct backup_manifest *));
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        self->members[i] =
            backup_cluster_member(self->inventory, self->cluster, json_array_get(keyspaces, i));
    }
    self->missing = backup_missing_warn(self->cli, self->inventory, self->cluster, self->members);
    return backup_cluster_check(self->inventory, self->cluster, &self->err);
}

static uint64_t time_of(const struct restoring *self, const struct backup_manifest *member) {
    const struct backup_until until = until_of(self);
    return backup_until_time(&until, &self->names, member);
}

// Returns ALREADY_EXISTS if a keyspace is in the way.
static enum status check_name(const struct restoring *self, const struct backup_manifest *backup,
                              struct err *err) {
    if (args_flag(&self->cli->args, "replace")) { return STATUS_OK; }
    const char *name = backup_home_target(backup, (char[BACKUP_NAME_SIZE]){0});
    uint32_t id = 0;
    const enum status st = lookup_keyspace(&self->session, name, &id, err);
    if (st != STATUS_OK || id == 0) { return st; }
    return err_set(err, STATUS_ALREADY_EXISTS,
                   "keyspace %s exists: use --resume to skip it, or --replace", name);
}

// After an error, the restore of that keyspace checks again.
static bool is_in_the_way(const struct restoring *self, const struct backup_manifest *backup) {
    return check_name(self, backup, &(struct err){0}) == STATUS_ALREADY_EXISTS;
}

static enum status count_replaced(struct restoring *self) {
    const struct args *args = &self->cli->args;
    const struct backup_resume_all all = {
        .cli = self->cli,
        .members = self->members,
        .timestamp =
            self->spec->replays ? self->at : backup_json_number(self->cluster, "timestamp"),
        .is_newest = args_flag(args, "replace") && self->at == 0 && !args_has(args, "backup"),
        .swap = args_flag(args, "swap")};
    return backup_resume_count(&self->session, &all, &self->replaced, &self->err);
}

// Without --replace, --resume would skip the keyspaces that a replace has yet to restore.
static enum status check_no_replace(struct restoring *self) {
    enum status st = count_replaced(self);
    if (st == STATUS_OK && self->replaced > 0 && self->members[self->replaced] != NULL) {
        return err_set(
            &self->err, STATUS_FAILED_PRECONDITION,
            "a restore with --replace stopped at keyspace %s: use --replace to resume it",
            self->members[self->replaced]->keyspace);
    }
    self->replaced = 0;
    for (size_t i = 0; st == STATUS_OK && self->members[i] != NULL; i++) {
        const char *name = backup_home_target(self->members[i], (char[BACKUP_NAME_SIZE]){0});
        struct session target = self->session;
        struct backup_staging staging = {0};
        st = lookup_keyspace(&target, name, &target.keyspace, &self->err);
        if (st == STATUS_OK && target.keyspace != 0) {
            st = backup_staging_find(&target, name, &staging, &self->err);
        }
        if (st == STATUS_OK && staging.id != 0) {
            st = err_set(
                &self->err, STATUS_FAILED_PRECONDITION,
                "a replace of keyspace %s is unfinished: if it was part of --all, use --replace to "
                "resume it; otherwise finish or abort it first",
                name);
        }
    }
    return st;
}

static enum status check_target(struct restoring *self) {
    const struct args *args = &self->cli->args;
    const struct backup_manifest *it = NULL;
    for (size_t i = 0; !args_flag(args, "resume") && (it = self->members[i]) != NULL; i++) {
        if (check_name(self, it, &self->err) != STATUS_OK) { return self->err.status; }
    }
    enum status st = STATUS_OK;
    if (args_flag(args, "resume")) {
        st = args_flag(args, "replace") ? count_replaced(self) : check_no_replace(self);
    }
    for (size_t i = self->replaced;
         st == STATUS_OK && self->spec->replays && (it = self->members[i]) != NULL; i++) {
        if (!is_in_the_way(self, it)) {
            st = backup_replay_check(it, time_of(self, it), &self->err);
        }
        self->falls_short = st == STATUS_FAILED_PRECONDITION;
    }
    return st;
}

// A command prints one JSON value, so that of each keyspace is captured.
static enum cli_exit restore_member(struct restoring *self, size_t index,
                                    backup_cluster_restore_fn restore) {
    struct cli *cli = self->cli;
    const struct backup_manifest *backup = self->members[index];
    const bool replaced = index < self->replaced;
    if (replaced || (args_flag(&cli->args, "resume") && is_in_the_way(self, backup))) {
        char name[BACKUP_NAME_SIZE];
        struct backup_restore skipped = *self->spec;
        skipped.of = backup;
        skipped.into = backup_home_target(backup, name);
        cli_warn(cli, "keyspace %s %s; skipping it", skipped.into,
                 replaced ? "was already restored" : "exists");
        (void)json_array_append_new(json_object_get(self->report, "keyspaces_skipped"),
                                    json_string(backup->keyspace));
        return backup_grants_add_to_target(cli, &skipped);
    }
    const uint64_t at = time_of(self, backup);
    if (at != self->at) {
        const char *name = backup_home_target(backup, (char[BACKUP_NAME_SIZE]){0});
        cli_warn(cli, "warning: the log of keyspace %s ends at %s; later commits are not restored",
                 name, text_format_timestamp(at, (char[TEXT_SIZE]){0}));
        (void)json_array_append_new(self->incomplete, json_string(name));
    }
    if (cli->format == CLI_TABLE) { return restore(cli, self->spec, backup, at); }
    char *text = NULL;
    size_t size = 0;
    FILE *out = cli->out;
    cli->out = open_memstream(&text, &size);
    if (cli->out == NULL) { FATAL("out of memory"); }
    const enum cli_exit exit = restore(cli, self->spec, backup, at);
    (void)fclose(cli->out);
    cli->out = out;
    (void)json_array_append_new(json_object_get(self->report, "keyspaces"),
                                json_loadb(text, size, 0, NULL));
    free(text);  // lint: allow allocation: open_memstream uses malloc
    return exit;
}

// --- Access does not go back in time with the data.

// Makes `other` the source of each part that it has, unless it is older.
static void offer_access(json_t *sources, json_t *other) {
    static const char *const parts[] = {"revocations", "grants",  "tokens",
                                        "settings",    "ledgers", BACKUP_LEDGERS_MISSING};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        const json_t *best = json_object_get(sources, parts[i]);
        if (json_object_get(other, parts[i]) != NULL &&
            (best == NULL || backup_stale_supersedes(other, best))) {
            (void)json_object_set(sources, parts[i], other);
        }
    }
}

static enum status find_newest_access(struct restoring *self) {
    const struct backup_history history = {self->inventory->store,
                                           backup_json_text(self->cluster, "cluster_id"),
                                           BACKUP_HISTORY_ACCESS};
    struct backup_snapshots snapshots;
    json_t *list = json_array();
    const enum status st = backup_history_read(&history, BACKUP_LATEST, &snapshots, &self->err);
    (void)!backup_cluster_list_some(self->inventory, list, &self->damaged_at, &self->damage);
    if (snapshots.lost_at > self->damaged_at) {
        self->damaged_at = snapshots.lost_at;
        self->damage = snapshots.unreadable;
    }
    self->access = json_object();
    offer_access(self->access, self->cluster);
    json_t *snapshot = snapshots.before;
    for (size_t i = json_array_size(list); i > 0; i--) {  // in time order, because of resets
        json_t *it = json_array_get(list, i - 1);
        if (backup_json_number(snapshot, "timestamp") < backup_json_number(it, "timestamp")) {
            offer_access(self->access, snapshot);
            snapshot = NULL;
        }
        if (strcmp(backup_json_text(it, "cluster_id"), history.cluster_id) == 0) {
            offer_access(self->access, it);
        }
    }
    offer_access(self->access, snapshot);
    backup_snapshots_deinit(&snapshots);
    json_decref(list);
    return st;
}

// Returns whether an unreadable file may have a later version of the part.
static bool is_in_doubt(const struct restoring *self, const char *part) {
    return self->damaged_at > backup_json_number(json_object_get(self->access, part), "timestamp");
}

static json_t *newest(const struct restoring *self, const char *part) {
    return json_object_get(json_object_get(self->access, part), part);
}

static enum status inspect_target(struct restoring *self) {
    char cluster_id[BACKUP_CLUSTER_ID_SIZE] = "";
    struct backup_rules rules = {0};
    enum status st = backup_origin_fetch(&self->session, cluster_id, &self->err);
    if (st == STATUS_OK) { st = backup_rules_read(&self->session, &rules, &self->err); }
    self->is_own = strcmp(backup_json_text(self->cluster, "cluster_id"), cluster_id) == 0;
    self->spec->had_no_rules = !rules.changed;
    return st;
}

static enum status restore_setting(struct restoring *self, const char *name, const char *value) {
    Lightcone__V1__Setting setting = LIGHTCONE__V1__SETTING__INIT;
    Lightcone__V1__ClusterSettingsRequest request = LIGHTCONE__V1__CLUSTER_SETTINGS_REQUEST__INIT;
    setting.name = (char *)name;
    setting.value = (char *)value;
    request.set = (Lightcone__V1__Setting *[]){&setting};
    request.n_set = 1;
    const enum status st =
        CALL_STATUS(&self->session, ClusterSettings, &request, &self->err, CALL_RETRY);
    if (st != STATUS_OK) { return st; }
    if (self->cli->format == CLI_TABLE) {
        (void)fprintf(self->cli->out, "setting %s: %s\n", name, value);
    }
    cli_json_string(json_object_get(self->report, "settings"), name, value);
    return STATUS_OK;
}

// A cluster that has rules of its own may have turned `auth` on since an earlier restore.
static enum status restore_auth(struct restoring *self) {
    const char *auth = backup_json_text(newest(self, "settings"), "auth");
    if (auth[0] == '\0' || is_in_doubt(self, "settings")) { return STATUS_OK; }
    if (!self->is_own && self->spec->had_no_rules) { return restore_setting(self, "auth", auth); }
    cli_warn(self->cli, "the backup has auth=log; this cluster keeps its current setting");
    return STATUS_OK;
}

static enum status restore_settings(struct restoring *self) {
    json_t *settings = json_object_get(self->cluster, "settings");
    enum status st = STATUS_OK;
    for (void *it = json_object_iter(settings); it != NULL && st == STATUS_OK;
         it = json_object_iter_next(settings, it)) {
        const char *name = json_object_iter_key(it);
        if (strcmp(name, "auth") == 0) { continue; }
        st = restore_setting(self, name, backup_json_text(settings, name));
    }
    return st;
}

static enum status restore_grants(struct restoring *self) {
    json_t *grants = json_object_get(self->cluster, "grants");
    enum status st = STATUS_OK;
    if (self->is_own) {
        st = backup_grants_drop_removed(self->cli, &self->session, grants, &self->err);
    } else {
        backup_grants_warn_of_removed(self->cli, grants, newest(self, "grants"));
        grants = newest(self, "grants");
        st = backup_grants_withhold(&self->session, self->spec, grants,
                                    is_in_doubt(self, "grants") ? self->damage.message : NULL,
                                    &self->err);
    }
    return st == STATUS_OK ? backup_grants_add(&self->session, grants, "*", &self->err) : st;
}

static enum status restore_tokens(struct restoring *self) {
    const json_t *tokens = newest(self, "tokens");
    json_t *skipped = json_object_get(self->report, "tokens_skipped");
    if (json_array_size(tokens) == 0 || is_in_doubt(self, "tokens")) { return STATUS_OK; }
    if (!args_flag(&self->cli->args, "tokens")) {
        cli_warn(self->cli, "tokens were not restored; add them with --resume --tokens");
        return STATUS_OK;
    }
    const enum status st = backup_tokens_add(&self->session, tokens, skipped, &self->err);
    for (size_t i = 0; i < json_array_size(skipped); i++) {
        const json_t *it = json_array_get(skipped, i);
        cli_warn(self->cli,
                 "warning: skipping token %" PRIu64 " of %s: this cluster has already used its id",
                 backup_json_number(it, "id"), backup_json_text(it, "user"));
    }
    return st;
}

// Older checkpoints still rule out the forks that begin before them.
static enum status restore_ledgers(struct restoring *self) {
    if (backup_ledgers_are_missing(json_object_get(self->access, BACKUP_LEDGERS_MISSING))) {
        cli_warn_always(self->cli,
                        "warning: the newest backup lacks the checkpoints of ledger jobs, so their "
                        "keys could fork a ledger; resume each with --since and its last "
                        "published checkpoint");
        (void)json_array_append_new(self->missing, json_string(SHARD_JOBS_KEYSPACE));
    }
    return backup_ledgers_add(&self->session, newest(self, "ledgers"), &self->err);
}

// The original cluster may still run them, with the same destinations.
static enum status restore_jobs(struct restoring *self) {
    json_t *added = cli_json_array(self->report, "jobs");
    const enum status st =
        backup_jobs_add(&self->session, json_object_get(self->cluster, "jobs"), added, &self->err);
    for (size_t i = 0; i < json_array_size(added); i++) {
        const char *name = json_string_value(json_array_get(added, i));
        cli_warn(self->cli, "job %s was restored, and is paused until `lightcone job resume %s`",
                 name, name);
    }
    return st;
}

static enum status restore_revocations(struct restoring *self) {
    const json_t *revocations = newest(self, "revocations");
    json_t *skipped = json_array();
    json_t *added = json_array();
    const enum status st =
        backup_revocations_add(&self->session, revocations, added, skipped, &self->err);
    for (size_t i = 0; i < json_array_size(added); i++) {
        cli_warn_always(self->cli,
                        "added a revocation of %s from the backup; see `lightcone cert revoked`",
                        backup_json_text(json_array_get(added, i), "subject"));
    }
    json_decref(added);
    for (size_t i = 0; i < json_array_size(skipped); i++) {
        const json_t *it = json_array_get(skipped, i);
        cli_warn_always(self->cli,
                        "warning: skipping a revocation of %s, which --resume can add later: %s",
                        backup_json_text(it, "subject"), backup_json_text(it, "reason"));
    }
    (void)json_object_set_new(self->report, "revocations_skipped", skipped);
    return st;
}

// The cluster that wrote the backup has its current rules.
static void report_damage(const struct restoring *self) {
    if (self->is_own || !is_in_doubt(self, "grants")) { return; }
    cli_warn_always(self->cli,
                    "warning: cluster-wide grants, tokens and the auth setting are not restored, "
                    "and certificate revocations may be missing: %s",
                    self->damage.message);
    *self->spec->is_partial = true;
}

// --- The whole

static enum cli_exit restore_all(struct restoring *self, backup_cluster_restore_fn restore) {
    struct cli *cli = self->cli;
    const char *id = backup_json_text(self->cluster, "id");
    self->report = json_pack("{s:s,s:[],s:[],s:[],s:O,s:O,s:{}}", "backup", id, "keyspaces",
                             "keyspaces_skipped", "tokens_skipped", "keyspaces_missing",
                             self->missing, "keyspaces_incomplete", self->incomplete, "settings");
    backup_stale_warn(cli, self->cluster, id);
    if (inspect_target(self) != STATUS_OK || find_newest_access(self) != STATUS_OK ||
        restore_auth(self) != STATUS_OK || restore_revocations(self) != STATUS_OK) {
        return cli_fail_err(cli, &self->err, NULL);
    }
    for (size_t i = 0; self->members[i] != NULL; i++) {
        const enum cli_exit exit = restore_member(self, i, restore);
        cli_flush(cli);  // a kill must not lose the undo timestamp
        if (exit != CLI_OK) { return exit; }
    }
    enum status st = restore_grants(self);
    if (st == STATUS_OK) { report_damage(self); }
    if (st == STATUS_OK) { st = restore_tokens(self); }
    if (st == STATUS_OK) { st = restore_settings(self); }
    if (st == STATUS_OK) { st = restore_ledgers(self); }
    if (st == STATUS_OK) { st = restore_jobs(self); }
    if (st != STATUS_OK) { return cli_fail_err(cli, &self->err, "run it again with --resume"); }
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "restored %s\n", id);
    } else {
        cli_print_json(cli, json_incref(self->report));
    }
    const size_t lacking = json_array_size(self->missing) + json_array_size(self->incomplete);
    return lacking > 0 ? CLI_PARTIAL : CLI_OK;
}

enum cli_exit backup_cluster_restore(struct cli *cli, const struct backup_restore *spec,
                                     uint64_t at, backup_cluster_restore_fn restore) {
    const struct backup_inventory *inventory = spec->inventory;
    struct backup_restore copy = *spec;
    struct restoring self = {.cli = cli, .spec = &copy, .inventory = inventory, .at = at};
    enum cli_exit exit = backup_origin_required(cli, inventory, NULL, self.origin);
    if (exit == CLI_OK) { exit = session_open(cli, &(struct session_options){0}, &self.session); }
    if (exit != CLI_OK) { return exit; }
    enum status st = choose(&self, at);
    self.incomplete = json_array();
    if (st == STATUS_OK) { st = find_members(&self); }
    if (st == STATUS_OK) { backup_home_group(inventory, self.members, spec->replays ? at : 0); }
    if (st == STATUS_OK) { st = check_target(&self); }
    const char *hint =
        self.falls_short && !args_flag(&cli->args, "partial") && at != BACKUP_LATEST
            ? "--partial restores a keyspace whose log ends earlier as far as it goes"
            : NULL;
    exit = st == STATUS_OK ? restore_all(&self, restore) : cli_fail_err(cli, &self.err, hint);
    backup_names_deinit(&self.names);
    json_decref(self.missing);
    json_decref(self.incomplete);
    mem_free(self.members);
    json_decref(self.cluster);
    json_decref(self.access);
    json_decref(self.report);
    session_close(&self.session);
    return exit;
}
