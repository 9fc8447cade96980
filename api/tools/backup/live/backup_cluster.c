// SPDX-License-Identifier: Apache-2.0
// Members are found by cluster, keyspace id and timestamp, so the file protects them from a prune
// before they have ids. Its folder has no manifest, and older releases ignore it.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"

#include <string.h>

#define RESUMABLE_US (UINT64_C(24) * 3600 * 1000000)

// --- The file

static enum status read_file(struct store *store, const char *folder, json_t *list,
                             struct err *err) {
    const struct store_path path = {folder, BACKUP_CLUSTER_FILE};
    json_t *cluster = NULL;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    enum status st =
        store->get(store, path, (struct store_range){0, BACKUP_JSON_SIZE_MAX}, &text, err);
    if (st == STATUS_OK) {
        st = backup_json_decode(&store->key, path.file, buf_slice(&text), &cluster, err);
    }
    if (st == STATUS_OK && strcmp(backup_json_text(cluster, "id"), folder) != 0) {
        st = err_set(err, STATUS_CORRUPT, "its file is in the wrong directory");
    }
    size_t place = 0;
    while (backup_json_number(json_array_get(list, place), "timestamp") >
           backup_json_number(cluster, "timestamp")) {
        place++;
    }
    if (st == STATUS_OK) {
        (void)json_array_insert(list, place, cluster);
    } else if (st != STATUS_NOT_FOUND) {
        err_wrap(err, "backup %.100s", folder);
    }
    json_decref(cluster);
    buf_deinit(&text);
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

// One damaged file must not hide the others.
enum status backup_cluster_list_some(const struct backup_inventory *inventory, json_t *list,
                                     uint64_t *unreadable_until, struct err *err) {
    enum status st = STATUS_OK;
    for (size_t i = 0; i < json_array_size(inventory->others) && st != STATUS_UNAVAILABLE; i++) {
        const char *folder = json_string_value(json_array_get(inventory->others, i));
        struct err why = {0};
        if (slice_has_prefix(slice_from_string(folder), SLICE_LITERAL(BACKUP_CLUSTER_PREFIX)) &&
            read_file(inventory->store, folder, list, &why) != STATUS_OK) {
            *err = why;
            st = why.status;
            const uint64_t time =
                st != STATUS_UNAVAILABLE ? backup_folder_time(folder, st) : UINT64_MAX;
            *unreadable_until = max_u64(*unreadable_until, time);
        }
    }
    return st;
}

enum status backup_cluster_list(const struct backup_inventory *inventory, json_t *list,
                                struct err *err) {
    return backup_cluster_list_some(inventory, list, &(uint64_t){0}, err);
}

enum status backup_cluster_write(struct store *store, const json_t *cluster, struct err *err) {
    const struct store_path path = {backup_json_text(cluster, "id"), BACKUP_CLUSTER_FILE};
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    backup_json_encode(&store->key, path.file, json_deep_copy(cluster), &text);
    enum status st = store->lock != NULL ? store->lock(store, path.folder, err) : STATUS_OK;
    if (st == STATUS_OK) { st = store_put(store, path, buf_slice(&text), err); }
    buf_deinit(&text);
    return st;
}

bool backup_cluster_is_finished(const json_t *cluster) {
    return json_is_true(json_object_get(cluster, "finished"));
}

// --- Members

const struct backup_manifest *backup_cluster_member(const struct backup_inventory *inventory,
                                                    const json_t *cluster, const json_t *keyspace) {
    const uint64_t timestamp = backup_json_number(cluster, "timestamp");
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (it->finished && it->timestamp == timestamp &&
            it->keyspace_id == backup_json_number(keyspace, "id") &&
            strcmp(it->cluster_id, backup_json_text(cluster, "cluster_id")) == 0) {
            return it;
        }
    }
    return NULL;
}

enum status backup_cluster_check(const struct backup_inventory *inventory, const json_t *cluster,
                                 struct err *err) {
    const json_t *keyspaces = json_object_get(cluster, "keyspaces");
    enum status st = STATUS_OK;
    for (size_t i = 0; i < json_array_size(keyspaces) && st == STATUS_OK; i++) {
        const json_t *keyspace = json_array_get(keyspaces, i);
        const struct backup_manifest *it = backup_cluster_member(inventory, cluster, keyspace);
        uint32_t length = it != NULL ? backup_chain_length(inventory, it) : 0;
        if (length == 0) {
            return err_set(err, STATUS_NOT_FOUND,
                           "backup %s: a backup of keyspace %s is missing or unreadable",
                           backup_json_text(cluster, "id"), backup_json_text(keyspace, "name"));
        }
        for (; length > 0 && st == STATUS_OK; length--) {
            st = backup_folder_check(it, err);
            it = backup_inventory_find(inventory, it->parent);
        }
    }
    return st;
}

// --- Pruning

static void spare_members(const struct backup_inventory *inventory, const json_t *cluster,
                          json_t *victims) {
    const json_t *keyspaces = json_object_get(cluster, "keyspaces");
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const struct backup_manifest *member =
            backup_cluster_member(inventory, cluster, json_array_get(keyspaces, i));
        if (member != NULL) { (void)json_object_del(victims, member->folder); }
    }
}

void backup_cluster_spare_older(struct cli *cli, const struct backup_inventory *inventory,
                                uint64_t until, const struct err *why, json_t *victims) {
    size_t spared = 0;
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        spared += it->timestamp <= until && json_object_del(victims, it->folder) == 0;
    }
    if (spared == 0) {
        cli_warn(cli, "warning: skipping an unreadable backup: %s", why->message);
        return;
    }
    cli_warn(cli,
             "warning: keeping %zu older backup%s that an unreadable one may depend on, until that "
             "is readable or you delete its directory: %s",
             spared, plural(spared), why->message);
}

static bool is_older(const json_t *cluster, uint64_t age_us) {
    const struct backup_manifest moment = {.timestamp = backup_json_number(cluster, "timestamp")};
    const uint64_t own_us = backup_manifest_age_us(&moment);
    return own_us >= age_us && (backup_cluster_is_finished(cluster) || own_us >= RESUMABLE_US);
}

static enum status remove_file(struct cli *cli, struct store *store, const char *folder,
                               struct err *err) {
    const bool dry_run = args_flag(&cli->args, "dry-run");
    enum status st = STATUS_OK;
    if (!dry_run) {
        st = store->remove(store, (struct store_path){folder, BACKUP_CLUSTER_FILE}, err);
        if (st == STATUS_OK) { st = store->remove(store, (struct store_path){folder, ""}, err); }
    }
    if (st == STATUS_OK && cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "%s %s\n", dry_run ? "would remove" : "removed", folder);
    }
    return st;
}

// The newest backup with the ledger checkpoints is kept, like that of an unavailable keyspace.
// `lacking` records, by cluster id, whether all newer backups lack them.
static bool has_last_ledgers(const json_t *cluster, json_t *lacking) {
    const char *series = backup_json_text(cluster, "cluster_id");
    const json_t *newer = json_object_get(lacking, series);
    if (!backup_cluster_is_finished(cluster) || json_is_false(newer)) { return false; }
    const bool is_last = json_is_true(newer) && !backup_ledgers_are_missing(cluster);
    cli_json_bool(lacking, series, backup_ledgers_are_missing(cluster));
    return is_last;
}

enum status backup_cluster_prune(struct cli *cli, const struct backup_inventory *inventory,
                                 uint64_t age_us, json_t *victims, struct err *err) {
    const bool removes =
        !args_has(&cli->args, "keyspace") && inventory->unreadable_until != UINT64_MAX;
    json_t *list = json_array();
    json_t *counts = json_object();  // of the complete ones that stay, by cluster id
    json_t *lacking = json_object();
    uint64_t unreadable_until = 0;
    enum status st = backup_cluster_list_some(inventory, list, &unreadable_until, err);
    if (st != STATUS_OK && unreadable_until != UINT64_MAX) {
        backup_cluster_spare_older(cli, inventory, unreadable_until, err, victims);
        st = STATUS_OK;
    }
    for (size_t i = 0; i < json_array_size(list) && st == STATUS_OK; i++) {
        const json_t *it = json_array_get(list, i);
        const char *series = backup_json_text(it, "cluster_id");
        const uint64_t kept = backup_json_number(counts, series);
        const bool enough = kept >= args_number(&cli->args, "keep");
        if (!has_last_ledgers(it, lacking) && removes && enough && is_older(it, age_us)) {
            st = remove_file(cli, inventory->store, backup_json_text(it, "id"), err);
            continue;
        }
        spare_members(inventory, it, victims);
        if (!enough && backup_cluster_is_finished(it) &&
            backup_cluster_check(inventory, it, err) == STATUS_OK) {
            cli_json_u64(counts, series, kept + 1);
        }
    }
    json_decref(list);
    json_decref(counts);
    json_decref(lacking);
    return st;
}
