// SPDX-License-Identifier: Apache-2.0
// Takes nodes out of the cluster permanently.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/operation.h"

static enum cli_exit run(struct cli *cli) {
    const bool wait = args_flag(&cli->args, "wait");
    return operation_order_nodes(
        cli, &(struct operation_order){
                 .action = LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DECOMMISSION,
                 .host = args_text(&cli->args, "host"),
                 .plan = args_flag(&cli->args, "plan"),
                 .wait = wait,
                 .outcome = wait ? "is decommissioned and can be stopped" : "is leaving"});
}

static const struct args_option options[] = {OPERATION_HOST_OPTION, SHARD_ORDER_PLAN_OPTION,
                                             OPERATION_WAIT_OPTION, SHARD_ORDER_LIMIT_OPTION};

const struct cli_command commands_node_decommission = {
    .noun = "node",
    .verb = "decommission",
    .operands = "[NODE ...]",
    .summary = "move all replicas off nodes and remove the nodes",
    .details =
        "Also works for dead nodes. List all nodes to be removed in one command so that no replica "
        "moves twice. If no other node can accept a replica, it stays in place and its node "
        "remains in the `leaving` state. You can cancel with `op cancel node NODE` until the last "
        "replica has moved.",
    .examples = "  lightcone node decommission 7 --plan\n"
                "  lightcone node decommission 7 8 9 --wait\n",
    .operand_max = OPERATION_NODES_MAX,
    .options = {options, 4},
    .run = run,
};
