// SPDX-License-Identifier: Apache-2.0
// `doc index list`, `create`, `drop` and `verify`.
#include "api/cli/doc/doc.h"
#include "api/client/lightcone_warning.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/index_change.h"
#include "api/toolkit/session/read_options.h"
#include "txn/collection/collection_value.h"

#include <inttypes.h>
#include <string.h>

enum { FIRST_FIELD = 3 };

#define TYPES "string, integer, int64, number, boolean or time"

// --- Listing

void doc_describe_index(struct columns *out, const struct lc_index *index) {
    columns_text(out, "NAME", "name", index->name);
    json_t *fields = cli_json_array(out->json, "fields");
    struct buf *cell = doc_buffer();
    for (const struct lc_index_field *it = index->fields; it < index->fields + index->field_count;
         it++) {
        (void)json_array_append_new(fields,
                                    json_pack("{s:s,s:s}", "path", it->path, "type", it->type));
        text_add_string(cell, cell->size > 0 ? " " : "");
        text_escape(cell, slice_from_string(arena_format("%s:%s", it->path, it->type)), TEXT_LINE);
    }
    columns_cell_escaped(out, "FIELDS", buf_slice(cell));
    cli_json_bool(out->json, "unique", index->unique);
    columns_cell(out, "UNIQUE", "%s", index->unique ? "yes" : "no");
    cli_json_bool(out->json, "ready", index->ready);
    columns_cell(out, "STATE", "%s", index->ready ? "ready" : "incomplete");
}

static enum cli_exit run_list(struct cli *cli) {
    struct lc_snapshot snapshot;
    struct lc_collection collection;
    enum cli_exit exit = read_options_take(cli, &snapshot);
    if (exit == CLI_OK) { exit = doc_connect(cli, &collection); }
    if (exit != CLI_OK) { return exit; }
    struct lc_indexes indexes;
    struct err err = {0};
    if (lc_index_list(cli->session->client, &collection, &snapshot, &indexes, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    struct columns *out = columns_create(cli);
    bool are_ready = true;
    for (uint32_t i = 0; i < indexes.count; i++) {
        doc_describe_index(columns_row(out), &indexes.items[i]);
        are_ready = are_ready && indexes.items[i].ready;
    }
    columns_show(out, "indexes", NULL, "NAME, FIELDS, UNIQUE, STATE");
    if (!are_ready) { cli_note(cli, "repeat `doc index create` to finish an incomplete index"); }
    read_options_note(cli, cli->session, &indexes.certificate);
    lc_indexes_free(&indexes);
    return CLI_OK;
}

// --- Creating and dropping

static void report_change(struct cli *cli, const struct index_change *change, const char *name) {
    const struct lc_index_progress *progress = &change->progress;
    if (cli->format == CLI_JSON) {
        json_t *members = json_object();
        cli_json_string(members, "index", name);
        cli_json_bool(members, "changed", progress->changed);
        if (change->create != NULL) { cli_json_u64(members, "indexed", progress->indexed); }
        doc_json_print(cli, doc_json_open(cli, (struct lc_doc_key){0}), members);
        return;
    }
    const char *shown = arena_escape(slice_from_string(name));
    if (change->create == NULL) {
        (void)fprintf(cli->out, "index %s %s\n", shown,
                      progress->changed ? "dropped" : "does not exist");
    } else if (progress->changed || progress->indexed > 0) {
        (void)fprintf(cli->out, "index %s %s: %" PRIu64 " document%s indexed\n", shown,
                      progress->changed ? "created" : "completed", progress->indexed,
                      progress->indexed == 1 ? "" : "s");
    } else {
        (void)fprintf(cli->out, "index %s already exists\n", shown);
    }
}

// An import of CSV makes strings, which is also what a time must be.
static bool rejects_strings(const struct lc_index *index) {
    for (uint32_t i = 0; index != NULL && i < index->field_count; i++) {
        const struct slice type = slice_from_string(index->fields[i].type);
        if (!slice_has_prefix(type, SLICE_LITERAL("string")) &&
            !slice_has_prefix(type, SLICE_LITERAL("time"))) {
            return true;
        }
    }
    return false;
}

static const char *hint_for(const struct lc_result *result, const struct lc_index *create) {
    if (status_is_retryable(result->status) || result->status == STATUS_DEADLINE_EXCEEDED ||
        result->status == STATUS_UNKNOWN_OUTCOME) {
        return "repeat the command to resume";
    }
    return slice_equal(lc_result_reason(result), SLICE_LITERAL("WRONG_TYPE")) &&
                   rejects_strings(create)
               ? "if the value is a string from CSV or TSV, repeat `kv import` "
                 "with --replace --types COLUMN:TYPE"
               : NULL;
}

static enum cli_exit change_index(struct cli *cli, const struct lc_index *create) {
    struct lc_collection collection;
    enum cli_exit exit = doc_connect(cli, &collection);
    if (exit != CLI_OK) { return exit; }
    const char *name = args_operand(&cli->args, 2);
    struct index_change change = {collection.name, create, .drop = name};
    struct lc_reply reply;
    const enum status st = index_change_run(cli, &change, &reply);
    if (st == STATUS_OK) {
        report_change(cli, &change, name);
    } else {
        exit = session_fail(cli, &reply.result, hint_for(&reply.result, create));
    }
    lc_reply_free(&reply);
    return exit;
}

static enum cli_exit run_create(struct cli *cli) {
    const size_t count = cli->args.operand_count - FIRST_FIELD;
    struct lc_index_field *fields = arena_alloc(count, sizeof(*fields));
    for (size_t i = 0; i < count; i++) {
        const char *text = args_operand(&cli->args, FIRST_FIELD + i);
        const char *colon = strrchr(text, ':');
        enum collection_type type = COLLECTION_TYPE_STRING;
        bool is_array = false;
        if (colon == NULL ||
            !collection_type_parse(slice_from_string(colon + 1), &type, &is_array)) {
            return cli_usage(cli, "\"%.60s\": expected PATH:TYPE, where TYPE is " TYPES, text);
        }
        fields[i] =
            (struct lc_index_field){arena_format("%.*s", (int)(colon - text), text), colon + 1};
    }
    return change_index(cli,
                        &(struct lc_index){args_operand(&cli->args, 2), fields, (uint32_t)count,
                                           .unique = args_flag(&cli->args, "unique")});
}

static enum cli_exit run_drop(struct cli *cli) {
    return change_index(cli, NULL);
}

// --- Verifying. Problems are printed as they are found, because there may be any number.

struct verifying {
    struct cli *cli;
    uint64_t count;
    uint64_t repaired_count;
    uint64_t repairable_count;
};

static void open_problems(struct cli *cli) {
    (void)fprintf(cli->out, "%s,\"problems\":[",
                  text_string(doc_json_open(cli, (struct lc_doc_key){0})));
}

static bool print_problem(void *ctx, const struct lc_index_problem *problem) {
    ARENA_SCOPE;
    struct verifying *self = ctx;
    struct cli *cli = self->cli;
    if (cli->format == CLI_JSON) {
        if (self->count == 0) { open_problems(cli); }
        struct buf *primary = doc_buffer();
        struct buf *line = doc_buffer();
        doc_add_primary(primary, problem->key);
        text_add_string(line, self->count == 0 ? "\n{" : ",\n{");
        document_add_key_member(line, buf_slice(primary));
        json_t *members = json_object();
        cli_json_string(members, "kind", problem->kind);
        cli_json_string(members, "index", problem->index[0] != '\0' ? problem->index : NULL);
        cli_json_bool(members, "repaired", problem->repaired);
        change_json_close(line, members);
        (void)fputs(text_string(line), cli->out);
    } else {
        (void)fprintf(cli->out, "%s\t%s\t%s%s\n", problem->kind,
                      problem->index[0] != '\0' ? arena_escape(slice_from_string(problem->index))
                                                : "-",
                      doc_key_text(problem->key), problem->repaired ? "\trepaired" : "");
    }
    self->count++;
    self->repaired_count += problem->repaired;
    self->repairable_count +=
        !problem->repaired && args_is_choice("missing|expiry|stale", problem->kind);
    return cli_written(cli) == CLI_OK;
}

static enum cli_exit report_problems(const struct verifying *self) {
    struct cli *cli = self->cli;
    const uint64_t left = self->count - self->repaired_count;
    if (cli->format == CLI_JSON) {
        if (self->count == 0) { open_problems(cli); }
        (void)fprintf(cli->out, "\n],\"count\":%" PRIu64 ",\"repaired\":%" PRIu64 "}\n",
                      self->count, self->repaired_count);
    } else if (self->count == 0) {
        (void)fputs("the indexes match the documents\n", cli->out);
    } else if (self->repaired_count > 0) {
        cli_warn(cli, "problems repaired: %" PRIu64, self->repaired_count);
    }
    if (left == 0) { return CLI_OK; }
    return cli_fail_text(
        cli, STATUS_CORRUPT,
        arena_format("%" PRIu64 " problem%s", left, left == 1 ? " remains" : "s remain"),
        self->repairable_count > 0
            ? "repeat the command with --repair"
            : "correct or delete those documents with `doc put` or `doc delete`");
}

static enum cli_exit run_verify(struct cli *cli) {
    struct lc_collection collection;
    const enum cli_exit exit = doc_connect(cli, &collection);
    if (exit != CLI_OK) { return exit; }
    struct verifying self = {.cli = cli};
    const struct lc_index_verify verify = {args_flag(&cli->args, "repair"), print_problem, &self};
    struct err err = {0};
    if (lc_index_verify(cli->session->client, &collection, &verify, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    // A closed pipe must not hide the problems from the exit code.
    if (cli->cut_off) {
        cli->cut_off = false;
        return CLI_FAILED;
    }
    return report_problems(&self);
}

// --- The table

static const struct args_option list_options[] = {READ_OPTIONS};

const struct cli_command commands_doc_index_list = {
    .noun = "doc",
    .verb = "index list",
    .operands = "KEYSPACE COLLECTION",
    .summary = "list the indexes of a collection",
    .examples = "  lightcone doc index list shop users\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {list_options, sizeof(list_options) / sizeof(list_options[0])},
    .uses_data = true,
    .run = run_list,
};

static const struct args_option create_options[] = {
    {.name = "unique",
     .kind = ARGS_FLAG,
     .help = "reject a second document with the same values, unless one of them is null"},
};

const struct cli_command commands_doc_index_create = {
    .noun = "doc",
    .verb = "index create",
    .operands = "KEYSPACE COLLECTION NAME FIELD...",
    .summary = "create an index and backfill it",
    .details = "FIELD is PATH:TYPE, such as address.city:string. TYPE is " TYPES
               ". One field may be an array, such as 'tags:string[]'. Writes "
               "continue meanwhile. If the command is interrupted, repeat it to resume. If a "
               "document does not fit, the index is dropped again, and the error names that "
               "document.",
    .examples = "  lightcone doc index create shop users by_email email:string --unique\n"
                "  lightcone doc index create shop orders by_customer customer:int64 placed:time\n",
    .operand_min = 4,
    .operand_max = 67,
    .options = {create_options, sizeof(create_options) / sizeof(create_options[0])},
    .uses_data = true,
    .run = run_create,
};

const struct cli_command commands_doc_index_drop = {
    .noun = "doc",
    .verb = "index drop",
    .operands = "KEYSPACE COLLECTION NAME",
    .summary = "drop an index, and delete its entries",
    .details = "Succeeds if there is no such index. If the command is interrupted, repeat it to "
               "delete the remaining entries.",
    .examples = "  lightcone doc index drop shop users by_email\n",
    .operand_min = 3,
    .operand_max = 3,
    .uses_data = true,
    .run = run_drop,
};

static const struct args_option verify_options[] = {
    {.name = "repair",
     .kind = ARGS_FLAG,
     .help = "write missing entries, correct their expiry times and delete stale ones"},
};

const struct cli_command commands_doc_index_verify = {
    .noun = "doc",
    .verb = "index verify",
    .operands = "KEYSPACE COLLECTION",
    .summary = "compare the indexes with the documents",
    .details = "Prints a line for each problem: its kind, the index and the document's key. "
               "--repair fixes the kinds missing, expiry and stale. A document that is invalid, "
               "or a duplicate of another, needs a new value. Exits with code 1 if any problem "
               "remains.",
    .examples = "  lightcone doc index verify shop users\n"
                "  lightcone doc index verify shop users --repair\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {verify_options, sizeof(verify_options) / sizeof(verify_options[0])},
    .uses_data = true,
    .run = run_verify,
};
