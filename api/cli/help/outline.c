// SPDX-License-Identifier: Apache-2.0
// The table lists commands; a shell asks which word may come next.
#include "api/cli/help/outline.h"

#include "api/toolkit/base/text.h"

#include <string.h>

enum { PARENT_SIZE = 2 * COMMANDS_VERB_SIZE };

// A group has no summary in the table, so its verbs stand for one.
static void visit_group(const struct command_table *commands, struct buf *out,
                        outline_visit_fn visit, const char *noun, struct outline_word group) {
    char name[COMMANDS_VERB_SIZE];
    char parent[PARENT_SIZE];
    struct buf verbs;
    buf_init(&verbs, TEXT_BUF_MAX);
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        if (!command_table_next_word(commands, i, noun, group.name, name)) { continue; }
        text_addf(&verbs, "%s%s", verbs.size == 0 ? "" : ", ", name);
    }
    group.summary = text_string(&verbs);
    visit(out, &group);
    buf_deinit(&verbs);
    (void)snprintf(parent, sizeof(parent), "%s %s", group.parent, group.name);
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        if (!command_table_next_word(commands, i, noun, group.name, name)) { continue; }
        visit(out, &(struct outline_word){parent, name, commands->all[i]->summary, commands->all[i],
                                          commands});
    }
}

static void visit_verbs(const struct command_table *commands, struct buf *out,
                        outline_visit_fn visit, const char *noun) {
    char name[COMMANDS_VERB_SIZE];
    char parent[COMMANDS_VERB_SIZE];
    (void)snprintf(parent, sizeof(parent), "lightcone %s", noun);
    for (size_t i = 0; commands->all[i] != NULL; i++) {
        const struct cli_command *command = commands->all[i];
        if (!command_table_next_word(commands, i, noun, NULL, name)) { continue; }
        if (command_table_is_group(commands, noun, name)) {
            visit_group(
                commands, out, visit, noun,
                (struct outline_word){.parent = parent, .name = name, .commands = commands});
        } else {
            visit(out, &(struct outline_word){parent, name, command->summary, command, commands});
        }
    }
}

void outline_walk(const struct command_table *commands, struct buf *out, outline_visit_fn visit) {
    for (const struct command_noun *noun = commands->nouns; noun->name != NULL; noun++) {
        visit(out,
              &(struct outline_word){"lightcone", noun->name, noun->summary,
                                     command_table_find(commands, noun->name, NULL), commands});
        visit_verbs(commands, out, visit, noun->name);
    }
}

bool outline_hides(const struct cli_command *command, const struct args_option *global) {
    for (uint32_t i = 0; i < command->options.count; i++) {
        if (strcmp(command->options.options[i].name, global->name) == 0) { return true; }
    }
    return false;
}

bool outline_names_file(const char *placeholder) {
    return placeholder != NULL &&
           (strstr(placeholder, "FILE") != NULL || strstr(placeholder, "DIR") != NULL ||
            strstr(placeholder, "PATH") != NULL);
}

void outline_add_choices(struct buf *out, const struct args_option *option) {
    for (const char *c = option->choices; *c != '\0'; c++) {
        text_add(out, slice_make(*c == '|' ? " " : c, 1));
    }
}

void outline_add_valued_globals(const struct command_table *commands, struct buf *out,
                                const char *lead) {
    const size_t before = out->size;
    for (uint32_t i = 0; i < commands->globals->count; i++) {
        if (commands->globals->options[i].kind == ARGS_FLAG) { continue; }
        text_addf(out, "%s--%s", out->size == before ? "" : lead,
                  commands->globals->options[i].name);
    }
}

enum cli_exit outline_print(struct cli *cli,
                            void (*write)(const struct command_table *commands, struct buf *out)) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    write(cli->commands, &text);
    (void)fwrite(text.data, 1, text.size, cli->out);
    buf_deinit(&text);
    return CLI_OK;
}
