// SPDX-License-Identifier: Apache-2.0
// Opens the watch before the scan, whose timestamp it tells. Each batch of changes is flushed at
// once.
#include "api/client/lightcone_stream.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/range.h"

enum { WAIT_MS = 100, UNTIL_INTERVAL_MS = 500 };

struct watching {
    struct cli *cli;
    struct range range;
    struct lc_watch_options options;
    uint64_t until;
    uint64_t resolved;  // all up to here is printed
    bool from_oldest;
};

static void print_json(struct cli *cli, json_t *object) {
    struct buf line;
    buf_init(&line, TEXT_BUF_MAX);
    change_json_dump(&line, object, JSON_COMPACT);
    (void)fprintf(cli->out, "%s\n", text_string(&line));
    buf_deinit(&line);
}

static void add_key(const struct watching *self, struct buf *line, struct slice key) {
    if (self->range.collection == NULL) {
        key_add_field(self->cli, line, key, '\t');
        return;
    }
    document_key_add_text(line, range_primary(&self->range, key));
    text_add_string(line, "\t");
}

static void add_value(const struct watching *self, struct buf *line, struct slice value,
                      char separator) {
    if (self->range.collection == NULL || !document_is_object(value)) {
        cli_add_field(self->cli, line, value, separator);
        return;
    }
    document_add_safely(line, value);
    text_add(line, slice_make(&separator, 1));
}

static void print(const struct watching *self, const char *kind, const struct lc_change *change,
                  struct lc_writers writers) {
    struct cli *cli = self->cli;
    const struct lc_row *row = &change->row;
    struct buf line;
    buf_init(&line, TEXT_BUF_MAX);
    if (cli->format == CLI_JSON) {
        change_json_add_line(cli, &line,
                             &(struct change_line){&self->range, kind, change, .writers = writers});
        (void)fprintf(cli->out, "%s\n", text_string(&line));
        buf_deinit(&line);
        return;
    }
    char time[TEXT_SIZE];
    text_addf(&line, "%s\t%s\t", text_format_timestamp(row->version, time), kind);
    const bool has_value = row->found || change->old.found;
    const bool shows_writers = args_flag(&cli->args, "writers");
    const char last = shows_writers ? '\t' : '\n';
    add_key(self, &line, row->key);
    if (has_value) {
        add_value(self, &line, row->value,
                  args_flag(&cli->args, "old") || shows_writers ? '\t' : '\n');
    }
    if (change->old.found) { add_value(self, &line, change->old.value, last); }
    line.data[line.size - 1] = '\n';
    if (lc_change_expired(change)) {
        line.data[line.size - 1] = '\t';
        text_addf(&line, "expired\n");
    } else {
        lifetime_add_field(cli, &line, row);
    }
    if (shows_writers) {
        line.data[line.size - 1] = '\t';
        change_text_writers(&line, writers);
        text_add_string(&line, "\n");
    }
    (void)fwrite(line.data, 1, line.size, cli->out);
    buf_deinit(&line);
    home_warn_of_others(cli, row->key, row);
}

static enum cli_exit print_row(void *ctx, const struct lc_row *row) {
    const struct watching *self = ctx;
    print(self, "row", &(struct lc_change){.row = *row}, (struct lc_writers){0});
    if (interrupt_came()) {
        return cli_fail_text(self->cli, STATUS_CANCELLED, "the scan is incomplete", NULL);
    }
    return cli_written(self->cli);
}

static enum cli_exit begin(struct watching *self, uint64_t origin) {
    char time[TEXT_SIZE];
    struct range_walk walk = {.read = {LC_AT, .at = origin}, .row = print_row, .ctx = self};
    if (self->from_oldest && origin > 1) {
        cli_warn(self->cli, "the retained history starts after %s",
                 text_format_timestamp(origin, time));
        if (origin > self->until) {
            return cli_fail_text(self->cli, STATUS_SNAPSHOT_TOO_OLD,
                                 "--until is older than the retention period of the keyspace",
                                 NULL);
        }
    }
    if (origin > self->until) {
        return cli_usage(self->cli,
                         "--until is before the start of the watch: use --after to start earlier");
    }
    cli_note(self->cli, "changes after %s", text_format_timestamp(origin, time));
    // No row exists at 1, and a restored keyspace refuses to be read there.
    return args_flag(&self->cli->args, "scan") && origin > 1
               ? range_walk(self->cli, self->cli->session, &self->range, &walk)
               : CLI_OK;
}

static enum cli_exit take(struct watching *self, const struct lc_watch *watch,
                          const struct lc_changes *changes) {
    struct cli *cli = self->cli;
    const enum cli_exit exit = self->resolved == 0 ? begin(self, changes->resolved) : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    self->resolved = changes->resolved < self->until ? changes->resolved : self->until;
    for (uint32_t i = 0; i < changes->count && changes->items[i].row.version <= self->until; i++) {
        print(self, changes->items[i].row.found ? "put" : "delete", &changes->items[i],
              lc_watch_writers(watch, i));
    }
    if (cli->format == CLI_JSON) {
        json_t *object = change_json_event("resolved", self->resolved);
        if (self->cli->session->home != NULL) {
            cli_json_string(object, "home", self->cli->session->home);
        }
        print_json(cli, object);
    }
    (void)fflush(cli->out);
    return cli_written(cli);
}

static enum cli_exit follow(struct watching *self) {
    const bool expirations = !args_flag(&self->cli->args, "no-expirations");
    uint32_t flags = expirations ? LC_WATCH_EXPIRATIONS : 0;
    if (args_flag(&self->cli->args, "atomic-restores")) { flags |= LC_WATCH_ATOMIC_RESTORES; }
    if (args_flag(&self->cli->args, "writers")) { flags |= LC_WATCH_WRITERS; }
    if (self->from_oldest) { flags |= LC_WATCH_OLDEST; }
    struct lc_watch *watch = lc_watch_open_with(self->cli->session->client, &self->options, flags);
    enum cli_exit exit = CLI_OK;
    struct retry retry = {.cli = self->cli};
    struct err outage = {0};  // since the last progress
    interrupt_catch();
    while (exit == CLI_OK && self->resolved < self->until && !interrupt_came()) {
        struct lc_changes changes;
        struct err err = {0};
        const enum status st = lc_watch_next(watch, WAIT_MS, &changes, &err);
        if (st == STATUS_UNAVAILABLE) {
            (void)err_set(&outage, st, "the range is unavailable: %s", err.message);
            retry_fail(&retry, &outage);
        } else if (st != STATUS_OK) {
            exit = cli_fail_err(self->cli, &err, NULL);
        } else if (changes.resolved > self->resolved) {
            exit = take(self, watch, &changes);
            outage.status = STATUS_OK;
        }
        retry_expect_progress(&retry, self->resolved,
                              outage.status != STATUS_OK
                                  ? outage.message
                                  : "the watch is stalled: see `cluster status` and `txn list`");
    }
    retry_deinit(&retry);
    interrupt_release();
    lc_watch_close(watch);
    char time[TEXT_SIZE];
    if (exit != CLI_OK) { return exit; }
    cli_hold_reports(self->cli);  // the watch has ended, and an error may follow
    if (self->resolved != 0) {
        cli_warn(self->cli, "to resume: %s%s--after %s", home_full_name(self->cli->session, ""),
                 self->cli->session->home != NULL ? " " : "",
                 text_format_timestamp(self->resolved, time));
    }
    if (self->until == UINT64_MAX || self->resolved == self->until) { return CLI_OK; }
    return cli_fail_text(self->cli, STATUS_CANCELLED, "interrupted before --until", NULL);
}

static enum cli_exit run(struct cli *cli) {
    struct watching self = {.cli = cli};
    uint64_t after = 0;
    cli->verbose = args_flag(&cli->args, "verbose");
    const bool ends = args_has(&cli->args, "until");
    enum cli_exit exit = read_options_timestamp(cli, "after", &after);
    if (exit == CLI_OK) { exit = read_options_timestamp(cli, "until", &self.until); }
    if (exit == CLI_OK) {
        exit = range_init_for_key(cli, args_operand(&cli->args, 1), &self.range);
    }
    if (exit != CLI_OK) { return exit; }
    self.from_oldest = after == 0 && args_has(&cli->args, "after");
    if (!ends) { self.until = UINT64_MAX; }
    exit = session_connect(cli, &(struct session_options){.keyspace = cli->args.operands[0]});
    if (exit == CLI_OK) {
        self.options = (struct lc_watch_options){
            .keyspace = cli->session->keyspace,
            .start = buf_slice(&self.range.start),
            .end = buf_slice(&self.range.end),
            .after = after,
            .old_values = args_flag(&cli->args, "old"),
            .resolved_interval_ms = ends ? UNTIL_INTERVAL_MS : 0,
        };
        exit = follow(&self);
    }
    range_deinit(&self.range);
    return exit;
}

static const struct args_option options[] = {
    RANGE_OPTIONS,
    DOCUMENT_OPTION_COLLECTION("watch the documents of this collection, or the one with KEY; "
                               "JSON then has \"key\" and \"document\" as JSON values"),
    {.name = "after",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "start after this timestamp instead of now; 0 starts at the oldest retained change"},
    {.name = "until",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "exit after printing all changes up to this timestamp"},
    {.name = "scan", .kind = ARGS_FLAG, .help = "print the existing rows before streaming changes"},
    {.name = "old", .kind = ARGS_FLAG, .help = "also print the value before each change"},
    {.name = "writers",
     .kind = ARGS_FLAG,
     .help = "end each change with its user, transaction id and note; scanned rows have none"},
    {.name = "no-expirations", .kind = ARGS_FLAG, .help = "do not report keys that expire"},
    {.name = "atomic-restores",
     .kind = ARGS_FLAG,
     .help = "hold back an in-place restore, of up to 1 GiB, until it is complete"},
    LIFETIME_VERBOSE_OPTION,
};

const struct cli_command commands_watch = {
    .noun = "watch",
    .operands = "KEYSPACE [KEY]",
    .summary = "stream the changes to a key or range in commit order",
    .details =
        "Each line has these tab-separated fields: timestamp, kind (put, delete, or row for the "
        "initial scan), key, value and old value. Each change is printed once, even if nodes fail. "
        "JSON output has one object per line and adds the kind \"resolved\", which means that all "
        "changes up to its timestamp have been printed. A put includes the key's expiry time. "
        "An expiry is a delete with the extra last field \"expired\", or \"expired\": true in "
        "JSON.",
    .examples = "  lightcone watch shop --prefix seat/ --scan\n"
                "  lightcone watch shop seat/1   # not seat/10\n"
                "  lightcone watch shop --collection orders --format json\n"
                "  lightcone watch shop --after 2026-11-20T12:00:00Z --old --format json\n",
    .operand_min = 1,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .runs_until_stopped = true,
};
