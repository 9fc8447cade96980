// SPDX-License-Identifier: Apache-2.0
// Topics are entries of the catalogue: no shard is asked.
#include "api/cli/commands.h"
#include "api/cli/session.h"

static json_t *topic_json(const Lightcone__V1__Topic *topic) {
    return json_pack("{s:s,s:s}", "keyspace", topic->keyspace, "name", topic->name);
}

static enum cli_exit run_create(struct cli *cli) {
    struct session session;
    enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__TopicCreateRequest request = LIGHTCONE__V1__TOPIC_CREATE_REQUEST__INIT;
    Lightcone__V1__TopicCreateResponse *response = NULL;
    struct err err = {0};
    request.keyspace = (char *)(uintptr_t)args_operand(&cli->args, 0);
    request.name = (char *)(uintptr_t)args_operand(&cli->args, 1);
    if (lc_admin_topic_create(session.client, 0, &request, &response, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:o}", "topic", topic_json(response->topic)));
    } else {
        (void)fprintf(cli->out, "commits in %s may emit to %s\n", request.keyspace, request.name);
    }
    lightcone__v1__topic_create_response__free_unpacked(response, NULL);
    session_close(&session);
    return exit;
}

const struct cli_command commands_outbox_topics_create = {
    .noun = "outbox",
    .verb = "topics create",
    .operands = "KEYSPACE TOPIC",
    .summary = "make a topic that commits may emit to",
    .details = "A topic is one list of work, which its consumers share. Its name is 1 to 63 of\n"
               "a-z, 0-9, _ and -. A keyspace has up to 64 topics, a cluster 4096.",
    .examples = "  lightcone outbox topics create shop mail\n"
                "  echo 'emit mail order/7 thanks' | lightcone txn run shop -\n",
    .operand_min = 2,
    .operand_max = 2,
    .run = run_create,
};

static void print_json(struct cli *cli, const Lightcone__V1__TopicListResponse *list) {
    json_t *topics = json_array();
    for (size_t i = 0; i < list->n_topics; i++) {
        (void)json_array_append_new(topics, topic_json(list->topics[i]));
    }
    cli_print_json(cli, json_pack("{s:o}", "topics", topics));
}

static void print_table(struct cli *cli, const Lightcone__V1__TopicListResponse *list) {
    static const struct table_column columns[] = {{.title = "KEYSPACE"}, {.title = "TOPIC"}};
    struct table table;
    table_init(&table, columns, 2);
    for (size_t i = 0; i < list->n_topics; i++) {
        table_cell(&table, "%s", list->topics[i]->keyspace);
        table_cell(&table, "%s", list->topics[i]->name);
    }
    table_print(&table, cli->out, cli_style(cli));
    table_deinit(&table);
}

static enum cli_exit run_list(struct cli *cli) {
    struct session session;
    enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    Lightcone__V1__TopicListResponse *list = NULL;
    struct err err = {0};
    if (cli->args.operand_count > 0) {
        request.keyspace = (char *)(uintptr_t)args_operand(&cli->args, 0);
    }
    if (lc_admin_topic_list(session.client, 0, &request, &list, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else {
        (cli->format == CLI_JSON ? print_json : print_table)(cli, list);
    }
    lightcone__v1__topic_list_response__free_unpacked(list, NULL);
    session_close(&session);
    return exit;
}

const struct cli_command commands_outbox_topics_list = {
    .noun = "outbox",
    .verb = "topics list",
    .operands = "[KEYSPACE]",
    .summary = "the topics of a keyspace, or of all",
    .examples = "  lightcone outbox topics list shop\n",
    .operand_max = 1,
    .run = run_list,
};
