// SPDX-License-Identifier: Apache-2.0
// `man`: the table of commands as manual pages, lightcone(1) and one page for each noun.
#include "api/cli/help/outline.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/release.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

// Returns what roff wants for a character that it would change or take for a request; else NULL.
static const char *escape_of(char c) {
    switch (c) {
    case '\\':
        return "\\e";
    case '-':
        return "\\-";
    case '\'':
        return "\\(aq";
    case '"':
        return "\\(dq";
    case '`':
        return "\\(ga";
    case '^':
        return "\\(ha";
    case '~':
        return "\\(ti";
    default:
        return NULL;
    }
}

static void add_text(struct buf *out, const char *text) {
    for (const char *c = text; *c != '\0'; c++) {
        const char *escape = escape_of(*c);
        if (*c == '.' && out->data[out->size - 1] == '\n') { text_add_string(out, "\\&"); }
        text_add(out, escape != NULL ? slice_from_string(escape) : slice_make(c, 1));
    }
}

// Appends roff as it is, then escaped text.
static void add(struct buf *out, const char *roff, const char *text) {
    text_add_string(out, roff);
    add_text(out, text);
}

static void add_head(struct buf *out, const char *page, const char *summary) {
    add(out, ".TH ", page);
    text_add_string(out, " 1 \"\" \"Lightcone " RELEASE_VERSION "\" \"Lightcone Manual\"\n"
                         ".nr HY 0\n.nh\n.ad l\n");
    add(out, ".SH NAME\n", page);
    add(out, " \\- ", summary);
}

static void add_options(struct buf *out, const struct args_table *table) {
    for (uint32_t i = 0; i < table->count; i++) {
        const struct args_option *option = &table->options[i];
        text_add_string(out, "\n.TP\n");
        if (option->letter != 0) { text_addf(out, "\\fB\\-%c\\fR, ", option->letter); }
        add(out, "\\fB\\-\\-", option->name);
        if (option->placeholder != NULL) { add(out, " \\fI", option->placeholder); }
        add(out, "\\fR\n", option->help);
        if (option->fallback != NULL) {
            add(out, " (default ", option->fallback);
            text_add_string(out, ")");
        }
    }
}

static void add_usage(struct buf *out, const struct cli_command *command) {
    add(out, "\\fBlightcone ", command->noun);
    if (command->verb != NULL) { add(out, " ", command->verb); }
    add(out, "\\fR", command->options.count > 0 ? " [OPTIONS]" : "");
    if (command->operands[0] != '\0') { add(out, " ", command->operands); }
}

static void add_command(struct buf *out, const struct cli_command *command) {
    add(out, "\n.SS ", command->noun);
    if (command->verb != NULL) { add(out, " ", command->verb); }
    add(out, ": ", command->summary);
    text_add_string(out, "\n");
    add_usage(out, command);
    if (command->details != NULL) { add(out, "\n.PP\n", command->details); }
    add_options(out, &command->options);
    add(out, "\n.PP\nExamples:\n.PP\n.EX\n", command->examples);
    text_add_string(out, ".EE");
}

static void add_noun_page(const struct command_table *commands, struct buf *out, const char *page,
                          const struct command_noun *noun) {
    add_head(out, page, noun->summary);
    text_add_string(out, "\n.SH SYNOPSIS");
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        if (strcmp(commands->all[i]->noun, noun->name) != 0) { continue; }
        text_add_string(out, "\n.br\n");
        add_usage(out, commands->all[i]);
    }
    text_add_string(out, "\n.SH DESCRIPTION");
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        if (strcmp(commands->all[i]->noun, noun->name) == 0) { add_command(out, commands->all[i]); }
    }
    text_add_string(
        out,
        "\n.SH SEE ALSO\n.BR lightcone (1)\ndescribes the global options and the exit codes.\n");
}

static void add_overview(const struct command_table *commands, struct buf *out) {
    add_head(out, "lightcone", "command-line client for Lightcone");
    text_add_string(out, "\n.SH SYNOPSIS\n\\fBlightcone\\fR NOUN VERB [OPTIONS] [OPERANDS]\n"
                         ".SH DESCRIPTION\n"
                         "Lightcone is a sharded transactional key-value database.\n"
                         "Each command group has its own page.");
    for (const struct command_noun *noun = commands->nouns; noun->name != NULL; noun++) {
        add(out, "\n.TP\n\\fBlightcone\\-", noun->name);
        add(out, "\\fR(1)\n", noun->summary);
    }
    text_add_string(out, "\n.SH OPTIONS\nThese options apply to every command.\n"
                         "Durations and sizes accept units: 500ms, 1.5s, 1h30m, 7d, 64MiB, 10MB.");
    add_options(out, commands->globals);
    text_add_string(out,
                    "\n.SH EXIT STATUS\n.TP\n0\nsuccess\n.TP\n1\nfailure\n.TP\n2\nusage error\n"
                    ".TP\n3\nunknown outcome; the message identifies the transaction to check\n"
                    ".TP\n4\npartial result; the error output says what is missing\n"
                    ".SH SEE ALSO\n.BR lightconed (8)\n");
}

// Writes the page of a noun, or with NULL the overview.
static enum status write_page(const struct command_table *commands, const char *folder,
                              const struct command_noun *noun, struct err *err) {
    char page[COMMANDS_VERB_SIZE] = "lightcone";
    struct buf text;
    struct buf path;
    buf_init(&text, TEXT_BUF_MAX);
    buf_init(&path, TEXT_BUF_MAX);
    if (noun == NULL) {
        add_overview(commands, &text);
    } else {
        (void)snprintf(page, sizeof(page), "lightcone-%s", noun->name);
        add_noun_page(commands, &text, page, noun);
    }
    text_add_string(&path, folder);
    text_addf(&path, "/%s.1", page);
    FILE *file = fopen(text_string(&path), "we");
    bool written = file != NULL && fwrite(text.data, 1, text.size, file) == text.size;
    if (file != NULL && fclose(file) != 0) { written = false; }
    const enum status st =
        written ? STATUS_OK
                : err_set(err, STATUS_IO, "%.150s/%s.1: %s", folder, page, strerror(errno));
    buf_deinit(&text);
    buf_deinit(&path);
    return st;
}

static enum cli_exit run(struct cli *cli) {
    const char *folder = args_operand(&cli->args, 0);
    struct err err = {0};
    enum status st = mkdir(folder, 0777) == 0 || errno == EEXIST
                         ? write_page(cli->commands, folder, NULL, &err)
                         : err_set(&err, STATUS_IO, "%.150s: %s", folder, strerror(errno));
    for (size_t i = 0; st == STATUS_OK && cli->commands->nouns[i].name != NULL; i++) {
        st = write_page(cli->commands, folder, &cli->commands->nouns[i], &err);
    }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

const struct cli_command commands_man = {
    .noun = "man",
    .operands = "DIR",
    .summary = "write the man pages to a directory",
    .details = "The packages and the tarball already include these pages.",
    .examples = "  lightcone man /tmp/pages && man /tmp/pages/lightcone-kv.1\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run,
};
