// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/read_options.h"
#include "api/tools/query/query.h"
#include "dataplane/base/plural.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

static enum cli_exit take_statement(struct cli *cli, const char **out) {
    *out = args_operand(&cli->args, 1);
    if (*out == NULL && (cli->in_terminal || cli->shell != NULL)) {
        return cli_usage(cli, "missing operand: expected a statement, or - for standard input");
    }
    if (*out != NULL && strcmp(*out, "-") != 0) { return CLI_OK; }
    // One more byte shows whether the statement is too long.
    char *text = arena_alloc(QUERY_SQL_SIZE_MAX + 2, 1);
    const size_t size = fread(text, 1, QUERY_SQL_SIZE_MAX + 1, cli->in);
    if (ferror(cli->in)) {
        return cli_fail_text(cli, STATUS_IO, arena_format("standard input: %s", strerror(errno)),
                             NULL);
    }
    if (size == 0) { return cli_usage(cli, "expected a statement on standard input"); }
    if (strlen(text) != size) { return cli_usage(cli, "the statement contains a NUL byte"); }
    *out = text + (strncmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);  // a byte order mark
    return CLI_OK;
}

static enum query_format take_format(struct cli *cli) {
    static const char *const names[] = {[QUERY_TABLE] = "table",
                                        [QUERY_CSV] = "csv",
                                        [QUERY_JSON] = "json",
                                        [QUERY_JSONL] = "jsonl"};
    const char *name = args_has(&cli->args, "format") ? args_text(&cli->args, "format") : NULL;
    enum query_format format = cli->format == CLI_JSON ? QUERY_JSON : QUERY_TABLE;
    for (size_t i = 0; name != NULL && i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(name, names[i]) == 0) { format = (enum query_format)i; }
    }
    if (cli->format != CLI_JSON && (format == QUERY_JSON || format == QUERY_JSONL)) {
        cli->format = CLI_JSON;  // for errors
        cli_hold_reports(cli);
    }
    return format;
}

static void take_parameters(const struct cli *cli, struct query_options *options) {
    const char **parameters = arena_alloc(cli->args.value_count + 1, sizeof(*parameters));
    size_t count = 0;
    while ((parameters[count] = args_list(&cli->args, "param", count)) != NULL) {
        count++;
    }
    options->parameters = parameters;
    options->parameter_count = count;
}

static void print_statistics(struct cli *cli, const struct query_report *report) {
    cli_warn_always(cli,
                    "%" PRIu64 " row%s from %" PRIu64 " document%s, with %" PRIu64
                    " request%s in %" PRIu64 " round trip%s, at snapshot %" PRIu64,
                    report->rows, plural(report->rows), report->documents,
                    plural(report->documents), report->requests, plural(report->requests),
                    report->round_trips, plural(report->round_trips), report->snapshot);
}

static enum cli_exit run(struct cli *cli) {
    struct query_output output = {cli->out, take_format(cli), .bold = cli_style(cli).colour};
    struct query_options options = {.memory_max = args_number(&cli->args, "memory"),
                                    .timeout_ms = cli->has_timeout ? cli->timeout_ms : 0,
                                    .is_interrupted = interrupt_came,
                                    .output = &output};
    take_parameters(cli, &options);
    enum cli_exit exit = read_options_timestamp(cli, "at", &options.at);
    if (exit == CLI_OK && options.at == 0 && args_has(&cli->args, "at")) {
        exit = cli_usage(cli, "--at: 0 is not a valid read timestamp");
    }
    if (exit == CLI_OK) { exit = take_statement(cli, &options.sql); }
    if (exit != CLI_OK) { return exit; }
    exit = session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    const struct session *session = cli->session;
    home_warn_if_incomplete(cli, session->client, session->home);
    struct query_cluster cluster = {session->client, session->keyspace, cli->timeout_ms};
    options.source = query_source_of(&cluster);

    struct query_report report;
    interrupt_catch();
    const enum status st = query_run(&options, &report);
    interrupt_release();
    if (output.write_error != 0) {
        cli->write_error = output.write_error;
        return cli_written(cli);
    }
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &report.err, report.hint[0] != '\0' ? report.hint : NULL);
    }
    if (args_flag(&cli->args, "stats")) {
        print_statistics(cli, &report);
    } else {
        cli_note(cli, "%" PRIu64 " row%s", report.rows, plural(report.rows));
    }
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "format",
     .kind = ARGS_CHOICE,
     .placeholder = "FORMAT",
     .help = "output format: table, csv, json for an array of objects, or jsonl for "
             "one object per line",
     .fallback = "table",
     .choices = "table|csv|json|jsonl"},
    {.name = "param",
     .kind = ARGS_LIST,
     .placeholder = "NAME=VALUE",
     .help = "set the parameter :NAME; a value that is valid JSON has its JSON type, and any other "
             "is text"},
    {.name = "at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "query the state at this time; accepts the same formats as `kv get --at`"},
    {.name = "memory",
     .kind = ARGS_NUMBER,
     .placeholder = "SIZE",
     .unit = UNITS_BYTES,
     .help = "memory limit for sorting, grouping and cached documents",
     .fallback = "256MiB",
     .number_min = UINT64_C(32) << 20,
     .number_max = UINT64_C(1) << 40},
    {.name = "stats",
     .kind = ARGS_FLAG,
     .help = "print the snapshot, and how many documents were read, to standard error"},
};

const struct cli_command commands_query = {
    .noun = "query",
    .operands = "KEYSPACE [SQL|-]",
    .summary = "run a read-only SQL query over collections",
    .details =
        "Runs one SELECT in SQLite's dialect, at one snapshot. Each collection is a table with the "
        "columns key, doc and its indexed fields. Read any other field as doc->>'name', and look "
        "in an array with has(tags, 'red'). Indexed times are shown in UTC, and compare correctly "
        "with dates, times in any zone and datetime(). Put EXPLAIN before the statement to see "
        "which indexes it uses. If given, --timeout limits the whole query.",
    .examples = "  lightcone query shop \"SELECT status, count(*) FROM payments GROUP BY status\"\n"
                "  lightcone query shop \"SELECT doc FROM users WHERE city = :c\" --param c=Oslo\n"
                "  lightcone query shop \"EXPLAIN SELECT * FROM payments WHERE customer = 7\"\n"
                "  lightcone query shop --format csv --at -1h < report.sql\n",
    .operand_min = 1,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
