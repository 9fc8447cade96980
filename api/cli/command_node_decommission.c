// SPDX-License-Identifier: Apache-2.0
// Takes nodes out of the cluster for good.
#include "api/cli/commands.h"
#include "api/cli/session/operation.h"

static enum cli_exit run(struct cli *cli) {
    const bool wait = args_flag(&cli->args, "wait");
    return operation_order_nodes(
        cli, &(struct operation_order){
                 .action = LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DECOMMISSION,
                 .plan = args_flag(&cli->args, "plan"),
                 .wait = wait,
                 .outcome = wait ? "is decommissioned, and may be stopped" : "is leaving"});
}

static const struct args_option options[] = {SHARD_ORDER_PLAN_OPTION, OPERATION_WAIT_OPTION,
                                             SHARD_ORDER_LIMIT_OPTION};

const struct cli_command commands_node_decommission = {
    .noun = "node",
    .verb = "decommission",
    .operands = "NODE ...",
    .summary = "move all replicas off nodes, and give the nodes up",
    .details = "The nodes may be dead. Name all that are to go at once, so that no replica moves\n"
               "twice. A replica that no other node can take stays, and the node stays leaving.\n"
               "Until the last replica is gone, `op cancel node NODE` takes the order back.",
    .examples = "  lightcone node decommission 7 --plan\n"
                "  lightcone node decommission 7 8 9 --wait\n",
    .operand_min = 1,
    .operand_max = OPERATION_NODES_MAX,
    .options = {options, 3},
    .run = run,
};
