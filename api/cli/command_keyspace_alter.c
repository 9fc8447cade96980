// SPDX-License-Identifier: Apache-2.0
// Changes the policy of a keyspace; the driver does the rest.
#include "api/cli/admin_json.h"
#include "api/cli/commands.h"
#include "api/cli/operation.h"

#include <inttypes.h>

enum { LIST_SIZE = 300 };

static const struct args_option options[] = {
    {.name = "voters",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "voters of each shard, an odd number",
     .number_min = 1,
     .number_max = SHARD_REPLICAS_MAX},
    {.name = "survive",
     .kind = ARGS_TEXT,
     .placeholder = "DOMAIN",
     .help =
         "what may be lost: node, zone, region, or auto for the widest of which there are three"},
    {.name = "regions",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "regions that may hold replicas, or any"},
    {.name = "leaders",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "regions for leaders, the best first, or any"},
    OPERATION_WAIT_OPTION,
    SHARD_ORDER_LIMIT_OPTION,
};

// Returns `out`; it is empty for an option that was not given.
static char *text_of(const struct cli *cli, const char *name, char out[LIST_SIZE]) {
    const char *text = args_text(&cli->args, name);
    (void)snprintf(out, LIST_SIZE, "%s", text != NULL ? text : "");
    return out;
}

static enum cli_exit run(struct cli *cli) {
    char texts[3][LIST_SIZE];
    Lightcone__V1__Policy policy = LIGHTCONE__V1__POLICY__INIT;
    policy.voters = (uint32_t)args_number(&cli->args, "voters");
    policy.survive = text_of(cli, "survive", texts[0]);
    policy.regions = text_of(cli, "regions", texts[1]);
    policy.leaders = text_of(cli, "leaders", texts[2]);
    if (policy.voters == 0 && texts[0][0] == '\0' && texts[1][0] == '\0' && texts[2][0] == '\0') {
        return cli_usage(cli, "give --voters, --survive, --regions or --leaders");
    }
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    request.keyspace = cli->args.operands[0];
    request.policy = &policy;
    const struct lc_admin_call call = {.method = "KeyspaceAlter",
                                       .request = &request.base,
                                       .response =
                                           &lightcone__v1__keyspace_alter_response__descriptor,
                                       .timeout_ms = cli->timeout_ms};
    ProtobufCMessage *message = NULL;
    enum cli_exit exit = session_direct(cli, &call, &message);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__KeyspaceAlterResponse *response = (const void *)message;
    if (args_flag(&cli->args, "wait")) {
        Lightcone__V1__OpListRequest subject = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
        char keyspace[] = "keyspace";
        subject.subject = keyspace;
        subject.name = request.keyspace;
        exit = operation_wait(cli, &subject, response->catalog_version);
    }
    const Lightcone__V1__Policy *now =
        response->keyspace != NULL ? response->keyspace->policy : NULL;
    if (exit == CLI_OK && now != NULL && cli->format == CLI_JSON) {
        cli_print_json(cli, admin_json_keyspace(response->keyspace));
    } else if (exit == CLI_OK && now != NULL) {
        (void)fprintf(cli->out,
                      "keyspace %s: %" PRIu32 " voters, survive %s, regions %s, leaders %s\n",
                      request.keyspace, now->voters, now->survive, now->regions, now->leaders);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return exit;
}

const struct cli_command commands_keyspace_alter = {
    .noun = "keyspace",
    .verb = "alter",
    .operands = "KEYSPACE",
    .summary = "change where the shards of a keyspace are to be",
    .details = "What is not given stays. A policy that cannot be met is no error: the shards keep\n"
               "the best places there are, and `op why keyspace NAME` says what is missing.",
    .examples = "  lightcone keyspace alter users --voters 5 --survive region --wait\n"
                "  lightcone keyspace alter users --regions eu-west,eu-north --leaders eu-west\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
