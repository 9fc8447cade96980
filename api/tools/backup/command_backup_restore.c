// SPDX-License-Identifier: Apache-2.0
// Chooses the source of a restore: a backup of a directory, or a past moment of a keyspace.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/read_options.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// --- Warns a restore of data in the store that its source lacks.
// The newest backup is not always the most complete: it may be of a keyspace that was deleted and
// created again, or of a survivor that had missed commits.
// Invariants: only prints; a store that cannot be listed gives no warning.

static void warn_of_break(struct cli *cli, const struct backup_manifest *previous,
                          const struct backup_manifest *backup) {
    char time[TEXT_SIZE];
    const uint64_t reach = backup_reach(previous);
    const bool same_keyspace = backup_shares_log(previous, backup);
    if (same_keyspace && (reach == previous->timestamp || reach >= backup->timestamp)) { return; }
    cli_warn(cli, "warning: %s before backup %s; --until %s restores the state before that",
             same_keyspace ? "the log was interrupted, possibly by an unsafe recovery,"
                           : "the keyspace was swapped or recreated",
             backup->id, text_format_timestamp(reach, time));
}

// `backup` is the item of the inventory that the options of `backup restore` have chosen.
static void backup_advise(struct cli *cli, const struct backup_inventory *inventory,
                          const struct backup_manifest *backup, bool until_latest) {
    const struct backup_manifest *previous = NULL;
    const struct backup_manifest *foreign = NULL;
    for (size_t i = 0; i < inventory->count && until_latest; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (!it->finished || strcmp(it->keyspace, backup->keyspace) != 0) { continue; }
        const bool same_cluster = strcmp(it->cluster_id, backup->cluster_id) == 0;
        if (it < backup && same_cluster) { previous = it; }
        if (it > backup && !same_cluster) { foreign = it; }
    }
    if (previous != NULL) { warn_of_break(cli, previous, backup); }
    if (foreign != NULL) {
        cli_warn(cli, "warning: backup %s, from another cluster, is newer", foreign->id);
    }
}

// --- The command

// Returns whether the option names another time in each run.
static bool is_relative(const struct args *args, const char *name) {
    const char *text = args_text(args, name);
    return text != NULL &&
           (text[0] == '-' || strcmp(text, "now") == 0 || strcmp(text, "latest") == 0);
}

// Returns the spec without its source.
static struct backup_restore spec_of(const struct args *args) {
    const char *until = args_text(args, "until");
    return (struct backup_restore){
        .previews = args_flag(args, "plan"),
        .ignore_policy = args_flag(args, "ignore-policy"),
        .trusts_grants = args_flag(args, "grants"),
        .strict = args_flag(args, "strict"),
        .into = args_text(args, "into"),
        .replicas = (uint32_t)args_number(args, "replicas"),
        .rate = args_number(args, "rate"),
        .resume = args_flag(args, "resume"),
        .replace = args_flag(args, "replace") || args->operand_count == 0,
        .abort = args_flag(args, "abort"),
        .swap = args_flag(args, "swap"),
        .force = args_flag(args, "force"),
        .allow_empty = args_flag(args, "allow-empty"),
        .lossy = args_flag(args, "lossy"),
        .all = args_flag(args, "all"),
        .replays = until != NULL,
        .latest = until != NULL && strcmp(until, "latest") == 0,
        .relative = is_relative(args, "at") || is_relative(args, "until"),
        .keep_effects = strcmp(args_text(args, "effects"), "keep") == 0,
        .keeps_unchecked = strcmp(args_text(args, "effects"), "keep-unchecked") == 0};
}

// Returns whether the command means an active-active keyspace, rather than one of its homes.
static bool means_all_homes(const struct args *args, const struct backup_inventory *inventory,
                            const struct backup_manifest *backup) {
    const char *keyspace = args_text(args, "keyspace");
    if (!shard_is_home(backup->keyspace_id)) { return false; }
    if (args_flag(args, "all")) { return true; }
    if (keyspace != NULL) { return strchr(keyspace, '@') == NULL; }
    for (size_t i = 0; i < inventory->count && !args_has(args, "backup"); i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (it->finished && backup_home_is_sibling(it, backup) &&
            it->keyspace_id != backup->keyspace_id) {
            return true;
        }
    }
    return false;
}

static enum cli_exit restore(struct cli *cli, const struct backup_restore *spec,
                             const struct backup_manifest *of, struct store_source *rows,
                             struct store_source *records) {
    struct backup_restore sourced = *spec;
    sourced.base = backup_inventory_find(spec->inventory, of->id);
    sourced.all_homes = means_all_homes(&cli->args, spec->inventory, of);
    sourced.of = of;
    sourced.rows = rows;
    sourced.records = args_flag(&cli->args, "rows-only") ? NULL : records;
    char name[BACKUP_NAME_SIZE];
    if (spec->all) { sourced.into = backup_home_target(of, name); }
    const enum cli_exit exit = backup_restore(cli, &sourced);
    return exit == CLI_OK && spec->replace ? backup_grants_add_to_target(cli, &sourced) : exit;
}

// Continues an unfinished replace without reading its source, which has the grants.
static bool take_over(struct cli *cli, const struct backup_restore *spec, uint64_t at,
                      enum cli_exit *exit) {
    if (!backup_replace_take_over(cli, spec, at, exit)) { return false; }
    if (*exit == CLI_OK && spec->trusts_grants && !spec->abort) {
        cli_warn_always(cli, "warning: this run only finished an earlier one, and added no grants; "
                             "repeat it without --resume, or see `lightcone grant add`");
        *exit = CLI_PARTIAL;
    }
    return true;
}

// With --resume, a relative time means that of the first run.
static enum cli_exit adopt_time(struct cli *cli, const struct backup_restore *spec,
                                const struct backup_manifest *backup, uint64_t *at) {
    if (!spec->resume || !spec->relative) { return CLI_OK; }
    struct backup_restore sourced = *spec;
    sourced.of = backup;
    char name[BACKUP_NAME_SIZE];
    if (spec->all) { sourced.into = backup_home_target(backup, name); }
    return backup_resume_find_time(cli, &sourced, at);
}

static enum cli_exit restore_log(struct cli *cli, const struct backup_restore *spec,
                                 const struct backup_manifest *backup, uint64_t until) {
    struct backup_replay replay;
    struct err err = {0};
    if (!backup->records.saved && !args_flag(&cli->args, "rows-only")) {
        (void)err_set(
            &err, STATUS_FAILED_PRECONDITION,
            "backup %s lacks the outbox messages and transaction outcomes needed to replay the log",
            backup->id);
        return cli_fail_err(cli, &err,
                            "use --rows-only, or choose an earlier backup with --backup");
    }
    enum cli_exit exit = until == BACKUP_LATEST ? adopt_time(cli, spec, backup, &until) : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    const struct backup_fallback moment = {cli, spec->inventory, backup, until};
    exit = backup_fallback_open(&moment, &replay, &err) == STATUS_OK
               ? restore(cli, spec, &replay.state, replay.rows, replay.records)
               : cli_fail_err(cli, &err, "lightcone backup list DIR");
    if (exit == CLI_OK && until == BACKUP_LATEST && replay.state.timestamp == backup->timestamp) {
        cli_warn(cli, "warning: backup %s has no change log, so later commits are not restored",
                 backup->id);
    }
    backup_replay_close(&replay);
    return exit;
}

static enum cli_exit restore_backup(struct cli *cli, const struct backup_restore *spec,
                                    const struct backup_manifest *backup, uint64_t at) {
    const struct backup_inventory *inventory = spec->inventory;
    struct store_source *rows = NULL;
    struct err err = {0};
    backup_advise(cli, inventory, backup, at == BACKUP_LATEST);
    if (spec->replays) { return restore_log(cli, spec, backup, at); }
    if (backup_source_open(inventory, backup, &rows, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "lightcone backup list DIR");
    }
    struct store_source *records = backup_records_open(inventory, backup);
    const enum cli_exit exit =
        restore(cli, spec, backup, rows, backup->records.saved ? records : NULL);
    rows->close(rows);
    records->close(records);
    return exit;
}

struct wanted {
    uint64_t at;  // 0 = the newest
    char origin[BACKUP_CLUSTER_ID_SIZE];
};

// Takes the newest that fits, by the name in its manifest.
static enum status choose_by_name(struct cli *cli, const struct backup_restore *spec,
                                  const struct wanted *wanted, const struct backup_manifest **out,
                                  struct err *err) {
    const struct backup_inventory *inventory = spec->inventory;
    const char *id = args_text(&cli->args, "backup");
    const char *keyspace = args_text(&cli->args, "keyspace");
    char other[BACKUP_NAME_SIZE];
    const struct backup_manifest *any = NULL;  // of whichever cluster
    for (size_t n = 0; n < inventory->count; n++) {
        const struct backup_manifest *it = &inventory->items[n];
        char name[BACKUP_NAME_SIZE];
        (void)backup_home_target(it, name);
        if (!it->finished || (id != NULL && strcmp(it->id, id) != 0) ||
            (keyspace != NULL && strcmp(it->keyspace, keyspace) != 0 &&
             strcmp(name, keyspace) != 0) ||
            (spec->replays && it->cluster_id[0] == '\0') ||  // no log continues it
            (wanted->at != 0 && it->timestamp > wanted->at)) {
            continue;
        }
        if (any != NULL && strcmp(backup_home_target(any, other), name) != 0) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "found backups of both %s and %s: choose one with --keyspace", other,
                           name);
        }
        any = it;
        if (backup_origin_matches(it, wanted->origin)) { *out = it; }
    }
    if (*out == NULL && any != NULL) { return backup_origin_ambiguous(err); }
    return *out != NULL
               ? STATUS_OK
               : err_set(err, STATUS_NOT_FOUND, "no matching finished backup%s",
                         wanted->at != 0 && wanted->at != BACKUP_LATEST ? " at or before that time"
                                                                        : "");
}

// An unreadable manifest is an error if it may be a better choice, unless the log covers it.
static enum status choose(struct cli *cli, const struct backup_restore *spec,
                          const struct wanted *wanted, const struct backup_manifest **out,
                          struct err *err) {
    const struct backup_inventory *inventory = spec->inventory;
    const struct backup_until until = {cli, inventory, wanted->origin, wanted->at};
    *out = NULL;
    enum status st = choose_by_name(cli, spec, wanted, out, err);
    if (spec->replays && (st == STATUS_OK || *out == NULL)) {
        st = backup_until_choose(&until, out, err);
    }
    ASSERT_IF(st == STATUS_OK, *out != NULL);
    if (st == STATUS_OK && !args_has(&cli->args, "backup") &&
        means_all_homes(&cli->args, inventory, *out)) {
        *out = backup_home_best(inventory, *out, spec->replays ? wanted->at : 0);
    }
    const bool is_settled = st == STATUS_OK && (args_has(&cli->args, "backup") ||
                                                (*out)->timestamp > inventory->unreadable_until);
    if (inventory->unreadable == 0 || is_settled) { return st; }
    if (st == STATUS_OK && spec->replays && inventory->why.status == STATUS_CORRUPT &&
        backup_reach(*out) >= min_u64(wanted->at, inventory->unreadable_until)) {
        cli_warn_always(cli, "warning: %s; replaying the log from backup %s",
                        inventory->why.message, (*out)->id);
        return STATUS_OK;
    }
    return err_set(err, inventory->why.status, "%.220s%s", inventory->why.message,
                   inventory->count > 0 ? "; choose another with --backup" : "");
}

// With --until, a keyspace may have had the name without having a backup under it.
static enum cli_exit find_origin(struct cli *cli, const struct backup_restore *spec,
                                 struct wanted *wanted) {
    const struct backup_inventory *inventory = spec->inventory;
    const char *keyspace = args_text(&cli->args, "keyspace");
    if (keyspace == NULL || !spec->replays || args_has(&cli->args, "backup")) {
        return backup_origin_required(cli, inventory, keyspace, wanted->origin);
    }
    const struct backup_until until = {cli, inventory, "", wanted->at};
    return backup_until_clusters(&until, keyspace, wanted->origin) > 1
               ? backup_origin_required(cli, inventory, NULL, wanted->origin)
               : CLI_OK;
}

static enum cli_exit from_inventory(struct cli *cli, const struct backup_restore *spec,
                                    uint64_t at) {
    const struct backup_inventory *inventory = spec->inventory;
    if (args_flag(&cli->args, "all")) {
        return backup_cluster_restore(cli, spec, at, restore_backup);
    }
    struct wanted wanted = {.at = at};
    const struct backup_manifest *backup = NULL;
    struct err err = {0};
    enum cli_exit exit = find_origin(cli, spec, &wanted);
    if (exit == CLI_OK && args_has(&cli->args, "at") && !spec->replays &&
        choose(cli, spec, &wanted, &backup, &err) == STATUS_OK && backup != NULL) {
        exit = adopt_time(cli, spec, backup, &wanted.at);
    }
    if (exit != CLI_OK) { return exit; }
    if (choose(cli, spec, &wanted, &backup, &err) != STATUS_OK || backup == NULL) {
        return cli_fail_err(cli, &err, "lightcone backup list DIR");
    }
    if (!spec->replays) {
        backup_until_advise(&(struct backup_until){cli, inventory, wanted.origin, at}, backup);
    }
    return restore_backup(cli, spec, backup, at);
}

// A log with a gap, or one that cannot be listed, counts too, so that the replay reports it. The
// segment that spans the next backup does not, since it stays when the rest is pruned.
static bool is_followed(const struct backup_inventory *inventory,
                        const struct backup_manifest *backup) {
    const uint64_t next = backup_next_timestamp(inventory, backup);
    struct backup_log log;
    bool found = backup_log_open(&log, backup, &(struct err){0}) != STATUS_OK ||
                 backup_log_next(&log, NULL, backup->timestamp) != NULL;
    for (size_t i = 0; i < log.count && !found; i++) {
        found = log.segments[i].to > backup->timestamp && log.segments[i].to < next;
    }
    backup_log_deinit(&log);
    return found;
}

// Returns whether a log continues the last backup up to `at` of a keyspace that may be meant.
static bool has_log(const struct backup_inventory *inventory, const char *keyspace, uint64_t at) {
    json_t *seen = json_object();
    bool found = false;
    for (size_t i = inventory->count; i > 0 && !found; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        char name[BACKUP_NAME_SIZE];
        char key[BACKUP_CLUSTER_ID_SIZE + BACKUP_NAME_SIZE];
        (void)snprintf(key, sizeof(key), "%s/%s", it->cluster_id, it->keyspace);
        if (!it->finished || it->timestamp > at || json_object_get(seen, key) != NULL ||
            (keyspace != NULL && strcmp(it->keyspace, keyspace) != 0 &&
             strcmp(backup_home_target(it, name), keyspace) != 0)) {
            continue;
        }
        cli_json_bool(seen, key, true);
        found = is_followed(inventory, it);
    }
    // A rename may have given the name to any of the keyspaces.
    const bool is_unknown = keyspace != NULL && json_object_size(seen) == 0;
    json_decref(seen);
    return is_unknown ? has_log(inventory, NULL, at) : found;
}

// Where a log exists, no time means `--until latest`, and --at means --until. Only --backup selects
// a backup without its log.
static enum cli_exit from_log_or_backup(struct cli *cli, struct backup_restore spec, uint64_t at) {
    const uint64_t until = at != 0 ? at : BACKUP_LATEST;
    if (spec.replays || args_has(&cli->args, "backup") ||
        !has_log(spec.inventory, args_text(&cli->args, "keyspace"), until)) {
        return from_inventory(cli, &spec, at);
    }
    spec.replays = true;
    spec.latest = at == 0;
    spec.relative |= spec.latest;
    // The log may have grown since an interrupted run chose its end.
    enum cli_exit exit = CLI_OK;
    if (spec.latest && spec.into != NULL && take_over(cli, &spec, 0, &exit)) { return exit; }
    return from_inventory(cli, &spec, until);
}

static enum cli_exit from_backup(struct cli *cli, struct backup_restore spec, uint64_t at) {
    struct backup_inventory inventory;
    bool is_partial = false;
    spec.inventory = &inventory;
    spec.is_partial = &is_partial;
    struct err err = {0};
    const enum status st =
        backup_inventory_open(&cli->args, args_operand(&cli->args, 0), false, &inventory, &err);
    const bool may_be_keyspace =
        st == STATUS_IO && strchr(args_operand(&cli->args, 0), '/') == NULL;
    const enum cli_exit exit =
        st == STATUS_OK
            ? from_log_or_backup(cli, spec, at)
            : cli_fail_err(cli, &err,
                           may_be_keyspace ? "if that is a keyspace, add --from live" : NULL);
    backup_inventory_deinit(&inventory);
    return exit == CLI_OK && is_partial ? CLI_PARTIAL : exit;
}

static const char *misuse_of(const struct args *args, const struct backup_restore *spec) {
    const bool has_prefix = args_has(args, "prefix");
    if ((has_prefix || spec->previews) &&
        (spec->all || spec->swap || spec->abort || args_has(args, "homes"))) {
        return "--prefix and --plan cannot be used with --all, --swap, --homes or --abort";
    }
    if (spec->previews && spec->resume) { return "--plan cannot be used with --resume"; }
    if (spec->abort && (spec->resume || args_flag(args, "all"))) {
        return "--abort cannot be used with --resume or --all";
    }
    if (args->operand_count == 0 && (args_flag(args, "all") || args_has(args, "at") ||
                                     args_has(args, "backup") || !(spec->resume || spec->abort))) {
        return "specify a source: DIR, or KEYSPACE with --from live";
    }
    if (spec->replays && (args->operand_count == 0 || args_has(args, "at") ||
                          strcmp(args_text(args, "from"), "live") == 0)) {
        return "--until requires DIR and cannot be used with --at or --from live";
    }
    if (spec->all && spec->resume && spec->relative && !spec->latest) {
        return "--all --resume requires the absolute time that the first run printed, not a "
               "relative time";
    }
    if (spec->strict && (spec->all || args_has(args, "homes"))) {
        return "--strict cannot be used with --all or --homes";
    }
    if (spec->allow_empty && !has_prefix && strcmp(args_text(args, "from"), "live") != 0) {
        return "--allow-empty requires --from live or --prefix";
    }
    if (spec->trusts_grants && strcmp(args_text(args, "from"), "live") == 0) {
        return "--grants cannot be used with --from live";
    }
    if (!spec->replace && (spec->swap || spec->force || args_flag(args, "include-locks") ||
                           args_has(args, "effects"))) {
        return "--force, --swap, --include-locks and --effects require --replace";
    }
    return spec->swap && args_has(args, "effects") ? "--swap cannot be used with --effects" : NULL;
}

// An unfinished restore is looked for first, since its source may be gone by now.
static enum cli_exit from_source(struct cli *cli, const struct backup_restore *spec, uint64_t at) {
    const char *source = args_operand(&cli->args, 0);
    const bool live = strcmp(args_text(&cli->args, "from"), "live") == 0;
    const bool any_time = source == NULL || spec->relative;
    enum cli_exit exit = CLI_OK;
    if (live && (args_has(&cli->args, "backup") || args_has(&cli->args, "keyspace"))) {
        return cli_usage(cli, "--from live cannot be used with --backup or --keyspace");
    }
    if (live && at == 0 && !spec->resume && !spec->abort) {
        return cli_usage(cli, "--from live requires --at");
    }
    if (spec->into != NULL && (live || any_time || spec->abort) &&
        take_over(cli, spec, any_time ? 0 : at, &exit)) {
        return exit;
    }
    if (!live && source != NULL) { return from_backup(cli, *spec, at); }
    return backup_restore_live(cli, spec, source != NULL ? source : spec->into, at,
                               spec->resume && (any_time || at == 0));
}

static enum cli_exit run(struct cli *cli) {
    struct backup_restore spec = spec_of(&cli->args);
    if (backup_scope_parse(cli, &spec.range) != CLI_OK) { return CLI_USAGE; }
    const char *misuse = misuse_of(&cli->args, &spec);
    if (misuse != NULL) { return cli_usage(cli, "%s", misuse); }
    uint64_t at = 0;
    const bool all = args_flag(&cli->args, "all");
    if (all && (args_has(&cli->args, "into") || args_has(&cli->args, "keyspace") ||
                strcmp(args_text(&cli->args, "from"), "live") == 0)) {
        return cli_usage(cli, "--all cannot be used with --into, --keyspace or --from live");
    }
    if (!all && args_flag(&cli->args, "tokens")) {
        return cli_usage(cli, "--tokens requires --all");
    }
    if (args_flag(&cli->args, "partial") && !(all && spec.replays)) {
        return cli_usage(cli, "--partial requires --all and --until");
    }
    if (!all && !args_has(&cli->args, "into")) {
        return cli_usage(cli, "specify the target keyspace with --into NAME");
    }
    if (spec.latest) { return from_source(cli, &spec, BACKUP_LATEST); }
    const char *time = spec.replays ? "until" : "at";
    const enum cli_exit exit = read_options_timestamp(cli, time, &at);
    if (exit != CLI_OK) { return exit; }
    if (at == 0 && args_has(&cli->args, time)) {
        return cli_usage(cli, "--%s: 0 is not a valid restore time", time);
    }
    return from_source(cli, &spec, at);
}

static const struct args_option options[] = {
    {.name = "into",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "the keyspace to create or replace"},
    {.name = "from",
     .kind = ARGS_CHOICE,
     .placeholder = "backup|live",
     .help = "source type: a backup directory, or a past state of a live keyspace within its "
             "retention period",
     .fallback = "backup",
     .choices = "backup|live"},
    {.name = "at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "restore the state at this time, or without a change log the last backup up to it; "
             "accepts the same formats as `kv get --at`"},
    {.name = "until",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP|latest",
     .help =
         "replay the change log from `backup follow` up to exactly this time (default: latest)"},
    {.name = "backup",
     .kind = ARGS_TEXT,
     .placeholder = "ID",
     .help = "backup to restore, without its change log unless you add --until"},
    {.name = "keyspace",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "keyspace or single home to restore, if the directory contains backups of several"},
    {.name = "prefix",
     .kind = ARGS_TEXT,
     .placeholder = "KEY",
     .help = "restore only the rows and outbox messages whose keys have this prefix; with "
             "--replace, other keys keep their values"},
    SESSION_OPTION_LITERAL,
    {.name = "plan", .kind = ARGS_FLAG, .help = "show what would change, and change nothing"},
    {.name = "replace", .kind = ARGS_FLAG, .help = "overwrite the rows of an existing keyspace"},
    {.name = "swap",
     .kind = ARGS_FLAG,
     .help = "with --replace: swap in a new keyspace; use this if the old one has lost a shard"},
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "with --replace: swap keyspaces even if that ends a change feed"},
    {.name = "include-locks",
     .kind = ARGS_FLAG,
     .help = "has no effect; accepted for compatibility"},
    {.name = "effects",
     .kind = ARGS_CHOICE,
     .placeholder = "dead|keep|keep-unchecked",
     .help = "with --replace: dead-letter or keep pending messages of undone commits; "
             "keep-unchecked lets --prefix ignore those outside it that are too old to check",
     .fallback = "dead",
     .choices = "dead|keep|keep-unchecked"},
    {.name = "allow-empty",
     .kind = ARGS_FLAG,
     .help = "with --from live: accept a time before the first known write; with --prefix: accept "
             "a source without such keys"},
    {.name = "abort", .kind = ARGS_FLAG, .help = "roll back an interrupted restore"},
    {.name = "resume", .kind = ARGS_FLAG, .help = "continue an interrupted restore"},
    {.name = "replicas",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "number of replicas per shard of the new keyspace; must be odd",
     .number_min = 1,
     .number_max = 7},
    {.name = "strict",
     .kind = ARGS_FLAG,
     .help = "make the new keyspace strictly serializable; with --replace, also use --swap"},
    {.name = "homes",
     .kind = ARGS_TEXT,
     .placeholder = "LIST",
     .help = "create an active-active keyspace with homes in these regions (default: those of the "
             "replaced keyspace or of the source)"},
    {.name = "stocks",
     .kind = ARGS_LIST,
     .placeholder = "PREFIX",
     .help = "restore counters with this key prefix as stocks, if the source does not record which "
             "are; may be repeated"},
    {.name = "lossy",
     .kind = ARGS_FLAG,
     .help =
         "restore only the newest of an active-active key's concurrent values, instead of failing"},
    {.name = "ignore-policy",
     .kind = ARGS_FLAG,
     .help =
         "ignore the saved placement policy, even if that places data outside the saved regions"},
    {.name = "rows-only",
     .kind = ARGS_FLAG,
     .help = "omit outbox messages and transaction outcomes"},
    {.name = "all",
     .kind = ARGS_FLAG,
     .help = "restore the keyspaces, settings and grants saved by `backup create --all` or `backup "
             "follow --all`"},
    {.name = "partial",
     .kind = ARGS_FLAG,
     .help = "with --all --until: restore a keyspace whose log ends earlier to the end of its log, "
             "and exit with code 4"},
    {.name = "grants",
     .kind = ARGS_FLAG,
     .help = "restore another cluster's newest saved grants even if their keyspace was deleted, or "
             "this cluster has removed grants; also adds them to replaced or skipped keyspaces"},
    {.name = "tokens",
     .kind = ARGS_FLAG,
     .help = "with --all: also restore the newest saved access tokens, even if they were revoked "
             "after that"},
    BACKUP_RATE_OPTION,
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_restore = {
    .noun = "backup",
    .verb = "restore",
    .operands = "[DIR|KEYSPACE]",
    .summary = "restore a keyspace from a backup or a past time",
    .details =
        "The new keyspace gets the source's mode, shards, settings, topics and grants. Restoring "
        "from a backup also restores pending outbox messages and transaction outcomes. Keys keep "
        "their expiry times. Rows are verified before clients can see them. With --replace, the "
        "existing keyspace is unavailable while the changed rows are written. It keeps its topics, "
        "policy, grants, outcomes, watches and locks. If the replacement is interrupted, the "
        "keyspace stays unavailable until you use --resume or --abort. An active-active keyspace "
        "is restored as a new one with the merged rows and the outboxes of all homes; --replace "
        "swaps it in.",
    .examples = "  lightcone backup restore /srv/backups --into users-restored\n"
                "  lightcone backup restore /srv/backups --all\n"
                "  lightcone backup restore users --from live --at -1h --into users --replace\n"
                "  lightcone backup restore /srv/backups --prefix acme/ --into shop --replace\n"
                "  lightcone backup restore --into users --resume\n",
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
