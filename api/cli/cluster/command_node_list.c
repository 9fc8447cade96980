// SPDX-License-Identifier: Apache-2.0
// Lists the catalogue's nodes, as the answering node hears them.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>

static void print_list(struct cli *cli, const Lightcone__V1__NodeListResponse *list) {
    static const struct table_column columns[] = {
        {.title = "NODE", .right = true},
        {.title = "STATE"},
        {.title = "CLIENTS", .elastic = true},
        {.title = "PEERS", .elastic = true},
        {.title = "REGION", .elastic = true},
        {.title = "ZONE", .elastic = true},
        {.title = "SILENT FOR"},
        {.title = "CLOCK"},
        {.title = "DISK"},
        {.title = "FREE", .right = true},
    };
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < list->n_nodes; i++) {
        const Lightcone__V1__Node *node = list->nodes[i];
        table_cell(&table, "%" PRIu32, node->id);
        table_cell(&table, "%s", admin_json_node_state(node->state));
        table_cell(&table, "%s", node->rpc_address);
        table_cell(&table, "%s", node->peer_address);
        table_cell(&table, "%s", node->region);
        table_cell(&table, "%s", node->zone);
        char silent[TEXT_SIZE];
        table_cell(&table, "%s",
                   node->silent_ms == 0 ? "-"
                                        : units_format_duration(node->silent_ms * 1000000, silent));
        table_cell(&table, "%s", node->clock_state[0] != '\0' ? node->clock_state : "-");
        if (node->disk_state[0] != '\0') {
            table_cell(&table, "%s", node->disk_state);
            table_cell(&table, "%" PRIu32 "%%", node->disk_free_percent);
        } else {
            table_cell(&table, "-");
            table_cell(&table, "-");
        }
    }
    cli_print_table(cli, &table);
}

static json_t *list_json(const Lightcone__V1__NodeListResponse *list) {
    return json_of(list, "nodes");
}

static enum cli_exit run_list(struct cli *cli) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL);
    return SHOW(cli, list, print_list, list_json);
}

const struct cli_command commands_node_list = {
    .noun = "node",
    .verb = "list",
    .operands = "",
    .summary = "list the nodes in the cluster",
    .details =
        "STATE is `suspect` if the responding node has not heard from that node recently. Use "
        "`node show` to query a node directly. A node whose CLOCK or DISK is not `ok` transfers "
        "its leaderships to other nodes.",
    .examples = "  lightcone node list\n",
    .run = run_list,
};
