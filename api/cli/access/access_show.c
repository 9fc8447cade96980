// SPDX-License-Identifier: Apache-2.0
#include "api/cli/access/access_show.h"

#include "api/toolkit/session/columns.h"

#include <inttypes.h>

const char *access_show_role(Lightcone__V1__Role role) {
    static const char *const names[] = {NULL,    "reader",   "writer", "operator",
                                        "admin", "consumer", "runner"};
    return (size_t)role < sizeof(names) / sizeof(names[0]) ? names[role] : "unknown";
}

struct columns *access_show_grants(struct cli *cli, Lightcone__V1__Grant *const *grants,
                                   size_t count) {
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__Grant *grant = grants[i];
        columns_fields(columns_row(out), grant, "id[ID] user[USER]");
        columns_text(out, "ROLE", "role", access_show_role(grant->role));
        columns_cell(out, "KEYSPACE", "%s%s", grant->keyspace[0] != '\0' ? grant->keyspace : "-",
                     grant->keyspace_deleted ? " (deleted)" : "");
        columns_fields(
            out, grant,
            "keyspace:null keyspace_id keyspace_deleted prefix[PREFIX|-] topic:null[TOPIC|-] "
            "audit[AUDIT] by[BY|-] at:time[AT]");
    }
    return out;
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
    columns_end(cli, object);
}
