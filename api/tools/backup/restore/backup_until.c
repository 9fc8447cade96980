// SPDX-License-Identifier: Apache-2.0
// Logs and backups belong to keyspace ids. The catalog history maps a name and a time to an id.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"

#include <string.h>

// --- Names

// The catalog of one cluster at one time.
struct view {
    const char *cluster_id;
    const json_t *cluster;  // a cluster backup, or NULL
    struct backup_names names;
    uint64_t snapshot;  // the time of the last snapshot before; 0 = there is none
    bool is_stale;      // no snapshot is known to have all changes up to that time
    struct err damage;  // of a snapshot that may have changed the names by then
};

static enum status look(const struct backup_until *self, uint64_t at, struct view *view,
                        struct err *err) {
    const struct backup_history history = {self->inventory->store, view->cluster_id,
                                           BACKUP_HISTORY_NAMES};
    struct backup_snapshots snapshots;
    const enum status st = backup_history_read(&history, at, &snapshots, err);
    const bool is_confirmed = at <= backup_json_number(snapshots.before, "confirmed_until");
    view->damage = st == STATUS_OK && !is_confirmed ? snapshots.unreadable : (struct err){0};
    backup_names_deinit(&view->names);
    backup_names_at(
        &(struct backup_name_sources){self->inventory, view->cluster_id, &snapshots, view->cluster},
        at, &view->names);
    view->snapshot = backup_json_number(snapshots.before, "timestamp");
    view->is_stale =
        backup_history_is_stale(snapshots.after != NULL ? snapshots.after : snapshots.before, at);
    backup_snapshots_deinit(&snapshots);
    return st;
}

// Returns whether it has warned.
static bool warn_if_damaged(const struct backup_until *self, const struct view *view) {
    if (view->damage.status == STATUS_OK) { return false; }
    cli_warn_always(self->cli, "warning: renames and deletions may be missed: %s",
                    view->damage.message);
    return true;
}

static enum status refuse_damaged(const struct backup_until *self, const struct view *view,
                                  const char *name, struct err *err) {
    (void)warn_if_damaged(self, view);
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "cannot tell which keyspace was named %.63s at that time, because a record of "
                   "the names is damaged: choose one with --backup ID --until TIME",
                   name);
}

static bool are_siblings(uint32_t a, uint32_t b) {
    return shard_keyspace_serial(a) == shard_keyspace_serial(b);
}

// Returns the keyspace, or any home of it, unless it is deleted.
static const struct backup_name *find_live(const struct backup_names *names, uint32_t id) {
    const struct backup_name *own = backup_names_find(names, id);
    if (own != NULL && !own->deleted) { return own; }
    for (const struct backup_name *it = names->items; it < names->items + names->count; it++) {
        if (!it->deleted && are_siblings(it->id, id)) { return it; }
    }
    return NULL;
}

// A home keeps its region.
static void relabel(const struct backup_inventory *inventory, const struct view *view) {
    for (struct backup_manifest *it = inventory->items; it < inventory->items + inventory->count;
         it++) {
        const struct backup_name *now = find_live(&view->names, it->keyspace_id);
        char name[BACKUP_NAME_SIZE];
        if (now == NULL || strcmp(it->cluster_id, view->cluster_id) != 0) { continue; }
        (void)snprintf(name, sizeof(name), "%.*s%s", (int)strcspn(now->name, "@"), now->name,
                       it->keyspace + strcspn(it->keyspace, "@"));
        memcpy(it->keyspace, name, sizeof(name));
    }
}

static const struct backup_manifest *base_of(const struct backup_until *self,
                                             const struct view *view, uint32_t id) {
    return backup_inventory_newest(self->inventory, view->cluster_id, id, self->at);
}

static const char *since_text(const struct backup_name *name, char out[2 * TEXT_SIZE]) {
    char time[TEXT_SIZE];
    (void)snprintf(out, 2 * (size_t)TEXT_SIZE, "%s%s", name->since != 0 ? " at " : "",
                   name->since != 0 ? text_format_timestamp(name->since, time) : "");
    return out;
}

static void warn_if_uncertain(const struct backup_until *self, const struct backup_name *name) {
    if (!name->uncertain) { return; }
    cli_warn(self->cli, "warning: keyspace %s may have been renamed or deleted around that time",
             name->name);
}

// Followers of release 0.3 write no catalog history, and continue a log across a rename. So does
// one whose node has lost contact with the catalog.
static void warn_if_unrecorded(const struct backup_until *self, const struct view *view) {
    if (view->is_stale) {
        cli_warn_always(self->cli,
                        "warning: the log was saved without the catalog's quorum at "
                        "that time, so recent changes to keyspaces, topics and access may be "
                        "missing");
    }
    bool has_several = false;
    for (size_t i = 1; i < view->names.count; i++) {
        has_several |= !are_siblings(view->names.items[0].id, view->names.items[i].id);
    }
    if ((view->snapshot != 0 && !view->is_stale) || !has_several) { return; }
    cli_warn(self->cli,
             "warning: no record of renames covers that time, so a name may stand for a keyspace "
             "that was renamed or replaced by then; to restore another, find its ID in `backup "
             "list`, and use --backup ID --until TIME --into NAME%s",
             args_flag(&self->cli->args, "all") ? " without --all" : "");
}

enum { OPTIONS_SIZE = 3 * BACKUP_NAME_SIZE };

// Without the bare name, a home would be restored as an ordinary keyspace.
static const char *options_for(const struct backup_manifest *backup, char out[OPTIONS_SIZE]) {
    const bool is_home = shard_is_home(backup->keyspace_id);
    (void)snprintf(out, OPTIONS_SIZE, "--backup %s%s%.*s", backup->id,
                   is_home ? " --keyspace " : "", is_home ? (int)strcspn(backup->keyspace, "@") : 0,
                   backup->keyspace);
    return out;
}

// Prints how to restore each keyspace whose name is ambiguous. Returns whether there is any.
static bool list_ambiguous(const struct backup_until *self, const struct view *view) {
    char options[OPTIONS_SIZE];
    bool any = false;
    for (size_t i = 0; i < view->names.count; i++) {
        const struct backup_name *it = &view->names.items[i];
        const struct backup_manifest *base = base_of(self, view, it->id);
        if (!it->ambiguous || base == NULL) { continue; }
        cli_warn(self->cli,
                 "warning: the keyspace backed up as %s is not restored, because its name at "
                 "that time is unknown; use %s --until TIME --into NAME",
                 base->keyspace, options_for(base, options));
        any = true;
    }
    return any;
}

// --- One keyspace

// The bare name of an active-active keyspace stands for any home.
static bool has_name(const char *keyspace, const char *name) {
    const size_t size = strlen(name);
    return strncmp(keyspace, name, size) == 0 && (keyspace[size] == '\0' || keyspace[size] == '@');
}

// Prefers a home with a backup.
static const struct backup_name *find_holder(const struct backup_until *self,
                                             const struct view *view, const char *name) {
    const struct backup_name *found = NULL;
    for (size_t i = 0; i < view->names.count; i++) {
        const struct backup_name *it = &view->names.items[i];
        if (!it->deleted && has_name(it->name, name) &&
            (found == NULL || base_of(self, view, found->id) == NULL)) {
            found = it;
        }
    }
    return found;
}

// Goes back through the snapshots. Leaves *id alone if no keyspace with a backup had the name.
static enum status find_former_holder(const struct backup_until *self, const struct view *now,
                                      const char *name, uint32_t *id, struct err *err) {
    struct view view = {now->cluster_id, .snapshot = now->snapshot};
    enum status st = STATUS_OK;
    for (uint64_t at = self->at; st == STATUS_OK && view.snapshot != 0;) {
        at = min_u64(at - 1, view.snapshot);
        st = look(self, at, &view, err);
        if (view.damage.status != STATUS_OK) { st = refuse_damaged(self, &view, name, err); }
        const struct backup_name *holder = find_holder(self, &view, name);
        if (holder != NULL && base_of(self, &view, holder->id) != NULL) {
            *id = holder->id;
            break;
        }
    }
    backup_names_deinit(&view.names);
    return st;
}

// An erased keyspace no longer has the time of its deletion, but earlier snapshots do.
static bool log_reaches_deletion(const struct backup_until *self, const struct backup_name *deleted,
                                 const struct backup_manifest *backup) {
    const uint64_t reach = backup_reach(backup);
    if (deleted->since != 0) { return reach >= deleted->since; }
    struct view view = {.cluster_id = backup->cluster_id};
    (void)!look(self, reach, &view, &(struct err){0});
    const struct backup_name *then = backup_names_find(&view.names, deleted->id);
    const bool reaches = then != NULL && then->deleted && then->since != 0;
    backup_names_deinit(&view.names);
    return reaches;
}

// The keyspace no longer has the name. Only `latest` can still mean it.
static enum status accept_former(const struct backup_until *self, const struct view *view,
                                 const struct backup_manifest *backup, const char *name,
                                 struct err *err) {
    const struct backup_name *former = backup_names_find(&view->names, backup->keyspace_id);
    char since[2 * TEXT_SIZE];
    const struct args *args = &self->cli->args;
    const bool accepted = self->at == BACKUP_LATEST || args_has(args, "backup") ||
                          (!former->deleted && !args_has(args, "keyspace"));
    (void)err_set(err, STATUS_NOT_FOUND, "keyspace %.63s was %s%s%s", name,
                  former->deleted ? "deleted or replaced" : "renamed to ",
                  former->deleted ? "" : former->name, since_text(former, since));
    if (accepted) {
        cli_warn(self->cli, "warning: %s; restoring it anyway%s", err->message,
                 former->deleted && !log_reaches_deletion(self, former, backup)
                     ? ", but its last commits may not have been saved"
                     : "");
        return STATUS_OK;
    }
    const struct err cause = *err;
    return err_set(err, STATUS_NOT_FOUND, "%.180s: %s", cause.message,
                   former->deleted ? "choose an earlier time, or --until latest for its last state"
                                   : "choose an earlier time, or use that name with --keyspace");
}

static enum status lacks_backup(const struct backup_name *holder,
                                const struct backup_manifest *former, struct err *err) {
    char since[2 * TEXT_SIZE];
    if (former == NULL) {
        return err_set(err, STATUS_NOT_FOUND,
                       "keyspace %s existed, but has no finished backup at or before that time",
                       holder->name);
    }
    return err_set(err, STATUS_NOT_FOUND,
                   "the keyspace that became %s%s has no backup at or before that time; for the "
                   "former one, use %s --until latest",
                   holder->name, since_text(holder, since),
                   options_for(former, (char[OPTIONS_SIZE]){0}));
}

static enum status refuse_reused(const struct backup_manifest *backup, const char *later,
                                 struct err *err) {
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "cannot tell whether keyspace %.50s became %.50s, or its ID was reused after a "
                   "reset of the nodes: choose a backup with --backup ID",
                   backup->keyspace, later);
}

static bool is_only_saved(const struct backup_inventory *inventory, uint32_t id) {
    for (size_t i = 0; i < inventory->count; i++) {
        if (!are_siblings(inventory->items[i].keyspace_id, id)) { return false; }
    }
    return true;
}

// Leaves *backup NULL, and `err` alone, if this cluster never had the name.
static enum status choose_in(const struct backup_until *self, const struct view *view,
                             const char *name, const struct backup_manifest **backup,
                             struct err *err) {
    const bool is_fixed = args_has(&self->cli->args, "backup");
    const struct backup_name *holder = find_holder(self, view, name);
    uint32_t id = *backup != NULL ? (*backup)->keyspace_id : 0;
    const bool is_named = args_has(&self->cli->args, "keyspace");
    const bool in_doubt =
        holder == NULL
            ? is_named
            : holder->ambiguous && (is_named || !is_only_saved(self->inventory, holder->id));
    if (!is_fixed && in_doubt && list_ambiguous(self, view)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "cannot tell which keyspace was named %.63s at that time, because `backup "
                       "follow` did not record every rename: choose one with --backup ID",
                       name);
    }
    if (holder != NULL && (is_fixed ? holder->id == id : base_of(self, view, holder->id) != NULL)) {
        warn_if_uncertain(self, holder);
        if (is_fixed) { return STATUS_OK; }
        warn_if_unrecorded(self, view);
        *backup = base_of(self, view, holder->id);
        return backup_may_precede_name(*backup, holder) ? refuse_reused(*backup, holder->name, err)
                                                        : STATUS_OK;
    }
    if (!is_fixed) {
        const enum status st = find_former_holder(self, view, name, &id, err);
        if (st != STATUS_OK) { return st; }
        const struct backup_manifest *named = *backup;
        *backup = base_of(self, view, id);
        if (named != NULL && *backup != NULL && backup_may_precede(named, *backup)) {
            return refuse_reused(named, (*backup)->keyspace, err);
        }
        if (holder != NULL) { return lacks_backup(holder, *backup, err); }
    }
    return *backup != NULL ? accept_former(self, view, *backup, name, err) : STATUS_OK;
}

// Returns the cluster id of the newest backup that may be chosen, or NULL.
static const char *default_cluster(const struct backup_until *self) {
    if (self->origin[0] != '\0') { return self->origin; }
    for (size_t i = self->inventory->count; i > 0; i--) {
        const char *id = self->inventory->items[i - 1].cluster_id;
        if (id[0] != '\0') { return id; }
    }
    return NULL;
}

static bool has_saved_holder(const struct backup_until *self, const char *cluster_id,
                             const char *name) {
    struct view view = {.cluster_id = cluster_id};
    (void)!look(self, self->at, &view, &(struct err){0});
    const struct backup_name *holder = find_holder(self, &view, name);
    const bool has = holder != NULL && base_of(self, &view, holder->id) != NULL;
    backup_names_deinit(&view.names);
    return has;
}

size_t backup_until_clusters(const struct backup_until *self, const char *name,
                             char out[BACKUP_CLUSTER_ID_SIZE]) {
    const struct backup_inventory *inventory = self->inventory;
    json_t *clusters = json_object();  // id -> whether a manifest has the name
    for (const struct backup_manifest *it = inventory->items;
         it < inventory->items + inventory->count; it++) {
        const bool named = has_name(it->keyspace, name);
        if (it->cluster_id[0] != '\0' &&
            (named || json_object_get(clusters, it->cluster_id) == NULL)) {
            cli_json_bool(clusters, it->cluster_id, named);
        }
    }
    size_t count = 0;
    for (void *it = json_object_iter(clusters); it != NULL;
         it = json_object_iter_next(clusters, it)) {
        const char *id = json_object_iter_key(it);
        if (json_object_size(clusters) == 1 || json_is_true(json_object_iter_value(it)) ||
            has_saved_holder(self, id, name)) {
            (void)snprintf(out, BACKUP_CLUSTER_ID_SIZE, "%s", id);
            count++;
        }
    }
    json_decref(clusters);
    return count;
}

enum status backup_until_choose(const struct backup_until *self,
                                const struct backup_manifest **backup, struct err *err) {
    const struct args *args = &self->cli->args;
    const char *given = args_text(args, "keyspace");
    struct view view = {.cluster_id =
                            *backup != NULL ? (*backup)->cluster_id : default_cluster(self)};
    if (*backup == NULL && (given == NULL || args_has(args, "backup") || view.cluster_id == NULL)) {
        return err->status;
    }
    char name[BACKUP_NAME_SIZE];
    struct err why = {0};
    (void)snprintf(name, sizeof(name), "%s", given != NULL ? given : (*backup)->keyspace);
    enum status st = look(self, self->at, &view, &why);
    const bool goes_by_name =
        !args_has(args, "backup") &&
        (given != NULL || !is_only_saved(self->inventory, (*backup)->keyspace_id));
    if (goes_by_name && view.damage.status != STATUS_OK) {
        st = refuse_damaged(self, &view, name, &why);
    }
    if (st == STATUS_OK) { st = choose_in(self, &view, name, backup, &why); }
    if (st == STATUS_OK) { relabel(self->inventory, &view); }
    backup_names_deinit(&view.names);
    if (st != STATUS_OK) { return err_set(err, st, "%s", why.message); }
    return *backup != NULL ? STATUS_OK : err->status;
}

// --- All keyspaces

enum status backup_until_access(const struct backup_until *self, json_t **cluster, bool *is_partial,
                                struct err *err) {
    static const char *const fields[] = {"settings", "grants", "tokens", "jobs"};
    const struct backup_history history = {
        self->inventory->store,
        *cluster != NULL ? backup_json_text(*cluster, "cluster_id") : default_cluster(self),
        BACKUP_HISTORY_ACCESS};
    if (history.cluster_id == NULL) { return STATUS_OK; }
    struct backup_snapshots snapshots;
    const enum status st = backup_history_read(&history, self->at, &snapshots, err);
    // The earlier snapshot may have expired.
    json_t *access = snapshots.before;
    if (access == NULL && *cluster == NULL && snapshots.after != NULL) {
        access = snapshots.after;
        cli_warn(self->cli, "warning: the settings are those of a later time, %s",
                 backup_json_text(access, "timestamp_text"));
    }
    if (st == STATUS_OK && snapshots.lost_at > backup_json_number(*cluster, "timestamp")) {
        cli_warn_always(self->cli,
                        "warning: the settings and jobs of that time cannot be restored: %s",
                        snapshots.unreadable.message);
        *is_partial = true;
    }
    if (*cluster == NULL && (access != NULL || snapshots.lost_at != 0)) {
        *cluster = json_pack("{s:s+,s:s}", "id", BACKUP_HISTORY_PREFIX, history.cluster_id,
                             "cluster_id", history.cluster_id);
    }
    if (backup_stale_supersedes(access, *cluster)) {
        backup_stale_warn(self->cli, access, backup_json_text(access, "id"));
        for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
            (void)json_object_set(*cluster, fields[i], json_object_get(access, fields[i]));
        }
    }
    backup_snapshots_deinit(&snapshots);
    return st;
}

static enum status check_files(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup, struct err *err) {
    enum status st = STATUS_OK;
    if (backup_chain_length(inventory, backup) == 0) {
        return err_set(err, STATUS_NOT_FOUND, "a parent of backup %s is missing or unreadable",
                       backup->id);
    }
    for (; backup != NULL && st == STATUS_OK;
         backup = backup_inventory_find(inventory, backup->parent)) {
        st = backup_folder_check(backup, err);
    }
    return st;
}

static enum status check_any_base(const struct backup_inventory *inventory,
                                  const struct backup_manifest *base, struct err *err) {
    enum status st = check_files(inventory, base, err);
    while (backup_is_damage(st) && (base = backup_fallback_base(inventory, base)) != NULL) {
        if (check_files(inventory, base, &(struct err){0}) == STATUS_OK) { st = STATUS_OK; }
    }
    return st;
}

// An active-active keyspace is restored if any of its homes can be.
static void note_missing(const struct backup_until *self, const struct view *view,
                         const struct backup_name *keyspace, json_t *missing) {
    for (size_t i = 0; i < view->names.count; i++) {
        const struct backup_name *it = &view->names.items[i];
        if (it != keyspace && !it->deleted && are_siblings(it->id, keyspace->id) &&
            (it < keyspace || base_of(self, view, it->id) != NULL)) {
            return;
        }
    }
    const int size = (int)strcspn(keyspace->name, "@");
    cli_warn(self->cli,
             "warning: keyspace %.*s is not restored: it has no finished backup at or before that "
             "time%s%s",
             size, keyspace->name,
             self->inventory->unreadable > 0 ? ", or an unreadable one: " : "",
             self->inventory->unreadable > 0 ? self->inventory->why.message : "");
    (void)json_array_append_new(missing, json_sprintf("%.*s", size, keyspace->name));
}

static void note_deleted(const struct backup_until *self, const struct view *view,
                         const struct backup_name *keyspace, const struct backup_manifest *base) {
    char since[2 * TEXT_SIZE];
    if (base == NULL || base->timestamp < backup_json_number(view->cluster, "timestamp") ||
        find_live(&view->names, keyspace->id) != NULL) {
        return;
    }
    cli_warn(self->cli,
             "keyspace %s was deleted or replaced%s; to restore it as it was before, use "
             "%s --until latest --into NAME",
             keyspace->name, since_text(keyspace, since),
             options_for(base, (char[OPTIONS_SIZE]){0}));
}

enum status backup_until_plan(const struct backup_until *self, const json_t *cluster,
                              struct backup_until_plan *out, struct err *err) {
    struct view view = {backup_json_text(cluster, "cluster_id"), .cluster = cluster};
    enum status st = look(self, self->at, &view, err);
    size_t count = 0;
    *out = (struct backup_until_plan){
        view.names, mem_alloc_array(view.names.count + 1, sizeof(struct backup_manifest *)),
        json_array(), warn_if_damaged(self, &view)};
    if (st == STATUS_OK) { warn_if_unrecorded(self, &view); }
    const bool has_ambiguous = list_ambiguous(self, &view);
    for (size_t i = 0; i < view.names.count && st == STATUS_OK; i++) {
        const struct backup_name *it = &view.names.items[i];
        const struct backup_manifest *base = base_of(self, &view, it->id);
        if (it->ambiguous && base != NULL) {
            (void)json_array_append_new(out->missing, json_string(base->keyspace));
        } else if (it->deleted) {
            note_deleted(self, &view, it, base);
        } else if (base == NULL) {
            note_missing(self, &view, it, out->missing);
        } else if (backup_may_precede_name(base, it)) {
            struct err why;
            (void)refuse_reused(base, it->name, &why);
            cli_warn(self->cli, "warning: keyspace %s is not restored: %s", it->name, why.message);
            (void)json_array_append_new(out->missing, json_string(it->name));
        } else {
            warn_if_uncertain(self, it);
            out->members[count++] = base;
            st = check_any_base(self->inventory, base, err);
        }
    }
    relabel(self->inventory, &view);
    if (st != STATUS_OK || count > 0 || has_ambiguous) { return st; }
    return err_set(err, STATUS_NOT_FOUND,
                   "no keyspace has a finished backup at or before that time");
}

// The log of a deleted keyspace lacks its end if no follower ran before the erasure.
uint64_t backup_until_time(const struct backup_until *self, const struct backup_names *names,
                           const struct backup_manifest *member) {
    const struct backup_name *name = backup_names_find(names, member->keyspace_id);
    const bool partial = args_flag(&self->cli->args, "partial");
    if (self->at == BACKUP_LATEST || name == NULL || !(partial || name->deleted_later)) {
        return self->at;
    }
    struct backup_log log;
    const bool listed = backup_log_open(&log, member, &(struct err){0}) == STATUS_OK;
    const uint64_t reach = backup_log_reach(&log, member->timestamp);
    const bool ends = listed && (partial || reach >= log.end);
    backup_log_deinit(&log);
    return ends ? min_u64(reach, self->at) : self->at;
}

// --- Without --until

void backup_until_advise(const struct backup_until *self, const struct backup_manifest *backup) {
    struct view view = {.cluster_id = backup->cluster_id};
    char since[2 * TEXT_SIZE];
    if (backup->cluster_id[0] == '\0' || args_has(&self->cli->args, "backup")) { return; }
    (void)!look(self, self->at != 0 ? self->at : BACKUP_LATEST, &view, &(struct err){0});
    (void)warn_if_damaged(self, &view);
    const struct backup_name *holder = find_holder(self, &view, backup->keyspace);
    if (holder != NULL && !are_siblings(holder->id, backup->keyspace_id)) {
        cli_warn(self->cli,
                 "warning: after backup %s, another keyspace took the name %s%s; --until restores "
                 "that one",
                 backup->id, holder->name, since_text(holder, since));
    }
    backup_names_deinit(&view.names);
}

static void add_changes(const struct backup_until *self, const struct view *view, json_t *changes) {
    for (size_t i = 0; i < view->names.count; i++) {
        const struct backup_name *it = &view->names.items[i];
        const struct backup_manifest *last = base_of(self, view, it->id);
        const bool renamed = last != NULL && !it->deleted && strcmp(last->keyspace, it->name) != 0;
        if (!renamed && it->deleted != (last != NULL)) { continue; }
        const char *change = it->deleted ? "deleted" : "created";
        json_t *item =
            json_pack("{s:s,s:s,s:s}", "keyspace", last != NULL ? last->keyspace : it->name,
                      "change", renamed ? "renamed" : change, "cluster_id", view->cluster_id);
        if (renamed) { cli_json_string(item, "name", it->name); }
        if (it->since != 0) { cli_json_timestamp(item, "since", it->since); }
        (void)json_array_append_new(changes, item);
    }
}

enum status backup_until_changes(struct cli *cli, const struct backup_inventory *inventory,
                                 json_t *changes, struct err *err) {
    const struct backup_until self = {cli, inventory, "", BACKUP_LATEST};
    const size_t size = strlen(BACKUP_HISTORY_PREFIX);
    enum status st = STATUS_OK;
    for (size_t i = 0; i < json_array_size(inventory->others) && st == STATUS_OK; i++) {
        const char *folder = json_string_value(json_array_get(inventory->others, i));
        if (strncmp(folder, BACKUP_HISTORY_PREFIX, size) != 0) { continue; }
        struct view view = {.cluster_id = folder + size};
        st = look(&self, BACKUP_LATEST, &view, err);
        (void)warn_if_damaged(&self, &view);
        if (st == STATUS_OK) { add_changes(&self, &view, changes); }
        backup_names_deinit(&view.names);
    }
    return st;
}
