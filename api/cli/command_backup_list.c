// SPDX-License-Identifier: Apache-2.0
// Reads manifests only, and needs no cluster.
#include "api/cli/backup_shelf.h"
#include "api/cli/commands.h"
#include "api/cli/text.h"

#include <inttypes.h>

static void print_table(struct cli *cli, const struct backup_shelf *shelf) {
    static const struct table_column columns[] = {{.title = "ID"},
                                                  {.title = "TIMESTAMP"},
                                                  {.title = "ROWS", .right = true},
                                                  {.title = "SIZE", .right = true},
                                                  {.title = "KIND", .elastic = true},
                                                  {.title = "CLUSTER"}};
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < shelf->count; i++) {
        const struct backup_manifest *it = &shelf->items[i];
        table_cell(&table, "%s", it->id);
        table_cell(&table, "%s", text_format_timestamp(it->timestamp, text));
        table_cell(&table, "%" PRIu64, it->state.rows);
        table_cell(&table, "%s", text_format_size(backup_manifest_size(it), text));
        table_cell(&table, "%s%s%s", it->finished ? "" : "unfinished, ",
                   it->parent[0] != '\0' ? "on top of " : "full", it->parent);
        table_cell(&table, "%.8s", it->cluster_id[0] != '\0' ? it->cluster_id : "-");
    }
    table_print(&table, cli->out, cli_style(cli));
    table_deinit(&table);
}

static void print_json(struct cli *cli, const struct backup_shelf *shelf) {
    json_t *list = json_array();
    for (size_t i = 0; i < shelf->count; i++) {
        (void)json_array_append_new(list, backup_manifest_json(&shelf->items[i]));
    }
    json_t *object = json_pack("{s:o}", "backups", list);
    cli_json_u64(object, "unreadable", shelf->unreadable);
    cli_print_json(cli, object);
}

static enum cli_exit run(struct cli *cli) {
    struct backup_shelf shelf;
    struct err err = {0};
    if (backup_shelf_open(&cli->args, args_operand(&cli->args, 0), false, &shelf, &err) !=
        STATUS_OK) {
        backup_shelf_deinit(&shelf);
        return cli_fail_err(cli, &err, NULL);
    }
    (cli->format == CLI_JSON ? print_json : print_table)(cli, &shelf);
    if (shelf.unreadable > 0) { cli_warn(cli, "%s", shelf.why.message); }
    backup_shelf_deinit(&shelf);
    return CLI_OK;
}

static const struct args_option options[] = {
    BACKUP_KEY_OPTION,
    BACKUP_S3_OPTION,
};

const struct cli_command commands_backup_list = {
    .noun = "backup",
    .verb = "list",
    .operands = "DIR",
    .summary = "the backups of a directory, the oldest first",
    .details = "ROWS are those of the keyspace; SIZE is that of the backup's own files.",
    .examples = "  lightcone backup list /srv/backups\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
