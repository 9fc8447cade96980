// SPDX-License-Identifier: Apache-2.0
// An incremental backup is the difference between the keyspace now and the rows of its parent,
// which are read beside it. So the cluster keeps nothing between two backups.
#include "api/cli/backup_folder.h"
#include "api/cli/backup_live.h"
#include "api/cli/backup_origin.h"
#include "api/cli/commands.h"
#include "api/cli/progress.h"
#include "api/cli/retain.h"
#include "api/cli/text.h"
#include "dataplane/base/mutant.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

struct creating {
    struct cli *cli;
    struct session session;
    struct backup_shelf shelf;
    struct backup_manifest fresh;
    struct backup_manifest *backup;  // that one, or one of the shelf
    struct backup_writer *writer;
    struct backup_source *parent;  // NULL for a full backup
    struct backup_row old;         // at which the parent stands
    struct err err;
};

// --- The beginning

static struct backup_manifest *latest(struct creating *self, bool finished) {
    for (size_t i = self->shelf.count; i > 0; i--) {
        struct backup_manifest *it = &self->shelf.items[i - 1];
        if (strcmp(it->keyspace, args_operand(&self->cli->args, 0)) == 0 &&
            !backup_is_foreign(it, self->fresh.cluster_id) && (it->finished || !finished)) {
            return it->finished == finished ? it : NULL;
        }
    }
    return NULL;
}

static enum status choose_parent(struct creating *self) {
    const char *since = args_text(&self->cli->args, "since");
    if (since == NULL) { return STATUS_OK; }
    const bool last = strcmp(since, "last") == 0;
    const struct backup_manifest *parent =
        last ? latest(self, true) : backup_shelf_find(&self->shelf, since);
    if (parent == NULL && !last) {
        return err_set(&self->err, STATUS_NOT_FOUND, "--since: the directory has no backup %.100s",
                       since);
    }
    if (parent != NULL && backup_is_foreign(parent, self->fresh.cluster_id)) {
        cli_warn(self->cli, "this is a full backup: %s is from another cluster", parent->id);
        return STATUS_OK;
    }
    const uint32_t length = parent != NULL ? backup_chain_length(&self->shelf, parent) : 0;
    if (length == 0 || length >= BACKUP_CHAIN_MAX) {
        cli_warn(self->cli, "this is a full backup: %s",
                 parent == NULL ? "there is none before it"
                 : length == 0  ? "the one before it lacks a parent"
                                : "the chain before it is full");
        return STATUS_OK;
    }
    memcpy(self->fresh.parent, parent->id, sizeof(parent->id));
    return STATUS_OK;
}

static void give_name(struct backup_manifest *backup) {
    const uint64_t us = hlc_wall_us((struct hlc_ts){backup->timestamp});
    const time_t seconds = (time_t)(us / 1000000);
    char time_text[20];
    struct tm parts;
    (void)strftime(time_text, sizeof(time_text), "%Y%m%d-%H%M%S", gmtime_r(&seconds, &parts));
    (void)snprintf(backup->id, sizeof(backup->id), "%s-%s-%04x", backup->keyspace, time_text,
                   (unsigned)(backup->pin >> 48));
    memcpy(backup->folder, backup->id, sizeof(backup->id));
}

static enum status begin_anew(struct creating *self) {
    struct backup_manifest *backup = self->backup = &self->fresh;
    enum status st = choose_parent(self);
    if (st == STATUS_OK) { st = backup_describe(&self->session, backup, &self->err); }
    if (st == STATUS_OK) { st = backup_pin(&self->session, backup, &self->err); }
    if (st != STATUS_OK) { return st; }
    give_name(backup);
    backup->store = self->shelf.store;
    backup->compressed = args_flag(&self->cli->args, "compress");
    backup->salted =
        backup->compressed || backup->store->key.size > 0 || backup->store->lock == NULL;
    st = backup_folder_lock(backup, &self->err);
    return st == STATUS_OK ? backup_manifest_write(backup, &self->err) : st;
}

// Leaves self->backup NULL when the unfinished one cannot go on.
static enum status resume(struct creating *self) {
    struct backup_manifest *backup = latest(self, false);
    if (backup == NULL || backup->keyspace_id != self->session.keyspace) { return STATUS_OK; }
    enum status st = backup_folder_lock(backup, &self->err);
    if (st == STATUS_OK) { st = backup_pin(&self->session, backup, &self->err); }
    if (st == STATUS_OK) { self->backup = backup; }
    if (st != STATUS_SNAPSHOT_TOO_OLD) { return st; }
    cli_warn(self->cli, "backup %s begins anew: the cluster no longer has its timestamp",
             backup->id);
    st = retain_release(&self->session, backup->pin, &self->err);
    if (st == STATUS_OK) { st = backup_folder_remove(backup, &self->err); }
    return st;
}

// Call it once `progress` names the parent; command_backup_prune.c explains why. A backup that
// has objects passed this check before it wrote them.
static enum status confirm_parent(struct creating *self) {
    struct backup_manifest *backup = self->backup;
    if (backup->parent[0] == '\0' || backup->object_count > 0) { return STATUS_OK; }
    const struct backup_manifest *parent = backup_shelf_find(&self->shelf, backup->parent);
    bool stays = false;
    const enum status st =
        parent != NULL ? backup_folder_stays(parent, &stays, &self->err) : STATUS_OK;
    if (st != STATUS_OK || stays || MUTANT(BUILDS_ON_PRUNED)) { return st; }
    cli_warn(self->cli, "this is a full backup: %s is being removed", backup->parent);
    backup->parent[0] = '\0';
    return backup_manifest_write(backup, &self->err);
}

static enum status open_shelf(struct creating *self) {
    const struct args *args = &self->cli->args;
    struct backup_shelf *shelf = &self->shelf;
    const enum status st = backup_shelf_open(args, args_text(args, "to"), true, shelf, &self->err);
    if (st != STATUS_OK) { return st; }
    if (args_number(args, "object-size") > shelf->store->object_size_max) {
        return err_set(&self->err, STATUS_INVALID_ARGUMENT,
                       "--object-size: this destination allows at most %" PRIu64,
                       shelf->store->object_size_max);
    }
    // A forgotten --key-file must not put plain rows among encrypted backups.
    if (shelf->why.status == STATUS_FAILED_PRECONDITION) {
        return err_set(&self->err, shelf->why.status,
                       "%.190s; all backups in a directory must use the same key",
                       shelf->why.message);
    }
    if (shelf->unreadable > 0) { cli_warn(self->cli, "%s", shelf->why.message); }
    return STATUS_OK;
}

static enum status begin(struct creating *self) {
    enum status st = open_shelf(self);
    if (st == STATUS_OK) {
        st = backup_origin_ask(&self->session, self->fresh.cluster_id, &self->err);
    }
    if (st == STATUS_OK && args_flag(&self->cli->args, "resume")) { st = resume(self); }
    if (st == STATUS_OK && self->backup == NULL) { st = begin_anew(self); }
    return st == STATUS_OK ? confirm_parent(self) : st;
}

// --- The rows

static enum status step_parent(struct creating *self) {
    return self->parent->next(self->parent, &self->old, &self->err);
}

static enum status open_parent(struct creating *self) {
    if (self->backup->parent[0] == '\0') { return STATUS_OK; }
    const struct backup_manifest *parent = backup_shelf_find(&self->shelf, self->backup->parent);
    if (parent == NULL) {
        return err_set(&self->err, STATUS_NOT_FOUND, "its parent %s is missing",
                       self->backup->parent);
    }
    enum status st = backup_source_open(&self->shelf, parent, &self->parent, &self->err);
    for (bool done = st != STATUS_OK; !done;) {
        st = step_parent(self);
        done = st != STATUS_OK || self->old.key.size == 0 ||
               slice_compare(self->old.key, bytes_slice(self->backup->last_key)) > 0;
    }
    return st;
}

// Writes that the parent's keys below `key` are gone; all that are left for an empty key.
static enum status write_gone(struct creating *self, struct slice key) {
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->old.key.size > 0 &&
           (key.size == 0 || slice_compare(self->old.key, key) < 0)) {
        const struct backup_row gone = {.key = self->old.key, .gone = true};
        if (!MUTANT(GONE_LEFT_OUT)) { st = backup_writer_add(self->writer, &gone, &self->err); }
        if (st == STATUS_OK) { st = step_parent(self); }
    }
    return st;
}

static enum status write_row(struct creating *self, const struct backup_row *row) {
    backup_row_digest(&self->backup->state, row);
    self->backup->ending_rows += row->expires_at != 0;
    if (!slice_equal(self->old.key, row->key)) {
        return backup_writer_add(self->writer, row, &self->err);
    }
    const bool same = backup_rows_equal(&self->old, row);
    const enum status st = same ? STATUS_OK : backup_writer_add(self->writer, row, &self->err);
    return st == STATUS_OK ? step_parent(self) : st;
}

static enum status copy(struct creating *self) {
    struct backup_source *live =
        backup_live_open(&self->session, self->backup, bytes_slice(self->backup->last_key));
    struct backup_pace pace = {.rate = args_number(&self->cli->args, "rate")};
    struct progress progress;
    progress_init(&progress, self->cli, "rows");
    enum status st = open_parent(self);
    while (st == STATUS_OK) {
        struct backup_row row;
        st = live->next(live, &row, &self->err);
        if (st == STATUS_OK) { st = write_gone(self, row.key); }
        if (st != STATUS_OK || row.key.size == 0) { break; }
        st = write_row(self, &row);
        backup_pace(&pace, &row);
        progress_show(&progress, self->backup->state.rows, 0);
    }
    progress_end(&progress);
    live->close(live);
    if (self->parent != NULL) { self->parent->close(self->parent); }
    return st == STATUS_OK ? backup_writer_finish(self->writer, &self->err) : st;
}

// --- The command

static void report(struct cli *cli, const struct backup_manifest *backup) {
    char texts[2][TEXT_SIZE];
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:o}", "backup", backup_manifest_json(backup)));
        return;
    }
    (void)fprintf(cli->out, "backup %s: %" PRIu64 " rows at %s, %s written%s%s\n", backup->id,
                  backup->state.rows, text_format_timestamp(backup->timestamp, texts[0]),
                  text_format_size(backup_manifest_size(backup), texts[1]),
                  backup->parent[0] != '\0' ? " on top of " : "", backup->parent);
}

static void release(const struct creating *self, const struct backup_manifest *backup) {
    struct err why;
    if (retain_release(&self->session, backup->pin, &why) != STATUS_OK) {
        cli_warn(self->cli, "its pin stays for a day (`pin list`): %s", why.message);
    }
}

static enum cli_exit create(struct creating *self) {
    enum status st = begin(self);
    struct backup_manifest *backup = self->backup;
    if (st != STATUS_OK || backup == NULL) {
        if (self->fresh.timestamp != 0) { release(self, &self->fresh); }
        return cli_fail_err(self->cli, &self->err, NULL);
    }
    self->writer = backup_writer_create(backup, args_number(&self->cli->args, "object-size"));
    st = copy(self);
    backup_writer_destroy(self->writer);
    if (st != STATUS_OK) {
        return cli_fail_err(self->cli, &self->err,
                            st == STATUS_CORRUPT
                                ? "take a full backup: leave --since and --resume out"
                                : "run it again with --resume");
    }
    release(self, backup);
    report(self->cli, backup);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct creating self = {.cli = cli};
    if (!args_has(&cli->args, "to")) { return cli_usage(cli, "give the directory: --to DIR"); }
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)}, &self.session);
    if (exit != CLI_OK) { return exit; }
    exit = create(&self);
    backup_manifest_deinit(&self.fresh);
    backup_shelf_deinit(&self.shelf);
    session_close(&self.session);
    return exit;
}

static const struct args_option options[] = {
    {.name = "to",
     .kind = ARGS_TEXT,
     .placeholder = "DIR",
     .help = "a directory, which is created if missing, or s3://BUCKET/PREFIX"},
    {.name = "since",
     .kind = ARGS_TEXT,
     .placeholder = "last|ID",
     .help = "write only what differs from that backup"},
    {.name = "resume",
     .kind = ARGS_FLAG,
     .help = "go on with the latest backup if it is unfinished"},
    BACKUP_RATE_OPTION,
    {.name = "object-size",
     .kind = ARGS_NUMBER,
     .placeholder = "BYTES",
     .help = "of each file; --resume goes on behind the last whole one",
     .fallback = "64M",
     .number_min = 1000,
     .number_max = 4000000000},
    {.name = "compress", .kind = ARGS_FLAG, .help = "compress the rows with zstd"},
    BACKUP_KEY_OPTION,
    BACKUP_S3_OPTION,
};

const struct cli_command commands_backup_create = {
    .noun = "backup",
    .verb = "create",
    .operands = "KEYSPACE",
    .summary = "save a keyspace as it is at one timestamp",
    .details =
        "Writes go on meanwhile; each transaction is in the backup whole or not at all. Counters,\n"
        "sets and registers keep their types, and keys their ends. Effects of the outbox and\n"
        "topics are left out.",
    .examples = "  lightcone backup create users --to /srv/backups\n"
                "  lightcone backup create users --to /srv/backups --since last --resume\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
