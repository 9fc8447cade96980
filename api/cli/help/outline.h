// SPDX-License-Identifier: Apache-2.0
// outline.h - the table of commands as a tree of words, for completion scripts and manual pages.
// Invariants: a word comes before the words that may follow it, in the order of the help.
// Ownership:  a word is valid during the visit only.
// Thread:     any.
// See:        api/cli/commands.h; tests/release/package/shells_test.py
#pragma once

#include "api/cli/help/command_table.h"

struct outline_word {
    const char *parent;                 // "lightcone outbox topics"
    const char *name;                   // "list"
    const char *summary;                // one line
    const struct cli_command *command;  // NULL = more words follow
    const struct command_table *commands;
};

typedef void (*outline_visit_fn)(struct buf *out, const struct outline_word *word);

// Visits every noun, group and verb.
void outline_walk(const struct command_table *commands, struct buf *out, outline_visit_fn visit);
// Returns whether the command has an option of that name, which hides the global one.
bool outline_hides(const struct cli_command *command, const struct args_option *global);
// Returns whether operands or a placeholder, which may be NULL, name a file or a folder.
bool outline_names_file(const char *placeholder);
// Appends "a b c" for the choices "a|b|c".
void outline_add_choices(struct buf *out, const struct args_option *option);
// Appends the global options that take a value, each with `lead` in front but the first.
void outline_add_valued_globals(const struct command_table *commands, struct buf *out,
                                const char *lead);
// Prints the text that `write` makes, as the result of a command.
enum cli_exit outline_print(struct cli *cli,
                            void (*write)(const struct command_table *commands, struct buf *out));
