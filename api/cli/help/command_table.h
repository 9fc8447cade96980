// SPDX-License-Identifier: Apache-2.0
// command_table.h - looks up commands and their words in a table.
// Invariants: the commands of a noun are adjacent; a noun has either verbs or none.
// Ownership:  the table is borrowed.
// Thread:     any.
// See:        api/cli/commands.h; tests/unit/api/cli/commands_test.c
#pragma once

#include "api/toolkit/base/cli.h"

struct command_noun {
    const char *name;
    const char *summary;
};

struct command_table {
    const struct cli_command *const *all;  // terminated by NULL
    const struct command_noun *nouns;      // terminated by a NULL name
    const struct args_table *globals;
};

// Returns NULL if there is no such command. `noun` and `verb` may be NULL.
const struct cli_command *command_table_find(const struct command_table *self, const char *noun,
                                             const char *verb);
bool command_table_has_noun(const struct command_table *self, const char *noun);
// Whether the noun is a complete command, without verbs.
bool command_table_stands_alone(const struct command_table *self, const char *noun);

// A verb may have two words, as in "topics list". The first names a group of commands.
enum { COMMANDS_VERB_SIZE = 96 };
bool command_table_is_group(const struct command_table *self, const char *noun, const char *word);
// Writes the word of command `i` that follows the noun and the group, which may be NULL. Returns
// false if there is no such word, or if the previous command has the same one.
bool command_table_next_word(const struct command_table *self, size_t i, const char *noun,
                             const char *group, char out[COMMANDS_VERB_SIZE]);
