// SPDX-License-Identifier: Apache-2.0
#include "api/cli/access_show.h"

#include "api/cli/base/text.h"

#include <inttypes.h>

const char *access_show_role(Lightcone__V1__Role role) {
    static const char *const names[] = {NULL, "reader", "writer", "operator", "admin"};
    return (size_t)role < sizeof(names) / sizeof(names[0]) ? names[role] : "unknown";
}

static struct slice prefix_of(const Lightcone__V1__Grant *grant) {
    return slice_make(grant->prefix.data, grant->prefix.len);
}

json_t *access_show_grant_json(const Lightcone__V1__Grant *grant) {
    json_t *object = json_object();
    cli_json_u64(object, "id", grant->id);
    cli_json_string(object, "user", grant->user);
    cli_json_string(object, "role", access_show_role(grant->role));
    cli_json_string(object, "keyspace", grant->keyspace[0] != '\0' ? grant->keyspace : NULL);
    cli_json_u64(object, "keyspace_id", grant->keyspace_id);
    cli_json_bool(object, "keyspace_deleted", grant->keyspace_deleted);
    cli_json_bytes(object, "prefix", prefix_of(grant));
    cli_json_string(object, "by", grant->by);
    cli_json_timestamp(object, "at", grant->at);
    return object;
}

json_t *access_show_grants_json(Lightcone__V1__Grant *const *grants, size_t count) {
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(list, access_show_grant_json(grants[i]));
    }
    return list;
}

void access_show_grants(struct cli *cli, Lightcone__V1__Grant *const *grants, size_t count) {
    static const struct table_column columns[] = {
        {.title = "ID", .right = true},
        {.title = "USER"},
        {.title = "ROLE"},
        {.title = "KEYSPACE"},
        {.title = "PREFIX"},
        {.title = "BY", .elastic = true},
        {.title = "AT", .elastic = true},
    };
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Grant *grant = grants[i];
        const char *role = access_show_role(grant->role);
        table_cell(&table, "%" PRIu64, grant->id);
        table_cell(&table, "%s", grant->user);
        table_cell(&table, "%s", role != NULL ? role : "-");
        table_cell(&table, "%s%s", grant->keyspace[0] != '\0' ? grant->keyspace : "-",
                   grant->keyspace_deleted ? " (deleted)" : "");
        table_cell_bytes(&table, grant->prefix.len > 0 ? prefix_of(grant) : SLICE_LITERAL("-"));
        table_cell(&table, "%s", grant->by[0] != '\0' ? grant->by : "-");
        table_cell(&table, "%s", text_format_timestamp(grant->at, text));
    }
    cli_print_table(cli, &table);
}

json_t *access_show_token_json(const Lightcone__V1__Token *token) {
    json_t *object = json_object();
    cli_json_u64(object, "id", token->id);
    cli_json_string(object, "user", token->user);
    cli_json_timestamp(object, "expires", token->expires);
    cli_json_bool(object, "expired", token->expired);
    cli_json_string(object, "by", token->by);
    cli_json_timestamp(object, "at", token->at);
    return object;
}

json_t *access_show_behind(struct cli *cli, const uint32_t *nodes, size_t count) {
    json_t *behind = json_array();
    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(behind, json_integer(nodes[i]));
        cli_warn(cli,
                 "node %" PRIu32
                 " has not confirmed the change, and may enforce the old grants until it is "
                 "reachable and has synced the change to disk",
                 nodes[i]);
    }
    return behind;
}

void access_show_change(struct cli *cli, json_t *object, struct access_change change) {
    cli_json_u64(object, "auth_version", change.auth_version);
    (void)json_object_set_new(object, "nodes_behind",
                              access_show_behind(cli, change.nodes_behind, change.behind_count));
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, object);
    } else {
        json_decref(object);
    }
}
