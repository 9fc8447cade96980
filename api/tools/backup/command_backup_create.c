// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/live/backup_live.h"

#include <string.h>

static enum cli_exit create_one(struct cli *cli, const struct backup_create *spec) {
    struct backup_manifest backup;
    struct err err = {0};
    enum cli_exit exit = CLI_OK;
    const enum status st = backup_create(cli, spec, &backup, &err);
    if (st != STATUS_OK) {
        const bool waited = spec->session->notice->shown && backup_is_unavailable(st);
        const char *hint = waited ? BACKUP_CREATE_LOST_SHARD : NULL;
        exit = cli_fail_err(cli, &err, backup.id[0] != '\0' ? backup_create_hint(st) : hint);
    } else if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:o}", "backup", backup_manifest_json(&backup)));
    } else {
        backup_create_print(cli, &backup);
    }
    backup_manifest_deinit(&backup);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    const struct args *args = &cli->args;
    const bool all = args_flag(args, "all");
    struct session session;
    struct backup_inventory inventory = {0};
    struct err err = {0};
    const struct backup_create spec = {.session = &session,
                                       .inventory = &inventory,
                                       .since = args_text(args, "since"),
                                       .resume = args_flag(args, "resume"),
                                       .compress = args_flag(args, "compress"),
                                       .rows_only = args_flag(args, "rows-only"),
                                       .rate = args_number(args, "rate"),
                                       .object_size = args_number(args, "object-size")};
    if (all == (args->operand_count > 0)) {
        return cli_usage(cli, "specify either KEYSPACE or --all");
    }
    if (!args_has(args, "to")) { return cli_usage(cli, "specify a destination with --to DIR"); }
    if (all && spec.since != NULL && strcmp(spec.since, "last") != 0) {
        return cli_usage(cli, "with --all, --since must be `last`");
    }
    const char *name = args_operand(args, 0);
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = name, .raw = true, .background = true},
        &session);
    if (exit != CLI_OK) { return exit; }
    const bool all_homes = session.home != NULL && strchr(name, '@') == NULL;
    struct session_notice notice = {cli, .keyspace = name};
    if (!all) { session.notice = &notice; }
    if (all_homes && spec.since != NULL && strcmp(spec.since, "last") != 0) {
        session_close(&session);
        return cli_usage(cli, "for all homes of a keyspace, --since must be `last`");
    }
    if (backup_alert_expect(cli, &session, &err) != STATUS_OK ||
        backup_create_open(cli, &inventory, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else {
        exit = all || all_homes ? backup_cluster_create(cli, &spec, name) : create_one(cli, &spec);
        backup_alert_confirm(cli, &session, &inventory);
    }
    backup_inventory_deinit(&inventory);
    session_close(&session);
    return exit;
}

static const struct args_option options[] = {
    BACKUP_TO_OPTION,
    {.name = "all",
     .kind = ARGS_FLAG,
     .help = "back up every keyspace at one timestamp, along with cluster settings, grants and "
             "token hashes"},
    {.name = "since",
     .kind = ARGS_TEXT,
     .placeholder = "last|ID",
     .help = "take an incremental backup of the changes since this backup"},
    {.name = "resume", .kind = ARGS_FLAG, .help = "resume the latest backup if it is unfinished"},
    {.name = "alert-after",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = 366 * ARGS_DAY_US,
     .help = "for scheduled backups: raise the JobStalled alert once the last backup taken with "
             "this option is this old, such as 26h"},
    BACKUP_RATE_OPTION,
    {.name = "object-size",
     .kind = ARGS_NUMBER,
     .placeholder = "SIZE",
     .unit = UNITS_BYTES,
     .bare_unit = UNITS_BYTES,
     .help = "target size of each backup file; --resume continues after the last complete file",
     .fallback = BACKUP_OBJECT_SIZE_TEXT,
     .number_min = 1000,
     .number_max = 4000000000},
    {.name = "compress", .kind = ARGS_FLAG, .help = "compress the rows with zstd"},
    {.name = "rows-only",
     .kind = ARGS_FLAG,
     .help = "omit outbox messages and transaction outcomes"},
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_create = {
    .noun = "backup",
    .verb = "create",
    .operands = "[KEYSPACE]",
    .summary = "back up one keyspace or the whole cluster",
    .details =
        "Takes a consistent snapshot without blocking writes. Each transaction is either fully "
        "included or not included at all. A backup contains the rows with their types and expiry "
        "times, topics, pending outbox messages, dead letters, transaction outcomes, the placement "
        "policy and grants. The name of an active-active keyspace saves all its homes. If some "
        "homes "
        "or, with --all, keyspaces are unavailable, the rest are saved and the exit code is 4.",
    .examples = "  lightcone backup create users --to /srv/backups\n"
                "  lightcone backup create --all --to /srv/backups --since last --resume\n",
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
