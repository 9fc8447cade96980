// SPDX-License-Identifier: Apache-2.0
// Raises the cluster's version; any node will do.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"
#include "api/toolkit/session/shard_order.h"

#include <inttypes.h>

static const struct args_option upgrade_options[] = {
    {.name = "without",
     .kind = ARGS_TEXT,
     .placeholder = "NODES",
     .help = "permanently lost nodes to skip, such as 3,5; they can never rejoin with the "
             "previous release"},
};

static enum cli_exit run_upgrade(struct cli *cli) {
    struct shard_order_nodes without = {.count = 0};
    const char *text = args_text(&cli->args, "without");
    enum cli_exit exit = CLI_OK;
    if (text != NULL && !shard_order_parse(cli, "--without", text, &without, &exit)) {
        return exit;
    }
    Lightcone__V1__ClusterUpgradeRequest request = LIGHTCONE__V1__CLUSTER_UPGRADE_REQUEST__INIT;
    request.without = without.nodes;
    request.n_without = without.count;
    const Lightcone__V1__ClusterUpgradeResponse *response =
        ASK(cli, ClusterUpgrade, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_of(response, "cluster_version"));
    } else {
        (void)fprintf(cli->out,
                      "the cluster is at version %" PRIu32
                      "; binaries that do not support it cannot join\n",
                      response->cluster_version);
    }
    return CLI_OK;
}

const struct cli_command commands_cluster_upgrade = {
    .noun = "cluster",
    .verb = "upgrade",
    .operands = "",
    .summary = "finalize a rolling upgrade; cannot be undone",
    .details =
        "Raises the cluster version, which enables the features of the new release. Run this once "
        "all nodes run the new release and you no longer need to roll back. Until then, any node "
        "can be restarted with the previous release. Nothing changes if a node does not support "
        "the new version. `cluster status` shows which version each node supports.",
    .examples = "  lightcone cluster upgrade\n"
                "  lightcone cluster upgrade --without 3  # node 3 is permanently lost\n",
    .options = {upgrade_options, 1},
    .run = run_upgrade,
    .any_cluster_version = true,
};
