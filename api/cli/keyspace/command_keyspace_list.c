// SPDX-License-Identifier: Apache-2.0
// Both forms are gathered in one pass over the answer.
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/shard_walk.h"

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
    request.deleted = args_flag(&cli->args, "deleted");
    const Lightcone__V1__KeyspaceListResponse *list = ASK(cli, KeyspaceList, &request, NULL);
    if (list == NULL) { return cli->failure; }
    const bool ttls = !cli->quiet && has_ttl(list);
    const bool modes = !cli->quiet && has_mode(list);
    const bool options = !cli->quiet && has_options(list);
    char text[KEYSPACE_OPTIONS_TEXT_SIZE];
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        admin_json_describe(columns_row(out), &it->base);
        columns_number(out, "REPLICAS", NULL,
                       it->policy != NULL ? it->policy->voters : it->replicas);
        if (ttls) { columns_cell(out, "TTL", "%s", lifetime_format_ttl(it->ttl_ms, text)); }
        if (modes) { columns_cell(out, "MODE", "%s", policy_mode(it)); }
        if (options) {
            columns_cell(out, "OPTIONS", "%s", keyspace_options_format(it->options, text));
        }
        if (it->deletion == NULL) { continue; }
        columns_number(out, "DELETED:time", NULL, it->deletion->since);
        columns_cell(out, "BY", "%s", it->deletion->by);
        columns_number(out, "ERASED IN:ms", NULL, it->deletion->left_ms);
    }
    columns_show(out, "keyspaces", NULL,
                 request.deleted ? ">ID, ~NAME, >REPLICAS, DELETED, BY, >ERASED IN"
                                 : ">ID, ~NAME, >REPLICAS, ?>TTL, ?MODE, ?OPTIONS");
    return CLI_OK;
}

struct sizes {
    const Lightcone__V1__KeyspaceListResponse *list;
    struct shard_walk_totals *totals;  // of each listed keyspace
};

static void add_size(void *ctx, const Lightcone__V1__Shard *shard) {
    const struct sizes *self = ctx;
    const size_t at = lookup_position(self->list, admin_json_range_of(shard).keyspace);
    if (at < self->list->n_keyspaces) { shard_walk_totals_add(&self->totals[at], shard); }
}

static enum cli_exit run_sizes(struct cli *cli) {
    const Lightcone__V1__KeyspaceListResponse *list = ASK(cli, KeyspaceList, NULL, NULL);
    if (list == NULL) { return cli->failure; }
    struct sizes sizes = {list, arena_alloc(list->n_keyspaces, sizeof(*sizes.totals))};
    struct err err = {0};
    if (shard_walk(cli->session, NULL, add_size, &sizes, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *keyspace = list->keyspaces[i];
        const struct shard_walk_totals totals = sizes.totals[i];
        admin_json_describe(columns_row(out), &keyspace->base);
        shard_walk_totals_json(out->json, &totals);
        columns_number(out, "SHARDS", NULL, totals.shards);
        columns_number(out, cli->quiet ? "SIZE" : "SIZE:mib", NULL, totals.size_mib);
    }
    columns_show(out, "keyspaces", NULL, ">ID, ~NAME, >SHARDS, >SIZE");
    return CLI_OK;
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
