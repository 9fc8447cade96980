// SPDX-License-Identifier: Apache-2.0
// Reads each backup as a restore would: through its parents, up to the checksum of all its rows.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

#include <string.h>

static enum cli_exit compare_live(struct cli *cli, const struct backup_manifest *backup) {
    struct session session;
    struct err err = {0};
    const enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = backup->keyspace, .raw = true}, &session);
    if (exit != CLI_OK) { return exit; }
    const enum status st = backup_compare_live(cli, &session, backup, &err);
    session_close(&session);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

// Old clusters made only inexact backups. An earlier exact one rules that cause out.
static bool has_lost_pin(const struct backup_inventory *inventory,
                         const struct backup_manifest *backup) {
    for (size_t i = 0; i < inventory->count && backup->records.inexact; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (it->records.saved && !it->records.inexact && it->timestamp <= backup->timestamp &&
            strcmp(it->cluster_id, backup->cluster_id) == 0) {
            return true;
        }
    }
    return false;
}

struct verdicts {
    json_t *sound;
    const struct backup_manifest *newest;  // of those that fit `origin`
    char origin[BACKUP_CLUSTER_ID_SIZE];
    uint32_t bad;
    struct err first;  // of the bad ones
};

static void verify(struct cli *cli, const struct backup_inventory *inventory,
                   const struct backup_manifest *backup, struct verdicts *out) {
    struct err err = {0};
    enum status st = STATUS_OK;
    if (backup->finished) {
        st = backup_replay_verify_base(cli, inventory, backup, &err);
        if (st == STATUS_OK) { st = backup_replay_verify(inventory, backup, &err); }
    } else if (args_flag(&cli->args, "clean")) {
        st = backup_folder_clean(cli, backup, &err);
    }
    if (st != STATUS_OK && out->bad++ == 0) { out->first = err; }
    if (st == STATUS_OK && backup->finished) {
        (void)json_array_append_new(out->sound, backup_manifest_json(backup));
        if (backup_origin_matches(backup, out->origin)) { out->newest = backup; }
    }
    if (cli->format == CLI_TABLE && backup->finished) {
        (void)fprintf(cli->out, "%s: %s\n", backup->id, st == STATUS_OK ? "ok" : err.message);
    }
    if (backup->finished && has_lost_pin(inventory, backup)) {
        cli_warn(cli, "warning: backup %s is inexact: " BACKUP_RECORDS_INEXACT, backup->id);
    }
}

// With --backup, the members of that one are read here.
static void verify_clusters(struct cli *cli, const struct backup_inventory *inventory,
                            const char *only, struct verdicts *out) {
    json_t *list = json_array();
    struct err err = {0};
    if (backup_cluster_list(inventory, list, &err) != STATUS_OK && out->bad++ == 0) {
        out->first = err;
    }
    for (size_t i = json_array_size(list); i > 0; i--) {
        const json_t *it = json_array_get(list, i - 1);
        const json_t *keyspaces = json_object_get(it, "keyspaces");
        const char *id = backup_json_text(it, "id");
        if (!backup_cluster_is_finished(it) || (only != NULL && strcmp(only, id) != 0)) {
            continue;
        }
        const bool complete = backup_cluster_check(inventory, it, &err) == STATUS_OK;
        if (!complete && out->bad++ == 0) { out->first = err; }
        for (size_t k = 0; complete && only != NULL && k < json_array_size(keyspaces); k++) {
            verify(cli, inventory,
                   backup_cluster_member(inventory, it, json_array_get(keyspaces, k)), out);
        }
        if (cli->format == CLI_TABLE) {
            (void)fprintf(cli->out, "%s: %s\n", id,
                          complete ? "all files are present" : err.message);
        }
        struct buf missing;
        buf_init(&missing, TEXT_BUF_MAX);
        if (backup_missing_text(it, &missing)[0] != '\0') {
            cli_warn(cli, "warning: backup %s is partial%s", id, text_string(&missing));
        }
        buf_deinit(&missing);
    }
    json_decref(list);
}

static void verify_histories(struct cli *cli, const struct backup_inventory *inventory,
                             struct verdicts *out) {
    static const char *const kinds[] = {BACKUP_HISTORY_NAMES, BACKUP_HISTORY_ACCESS};
    const size_t size = strlen(BACKUP_HISTORY_PREFIX);
    for (size_t i = 0; i < json_array_size(inventory->others); i++) {
        const char *folder = json_string_value(json_array_get(inventory->others, i));
        if (strncmp(folder, BACKUP_HISTORY_PREFIX, size) != 0) { continue; }
        for (size_t k = 0; k < sizeof(kinds) / sizeof(kinds[0]); k++) {
            const struct backup_history history = {inventory->store, folder + size, kinds[k]};
            struct err err = {0};
            if (backup_history_verify(&history, &err) == STATUS_OK) { continue; }
            if (out->bad++ == 0) { out->first = err; }
            if (cli->format == CLI_TABLE) { (void)fprintf(cli->out, "%s\n", err.message); }
        }
    }
}

static enum cli_exit verify_all(struct cli *cli, const struct backup_inventory *inventory) {
    const char *only = args_text(&cli->args, "backup");
    const bool found = only != NULL && backup_inventory_find(inventory, only) != NULL;
    struct verdicts verdicts = {.bad = !found ? inventory->unreadable : 0, .first = inventory->why};
    enum cli_exit exit = args_flag(&cli->args, "live")
                             ? backup_origin_required(cli, inventory, NULL, verdicts.origin)
                             : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    verdicts.sound = json_array();
    for (size_t i = 0; i < inventory->count; i++) {
        if (only == NULL || strcmp(only, inventory->items[i].id) == 0) {
            verify(cli, inventory, &inventory->items[i], &verdicts);
        }
    }
    if (!found) { verify_clusters(cli, inventory, only, &verdicts); }
    if (only == NULL) { verify_histories(cli, inventory, &verdicts); }
    if (verdicts.bad > 0) {
        const bool damaged =
            verdicts.first.status == STATUS_CORRUPT || verdicts.first.status == STATUS_NOT_FOUND;
        exit = cli_fail_err(cli, &verdicts.first, damaged ? "take a new full backup" : NULL);
    } else if (verdicts.newest == NULL && verdicts.origin[0] != '\0') {
        (void)backup_origin_ambiguous(&verdicts.first);
        exit = cli_fail_err(cli, &verdicts.first, "lightcone backup list DIR");
    } else if (verdicts.newest == NULL && !args_flag(&cli->args, "clean")) {
        exit = cli_fail_text(cli, STATUS_NOT_FOUND, "no matching finished backup",
                             "lightcone backup list DIR");
    } else if (verdicts.newest != NULL && args_flag(&cli->args, "live")) {
        exit = compare_live(cli, verdicts.newest);
    }
    if (exit == CLI_OK && cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:O}", "sound", verdicts.sound));
    }
    json_decref(verdicts.sound);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct backup_inventory inventory;
    struct err err = {0};
    const enum cli_exit exit = backup_inventory_open(&cli->args, args_operand(&cli->args, 0), false,
                                                     &inventory, &err) == STATUS_OK
                                   ? verify_all(cli, &inventory)
                                   : cli_fail_err(cli, &err, NULL);
    backup_inventory_deinit(&inventory);
    return exit;
}

static const struct args_option options[] = {
    {.name = "backup",
     .kind = ARGS_TEXT,
     .placeholder = "ID",
     .help = "verify only this backup and its parents"},
    {.name = "live",
     .kind = ARGS_FLAG,
     .help = "also compare the newest backup with the cluster; its timestamp must be within the "
             "retention period"},
    {.name = "clean",
     .kind = ARGS_FLAG,
     .help = "remove unfinished backups that no process is writing (in S3, only after a day)"},
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_verify = {
    .noun = "backup",
    .verb = "verify",
    .operands = "DIR",
    .summary = "verify the integrity of backups",
    .details =
        "Reads and checks every byte. Exits with code 1 if a backup cannot be restored or if there "
        "are no backups.",
    .examples = "  lightcone backup verify /srv/backups\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
