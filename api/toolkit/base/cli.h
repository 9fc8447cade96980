// SPDX-License-Identifier: Apache-2.0
// cli.h - one run of the `lightcone` command: streams, what the line asked for, how to report.
// Invariants: results go to out, everything else to err; with --format json, out carries one JSON
//             value (of watch: one a line) and nothing else; the exit code says what became of the
//             request.
// Ownership:  streams are borrowed; the rest belongs to cli_run.
// Thread:     one, from start to end.
// See:        api/toolkit/base/README.md; tests/unit/api/cli/cli_test.c
#pragma once

#include "api/toolkit/base/args.h"
#include "api/toolkit/base/table.h"
#include "dataplane/base/err.h"

#include <jansson.h>

#include <stdio.h>

enum cli_exit {
    CLI_OK = 0,
    CLI_FAILED = 1,
    CLI_USAGE = 2,
    CLI_UNKNOWN = 3,  // a commit may have happened or not
    CLI_PARTIAL = 4,  // the result was printed, but a part of it is missing
};

enum cli_format { CLI_TABLE, CLI_JSON };

struct cli;
struct command_table;
struct session;

// A command: `noun verb`, or `noun` alone when verb is NULL. Constants, one a file.
struct cli_command {
    const char *noun;
    const char *verb;
    const char *operands;  // "KEYSPACE KEY", as shown in help
    const char *summary;   // one line, no full stop
    const char *details;   // sentences, wrapped by the help; may be NULL
    const char *examples;  // lines; an explanation follows "  # "
    uint32_t operand_min;
    uint32_t operand_max;
    bool takes_data;  // operands are KEYSPACE, KEY, then values: they may begin with a dash
    struct args_table options;
    enum cli_exit (*run)(struct cli *cli);
    bool takes_command;        // operands are KEYSPACE, KEY, then a command line
    bool runs_until_stopped;   // so its JSON warnings cannot wait for its end
    bool uses_data;            // reads, writes or deletes keys or messages
    bool any_cluster_version;  // also runs below CLUSTER_VERSION_MIN, to repair or diagnose that
};

struct cli {
    // Set by the caller of cli_run.
    FILE *in;
    FILE *out;
    FILE *err;
    bool in_terminal;
    bool out_terminal;
    bool err_terminal;
    bool colour;              // allowed at all (NO_COLOR)
    uint32_t width;           // of the terminal; 0 = unknown
    bool in_transaction;      // of a shell, which a command cannot join
    const struct cli *shell;  // supplies the global options that the line omits; may be NULL
    // Set by cli_run.
    const struct command_table *commands;
    const struct cli_command *command;
    struct args args;
    enum cli_format format;
    bool quiet;
    bool verbose;  // set by commands that have --verbose
    uint32_t timeout_ms;
    bool has_timeout;                  // it was given, on the line or to the shell
    const char *address;               // as given; NULL = not given
    const char *certs;                 // likewise
    bool cut_off;                      // the command has stopped because out is broken
    char isolation[ERR_MESSAGE_SIZE];  // what the node in use says if it is isolated, or empty
    bool escapes;                      // --escape
    uint64_t escaped_count;            // fields for a pipe that held a separator
    int write_error;                   // errno of the first write to out that failed; 0 = none did
    const char *future_option;         // an option whose time is not in the past; NULL = none
    bool holds_reports;                // the JSON error and warnings wait for cli_release_reports
    struct session *session;           // see session_connect; closed when the command ends
    enum cli_exit failure;             // the exit code after ASK has returned NULL
    bool tuples;                       // --tuples
    _Atomic uint64_t stale_ns;         // when a CALL_PREFERS_FRESH last fell back; 0 = never
};

// --- For commands

// What went wrong, as people and programs want to know it. Only status or message is needed.
struct cli_error {
    enum status status;
    const char *field;         // NULL or empty = none
    uint64_t limit;            // 0 = none
    const char *message;       // NULL or empty = the text of status
    const char *hint;          // what to do next; NULL = none
    uint64_t stock_elsewhere;  // 0 = none
    const char *reason;        // ErrorDetail.reason; NULL or empty = none
};

// Reports on err (a JSON object with --format json) and returns the exit code that fits.
enum cli_exit cli_fail(struct cli *cli, const struct cli_error *error);
enum cli_exit cli_fail_text(struct cli *cli, enum status st, const char *message, const char *hint);
// The same from a status and its err.
enum cli_exit cli_fail_err(struct cli *cli, const struct err *err, const char *hint);
// A wrong line: reports with a pointer to the help; CLI_USAGE.
enum cli_exit cli_usage(struct cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Prints on err what a script's log should hold too, as JSON with --format json. Silent with
// --quiet. Any thread may call it.
void cli_warn(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
// Like cli_warn, but also with --quiet: for a result that lacks data.
void cli_warn_always(struct cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Prints a remark on err, but only in text mode, when out is a terminal or with --verbose.
void cli_note(struct cli *cli, const char *format, ...) __attribute__((format(printf, 2, 3)));
enum cli_exit cli_exit_of(enum status st);
// Scripts parse err as one JSON value, so the error and warnings between these calls are combined.
void cli_hold_reports(struct cli *cli);
// For a command that opens files or connections for each keyspace or job.
void cli_raise_file_limit(void);
void cli_release_reports(struct cli *cli);

// How tables are to look on out.
struct table_style cli_style(const struct cli *cli);
// Prints and drops the value.
void cli_print_json(struct cli *cli, json_t *value);

// Returns CLI_FAILED once a write to out has failed; the caller returns it, and cli_run reports it.
// Call it right after a write.
NODISCARD enum cli_exit cli_written(struct cli *cli);
// Flushes out. cli_run reports a failure.
void cli_flush(struct cli *cli);
// Flushes out, reports a failed write, and returns the final exit code.
enum cli_exit cli_check_written(struct cli *cli, enum cli_exit exit);
// Appends a key or value to a line of out, and `separator`: a tab or a newline. The bytes are
// escaped for a terminal, with --escape, and when they hold a newline or their separator.
void cli_add_field(struct cli *cli, struct buf *line, struct slice bytes, char separator);

// --- JSON members

// Beyond 2^53, which many readers round, also "name_string".
void cli_json_u64(json_t *object, const char *name, uint64_t v);
// NULL is null.
void cli_json_string(json_t *object, const char *name, const char *text);
void cli_json_bool(json_t *object, const char *name, bool v);
// Takes ownership of the value.
void cli_json_set(json_t *object, const char *name, json_t *value);
// Adds an empty array, which the object owns, and returns it.
json_t *cli_json_array(json_t *object, const char *name);
// "name" when the bytes are text, else "name_base64".
void cli_json_bytes(json_t *object, const char *name, struct slice bytes);
// "name" as a decimal string (64 bits do not fit a double), "name_text" as a time.
void cli_json_timestamp(json_t *object, const char *name, uint64_t timestamp);
