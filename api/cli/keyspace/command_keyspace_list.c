// SPDX-License-Identifier: Apache-2.0
// Both forms are gathered in one pass over the answer.
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/shard_walk.h"

#include <inttypes.h>

static bool has_ttl(const Lightcone__V1__KeyspaceListResponse *list) {
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        if (list->keyspaces[i]->ttl_ms != 0) { return true; }
    }
    return false;
}

static bool has_mode(const Lightcone__V1__KeyspaceListResponse *list) {
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        if (list->keyspaces[i]->strict) { return true; }
    }
    return false;
}

static bool has_options(const Lightcone__V1__KeyspaceListResponse *list) {
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        if (list->keyspaces[i]->options != NULL) { return true; }
    }
    return false;
}

static enum cli_exit run_list(struct cli *cli) {
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    struct table_column columns[] = {{.title = "ID", .right = true},
                                     {.title = "NAME", .elastic = true},
                                     {.title = "REPLICAS", .right = true},
                                     {.title = "DELETED"},
                                     {.title = "BY"},
                                     {.title = "ERASED IN", .right = true}};
    request.deleted = args_flag(&cli->args, "deleted");
    const Lightcone__V1__KeyspaceListResponse *list = ASK(cli, KeyspaceList, &request, NULL);
    if (list == NULL) { return cli->failure; }
    json_t *keyspaces = json_array();
    const bool ttls = !request.deleted && !cli->quiet && has_ttl(list);
    const bool modes = !request.deleted && !cli->quiet && has_mode(list);
    const bool options = !request.deleted && !cli->quiet && has_options(list);
    uint32_t count = request.deleted ? 6 : 3;
    if (ttls) { columns[count++] = (struct table_column){.title = "TTL", .right = true}; }
    if (modes) { columns[count++] = (struct table_column){.title = "MODE"}; }
    if (options) { columns[count++] = (struct table_column){.title = "OPTIONS"}; }
    char text[KEYSPACE_OPTIONS_TEXT_SIZE];
    struct table table;
    table_init(&table, columns, count);
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *keyspace = list->keyspaces[i];
        // A node of a former release lists the others.
        if (request.deleted && keyspace->deletion == NULL) { continue; }
        (void)json_array_append_new(keyspaces, admin_json_keyspace(keyspace));
        table_cell(&table, "%" PRIu32, keyspace->id);
        table_cell(&table, "%s", keyspace->name);
        table_cell(&table, "%" PRIu32,
                   keyspace->policy != NULL ? keyspace->policy->voters : keyspace->replicas);
        if (ttls) { table_cell(&table, "%s", lifetime_format_ttl(keyspace->ttl_ms, text)); }
        if (modes) { table_cell(&table, "%s", policy_mode(keyspace)); }
        if (options) { table_cell(&table, "%s", keyspace_options_format(keyspace->options, text)); }
        if (!request.deleted) { continue; }
        table_cell(&table, "%s", text_format_timestamp(keyspace->deletion->since, text));
        table_cell(&table, "%s", keyspace->deletion->by);
        table_cell(&table, "%s",
                   units_format_duration(keyspace->deletion->left_ms * 1000000, text));
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:O}", "keyspaces", keyspaces));
    } else {
        table_print(&table, cli->out, cli_style(cli));
    }
    json_decref(keyspaces);
    table_deinit(&table);
    return CLI_OK;
}

static enum cli_exit run_sizes(struct cli *cli) {
    static const struct table_column columns[] = {{.title = "ID", .right = true},
                                                  {.title = "NAME", .elastic = true},
                                                  {.title = "SHARDS", .right = true},
                                                  {.title = "SIZE", .right = true}};
    const Lightcone__V1__KeyspaceListResponse *list = ASK(cli, KeyspaceList, NULL, NULL);
    if (list == NULL) { return cli->failure; }
    enum cli_exit exit = CLI_OK;
    struct err err = {0};
    json_t *keyspaces = json_array();
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    enum status st = STATUS_OK;
    for (size_t i = 0; st == STATUS_OK && i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *keyspace = list->keyspaces[i];
        struct shard_walk_totals totals;
        st = shard_walk_sum(cli->session, keyspace->name, &totals, &err);
        json_t *object = admin_json_keyspace(keyspace);
        shard_walk_totals_json(object, &totals);
        (void)json_array_append_new(keyspaces, object);
        table_cell(&table, "%" PRIu32, keyspace->id);
        table_cell(&table, "%s", keyspace->name);
        table_cell(&table, "%" PRIu64, totals.shards);
        char size[TEXT_SIZE];
        (void)snprintf(size, sizeof(size), "%" PRIu64, totals.size_mib);
        table_cell(&table, "%s", cli->quiet ? size : text_format_mib(totals.size_mib, size));
    }
    if (st != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:O}", "keyspaces", keyspaces));
    } else {
        table_print(&table, cli->out, cli_style(cli));
    }
    json_decref(keyspaces);
    table_deinit(&table);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    if (args_flag(&cli->args, "lag")) {
        return args_flag(&cli->args, "sizes") || args_flag(&cli->args, "deleted")
                   ? cli_usage(cli, "--lag cannot be used with --sizes or --deleted")
                   : homes_list_lag(cli);
    }
    if (!args_flag(&cli->args, "sizes")) { return run_list(cli); }
    if (args_flag(&cli->args, "deleted")) {
        return cli_usage(cli, "--sizes cannot be used with --deleted");
    }
    return run_sizes(cli);
}

static const struct args_option options[] = {
    {.name = "deleted",
     .kind = ARGS_FLAG,
     .help = "list deleted keyspaces that can still be restored"},
    {.name = "sizes",
     .kind = ARGS_FLAG,
     .help = "show each keyspace's shard count and size; requires the operator role"},
    {.name = "lag",
     .kind = ARGS_FLAG,
     .help = "show the replication lag of all active-active keyspaces; requires the operator role"},
};

const struct cli_command commands_keyspace_list = {
    .noun = "keyspace",
    .verb = "list",
    .operands = "",
    .summary = "list keyspaces",
    .details =
        "The TTL column appears if any keyspace has a default TTL. An active-active keyspace "
        "has one row per home, named NAME@REGION.",
    .examples = "  lightcone keyspace list\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
