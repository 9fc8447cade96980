// SPDX-License-Identifier: Apache-2.0
// The whole file is one transaction, tried again when it meets others: statements of the shell, a
// line each. What its reads bring is kept and printed once it is committed: an earlier try
// may have read something else.
#include "api/cli/kv/write.h"
#include "api/cli/shell/statement.h"
#include "api/client/lightcone_history.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/lines.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/session.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

enum { TXN_RUN_LINE_SIZE_MAX = 8 << 20, TXN_RUN_STEPS_MIN = 16 };

struct txn_run_step {
    struct statement statement;
    uint64_t line;
};

struct txn_run {
    struct cli *cli;
    struct txn_run_step *steps;
    size_t count;
    size_t capacity;
    const char *path;
    struct buf lines;    // table: what the last try read
    json_t *results;     // JSON: the same, by steps
    json_t *rows;        // JSON: of the step that runs
    struct err refusal;  // why the script gave the transaction up; OK = it did not

    struct statement_keys written;  // of the last try, for the sink
};

// --- Results of steps ---

static void keep_row(void *ctx, const struct statement *statement, struct slice key,
                     const struct lc_row *row) {
    struct txn_run *self = ctx;
    (void)statement;
    if (self->cli->format == CLI_JSON) {
        json_t *object = json_object();
        key_add_json(self->cli, object, "key", key);
        cli_json_bool(object, "found", row->found);
        if (row->found) { cli_json_bytes(object, "value", row->value); }
        // What this transaction wrote has no version yet.
        if (row->version != 0) { cli_json_timestamp(object, "version", row->version); }
        lifetime_json(object, lc_row_expires_at(row));
        home_json_others(object, "others", row);
        (void)json_array_append_new(self->rows, object);
    } else if (row->found) {
        key_add_field(self->cli, &self->lines, key, '\t');
        cli_add_field(self->cli, &self->lines, row->value, '\n');
        lifetime_add_field(self->cli, &self->lines, row);
        home_warn_of_others(self->cli, key, row);
    }
}

static void keep_step(struct txn_run *self, const struct txn_run_step *step, json_t *rows) {
    json_t *object = json_object();
    cli_json_u64(object, "line", step->line);
    cli_json_bytes(object, "step", step->statement.words[0]);
    (void)json_object_set_new(object, "rows", rows);
    (void)json_array_append_new(self->results, object);
}

static void forget(struct txn_run *self) {
    buf_reset(&self->lines);
    statement_keys_clear(&self->written);
    json_decref(self->results);
    self->results = json_array();
    self->refusal = (struct err){0};
}

// --- Steps ---

static bool is_reading(enum statement_kind kind) {
    return kind == STATEMENT_GET || kind == STATEMENT_SCAN;
}

static enum status run_step(struct txn_run *self, struct lc_txn *txn,
                            const struct txn_run_step *step) {
    const struct statement_sink sink = {
        keep_row, self, self->cli->session, self->cli->timeout_ms, &self->written, &self->lines};
    struct err err = {0};
    self->rows = json_array();
    const enum status st = statement_run(&step->statement, txn, &sink, &err);
    if (st == STATUS_OK && is_reading(step->statement.kind)) {
        keep_step(self, step, self->rows);
    } else {
        json_decref(self->rows);
    }
    if (st == STATUS_CONDITION_FAILED || self->lines.size > STATEMENT_OUTPUT_MAX) {
        err_wrap(&err, "%.120s:%" PRIu64, self->path, step->line);
        self->refusal = err;
    }
    return st;
}

static enum status run_steps(struct lc_txn *txn, void *ctx) {
    struct txn_run *self = ctx;
    enum status st = STATUS_OK;
    forget(self);
    lc_txn_set_note(txn, args_text(&self->cli->args, "note"));
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        st = run_step(self, txn, &self->steps[i]);
    }
    return st;
}

// --- Outcomes ---

static void print_json(struct txn_run *self, const struct session *session,
                       const struct lc_result *result) {
    char txn[2 * LC_TXN_ID_SIZE + 1];
    json_t *object = json_object();
    session_txn_text(result->txn, txn);
    cli_json_string(object, "keyspace", args_operand(&self->cli->args, 0));
    cli_json_string(object, "outcome", "committed");
    cli_json_string(object, "txn_id", txn);
    cli_json_timestamp(object, "timestamp", result->timestamp);
    cli_json_u64(object, "attempts", result->attempts);
    (void)json_object_set(object, "results", self->results);
    session_json_token(object, session);
    (void)json_object_set_new(object, "header", session_header_json(result));
    cli_print_json(self->cli, object);
}

static void print_text(struct txn_run *self, const struct lc_result *result) {
    char txn[2 * LC_TXN_ID_SIZE + 1];
    char timestamp[TEXT_SIZE];
    struct cli *cli = self->cli;
    if (self->lines.size > 0) { (void)fwrite(self->lines.data, 1, self->lines.size, cli->out); }
    (void)fprintf(cli->out, "committed at %s\n",
                  text_format_timestamp(result->timestamp, timestamp));
    session_txn_text(result->txn, txn);
    cli_note(cli, "transaction %s, attempt %" PRIu32, txn, result->attempts);
    // A transaction that only read has no entry in a log.
    if (result->certificate.method != LC_METHOD_NONE) { session_note_header(cli, result); }
}

static enum cli_exit fail(struct txn_run *self, const struct session *session,
                          const struct lc_result *result) {
    struct cli *cli = self->cli;
    // A rerun reads from a new snapshot, so it is not recognized as a retry.
    static const char rerun[] = "nothing was changed by this run; `lightcone txn status` shows "
                                "whether an earlier one with this ID committed";
    const bool has_id = args_text(&cli->args, "txn-id") != NULL;
    if (result->status == self->refusal.status && self->refusal.status != STATUS_OK) {
        return cli_fail_err(cli, &self->refusal, has_id ? rerun : "nothing was changed");
    }
    if (has_id && result->status == STATUS_INVALID_ARGUMENT && result->outcome != LC_UNKNOWN) {
        return session_fail(cli, result, rerun);
    }
    if (result->outcome != LC_UNKNOWN) {
        const char *cause = statement_hint(result, &self->written);
        const char *stored = write_stored_failure_hint(cli, result);
        if (cause == NULL || stored == NULL) {
            return session_fail(cli, result, cause != NULL ? cause : stored);
        }
        return session_fail(cli, result, arena_format("%s; %s", cause, stored));
    }
    char txn[2 * LC_TXN_ID_SIZE + 1];
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    session_txn_text(result->txn, txn);
    text_add_string(&hint, "lightcone ");
    write_add_status_command(&hint, home_full_name(session, args_operand(&cli->args, 0)),
                             result->home, txn);
    const enum cli_exit exit = session_fail(cli, result, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

static enum cli_exit run_script(struct txn_run *self, const uint8_t *txn) {
    struct cli *cli = self->cli;
    struct lc_reply reply = {0};
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    const struct lc_txn_options options = {
        .keyspace = cli->session->keyspace, .timeout_ms = cli->timeout_ms, .txn = txn};
    enum status st = lc_txn_run(cli->session->client, &options, run_steps, self, &reply);
    if (st != STATUS_OK) {
        exit = fail(self, cli->session, &reply.result);
    } else if (cli->format == CLI_JSON) {
        print_json(self, cli->session, &reply.result);
    } else {
        print_text(self, &reply.result);
    }
    lc_reply_free(&reply);
    return exit;
}

// --- The file ---

static enum status add_step(struct txn_run *self, struct slice line, uint64_t number,
                            struct err *err) {
    ARRAY_RESERVE(self->steps, self->count, self->capacity, TXN_RUN_STEPS_MIN);
    struct txn_run_step *step = &self->steps[self->count++];
    *step = (struct txn_run_step){.line = number};
    enum status st = statement_parse_keys(&step->statement, line, self->cli->tuples, err);
    if (st == STATUS_OK && step->statement.warning != NULL) {
        cli_warn(self->cli, "line %" PRIu64 ": %s", number, step->statement.warning);
    }
    if (st == STATUS_OK && step->statement.kind == STATEMENT_EMPTY) {
        statement_free(&step->statement);
        self->count--;
    } else if (st == STATUS_OK && !statement_is_data(step->statement.kind)) {
        st = err_set(err, STATUS_INVALID_ARGUMENT,
                     "\"%.40s\" is not one of get, scan, put, incr, delete, delete-range, assert, "
                     "assert-absent, emit, consume, add, remove, members, register",
                     (const char *)step->statement.words[0].data);
    }
    return st;
}

static enum status read_steps(struct txn_run *self, FILE *file, struct err *err) {
    struct lines lines;
    struct slice line;
    bool end = false;
    lines_init(&lines, file, TXN_RUN_LINE_SIZE_MAX);
    enum status st = lines_next(&lines, &line, &end, err);
    while (st == STATUS_OK && !end) {
        st = add_step(self, line, lines.number, err);
        if (st != STATUS_OK) { err_wrap(err, "line %" PRIu64, lines.number); }
        if (st == STATUS_OK) { st = lines_next(&lines, &line, &end, err); }
    }
    lines_deinit(&lines);
    return st;
}

static enum cli_exit read_script(struct txn_run *self) {
    struct cli *cli = self->cli;
    struct err err = {0};
    bool is_stdin = strcmp(self->path, "-") == 0;
    FILE *file = is_stdin ? cli->in : fopen(self->path, "re");
    enum status st = file == NULL ? err_set(&err, STATUS_IO, "%s", strerror(errno))
                                  : read_steps(self, file, &err);
    if (file != NULL && !is_stdin) { (void)fclose(file); }
    if (st == STATUS_INVALID_ARGUMENT) {
        return cli_usage(cli, "%.120s: %s", self->path, err.message);
    }
    if (st != STATUS_OK) {
        err_wrap(&err, "%.120s", self->path);
        return cli_fail_err(cli, &err, NULL);
    }
    return self->count > 0 ? CLI_OK : cli_usage(cli, "%.120s: contains no statements", self->path);
}

static enum cli_exit run(struct cli *cli) {
    struct txn_run self = {.cli = cli, .path = args_operand(&cli->args, 1)};
    uint8_t txn[LC_TXN_ID_SIZE];
    const char *given = args_text(&cli->args, "txn-id");
    enum cli_exit exit = given == NULL ? CLI_OK : session_txn_id(cli, given, txn);
    cli->verbose = args_flag(&cli->args, "verbose");
    buf_init(&self.lines, TEXT_BUF_MAX);
    statement_keys_init(&self.written);
    self.results = json_array();
    if (exit == CLI_OK) { exit = read_script(&self); }
    if (exit == CLI_OK) { exit = run_script(&self, given == NULL ? NULL : txn); }
    json_decref(self.results);
    buf_deinit(&self.lines);
    statement_keys_clear(&self.written);
    for (size_t i = 0; i < self.count; i++) {
        statement_free(&self.steps[i].statement);
    }
    mem_free(self.steps);
    return exit;
}

static const struct args_option options[] = {
    {.name = "txn-id",
     .kind = ARGS_TEXT,
     .placeholder = "HEX",
     .help = "transaction id, as 32 hexadecimal digits (default: a new id)"},
    WRITE_OPTION_NOTE,
    LIFETIME_VERBOSE_OPTION,
};

const struct cli_command commands_txn_run = {
    .noun = "txn",
    .verb = "run",
    .operands = "KEYSPACE FILE|-",
    .summary = "run a file as one transaction",
    .details =
        "FILE contains one shell statement per line: get KEY..., scan [START [END]] [limit N], "
        "put KEY VALUE [ttl DURATION|expires-at TIME], incr KEY [N] [ttl DURATION] [min N], delete "
        "KEY..., delete-range START END, assert KEY VALUE, assert-absent KEY, add KEY ELEMENT, "
        "remove KEY ELEMENT, members KEY..., register KEY VALUE, emit TOPIC KEY PAYLOAD "
        "[HEADER=VALUE...], or consume TOPIC KEY POSITION. Quote words that contain spaces. "
        "Escapes are the same as for `kv get`, and # starts a comment. All statements see one "
        "snapshot plus the transaction's earlier writes. On a conflict, the transaction is "
        "retried until --timeout. Read results are printed after the commit. Exit code 1 means "
        "that nothing was changed. Exit code 3 means that the transaction may have committed.",
    .examples = "  lightcone txn run bank transfer.txn\n"
                "  printf 'assert a 5\\nput a 4\\nincr b\\n' | lightcone txn run bank -\n"
                "  lightcone --format json txn run bank sums.txn | jq '.results[0].rows'\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
