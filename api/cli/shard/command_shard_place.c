// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/shard_order.h"

static enum cli_exit run(struct cli *cli) {
    struct shard_order order = {.shard = 0};
    const char *voters = args_text(&cli->args, "voters");
    const char *learners = args_text(&cli->args, "learners");
    enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &order.shard);
    if (exit != CLI_OK) { return exit; }
    if (voters == NULL) {
        return cli_usage(cli, "--voters is required, for example --voters 1,2,4");
    }
    if (!shard_order_parse(cli, "voters", voters, &order.voters, &exit) ||
        !shard_order_parse(cli, "learners", learners == NULL ? "" : learners, &order.learners,
                           &exit)) {
        return exit;
    }
    order.config_epoch = args_number(&cli->args, "config-epoch");
    return shard_order_run(cli, &order);
}

static const struct args_option options[] = {
    {.name = "voters",
     .kind = ARGS_TEXT,
     .placeholder = "N,N,N",
     .help = "complete list of nodes for the voting replicas; the count must be odd"},
    {.name = "learners",
     .kind = ARGS_TEXT,
     .placeholder = "N,N",
     .help = "nodes for non-voting replicas (default none)"},
    {.name = "config-epoch",
     .kind = ARGS_NUMBER,
     .placeholder = "E",
     .help = "fail unless the shard's membership epoch is still E",
     .number_min = 1,
     .number_max = UINT64_MAX - 1},
    SHARD_ORDER_PLAN_OPTION,
    SHARD_ORDER_WAIT_OPTION,
    SHARD_ORDER_LIMIT_OPTION,
};

const struct cli_command commands_shard_place = {
    .noun = "shard",
    .verb = "place",
    .operands = "SHARD",
    .summary = "set the nodes that hold a shard's replicas",
    .details =
        "New replicas join as learners and catch up before they vote. All roles then change "
        "atomically, and replicas on unlisted nodes are removed. Writes continue throughout. The "
        "shard's leader completes the change whether or not you use --wait.",
    .examples = "  lightcone shard place 16 --voters 1,2,4 --plan\n"
                "  lightcone shard place 16 --voters 1,2,4 --wait\n"
                "  lightcone shard place 16 --voters 1,2,3 --learners 5\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
