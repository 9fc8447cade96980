// SPDX-License-Identifier: Apache-2.0
// Chooses the source of a restore: a backup of a directory, or a past moment of a keyspace.
#include "api/cli/backup_cluster.h"
#include "api/cli/backup_origin.h"
#include "api/cli/backup_records.h"
#include "api/cli/backup_restore.h"
#include "api/cli/commands.h"
#include "api/cli/read_options.h"
#include "api/cli/retain.h"

#include <string.h>

static enum cli_exit restore(struct cli *cli, const struct backup_manifest *of,
                             struct backup_source *rows, struct backup_source *records) {
    const char *into = args_flag(&cli->args, "all") ? of->keyspace : args_text(&cli->args, "into");
    const struct backup_restore order = {.of = of,
                                         .rows = rows,
                                         .records =
                                             args_flag(&cli->args, "rows-only") ? NULL : records,
                                         .ignore_policy = args_flag(&cli->args, "ignore-policy"),
                                         .into = into,
                                         .replicas = (uint32_t)args_number(&cli->args, "replicas"),
                                         .rate = args_number(&cli->args, "rate"),
                                         .resume = args_flag(&cli->args, "resume"),
                                         .replace = args_flag(&cli->args, "replace")};
    const enum cli_exit exit = backup_restore(cli, &order);
    rows->close(rows);
    if (records != NULL) { records->close(records); }
    return exit;
}

static enum cli_exit restore_backup(struct cli *cli, const struct backup_shelf *shelf,
                                    const struct backup_manifest *backup) {
    struct backup_source *rows = NULL;
    struct err err = {0};
    if (backup_source_open(shelf, backup, &rows, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "lightcone backup list DIR");
    }
    return restore(cli, backup, rows,
                   backup->records.saved ? backup_records_open(shelf, backup) : NULL);
}

struct wanted {
    uint64_t at;  // 0 = the newest
    char origin[BACKUP_CLUSTER_ID_SIZE];
};

// Takes the newest that fits. A manifest that cannot be read may be that one, so it is an error.
static enum status choose(struct cli *cli, const struct backup_shelf *shelf,
                          const struct wanted *wanted, const struct backup_manifest **out,
                          struct err *err) {
    const char *id = args_text(&cli->args, "backup");
    const char *keyspace = args_text(&cli->args, "keyspace");
    const struct backup_manifest *any = NULL;  // of whichever cluster
    if (shelf->unreadable > 0 && (id == NULL || backup_shelf_find(shelf, id) == NULL)) {
        return err_set(err, shelf->why.status, "%.220s%s", shelf->why.message,
                       shelf->count > 0 ? "; name another with --backup" : "");
    }
    for (size_t n = 0; n < shelf->count; n++) {
        const struct backup_manifest *it = &shelf->items[n];
        if (!it->finished || (id != NULL && strcmp(it->id, id) != 0) ||
            (keyspace != NULL && strcmp(it->keyspace, keyspace) != 0) ||
            (wanted->at != 0 && it->timestamp > wanted->at)) {
            continue;
        }
        if (any != NULL && strcmp(any->keyspace, it->keyspace) != 0) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "there are backups of %s and of %s: give --keyspace", any->keyspace,
                           it->keyspace);
        }
        any = it;
        if (backup_origin_fits(it, wanted->origin)) { *out = it; }
    }
    if (*out == NULL && any != NULL) { return backup_origin_ambiguous(err); }
    return *out != NULL ? STATUS_OK
                        : err_set(err, STATUS_NOT_FOUND, "there is no such finished backup");
}

static enum cli_exit from_shelf(struct cli *cli, const struct backup_shelf *shelf, uint64_t at) {
    if (args_flag(&cli->args, "all")) {
        return backup_cluster_restore(cli, shelf, at, restore_backup);
    }
    struct wanted wanted = {.at = at};
    const struct backup_manifest *backup = NULL;
    struct err err = {0};
    const enum cli_exit exit =
        backup_origin_required(cli, shelf, args_text(&cli->args, "keyspace"), wanted.origin);
    if (exit != CLI_OK) { return exit; }
    return choose(cli, shelf, &wanted, &backup, &err) == STATUS_OK && backup != NULL
               ? restore_backup(cli, shelf, backup)
               : cli_fail_err(cli, &err, "lightcone backup list DIR");
}

static enum cli_exit from_backup(struct cli *cli, uint64_t at) {
    struct backup_shelf shelf;
    struct err err = {0};
    const enum status st =
        backup_shelf_open(&cli->args, args_operand(&cli->args, 0), false, &shelf, &err);
    const enum cli_exit exit =
        st == STATUS_OK ? from_shelf(cli, &shelf, at) : cli_fail_err(cli, &err, NULL);
    backup_shelf_deinit(&shelf);
    return exit;
}

// The pin follows from the moment, so that a second run finds that of the first.
static enum cli_exit from_live(struct cli *cli, uint64_t at) {
    struct session session;
    struct backup_manifest moment = {.timestamp = at, .pin = at};
    struct err err = {0};
    if (at == 0) { return cli_usage(cli, "--from live needs --at"); }
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)}, &session);
    if (exit != CLI_OK) { return exit; }
    enum status st = backup_describe(&session, &moment, &err);
    if (st == STATUS_OK) { st = backup_pin(&session, &moment, &err); }
    exit = st == STATUS_OK
               ? restore(cli, &moment, backup_live_open(&session, &moment, SLICE_EMPTY), NULL)
               : cli_fail_err(cli, &err, st == STATUS_SNAPSHOT_TOO_OLD ? "restore a backup" : NULL);
    if (exit == CLI_OK || st != STATUS_OK) {
        (void)!retain_release(&session, moment.pin, &err);  // a pin ends by itself, too
    }
    backup_manifest_deinit(&moment);
    session_close(&session);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    uint64_t at = 0;
    const bool all = args_flag(&cli->args, "all");
    if (all && (args_has(&cli->args, "into") || args_has(&cli->args, "keyspace") ||
                strcmp(args_text(&cli->args, "from"), "live") == 0)) {
        return cli_usage(cli, "--all excludes --into, --keyspace and --from live");
    }
    if (!all && args_flag(&cli->args, "tokens")) { return cli_usage(cli, "--tokens needs --all"); }
    if (!all && !args_has(&cli->args, "into")) {
        return cli_usage(cli, "name the new keyspace: --into NAME");
    }
    const enum cli_exit exit = read_options_timestamp(cli, "at", &at);
    if (exit != CLI_OK) { return exit; }
    if (at == 0 && args_has(&cli->args, "at")) {
        return cli_usage(cli, "--at: 0 is no time to restore");
    }
    if (strcmp(args_text(&cli->args, "from"), "live") != 0) { return from_backup(cli, at); }
    if (args_has(&cli->args, "backup") || args_has(&cli->args, "keyspace")) {
        return cli_usage(cli, "--from live excludes --backup and --keyspace");
    }
    return from_live(cli, at);
}

static const struct args_option options[] = {
    {.name = "into",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "the new keyspace; it has this name once it is whole"},
    {.name = "from",
     .kind = ARGS_CHOICE,
     .placeholder = "backup|live",
     .help = "a directory of backups, or a keyspace as it was within its retention",
     .fallback = "backup",
     .choices = "backup|live"},
    {.name = "at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "that moment, or the last backup up to it; as in kv get"},
    {.name = "backup",
     .kind = ARGS_TEXT,
     .placeholder = "ID",
     .help = "this one; the newest when not given"},
    {.name = "keyspace",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "whose backup, where the directory has several"},
    {.name = "replace",
     .kind = ARGS_FLAG,
     .help = "delete the keyspace that has the name, when the new one is whole"},
    {.name = "resume",
     .kind = ARGS_FLAG,
     .help = "go on with a restore of the same timestamp that broke off"},
    {.name = "replicas",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "as in keyspace create",
     .number_min = 1,
     .number_max = 7},
    {.name = "ignore-policy",
     .kind = ARGS_FLAG,
     .help = "place the rows as in a new keyspace, even outside the saved regions"},
    {.name = "rows-only",
     .kind = ARGS_FLAG,
     .help = "omit outbox messages and transaction outcomes"},
    {.name = "all",
     .kind = ARGS_FLAG,
     .help = "restore the keyspaces, settings and grants of `backup create --all`"},
    {.name = "tokens",
     .kind = ARGS_FLAG,
     .help = "with --all: also the tokens, including those revoked since the backup"},
    BACKUP_RATE_OPTION,
    BACKUP_KEY_OPTION,
    BACKUP_S3_OPTION,
};

const struct cli_command commands_backup_restore = {
    .noun = "backup",
    .verb = "restore",
    .operands = "DIR|KEYSPACE",
    .summary = "make a keyspace from a backup or a past moment",
    .details = "The new keyspace has the shards, settings, topics and grants of the old one. From\n"
               "a backup it also gets the pending messages and transaction outcomes.\n"
               "Keys keep their ends: those that have ended since do not come back.\n"
               "Its rows have new versions, so a condition on an old version fails. It is read\n"
               "back and compared before it gets its name.",
    .examples = "  lightcone backup restore /srv/backups --into users-restored\n"
                "  lightcone backup restore /srv/backups --all --tokens\n"
                "  lightcone backup restore users --from live --at -1h --into users --replace\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
