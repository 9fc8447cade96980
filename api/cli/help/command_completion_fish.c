// SPDX-License-Identifier: Apache-2.0
// `completion fish`: one `complete` for each word and option, under the condition that the line has
// come to its command.
#include "api/cli/help/outline.h"
#include "api/toolkit/base/text.h"

// Ends a `complete` with its description.
static void add_description(struct buf *out, const char *text) {
    text_add_string(out, " -d '");
    for (const char *c = text; *c != '\0'; c++) {
        if (*c == '\'' || *c == '\\') { text_add_string(out, "\\"); }
        text_add(out, slice_make(*c == '\n' ? " " : c, 1));
    }
    text_add_string(out, "'\n");
}

static void add_option(struct buf *out, const struct args_option *option) {
    text_addf(out, " -l %s", option->name);
    if (option->letter != 0) { text_addf(out, " -s %c", option->letter); }
    if (option->kind != ARGS_FLAG) {
        text_add_string(out, outline_names_file(option->placeholder) ? " -r -F" : " -x");
    }
    if (option->kind == ARGS_CHOICE) {
        text_add_string(out, " -a '");
        outline_add_choices(out, option);
        text_add_string(out, "'");
    }
    add_description(out, option->help);
}

static void add_place(struct buf *out, const struct outline_word *word) {
    text_addf(out, " \\\n        '%s %s'", word->parent, word->name);
}

static void add_condition(struct buf *out, const struct outline_word *word) {
    text_addf(out, "complete -c lightcone -n '__lightcone_at %s %s'", word->parent, word->name);
}

static void add_word(struct buf *out, const struct outline_word *word) {
    text_addf(out, "complete -c lightcone -n '__lightcone_at %s' -a %s", word->parent, word->name);
    add_description(out, word->summary);
    if (word->command == NULL) { return; }
    for (uint32_t i = 0; i < word->command->options.count; i++) {
        add_condition(out, word);
        add_option(out, &word->command->options.options[i]);
    }
    if (outline_names_file(word->command->operands)) {
        add_condition(out, word);
        text_add_string(out, " -F\n");
    }
}

static void add_global(const struct command_table *commands, struct buf *out,
                       const struct args_option *option) {
    text_add_string(out, "complete -c lightcone -n 'true");
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        const struct cli_command *command = commands->all[i];
        if (!outline_hides(command, option)) { continue; }
        text_addf(out, "; and not __lightcone_at lightcone %s %s", command->noun,
                  command->verb == NULL ? "" : command->verb);
    }
    text_add_string(out, "'");
    add_option(out, option);
}

static void add_script(const struct command_table *commands, struct buf *out) {
    text_add_string(out, "# fish completion for lightcone\n"
                         "function __lightcone_at\n"
                         "    set -l places");
    outline_walk(commands, out, add_place);
    text_add_string(out, "\n"
                         "    set -l place lightcone\n"
                         "    set -l previous ''\n"
                         "    for word in (commandline -opc)[2..]\n"
                         "        if test \"$word\" != help\n"
                         "            and contains -- \"$place $word\" $places\n"
                         "            and not contains -- $previous ");
    outline_add_valued_globals(commands, out, " ");
    text_add_string(out, "\n"
                         "            set place \"$place $word\"\n"
                         "        end\n"
                         "        set previous $word\n"
                         "    end\n"
                         "    test \"$place\" = \"$argv\"\n"
                         "end\n"
                         "complete -c lightcone -f\n");
    for (uint32_t i = 0; i < commands->globals->count; i++) {
        add_global(commands, out, &commands->globals->options[i]);
    }
    outline_walk(commands, out, add_word);
}

static enum cli_exit run(struct cli *cli) {
    return outline_print(cli, add_script);
}

const struct cli_command commands_completion_fish = {
    .noun = "completion",
    .verb = "fish",
    .operands = "",
    .summary = "print a completion script for fish",
    .examples = "  lightcone completion fish | source\n"
                "  lightcone completion fish > ~/.config/fish/completions/lightcone.fish\n",
    .run = run,
};
