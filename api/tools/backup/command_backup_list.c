// SPDX-License-Identifier: Apache-2.0
// Reads only manifests, the catalog history and file names, and needs no cluster.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/columns.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "dataplane/base/mem.h"

#include <string.h>

static void describe_backup(struct columns *out, const struct backup_manifest *backup,
                            uint64_t reach) {
    (void)json_object_update_new(out->json, backup_manifest_json(backup));
    cli_json_timestamp(out->json, "restorable_until", reach);
    columns_text(out, "ID", NULL, backup->id);
    columns_number(out, "TIMESTAMP:time", NULL, backup->timestamp);
    columns_number(out, "ROWS", NULL, backup->state.rows);
    columns_number(out, "SIZE:size", NULL, backup_manifest_size(backup));
    columns_cell(out, "KIND", "%s%s%s", backup->finished ? "" : "unfinished, ",
                 backup->parent[0] != '\0' ? "on top of " : "full", backup->parent);
    if (backup->cluster_id[0] != '\0') { columns_cell(out, "CLUSTER", "%.8s", backup->cluster_id); }
    if (reach > backup->timestamp) { columns_number(out, "LOG UNTIL:time", NULL, reach); }
}

static void print_clusters(struct cli *cli, const json_t *clusters) {
    char text[TEXT_SIZE];
    for (size_t i = json_array_size(clusters); i > 0; i--) {
        const json_t *it = json_array_get(clusters, i - 1);
        struct buf missing;
        buf_init(&missing, TEXT_BUF_MAX);
        (void)fprintf(cli->out, "%s: the whole cluster at %s%s%s\n", backup_json_text(it, "id"),
                      text_format_timestamp(backup_json_number(it, "timestamp"), text),
                      backup_cluster_is_finished(it) ? "" : ", unfinished",
                      backup_missing_text(it, &missing));
        buf_deinit(&missing);
    }
}

static void print_changes(struct cli *cli, const json_t *changes) {
    for (size_t i = 0; i < json_array_size(changes); i++) {
        const json_t *it = json_array_get(changes, i);
        const char *change = backup_json_text(it, "change");
        const char *since = backup_json_text(it, "since_text");
        (void)fprintf(cli->out, "keyspace %s ", backup_json_text(it, "keyspace"));
        if (strcmp(change, "created") == 0) {
            (void)fprintf(cli->out, "has no backup\n");
            continue;
        }
        (void)fprintf(cli->out, "was %s%s%s%s%s\n", change,
                      strcmp(change, "renamed") == 0 ? " to " : "", backup_json_text(it, "name"),
                      since[0] != '\0' ? " at " : "", since);
    }
}

static json_t *clusters_json(const json_t *clusters) {
    json_t *cluster_list = json_array();
    for (size_t i = json_array_size(clusters); i > 0; i--) {
        const json_t *it = json_array_get(clusters, i - 1);
        json_t *item =
            json_pack("{s:s,s:b,s:o}", "id", backup_json_text(it, "id"), "finished",
                      backup_cluster_is_finished(it), "missing", backup_missing_names(it));
        cli_json_timestamp(item, "timestamp", backup_json_number(it, "timestamp"));
        (void)json_array_append_new(cluster_list, item);
    }
    return cluster_list;
}

static void show(struct cli *cli, const struct backup_inventory *inventory, const uint64_t *reaches,
                 const json_t *clusters, json_t *changes) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < inventory->count; i++) {
        describe_backup(columns_row(out), &inventory->items[i], reaches[i]);
    }
    json_t *more = json_pack("{s:o,s:O}", "cluster_backups", clusters_json(clusters),
                             "keyspace_changes", changes);
    cli_json_u64(more, "unreadable", inventory->unreadable);
    columns_show(out, "backups", more, "ID, TIMESTAMP, >ROWS, >SIZE, ~KIND, CLUSTER, LOG UNTIL");
    if (cli->format == CLI_JSON) { return; }
    print_clusters(cli, clusters);
    print_changes(cli, changes);
}

static enum cli_exit run(struct cli *cli) {
    struct backup_inventory inventory;
    struct err err = {0};
    uint64_t *reaches = NULL;
    json_t *clusters = json_array();
    json_t *changes = json_array();
    enum status st =
        backup_inventory_open(&cli->args, args_operand(&cli->args, 0), false, &inventory, &err);
    if (st == STATUS_OK && inventory.count == 0 &&
        inventory.why.status == STATUS_FAILED_PRECONDITION) {
        st = err_set(&err, inventory.why.status, "%s", inventory.why.message);  // the key fits none
    }
    if (st == STATUS_OK) { st = backup_log_reaches(&inventory, &reaches, &err); }
    if (st == STATUS_OK) { st = backup_until_changes(cli, &inventory, changes, &err); }
    if (st == STATUS_OK) {
        if (backup_cluster_list(&inventory, clusters, &err) != STATUS_OK &&
            inventory.unreadable++ == 0) {
            inventory.why = err;
        }
        show(cli, &inventory, reaches, clusters, changes);
        if (inventory.unreadable > 0) { cli_warn(cli, "%s", inventory.why.message); }
    }
    json_decref(clusters);
    json_decref(changes);
    mem_free(reaches);
    backup_inventory_deinit(&inventory);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static const struct args_option options[] = {
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_list = {
    .noun = "backup",
    .verb = "list",
    .operands = "DIR",
    .summary = "list backups, oldest first",
    .details =
        "ROWS is the number of rows in the keyspace. SIZE counts the backup's own files, excluding "
        "its parents. `backup restore --until` accepts any time from TIMESTAMP to LOG UNTIL.",
    .examples = "  lightcone backup list /srv/backups\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
