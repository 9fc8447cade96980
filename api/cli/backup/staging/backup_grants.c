// SPDX-License-Identifier: Apache-2.0
// Access does not go back in time with the data. The cluster that wrote a backup knows which grants
// still exist. Any other has only the store, where the keyspace's last definition is in its newest
// backup or at the end of its log.
#include "api/cli/backup/staging/backup_staging.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// The last that was saved of a keyspace.
struct newest {
    struct cli *cli;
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

static enum status take_settings(void *ctx, enum backup_entry kind, const struct backup_row *row,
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
            cli_warn_always(self->cli, "warning: changes of grants may be missed: %s",
                            err->message);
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
static struct slice saved_name(const struct backup_manifest *backup) {
    const size_t suffix = strlen("-YYYYmmdd-HHMMSS-hash");
    const size_t size = strlen(backup->id) > suffix ? strlen(backup->id) - suffix : 0;
    return slice_make(backup->id, min_u64(size, strcspn(backup->id, "@")));
}

// Returns the newest backup of a keyspace that took the name after the last backup under it.
static const struct backup_manifest *find_successor(const struct backup_inventory *inventory,
                                                    const struct backup_manifest *last) {
    for (size_t i = inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        if (it->finished && it->timestamp > last->timestamp && !is_same_keyspace(it, last) &&
            strcmp(it->cluster_id, last->cluster_id) == 0 &&
            slice_equal(saved_name(it), saved_name(last))) {
            return it;
        }
    }
    return NULL;
}

static bool has_grant(const json_t *grants, const json_t *grant) {
    for (size_t i = 0; i < json_array_size(grants); i++) {
        if (json_equal(json_array_get(grants, i), grant)) { return true; }
    }
    return false;
}

// A swap moves the grants to the successor, where they may have been removed since. An unrelated
// keyspace looks the same, so only those of its grants count that the source once had.
static enum status newest_grants(struct cli *cli, const struct backup_restore *spec, json_t *out,
                                 struct err *err) {
    struct newest own = {.cli = cli};
    struct newest heir = {.cli = cli};
    enum status st = find_newest(&own, spec->inventory, spec->of, err);
    const struct backup_manifest *successor = find_successor(spec->inventory, own.backup);
    if (st == STATUS_OK && successor != NULL) {
        st = find_newest(&heir, spec->inventory, successor, err);
    }
    const json_t *last = json_object_get(own.definition, "grants");
    if (heir.at <= own.at) {
        (void)json_array_extend(out, (json_t *)last);
    } else {
        const json_t *saved = json_object_get(spec->of->definition, "grants");
        const json_t *moved = json_object_get(heir.definition, "grants");
        for (size_t i = 0; i < json_array_size(moved); i++) {
            json_t *it = json_array_get(moved, i);
            if (has_grant(saved, it) || has_grant(last, it)) { (void)json_array_append(out, it); }
        }
    }
    json_decref(own.definition);
    json_decref(heir.definition);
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
    st = newest_grants(cli, spec, grants, err);
    if (st == STATUS_OK) {
        backup_grants_warn_of_removed(cli, json_object_get(spec->of->definition, "grants"), grants);
        st = backup_definition_add_grants(cli, staging, &newest, err);
    }
    json_decref(newest.definition);
    return st;
}
