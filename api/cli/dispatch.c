// SPDX-License-Identifier: Apache-2.0
// The line is "lightcone [global options] NOUN [global options] VERB [options and operands]". What
// stands before the verb is parsed by the global table alone, what follows by the command's table
// and the global one; so a command may use a global name for itself (kv import --format) and the
// global meaning is still to be had in front.
#include "api/cli/dispatch.h"

#include "api/cli/commands.h"
#include "api/cli/help/help.h"
#include "api/client/lightcone_warning.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/suggest.h"
#include "api/toolkit/session/session.h"
#include "dataplane/base/assert.h"

#include <inttypes.h>
#include <string.h>

enum { CLI_GLOBAL_WORDS_MAX = 16 };

struct split_line {
    char *globals[CLI_GLOBAL_WORDS_MAX];
    int global_count;
    const char *noun;
    const char *verb;               // NULL when the noun stands alone
    char both[COMMANDS_VERB_SIZE];  // a verb of two words
    char **rest;
    int rest_count;
};

// --- The line

static const struct args_option *global_option(const char *word) {
    const char *name = word + 2;
    size_t size = strcspn(name, "=");
    for (uint32_t i = 0; i < commands_globals.count; i++) {
        const struct args_option *option = &commands_globals.options[i];
        if (strlen(option->name) == size && strncmp(option->name, name, size) == 0) {
            return option;
        }
    }
    return NULL;
}

// How many words a global option in front takes; 0 for what is none.
static int global_words(const char *word) {
    if (strcmp(word, "-h") == 0) { return 1; }
    if (strncmp(word, "--", 2) != 0) { return 0; }
    const struct args_option *option = global_option(word);
    if (option == NULL) { return 0; }
    return option->kind == ARGS_FLAG || strchr(word, '=') != NULL ? 1 : 2;
}

// Moves global options at *at to the line's; false for an option that is none.
static bool skip_globals(struct split_line *line, int argc, char **argv, int *at) {
    while (*at < argc && argv[*at][0] == '-') {
        int words = global_words(argv[*at]);
        if (words == 0 || line->global_count + words > CLI_GLOBAL_WORDS_MAX) { return false; }
        for (int i = 0; i < words && *at < argc; i++) {
            line->globals[line->global_count++] = argv[(*at)++];
        }
    }
    return true;
}

static enum status split(struct split_line *line, int argc, char **argv, struct err *err) {
    int at = 1;
    *line = (struct split_line){.global_count = 0};
    bool ok = skip_globals(line, argc, argv, &at);
    if (!ok && (strcmp(argv[at], "--version") == 0 || strcmp(argv[at], "-V") == 0)) {
        line->noun = "version";
        at++;
        ok = true;
    } else if (ok && at < argc) {
        line->noun = argv[at++];
        if (!command_table_stands_alone(&commands_table, line->noun)) {
            ok = skip_globals(line, argc, argv, &at);
            line->verb = ok && at < argc ? argv[at++] : NULL;
        }
        if (command_table_is_group(&commands_table, line->noun, line->verb)) {
            ok = skip_globals(line, argc, argv, &at);
            const char *second = ok && at < argc ? argv[at++] : NULL;
            if (second != NULL) {
                (void)snprintf(line->both, sizeof(line->both), "%s %s", line->verb, second);
            }
            line->verb = second != NULL ? line->both : NULL;
        }
    }
    line->rest = argv + at;
    line->rest_count = argc - at;
    if (!ok) {
        struct suggest suggest = {.typed = argv[at] + strspn(argv[at], "-")};
        suggest_offer(&suggest, "--", "version");
        for (uint32_t i = 0; i < commands_globals.count; i++) {
            suggest_offer(&suggest, "--", commands_globals.options[i].name);
        }
        return err_set(err, STATUS_INVALID_ARGUMENT, "%.80s: no such global option%s", argv[at],
                       suggest.text);
    }
    return STATUS_OK;
}

// --- Running

static void take_globals(struct cli *cli) {
    const struct args_option *options = commands_globals.options;
    const char *format = args_text_of(&cli->args, &options[COMMANDS_GLOBAL_FORMAT]);
    cli->format = strcmp(format, "json") == 0 ? CLI_JSON : CLI_TABLE;
    cli->quiet = args_flag(&cli->args, "quiet");
    cli->escapes = args_flag(&cli->args, "escape");
    cli->tuples = args_flag(&cli->args, "tuples");
    cli->timeout_ms = (uint32_t)args_number(&cli->args, "timeout");
    cli->address = args_text_of(&cli->args, &options[COMMANDS_GLOBAL_ADDRESS]);
    cli->certs = args_text_of(&cli->args, &options[COMMANDS_GLOBAL_CERTS]);
    cli->has_timeout = args_has(&cli->args, "timeout");
    const struct cli *shell = cli->shell;
    if (shell == NULL) { return; }
    cli->tuples |= shell->tuples;
    if (!cli->has_timeout) { cli->timeout_ms = shell->timeout_ms; }
    cli->has_timeout |= shell->has_timeout;
    if (cli->address == NULL) { cli->address = shell->address; }
    if (cli->certs == NULL) { cli->certs = shell->certs; }
}

static enum cli_exit check_operands(struct cli *cli) {
    const struct cli_command *command = cli->command;
    size_t count = cli->args.operand_count;
    if (count < command->operand_min) {
        return cli_usage(cli, "missing operand: expected %s", command->operands);
    }
    if (count > command->operand_max) {
        return cli_usage(cli, "unexpected operand \"%.80s\"; expected %s",
                         args_operand(&cli->args, command->operand_max),
                         command->operand_max == 0 ? "none" : command->operands);
    }
    return CLI_OK;
}

static void print_warning(void *cli, const char *text) {
    cli_warn(cli, "warning: %s", text);
}

// Gives the library's global state to a command, or resets it for NULL. A command keeps to one
// cluster, and so do a shell's lines with the same --address. `dev` commands use their own
// addresses, and `dev up` may replace a cluster.
static void activate(struct cli *cli) {
    if (cli == NULL || cli->command == &commands_dev_up) { lc_forget_clusters(); }
    const bool shares = cli != NULL && strcmp(cli->command->noun, "dev") != 0;
    lc_share_cluster(!shares ? NULL : (cli->address != NULL ? cli->address : ""));
    lc_set_warning_handler(cli != NULL ? print_warning : NULL, cli);
}

// The shell nests commands.
static enum cli_exit run_in_session(struct cli *cli) {
    static struct cli *current;
    struct cli *outer = current;
    const size_t mark = arena_mark();
    struct session session = {0};
    cli->session = &session;
    current = cli;
    activate(cli);
    const enum cli_exit exit = cli->command->run(cli);
    session_end(cli);
    current = outer;
    activate(outer);
    arena_release(mark, NULL);
    return exit;
}

static void warn_of_doubtful_durations(struct cli *cli) {
    for (size_t i = 0; i < cli->args.value_count; i++) {
        const struct args_value *it = &cli->args.values[i];
        const char *doubt = args_doubt(it);
        if (doubt != NULL) {
            cli_warn(cli, "warning: --%s %.60s: %s", it->option->name, it->text, doubt);
        }
    }
}

static enum cli_exit run_command(struct cli *cli, struct split_line *line, struct err *err) {
    args_add_table(&cli->args, cli->command->options);
    cli->args.takes_data = cli->command->takes_data;
    cli->args.takes_command = cli->command->takes_command;
    enum status st = args_parse(&cli->args, line->rest_count, line->rest, err);
    take_globals(cli);
    if (args_flag(&cli->args, "help")) {
        // A script that passes "-h" as a value must not get the help and exit code 0.
        if (cli->command->takes_data && cli->command->operand_max == 3 &&
            cli->args.operand_count == 2) {
            return cli_usage(
                cli, "found -h or --help where a value was expected; to use it as a value, put "
                     "it after --");
        }
        help_command(cli, cli->command);
        return CLI_OK;
    }
    if (st != STATUS_OK) { return cli_usage(cli, "%s", err->message); }
    if (cli->in_transaction && cli->command->uses_data) {
        return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                             "this command would run outside the open transaction",
                             "use a statement such as get or put, or run the command after commit");
    }
    enum cli_exit exit = check_operands(cli);
    if (!cli->command->runs_until_stopped) { cli_hold_reports(cli); }
    warn_of_doubtful_durations(cli);
    if (exit == CLI_OK) { exit = target_resolve_keyspace(cli); }
    return exit == CLI_OK ? run_in_session(cli) : exit;
}

// A noun without a verb of its own: help, or a complaint with what there is.
static enum cli_exit run_no_command(struct cli *cli, const struct split_line *line) {
    take_globals(cli);
    bool asked = args_flag(&cli->args, "help");
    if (line->noun == NULL) {
        help_overview(cli, asked ? cli->out : cli->err);
        return asked ? CLI_OK : CLI_USAGE;
    }
    if (!command_table_has_noun(&commands_table, line->noun)) {
        return help_no_such_command(cli, line->noun, NULL);
    }
    bool no_verb = line->verb == NULL || strcmp(line->verb, "help") == 0;
    if (!no_verb) { return help_no_such_command(cli, line->noun, line->verb); }
    asked = asked || line->verb != NULL;
    help_noun(cli, line->noun, asked ? cli->out : cli->err);
    return asked ? CLI_OK : CLI_USAGE;
}

enum cli_exit cli_run(struct cli *cli, int argc, char **argv) {
    ASSERT(argc > 0);
    struct split_line line;
    struct err err = {0};
    cli->commands = &commands_table;
    cli->command = NULL;
    cli->future_option = NULL;
    args_init(&cli->args, commands_globals);
    take_globals(cli);
    enum status st = split(&line, argc, argv, &err);
    if (st == STATUS_OK) { st = args_parse(&cli->args, line.global_count, line.globals, &err); }
    enum cli_exit exit = CLI_USAGE;
    if (st != STATUS_OK) {
        (void)cli_usage(cli, "%s", err.message);
    } else {
        cli->command = command_table_find(&commands_table, line.noun, line.verb);
        exit = cli->command != NULL ? run_command(cli, &line, &err) : run_no_command(cli, &line);
    }
    args_deinit(&cli->args);
    if (cli->escaped_count > 0) {
        cli_warn(cli,
                 "keys or values shown escaped because they contain a newline or tab (\\n, "
                 "\\t, \\\\): %" PRIu64
                 "; use --escape to escape every field, or `kv export` for exact data",
                 cli->escaped_count);
    }
    cli_release_reports(cli);
    return cli_check_written(cli, exit);
}
