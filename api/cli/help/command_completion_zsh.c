// SPDX-License-Identifier: Apache-2.0
// `completion zsh`: the script finds the command on the line and hands its options to _arguments.
// It works both sourced and as a file in $fpath.
#include "api/cli/help/outline.h"
#include "api/toolkit/base/text.h"

#include <string.h>

// Appends text inside single quotes, with a backslash before the characters of `special`.
static void add_quoted(struct buf *out, const char *text, const char *special) {
    for (const char *c = text; *c != '\0'; c++) {
        if (strchr(special, *c) != NULL) { text_add_string(out, "\\"); }
        if (*c == '\'') { text_add_string(out, "'\\'"); }
        text_add(out, slice_make(*c == '\n' ? " " : c, 1));
    }
}

static void add_option(struct buf *out, const struct args_option *option) {
    text_addf(out, "\n        '%s--%s%s[", option->kind == ARGS_LIST ? "*" : "", option->name,
              option->kind == ARGS_FLAG ? "" : "=");
    add_quoted(out, option->help, "[]\\");
    text_add_string(out, "]");
    if (option->kind != ARGS_FLAG) {
        text_add_string(out, ":");
        add_quoted(out, option->placeholder, ":\\");
        text_add_string(out, outline_names_file(option->placeholder) ? ":_files" : ":");
    }
    if (option->kind == ARGS_CHOICE) {
        text_add_string(out, "(");
        outline_add_choices(out, option);
        text_add_string(out, ")");
    }
    text_add_string(out, "'");
}

static void add_word(struct buf *out, const struct outline_word *word) {
    text_addf(out, "        '%s %s' '", word->parent, word->name);
    add_quoted(out, word->summary, "");
    text_add_string(out, "'\n");
}

static void add_command(struct buf *out, const struct outline_word *word) {
    const struct cli_command *command = word->command;
    if (command == NULL) { return; }
    text_addf(out, "    '%s %s') specs=(", word->parent, word->name);
    for (uint32_t i = 0; i < command->options.count; i++) {
        add_option(out, &command->options.options[i]);
    }
    text_add_string(out, outline_names_file(command->operands) ? " '*:file:_files')" : " '*: :')");
    for (uint32_t i = 0; i < word->commands->globals->count; i++) {
        if (!outline_hides(command, &word->commands->globals->options[i])) { continue; }
        text_addf(out, "; globals=(${globals:#--%s[=\\[]*})",
                  word->commands->globals->options[i].name);
    }
    text_add_string(out, " ;;\n");
}

static void add_script(const struct command_table *commands, struct buf *out) {
    text_add_string(out, "#compdef lightcone\n"
                         "_lightcone() {\n"
                         "    local -A summaries=(\n");
    outline_walk(commands, out, add_word);
    text_add_string(out, "    )\n"
                         "    local -a specs lightcone_next globals=(");
    for (uint32_t i = 0; i < commands->globals->count; i++) {
        add_option(out, &commands->globals->options[i]);
    }
    text_add_string(out, ")\n"
                         "    local place=lightcone longer i last=1\n"
                         "    for ((i = 2; i < CURRENT; i++)); do\n"
                         "        longer=\"$place $words[i]\"\n"
                         "        case $words[i] in\n"
                         "        ");
    outline_add_valued_globals(commands, out, "|");
    text_add_string(out, ") ((i++)) ;;\n"
                         "        help) ;;\n"
                         "        *) (( ${+summaries[$longer]} )) && place=$longer last=$i ;;\n"
                         "        esac\n"
                         "    done\n"
                         "    shift $((last - 1)) words\n"
                         "    ((CURRENT -= last - 1))\n"
                         "    case $place in\n");
    outline_walk(commands, out, add_command);
    text_add_string(out, "    *) for longer in ${(k)summaries}; do\n"
                         "           [[ ${longer% *} == $place ]] &&\n"
                         "               lightcone_next+=(\"${longer##* }:$summaries[$longer]\")\n"
                         "       done\n"
                         "       specs=('*: :{_describe command lightcone_next}') ;;\n"
                         "    esac\n"
                         "    _arguments -S $globals $specs\n"
                         "}\n"
                         "if [[ $zsh_eval_context[-1] == loadautofunc ]]; then _lightcone \"$@\"\n"
                         "else compdef _lightcone lightcone; fi\n");
}

static enum cli_exit run(struct cli *cli) {
    return outline_print(cli, add_script);
}

const struct cli_command commands_completion_zsh = {
    .noun = "completion",
    .verb = "zsh",
    .operands = "",
    .summary = "print a completion script for zsh",
    .examples = "  source <(lightcone completion zsh)  # after compinit\n"
                "  lightcone completion zsh > $fpath[1]/_lightcone\n",
    .run = run,
};
