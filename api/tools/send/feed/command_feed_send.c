// SPDX-License-Identifier: Apache-2.0
// One thread reads, delivers and saves in turn, so a slow receiver holds back the watch. Each step
// retries transient errors itself. A step returns false once the command has to end.
#include "api/client/watch_early.h"
#include "api/client/watch_lazy.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/range.h"
#include "api/tools/send/feed/feed_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { LINGER_MS = 50, RESOLVED_MS = 1000, TICK_MS = 50 };

struct feed {
    struct cli *cli;
    const char *name;
    struct range range;
    const char *fence;              // LIGHTCONE_FENCE; NULL = none
    const char *skip;               // event IDs; may be NULL
    struct feed_position position;  // what is delivered
    struct feed_record record;
    struct feed_lease lease;
    struct wait next_save;
    uint64_t saved;      // the position that the cluster has
    uint64_t announced;  // the last resolved timestamp that was sent
    uint64_t progress;   // counts events
    struct retry cluster;
    struct retry receiver;
    struct err err;  // that ends the command
    struct buf key;  // of the event that is being added, like `line`
    struct buf line;
    struct feed_batch batch;
};

// Returns whether to try again after a call to the cluster.
static bool retries(struct feed *self, enum status st, const struct err *err) {
    if (st == STATUS_OK || self->err.status != STATUS_OK || interrupt_came()) { return false; }
    if (follower_is_cut_off(self->cli->session, &self->err)) { return false; }
    if (!retry_is_transient(st)) {
        self->err = *err;
        return false;
    }
    retry_pause(&self->cluster, err);
    return !interrupt_came();
}

static void note_saved(struct feed *self) {
    self->next_save = wait_start(FEED_SAVE_MS, 0);
    self->lease.saved_ns = progress_now_ns();
    if (self->position.phase != FEED_STREAMING) { return; }
    self->saved = self->position.at;
    runner_report_position(self->saved);
}

static bool claim(struct feed *self) {
    struct err err = {0};
    enum status st = STATUS_OK;
    feed__record_init(&self->record, self->cli->session, self->name, buf_slice(&self->range.start),
                      buf_slice(&self->range.end));
    self->record.lease_ms = FEED_LEASE_MS;
    self->lease.record = &self->record;
    do {
        st = feed__claim(&self->record, &self->position, &err);
    } while (retries(self, st, &err));
    if (st != STATUS_OK) { return false; }
    char time[TEXT_SIZE];
    retry_succeed(&self->cluster);
    runner_report_pin(self->cli->session->keyspace, feed_pin_id(self->name));
    note_saved(self);
    cli_warn(self->cli, "sending %s %s; press Ctrl-C to stop",
             self->position.phase == FEED_SCANNING ? "the rows and changes from"
                                                   : "the changes after",
             text_format_timestamp(self->position.at, time));
    return true;
}

static bool save_if_due(struct feed *self) {
    if (!wait_is_over(&self->next_save)) { return true; }
    const uint32_t failures = self->cluster.failures;
    struct err err = {0};
    enum status st = STATUS_OK;
    do {
        st = feed__advance(&self->record, &self->position, &err);
    } while (retries(self, st, &err));
    if (st != STATUS_OK) { return false; }
    // Otherwise a success would hide a stalled watch.
    if (self->cluster.failures > failures) { retry_succeed(&self->cluster); }
    note_saved(self);
    return true;
}

// --- Sending

// Saving renews the record, and stops a sender that was replaced.
static bool idle(struct feed *self, uint32_t ms) {
    const struct wait pause = wait_start(ms, 0);
    while (!interrupt_came() && save_if_due(self)) {
        if (wait_is_over(&pause)) { return true; }
        wait_pause(TICK_MS);
    }
    return false;
}

static bool flush(struct feed *self) {
    uint32_t pause_ms = 0;
    while (idle(self, pause_ms)) {
        struct err err = {0};
        if (self->batch.count == 0) { return true; }
        if (feed__batch_send(&self->batch, &self->next_save, &err) == STATUS_OK) {
            retry_succeed(&self->receiver);
            pause_ms = 0;
        } else {
            retry_fail(&self->receiver, &err);
            pause_ms =
                (uint32_t)max_u64(retry_delay_ms(&self->receiver), self->batch.retry_after_ms);
        }
    }
    return false;
}

static bool sends_records(const struct feed *self) {
    return self->batch.sink->count_partitions != NULL;
}

// Adds self->line, and empties it.
static bool add(struct feed *self, struct slice key, const struct feed_event *event) {
    feed__batch_add(&self->batch, key, buf_slice(&self->line), event);
    buf_reset(&self->line);
    self->progress++;
    retry_succeed(&self->cluster);
    return !feed__batch_is_full(&self->batch) || flush(self);
}

// Returns the key of a Kafka record: for a document, its own key as JSON.
static struct slice record_key(struct feed *self, struct slice key) {
    buf_reset(&self->key);
    const bool is_json = self->range.collection != NULL &&
                         document_key_add_json(&self->key, range_primary(&self->range, key));
    return is_json ? buf_slice(&self->key) : key;
}

static bool add_change(struct feed *self, const char *kind, const struct lc_change *change) {
    const struct slice key = change->row.key;
    struct feed_event event = {0};
    (void)snprintf(event.id, sizeof(event.id), "%016" PRIx64, hash64(key, change->row.version));
    if (self->skip != NULL && strstr(self->skip, event.id) != NULL) {
        cli_warn_always(self->cli, "skipped event %s, of key %s", event.id, key_quote(key));
    } else {
        struct change_line line = {&self->range, kind, .change = change};
        if (self->fence != NULL) { line.more = json_pack("{s:s}", "fence", self->fence); }
        change_json_add_line(self->cli, &self->line, &line);
        if (!add(self, record_key(self, key), &event)) { return false; }
    }
    // Even after a skipped delete, a compacted topic must not keep the value.
    return change->row.found || !sends_records(self) ||
           add(self, record_key(self, key), &(struct feed_event){0});
}

static bool announce(struct feed *self) {
    struct sink *sink = self->batch.sink;
    const char *home = self->cli->session->home;
    uint32_t count = 1;
    struct err err = {0};
    if (self->announced == self->saved) { return true; }
    while (sends_records(self) && sink->count_partitions(sink, &count, &err) != STATUS_OK) {
        retry_pause(&self->receiver, &err);
        if (!flush(self)) { return false; }
    }
    self->announced = self->saved;
    for (uint32_t partition = 1; partition <= count; partition++) {
        json_t *event = change_json_event("resolved", self->announced);
        feed__add_origin(&self->record, event);
        if (home != NULL) { cli_json_string(event, "home", home); }
        if (self->fence != NULL) { cli_json_string(event, "fence", self->fence); }
        change_json_dump(&self->line, event, JSON_COMPACT);
        if (!add(self, SLICE_EMPTY, &(struct feed_event){.partition = partition})) { return false; }
    }
    return flush(self);
}

// --- Reading

// Continues at `start`, and moves it behind each row. CANCELLED means that a step has failed.
static enum status add_rows(struct feed *self, struct buf *start, struct err *err) {
    const struct lc_scan_options options = {self->cli->session->keyspace, buf_slice(start),
                                            buf_slice(&self->range.end), .consistency = LC_AT,
                                            .at = self->position.at};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open(self->cli->session->client, &options, &scan, err);
    if (st == STATUS_OK) { lc_scan_set_page_timeout(scan, self->cli->timeout_ms); }
    while (st == STATUS_OK && (st = lc_scan_next(scan, &row, err)) == STATUS_OK && row != NULL) {
        buf_reset(start);
        text_add(start, row->key);
        if (!add_change(self, "row", &(struct lc_change){.row = *row})) {
            st = STATUS_CANCELLED;
        } else if (self->batch.count == 0) {
            feed__set_cursor(&self->position, row->key);
        }
    }
    lc_scan_close(scan);
    return st;
}

static bool scan(struct feed *self) {
    struct err err = {0};
    enum status st = STATUS_OK;
    struct buf start;
    buf_init(&start, TEXT_BUF_MAX);
    const struct slice first = buf_slice(&self->range.start);
    const struct slice cursor = slice_make(self->position.cursor, self->position.cursor_size);
    text_add(&start, slice_compare(cursor, first) > 0 ? cursor : first);
    // No row exists at 1, and a restored keyspace refuses to be read there.
    while (self->position.at > 1 && retries(self, st = add_rows(self, &start, &err), &err)) {}
    buf_deinit(&start);
    if (st != STATUS_OK || !flush(self)) { return false; }
    self->position = (struct feed_position){FEED_STREAMING, .at = self->position.at};
    self->next_save = wait_start(0, 0);
    return save_if_due(self);
}

// Delivers the changes of LINGER_MS. CANCELLED means that a step has failed.
static enum status send_changes(struct feed *self, struct lc_watch *watch, struct err *err) {
    const struct wait linger = wait_start(LINGER_MS, 0);
    uint64_t resolved = self->position.at;
    enum status st = STATUS_OK;
    do {
        struct lc_changes changes;
        st = lc_watch_next(watch, (uint32_t)wait_left_ms(&linger), &changes, err);
        for (uint32_t i = 0; st == STATUS_OK && i < changes.count; i++) {
            const struct lc_change *it = &changes.items[i];
            if (!add_change(self, it->row.found ? "put" : "delete", it)) {
                return STATUS_CANCELLED;
            }
        }
        if (st != STATUS_OK || changes.resolved <= resolved) { continue; }
        resolved = changes.resolved;
    } while (st == STATUS_OK && !wait_is_over(&linger));
    if (!flush(self)) { return STATUS_CANCELLED; }
    self->position.at = resolved;
    return announce(self) ? st : STATUS_CANCELLED;
}

static enum status follow(struct feed *self, struct err *err) {
    const struct lc_watch_options options = {
        self->cli->session->keyspace,       buf_slice(&self->range.start),
        buf_slice(&self->range.end),        self->position.at,
        args_flag(&self->cli->args, "old"), RESOLVED_MS};
    struct lc_watch *watch =
        lc_watch_open_with(self->cli->session->client, &options,
                           LC_WATCH_EXPIRATIONS | LC_WATCH_EARLY | LC_WATCH_LAZY);
    enum status st = STATUS_OK;
    while ((st = send_changes(self, watch, err)) == STATUS_OK) {
        retry_expect_progress(&self->cluster, self->progress + lc_watch_idle_at(watch),
                              "the watch is stalled: see `cluster status` and `txn list`");
    }
    lc_watch_close(watch);
    return st;
}

// --- The command

static bool check_receiver(struct feed *self) {
    struct err err = {0};
    enum status st = STATUS_OK;
    while (retry_is_transient(st = feed__check_receiver(&self->record, self->batch.sink, &err))) {
        retry_fail(&self->receiver, &err);
        if (!idle(self, (uint32_t)retry_delay_ms(&self->receiver))) { return false; }
    }
    if (st != STATUS_OK) { self->err = err; }
    return st == STATUS_OK;
}

static void send_all(struct feed *self) {
    struct err err = {0};
    if (!check_receiver(self)) { return; }
    // A former sender starts records until its next save, and none may follow ours.
    if (self->fence != NULL && sends_records(self) && !idle(self, 2 * FEED_SAVE_MS)) { return; }
    if (self->position.phase == FEED_SCANNING && !scan(self)) { return; }
    if (!announce(self)) { return; }
    while (retries(self, follow(self, &err), &err)) {}
}

// This only spares the receiver duplicates, and the next sender a wait, so it may fail.
static void hand_over(struct feed *self) {
    if (self->err.status != STATUS_OK || self->cluster.failures > 0) { return; }
    self->record.lease_ms = 0;
    (void)!feed__advance(&self->record, &self->position, &(struct err){0});
}

static enum cli_exit report(struct feed *self) {
    char hint[ERR_MESSAGE_SIZE];
    if (self->err.status == STATUS_OK) { return CLI_OK; }
    if (self->err.status != STATUS_SNAPSHOT_TOO_OLD) {
        return cli_fail_err(self->cli, &self->err, NULL);
    }
    struct err lost = {0};
    (void)err_set(&lost, self->err.status,
                  "the feed's position is lost: %.140s; rebuild the receiver's data from a new "
                  "feed or job with --scan",
                  self->err.message);
    (void)snprintf(hint, sizeof(hint),
                   "if `pin list` shows it: lightcone pin release %s %016" PRIx64,
                   self->cli->args.operands[0], feed_pin_id(self->name));
    return cli_fail_err(self->cli, &lost, runner_is_present() ? NULL : hint);
}

enum cli_exit feed_check_skip(struct cli *cli) {
    const char *ids = args_text(&cli->args, "skip");
    size_t given = 0;
    for (size_t i = 0; i < cli->args.value_count; i++) {
        given += strcmp(cli->args.values[i].option->name, "skip") == 0;
    }
    for (const char *it = ids; it != NULL; it += FEED_EVENT_ID_SIZE) {
        const size_t size = strspn(it, "0123456789abcdef");
        if (given > 1 || size != FEED_EVENT_ID_SIZE - 1 || (it[size] != ',' && it[size] != '\0')) {
            return cli_usage(cli, "--skip: expected one list of event IDs as the feed prints them, "
                                  "separated by commas");
        }
        if (it[size] == '\0') { break; }
    }
    return CLI_OK;
}

static enum cli_exit read_options(struct feed *self) {
    struct cli *cli = self->cli;
    struct feed_position *position = &self->position;
    self->fence = getenv("LIGHTCONE_FENCE");
    position->phase = args_flag(&cli->args, "scan") ? FEED_SCANNING : FEED_STREAMING;
    self->skip = args_text(&cli->args, "skip");
    const enum cli_exit skip_exit = feed_check_skip(cli);
    if (skip_exit != CLI_OK) { return skip_exit; }
    const enum cli_exit exit = read_options_timestamp(cli, "after", &position->at);
    if (exit != CLI_OK) { return exit; }
    if (position->at == 0 && args_has(&cli->args, "after")) {
        return cli_usage(cli, "--after: a feed cannot start at 0; use `--after now --scan`");
    }
    return range_init_for_key(cli, args_operand(&cli->args, 2), &self->range);
}

static enum cli_exit run(struct cli *cli) {
    const struct session_options how = {
        .keyspace = cli->args.operands[0], .patient = true, .needs_full_name = true};
    struct feed *self = mem_alloc(sizeof(*self));
    self->cli = self->cluster.cli = self->receiver.cli = cli;
    self->name = cli->args.operands[1];
    self->batch.timeout_ms = cli->timeout_ms;
    buf_init(&self->batch.bytes, TEXT_BUF_MAX);
    buf_init(&self->key, TEXT_BUF_MAX);
    buf_init(&self->line, TEXT_BUF_MAX);
    enum cli_exit exit = read_options(self);
    if (exit == CLI_OK) { exit = sink_open(cli, true, &self->batch.sink); }
    if (exit == CLI_OK) { exit = session_connect(cli, &how); }
    if (exit == CLI_OK) {
        interrupt_catch();
        if (claim(self) && feed__lease_start(&self->lease, &self->err) == STATUS_OK) {
            send_all(self);
            feed__lease_stop(&self->lease);
            hand_over(self);
        }
        if (self->err.status == STATUS_WRONG_CLUSTER && self->progress > 0 &&
            feed_mark_reset(cli, &self->err, how.keyspace, self->name)) {
            (void)err_set(&self->err, STATUS_SNAPSHOT_TOO_OLD, FEED_RESET_TEXT);
        }
        interrupt_release();
        exit = report(self);
    }
    if (self->batch.sink != NULL) { self->batch.sink->destroy(self->batch.sink); }
    retry_deinit(&self->cluster);
    retry_deinit(&self->receiver);
    range_deinit(&self->range);
    buf_deinit(&self->batch.bytes);
    buf_deinit(&self->key);
    buf_deinit(&self->line);
    mem_free(self);
    return exit;
}

static const struct args_option options[] = {
    SINK_OPTIONS,
    RANGE_OPTIONS,
    DOCUMENT_OPTION_COLLECTION(
        "send the documents of this collection, with \"key\" and \"document\" as JSON values"),
    {.name = "after",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "where a new feed starts, such as now; ignored once the feed has a position"},
    {.name = "scan", .kind = ARGS_FLAG, .help = "begin a new feed with the existing rows"},
    {.name = "old", .kind = ARGS_FLAG, .help = "also send the value before each change"},
    {.name = "skip",
     .kind = ARGS_TEXT,
     .placeholder = "ID[,...]",
     .help = "never send these events; a stalled feed prints the ID of the event that is refused"},
};

const struct cli_command commands_feed_send = {
    .noun = "feed",
    .verb = "send",
    .operands = "KEYSPACE NAME [KEY]",
    .summary = "deliver a range's changes to a webhook, a file or Kafka",
    .details =
        "Runs until interrupted. Each change is sent at least once and in order per key, in "
        "the JSON of `watch`. A change that the receiver refuses stalls the feed, unless you "
        "--skip it. The cluster stores the range and the position under NAME, and keeps them for "
        "seven days after the feed stops. One sender runs a feed at a time.",
    .examples = "  lightcone feed send shop search --kafka broker:9092/shop --after now --scan\n"
                "  lightcone feed send shop search --kafka broker:9092/shop   # resume\n",
    .operand_min = 2,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .runs_until_stopped = true,
};
