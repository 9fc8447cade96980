// SPDX-License-Identifier: Apache-2.0
// Drains nodes before they are stopped, and takes that back.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/operation.h"

static enum cli_exit run_drain(struct cli *cli) {
    return operation_order_nodes(
        cli, &(struct operation_order){.action = LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DRAIN,
                                       .host = args_text(&cli->args, "host"),
                                       .plan = args_flag(&cli->args, "plan"),
                                       .wait = true,
                                       .outcome = "is drained and can be stopped"});
}

static enum cli_exit run_undrain(struct cli *cli) {
    return operation_order_nodes(
        cli, &(struct operation_order){.action = LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_UNDRAIN,
                                       .host = args_text(&cli->args, "host"),
                                       .outcome = "is back in service"});
}

static const struct args_option options[] = {OPERATION_HOST_OPTION, SHARD_ORDER_PLAN_OPTION,
                                             SHARD_ORDER_LIMIT_OPTION};

const struct cli_command commands_node_drain = {
    .noun = "node",
    .verb = "drain",
    .operands = "[NODE ...]",
    .summary = "move leaders off a node before stopping it",
    .details =
        "Returns once the node has transferred every leadership that another node can take. The "
        "node keeps its replicas and is not declared dead for 30 minutes. Restarting the node ends "
        "the drain. The command fails if stopping the node would leave a shard without a quorum.",
    .examples = "  lightcone node drain 2\n"
                "  lightcone node drain 2 5 --plan\n"
                "  lightcone node drain --host m1.example\n",
    .operand_max = OPERATION_NODES_MAX,
    .options = {options, 3},
    .run = run_drain,
};

const struct cli_command commands_node_undrain = {
    .noun = "node",
    .verb = "undrain",
    .operands = "[NODE ...]",
    .summary = "end a drain without restarting the node",
    .examples = "  lightcone node undrain 2\n",
    .operand_max = OPERATION_NODES_MAX,
    .options = {options, 1},
    .run = run_undrain,
};
