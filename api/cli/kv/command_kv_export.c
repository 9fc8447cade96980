// SPDX-License-Identifier: Apache-2.0
// Key order, one line a row, the same bytes each time: two exports can be compared with diff.
#include "api/cli/recover/recover.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/formats/output.h"
#include "api/toolkit/formats/writer.h"
#include "api/toolkit/session/collection_check.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/plural.h"
#include "dataplane/shard/shard_keyspace.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

enum { PAGE_ROWS = 4096 };

struct export {
    struct cli *cli;
    FILE *file;
    const struct range *range;
    bool is_lossy;         // what a file cannot hold is left out, and not refused
    bool marks_permanent;  // an import would otherwise give those keys the default TTL
    int write_error;       // errno of the write that failed; 0 = none did
    struct progress progress;
    struct writer writer;
    uint64_t rows_with_others;
    uint64_t rows_with_leases;
    uint64_t stray_rows;  // in a collection, but not documents
};

static enum cli_exit refuse_key(struct export *self, struct slice key, const char *what,
                                const char *hint) {
    progress_end(&self->progress);
    return cli_fail_text(
        self->cli, STATUS_FAILED_PRECONDITION,
        arena_format("key %.100s has %s, which an export cannot hold", key_quote(key), what), hint);
}

// A raw write may have stored anything among the documents.
static bool is_document(const struct rows_row *row) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    const bool fits =
        row->type == 0 && document_key_add_json(&key, row->key) && document_is_object(row->value);
    buf_deinit(&key);
    return fits;
}

static enum cli_exit write_plain_row(void *ctx, const struct rows_row *row) {
    struct export *self = ctx;
    struct rows_row shown = *row;
    shown.key = range_primary(self->range, row->key);
    shown.as_tuple = self->cli->tuples;
    shown.is_document = self->range->collection != NULL;
    shown.names_end = self->marks_permanent && row->type == 0;
    if (shown.is_document && !is_document(&shown)) {
        self->stray_rows++;
        return self->is_lossy ? CLI_OK
                              : refuse_key(self, row->key, "a row that is not a document",
                                           "export without --collection, or skip it with --lossy");
    }
    self->write_error = writer_add(&self->writer, &shown);
    progress_show(&self->progress, self->writer.count, 0);
    return self->write_error == 0 ? CLI_OK : CLI_FAILED;
}

// In an etcd keyspace, the scan is raw: only that shows a key's lease.
static enum cli_exit write_record(struct export *self, const struct lc_row *row) {
    if (slice_has_prefix(row->key, COMMAND_RESERVED_PREFIX)) { return CLI_OK; }
    struct codec_reader r;
    codec_reader_init(&r, row->value);
    const bool has_lease = command_meta_decode(&r).lease != 0;
    const struct slice value = codec_get_raw(&r, codec_remaining(&r));
    if (r.status != STATUS_OK) {
        return cli_fail_text(self->cli, STATUS_CORRUPT, "cannot decode a record", NULL);
    }
    if (has_lease && !self->is_lossy) {
        return refuse_key(self, row->key, "a lease",
                          "`backup create` keeps leases; --lossy exports such keys as permanent");
    }
    self->rows_with_leases += has_lease;
    return write_plain_row(self, &(struct rows_row){.key = row->key, .value = value});
}

static enum cli_exit write_row(void *ctx, const struct lc_row *row) {
    struct export *self = ctx;
    if (row->type == LC_RECORD) { return write_record(self, row); }
    const bool has_others = lc_row_others(row, NULL, 0) > 0;
    if (has_others && !self->is_lossy) {
        return refuse_key(self, row->key, "concurrent values",
                          "`kv scan` shows them, and a put resolves them; --lossy exports only "
                          "the newest");
    }
    self->rows_with_others += has_others;
    return write_plain_row(self,
                           &(struct rows_row){row->key, row->value, .type = (uint8_t)row->type,
                                              .expires_at = lc_row_expires_at(row)});
}

static enum cli_exit report(struct cli *cli, struct export *self, enum cli_exit exit) {
    if (fflush(self->file) != 0 && self->write_error == 0) { self->write_error = errno; }
    if (self->write_error != 0 && self->file == cli->out) {
        // cli_run reports it, as for every command; a reader that went away is no news.
        cli->write_error = self->write_error;
        return cli_written(cli);
    }
    if (self->write_error != 0) {
        struct err err = {0};
        (void)err_set(&err, STATUS_IO, "writing: %s", strerror(self->write_error));
        return cli_fail_err(cli, &err, "the export is incomplete");
    }
    if (exit == CLI_OK) {
        cli_note(cli, "%" PRIu64 " row%s", self->writer.count, plural(self->writer.count));
    }
    return exit;
}

static bool may_have_default_ttl(const struct session *session) {
    uint64_t ttl_ms = 0;
    if (session->home != NULL || shard_has_records(session->keyspace)) { return false; }
    return lifetime_default_ms(session, &ttl_ms, &(struct err){0}) != STATUS_OK || ttl_ms != 0;
}

static enum cli_exit check_home(struct cli *cli, bool is_lossy) {
    static const char hint[] = "wait, export another home, or accept this with --lossy";
    const struct session *session = cli->session;
    bool catching_up = false;
    struct err err = {0};
    if (is_lossy) {
        home_warn_if_incomplete(cli, session->client, session->home);
    } else if (home_is_catching_up(session->client, session->home, &catching_up, &err) !=
               STATUS_OK) {
        err_wrap(&err, "cannot tell whether %s is catching up", session->home);
        return cli_fail_err(cli, &err, hint);
    } else if (catching_up) {
        return cli_fail_text(
            cli, STATUS_FAILED_PRECONDITION,
            arena_format("%s is catching up, so it may lack rows or hold parts of transactions",
                         session->home),
            hint);
    }
    return CLI_OK;
}

// A misspelled name must not replace a backup with an empty file.
static enum cli_exit check_collection(const struct export *self, struct lc_snapshot snapshot) {
    struct cli *cli = self->cli;
    const struct lc_collection collection = {cli->session->keyspace, self->range->collection,
                                             cli->timeout_ms};
    if (collection.name == NULL || self->writer.count + self->stray_rows > 0) { return CLI_OK; }
    if (args_flag(&cli->args, "rescue")) {  // the check needs a quorum
        cli_warn_always(cli, "warning: no documents were found; check the collection's name");
        return CLI_OK;
    }
    struct err err = {0};
    return collection_check_exists(cli->session->client, &collection, snapshot, &err) == STATUS_OK
               ? CLI_OK
               : cli_fail_err(cli, &err, "nothing was exported");
}

static enum cli_exit export_to(struct cli *cli, const struct range *range, uint64_t at,
                               struct writer_options format, FILE *file) {
    const bool rescues = args_flag(&cli->args, "rescue");
    struct export export = {cli, file, range,
                            .is_lossy = rescues || args_flag(&cli->args, "lossy")};
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0),
                                                       .keeps_node = rescues,
                                                       .background = true});
    if (exit == CLI_OK) { exit = check_home(cli, export.is_lossy); }
    if (exit != CLI_OK) { return exit; }
    const bool has_records = shard_has_records(cli->session->keyspace);
    lc_set_raw(cli->session->client, has_records && !rescues);
    export.marks_permanent = may_have_default_ttl(cli->session);
    format.has_documents = range->collection != NULL;
    writer_init(&export.writer, file, format);
    progress_init(&export.progress, cli, "rows");
    struct range_walk walk = {.one_snapshot = !rescues,
                              .read = {at != 0 ? LC_AT : LC_STRONG, .at = at},
                              .page_rows = PAGE_ROWS,
                              .row = write_row,
                              .ctx = &export};
    struct rescue rescue = {write_plain_row, .ctx = &export};
    if (rescues) {
        cli_warn(cli, "this is not a consistent snapshot: commits may be missing or partial");
    }
    exit = rescues ? rescue_walk(cli, cli->session, range, &rescue)
                   : range_walk(cli, cli->session, range, &walk);
    if (exit == CLI_OK) {
        exit =
            check_collection(&export, (struct lc_snapshot){at != 0 ? LC_AT : LC_STRONG, .at = at});
    }
    if (exit == CLI_OK) { export.write_error = writer_finish(&export.writer); }
    progress_end(&export.progress);
    exit = report(cli, &export, exit);
    if (exit == CLI_OK) { home_warn_of_omitted(cli, cli->session->home, export.rows_with_others); }
    if (exit == CLI_OK && has_records && (rescues || export.rows_with_leases > 0)) {
        cli_warn(cli, "warning: the export omits leases, so imported keys never expire");
    }
    if (exit == CLI_OK && export.stray_rows > 0) {
        cli_warn_always(cli, "warning: rows omitted because they are not documents: %" PRIu64,
                        export.stray_rows);
    }
    writer_deinit(&export.writer);
    return exit == CLI_OK && rescue.missing > 0 ? CLI_PARTIAL : exit;
}

// The options override the file name.
static enum cli_exit choose_format(struct cli *cli, const char *path, struct writer_options *out) {
    const struct writer_name name = writer_parse_name(path);
    const char *format = args_text(&cli->args, "format");
    const char *compression = args_text(&cli->args, "compression");
    *out = name.options;
    if (strcmp(compression, "auto") != 0) {
        out->gzip = strcmp(compression, "gzip") == 0;
    } else if (name.unsupported_compression) {
        return cli_usage(
            cli,
            "%.150s: unsupported compression or archive format; use .gz, or pipe standard output"
            " through another program",
            path);
    }
    if (strcmp(format, "auto") != 0) {
        const enum status st = rows_parse_format(format, &out->format);
        ASSERT(st == STATUS_OK);
    } else if (name.unsupported_format) {
        return cli_usage(
            cli,
            "%.150s: unsupported file format; use .jsonl, .json, .csv or .tsv, or override the "
            "name with --format",
            path);
    }
    if (out->format == ROWS_AUTO) { out->format = ROWS_JSONL; }
    return CLI_OK;
}

static enum cli_exit run_range(struct cli *cli, const struct range *range) {
    const char *path = args_operand(&cli->args, 1);
    uint64_t at = 0;
    enum cli_exit exit = read_options_timestamp(cli, "at", &at);
    if (exit != CLI_OK) { return exit; }
    if (at == 0 && args_has(&cli->args, "at")) {
        return cli_usage(cli, "--at: 0 is not a valid read timestamp");
    }
    if (at != 0 && args_flag(&cli->args, "rescue")) {
        return cli_usage(cli, "--rescue cannot be used with --at");
    }
    struct writer_options format;
    exit = choose_format(cli, path != NULL ? path : "-", &format);
    if (exit != CLI_OK) { return exit; }
    if (path == NULL || strcmp(path, "-") == 0) {
        return export_to(cli, range, at, format, cli->out);
    }
    struct output output;
    int error = output_open(&output, path);
    if (error == 0) {
        exit = export_to(cli, range, at, format, output.file);
        error = output_close(&output, exit == CLI_OK || exit == CLI_PARTIAL);
    }
    if (error == 0 || (exit != CLI_OK && exit != CLI_PARTIAL)) { return exit; }
    struct err err = {0};
    (void)err_set(&err, STATUS_IO, "%.150s: %s", path, strerror(error));
    return cli_fail_err(cli, &err, NULL);
}

static enum cli_exit run(struct cli *cli) {
    struct range range;
    enum cli_exit exit = range_init(cli, &range);
    if (exit != CLI_OK) { return exit; }
    exit = run_range(cli, &range);
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {
    RANGE_OPTIONS,
    DOCUMENT_OPTION_COLLECTION(
        "export only the documents of this collection, as {\"key\": ..., \"document\": {...}}"),
    {.name = "at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "export the state at this time; accepts the same formats as `kv get --at`"},
    {.name = "rescue",
     .kind = ARGS_FLAG,
     .help = "export without a quorum: the rows that this node holds, and the rest from any "
             "replica; recent commits may be missing; exits with 4 if a key range is unavailable"},
    {.name = "lossy",
     .kind = ARGS_FLAG,
     .help = "leave out concurrent values, etcd leases and a collection's rows that are not "
             "documents instead of failing, and accept a home that is catching up"},
    {.name = "format",
     .kind = ARGS_CHOICE,
     .placeholder = "FORMAT",
     .help = "output format: jsonl, json, csv or tsv; auto follows the file name, or else is jsonl",
     .fallback = "auto",
     .choices = "auto|jsonl|json|csv|tsv"},
    {.name = "compression",
     .kind = ARGS_CHOICE,
     .placeholder = "gzip|none",
     .help = "output compression; auto uses gzip if the file name ends in .gz",
     .fallback = "auto",
     .choices = "auto|gzip|none"},
};

const struct cli_command commands_kv_export = {
    .noun = "kv",
    .verb = "export",
    .operands = "KEYSPACE [FILE|-]",
    .summary = "export rows as JSON, CSV or TSV, in key order",
    .details =
        "Writes a consistent snapshot of all shards that `kv import` reads back unchanged, "
        "including expiry times and the types of counters, sets and registers. The extension of "
        "FILE selects the format: .jsonl, .json, .csv or .tsv, optionally followed by .gz. In "
        "CSV and TSV, text that a spreadsheet would evaluate is escaped with an apostrophe. FILE"
        " is replaced only after the export completes. A new FILE is readable only by its owner.",
    .examples = "  lightcone kv export users users.jsonl\n"
                "  lightcone kv export users users.csv.gz\n"
                "  lightcone kv export shop shop.jsonl --tuples   # tuple keys as arrays\n"
                "  lightcone kv export shop orders.jsonl --collection orders\n"
                "  lightcone kv export users --prefix 4 | head -3\n",
    .operand_min = 1,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
