// SPDX-License-Identifier: Apache-2.0
// `shell`: statements of the small language (statement.h), and every other command without the
// program's name in front. Outside of begin and commit each statement is a transaction of its own,
// tried again by itself; inside, what was read may have been used by the person, so a conflict
// is reported and not tried again.
#include "api/cli/commands.h"
#include "api/cli/dispatch.h"
#include "api/cli/kv/write.h"
#include "api/cli/shell/line_editor.h"
#include "api/cli/shell/statement.h"
#include "api/client/stale.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/lines.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/session.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    SHELL_LINE_SIZE_MAX = 4 << 20,
    SHELL_PROMPT_SIZE = 160,
    SHELL_PATH_SIZE = 1024,
    SHELL_TXN_TIMEOUT_MS = 300000,
};

struct shell {
    struct cli *cli;
    struct session session;
    bool connected;
    char keyspace[128];
    const char *url_keyspace;  // NULL = no URL is in use
    struct lc_txn *txn;        // NULL = none is open
    struct input *script;      // NULL on a terminal
    bool quits;
    bool aborted;  // an error has ended the transaction, and the user has not yet
    char prompt[SHELL_PROMPT_SIZE];
    struct statement_keys written;  // of the current transaction, for the sink
};

static enum cli_exit complain(struct shell *self, enum status st, const char *message) {
    return cli_fail_text(self->cli, st, message, NULL);
}

// --- Keyspaces

static enum cli_exit use(struct shell *self, const char *keyspace) {
    if (self->url_keyspace != NULL && strcmp(keyspace, ".") == 0) { keyspace = self->url_keyspace; }
    if (self->txn != NULL) {
        return complain(self, STATUS_FAILED_PRECONDITION,
                        "cannot switch keyspaces while a transaction is open");
    }
    if (strlen(keyspace) >= sizeof(self->keyspace)) {
        return complain(self, STATUS_INVALID_ARGUMENT, "the keyspace name is too long");
    }
    enum cli_exit exit = CLI_OK;
    if (self->connected) {
        struct err err = {0};
        lc__stale_forget_names(self->session.client);
        const enum status st = home_resolve(&self->session, keyspace, &err);
        if (st != STATUS_OK) { exit = cli_fail_err(self->cli, &err, "lightcone keyspace list"); }
    } else {
        // `dev up` may have started a cluster since the last attempt.
        mem_free(self->cli->session->addresses);
        self->cli->session->addresses = NULL;
        exit = session_open(self->cli, &(struct session_options){.keyspace = keyspace},
                            &self->session);
        self->connected = exit == CLI_OK;
    }
    if (exit == CLI_OK) {
        (void)snprintf(self->keyspace, sizeof(self->keyspace), "%s",
                       home_full_name(&self->session, keyspace));
    }
    return exit;
}

// --- Transactions

static enum cli_exit begin(struct shell *self) {
    if (self->txn != NULL) {
        return complain(self, STATUS_FAILED_PRECONDITION, "a transaction is already open");
    }
    const struct lc_txn_options options = {.keyspace = self->session.keyspace,
                                           .timeout_ms = SHELL_TXN_TIMEOUT_MS};
    statement_keys_clear(&self->written);
    self->aborted = false;
    self->txn = lc_txn_begin(self->session.client, &options);
    return CLI_OK;
}

static void give_up(struct shell *self) {
    if (self->txn == NULL) { return; }
    lc_txn_rollback(self->txn);
    lc_txn_close(self->txn);
    self->txn = NULL;
}

static enum cli_exit tell_unknown(struct shell *self, const struct lc_result *result) {
    char txn[2 * LC_TXN_ID_SIZE + 1];
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    session_txn_text(result->txn, txn);
    write_add_status_command(&hint, self->keyspace, result->home, txn);
    const enum cli_exit exit = session_fail(self->cli, result, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

static enum cli_exit tell(struct shell *self, const struct lc_result *result, bool committed) {
    char timestamp[TEXT_SIZE];
    if (result->status != STATUS_OK) {
        return result->outcome == LC_UNKNOWN
                   ? tell_unknown(self, result)
                   : session_fail(self->cli, result, statement_hint(result, &self->written));
    }
    if (committed && result->timestamp != 0) {
        cli_note(self->cli, "committed at %s", text_format_timestamp(result->timestamp, timestamp));
    }
    return CLI_OK;
}

static enum cli_exit commit(struct shell *self) {
    if (self->aborted) {
        self->aborted = false;
        return complain(self, STATUS_FAILED_PRECONDITION,
                        "nothing was committed: an earlier error rolled the transaction back");
    }
    if (self->txn == NULL) {
        return complain(self, STATUS_FAILED_PRECONDITION,
                        "no transaction is open; start one with begin");
    }
    struct lc_reply reply = {0};
    (void)!lc_txn_commit(self->txn, NULL, 0, &reply);
    const enum cli_exit exit = tell(self, &reply.result, true);
    lc_reply_free(&reply);
    lc_txn_close(self->txn);
    self->txn = NULL;
    return exit;
}

// --- Statements that read and write

struct single {
    struct cli *cli;
    const struct statement *statement;
    struct buf *out;
    struct err *err;
    const struct session *session;
    struct statement_keys *written;
};

// A get is answered by values alone.
static void add_row(void *ctx, const struct statement *statement, struct slice key,
                    const struct lc_row *row) {
    const struct single *single = ctx;
    if (statement->kind == STATEMENT_SCAN) { key_add_field(single->cli, single->out, key, '\t'); }
    cli_add_field(single->cli, single->out, row->found ? row->value : SLICE_LITERAL("(no value)"),
                  '\n');
    lifetime_add_field(single->cli, single->out, row);
    home_warn_of_others(single->cli, key, row);
}

static enum status run_single(struct lc_txn *txn, void *ctx) {
    struct single *single = ctx;
    const struct statement_sink sink = {
        add_row, single, single->session, single->cli->timeout_ms, single->written, single->out};
    statement_keys_clear(single->written);
    buf_reset(single->out);
    return statement_run(single->statement, txn, &sink, single->err);
}

static enum cli_exit run_alone(struct shell *self, const struct statement *statement,
                               struct buf *out) {
    struct err err = {0};
    struct single single = {self->cli, statement, out, &err, &self->session, &self->written};
    struct lc_reply reply = {0};
    const struct lc_txn_options options = {.keyspace = self->session.keyspace,
                                           .timeout_ms = self->cli->timeout_ms};
    (void)!lc_txn_run(self->session.client, &options, run_single, &single, &reply);
    enum cli_exit exit = CLI_OK;
    if (statement->kind == STATEMENT_DELETE_RANGE &&
        reply.result.status == STATUS_RESOURCE_EXHAUSTED) {
        exit = session_fail(self->cli, &reply.result,
                            "nothing was deleted; `kv delete KEYSPACE --start KEY --end KEY` "
                            "deletes a large range in batches, which is not atomic");
    } else if (reply.result.status != STATUS_OK && err.status == reply.result.status) {
        exit = cli_fail_err(self->cli, &err, NULL);
    } else {
        exit = tell(self, &reply.result, statement_writes(statement->kind));
    }
    lc_reply_free(&reply);
    return exit;
}

static enum cli_exit run_inside(struct shell *self, const struct statement *statement,
                                struct buf *out) {
    struct err err = {0};
    const struct statement_sink sink = {
        add_row,        &(struct single){.cli = self->cli, .out = out},
        &self->session, self->cli->timeout_ms,
        &self->written, out};
    const enum status st = statement_run(statement, self->txn, &sink, &err);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(self->cli, &err, NULL);
}

static enum cli_exit run_data(struct shell *self, const struct statement *statement) {
    // The rest of a pasted transaction must not commit statement by statement.
    if (self->aborted) {
        return complain(self, STATUS_FAILED_PRECONDITION,
                        "statement ignored: the transaction has failed; end it with rollback");
    }
    struct buf out;
    buf_init(&out, TEXT_BUF_MAX);
    const enum cli_exit exit =
        self->txn != NULL ? run_inside(self, statement, &out) : run_alone(self, statement, &out);
    if (exit == CLI_OK && out.size > 0) { (void)fwrite(out.data, 1, out.size, self->cli->out); }
    buf_deinit(&out);
    return exit;
}

// --- Commands of the program

static enum cli_exit run_command(struct shell *self, const struct statement *statement) {
    struct cli *cli = self->cli;
    const char *noun = (const char *)statement->words[0].data;
    if (!command_table_has_noun(&commands_table, noun) || strcmp(noun, "shell") == 0) {
        char message[256];
        struct suggest suggest = {.typed = noun};
        statement_suggest(&suggest);
        for (size_t i = 0; commands_nouns[i].name != NULL; i++) {
            suggest_offer(&suggest, "", commands_nouns[i].name);
        }
        (void)snprintf(message, sizeof(message), "\"%.80s\": no such statement; try help%s", noun,
                       suggest.text);
        (void)complain(self, STATUS_INVALID_ARGUMENT, message);
        return CLI_USAGE;
    }
    char *words[STATEMENT_WORDS_MAX + 2];
    static char program[] = "lightcone";
    int count = 0;
    words[count++] = program;
    for (uint32_t i = 0; i < statement->word_count; i++) {
        words[count++] = (char *)(uintptr_t)statement->words[i].data;
        if (strlen(words[count - 1]) != statement->words[i].size) {
            return cli_usage(
                cli, "command arguments cannot contain \\x00; put the key in single quotes");
        }
    }
    words[count] = NULL;
    struct cli inner = {.in = self->script != NULL ? input_rest(self->script) : cli->in,
                        .out = cli->out,
                        .err = cli->err,
                        .out_terminal = cli->out_terminal,
                        .err_terminal = cli->err_terminal,
                        .colour = cli->colour,
                        .width = cli->width,
                        .in_transaction = self->txn != NULL,
                        .shell = cli};
    const enum cli_exit exit = cli_run(&inner, count, words);
    if (self->script != NULL) { (void)fclose(inner.in); }
    return exit;
}

static enum cli_exit help(struct shell *self, const struct statement *statement) {
    if (statement->word_count > 1) { return run_command(self, statement); }
    for (const struct statement_help *at = statement_helps; at->name != NULL; at++) {
        char form[80];
        (void)snprintf(form, sizeof(form), "%s %s", at->name, at->operands);
        (void)fprintf(self->cli->out, "  %-44s%s\n", form, at->summary);
    }
    (void)fputs(
        "\nQuote words that contain spaces. Write arbitrary bytes as \\xNN. Any other line\n"
        "runs as a lightcone command, such as node list, shard show 17 or help kv scan.\n",
        self->cli->out);
    return CLI_OK;
}

static enum cli_exit rollback(struct shell *self) {
    if (self->txn == NULL && !self->aborted) {
        return complain(self, STATUS_FAILED_PRECONDITION, "no transaction is open");
    }
    give_up(self);
    self->aborted = false;
    return CLI_OK;
}

static enum cli_exit run_statement(struct shell *self, const struct statement *statement) {
    const bool begins = statement->kind == STATEMENT_BEGIN;
    if ((statement_is_data(statement->kind) || begins) && !self->connected) {
        // The URL's keyspace is looked up only now, because the script may create it.
        const enum cli_exit exit = self->url_keyspace != NULL
                                       ? use(self, self->url_keyspace)
                                       : complain(self, STATUS_FAILED_PRECONDITION,
                                                  "no keyspace selected; run: use KEYSPACE");
        self->aborted |= begins && exit != CLI_OK && self->url_keyspace != NULL;
        if (exit != CLI_OK) { return exit; }
    }
    if (statement_is_data(statement->kind)) { return run_data(self, statement); }
    switch (statement->kind) {
    case STATEMENT_BEGIN:
        return begin(self);
    case STATEMENT_COMMIT:
        return commit(self);
    case STATEMENT_ROLLBACK:
        return rollback(self);
    case STATEMENT_USE:
        return use(self, (const char *)statement->words[1].data);
    case STATEMENT_HELP:
        return help(self, statement);
    case STATEMENT_OTHER:
        return run_command(self, statement);
    case STATEMENT_QUIT:
        self->quits = true;
        return CLI_OK;
    case STATEMENT_EMPTY:
    case STATEMENT_GET:
    case STATEMENT_PUT:
    case STATEMENT_DELETE:
    case STATEMENT_DELETE_RANGE:
    case STATEMENT_INCR:
    case STATEMENT_MERGE:
    case STATEMENT_EMIT:
    case STATEMENT_CONSUME:
    case STATEMENT_SCAN:
    case STATEMENT_ASSERT:
    case STATEMENT_ASSERT_ABSENT:
    case STATEMENT_KIND_COUNT:
        break;
    }
    return CLI_OK;
}

static enum cli_exit run_line(struct shell *self, struct slice line) {
    struct statement statement;
    struct err err = {0};
    enum cli_exit exit = CLI_USAGE;
    if (statement_parse_keys(&statement, line, self->cli->tuples, &err) == STATUS_OK) {
        if (statement.warning != NULL) {
            cli_warn(self->cli, "%.*s: %s", (int)(line.size < 60 ? line.size : 60),
                     (const char *)line.data, statement.warning);
        }
        exit = run_statement(self, &statement);
    } else {
        (void)cli_fail_err(self->cli, &err, "help");
    }
    // Otherwise a pasted transaction would commit without this line. A script stops here anyway.
    if (exit != CLI_OK && self->txn != NULL && self->script == NULL) {
        give_up(self);
        self->aborted = true;
        cli_warn_always(self->cli, "the open transaction was rolled back");
    }
    statement_free(&statement);
    (void)fflush(self->cli->out);
    return exit;
}

// --- From a terminal

static const char *prompt(void *ctx) {
    struct shell *self = ctx;
    (void)snprintf(self->prompt, sizeof(self->prompt), "%s%s> ",
                   self->keyspace[0] == '\0' ? "lightcone" : self->keyspace,
                   self->txn != NULL ? "*" : (self->aborted ? "!" : ""));
    return self->prompt;
}

static void complete_keyspaces(struct shell *self, struct line_editor *editor) {
    // Only what was used: the tab key never waits for a network.
    if (self->keyspace[0] != '\0') { line_editor_candidate(editor, self->keyspace); }
}

static void complete(void *ctx, struct line_editor *editor, struct slice line,
                     struct slice completed) {
    struct shell *self = ctx;
    struct statement before;
    struct err err = {0};
    const struct slice head = slice_make(line.data, line.size - completed.size);
    if (statement_parse(&before, head, &err) != STATUS_OK && before.word_count == 0) {
        statement_free(&before);
        return;
    }
    const char *first = before.word_count > 0 ? (const char *)before.words[0].data : NULL;
    const bool helps = first != NULL && strcmp(first, "help") == 0;
    if (first == NULL) {
        for (const struct statement_help *at = statement_helps; at->name != NULL; at++) {
            line_editor_candidate(editor, at->name);
        }
    }
    if (first == NULL || (helps && before.word_count == 1)) {
        for (size_t i = 0; commands_nouns[i].name != NULL; i++) {
            line_editor_candidate(editor, commands_nouns[i].name);
        }
    } else if (before.word_count <= (helps ? 3U : 2U)) {
        const uint32_t at = helps ? 1 : 0;
        const char *noun = (const char *)before.words[at].data;
        const char *group =
            before.word_count > at + 1 ? (const char *)before.words[at + 1].data : NULL;
        char next[COMMANDS_VERB_SIZE];
        for (size_t i = 0; commands_all[i] != NULL; i++) {
            if (command_table_next_word(&commands_table, i, noun, group, next)) {
                line_editor_candidate(editor, next);
            }
        }
        if (strcmp(noun, "use") == 0 && group == NULL) { complete_keyspaces(self, editor); }
    }
    statement_free(&before);
}

// The file of the history; NULL when there is no place for it.
static const char *history_path(char out[SHELL_PATH_SIZE]) {
    const char *state = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");
    int size = 0;
    if (state != NULL && state[0] == '/') {
        size = snprintf(out, SHELL_PATH_SIZE, "%s/lightcone/history", state);
    } else if (home != NULL && home[0] == '/') {
        size = snprintf(out, SHELL_PATH_SIZE, "%s/.local/state/lightcone/history", home);
    }
    return size > 0 && size < SHELL_PATH_SIZE ? out : NULL;
}

static enum cli_exit run_terminal(struct shell *self) {
    char path[SHELL_PATH_SIZE];
    const bool keeps = !args_flag(&self->cli->args, "no-history");
    struct line_editor *editor = line_editor_open(&(struct line_editor_config){
        .in = self->cli->in,
        .out = self->cli->out,
        .err = self->cli->err,
        .history = keeps ? history_path(path) : NULL,
        .prompt = prompt,
        .complete = complete,
        .ctx = self,
    });
    if (editor == NULL) { return complain(self, STATUS_IO, "cannot initialize the terminal"); }
    cli_note(self->cli, "type help for a list of statements, or quit to exit");
    struct slice line;
    enum line_editor_end end = LINE_EDITOR_LINE;
    while (!self->quits && (end = line_editor_next(editor, &line)) != LINE_EDITOR_EOF) {
        if (end == LINE_EDITOR_LINE) { (void)run_line(self, line); }
    }
    if (end == LINE_EDITOR_EOF) { (void)fputc('\n', self->cli->out); }
    line_editor_close(editor);
    return CLI_OK;
}

// --- From a pipe or a file

// Ends at the first line that fails: what comes behind it may build on it.
static enum cli_exit run_stream(struct shell *self) {
    struct lines lines;
    struct slice line;
    struct err err = {0};
    bool ended = false;
    enum cli_exit exit = CLI_OK;
    lines_init(&lines, self->cli->in, SHELL_LINE_SIZE_MAX);
    self->script = &lines.input;
    cli_hold_reports(self->cli);
    input_verify_gzip(&lines.input, self->cli);
    while (exit == CLI_OK && !self->quits) {
        if (lines_next(&lines, &line, &ended, &err) != STATUS_OK) {
            exit = cli_fail_err(self->cli, &err, NULL);
        } else if (ended) {
            break;
        } else {
            exit = run_line(self, line);
        }
    }
    if (exit != CLI_OK) { cli_warn(self->cli, "stopped at line %" PRIu64, lines.number); }
    self->script = NULL;
    lines_deinit(&lines);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct shell self = {.cli = cli};
    statement_keys_init(&self.written);
    cli->verbose = args_flag(&cli->args, "verbose");
    struct target target;
    enum cli_exit exit = target_choose(cli, &target);
    const char *keyspace = args_operand(&cli->args, 0);
    self.url_keyspace = target.keyspace;
    if (target.keyspace != NULL) {
        (void)snprintf(self.keyspace, sizeof(self.keyspace), "%s", target.keyspace);
    }
    if (exit == CLI_OK && keyspace != NULL) { exit = use(&self, keyspace); }
    if (exit == CLI_OK) {
        exit = cli->in_terminal && cli->out_terminal ? run_terminal(&self) : run_stream(&self);
    }
    if (self.txn != NULL) {
        give_up(&self);
        if (exit == CLI_OK && !cli->in_terminal) {
            exit = cli_fail_text(
                cli, STATUS_FAILED_PRECONDITION,
                "the input ended before commit, so the open transaction was rolled back", NULL);
        } else {
            cli_warn_always(cli, "the open transaction was rolled back");
        }
    }
    if (self.connected) { session_close(&self.session); }
    statement_keys_clear(&self.written);
    return exit;
}

static const struct args_option options[] = {
    {.name = "no-history", .kind = ARGS_FLAG, .help = "do not read or write the history file"},
    LIFETIME_VERBOSE_OPTION,
};

const struct cli_command commands_shell = {
    .noun = "shell",
    .operands = "[KEYSPACE]",
    .summary = "run statements and commands interactively",
    .details =
        "On a terminal, the shell offers line editing, completion and history "
        "($XDG_STATE_HOME/lightcone/history). Statements between begin and commit form one "
        "transaction. Any other statement commits on its own. When reading from a pipe, the shell "
        "stops at the first line that fails and returns its exit code.",
    .examples = "  lightcone shell users\n"
                "  printf 'begin\\nget a\\nput b 2\\ncommit\\n' | lightcone shell users\n"
                "  lightcone shell < statements.txt\n",
    .operand_min = 0,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .runs_until_stopped = true,
};
