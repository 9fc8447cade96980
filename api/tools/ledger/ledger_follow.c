// SPDX-License-Identifier: Apache-2.0
// The store has the only state. Every attempt starts from its checkpoint, so a retry, a restart
// after a crash and the return from an erasure all take the same path.
#include "api/client/epoch.h"
#include "api/client/watch_early.h"
#include "api/client/watch_lazy.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>

#define STALLED "the watch is stalled: see `cluster status` and `txn list`"

enum {
    WAIT_MS = 100,
    RESOLVED_MS = 1000,
    RESOLVED_ONCE_MS = 200,
    STALL_MS = 60000,      // with a stalled watch, while someone waits for the last seal
    FIRST_SEAL_MS = 1000,  // after resuming, so that frequent restarts cannot prevent all seals
    LAST_ATTEMPTS = 3,     // with --once, or after a signal
};

struct follower {
    const struct ledger_follow *options;
    struct session *session;
    struct ledger_writer writer;
    struct follower_record record;
    struct err gap;            // unless it is OK, the next attempt takes a snapshot for this reason
    struct retry retry;        // a seal is a success
    struct retry stall;        // of the watch
    uint32_t pinned_keyspace;  // as reported to the runner
    bool is_current;           // the ledger is known not to be an old copy
    bool has_sealed;
    // Of one attempt.
    uint64_t resolved;
    uint64_t newest;  // the timestamp of the last change; above `resolved` within a huge one
    uint64_t last;    // the timestamp at which to stop or yield; 0 = none yet
    bool stops;       // `last` was chosen after the request to stop
    bool is_renamed;  // the keyspace has lost its name
};

static void report(const struct follower *self) {
    struct cli *cli = self->options->cli;
    char time[TEXT_SIZE];
    runner_report_position(self->writer.sealed_until);
    cli_note(cli, "%" PRIu64 " record%s, sealed up to %s", self->writer.head.count,
             plural(self->writer.head.count),
             text_format_timestamp(self->writer.sealed_until, time));
    if (cli->format != CLI_JSON) { return; }
    json_t *line = json_pack("{s:s}", "keyspace", self->options->keyspace);
    cli_json_u64(line, "records", self->writer.head.count);
    cli_json_timestamp(line, "sealed_until", self->writer.sealed_until);
    (void)json_dumpf(line, cli->out, JSON_COMPACT);
    (void)fputc('\n', cli->out);
    cli_flush(cli);
    json_decref(line);
}

static bool needs_snapshot(const struct follower *self) {
    return self->writer.head.count == 0 || self->gap.status != STATUS_OK;
}

// A writer that has lost its turn must leave its successor's pin alone.
static enum status check_pin(const struct follower *self, struct err *err) {
    const enum status st = self->writer.store->confirm(self->writer.store, err);
    return st != STATUS_OK ? st
                           : ledger_pin_check(self->options->cli, &self->writer,
                                              needs_snapshot(self), NULL, err);
}

static enum status seal(struct follower *self, struct ledger_source source, struct err *err) {
    struct ledger_writer *writer = &self->writer;
    struct ledger_target now;
    enum status st = ledger_cluster_ask(self->session, self->options->keyspace, &source, &now, err);
    if (st != STATUS_OK) { return st; }
    if (now.gap != NULL) { return err_set(err, STATUS_SNAPSHOT_TOO_OLD, "%s", now.gap); }
    self->is_renamed = now.source.keyspace_id != source.keyspace_id;
    st = check_pin(self, err);
    if (st != STATUS_OK) { return st; }
    const bool moves = needs_snapshot(self);
    st = ledger_pin_set(&self->record, writer, moves ? self->resolved : writer->sealed_until, NULL,
                        err);
    // Changes that have arrived are sealed even if the cluster no longer has them.
    if (st == STATUS_OK || st == STATUS_SNAPSHOT_TOO_OLD) {
        source.epoch = lc_client_epoch(self->session->client);
        st = ledger_writer_seal(writer, source, self->resolved, err);
    }
    if (st != STATUS_OK) { return st; }
    self->gap.status = STATUS_OK;
    self->has_sealed = true;
    retry_succeed(&self->retry);
    if (ledger_last_save(self->session, writer, err) != STATUS_OK) { return err->status; }
    st = ledger_pin_set(&self->record, writer, writer->sealed_until, NULL, err);
    report(self);
    return st;
}

// --- A snapshot

static enum status add_row(void *writer, const struct lc_row *row, struct err *err) {
    json_t *members =
        ledger_cluster_members(&(struct lc_change){.row = *row}, (struct lc_writers){0});
    return ledger_writer_add(writer, (struct ledger_entry){LEDGER_ROW, row->version}, members, err);
}

static enum status start(struct follower *self, struct ledger_source source, struct err *err) {
    struct ledger_writer *writer = &self->writer;
    enum status st = ledger_pin_snapshot(&self->record, writer, &source.started_at, err);
    if (st != STATUS_OK) { return st; }
    self->resolved = source.started_at;
    json_t *members = ledger_source_json(&source);
    cli_json_string(members, "keyspace", self->options->keyspace);
    cli_json_string(members, "reason", writer->head.count > 0 ? self->gap.message : "new ledger");
    st = ledger_writer_add(writer, (struct ledger_entry){LEDGER_START, self->resolved}, members,
                           err);
    if (st == STATUS_OK) {
        st = ledger_cluster_scan(self->session, self->resolved, add_row, writer, err);
    }
    return st == STATUS_OK ? seal(self, source, err) : st;
}

// --- Changes

static bool can_seal(const struct follower *self) {
    return self->resolved > self->writer.sealed_until && self->resolved >= self->newest;
}

static enum status history_gone(enum status st, struct err *err) {
    if (st == STATUS_SNAPSHOT_TOO_OLD) {
        err_wrap(err, "the cluster no longer has the changes after the last seal");
    }
    return st;
}

static enum status choose_last(struct follower *self, struct err *err) {
    struct ledger_store *store = self->writer.store;
    if (self->last != 0) { return STATUS_OK; }
    self->stops = self->options->once || interrupt_came();
    if (!self->stops && !self->is_renamed && !store->is_wanted(store)) { return STATUS_OK; }
    const enum status st = check_pin(self, err);
    if (st != STATUS_OK) { return st; }
    const uint64_t at = self->writer.sealed_until;
    return history_gone(ledger_pin_set(&self->record, &self->writer, at, &self->last, err), err);
}

static enum status add_changes(struct follower *self, struct lc_watch *watch, struct err *err) {
    struct lc_changes changes;
    enum status st = choose_last(self, err);
    if (st == STATUS_OK) { st = history_gone(lc_watch_next(watch, WAIT_MS, &changes, err), err); }
    if (st != STATUS_OK) {
        // The cluster may never deliver these changes again.
        if (can_seal(self)) { (void)!seal(self, self->writer.source, &(struct err){0}); }
        return st;
    }
    for (uint32_t i = 0; i < changes.count && st == STATUS_OK; i++) {
        const struct lc_change *it = &changes.items[i];
        const struct ledger_entry entry = {it->row.found ? LEDGER_PUT : LEDGER_DELETE,
                                           it->row.version};
        if (entry.timestamp <= self->resolved || entry.timestamp < self->newest) {
            return err_set(err, STATUS_CORRUPT, "the cluster sent changes out of order");
        }
        self->newest = entry.timestamp;
        st = ledger_writer_add(&self->writer, entry,
                               ledger_cluster_members(it, lc_watch_writers(watch, i)), err);
    }
    self->resolved = max_u64(self->resolved, changes.resolved);
    return st;
}

static bool should_seal(const struct follower *self, struct lc_watch *watch, bool is_due) {
    const struct follower_interval interval = {self->resolved, self->last, is_due};
    return follower_should_save(watch, interval) && can_seal(self);
}

static enum status fill_interval(struct follower *self, struct lc_watch *watch,
                                 uint64_t interval_ms, struct err *err) {
    const struct wait interval = wait_start(interval_ms, 0);
    const uint64_t stall_ms = max_u64(STALL_MS, self->options->cli->timeout_ms);
    struct wait deadline = wait_start(stall_ms, 0);
    do {
        const uint64_t progress = self->resolved + self->writer.tree->count;
        const enum status st = add_changes(self, watch, err);
        if (st != STATUS_OK) { return st; }
        retry_expect_progress(&self->stall,
                              self->resolved + self->writer.tree->count + lc_watch_idle_at(watch),
                              STALLED);
        if (self->last == 0 || self->resolved + self->writer.tree->count != progress) {
            deadline = wait_start(stall_ms, 0);
        } else if (wait_is_over(&deadline)) {
            return err_set(err, STATUS_DEADLINE_EXCEEDED, STALLED);
        }
    } while (!should_seal(self, watch, wait_is_over(&interval)));
    return seal(self, self->writer.source, err);
}

static enum status follow_changes(struct follower *self, bool resumes, struct err *err) {
    uint64_t interval_ms =
        resumes && !self->options->once ? FIRST_SEAL_MS : self->options->interval_ms;
    const struct lc_watch_options options = {
        .keyspace = self->session->keyspace,
        .after = self->writer.sealed_until,
        .resolved_interval_ms = self->options->once ? RESOLVED_ONCE_MS : RESOLVED_MS};
    struct lc_watch *watch =
        lc_watch_open_with(self->session->client, &options,
                           LC_WATCH_EXPIRATIONS | LC_WATCH_ALLOW_DELETED | LC_WATCH_WRITERS |
                               LC_WATCH_EARLY | LC_WATCH_LAZY);
    uint64_t present = 0;
    enum status st = history_gone(
        ledger_pin_set(&self->record, &self->writer, options.after, &present, err), err);
    self->resolved = self->newest = options.after;
    self->last = 0;
    while (st == STATUS_OK && (self->last == 0 || self->writer.sealed_until < self->last)) {
        st = fill_interval(self, watch, interval_ms, err);
        interval_ms = self->options->interval_ms;
    }
    lc_watch_close(watch);
    retry_succeed(&self->stall);
    return st;
}

// --- Attempts

// Every reset starts an epoch. Without the pin, only an unchanged epoch rules out a reset to files
// that were copied during it.
static enum status check_epoch(const struct follower *self, bool is_unpinned, struct err *err) {
    struct lc_client *client = self->session->client;
    const uint64_t epoch = self->writer.source.epoch;
    const enum status st = lc_client_check_epoch(client, epoch, err);
    if (st == STATUS_WRONG_CLUSTER) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD, "the nodes were reset to older files");
    }
    if (st != STATUS_OK || !is_unpinned || (epoch != 0 && epoch == lc_client_epoch(client))) {
        return st;
    }
    return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                   "the pin is gone, so a reset of the nodes cannot be ruled out");
}

// Without the pin, the cluster cannot reveal an old copy. A bucket at the last follower's URL is
// taken to be the original, but a directory that was restored from a backup often has its old path.
static enum status check_current(struct follower *self, bool is_unpinned, struct err *err) {
    const struct ledger_follow *options = self->options;
    const bool is_original = options->store->is_bucket && options->store->is_claimed;
    enum status st = STATUS_OK;
    if (options->since.count > 0) {
        st = ledger_tree_extends(self->writer.tree, &options->since, err);
        if (st != STATUS_OK) { err_wrap(err, "--since: continuing would fork the ledger"); }
    } else if (self->writer.head.count == 0 && options->must_exist) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "the ledger is not at its destination, and a second one would fork it: "
                     "copy it there, or start a new ledger or job with a new key");
    } else if (is_unpinned && !self->is_current && !is_original && self->writer.head.count > 0) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "the ledger's pin is gone, so this may be an old copy, which would fork: "
                     "pass the last checkpoint that was published with --since FILE");
    }
    if (st == STATUS_OK && !self->is_current) {
        st = ledger_last_check(self->session, &self->writer, err);
    }
    if (st == STATUS_OK) { st = ledger_last_save(self->session, &self->writer, err); }
    self->is_current |= st == STATUS_OK;
    return st;
}

static void report_attempt(struct follower *self) {
    if (self->pinned_keyspace != self->session->keyspace) {
        self->pinned_keyspace = self->session->keyspace;
        runner_report_pin(self->pinned_keyspace, ledger_pin_id(self->options->key));
    }
    if (self->writer.head.count > 0) { runner_report_position(self->writer.sealed_until); }
}

// Nothing is removed before the pin is checked, because `checkpoint` alone may be an old copy.
static enum status attempt(struct follower *self, struct err *err) {
    struct ledger_writer *writer = &self->writer;
    const char *name = self->options->keyspace;
    const bool starts = needs_snapshot(self);
    struct ledger_target now;
    self->stops = self->options->once;
    self->is_renamed = false;
    enum status st = ledger_cluster_ask(self->session, name, &writer->source, &now, err);
    if (st != STATUS_OK) { return st; }
    if (now.source.keyspace_id == 0 && self->retry.failures > 0 && !starts && now.gap == NULL) {
        self->is_renamed = true;  // The failed attempt may have left changes unsealed.
        now.source = writer->source;
    }
    if (now.source.keyspace_id == 0) {
        return err_set(err, STATUS_NOT_FOUND, "keyspace %s was deleted or renamed", name);
    }
    if (now.gap == NULL && now.source.keyspace_id != writer->source.keyspace_id) {
        now.gap = "the ledger has followed another keyspace";
    }
    self->session->keyspace = now.source.keyspace_id;
    bool is_unpinned = false;
    st = ledger_pin_check(self->options->cli, writer, starts || now.gap != NULL, &is_unpinned, err);
    if (st == STATUS_OK && !starts && now.gap != NULL) {
        st = err_set(err, STATUS_SNAPSHOT_TOO_OLD, "%s", now.gap);
    }
    if (st == STATUS_OK && !starts) { st = check_epoch(self, is_unpinned, err); }
    if (st == STATUS_OK) { st = check_current(self, is_unpinned, err); }
    if (st == STATUS_OK) { st = ledger_writer_clean(writer, err); }
    if (st == STATUS_OK) { st = writer->store->claim(writer->store, err); }
    if (st == STATUS_OK) { report_attempt(self); }
    if (st == STATUS_OK && starts) { st = start(self, now.source, err); }
    return st != STATUS_OK || (starts && self->stops) ? st : follow_changes(self, !starts, err);
}

static bool tries_again(struct follower *self, const struct err *err) {
    const struct ledger_follow *options = self->options;
    const bool is_gap = err->status == STATUS_SNAPSHOT_TOO_OLD && options->accepts_gap;
    if (is_gap && self->gap.status == STATUS_OK) {
        self->gap = *err;
        cli_warn_always(options->cli, "recording a gap: %s", err->message);
        return true;
    }
    // A bucket that has worked before is probably waiting for new credentials.
    const bool is_refused =
        err->status == STATUS_IO && options->store->is_bucket && self->has_sealed;
    if (((options->once || interrupt_came()) && self->retry.failures + 1 >= LAST_ATTEMPTS) ||
        !(is_gap || is_refused || retry_is_transient(err->status))) {
        return false;
    }
    retry_pause(&self->retry, err);
    return true;
}

enum status ledger_follow(const struct ledger_follow *options, struct err *err) {
    struct follower self = {.options = options,
                            .session = options->cli->session,
                            .record = {options->cli->session, .id = ledger_pin_id(options->key)},
                            .retry = {.cli = options->cli},
                            .stall = {.cli = options->cli}};
    enum status st = STATUS_OK;
    interrupt_catch();
    do {
        st = ledger_writer_open(&self.writer, options->store, options->key, err);
        if (st == STATUS_OK) { st = attempt(&self, err); }
        // To a writer that has lost its turn, the successor's work looks like damage or a fork.
        if (st != STATUS_OK && self.writer.tree != NULL &&
            options->store->confirm(options->store, err) != STATUS_OK) {
            st = err->status;
        }
        ledger_writer_close(&self.writer);
    } while (st == STATUS_OK ? !self.stops : tries_again(&self, err));
    retry_deinit(&self.retry);
    retry_deinit(&self.stall);
    interrupt_release();
    if (st == STATUS_NOT_FOUND && self.is_renamed) {
        err_wrap(err, "keyspace %s was erased", options->keyspace);
    }
    return st;
}
