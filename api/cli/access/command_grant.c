// SPDX-License-Identifier: Apache-2.0
// Gives users roles, takes them away, and lists them.
#include "api/cli/access/access_show.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/cluster_version.h"

#include <inttypes.h>
#include <string.h>

// --- grant add ---

#define ROLE(NAME) LIGHTCONE__V1__ROLE__ROLE_##NAME

static enum cli_exit take_role(struct cli *cli, Lightcone__V1__GrantAddRequest *request) {
    const char *role = cli->args.operands[1];
    for (int i = ROLE(READER); i <= ROLE(RUNNER); i++) {
        if (strcmp(role, access_show_role((Lightcone__V1__Role)i)) == 0) {
            request->role = (Lightcone__V1__Role)i;
        }
    }
    if (request->role == ROLE(UNSPECIFIED)) {
        return cli_usage(
            cli,
            "ROLE: \"%.40s\" is not one of reader, writer, consumer, runner, operator or admin",
            role);
    }
    return CLI_OK;
}

// The node takes an empty field for an absent one, so a variable that a script has not set would
// widen the grant.
static enum cli_exit check_not_empty(struct cli *cli, const char *name, const char *text) {
    if (text == NULL || text[0] != '\0') { return CLI_OK; }
    return cli_usage(cli, "%s is empty: give it a value, or omit it", name);
}

// The node decides which of these the role takes.
static enum cli_exit take_scope(struct cli *cli, Lightcone__V1__GrantAddRequest *request) {
    char *keyspace = cli->args.operand_count > 2 ? cli->args.operands[2] : NULL;
    const char *topic = args_text(&cli->args, "topic");
    if (check_not_empty(cli, "KEYSPACE", keyspace) != CLI_OK ||
        check_not_empty(cli, "--topic", topic) != CLI_OK ||
        check_not_empty(cli, "--prefix", args_text(&cli->args, "prefix")) != CLI_OK) {
        return CLI_USAGE;
    }
    if (keyspace != NULL) { request->keyspace = keyspace; }
    if (topic != NULL) { request->topic = (char *)topic; }
    return CLI_OK;
}

// A node of release 0.5 would ignore these options, and add the grant without them.
static enum cli_exit check_version(struct cli *cli, const Lightcone__V1__GrantAddRequest *request) {
    if (!request->audit && request->topic[0] == '\0') { return CLI_OK; }
    const Lightcone__V1__ClusterStatusResponse *status =
        ASK(cli, ClusterStatus, NULL, NULL, .direct = true);
    if (status == NULL) { return cli->failure; }
    if (status->cluster_version >= CLUSTER_VERSION_GRANT_OPTIONS) { return CLI_OK; }
    return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                         request->audit ? "auditing a grant requires cluster version 14"
                                        : "a grant on a topic requires cluster version 14",
                         "lightcone cluster upgrade");
}

static enum cli_exit send_add(struct cli *cli, const Lightcone__V1__GrantAddRequest *request) {
    const Lightcone__V1__GrantAddResponse *response =
        ASK(cli, GrantAdd, request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (response->grant != NULL) {
        struct columns *grant = access_show_grants(cli, &response->grant, 1);
        json_t *object = json_incref(grant->json);
        cli_json_bool(object, "existed", response->existed);
        columns_print(grant, ACCESS_GRANT_LAYOUT);
        if (response->existed) {
            cli_warn(cli, "%s already has this grant%s", request->user,
                     response->grant->audit ? ", which is now audited" : "");
        }
        access_show_change(cli, object, response);
    }
    return CLI_OK;
}

static enum cli_exit run_add(struct cli *cli) {
    Lightcone__V1__GrantAddRequest request = LIGHTCONE__V1__GRANT_ADD_REQUEST__INIT;
    char by[OPERATION_BY_SIZE];
    operation_name_operator(by);
    request.user = cli->args.operands[0];
    request.by = by;
    request.audit = args_flag(&cli->args, "audit");
    enum cli_exit exit = take_role(cli, &request);
    if (exit == CLI_OK) { exit = take_scope(cli, &request); }
    if (exit == CLI_OK) { exit = check_version(cli, &request); }
    if (exit != CLI_OK) { return exit; }
    const char *text = args_text(&cli->args, "prefix");
    if (text == NULL) { return send_add(cli, &request); }
    if (range_check_match(cli, text) != CLI_OK) { return CLI_USAGE; }
    struct buf prefix;
    buf_init(&prefix, TEXT_BUF_MAX);
    exit = session_key(cli, text, args_flag(&cli->args, "literal"), &prefix);
    request.prefix = (ProtobufCBinaryData){prefix.size, prefix.data};
    if (exit == CLI_OK) { exit = send_add(cli, &request); }
    buf_deinit(&prefix);
    return exit;
}

static const struct args_option add_options[] = {
    {.name = "prefix",
     .kind = ARGS_TEXT,
     .placeholder = "PREFIX",
     .help = "restrict the grant to keys with this prefix (up to 256 bytes)"},
    {.name = "topic",
     .kind = ARGS_TEXT,
     .placeholder = "TOPIC",
     .help = "the topic whose messages a consumer receives"},
    {.name = "audit",
     .kind = ARGS_FLAG,
     .help = "record the user's requests within this grant in the audit log, without values"},
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_grant_add = {
    .noun = "grant",
    .verb = "add",
    .operands = "USER ROLE [KEYSPACE]",
    .summary = "grant a role to a user",
    .details =
        "A reader can read KEYSPACE, and a writer can read and write it. Use '*' for all "
        "keyspaces. A consumer can receive and acknowledge the messages of one topic. A runner can "
        "run the cluster's jobs. An operator has read-only access to the cluster's state. An admin "
        "has full access. Grants follow a renamed keyspace and carry over to a keyspace that "
        "replaces it. Nodes enforce grants only when tls.dir is set.",
    .examples = "  lightcone grant add app writer orders --prefix eu/\n"
                "  lightcone grant add reports reader '*'\n"
                "  lightcone grant add support reader orders --audit\n"
                "  lightcone grant add mailer consumer orders --topic mail\n"
                "  lightcone grant add oncall operator\n",
    .operand_min = 2,
    .operand_max = 3,
    .options = {add_options, sizeof(add_options) / sizeof(add_options[0])},
    .run = run_add,
};

// --- grant remove ---

static enum cli_exit run_remove(struct cli *cli) {
    Lightcone__V1__GrantRemoveRequest request = LIGHTCONE__V1__GRANT_REMOVE_REQUEST__INIT;
    request.user = cli->args.operands[0];
    request.id = args_number(&cli->args, "id");
    const Lightcone__V1__GrantRemoveResponse *response =
        ASK(cli, GrantRemove, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    json_t *object = json_object();
    cli_json_string(object, "user", request.user);
    (void)json_fields(object, response, "grants_removed tokens_removed");
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "removed %" PRIu32 " grant%s and %" PRIu32 " token%s of %s\n",
                      response->grants_removed, response->grants_removed == 1 ? "" : "s",
                      response->tokens_removed, response->tokens_removed == 1 ? "" : "s",
                      request.user);
    }
    access_show_change(cli, object, response);
    return CLI_OK;
}

static const struct args_option remove_options[] = {
    {.name = "id",
     .kind = ARGS_NUMBER,
     .placeholder = "ID",
     .help = "remove only the grant with this id (see `grant list`) and keep the user's tokens",
     .number_min = 1,
     .number_max = UINT64_MAX},
};

const struct cli_command commands_grant_remove = {
    .noun = "grant",
    .verb = "remove",
    .operands = "USER",
    .summary = "revoke a user's grants and tokens, or one grant",
    .details =
        "Takes effect immediately, even on open streams. A partitioned node keeps using the old "
        "grants until it is reachable again. The command lists any such nodes.",
    .examples = "  lightcone grant remove app\n"
                "  lightcone grant remove app --id 7\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {remove_options, 1},
    .run = run_remove,
};

// --- grant list ---

static enum cli_exit run_list(struct cli *cli) {
    Lightcone__V1__GrantListRequest request = LIGHTCONE__V1__GRANT_LIST_REQUEST__INIT;
    if (cli->args.operand_count > 0) { request.user = cli->args.operands[0]; }
    const Lightcone__V1__GrantListResponse *list =
        ASK(cli, GrantList, &request, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    columns_show(access_show_grants(cli, list->grants, list->n_grants), "grants",
                 json_of(list, "auth_version"), ACCESS_GRANT_LAYOUT);
    return CLI_OK;
}

const struct cli_command commands_grant_list = {
    .noun = "grant",
    .verb = "list",
    .operands = "[USER]",
    .summary = "list the grants of one user or all users",
    .details = "The user root is not listed, because its certificate always makes it an admin.",
    .examples = "  lightcone grant list\n"
                "  lightcone grant list app --format json\n",
    .operand_max = 1,
    .run = run_list,
};
