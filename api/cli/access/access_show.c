// SPDX-License-Identifier: Apache-2.0
#include "api/cli/access/access_show.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>

const char *access_show_role(Lightcone__V1__Role role) {
    static const char *const names[] = {NULL, "reader", "writer", "operator", "admin"};
    return (size_t)role < sizeof(names) / sizeof(names[0]) ? names[role] : "unknown";
}

static struct slice prefix_of(const Lightcone__V1__Grant *grant) {
    return slice_make(grant->prefix.data, grant->prefix.len);
}

json_t *access_show_grant_json(const Lightcone__V1__Grant *grant) {
    json_t *object = json_of(grant, "id user");
    cli_json_string(object, "role", access_show_role(grant->role));
    return json_fields(object, grant,
                       "keyspace:null keyspace_id keyspace_deleted prefix by at:time");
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

void access_show_behind(struct cli *cli, const uint32_t *nodes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        cli_warn(cli,
                 "node %" PRIu32
                 " has not confirmed the change, and may enforce the old grants until it is "
                 "reachable and has synced the change to disk",
                 nodes[i]);
    }
}

void access_show_change(struct cli *cli, json_t *object, const void *response) {
    const json_t *behind =
        json_object_get(json_fields(object, response, "auth_version nodes_behind"), "nodes_behind");
    for (size_t i = 0; i < json_array_size(behind); i++) {
        const uint32_t node = (uint32_t)json_integer_value(json_array_get(behind, i));
        access_show_behind(cli, &node, 1);
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, object);
    } else {
        json_decref(object);
    }
}
