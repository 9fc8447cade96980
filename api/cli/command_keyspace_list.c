// SPDX-License-Identifier: Apache-2.0
// Both forms are gathered in one pass over the answer.
#include "api/cli/admin_json.h"
#include "api/cli/commands.h"
#include "api/cli/lifetime.h"
#include "api/cli/session.h"
#include "api/cli/text.h"

#include <inttypes.h>

static bool has_ttl(const Lightcone__V1__KeyspaceListResponse *list) {
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        if (list->keyspaces[i]->ttl_ms != 0) { return true; }
    }
    return false;
}

static enum cli_exit run_list(struct cli *cli) {
    struct session session;
    enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    Lightcone__V1__KeyspaceListResponse *list = NULL;
    struct err err = {0};
    static const struct table_column columns[] = {{.title = "ID", .right = true},
                                                  {.title = "NAME", .elastic = true},
                                                  {.title = "REPLICAS", .right = true},
                                                  {.title = "DELETED"},
                                                  {.title = "BY"},
                                                  {.title = "ERASED IN", .right = true}};
    static const struct table_column with_ttl[] = {{.title = "ID", .right = true},
                                                   {.title = "NAME", .elastic = true},
                                                   {.title = "REPLICAS", .right = true},
                                                   {.title = "TTL", .right = true}};
    request.deleted = args_flag(&cli->args, "deleted");
    json_t *keyspaces = json_array();
    if (lc_admin_keyspace_list(session.client, 0, &request, &list, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    }
    const bool ttls = list != NULL && !request.deleted && !cli->quiet && has_ttl(list);
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, ttls ? with_ttl : columns, request.deleted ? 6 : ttls ? 4 : 3);
    for (size_t i = 0; list != NULL && i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *keyspace = list->keyspaces[i];
        // A node of a former release lists the others.
        if (request.deleted && keyspace->deletion == NULL) { continue; }
        (void)json_array_append_new(keyspaces, admin_json_keyspace(keyspace));
        table_cell(&table, "%" PRIu32, keyspace->id);
        table_cell(&table, "%s", keyspace->name);
        table_cell(&table, "%" PRIu32,
                   keyspace->policy != NULL ? keyspace->policy->voters : keyspace->replicas);
        if (ttls) { table_cell(&table, "%s", lifetime_format_ttl(keyspace->ttl_ms, text)); }
        if (!request.deleted) { continue; }
        table_cell(&table, "%s", text_format_timestamp(keyspace->deletion->since, text));
        table_cell(&table, "%s", keyspace->deletion->by);
        table_cell(&table, "%s", text_format_duration(keyspace->deletion->left_ms * 1000000, text));
    }
    if (exit == CLI_OK && cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:O}", "keyspaces", keyspaces));
    } else if (exit == CLI_OK) {
        table_print(&table, cli->out, cli_style(cli));
    }
    json_decref(keyspaces);
    table_deinit(&table);
    lightcone__v1__keyspace_list_response__free_unpacked(list, NULL);
    session_close(&session);
    return exit;
}

static const struct args_option options[] = {
    {.name = "deleted", .kind = ARGS_FLAG, .help = "those that are deleted and can be restored"},
};

const struct cli_command commands_keyspace_list = {
    .noun = "keyspace",
    .verb = "list",
    .operands = "",
    .summary = "the keyspaces of the cluster",
    .details = "The column TTL is there when a keyspace has one.",
    .examples = "  lightcone keyspace list\n",
    .options = {options, 1},
    .run = run_list,
};
