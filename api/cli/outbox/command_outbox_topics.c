// SPDX-License-Identifier: Apache-2.0
// Topics are entries of the catalogue: no shard is asked.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

extern const struct cli_command commands_outbox_pause;

static json_t *created_json(const Lightcone__V1__TopicCreateResponse *response) {
    return json_of(response, "topic");
}

static void print_created(struct cli *cli, const Lightcone__V1__TopicCreateResponse *response) {
    (void)response;
    (void)fprintf(cli->out, "transactions in %s can now emit to %s\n", cli->args.operands[0],
                  cli->args.operands[1]);
}

static enum cli_exit run_create(struct cli *cli) {
    Lightcone__V1__TopicCreateRequest request = LIGHTCONE__V1__TOPIC_CREATE_REQUEST__INIT;
    request.keyspace = cli->args.operands[0];
    request.name = cli->args.operands[1];
    const Lightcone__V1__TopicCreateResponse *response = ASK(cli, TopicCreate, &request, NULL);
    return SHOW(cli, response, print_created, created_json);
}

const struct cli_command commands_outbox_topics_create = {
    .noun = "outbox",
    .verb = "topics create",
    .operands = "KEYSPACE TOPIC",
    .summary = "create an outbox topic",
    .details =
        "A topic is a work queue shared by its consumers. Its name must be 1 to 63 characters from "
        "a-z, 0-9, _ and -. The limit is 64 topics per keyspace and 4096 per cluster.",
    .examples = "  lightcone outbox topics create shop mail\n"
                "  echo 'emit mail order/7 thanks' | lightcone txn run shop -\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_create,
};

static enum cli_exit run_delete(struct cli *cli) {
    Lightcone__V1__TopicDeleteRequest request = LIGHTCONE__V1__TOPIC_DELETE_REQUEST__INIT;
    request.keyspace = cli->args.operands[0];
    request.name = cli->args.operands[1];
    request.force = args_has(&cli->args, "force");
    if (ASK(cli, TopicDelete, &request, NULL) == NULL) { return cli->failure; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_of(&request, "keyspace deleted=name"));
    } else {
        (void)fprintf(cli->out, "deleted topic %s from %s\n", request.name, request.keyspace);
    }
    return CLI_OK;
}

static const struct args_option delete_options[] = {
    {.name = "force", .kind = ARGS_FLAG, .help = "discard pending messages and dead letters"},
};

const struct cli_command commands_outbox_topics_delete = {
    .noun = "outbox",
    .verb = "topics delete",
    .operands = "KEYSPACE TOPIC",
    .summary = "delete an outbox topic",
    .details = "The topic must be empty unless you pass --force. Emits wait while that is "
               "checked. After the deletion, consumers and emits get an error. A new topic with "
               "the same name starts empty.",
    .examples = "  lightcone outbox topics delete shop mail\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {delete_options, sizeof(delete_options) / sizeof(delete_options[0])},
    .uses_data = true,
    .run = run_delete,
};

// --- Settings ---

static void print_settings(struct cli *cli, const Lightcone__V1__Topic *topic) {
    char time[TEXT_SIZE];
    char size[TEXT_SIZE];
    (void)fprintf(cli->out,
                  "%s is %s: refusals-max %u, visibility %s, bytes-max %s, deliveries-max %u\n",
                  topic->name, topic->paused ? "paused" : "active", topic->refusals_max,
                  units_format(topic->visibility_ms, UNITS_MS, time),
                  units_format(topic->bytes_max, UNITS_BYTES, size), topic->deliveries_max);
}

static enum cli_exit alter(struct cli *cli, Lightcone__V1__TopicAlterRequest *request) {
    request->keyspace = cli->args.operands[0];
    request->name = cli->args.operands[1];
    const Lightcone__V1__TopicAlterResponse *response = ASK(cli, TopicAlter, request, NULL);
    if (response == NULL) { return cli->failure; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_of(response, "topic"));
    } else {
        print_settings(cli, response->topic);
    }
    return CLI_OK;
}

#define SETS(NAME) LIGHTCONE__V1__TOPIC_ALTER_REQUEST__SET_##NAME##_##NAME

static enum cli_exit run_alter(struct cli *cli) {
    Lightcone__V1__TopicAlterRequest request = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__INIT;
    const uint64_t ms = args_number(&cli->args, "visibility") / 1000;
    if (ms > UINT32_MAX) { return cli_usage(cli, "--visibility: expected 100ms to 12h"); }
    if (args_has(&cli->args, "visibility")) {
        request.set_visibility_ms_case = SETS(VISIBILITY_MS);
    }
    if (args_has(&cli->args, "refusals-max")) {
        request.set_refusals_max_case = SETS(REFUSALS_MAX);
    }
    if (args_has(&cli->args, "bytes-max")) { request.set_bytes_max_case = SETS(BYTES_MAX); }
    if (args_has(&cli->args, "deliveries-max")) {
        request.set_deliveries_max_case = SETS(DELIVERIES_MAX);
    }
    request.deliveries_max = (uint32_t)args_number(&cli->args, "deliveries-max");
    request.visibility_ms = (uint32_t)ms;
    request.refusals_max = (uint32_t)args_number(&cli->args, "refusals-max");
    request.bytes_max = args_number(&cli->args, "bytes-max");
    return alter(cli, &request);
}

static enum cli_exit run_pause(struct cli *cli) {
    Lightcone__V1__TopicAlterRequest request = LIGHTCONE__V1__TOPIC_ALTER_REQUEST__INIT;
    request.set_paused_case = SETS(PAUSED);
    request.paused = cli->command == &commands_outbox_pause;
    return alter(cli, &request);
}

static const struct args_option settings[] = {
    {.name = "refusals-max",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "dead-letter a message after this many refusals; 0 means never (initially 10)",
     .number_max = 1000},
    {.name = "deliveries-max",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "dead-letter a message after this many failed deliveries, including timeouts and "
             "consumer crashes; 0 means never (initially 0)",
     .number_max = 1000},
    {.name = "visibility",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = 100000,
     .number_max = 12 * ARGS_HOUR_US,
     .node_checks_range = true,
     .help = "redeliver a message that is not acknowledged within this time, from 100ms to 12h "
             "(initially 30s)"},
    {.name = "bytes-max",
     .kind = ARGS_NUMBER,
     .placeholder = "SIZE",
     .unit = UNITS_BYTES,
     .bare_unit = UNITS_BYTES,
     .help =
         "reject new messages for this topic on a shard whose backlog across all topics exceeds "
         "this size (initially 256MiB)",
     .number_min = 1,
     .number_max = UINT64_C(1) << 50},
};

const struct cli_command commands_outbox_topics_alter = {
    .noun = "outbox",
    .verb = "topics alter",
    .operands = "KEYSPACE TOPIC",
    .summary = "change the settings of a topic",
    .details = "Settings that you omit are unchanged. Prints all of the topic's settings.",
    .examples = "  lightcone outbox topics alter shop mail --visibility 2m --bytes-max 1GiB\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {settings, sizeof(settings) / sizeof(settings[0])},
    .run = run_alter,
};

const struct cli_command commands_outbox_pause = {
    .noun = "outbox",
    .verb = "pause",
    .operands = "KEYSPACE TOPIC",
    .summary = "pause delivery for a topic",
    .details =
        "Transactions can still emit messages. Consumers stay subscribed and can acknowledge the "
        "messages they have already received.",
    .examples = "  lightcone outbox pause shop mail\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_pause,
};

const struct cli_command commands_outbox_resume = {
    .noun = "outbox",
    .verb = "resume",
    .operands = "KEYSPACE TOPIC",
    .summary = "resume delivery for a paused topic",
    .examples = "  lightcone outbox resume shop mail\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_pause,
};
