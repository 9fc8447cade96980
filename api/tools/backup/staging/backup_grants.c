// SPDX-License-Identifier: Apache-2.0
// Access does not go back in time with the data. The cluster that wrote a backup knows which grants
// still exist. Any other has only the store, where the keyspace's last definition is in its newest
// backup or at the end of its log.
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/minmax.h"

#include <string.h>

#define TRUST_HINT \
    "to restore them anyway, repeat with --replace --grants or --all --resume --grants"

// The latest reason to doubt the saved grants, such as an unreadable file that may have newer ones.
struct damage {
    uint64_t at;  // 0 = none
    struct err why;
};

static void note_damage(struct damage *self, uint64_t at, const struct err *why) {
    if (at > self->at) { *self = (struct damage){at, *why}; }
}

// The last that was saved of a keyspace.
struct newest {
    struct damage *damage;
    const struct backup_manifest *backup;
    json_t *definition;
    uint64_t at;
};

static void offer(struct newest *self, json_t *definition, uint64_t at) {
    if (json_object_get(definition, "grants") == NULL) { return; }
    if (at >= self->at ? backup_stale_is_behind(definition, self->definition)
                       : !backup_stale_is_behind(self->definition, definition)) {
        return;
    }
    json_decref(self->definition);
    self->definition = json_incref(definition);
    self->at = at;
}

static enum status take_settings(void *ctx, enum backup_entry kind, const struct store_row *row,
                                 struct err *err) {
    json_t **settings = ctx;
    (void)err;
    if (kind != BACKUP_ENTRY_SETTINGS) { return STATUS_OK; }
    json_decref(*settings);
    *settings = json_loadb((const char *)row->value.data, row->value.size, 0, NULL);
    return STATUS_OK;
}

// Every segment ends with the settings, so this reads one unless that is damaged.
static enum status offer_log(struct newest *self, const struct backup_manifest *backup,
                             struct err *err) {
    struct backup_log log = {0};
    enum status st = backup->cluster_id[0] != '\0' ? backup_log_open(&log, backup, err) : STATUS_OK;
    uint64_t found = 0;
    for (size_t i = log.count; i > 0 && st == STATUS_OK; i--) {
        const struct backup_segment *it = &log.segments[i - 1];
        json_t *settings = NULL;
        if (it->to <= found || it->to <= backup->timestamp) { continue; }
        st = backup_segment_read(&log, it, take_settings, &settings, err);
        if (st == STATUS_OK) {
            offer(self, json_object_get(settings, "definition"), it->to);
            found = it->to;
        } else if (backup_is_damage(st)) {
            note_damage(self->damage, it->to, err);
            *err = (struct err){0};
            st = STATUS_OK;
        }
        json_decref(settings);
    }
    backup_log_deinit(&log);
    return st;
}

static bool is_same_keyspace(const struct backup_manifest *a, const struct backup_manifest *b) {
    return a->cluster_id[0] != '\0' && strcmp(a->cluster_id, b->cluster_id) == 0 &&
           shard_keyspace_serial(a->keyspace_id) == shard_keyspace_serial(b->keyspace_id);
}

// Each home has its own backups and log.
static enum status find_newest(struct newest *self, const struct backup_inventory *inventory,
                               const struct backup_manifest *of, struct err *err) {
    enum status st = STATUS_OK;
    offer(self, of->definition, of->timestamp);
    self->backup = of;
    for (size_t i = 0; i < inventory->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (!it->finished || !is_same_keyspace(it, of)) { continue; }
        offer(self, it->definition, it->timestamp);
        self->backup = it;
        if (it == backup_inventory_newest(inventory, it->cluster_id, it->keyspace_id, UINT64_MAX)) {
            st = offer_log(self, it, err);
        }
    }
    return st;
}

// The manifest may have the name of the restored time by now, but its ID keeps the saved one.
static struct slice saved_name(const char *id) {
    const size_t suffix = strlen("-YYYYmmdd-HHMMSS-hash");
    const size_t size = strlen(id) > suffix ? strlen(id) - suffix : 0;
    return slice_make(id, min_u64(size, strcspn(id, "@")));
}

// An unknown name may be the result of a rename, so only that of another keyspace rules it out.
static bool may_be_backup_of(const struct backup_inventory *inventory, const char *folder,
                             const struct backup_manifest *of) {
    bool is_other = false;
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (!slice_equal(saved_name(it->id), saved_name(folder))) { continue; }
        if (is_same_keyspace(it, of) || strcmp(it->id, of->id) == 0) { return true; }
        is_other = true;
    }
    return !is_other;
}

static void note_manifests(struct damage *damage, const struct backup_inventory *inventory,
                           const struct backup_manifest *of) {
    for (size_t i = 0; i < json_array_size(inventory->unreadable_folders); i++) {
        const char *folder = json_string_value(json_array_get(inventory->unreadable_folders, i));
        struct err why;
        if (!may_be_backup_of(inventory, folder, of)) { continue; }
        (void)err_set(&why, STATUS_CORRUPT, "the manifest of backup %.100s is unreadable", folder);
        note_damage(damage, backup_folder_time(folder, why.status), &why);
    }
}

// Returns the newest backup of a keyspace that took the name after the last backup under it.
static const struct backup_manifest *find_successor(const struct backup_inventory *inventory,
                                                    const struct backup_manifest *last) {
    for (size_t i = inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        if (it->finished && it->timestamp > last->timestamp && !is_same_keyspace(it, last) &&
            strcmp(it->cluster_id, last->cluster_id) == 0 &&
            slice_equal(saved_name(it->id), saved_name(last->id))) {
            return it;
        }
    }
    return NULL;
}

// Nothing records the removals of grants once the backups of a deleted keyspace have ended.
static enum status note_deletion(struct damage *damage, const struct backup_inventory *inventory,
                                 const struct backup_manifest *last, struct err *err) {
    const struct backup_history history = {inventory->store, last->cluster_id,
                                           BACKUP_HISTORY_NAMES};
    struct backup_snapshots snapshots;
    struct backup_name_sources sources = {inventory, last->cluster_id, .snapshots = &snapshots};
    const enum status st = backup_history_read(&history, BACKUP_LATEST, &snapshots, err);
    json_t *clusters = json_array();
    (void)!backup_cluster_list(inventory, clusters, &(struct err){0});
    for (size_t i = json_array_size(clusters); i > 0; i--) {
        const json_t *it = json_array_get(clusters, i - 1);
        if (strcmp(backup_json_text(it, "cluster_id"), last->cluster_id) == 0) {
            sources.cluster = it;
        }
    }
    // The log goes on a little beyond a deletion, so its end does not rule one out.
    if (snapshots.lost_at > backup_json_number(sources.cluster, "timestamp")) {
        note_damage(damage, UINT64_MAX, &snapshots.unreadable);
    }
    struct backup_names names;
    backup_names_at(&sources, BACKUP_LATEST, &names);
    bool exists = false;
    for (const struct backup_name *it = names.items; it < names.items + names.count; it++) {
        exists |= !it->deleted &&
                  shard_keyspace_serial(it->id) == shard_keyspace_serial(last->keyspace_id);
    }
    if (!exists) {
        damage->at = UINT64_MAX;
        (void)err_set(&damage->why, STATUS_NOT_FOUND,
                      "keyspace %s was deleted, and later removals were not saved; " TRUST_HINT,
                      last->keyspace);
    }
    backup_names_deinit(&names);
    json_decref(clusters);
    backup_snapshots_deinit(&snapshots);
    return st;
}

static bool has_grant(const json_t *grants, const json_t *grant) {
    return backup_grants_find(grants, grant) != NULL;
}

// A swap moves the grants to the successor, where they may have been removed since. An unrelated
// keyspace looks the same, so only those of its grants count that the source once had.
// Reports only damage that is later than the grants.
static enum status newest_grants(const struct backup_restore *spec, json_t *out,
                                 struct damage *damage, struct err *err) {
    struct newest own = {.damage = damage};
    struct newest later = {.damage = damage};
    note_manifests(damage, spec->inventory, spec->of);
    enum status st = find_newest(&own, spec->inventory, spec->of, err);
    const struct backup_manifest *successor = find_successor(spec->inventory, own.backup);
    if (st == STATUS_OK && successor != NULL) {
        st = find_newest(&later, spec->inventory, successor, err);
    }
    if (st == STATUS_OK && !spec->trusts_grants) {
        st = note_deletion(damage, spec->inventory, later.at > own.at ? later.backup : own.backup,
                           err);
    }
    const json_t *last = json_object_get(own.definition, "grants");
    if (later.at <= own.at) {
        (void)json_array_extend(out, (json_t *)last);
    } else {
        const json_t *saved = json_object_get(spec->of->definition, "grants");
        const json_t *moved = json_object_get(later.definition, "grants");
        for (size_t i = 0; i < json_array_size(moved); i++) {
            json_t *it = json_array_get(moved, i);
            if (has_grant(saved, it) || has_grant(last, it)) { (void)json_array_append(out, it); }
        }
    }
    if (damage->at <= max_u64(own.at, later.at)) { damage->at = 0; }
    json_decref(own.definition);
    json_decref(later.definition);
    return st;
}

void backup_grants_warn_of_removed(struct cli *cli, const json_t *saved, const json_t *newest) {
    for (size_t i = 0; i < json_array_size(saved); i++) {
        const json_t *it = json_array_get(saved, i);
        if (has_grant(newest, it)) { continue; }
        cli_warn_always(cli,
                        "warning: a grant of %s was removed later, so it is not restored; see "
                        "`lightcone grant add`",
                        backup_json_text(it, "user"));
    }
}

enum status backup_grants_withhold(const struct session *session, const struct backup_restore *spec,
                                   json_t *grants, const char *doubt, struct err *err) {
    struct backup_rules rules = {.none_removed = true};
    enum status st = STATUS_OK;
    if (json_array_size(grants) == 0) { return st; }
    // At version 13 a cluster may not know whether it has removed a grant, but then its only rules
    // are those of this run.
    const bool is_new =
        spec->had_no_rules && session->cluster_version < CLUSTER_VERSION_LAPSED_GRANTS;
    if (doubt == NULL && !spec->trusts_grants && !is_new) {
        st = backup_rules_read(session, &rules, err);
    }
    if (!rules.none_removed) {
        doubt = "this cluster may have removed them after an earlier restore; " TRUST_HINT;
    }
    if (doubt == NULL) { return st; }
    json_t *held = json_array();
    st = backup_grants_read(session, held, err);
    for (size_t i = 0, count = 0; i < json_array_size(grants) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(grants, i);
        if (has_grant(held, it)) { continue; }
        if (count++ == 0) {
            cli_warn_always(session->cli, "warning: cannot tell which grants are current: %s",
                            doubt);
        }
        cli_warn_always(session->cli,
                        "warning: a grant of %s may have been removed later, so it is not "
                        "restored; see `lightcone grant add`",
                        backup_json_text(it, "user"));
        *spec->is_partial = true;
    }
    json_decref(held);
    (void)json_array_clear(grants);
    return st;
}

enum status backup_grants_restore(struct cli *cli, const struct session *staging,
                                  const struct backup_restore *spec, struct err *err) {
    char cluster_id[BACKUP_CLUSTER_ID_SIZE] = "";
    enum status st = backup_origin_fetch(staging, cluster_id, err);
    if (st != STATUS_OK) { return st; }
    if (spec->inventory == NULL || !backup_is_foreign(spec->of, cluster_id)) {
        return backup_definition_add_grants(cli, staging, spec->of, err);
    }
    struct backup_manifest newest = *spec->of;
    newest.definition = json_object();
    json_t *grants = cli_json_array(newest.definition, "grants");
    struct damage damage = {0};
    st = newest_grants(spec, grants, &damage, err);
    if (st == STATUS_OK) {
        backup_grants_warn_of_removed(cli, json_object_get(spec->of->definition, "grants"), grants);
        st = backup_grants_withhold(staging, spec, grants,
                                    damage.at != 0 ? damage.why.message : NULL, err);
    }
    if (st == STATUS_OK) { st = backup_definition_add_grants(cli, staging, &newest, err); }
    json_decref(newest.definition);
    return st;
}

enum cli_exit backup_grants_add_to_target(struct cli *cli, const struct backup_restore *spec) {
    if (!spec->trusts_grants || spec->previews || spec->abort) { return CLI_OK; }
    char cluster_id[BACKUP_CLUSTER_ID_SIZE] = "";
    struct session target;
    struct err err = {0};
    const enum cli_exit exit = session_open(cli, &(struct session_options){.raw = true}, &target);
    if (exit != CLI_OK) { return exit; }
    enum status st = backup_origin_fetch(&target, cluster_id, &err);
    if (st == STATUS_OK && backup_is_foreign(spec->of, cluster_id)) {
        st = lc_keyspace(target.client, spec->into, &target.keyspace, &err);
        if (st == STATUS_OK) { st = backup_grants_restore(cli, &target, spec, &err); }
    }
    session_close(&target);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}
