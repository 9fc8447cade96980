// SPDX-License-Identifier: Apache-2.0
// `completion bash`: a script with the table of commands written out as words. It asks no cluster,
// so that the tab key never waits for a network.
#include "api/cli/help/outline.h"
#include "api/toolkit/base/text.h"

static void add_options(struct buf *out, const struct args_table *table) {
    for (uint32_t i = 0; i < table->count; i++) {
        text_addf(out, " --%s", table->options[i].name);
    }
}

static void add_nouns(const struct command_table *commands, struct buf *out) {
    text_add_string(out, "    local nouns='");
    for (size_t i = 0; commands->nouns[i].name != NULL; i++) {
        text_addf(out, "%s%s", i == 0 ? "" : " ", commands->nouns[i].name);
    }
    text_add_string(out, "'\n");
}

static void add_words(const struct command_table *commands, struct buf *out, const char *noun,
                      const char *group) {
    char word[COMMANDS_VERB_SIZE];
    const char *blank = "";
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        if (!command_table_next_word(commands, i, noun, group, word)) { continue; }
        text_addf(out, "%s%s", blank, word);
        blank = " ";
    }
}

// Lets a group of commands take the place of its noun.
static void add_groups(const struct command_table *commands, struct buf *out) {
    char group[COMMANDS_VERB_SIZE];
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        const char *noun = commands->all[i]->noun;
        if (!command_table_next_word(commands, i, noun, NULL, group) ||
            !command_table_is_group(commands, noun, group)) {
            continue;
        }
        text_addf(out, "        '%s %s') noun+=\" $verb\" verb='' verbs='", noun, group);
        add_words(commands, out, noun, group);
        text_add_string(out, "' ;;\n");
    }
}

// NOUN) verbs='...' for nouns that have verbs.
static void add_verbs(const struct command_table *commands, struct buf *out) {
    for (size_t i = 0; commands->nouns[i].name != NULL; i++) {
        const char *noun = commands->nouns[i].name;
        if (command_table_stands_alone(commands, noun)) { continue; }
        text_addf(out, "    %s) verbs='", noun);
        add_words(commands, out, noun, NULL);
        text_add_string(out, "' ;;\n");
    }
}

static void add_command_options(const struct command_table *commands, struct buf *out) {
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        const struct cli_command *command = commands->all[i];
        text_addf(out, "    '%s%s%s') options='", command->noun, command->verb == NULL ? "" : " ",
                  command->verb == NULL ? "" : command->verb);
        add_options(out, &command->options);
        text_add_string(out, "' ;;\n");
    }
}

// 'NOUN VERB --option') what the option may be; the same option may differ between commands.
static void add_choices(struct buf *out, const char *command, const struct args_table *table) {
    for (uint32_t i = 0; i < table->count; i++) {
        const struct args_option *option = &table->options[i];
        if (option->kind != ARGS_CHOICE) { continue; }
        text_addf(out, "    '%s'*' --%s') words='", command, option->name);
        outline_add_choices(out, option);
        text_add_string(out, "' ;;\n");
    }
}

static void add_all_choices(const struct command_table *commands, struct buf *out) {
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        char command[128];
        (void)snprintf(command, sizeof(command), "%s%s%s", commands->all[i]->noun,
                       commands->all[i]->verb == NULL ? "" : " ",
                       commands->all[i]->verb == NULL ? "" : commands->all[i]->verb);
        add_choices(out, command, &commands->all[i]->options);
    }
    add_choices(out, "", commands->globals);
}

static void add_script(const struct command_table *commands, struct buf *out) {
    text_add_string(out, "# bash completion for lightcone: source this file, or put it into\n"
                         "# ~/.local/share/bash-completion/completions/lightcone\n"
                         "_lightcone() {\n"
                         "    local word=${COMP_WORDS[COMP_CWORD]}\n"
                         "    local previous=${COMP_WORDS[COMP_CWORD-1]}\n"
                         "    local noun='' verb='' verbs='' options='' words='' i\n");
    add_nouns(commands, out);
    text_add_string(out, "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
                         "        case ${COMP_WORDS[i]} in\n"
                         "        ");
    outline_add_valued_globals(commands, out, "|");
    text_add_string(out, ") ((i++)) ;;\n"
                         "        -*) ;;\n"
                         "        *) if [[ -z $noun ]]; then noun=${COMP_WORDS[i]}\n"
                         "           elif [[ -z $verb ]]; then verb=${COMP_WORDS[i]}; fi ;;\n"
                         "        esac\n"
                         "        case \"$noun $verb\" in\n");
    add_groups(commands, out);
    text_add_string(out, "        esac\n"
                         "    done\n"
                         "    case $noun in\n");
    add_verbs(commands, out);
    text_add_string(out, "    esac\n"
                         "    local command=$noun\n"
                         "    [[ -z $verbs || -z $verb ]] || command=\"$noun $verb\"\n"
                         "    case $command in\n");
    add_command_options(commands, out);
    text_add_string(out, "    esac\n"
                         "    case \"$command $previous\" in\n");
    add_all_choices(commands, out);
    text_add_string(out, "    esac\n"
                         "    if [[ -n $words ]]; then :\n"
                         "    elif [[ $word == -* ]]; then words=\"$options");
    add_options(out, commands->globals);
    text_add_string(out, "\"\n"
                         "    elif [[ -z $noun || $noun == help && -z $verb ]]; then "
                         "words=$nouns\n"
                         "    elif [[ -z $verb ]]; then words=$verbs\n"
                         "    fi\n"
                         "    COMPREPLY=($(compgen -W \"$words\" -- \"$word\"))\n"
                         "}\n"
                         "complete -o default -F _lightcone lightcone\n");
}

static enum cli_exit run(struct cli *cli) {
    return outline_print(cli, add_script);
}

const struct cli_command commands_completion_bash = {
    .noun = "completion",
    .verb = "bash",
    .operands = "",
    .summary = "print a completion script for bash",
    .examples = "  source <(lightcone completion bash)\n"
                "  cd ~/.local/share/bash-completion/completions\n"
                "  lightcone completion bash > lightcone\n",
    .run = run,
};
