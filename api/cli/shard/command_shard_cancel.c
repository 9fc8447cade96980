// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/shard_order.h"

static enum cli_exit run(struct cli *cli) {
    Lightcone__V1__ShardCancelRequest request = LIGHTCONE__V1__SHARD_CANCEL_REQUEST__INIT;
    const enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &request.shard);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__ShardCancelResponse *answer = ASK(
        cli, ShardCancel, &request, "use lightcone shard show to see the operation in progress");
    if (answer == NULL) { return cli->failure; }
    if (args_flag(&cli->args, "wait")) { return shard_order_wait(cli, answer->shard, NULL); }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, shard_order_json(answer->shard));
    } else {
        shard_order_print_canceled(cli, request.shard, answer);
    }
    return CLI_OK;
}

static const struct args_option options[] = {
    SHARD_ORDER_WAIT_OPTION,
    SHARD_ORDER_LIMIT_OPTION,
};

const struct cli_command commands_shard_cancel = {
    .noun = "shard",
    .verb = "cancel",
    .operands = "SHARD",
    .summary = "cancel a shard's membership change or merge",
    .details = "A change can be canceled until the voters are switched. Any replicas added so far "
               "are removed. A merge can be canceled until the right shard cedes its range.",
    .examples = "  lightcone shard cancel 16 --wait\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
