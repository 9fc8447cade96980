// SPDX-License-Identifier: Apache-2.0
// Shows what the cluster has still to do and what that waits for, and takes orders back.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/operation.h"

#include <string.h>

static enum cli_exit run_list(struct cli *cli) {
    return operation_show(cli, NULL);
}

static enum cli_exit run_why(struct cli *cli) {
    Lightcone__V1__OpListRequest subject = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    subject.subject = cli->args.operands[0];
    if (!args_is_choice("node|keyspace|shard", subject.subject)) {
        return cli_usage(cli, "\"%.40s\" is not one of node, keyspace or shard", subject.subject);
    }
    enum cli_exit exit = CLI_OK;
    if (strcmp(subject.subject, "keyspace") == 0) {
        subject.name = cli->args.operands[1];
    } else {
        exit = session_number(cli, 1, "ID", UINT64_MAX - 1, &subject.id);
    }
    return exit == CLI_OK ? operation_show(cli, &subject) : exit;
}

static enum cli_exit run_shard_why(struct cli *cli) {
    Lightcone__V1__OpListRequest subject = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char shard[] = "shard";
    subject.subject = shard;
    const enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &subject.id);
    return exit == CLI_OK ? operation_show(cli, &subject) : exit;
}

static enum cli_exit cancel_shard(struct cli *cli) {
    Lightcone__V1__ShardCancelRequest request = LIGHTCONE__V1__SHARD_CANCEL_REQUEST__INIT;
    enum cli_exit exit = session_number(cli, 1, "ID", UINT64_MAX - 1, &request.shard);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__ShardCancelResponse *response =
        ASK(cli, ShardCancel, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:b}", "ordered", 1));
    } else {
        shard_order_print_canceled(cli, request.shard, response);
    }
    return CLI_OK;
}

static enum cli_exit run_cancel(struct cli *cli) {
    const char *subject = args_operand(&cli->args, 0);
    if (strcmp(subject, "shard") == 0) { return cancel_shard(cli); }
    if (strcmp(subject, "node") != 0) {
        return cli_usage(cli,
                         "\"%.40s\" is not node or shard; use `keyspace alter` to change a policy",
                         subject);
    }
    return operation_order_nodes(
        cli, &(struct operation_order){.action = LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_CANCEL,
                                       .first_operand = 1,
                                       .outcome = "is neither leaving nor drained"});
}

const struct cli_command commands_op_list = {
    .noun = "op",
    .verb = "list",
    .operands = "",
    .summary = "list pending operations and what blocks them",
    .details =
        "Lists nodes that are not live and healthy, keyspaces whose shards do not match their "
        "placement policy, and shards that are moving or merging. Also lists hot shards that "
        "cannot split, and shards that load has moved in the last ten minutes.",
    .examples = "  lightcone op list\n",
    .run = run_list,
};

const struct cli_command commands_op_why = {
    .noun = "op",
    .verb = "why",
    .operands = "SUBJECT ID",
    .summary = "explain what a node, keyspace or shard is waiting for",
    .examples = "  lightcone op why node 7\n"
                "  lightcone op why keyspace users\n"
                "  lightcone op why shard 17\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_why,
};

const struct cli_command commands_op_cancel = {
    .noun = "op",
    .verb = "cancel",
    .operands = "SUBJECT ID",
    .summary = "cancel an operation on a node or shard",
    .details =
        "For a node, cancels a drain or decommission. Replicas that have already moved are not "
        "moved back. For a shard, cancels a merge or reverts to the previous members. A canceled "
        "repair is scheduled again unless the `repair` setting is off.",
    .examples = "  lightcone op cancel node 7\n"
                "  lightcone op cancel shard 17\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_cancel,
};

const struct cli_command commands_shard_why = {
    .noun = "shard",
    .verb = "why",
    .operands = "SHARD",
    .summary = "explain a shard's placement and pending operations",
    .details = "Prints the criteria used to compare placements, most important first.",
    .examples = "  lightcone shard why 17\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run_shard_why,
};
