// SPDX-License-Identifier: Apache-2.0
// Shows the backups that the alert monitors, and ends that.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"

#include <stdlib.h>
#include <string.h>

enum { POLL_MS = 1000 };

struct visit {
    struct cli *cli;
    bool stops;
    uint64_t id;    // of the only backup to stop; 0 = all
    json_t *rows;   // items of backup_alert_list, with their "keyspace"
    size_t failed;  // keyspaces, and backups that are running
    json_t *pins;   // by keyspace and id: the first "pinned_until" seen, or 0 once it has changed
    bool is_undecided;  // a follower has neither renewed its pin, nor missed the time for that
};

static json_t *add_row(struct visit *self, const char *keyspace, json_t *item) {
    cli_json_string(item, "keyspace", keyspace);
    (void)json_array_append_new(self->rows, item);
    return item;
}

// A running follower needs its pin, or the shards drop the journal that it has yet to read. It
// differs from one that was killed only in that it renews the pin.
static bool may_be_running(struct visit *self, const char *name, const json_t *item) {
    const uint64_t until = backup_json_number(item, "pinned_until");
    if (until == 0) { return false; }
    const char *words = arena_format("%s %s", name, backup_json_text(item, "id"));
    if (json_object_get(self->pins, words) == NULL) {
        cli_warn(self->cli,
                 "waiting up to a minute plus two intervals to see whether a follower of %s is "
                 "running; if it has ended, skip the wait with `lightcone backup stop %s`",
                 name, words);
        cli_json_timestamp(self->pins, words, until);
    }
    const uint64_t first = backup_json_number(self->pins, words);
    if (first != until && first != 0) {
        cli_warn_always(self->cli,
                        "warning: skipping a running backup of %s; stop its job or process first",
                        name);
        cli_json_u64(self->pins, words, 0);
    }
    self->is_undecided |= first == until;
    self->failed += first != until;
    return true;
}

struct listing {
    struct session session;
    const char *name;
    json_t *backups;  // NULL after a failure
    struct err err;
};

static void list_backups(void *listings, size_t index) {
    struct listing *it = (struct listing *)listings + index;
    it->backups = backup_alert_list(&it->session, &it->err);
}

static enum status visit_keyspace(struct visit *self, const struct listing *listing,
                                  struct err *err) {
    const json_t *list = listing->backups;
    const char *name = listing->name;
    *err = listing->err;
    enum status st = err->status;
    for (size_t i = 0; i < json_array_size(list) && st == STATUS_OK; i++) {
        json_t *it = json_array_get(list, i);
        const uint64_t id = strtoull(backup_json_text(it, "id"), NULL, 16);
        if (self->id != 0 && self->id != id) { continue; }
        if (self->stops && self->id == 0 && may_be_running(self, name, it)) { continue; }
        if (self->stops) { st = retain_release(&listing->session, id, err); }
        if (st == STATUS_OK) { add_row(self, name, json_incref(it)); }
    }
    if (!self->stops && json_array_size(list) == 0) {
        add_row(self, name, json_pack("{s:s}", "kind", list != NULL ? "none" : "unknown"));
    }
    return st;
}

// The bare name of an active-active keyspace stands for all its homes.
static bool is_named(const Lightcone__V1__Keyspace *keyspace, const char *name) {
    return name == NULL || strcmp(keyspace->name, name) == 0 ||
           (keyspace->home != NULL && strcmp(keyspace->home->keyspace, name) == 0);
}

static enum status visit_all(struct visit *self, const struct session *session, struct err *err) {
    ARENA_SCOPE;
    self->failed = 0;
    self->is_undecided = false;
    Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, NULL, err, CALL_RETRY);
    if (list == NULL) { return err->status; }
    struct listing *listings = arena_alloc(list->n_keyspaces + 1, sizeof(*listings));
    size_t count = 0;
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        if (!is_named(it, args_operand(&self->cli->args, 0))) { continue; }
        listings[count++] =
            (struct listing){{session->client, .keyspace = it->id}, .name = it->name};
    }
    parallel_for(count, list_backups, listings);
    enum status st = STATUS_OK;
    for (const struct listing *it = listings; it < listings + count; it++) {
        if (st == STATUS_OK) { st = visit_keyspace(self, it, err); }
        json_decref(it->backups);
        if (backup_is_unavailable(st)) {
            cli_warn(self->cli, "warning: keyspace %s is unavailable: %s", it->name, err->message);
            self->failed++;
            st = STATUS_OK;
        }
    }
    return st;
}

static void show(const struct visit *self) {
    struct columns *out = columns_create(self->cli);
    for (size_t i = 0; i < json_array_size(self->rows); i++) {
        json_t *it = json_array_get(self->rows, i);
        (void)json_object_update(columns_row(out)->json, it);
        columns_text(out, "KEYSPACE", NULL, backup_json_text(it, "keyspace"));
        columns_text(out, "BACKUP", NULL, backup_json_text(it, "kind"));
        columns_number(out, "SAVED UNTIL:time|-", NULL, backup_json_number(it, "saved_until"));
        columns_number(out, "DUE:time|-", NULL, backup_json_number(it, "due"));
        columns_text(out, "ID|-", NULL, backup_json_text(it, "id"));
    }
    columns_show(out, self->stops ? "stopped" : "backups", NULL,
                 "~KEYSPACE, BACKUP, SAVED UNTIL, DUE, ID");
}

static enum cli_exit run_with(struct visit self) {
    struct cli *cli = self.cli;
    struct err err = {0};
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    self.rows = json_array();
    self.pins = json_object();
    enum status st = STATUS_OK;
    while ((st = visit_all(&self, cli->session, &err)) == STATUS_OK && self.is_undecided) {
        wait_pause(POLL_MS);
    }
    if (st != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (self.id != 0 && self.failed == 0 && json_array_size(self.rows) == 0) {
        exit = cli_fail_text(cli, STATUS_NOT_FOUND, "the keyspace has no backup with this id",
                             "lightcone backup status");
    } else {
        show(&self);
    }
    json_decref(self.rows);
    json_decref(self.pins);
    return exit == CLI_OK && self.failed > 0 ? CLI_PARTIAL : exit;
}

static enum cli_exit run_status(struct cli *cli) {
    return run_with((struct visit){.cli = cli});
}

static enum cli_exit run_stop(struct cli *cli) {
    const char *text = args_operand(&cli->args, 1);
    if (args_flag(&cli->args, "all") == (cli->args.operand_count > 0)) {
        return cli_usage(cli, "specify either KEYSPACE or --all");
    }
    const size_t size = text != NULL ? strspn(text, "0123456789abcdefABCDEF") : 0;
    const uint64_t id = size > 0 && size <= 16 && text[size] == '\0' ? strtoull(text, NULL, 16) : 0;
    if (text != NULL && id == 0) {
        return cli_usage(cli, "ID: expected an id as shown by `backup status`");
    }
    return run_with((struct visit){cli, .stops = true, .id = id});
}

const struct cli_command commands_backup_status = {
    .noun = "backup",
    .verb = "status",
    .operands = "[KEYSPACE]",
    .summary = "show how recent each keyspace's backups are",
    .details =
        "Lists each `backup follow`, and the runs of `backup create --alert-after`, which the "
        "JobStalled alert monitors. Exits with code 4 if a keyspace is unavailable.",
    .examples = "  lightcone backup status\n",
    .operand_max = 1,
    .run = run_status,
};

static const struct args_option stop_options[] = {
    {.name = "all", .kind = ARGS_FLAG, .help = "stop monitoring the backups of every keyspace"},
};

const struct cli_command commands_backup_stop = {
    .noun = "backup",
    .verb = "stop",
    .operands = "[KEYSPACE [ID]]",
    .summary = "end the alert and release the pin of a stopped backup",
    .details =
        "Stop the `backup follow` process or the scheduled job first, or it registers again. "
        "Without ID, this applies to all backups that `backup status` lists for the keyspace, but "
        "skips a running follower, and then exits with code 4. Recognizing a killed one takes up "
        "to a minute plus two of its intervals. No backup files are removed.",
    .examples = "  lightcone backup stop shop\n",
    .operand_max = 2,
    .options = {stop_options, sizeof(stop_options) / sizeof(stop_options[0])},
    .run = run_stop,
};
