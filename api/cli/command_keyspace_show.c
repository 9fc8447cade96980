// SPDX-License-Identifier: Apache-2.0
// Everything comes from what one node knows, so the command also answers while shards are down.
#include "api/cli/base/text.h"
#include "api/cli/commands.h"
#include "api/cli/policy.h"
#include "api/cli/session/admin_json.h"
#include "api/cli/session/lifetime.h"
#include "api/cli/shard_walk.h"

#include <inttypes.h>

struct overview {
    Lightcone__V1__KeyspaceListResponse *list;
    const Lightcone__V1__Keyspace *keyspace;  // in the list
    struct shard_walk_totals totals;
    json_t *topics;    // names
    json_t *problems;  // sentences
};

static enum status find_keyspace(struct overview *self, const struct session *session,
                                 struct err *err) {
    const Lightcone__V1__KeyspaceListRequest request = LIGHTCONE__V1__KEYSPACE_LIST_REQUEST__INIT;
    const enum status st = lc_admin_keyspace_list(session->client, 0, &request, &self->list, err);
    if (st != STATUS_OK) { return st; }
    for (size_t i = 0; i < self->list->n_keyspaces; i++) {
        if (self->list->keyspaces[i]->id != session->keyspace) { continue; }
        self->keyspace = self->list->keyspaces[i];
        return STATUS_OK;
    }
    (void)err_set(err, STATUS_NOT_FOUND, "no such keyspace");
    return STATUS_NOT_FOUND;
}

static enum status add_topics(struct overview *self, struct lc_client *client, struct err *err) {
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    Lightcone__V1__TopicListResponse *list = NULL;
    request.keyspace = self->keyspace->name;
    const enum status st = lc_admin_topic_list(client, 0, &request, &list, err);
    for (size_t i = 0; st == STATUS_OK && i < list->n_topics; i++) {
        (void)json_array_append_new(self->topics, json_string(list->topics[i]->name));
    }
    lightcone__v1__topic_list_response__free_unpacked(list, NULL);
    return st;
}

static enum status add_problems(struct overview *self, struct lc_client *client, struct err *err) {
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "keyspace";
    request.subject = subject;
    request.name = self->keyspace->name;
    const struct lc_admin_call call = {"OpList", .request = &request.base};
    ProtobufCMessage *message = NULL;
    const enum status st = lc_admin(client, &call, &message, err);
    if (st != STATUS_OK) { return st; }
    const Lightcone__V1__OpListResponse *list = (const void *)message;
    for (size_t i = 0; i < list->n_operations; i++) {
        (void)json_array_append_new(self->problems, json_string(list->operations[i]->why));
    }
    for (size_t i = 0; i < list->n_facts; i++) {
        (void)json_array_append_new(self->problems, json_string(list->facts[i]));
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return STATUS_OK;
}

static void print_lines(struct cli *cli, const char *label, const json_t *lines, const char *none) {
    if (json_array_size(lines) == 0) { (void)fprintf(cli->out, "%-10s %s\n", label, none); }
    for (size_t i = 0; i < json_array_size(lines); i++) {
        (void)fprintf(cli->out, "%-10s %s\n", i == 0 ? label : "",
                      json_string_value(json_array_get(lines, i)));
    }
}

static void print_text(struct cli *cli, const struct overview *self) {
    const Lightcone__V1__Keyspace *keyspace = self->keyspace;
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace   %s, id %" PRIu32 "\n", keyspace->name, keyspace->id);
    (void)fprintf(cli->out, "shards     %" PRIu64 "\n", self->totals.shards);
    (void)fprintf(cli->out, "size       %s\n", text_format_mib(self->totals.size_mib, text));
    (void)fprintf(cli->out, "retention  %s\n", text_format_retention(keyspace->retention_ms, text));
    (void)fprintf(cli->out, "ttl        %s\n", lifetime_format_ttl(keyspace->ttl_ms, text));
    print_lines(cli, "topics", self->topics, "none");
    if (keyspace->policy == NULL) { return; }
    (void)fputs("policy     ", cli->out);
    policy_print(cli, keyspace->policy);
    print_lines(cli, "placement", self->problems, "ok");
}

static void print_json(struct cli *cli, const struct overview *self) {
    json_t *object = admin_json_keyspace(self->keyspace);
    shard_walk_totals_json(object, &self->totals);
    (void)json_object_set(object, "topics", self->topics);
    (void)json_object_set(object, "placement_problems", self->problems);
    cli_print_json(cli, object);
}

static enum cli_exit run(struct cli *cli) {
    const char *name = args_operand(&cli->args, 0);
    struct session session;
    enum cli_exit exit = session_open(cli, &(struct session_options){.keyspace = name}, &session);
    if (exit != CLI_OK) { return exit; }
    struct overview self = {.topics = json_array(), .problems = json_array()};
    struct err err = {0};
    if (find_keyspace(&self, &session, &err) != STATUS_OK ||
        shard_walk_sum(session.client, name, &self.totals, &err) != STATUS_OK ||
        add_topics(&self, session.client, &err) != STATUS_OK ||
        add_problems(&self, session.client, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, NULL);
    } else if (cli->format == CLI_JSON) {
        print_json(cli, &self);
    } else {
        print_text(cli, &self);
    }
    json_decref(self.topics);
    json_decref(self.problems);
    lightcone__v1__keyspace_list_response__free_unpacked(self.list, NULL);
    session_close(&session);
    return exit;
}

const struct cli_command commands_keyspace_show = {
    .noun = "keyspace",
    .verb = "show",
    .operands = "KEYSPACE",
    .summary = "show a keyspace's size, settings and placement",
    .details =
        "The size counts the flushed, compressed files of one replica per shard, each rounded down "
        "to a whole MiB. Placement problems are reported as in `op why keyspace`.",
    .examples = "  lightcone keyspace show users\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run,
};
