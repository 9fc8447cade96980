// SPDX-License-Identifier: Apache-2.0
// The order is the order of the help.
#include "api/cli/commands.h"

#include <stdio.h>
#include <string.h>

static const struct args_option global_options[COMMANDS_GLOBAL_COUNT] = {
    [COMMANDS_GLOBAL_ADDRESS] = {.name = "address",
                                 .kind = ARGS_TEXT,
                                 .placeholder = "HOST:PORT[,...]",
                                 .help = "nodes to ask, the first that answers; default "
                                         "$LIGHTCONE_ADDRESS, else a running development cluster, "
                                         "else 127.0.0.1:7401"},
    [COMMANDS_GLOBAL_CERTS] = {.name = "certs",
                               .kind = ARGS_TEXT,
                               .placeholder = "DIR",
                               .help = "speak TLS with the certificates in this folder; default "
                                       "$LIGHTCONE_CERTS. prefer:DIR also takes nodes without "
                                       "TLS. Without client.crt the user is that of "
                                       "$LIGHTCONE_TOKEN"},
    [COMMANDS_GLOBAL_FORMAT] = {.name = "format",
                                .kind = ARGS_CHOICE,
                                .placeholder = "table|json",
                                .help = "how results look",
                                .fallback = "table",
                                .choices = "table|json"},
    [COMMANDS_GLOBAL_TIMEOUT] = {.name = "timeout",
                                 .kind = ARGS_NUMBER,
                                 .placeholder = "MS",
                                 .help = "milliseconds a request may take",
                                 .fallback = "10000",
                                 .number_min = 1,
                                 .number_max = 3600000},
    [COMMANDS_GLOBAL_QUIET] = {.name = "quiet",
                               .kind = ARGS_FLAG,
                               .help = "no remarks and no progress, results and errors only"},
    [COMMANDS_GLOBAL_ESCAPE] = {.name = "escape",
                                .kind = ARGS_FLAG,
                                .help = "escape keys and values in a pipe as on a terminal"},
    [COMMANDS_GLOBAL_HELP] = {.name = "help",
                              .letter = 'h',
                              .kind = ARGS_FLAG,
                              .help = "what the command does, with examples"},
};

const struct args_table commands_globals = {global_options, COMMANDS_GLOBAL_COUNT};

const struct commands_noun commands_nouns[] = {
    {"dev", "a cluster of processes on this machine"},
    {"cluster", "the cluster as a whole"},
    {"node", "its nodes"},
    {"keyspace", "named sets of keys"},
    {"shard", "key ranges, their replicas and leaders"},
    {"backup", "copies of a keyspace outside the cluster"},
    {"pin", "what keeps old versions"},
    {"cert", "certificates for nodes and clients"},
    {"grant", "what users may do"},
    {"token", "secrets for users without a certificate"},
    {"whoami", "the user that a node takes you for"},
    {"op", "what the cluster has still to do"},
    {"kv", "keys and values"},
    {"txn", "transactions"},
    {"outbox", "effects that commits ask for"},
    {"watch", "changes as they are committed"},
    {"lock", "run a command while holding a lock"},
    {"elect", "run a command as the one leader"},
    {"history", "the versions of a key"},
    {"shell", "statements and commands, one after the other"},
    {"trace", "how a transaction went over the nodes"},
    {"console", "the cluster on one page in a browser"},
    {"logs", "what nodes have logged"},
    {"bench", "measure latency and throughput"},
    {"completion", "completion for shells"},
    {"man", "write the manual pages"},
    {"help", "help for a command"},
    {"version", "version of this program"},
    {NULL, NULL},
};

#define COMMANDS_ROW(name) &commands_##name,
const struct cli_command *const commands_all[] = {COMMANDS(COMMANDS_ROW) NULL};

static bool is_named(const struct cli_command *command, const char *noun, const char *verb) {
    if (strcmp(command->noun, noun) != 0) { return false; }
    if (command->verb == NULL || verb == NULL) { return command->verb == verb; }
    return strcmp(command->verb, verb) == 0;
}

const struct cli_command *commands_find(const char *noun, const char *verb) {
    for (size_t i = 0; noun != NULL && commands_all[i] != NULL; i++) {
        if (is_named(commands_all[i], noun, verb)) { return commands_all[i]; }
    }
    return NULL;
}

bool commands_has_noun(const char *noun) {
    for (size_t i = 0; commands_nouns[i].name != NULL; i++) {
        if (strcmp(commands_nouns[i].name, noun) == 0) { return true; }
    }
    return false;
}

bool commands_stands_alone(const char *noun) {
    return commands_find(noun, NULL) != NULL;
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

bool commands_is_group(const char *noun, const char *word) {
    for (size_t i = 0; word != NULL && commands_all[i] != NULL; i++) {
        if (word_behind(commands_all[i], noun, word).size > 0) { return true; }
    }
    return false;
}

bool commands_next_word(size_t i, const char *noun, const char *group,
                        char out[COMMANDS_VERB_SIZE]) {
    const struct slice word = word_behind(commands_all[i], noun, group);
    if (word.size == 0) { return false; }
    (void)snprintf(out, COMMANDS_VERB_SIZE, "%.*s", (int)word.size, (const char *)word.data);
    return i == 0 || !slice_equal(word, word_behind(commands_all[i - 1], noun, group));
}
