// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/follow/backup_followers.h"
#include "api/tools/backup/prune/backup_prune.h"

static enum cli_exit run(struct cli *cli) {
    const struct args *args = &cli->args;
    const char *name = args_operand(args, 0);
    struct store *store = NULL;
    struct session session;
    struct err err = {0};
    if (args_flag(args, "all") == (name != NULL)) {
        return cli_usage(cli, "specify either KEYSPACE or --all");
    }
    if (!args_has(args, "to")) { return cli_usage(cli, "specify a destination with --to DIR"); }
    if (backup_prune_check_age(cli, "keep") != CLI_OK) { return CLI_USAGE; }
    if (store_open(args, args_text(args, "to"), true, &store, &err) != STATUS_OK) {
        err_wrap(&err, "cannot use the destination %.80s", args_text(args, "to"));
        return cli_fail_err(cli, &err, NULL);
    }
    cli_raise_file_limit();
    const struct session_options options = {.raw = true,
                                            .background = true,
                                            .keyspace = name,
                                            .patient = true,
                                            .needs_full_name = true};
    enum cli_exit exit = session_open(cli, &options, &session);
    if (exit == CLI_OK) { exit = backup_followers_run(cli, session.client, store, name); }
    store->close(store);
    return exit;
}

static const struct args_option options[] = {
    BACKUP_TO_OPTION,
    {.name = "all",
     .kind = ARGS_FLAG,
     .help = "follow every keyspace and home, including new ones, along with cluster settings, "
             "grants and token hashes"},
    {.name = "keep",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = ARGS_HOUR_US * 24 * 36500,
     .help = "keep this much history restorable, such as 30d: take and verify a full backup every "
             "quarter of it, and prune the older ones that a follower took"},
    {.name = "interval",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = ARGS_HOUR_US,
     .help = "how often to save changes, from 1s to 1h",
     .fallback = "10s"},
    {.name = "check-interval",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = ARGS_HOUR_US,
     .help = "how often to check the base backup and read back the log, from 1s to 1h",
     .fallback = "1h"},
    {.name = "compress",
     .kind = ARGS_FLAG,
     .help = "compress the base backups; the change log is always compressed"},
    BACKUP_RATE_OPTION,
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_follow = {
    .noun = "backup",
    .verb = "follow",
    .operands = "[KEYSPACE]",
    .summary = "log every change for point-in-time recovery",
    .details =
        "Takes an initial backup if necessary, then continuously appends changes to a log that "
        "`backup restore --until` can replay. Retries during outages, and resumes from the end of "
        "the log after a restart. Takes a new backup if the base has expired or the log is "
        "damaged. With KEYSPACE, it follows whichever keyspace has that name, and exits if none "
        "does. A second process with --all waits to take over. JSON output has one line per "
        "keyspace and saved interval.",
    .examples = "  lightcone backup follow --all --to /srv/backups --keep 30d\n"
                "  lightcone backup follow shop --to s3://backups/prod --key-file backup.key\n",
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .runs_until_stopped = true,
};
