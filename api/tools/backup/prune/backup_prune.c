// SPDX-License-Identifier: Apache-2.0
// S3 has no real locks: prune and create each write before they read. Prune marks what it wants to
// remove, and then reads the manifests again. Create names its parent in `progress`, and then looks
// for the mark. At least one of them sees the other. A mark is never taken back, since a second
// prune may rely on it.
#include "api/tools/backup/prune/backup_prune.h"

#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/prune/backup_deleted.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"

#include <string.h>

struct pruning {
    struct cli *cli;
    struct backup_inventory *inventory;
    const struct backup_window *window;  // NULL for `backup prune`
    struct backup_deleted deleted;
    const char *keyspace;    // NULL = all
    const char *cluster_id;  // NULL = all
    bool removes_erased;
    bool dry_run;
    uint64_t age_us;            // 0 = any age
    json_t *victims;            // an object: folder -> the length of its chain
    json_t *outdated;           // an object: folders that have left the window, even if they stay
    json_t *removed;            // an array, for the report
    uint64_t unreadable_until;  // the backups up to here have been spared
    struct err err;
};

static bool is_victim(const struct pruning *self, const struct backup_manifest *backup) {
    return json_object_get(self->victims, backup->folder) != NULL;
}

static bool is_in_scope(const struct pruning *self, const struct backup_manifest *backup,
                        const char *name) {
    return (self->keyspace == NULL || strcmp(name, self->keyspace) == 0) &&
           (self->cluster_id == NULL || strcmp(backup->cluster_id, self->cluster_id) == 0);
}

// Returns the name of the backup's keyspace if it has this fate, and is in scope.
static const char *name_if(const struct pruning *self, const struct backup_manifest *backup,
                           enum backup_fate fate) {
    const struct backup_verdict *it = backup_deleted_verdict(&self->deleted, backup);
    return it->fate == fate && is_in_scope(self, backup, it->keyspace) ? it->keyspace : NULL;
}

static bool goes_with_keyspace(const struct pruning *self, const struct backup_manifest *backup) {
    return self->removes_erased && name_if(self, backup, BACKUP_FATE_ERASED) != NULL;
}

// Such a keyspace keeps a backup even if another has taken its name.
static bool needs_backup(const struct pruning *self, const struct backup_manifest *backup) {
    const enum backup_fate fate = backup_deleted_verdict(&self->deleted, backup)->fate;
    return fate == BACKUP_FATE_NEEDED || fate == BACKUP_FATE_MISSING;
}

static void add_victim(struct pruning *self, const struct backup_manifest *backup) {
    (void)json_object_set_new_nocheck(self->victims, backup->folder,
                                      json_integer(backup_chain_length(self->inventory, backup)));
}

// A backup counts towards --keep only if its chain has all its manifests and objects.
static enum status is_complete(struct pruning *self, const struct backup_manifest *backup,
                               json_t *checked, bool *out) {
    const uint32_t length = backup_chain_length(self->inventory, backup);
    *out = length > 0;
    for (uint32_t i = 0; i < length && *out; i++) {
        if (json_object_get(checked, backup->folder) == NULL) {
            const enum status st = backup_folder_check(backup, &self->err);
            if (st != STATUS_OK && st != STATUS_CORRUPT) { return st; }
            if (st != STATUS_OK) { cli_warn(self->cli, "%s", self->err.message); }
            (void)json_object_set_new_nocheck(checked, backup->folder,
                                              json_boolean(st == STATUS_OK));
        }
        *out = json_is_true(json_object_get(checked, backup->folder));
        backup = backup_inventory_find(self->inventory, backup->parent);
    }
    return STATUS_OK;
}

// A renamed keyspace counts under its latest name. Otherwise the last backups under its former name
// would stay forever, and all the log after them.
static const char *latest_name(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup) {
    return backup->cluster_id[0] == '\0' ? backup->keyspace
                                         : backup_inventory_newest(inventory, backup->cluster_id,
                                                                   backup->keyspace_id, UINT64_MAX)
                                               ->keyspace;
}

static enum status choose(struct pruning *self) {
    json_t *counts = json_object();
    json_t *checked = json_object();
    enum status st = STATUS_OK;
    for (size_t i = self->inventory->count; i > 0 && st == STATUS_OK; i--) {
        const struct backup_manifest *it = &self->inventory->items[i - 1];
        char own[BACKUP_CLUSTER_ID_SIZE + BACKUP_NAME_SIZE + TEXT_SIZE];
        char namesakes[sizeof(own)];
        if (goes_with_keyspace(self, it)) { add_victim(self, it); }
        if (!it->finished || is_victim(self, it)) { continue; }
        const char *name = latest_name(self->inventory, it);
        if (!is_in_scope(self, it, name)) { continue; }
        (void)snprintf(own, sizeof(own), "%s/%s/%u", it->cluster_id, name, it->keyspace_id);
        (void)snprintf(namesakes, sizeof(namesakes), "%s/%s", it->cluster_id, name);
        // Only age lets a keyspace that was created again displace the backups of its predecessor.
        const uint64_t kept = backup_json_number(counts, self->age_us == 0 ? own : namesakes);
        if (kept < args_number(&self->cli->args, "keep") ||
            (backup_json_number(counts, own) == 0 && needs_backup(self, it))) {
            bool complete = false;
            st = is_complete(self, it, checked, &complete);
            cli_json_u64(counts, own, backup_json_number(counts, own) + complete);
            cli_json_u64(counts, namesakes, backup_json_number(counts, namesakes) + complete);
        } else if (backup_manifest_age_us(it) >= self->age_us) {
            add_victim(self, it);
        }
    }
    json_decref(counts);
    json_decref(checked);
    return st;
}

// A backup is as recent as the last time that only it can restore with the log.
static enum status spare_log_bases(struct pruning *self) {
    const struct backup_inventory *inventory = self->inventory;
    uint64_t *reaches = NULL;
    const enum status st = backup_log_reaches(inventory, &reaches, &self->err);
    for (size_t i = 0; i < inventory->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        const uint64_t next = backup_next_timestamp(inventory, it);
        const struct backup_manifest last = {.timestamp = next < reaches[i] ? next : reaches[i]};
        if (backup_manifest_age_us(&last) < self->age_us) {
            (void)json_object_del(self->victims, it->folder);
        }
    }
    mem_free(reaches);
    return st;
}

// Returns whether the next backup with this keyspace id may be of another keyspace.
static bool precedes_reuse(const struct backup_inventory *inventory,
                           const struct backup_manifest *backup) {
    for (const struct backup_manifest *it = backup + 1; it < inventory->items + inventory->count;
         it++) {
        if (backup_may_precede(backup, it)) { return true; }
        if (it->finished && backup_shares_log(it, backup)) { break; }
    }
    return false;
}

static void spare_undone(struct pruning *self) {
    for (size_t i = 0; i < self->inventory->count; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (!it->finished || !is_victim(self, it) || !precedes_reuse(self->inventory, it)) {
            continue;
        }
        (void)json_object_del(self->victims, it->folder);
        if (self->window != NULL) { continue; }
        cli_warn(self->cli,
                 "kept backup %s: keyspace %s was renamed more than once, or its ID was reused "
                 "after a reset of the nodes; if you no longer need it, remove its directory",
                 it->folder, it->keyspace);
    }
}

// A backup that outlives the window does not hold back the log, which would grow forever.
static bool needs_log(const struct pruning *self, const struct backup_manifest *backup) {
    return !is_victim(self, backup) && (json_object_get(self->outdated, backup->folder) == NULL ||
                                        backup->timestamp <= self->inventory->unreadable_until ||
                                        precedes_reuse(self->inventory, backup));
}

// Trims the log of this backup up to the oldest backup that needs it.
static enum status trim_log(struct pruning *self, const struct backup_manifest *victim) {
    struct backup_log log;
    uint64_t until = self->inventory->items[self->inventory->count - 1].timestamp;
    uint64_t from = 0;
    for (size_t i = self->inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &self->inventory->items[i - 1];
        if (!it->finished || !backup_shares_log(it, victim)) { continue; }
        if (it < victim && precedes_reuse(self->inventory, it)) {
            from = it->timestamp;
            break;
        }
        if (it < victim) { return STATUS_OK; }  // it stays, or has had the log trimmed
        if (needs_log(self, it)) { until = it->timestamp; }
    }
    enum status st = backup_log_open(&log, victim, &self->err);
    if (st == STATUS_OK) {
        st = backup_log_trim(&log, backup_log_reach(&log, from), until, &self->err);
    }
    backup_log_deinit(&log);
    return st;
}

// Removes the log of a deleted keyspace if no backup needs it. Only they lead to the log, so
// it goes first: an interrupted run must not leave it behind.
static enum status remove_log(struct pruning *self, const struct backup_manifest *backup) {
    for (size_t i = 0; i < self->inventory->count; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (backup_shares_log(it, backup) && (it < backup || needs_log(self, it))) {
            return STATUS_OK;
        }
    }
    struct backup_log log;
    enum status st = backup_log_open(&log, backup, &self->err);
    if (st == STATUS_OK) { st = backup_log_remove(&log, &self->err); }
    backup_log_deinit(&log);
    return st;
}

// Trims the catalog history of each cluster up to its oldest backup that stays.
static enum status trim_history(struct pruning *self) {
    static const char *const kinds[] = {BACKUP_HISTORY_NAMES, BACKUP_HISTORY_ACCESS};
    json_t *trimmed = json_object();
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->inventory->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (is_victim(self, it) || json_object_get(trimmed, it->cluster_id) != NULL) { continue; }
        (void)json_object_set_new_nocheck(trimmed, it->cluster_id, json_true());
        for (size_t k = 0; k < sizeof(kinds) / sizeof(kinds[0]) && st == STATUS_OK; k++) {
            const struct backup_history history = {it->store, it->cluster_id, kinds[k]};
            st = backup_history_trim(&history, it->timestamp, &self->err);
        }
    }
    json_decref(trimmed);
    return st;
}

// An unreadable backup can depend only on older ones, and its folder's name has its time.
static enum status spare_ancestors(struct pruning *self) {
    const struct backup_inventory *inventory = self->inventory;
    if (inventory->unreadable_until == UINT64_MAX) {
        return err_set(&self->err, inventory->why.status,
                       "%.190s; it may depend on other backups, so nothing was removed",
                       inventory->why.message);
    }
    if (inventory->unreadable_until > self->unreadable_until) {
        self->unreadable_until = inventory->unreadable_until;
        backup_cluster_spare_older(self->cli, inventory, inventory->unreadable_until,
                                   &inventory->why, self->victims);
    }
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (is_victim(self, it)) { continue; }
        while ((it = backup_inventory_find(inventory, it->parent)) != NULL && is_victim(self, it)) {
            (void)json_object_del(self->victims, it->folder);
        }
    }
    return STATUS_OK;
}

static enum status mark(struct pruning *self) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->inventory->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (is_victim(self, it)) { st = backup_folder_mark(it->store, it->folder, &self->err); }
    }
    if (st == STATUS_OK) { st = backup_inventory_reload(self->inventory, &self->err); }
    return st == STATUS_OK ? spare_ancestors(self) : st;
}

static enum status remove_at_depth(struct pruning *self, json_int_t depth) {
    const bool dry_run = self->dry_run;
    for (size_t i = 0; i < self->inventory->count; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        const json_t *length = json_object_get(self->victims, it->folder);
        if (length == NULL || json_integer_value(length) != depth) { continue; }
        const enum status st =
            dry_run ? STATUS_OK : backup_folder_sweep(it->store, it->folder, &self->err);
        if (st != STATUS_OK) { return st; }
        (void)json_array_append_new(self->removed, backup_manifest_json(it));
        if (self->cli->format == CLI_TABLE) {
            (void)fprintf(self->cli->out, "%s %s\n", dry_run ? "would remove" : "removed", it->id);
        }
    }
    return STATUS_OK;
}

// Children go before their parents, so an interrupted run leaves only complete chains.
static enum status remove_victims(struct pruning *self) {
    const bool dry_run = self->dry_run;
    enum status st = spare_ancestors(self);
    if (st == STATUS_OK && !dry_run) { st = mark(self); }
    for (size_t i = 0; i < self->inventory->count && st == STATUS_OK && !dry_run; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (goes_with_keyspace(self, it)) { st = remove_log(self, it); }
    }
    for (json_int_t depth = BACKUP_CHAIN_MAX + 1; depth >= 0 && st == STATUS_OK; depth--) {
        st = remove_at_depth(self, depth);
    }
    for (size_t i = 0; i < self->inventory->count && st == STATUS_OK && !dry_run; i++) {
        if (!needs_log(self, &self->inventory->items[i])) {
            st = trim_log(self, &self->inventory->items[i]);
        }
    }
    if (st == STATUS_OK && !dry_run) { st = trim_history(self); }
    for (size_t i = 0; i < json_array_size(self->inventory->others) && st == STATUS_OK && !dry_run;
         i++) {
        const char *leftover = json_string_value(json_array_get(self->inventory->others, i));
        st = backup_folder_sweep(self->inventory->store, leftover, &self->err);
    }
    return st;
}

// --- backup prune

static void report_deleted(const struct pruning *self) {
    json_t *counts = json_object();
    for (size_t i = 0; i < self->inventory->count; i++) {
        const char *name = name_if(self, &self->inventory->items[i], BACKUP_FATE_ERASED);
        if (name != NULL && !is_victim(self, &self->inventory->items[i])) {
            cli_json_u64(counts, name, backup_json_number(counts, name) + 1);
        }
    }
    for (void *it = json_object_iter(counts); it != NULL; it = json_object_iter_next(counts, it)) {
        const char *name = json_object_iter_key(it);
        const size_t count = backup_json_number(counts, name);
        cli_warn(
            self->cli, "kept %zu backup%s of deleted keyspace %s%s", count, plural(count), name,
            self->removes_erased ? ", which a remaining backup needs or whose log is too recent"
                                 : "; add --deleted to remove the keyspace's backups and log");
    }
    json_decref(counts);
}

static void report_missing(const struct pruning *self) {
    for (size_t i = 0; i < self->inventory->count; i++) {
        const struct backup_manifest *it = &self->inventory->items[i];
        if (name_if(self, it, BACKUP_FATE_MISSING) != NULL && !is_victim(self, it)) {
            cli_warn(self->cli,
                     "kept backup %s: keyspace %s is missing from the catalog, but no deletion was "
                     "recorded; if you no longer need it, remove its directory",
                     it->folder, it->keyspace);
        }
    }
}

static void report(const struct pruning *self) {
    if (self->deleted.unreadable.status != STATUS_OK) {
        cli_warn(self->cli,
                 "warning: keeping the last backups of keyspaces that may have been erased, "
                 "because the catalog history is unreadable: %s",
                 self->deleted.unreadable.message);
    }
    report_missing(self);
    report_deleted(self);
    const size_t kept = self->inventory->count - json_array_size(self->removed);
    if (self->cli->format == CLI_TABLE) {
        (void)fprintf(self->cli->out, "backups kept: %zu\n", kept);
        return;
    }
    cli_print_json(self->cli, json_pack("{s:O,s:I,s:b,s:I}", "removed", self->removed, "kept",
                                        (json_int_t)kept, "dry_run", self->dry_run, "unreadable",
                                        (json_int_t)self->inventory->unreadable));
}

// --- backup follow --keep

// A log's first backup names the alias of its timestamp, and those of --keep name the alias of 0.
bool backup_prune_is_own(const struct backup_manifest *backup, uint64_t log_pin) {
    return log_pin != 0 && (backup->pin == backup_pin_alias(log_pin, backup->timestamp) ||
                            backup->pin == backup_pin_alias(log_pin, 0));
}

// Returns 0 unless the caller writes the log of this keyspace.
static uint64_t log_pin_of(const struct backup_window *window, uint32_t keyspace) {
    for (size_t i = 0; i < json_array_size(window->logs); i++) {
        const json_t *log = json_array_get(window->logs, i);
        if (backup_json_number(log, "id") == keyspace) { return backup_json_number(log, "pin"); }
    }
    return 0;
}

static void outdate(struct pruning *self, const struct backup_manifest *backup, uint64_t log_pin) {
    cli_json_bool(self->outdated, backup->folder, true);
    if (backup_prune_is_own(backup, log_pin)) { add_victim(self, backup); }
}

// The log goes first, and its pin with it. After that, only the mark shows what was to be removed.
static enum status choose_erased(struct pruning *self, const struct backup_manifest *backup) {
    struct backup_log log;
    bool stays = true;
    enum status st = backup_log_open(&log, backup, &self->err);
    if (st == STATUS_OK && log.pin != 0) {
        outdate(self, backup, log.pin);
    } else if (st == STATUS_OK && backup->finished) {
        st = backup_folder_stays(backup, &stays, &self->err);
    }
    if (st == STATUS_OK && !stays) { add_victim(self, backup); }
    backup_log_deinit(&log);
    return st;
}

// The newest backup supersedes no other, because the log may not have reached it yet. Nor does a
// manual one, which its owner may delete at any time.
static enum status choose_superseded(struct pruning *self) {
    const struct backup_window *window = self->window;
    json_t *covered = json_object();  // by keyspace id: a later backup covers the window
    json_t *checked = json_object();
    enum status st = STATUS_OK;
    for (size_t i = self->inventory->count; i > 0 && st == STATUS_OK; i--) {
        const struct backup_manifest *it = &self->inventory->items[i - 1];
        const uint64_t pin = log_pin_of(window, it->keyspace_id);
        char id[TEXT_SIZE];
        (void)snprintf(id, sizeof(id), "%u", it->keyspace_id);
        if (goes_with_keyspace(self, it)) { st = choose_erased(self, it); }
        if (st != STATUS_OK || !it->finished || pin == 0 ||
            !is_in_scope(self, it, latest_name(self->inventory, it))) {
            continue;
        }
        bool covers = json_is_true(json_object_get(covered, id));
        if (covers) {
            outdate(self, it, pin);
        } else if (it->timestamp <= window->start && json_object_get(covered, id) != NULL &&
                   backup_prune_is_own(it, pin)) {
            st = backup_folder_is_verified(it, &covers, &self->err);
            if (covers) { st = is_complete(self, it, checked, &covers); }
        }
        cli_json_bool(covered, id, covers);
    }
    json_decref(covered);
    json_decref(checked);
    return st;
}

// --- Both

static enum status prune(struct pruning *self) {
    const bool is_command = self->window == NULL;
    self->victims = json_object();
    self->outdated = json_object();
    self->removed = json_array();
    enum status st = backup_deleted_find(self->inventory, self->age_us, &self->deleted, &self->err);
    if (st == STATUS_OK) { st = is_command ? choose(self) : choose_superseded(self); }
    if (st == STATUS_OK) { spare_undone(self); }
    if (st == STATUS_OK && is_command && self->age_us != 0) { st = spare_log_bases(self); }
    if (st == STATUS_OK && is_command) {
        st = backup_cluster_prune(self->cli, self->inventory, self->age_us, self->victims,
                                  &self->err);
    }
    // Removing lists the logs, so a follower skips it while all backups are within the window.
    if (st == STATUS_OK &&
        (is_command || json_object_size(self->victims) + json_object_size(self->outdated) > 0)) {
        st = remove_victims(self);
    }
    if (st == STATUS_OK && is_command) { report(self); }
    json_decref(self->victims);
    json_decref(self->outdated);
    json_decref(self->removed);
    backup_deleted_deinit(&self->deleted);
    return st;
}

// Hours before the "m", or seconds after it, show that it means minutes.
enum cli_exit backup_prune_check_age(struct cli *cli, const char *option) {
    const char *text = args_number_text(&cli->args, option);
    const char *unit = text != NULL ? strpbrk(text, "hm") : NULL;
    if (unit == NULL || *unit == 'h' || strchr(unit, 's') != NULL) { return CLI_OK; }
    return cli_usage(cli,
                     "--%s %.40s: \"m\" could mean months or minutes; use days, hours or seconds, "
                     "such as 180d, 12h or 90s",
                     option, text);
}

enum cli_exit backup_prune(struct cli *cli) {
    struct backup_inventory inventory;
    struct pruning self = {cli,
                           &inventory,
                           .keyspace = args_text(&cli->args, "keyspace"),
                           .removes_erased = args_flag(&cli->args, "deleted"),
                           .dry_run = args_flag(&cli->args, "dry-run"),
                           .age_us = args_number(&cli->args, "older-than")};
    if (!args_has(&cli->args, "older-than") && !args_has(&cli->args, "keep")) {
        return cli_usage(cli, "specify --keep, --older-than or both");
    }
    if (backup_prune_check_age(cli, "older-than") != CLI_OK) { return CLI_USAGE; }
    enum status st = backup_inventory_open(&cli->args, args_operand(&cli->args, 0), false,
                                           &inventory, &self.err);
    if (st == STATUS_OK) { st = prune(&self); }
    backup_inventory_deinit(&inventory);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &self.err, NULL);
}

enum status backup_prune_window(struct cli *cli, struct backup_inventory *inventory,
                                const struct backup_window *window, struct err *err) {
    const struct backup_manifest start = {.timestamp = window->start};
    struct pruning self = {cli,
                           inventory,
                           window,
                           .keyspace = window->keyspace,
                           .cluster_id = window->cluster_id,
                           .removes_erased = true,
                           .age_us = backup_manifest_age_us(&start)};
    const enum status st = prune(&self);
    cli_flush(cli);
    if (st != STATUS_OK) { return err_set(err, st, "%s", self.err.message); }
    if (inventory->unreadable == 0) { return STATUS_OK; }
    return err_set(err, inventory->why.status,
                   "%.160s; older backups stay until you delete its directory",
                   inventory->why.message);
}
