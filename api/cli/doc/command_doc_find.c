// SPDX-License-Identifier: Apache-2.0
// `doc find` and `doc count`. Each page is printed as it arrives, so memory does not grow.
#include "api/cli/doc/doc.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/collection_check.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/read_options.h"
#include "dataplane/codec/json_scan.h"

#include <inttypes.h>
#include <string.h>

enum { FIELDS_MAX = 20 };

struct finding {
    struct cli *cli;
    struct table_column columns[FIELDS_MAX + 1];  // the key, then the document or its fields
    uint32_t column_count;
    bool has_fields;
    uint64_t limit;  // 0 = none
    uint64_t count;  // printed so far
    bool has_begun;
    bool has_more;  // beyond the limit
    uint64_t snapshot;
    struct lc_certificate certificate;
    struct buf *cursor;  // of the last document
    struct buf *text;    // scratch, like the next
    struct buf *part;
};

static enum cli_exit read_columns(struct finding *self) {
    const char *list = args_text(&self->cli->args, "fields");
    self->columns[self->column_count++] = (struct table_column){.title = "KEY"};
    self->has_fields = list != NULL;
    if (list == NULL) {
        self->columns[self->column_count++] = (struct table_column){"DOCUMENT", .elastic = true};
        return CLI_OK;
    }
    if (self->cli->format == CLI_JSON) {
        return cli_usage(self->cli, "--fields cannot be used with --format json");
    }
    do {
        const size_t size = strcspn(list, ",");
        const struct slice path = text_trim(slice_make(list, size));
        if (path.size == 0 || self->column_count > FIELDS_MAX) {
            return cli_usage(self->cli, "--fields: expected 1 to %d paths, separated by commas",
                             FIELDS_MAX);
        }
        self->columns[self->column_count++] = (struct table_column){
            arena_format("%.*s", (int)path.size, (const char *)path.data), .elastic = true};
        list += size;
    } while (*list++ != '\0');
    return CLI_OK;
}

// It is no error, because a script may well read a collection before its first write.
static void warn_if_unknown(const struct finding *self, const struct lc_doc_find *find) {
    struct cli *cli = self->cli;
    if (self->count > 0 || find->index != NULL || cli->quiet) { return; }
    const struct lc_collection collection = {find->keyspace, find->collection, cli->timeout_ms};
    struct err err = {0};
    if (collection_check_exists(cli->session->client, &collection, find->snapshot, &err) ==
        STATUS_NOT_FOUND) {
        cli_warn(cli, "warning: %s", err.message);
    }
}

// --- Rows

// Appends a cell, which is safe on a terminal and has no tab. A string field loses its quotes.
static void add_cell(struct finding *self, const struct lc_document *document, uint32_t column) {
    buf_reset(self->part);
    if (column == 0) {
        doc_add_primary(self->part, document->key);
        document_key_add_text(self->text, buf_slice(self->part));
        return;
    }
    struct slice value = json_scan_value(document->json);
    if (self->has_fields) {
        value = json_find(value, slice_from_string(self->columns[column].title));
    } else if (value.size == 0) {
        text_escape(self->text, document->json, TEXT_LINE);
    }
    if (json_kind_of(value) == JSON_KIND_STRING && json_unquote(self->part, value) == STATUS_OK) {
        text_escape(self->text, buf_slice(self->part), TEXT_LINE);
    } else if (value.size > 0) {
        document_add_safely(self->text, value);
    }
}

static void print_table(struct finding *self, const struct lc_document *documents, uint32_t count) {
    struct table table;
    table_init(&table, self->columns, self->column_count);
    for (uint32_t i = 0; i < count * self->column_count; i++) {
        buf_reset(self->text);
        add_cell(self, &documents[i / self->column_count], i % self->column_count);
        table_cell_escaped(&table,
                           self->text->size > 0 ? buf_slice(self->text) : SLICE_LITERAL("-"));
    }
    if (count > 0) { table_print(&table, self->cli->out, cli_style(self->cli)); }
    table_deinit(&table);
}

static void add_line(struct finding *self, const struct lc_document *document) {
    for (uint32_t column = 0; column < self->column_count; column++) {
        add_cell(self, document, column);
        text_add_string(self->text, column + 1 < self->column_count ? "\t" : "\n");
    }
}

static void add_object(struct finding *self, const struct lc_document *document, bool is_first) {
    text_add_string(self->text, is_first ? "\n{" : ",\n{");
    buf_reset(self->part);
    doc_add_primary(self->part, document->key);
    document_add_key_member(self->text, buf_slice(self->part));
    document_add_member(self->text, "document", document->json);
    json_t *members = json_object();
    cli_json_timestamp(members, "version", document->version);
    lifetime_json(members, document->expires_at);
    cli_json_bytes(members, "cursor", document->cursor);
    change_json_close(self->text, members);
}

static void print_lines(struct finding *self, const struct lc_document *documents, uint32_t count) {
    buf_reset(self->text);
    for (uint32_t i = 0; i < count; i++) {
        if (self->cli->format == CLI_JSON) {
            add_object(self, &documents[i], self->count + i == 0);
        } else {
            add_line(self, &documents[i]);
        }
    }
    if (count > 0) { (void)fwrite(self->text->data, 1, self->text->size, self->cli->out); }
}

// One document more than the limit is requested, which shows whether any follow.
static bool print_page(void *ctx, const struct lc_doc_result *page) {
    struct finding *self = ctx;
    struct cli *cli = self->cli;
    if (!self->has_begun && cli->format == CLI_JSON) {
        (void)fprintf(cli->out, "%s,\"documents\":[",
                      text_string(doc_json_open(cli, (struct lc_doc_key){0})));
    }
    if (!self->has_begun) { self->certificate = page->result.certificate; }
    self->has_begun = true;
    self->snapshot = page->snapshot;
    self->has_more = self->limit != 0 && self->count + page->document_count > self->limit;
    const uint32_t count =
        self->has_more ? (uint32_t)(self->limit - self->count) : page->document_count;
    (cli->out_terminal && cli->format != CLI_JSON ? print_table
                                                  : print_lines)(self, page->documents, count);
    self->count += count;
    if (count > 0) {
        buf_reset(self->cursor);
        text_add(self->cursor, page->documents[count - 1].cursor);
    }
    return cli_written(cli) == CLI_OK;
}

static void print_end(struct finding *self) {
    struct cli *cli = self->cli;
    read_options_note(cli, cli->session, &self->certificate);
    if (cli->format != CLI_JSON) {
        cli_note(cli, "%" PRIu64 " document%s", self->count, self->count == 1 ? "" : "s");
        if (self->has_more) {
            cli_note(cli, "more follow; continue with --after %s", text_string(self->cursor));
        }
        return;
    }
    json_t *members = json_object();
    cli_json_u64(members, "count", self->count);
    cli_json_string(members, "after", self->has_more ? text_string(self->cursor) : NULL);
    cli_json_timestamp(members, "snapshot", self->snapshot);
    session_json_token(members, cli->session);
    buf_reset(self->text);
    change_json_close(self->text, members);
    (void)fprintf(cli->out, "\n]%s\n", text_string(self->text));
}

static enum cli_exit run_find(struct cli *cli) {
    struct finding self = {cli, .limit = args_number(&cli->args, "limit"), .cursor = doc_buffer(),
                           .text = doc_buffer(), .part = doc_buffer()};
    struct lc_doc_find find;
    enum cli_exit exit = read_columns(&self);
    if (exit == CLI_OK) { exit = doc_read_selection(cli, &find); }
    if (exit != CLI_OK) { return exit; }
    const char *after = args_text(&cli->args, "after");
    find.after = after != NULL ? slice_from_string(after) : SLICE_EMPTY;
    find.reverse = args_flag(&cli->args, "reverse");
    find.limit = (uint32_t)(self.limit + (self.limit != 0));
    const struct lc_doc_pages pages = {cli->timeout_ms, print_page, &self};
    struct err err = {0};
    if (lc_doc_find_all(cli->session->client, &find, &pages, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, self.has_begun ? "the output is incomplete" : NULL);
    }
    warn_if_unknown(&self, &find);
    if (cli_written(cli) == CLI_OK) { print_end(&self); }
    return cli_written(cli);
}

// --- Counting

static bool count_page(void *ctx, const struct lc_doc_result *page) {
    struct finding *self = ctx;
    self->count += page->count;
    self->snapshot = page->snapshot;
    self->certificate = page->result.certificate;
    return true;
}

static enum cli_exit run_count(struct cli *cli) {
    struct finding self = {.cli = cli};
    struct lc_doc_find find;
    const enum cli_exit exit = doc_read_selection(cli, &find);
    if (exit != CLI_OK) { return exit; }
    find.count_only = true;
    const struct lc_doc_pages pages = {cli->timeout_ms, count_page, &self};
    struct err err = {0};
    if (lc_doc_find_all(cli->session->client, &find, &pages, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    warn_if_unknown(&self, &find);
    read_options_note(cli, cli->session, &self.certificate);
    if (cli->format != CLI_JSON) {
        (void)fprintf(cli->out, "%" PRIu64 "\n", self.count);
        return CLI_OK;
    }
    json_t *members = json_object();
    cli_json_u64(members, "count", self.count);
    cli_json_timestamp(members, "snapshot", self.snapshot);
    session_json_token(members, cli->session);
    doc_json_print(cli, doc_json_open(cli, (struct lc_doc_key){0}), members);
    return CLI_OK;
}

// --- The table

#define TEXT(option, value, text) \
    { .name = (option), .kind = ARGS_TEXT, .placeholder = (value), .help = (text) }
#define BOUND_OPTIONS                                                                         \
    TEXT("start", "VALUE", "inclusive lower bound of the index's next field, or of the key"), \
        TEXT("above", "VALUE", "exclusive lower bound"),                                      \
        TEXT("end", "VALUE", "exclusive upper bound"),                                        \
        TEXT("through", "VALUE", "inclusive upper bound"), DOC_OPTION_LITERAL
#define SELECTION_DETAILS                                                                        \
    "Each VALUE must equal the next field of INDEX, and is read as that field's type. null "     \
    "matches a missing field, and JSON quotes ('\"null\"') give an exact string. A time may be " \
    "a date, which begins at 00:00 UTC, or anything that --at accepts, such as -7d. Without an " \
    "index, the bounds apply to the key. "

static const struct args_option find_options[] = {
    BOUND_OPTIONS,
    {.name = "reverse", .kind = ARGS_FLAG, .help = "list in descending order"},
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of documents",
     .number_min = 1,
     .number_max = 1000000000},
    TEXT("after", "CURSOR", "continue past the document with this cursor"),
    TEXT("fields", "PATH[,...]", "show these fields as columns, instead of the whole document"),
    READ_OPTIONS,
};

const struct cli_command commands_doc_find = {
    .noun = "doc",
    .verb = "find",
    .operands = "KEYSPACE COLLECTION [INDEX [VALUE...]]",
    .summary = "list documents in the order of an index, or of their keys",
    .details = SELECTION_DETAILS "All documents come from one snapshot. A terminal gets a table, "
                                 "and a pipe gets tab-separated lines without a header.",
    .examples = "  lightcone doc find shop users by_email ada@example.com\n"
                "  lightcone doc find shop orders by_customer 42 --start -7d --fields status\n"
                "  lightcone doc find shop users --limit 10 --format json\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 67,
    .options = {find_options, sizeof(find_options) / sizeof(find_options[0])},
    .uses_data = true,
    .run = run_find,
};

static const struct args_option count_options[] = {BOUND_OPTIONS, READ_OPTIONS};

const struct cli_command commands_doc_count = {
    .noun = "doc",
    .verb = "count",
    .operands = "KEYSPACE COLLECTION [INDEX [VALUE...]]",
    .summary = "count the documents that `doc find` would list",
    .details = SELECTION_DETAILS "The nodes count at one snapshot, and send no documents.",
    .examples = "  lightcone doc count shop users\n"
                "  lightcone doc count shop orders by_status failed\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 67,
    .options = {count_options, sizeof(count_options) / sizeof(count_options[0])},
    .uses_data = true,
    .run = run_count,
};
