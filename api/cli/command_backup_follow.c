// SPDX-License-Identifier: Apache-2.0
// The store is the only state. Every attempt finds its starting point there, so a retry and a
// restart after a crash take the same path.
#include "api/cli/backup/backup_call.h"
#include "api/cli/backup/backup_create.h"
#include "api/cli/backup/backup_follow.h"
#include "api/cli/backup/backup_origin.h"
#include "api/cli/base/interrupt.h"
#include "api/cli/base/text.h"
#include "api/cli/commands.h"
#include "api/cli/session/retain.h"
#include "dataplane/base/cluster_version.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

enum { PAUSE_S_MAX = 10 };

struct following {
    struct backup_follow follow;
    struct session session;
    struct backup_store *store;  // apart from a shelf's, because each holds only one lock
    struct backup_log log;
    uint64_t dead_end;  // the log cannot continue from this timestamp, or from below it
    bool started;
    bool stopping;
    struct err err;
};

// Bypasses the client's cache: after a swap the name belongs to another keyspace.
static enum status find_keyspace(struct following *self) {
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    Lightcone__V1__MapGetResponse *map = NULL;
    struct session *session = &self->session;
    uint32_t id = 0;
    const enum status st = lc_admin_map_get(session->client, 0, &request, &map, &self->err);
    if (st != STATUS_OK) { return st; }
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (strcmp(map->keyspaces[i]->name, self->follow.keyspace) == 0) {
            id = map->keyspaces[i]->id;
        }
    }
    lightcone__v1__map_get_response__free_unpacked(map, NULL);
    if (id == 0) {
        return err_set(&self->err, STATUS_NOT_FOUND, "keyspace %s does not exist",
                       self->follow.keyspace);
    }
    if (id != session->keyspace && self->log.pin != 0) {
        (void)!retain_release(session, self->log.pin, &self->err);  // or it expires
    }
    session->keyspace = id;
    return STATUS_OK;
}

// Returns the backup that the end of the log depends on, or a later one that this command has
// begun. NULL: a new one is needed.
static const struct backup_manifest *find_base(const struct following *self,
                                               const struct backup_shelf *shelf,
                                               const struct backup_manifest *subject) {
    const struct backup_log *log = &self->log;
    for (size_t i = shelf->count; i > 0; i--) {
        const struct backup_manifest *it = &shelf->items[i - 1];
        const bool is_own = it->pin == backup_pin_alias(log->pin, it->timestamp);
        if (!backup_shares_log(it, subject) ||
            !(it->timestamp <= log->end ? it->finished : is_own)) {
            continue;
        }
        const uint64_t reach = backup_log_reach(log, it->timestamp);
        const bool usable =
            reach >= log->end && reach > self->dead_end && backup_chain_length(shelf, it) > 0;
        return usable ? it : NULL;
    }
    return NULL;
}

static enum status take_backup(struct following *self, const struct backup_shelf *shelf,
                               bool resume) {
    struct cli *cli = self->follow.cli;
    const struct backup_create order = {.session = &self->session,
                                        .shelf = shelf,
                                        .resume = resume,
                                        .compress = args_flag(&cli->args, "compress"),
                                        .rate = args_number(&cli->args, "rate"),
                                        .object_size = BACKUP_OBJECT_SIZE,
                                        .pin = self->log.pin,
                                        .timestamp = self->follow.base};
    struct backup_manifest backup = {0};
    const enum status st = backup_create(cli, &order, &backup, &self->err);
    if (st == STATUS_OK) {
        cli_warn(cli, "backup %s: %" PRIu64 " rows", backup.id, backup.state.rows);
    }
    backup_manifest_deinit(&backup);
    return st;
}

static enum status prepare(struct following *self, const struct backup_shelf *shelf) {
    struct backup_follow *follow = &self->follow;
    struct backup_manifest subject = {.store = self->store, .keyspace_id = self->session.keyspace};
    uint64_t present = 0;
    backup_log_deinit(&self->log);
    enum status st = backup_origin_ask(&self->session, subject.cluster_id, &self->err);
    if (st == STATUS_OK) { st = backup_log_open(&self->log, &subject, &self->err); }
    if (st == STATUS_OK) { st = backup_log_claim(&self->log, &self->err); }
    if (st != STATUS_OK) { return st; }
    // Without locks, a second writer shows by moving the pin and extending the log.
    if (self->dead_end != 0 && self->dead_end == follow->saved && self->log.end > follow->saved) {
        self->stopping = true;
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "another `backup follow` is writing %s", self->log.folder);
    }
    self->started = true;
    const struct backup_manifest *base = find_base(self, shelf, &subject);
    // Only a new pin waits until no in-place restore is in progress.
    if (base == NULL) { st = retain_release(&self->session, self->log.pin, &self->err); }
    if (base == NULL && st == STATUS_OK) {
        st = backup_follow_pin(follow, 0, &present, &self->err);
    }
    if (st != STATUS_OK) { return st; }
    follow->base = base != NULL ? base->timestamp : present;
    follow->saved = backup_log_reach(&self->log, follow->base);
    st = backup_follow_pin(follow, follow->saved, &present, &self->err);
    if (st != STATUS_OK || (base != NULL && base->finished)) { return st; }
    return take_backup(self, shelf, base != NULL);
}

static enum status attempt(struct following *self) {
    struct cli *cli = self->follow.cli;
    struct backup_shelf shelf;
    char time[TEXT_SIZE];
    enum status st = backup_create_open(cli, &shelf, &self->err);
    if (st == STATUS_OK) { st = find_keyspace(self); }
    if (st == STATUS_OK) { st = prepare(self, &shelf); }
    backup_shelf_deinit(&shelf);
    if (st != STATUS_OK) { return st; }
    interrupt_catch();
    cli_warn(cli, "saving the changes after %s", text_format_timestamp(self->follow.saved, time));
    st = backup_follow_run(&self->follow, &self->err);
    interrupt_release();
    self->stopping = interrupt_came();
    return st;
}

// Credentials are read once, so only a restart can fix them.
static bool is_fatal(const struct following *self, enum status st) {
    return self->stopping || st == STATUS_UNAUTHENTICATED || st == STATUS_PERMISSION_DENIED ||
           (!self->started && st != STATUS_UNAVAILABLE && st != STATUS_DEADLINE_EXCEEDED);
}

static enum cli_exit follow(struct following *self) {
    struct cli *cli = self->follow.cli;
    char time[TEXT_SIZE];
    if (!backup_has_version(&self->session, CLUSTER_VERSION_CHANGE_TYPES)) {
        (void)err_set(&self->err, STATUS_FAILED_PRECONDITION, "this requires cluster version %d",
                      CLUSTER_VERSION_CHANGE_TYPES);
        return cli_fail_err(cli, &self->err, "lightcone cluster upgrade");
    }
    for (unsigned pause_s = 1;; pause_s += pause_s < PAUSE_S_MAX) {
        const uint64_t saved = self->follow.saved;
        const enum status st = attempt(self);
        if (st == STATUS_OK) { break; }
        if (is_fatal(self, st)) { return cli_fail_err(cli, &self->err, NULL); }
        if (st == STATUS_SNAPSHOT_TOO_OLD) { self->dead_end = self->follow.saved; }
        if (self->follow.saved != saved) { pause_s = 1; }
        err_wrap(&self->err, "%s",
                 st == STATUS_SNAPSHOT_TOO_OLD ? "starting a new chain" : "retrying");
        (void)cli_fail_err(cli, &self->err, NULL);  // unlike a warning, also with --quiet and JSON
        (void)sleep(pause_s);
    }
    cli_warn(cli, "saved up to %s. To stop permanently: lightcone pin release %s %016" PRIx64,
             text_format_timestamp(self->follow.saved, time), self->follow.keyspace, self->log.pin);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const struct args *args = &cli->args;
    struct following self = {0};
    if (!args_has(args, "to")) { return cli_usage(cli, "specify a destination with --to DIR"); }
    self.follow = (struct backup_follow){cli, &self.session, args_operand(args, 0), &self.log,
                                         .interval_ns = args_number(args, "interval") * 1000};
    const struct session_options options = {
        .keyspace = self.follow.keyspace, .patient = true, .needs_full_name = true};
    if (backup_store_open(args, args_text(args, "to"), true, &self.store, &self.err) != STATUS_OK) {
        return cli_fail_err(cli, &self.err, NULL);
    }
    enum cli_exit exit = session_open(cli, &options, &self.session);
    if (exit == CLI_OK) {
        exit = follow(&self);
        session_close(&self.session);
    }
    backup_log_deinit(&self.log);
    self.store->close(self.store);
    return exit;
}

static const struct args_option options[] = {
    BACKUP_TO_OPTION,
    {.name = "interval",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = ARGS_HOUR_US,
     .help = "how often to save changes, from 1s to 1h",
     .fallback = "10s"},
    {.name = "compress",
     .kind = ARGS_FLAG,
     .help = "compress the initial backup; the change log is always compressed"},
    BACKUP_RATE_OPTION,
    BACKUP_KEY_OPTION,
    BACKUP_S3_OPTION,
};

const struct cli_command commands_backup_follow = {
    .noun = "backup",
    .verb = "follow",
    .operands = "KEYSPACE",
    .summary = "log every change for point-in-time recovery",
    .details =
        "Takes an initial backup if necessary, then continuously appends changes to a log that "
        "`backup restore --until` can replay. Retries during outages, and resumes from the end of "
        "the log after a restart. JSON output has one line per saved interval.",
    .examples = "  lightcone backup follow shop --to s3://backups/prod --key-file backup.key\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .runs_until_stopped = true,
};
