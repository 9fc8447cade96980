// SPDX-License-Identifier: Apache-2.0
// The order is the order of the help.
#include "api/cli/commands.h"

#include <stdio.h>
#include <string.h>

static const struct args_option global_options[COMMANDS_GLOBAL_COUNT] = {
    [COMMANDS_GLOBAL_ADDRESS] =
        {.name = "address",
         .kind = ARGS_TEXT,
         .placeholder = "HOST:PORT[,...]|URL",
         .help = "nodes to connect to, or a lightcone:// URL, whose keyspace you can then write as "
                 "a dot (default: $LIGHTCONE_ADDRESS, then $LIGHTCONE_URL, then a running "
                 "development cluster, then 127.0.0.1:7401)"},
    [COMMANDS_GLOBAL_CERTS] =
        {.name = "certs",
         .kind = ARGS_TEXT,
         .placeholder = "DIR",
         .help = "connect over TLS with the certificates in this directory (default: "
                 "$LIGHTCONE_CERTS); prefer:DIR also allows nodes without TLS; without client.crt, "
                 "$LIGHTCONE_TOKEN identifies the user"},
    [COMMANDS_GLOBAL_FORMAT] = {.name = "format",
                                .kind = ARGS_CHOICE,
                                .placeholder = "table|json",
                                .help = "output format",
                                .fallback = "table",
                                .choices = "table|json"},
    [COMMANDS_GLOBAL_TIMEOUT] =
        {.name = "timeout",
         .kind = ARGS_NUMBER,
         .placeholder = "DURATION",
         .unit = UNITS_MS,
         .bare_unit = UNITS_MS,
         .help = "timeout for each request, such as 500ms or 5s; a bare number means milliseconds",
         .fallback = "10s",
         .number_min = 1,
         .number_max = 3600000},
    [COMMANDS_GLOBAL_QUIET] = {.name = "quiet",
                               .kind = ARGS_FLAG,
                               .help =
                                   "suppress notes and progress; print only results and errors"},
    [COMMANDS_GLOBAL_ESCAPE] =
        {.name = "escape",
         .kind = ARGS_FLAG,
         .help = "escape keys and values even when the output is not a terminal"},
    [COMMANDS_GLOBAL_TUPLES] = {.name = "tuples",
                                .kind = ARGS_FLAG,
                                .help = "read and print tuple keys, such as [\"order\",7]"},
    [COMMANDS_GLOBAL_HELP] = {.name = "help",
                              .letter = 'h',
                              .kind = ARGS_FLAG,
                              .help = "show help and examples for the command"},
};

const struct args_table commands_globals = {global_options, COMMANDS_GLOBAL_COUNT};

const struct commands_noun commands_nouns[] = {
    {"dev", "run a local development cluster"},
    {"cluster", "initialize, inspect, configure and upgrade a cluster"},
    {"node", "inspect, drain and decommission nodes"},
    {"keyspace", "create and manage keyspaces"},
    {"shard", "inspect, move and split shards"},
    {"job", "keep backups, ledgers, senders and change feeds running"},
    {"backup", "back up and restore keyspaces"},
    {"ledger", "keep and verify a tamper-evident history"},
    {"etcd", "migrate from etcd"},
    {"pin", "manage pins that delay garbage collection"},
    {"cert", "manage TLS certificates for nodes and clients"},
    {"grant", "manage user permissions"},
    {"token", "manage access tokens"},
    {"whoami", "show your user name and grants"},
    {"op", "inspect and cancel cluster operations"},
    {"kv", "read, write, import and export keys"},
    {"txn", "run and inspect transactions"},
    {"outbox", "manage and deliver outbox messages"},
    {"watch", "stream changes as they are committed"},
    {"feed", "deliver changes to a webhook, a file or Kafka"},
    {"lock", "run a command while holding a lock"},
    {"elect", "run a command as the elected leader"},
    {"history", "list the versions of a key"},
    {"shell", "run statements and commands interactively"},
    {"trace", "trace a transaction across nodes"},
    {"console", "serve a read-only web console"},
    {"report", "explain an incident from node logs"},
    {"logs", "work with node logs"},
    {"debug", "collect diagnostics for a bug report"},
    {"bench", "measure latency and throughput"},
    {"completion", "generate shell completion scripts"},
    {"man", "generate the man pages"},
    {"help", "show help for a command"},
    {"version", "print the CLI version"},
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
