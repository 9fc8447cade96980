// SPDX-License-Identifier: Apache-2.0
// Rows are printed as they come: a scan may be longer than memory, in JSON too.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>

enum { SHARD_TIMEOUT_MS = 3000 };

enum scan_form { SCAN_LINES, SCAN_RAW, SCAN_JSON };

struct printing {
    struct cli *cli;
    enum scan_form form;
    bool keys_only;
    bool escaped;     // some row is shown with escapes
    bool has_tuples;  // that are shown as bytes
    uint64_t rows;
    uint64_t ending;  // those of them that have an end
    json_t *missing;  // the ranges that --partial has skipped; NULL without it
};

static void print_line(struct printing *self, const struct lc_row *row) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    key_add_field(self->cli, &text, row->key, self->keys_only ? '\n' : '\t');
    if (!self->keys_only) { cli_add_field(self->cli, &text, row->value, '\n'); }
    self->escaped |= !self->cli->tuples &&
                     text.size > row->key.size + (self->keys_only ? 1 : row->value.size + 2);
    lifetime_add_field(self->cli, &text, row);
    (void)fwrite(text.data, 1, text.size, self->cli->out);
    if (self->rows == 0 && !self->cli->tuples && row->key.data[0] < ' ') {
        self->has_tuples = tuple_text_format(row->key, &text);
    }
    buf_deinit(&text);
}

static void print_raw(struct printing *self, const struct lc_row *row) {
    FILE *out = self->cli->out;
    (void)fwrite(row->key.data, 1, row->key.size, out);
    if (!self->keys_only) {
        (void)fputc('\t', out);
        (void)fwrite(row->value.data, 1, row->value.size, out);
    }
    (void)fputc('\n', out);
}

static void print_json(struct printing *self, const struct lc_row *row) {
    json_t *object = json_object();
    key_add_json(self->cli, object, "key", row->key);
    if (!self->keys_only) { cli_json_bytes(object, "value", row->value); }
    if (row->type != 0) { cli_json_string(object, "type", rows_type_name(row->type)); }
    cli_json_timestamp(object, "version", row->version);
    lifetime_json(object, lc_row_expires_at(row));
    home_json_others(object, "others", row);
    (void)fputs(self->rows == 0 ? "\n" : ",\n", self->cli->out);
    (void)json_dumpf(object, self->cli->out, JSON_COMPACT);
    json_decref(object);
}

static enum cli_exit print_row(void *ctx, const struct lc_row *row) {
    struct printing *self = ctx;
    switch (self->form) {
    case SCAN_LINES:
        print_line(self, row);
        break;
    case SCAN_RAW:
        print_raw(self, row);
        break;
    case SCAN_JSON:
        print_json(self, row);
        break;
    }
    home_warn_of_others(self->cli, row->key, row);
    self->rows++;
    self->ending += lc_row_expires_at(row) != 0;
    // A reader that went away (head) ends the scan.
    return cli_written(self->cli);
}

static void add_bound(struct buf *text, struct slice key, const char *unbounded) {
    if (key.size == 0) {
        text_add_string(text, unbounded);
        return;
    }
    text_add_string(text, "\"");
    text_escape(text, key, TEXT_LINE);
    text_add_string(text, "\"");
}

// Even --quiet does not hide a missing range.
static void note_missing(void *ctx, const struct lc_missing *missing) {
    struct printing *self = ctx;
    json_t *object = json_object();
    key_add_json(self->cli, object, "start", missing->start);
    key_add_json(self->cli, object, "end", missing->end);
    cli_json_u64(object, "shard", missing->shard);
    cli_json_string(object, "status", status_name(missing->status));
    cli_json_bytes(object, "message", missing->message);
    (void)json_array_append_new(self->missing, object);
    if (self->form == SCAN_JSON) { return; }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    add_bound(&text, missing->start, "the start");
    text_add_string(&text, " to ");
    add_bound(&text, missing->end, "the end");
    text_add_string(&text, ": ");
    text_escape(&text, missing->message, TEXT_LINE);
    (void)fflush(self->cli->out);
    (void)fprintf(self->cli->err, "missing: shard %" PRIu64 ", from %.*s\n", missing->shard,
                  (int)text.size, (const char *)text.data);
    buf_deinit(&text);
}

// --timeout limits the wait for a page, which may include several rounds of requests to shards.
static uint32_t shard_timeout_ms(const struct cli *cli) {
    const uint64_t given_ms = args_number(&cli->args, "shard-timeout") / 1000;
    return (uint32_t)min_u64(given_ms != 0 ? given_ms : SHARD_TIMEOUT_MS, cli->timeout_ms / 3 + 1);
}

// The rows are members of one object, which is valid only when the scan came to its end.
static void begin(struct printing *self) {
    if (self->form == SCAN_JSON) { (void)fputs("{\"rows\":[", self->cli->out); }
}

static void end(struct printing *self, const struct session *session,
                const struct range_walk *walk) {
    if (self->form != SCAN_JSON) {
        cli_note(self->cli, "%" PRIu64 " row%s%s", self->rows, self->rows == 1 ? "" : "s",
                 self->escaped ? ", shown with escapes; use --raw for the exact bytes" : "");
        if (self->has_tuples) { cli_note(self->cli, "use --tuples to decode tuple keys"); }
        if (self->ending > 0 && self->form == SCAN_LINES && !self->keys_only &&
            !lifetime_is_shown(self->cli)) {
            cli_warn(self->cli,
                     "rows with an expiry time: %" PRIu64
                     "; --verbose shows it, and `kv export` preserves it",
                     self->ending);
        }
        read_options_note(self->cli, session, &walk->certificate);
        return;
    }
    (void)fprintf(self->cli->out,
                  "%s],\"row_count\":%" PRIu64 ",\"certificate\":", self->rows == 0 ? "" : "\n",
                  self->rows);
    json_t *certificate =
        self->rows == 0 ? json_null() : session_certificate_json(&walk->certificate);
    (void)json_dumpf(certificate, self->cli->out, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(certificate);
    if (session->home != NULL) {
        json_t *home = json_string(session->home);
        (void)fputs(",\"home\":", self->cli->out);
        (void)json_dumpf(home, self->cli->out, JSON_ENCODE_ANY);
        json_decref(home);
    }
    if (self->missing != NULL) {
        (void)fputs(",\"missing\":", self->cli->out);
        (void)json_dumpf(self->missing, self->cli->out, JSON_COMPACT);
    }
    (void)fprintf(self->cli->out, ",\"session_token\":\"%" PRIu64 "\"}\n",
                  lc_session_token(session->client));
}

static enum cli_exit scan(struct cli *cli, const struct range *range,
                          const struct lc_snapshot *read) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    if (read->consistency == LC_STRICT && !shard_is_strict(cli->session->keyspace)) {
        return cli_usage(cli, "--consistency strict supports scans only in a strict keyspace; use "
                              "--at to read at one timestamp");
    }
    bool raw = args_flag(&cli->args, "raw");
    struct printing printing = {
        .cli = cli,
        .form = cli->format == CLI_JSON ? SCAN_JSON
                : raw                   ? SCAN_RAW
                                        : SCAN_LINES,
        .keys_only = args_flag(&cli->args, "keys-only"),
    };
    struct range_walk walk = {
        .limit = args_number(&cli->args, "limit"),
        .reverse = args_flag(&cli->args, "reverse"),
        .keys_only = printing.keys_only,
        .one_snapshot = args_flag(&cli->args, "one-snapshot"),
        .snapshot_per_page = args_flag(&cli->args, "snapshot-per-page"),
        .read = *read,
        .row = print_row,
        .ctx = &printing,
    };
    if (args_flag(&cli->args, "partial")) {
        printing.missing = json_array();
        walk.missing = note_missing;
        walk.shard_timeout_ms = shard_timeout_ms(cli);
    }
    begin(&printing);
    exit = range_walk(cli, cli->session, range, &walk);
    if (exit == CLI_OK) { end(&printing, cli->session, &walk); }
    if (exit == CLI_OK && json_array_size(printing.missing) > 0) { exit = CLI_PARTIAL; }
    json_decref(printing.missing);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct range range;
    struct lc_snapshot read;
    enum cli_exit exit = read_options_take(cli, &read);
    if (exit == CLI_OK && args_has(&cli->args, "shard-timeout") &&
        !args_flag(&cli->args, "partial")) {
        exit = cli_usage(cli, "--shard-timeout requires --partial");
    }
    if (exit == CLI_OK && args_flag(&cli->args, "snapshot-per-page") &&
        args_flag(&cli->args, "partial")) {
        exit = cli_usage(cli, "--snapshot-per-page cannot be used with --partial");
    }
    if (exit == CLI_OK && cli->tuples && args_flag(&cli->args, "raw")) {
        exit = cli_usage(cli, "--raw cannot be used with --tuples");
    }
    if (exit == CLI_OK) { exit = range_init(cli, &range); }
    if (exit != CLI_OK) { return exit; }
    exit = scan(cli, &range, &read);
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {
    RANGE_OPTIONS,
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of rows to print",
     .number_min = 1,
     .number_max = UINT64_MAX - 1},
    {.name = "reverse", .kind = ARGS_FLAG, .help = "scan in descending key order"},
    {.name = "raw", .kind = ARGS_FLAG, .help = "print keys and values without escaping"},
    {.name = "keys-only", .kind = ARGS_FLAG, .help = "print keys without their values"},
    {.name = "one-snapshot",
     .kind = ARGS_FLAG,
     .help = "read all pages and shards from one snapshot, which is the default; the snapshot "
             "then also covers the keys beyond --limit"},
    {.name = "snapshot-per-page",
     .kind = ARGS_FLAG,
     .help = "read each page from its own snapshot, so that the scan can outlast the retention "
             "period; the output may then show part of a transaction"},
    {.name = "partial", .kind = ARGS_FLAG, .help = "skip unreachable key ranges and report them"},
    {.name = "shard-timeout",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = 1000,
     .number_max = 5 * ARGS_SECOND_US,
     .help = "with --partial: how long to wait for a shard; 3s by default, and at most a "
             "third of --timeout"},
    READ_OPTIONS,
};

const struct cli_command commands_kv_scan = {
    .noun = "kv",
    .verb = "scan",
    .operands = "KEYSPACE",
    .summary = "print rows in key order",
    .details =
        "Prints one row per line, with a tab between the key and the value. Output is escaped on a "
        "terminal. In a pipe, only fields that contain a newline and keys that contain a tab are "
        "escaped. --raw disables all escaping. On a terminal or with --verbose, a final field "
        "shows the expiry time, if any. All rows come from one snapshot, so the scan must finish "
        "within the keyspace's retention period unless you specify --snapshot-per-page. With "
        "--partial, missing ranges are printed to standard error, or listed under `missing` in "
        "JSON, and the exit code is 4 if there are any.",
    .examples = "  lightcone kv scan packages --prefix lib --limit 5\n"
                "  lightcone kv scan users --start 40 --end 50 --keys-only\n"
                "  lightcone kv scan shop --tuples --prefix '[\"order\",7]'\n"
                "  lightcone kv scan users --reverse --limit 1 --format json\n"
                "  lightcone kv scan users --at 2026-11-20T13:00:00+01:00   # historical read\n"
                "  lightcone kv scan users --partial   # whatever is reachable\n"
                "  lightcone kv scan users --max-staleness 5s   # from a nearby replica\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
