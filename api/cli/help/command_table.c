// SPDX-License-Identifier: Apache-2.0
#include "api/cli/help/command_table.h"

#include <stdio.h>
#include <string.h>

static bool is_named(const struct cli_command *command, const char *noun, const char *verb) {
    if (strcmp(command->noun, noun) != 0) { return false; }
    if (command->verb == NULL || verb == NULL) { return command->verb == verb; }
    return strcmp(command->verb, verb) == 0;
}

const struct cli_command *command_table_find(const struct command_table *self, const char *noun,
                                             const char *verb) {
    for (size_t i = 0; noun != NULL && self->all[i] != NULL; i++) {
        if (is_named(self->all[i], noun, verb)) { return self->all[i]; }
    }
    return NULL;
}

bool command_table_has_noun(const struct command_table *self, const char *noun) {
    for (size_t i = 0; self->nouns[i].name != NULL; i++) {
        if (strcmp(self->nouns[i].name, noun) == 0) { return true; }
    }
    return false;
}

bool command_table_stands_alone(const struct command_table *self, const char *noun) {
    return command_table_find(self, noun, NULL) != NULL;
}

static struct slice word_behind(const struct cli_command *command, const char *noun,
                                const char *group) {
    const char *verb = command->verb;
    if (verb == NULL || strcmp(command->noun, noun) != 0) { return SLICE_EMPTY; }
    const struct slice first = slice_make(verb, strcspn(verb, " "));
    if (group == NULL) { return first; }
    const bool within = verb[first.size] == ' ' && slice_equal(first, slice_from_string(group));
    return within ? slice_from_string(verb + first.size + 1) : SLICE_EMPTY;
}

bool command_table_is_group(const struct command_table *self, const char *noun, const char *word) {
    for (size_t i = 0; word != NULL && self->all[i] != NULL; i++) {
        if (word_behind(self->all[i], noun, word).size > 0) { return true; }
    }
    return false;
}

bool command_table_next_word(const struct command_table *self, size_t i, const char *noun,
                             const char *group, char out[COMMANDS_VERB_SIZE]) {
    const struct slice word = word_behind(self->all[i], noun, group);
    if (word.size == 0) { return false; }
    (void)snprintf(out, COMMANDS_VERB_SIZE, "%.*s", (int)word.size, (const char *)word.data);
    return i == 0 || !slice_equal(word, word_behind(self->all[i - 1], noun, group));
}
