// SPDX-License-Identifier: Apache-2.0
// `place` with one node exchanged for another; the epoch of the members that were looked at goes
// with the order, so that two people cannot undo each other unknowingly.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/shard_order.h"

#include <inttypes.h>

static bool replace(struct shard_order_nodes *list, uint32_t from, uint32_t to) {
    for (size_t i = 0; i < list->count; i++) {
        if (list->nodes[i] == from) {
            list->nodes[i] = to;
            return true;
        }
    }
    return false;
}

static enum cli_exit move(struct cli *cli, struct shard_order *order) {
    uint32_t from = (uint32_t)args_number(&cli->args, "from");
    uint32_t to = (uint32_t)args_number(&cli->args, "to");
    struct err err;
    const Lightcone__V1__ShardShowResponse *show =
        shard_order_show(cli->session, order->shard, &err);
    if (show == NULL) { return cli_fail_err(cli, &err, "lightcone shard list"); }
    shard_order_members(show->shard, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER,
                        &order->voters);
    shard_order_members(show->shard, LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEARNER,
                        &order->learners);
    order->config_epoch = show->shard->config_epoch;
    if (shard_order_has(&order->voters, to) || shard_order_has(&order->learners, to)) {
        (void)err_set(&err, STATUS_INVALID_ARGUMENT,
                      "--to: node %" PRIu32 " already has a replica of the shard", to);
        return cli_fail_err(cli, &err, "use lightcone shard place to set all members at once");
    }
    if (!replace(&order->voters, from, to) && !replace(&order->learners, from, to)) {
        (void)err_set(&err, STATUS_INVALID_ARGUMENT,
                      "--from: node %" PRIu32 " has no replica of the shard", from);
        return cli_fail_err(cli, &err, "lightcone shard show");
    }
    return shard_order_run(cli, order);
}

static enum cli_exit run(struct cli *cli) {
    struct shard_order order = {.shard = 0};
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &order.shard);
    if (exit != CLI_OK) { return exit; }
    if (!args_has(&cli->args, "from") || !args_has(&cli->args, "to")) {
        return cli_usage(cli, "--from and --to are required");
    }
    exit = session_connect(cli, NULL);
    return exit == CLI_OK ? move(cli, &order) : exit;
}

static const struct args_option options[] = {
    {.name = "from",
     .kind = ARGS_NUMBER,
     .placeholder = "NODE",
     .help = "node to move the replica from",
     .number_min = 1,
     .number_max = UINT32_MAX},
    {.name = "to",
     .kind = ARGS_NUMBER,
     .placeholder = "NODE",
     .help = "node to move the replica to; the replica keeps its role",
     .number_min = 1,
     .number_max = UINT32_MAX},
    SHARD_ORDER_PLAN_OPTION,
    SHARD_ORDER_WAIT_OPTION,
    SHARD_ORDER_LIMIT_OPTION,
};

const struct cli_command commands_shard_move = {
    .noun = "shard",
    .verb = "move",
    .operands = "SHARD",
    .summary = "move one replica of a shard to another node",
    .details = "Also works if the source node is dead: the new replica is copied from the "
               "remaining replicas.",
    .examples = "  lightcone shard move 16 --from 3 --to 4 --plan\n"
                "  lightcone shard move 16 --from 3 --to 4 --wait\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
