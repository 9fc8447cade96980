// SPDX-License-Identifier: Apache-2.0
// Lists the catalogue's nodes, as the answering node hears them.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"

// With --quiet, whose columns scripts rely on.
#define LAYOUT ">NODE, STATE, ~CLIENTS, ~PEERS, ~REGION, ~ZONE, SILENT FOR, CLOCK, DISK, >FREE"

static enum cli_exit run_list(struct cli *cli) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < list->n_nodes; i++) {
        admin_json_describe(columns_row(out), &list->nodes[i]->base);
    }
    columns_show(out, "nodes", NULL, cli->quiet ? LAYOUT : LAYOUT ", >LOAD");
    return CLI_OK;
}

const struct cli_command commands_node_list = {
    .noun = "node",
    .verb = "list",
    .operands = "",
    .summary = "list the nodes in the cluster",
    .details =
        "STATE is `suspect` if the responding node has not heard from that node recently. Use "
        "`node show` to query a node directly. A node whose CLOCK or DISK is not `ok` transfers "
        "its leaderships to other nodes. LOAD is the share of the last few seconds in which the "
        "node's shard loop was working.",
    .examples = "  lightcone node list\n",
    .run = run_list,
    .any_cluster_version = true,
};
