// SPDX-License-Identifier: Apache-2.0
// The order is the order of the help.
#include "api/cli/commands.h"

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
                 "$LIGHTCONE_TOKEN or the token in $LIGHTCONE_TOKEN_FILE identifies the user"},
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

const struct command_noun commands_nouns[] = {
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
    {"doc", "read and write documents, and manage their indexes"},
    {"query", "run SQL queries over collections"},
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

const struct command_table commands_table = {commands_all, commands_nouns, &commands_globals};
