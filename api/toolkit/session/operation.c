// SPDX-License-Identifier: Apache-2.0
// Any node answers: each works out the differences by itself.
#include "api/toolkit/session/operation.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

enum { PAUSE_MS = 50, PAUSE_MS_MAX = 800 };

static json_t *list_json(const Lightcone__V1__OpListResponse *list) {
    return json_of(list, "operations{subject id name cause why by done since?:time} more facts");
}

static void print_operation(struct cli *cli, const Lightcone__V1__Operation *operation) {
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%" PRIu64, operation->id);
    const char *cause = admin_json_display_name(operation->cause);
    (void)fprintf(cli->out, "%s %s, %s", operation->subject,
                  operation->name[0] != '\0' ? operation->name : text, cause);
    if (operation->since != 0) {
        (void)fprintf(cli->out, " since %s", text_format_timestamp(operation->since, text));
    }
    if (operation->by[0] != '\0') { (void)fprintf(cli->out, " (%s)", operation->by); }
    (void)fprintf(cli->out, ": %s\n", operation->why);
}

static void print_list(struct cli *cli, const Lightcone__V1__OpListResponse *list) {
    if (list->n_operations == 0) { (void)fprintf(cli->out, "no pending operations\n"); }
    for (size_t i = 0; i < list->n_operations; i++) {
        print_operation(cli, list->operations[i]);
    }
    for (size_t i = 0; i < list->n_facts; i++) {
        (void)fprintf(cli->out, "  %s\n", list->facts[i]);
    }
    if (list->more) { cli_warn(cli, "more operations are not shown"); }
}

enum cli_exit operation_show(struct cli *cli, const Lightcone__V1__OpListRequest *subject) {
    const Lightcone__V1__OpListResponse *list = ASK(cli, OpList, subject, NULL, .direct = true);
    return SHOW(cli, list, print_list, list_json);
}

enum cli_exit operation_wait(struct cli *cli, const Lightcone__V1__OpListRequest *subject,
                             uint64_t version) {
    const enum cli_exit exit = session_locate(cli);
    if (exit != CLI_OK) { return exit; }
    struct wait wait = wait_start(args_number(&cli->args, "wait-seconds"), PAUSE_MS);
    wait.pause_ms_max = PAUSE_MS_MAX;
    struct err err;
    const char *why = NULL;
    do {
        const Lightcone__V1__OpListResponse *list =
            CALL(cli->session, OpList, subject, &err, .direct = true);
        why = list == NULL ? err.message : "the node has not learned of the operation yet";
        if (list == NULL || list->catalog_version < version) { continue; }
        if (list->n_operations == 0 || list->operations[0]->done) { return CLI_OK; }
        why = list->operations[0]->why;
        if (strcmp(list->operations[0]->cause, "region") == 0) {  // waiting will not help
            return cli_fail_text(
                cli, STATUS_FAILED_PRECONDITION, why,
                "the new policy remains in effect; change it with lightcone keyspace alter");
        }
    } while (wait_again_because(&wait, cli, why));
    char message[WAIT_REASON_SIZE];
    (void)snprintf(message, sizeof(message), "timed out: %.780s", why);
    return cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED, message,
                         "the operation continues in the background: lightcone op list");
}

// --- Orders about nodes

void operation_name_operator(char out[OPERATION_BY_SIZE]) {
    struct passwd entry;
    struct passwd *found = NULL;
    char space[4096];
    (void)getpwuid_r(geteuid(), &entry, space, sizeof(space), &found);
    (void)snprintf(out, OPERATION_BY_SIZE, "%s", found != NULL ? found->pw_name : "");
    for (char *at = out; *at != '\0'; at++) {
        if (*at < ' ' || *at > '~') { *at = '?'; }
    }
}

// Fails when the order was taken back meanwhile: the node is still listed, or no longer drained.
static enum cli_exit check_end(struct cli *cli, const Lightcone__V1__NodeChangeRequest *order) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    const bool drain = order->action == LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DRAIN;
    for (size_t i = 0; i < list->n_nodes * order->n_nodes; i++) {
        const Lightcone__V1__Node *node = list->nodes[i / order->n_nodes];
        if (node->id != order->nodes[i % order->n_nodes] ||
            (drain && node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED)) {
            continue;
        }
        return cli_fail_text(cli, STATUS_CANCELLED, "the operation was canceled", NULL);
    }
    return CLI_OK;
}

static enum cli_exit wait_for_nodes(struct cli *cli, const Lightcone__V1__NodeChangeRequest *order,
                                    uint64_t version) {
    Lightcone__V1__OpListRequest subject = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char node[] = "node";
    subject.subject = node;
    for (size_t i = 0; i < order->n_nodes; i++) {
        subject.id = order->nodes[i];
        const enum cli_exit exit = operation_wait(cli, &subject, version);
        if (exit != CLI_OK) { return exit; }
    }
    return check_end(cli, order);
}

static void print_plan(struct cli *cli, const Lightcone__V1__NodeChangeResponse *response) {
    for (size_t i = 0; i < response->n_steps; i++) {
        (void)fprintf(cli->out, "%s\n", response->steps[i]);
    }
    for (size_t i = 0; i < response->n_blockers; i++) {
        (void)fprintf(cli->out, "blocked: %s\n", response->blockers[i]);
    }
    (void)fflush(cli->out);
}

// Without `advertise.peer`, a host is known by its IP address. The name in its nodes' client
// addresses stands for it too, unless several hosts share that name.
static const char *host_named(const Lightcone__V1__NodeListResponse *list, const char *name) {
    const size_t size = strlen(name);
    const char *found = NULL;
    for (size_t i = 0; i < list->n_nodes; i++) {
        const Lightcone__V1__Node *node = list->nodes[i];
        if (node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED) { continue; }
        if (strcmp(node->host, name) == 0) { return name; }
        if (strncmp(node->rpc_address, name, size) != 0 || node->rpc_address[size] != ':') {
            continue;
        }
        if (found != NULL && strcmp(found, node->host) != 0) { return name; }
        found = node->host;
    }
    return found != NULL ? found : name;
}

static enum cli_exit add_nodes_of_host(struct cli *cli, const char *name,
                                       Lightcone__V1__NodeChangeRequest *request) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL, .direct = true);
    if (list == NULL) { return cli->failure; }
    const char *host = host_named(list, name);
    for (size_t i = 0; i < list->n_nodes && request->n_nodes < OPERATION_NODES_MAX; i++) {
        const Lightcone__V1__Node *node = list->nodes[i];
        if (node->state != LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED &&
            strcmp(node->host, host) == 0) {
            request->nodes[request->n_nodes++] = node->id;
        }
    }
    if (request->n_nodes > 0) { return CLI_OK; }
    struct err err;
    (void)err_not_found(&err, "host", slice_from_string(host));
    return cli_fail_err(cli, &err, "lightcone node show NODE");
}

static enum cli_exit add_nodes(struct cli *cli, const struct operation_order *order,
                               Lightcone__V1__NodeChangeRequest *request) {
    if ((order->host != NULL) == (cli->args.operand_count > order->first_operand)) {
        return cli_usage(cli, "expected either NODE or --host");
    }
    if (order->host != NULL) { return add_nodes_of_host(cli, order->host, request); }
    for (size_t i = order->first_operand; i < cli->args.operand_count; i++) {
        uint64_t node = 0;
        const enum cli_exit exit = session_number(cli, i, "NODE", UINT32_MAX, &node);
        if (exit != CLI_OK) { return exit; }
        request->nodes[request->n_nodes++] = (uint32_t)node;
    }
    return CLI_OK;
}

enum cli_exit operation_order_nodes(struct cli *cli, const struct operation_order *order) {
    uint32_t nodes[OPERATION_NODES_MAX];
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__NodeChangeRequest request = LIGHTCONE__V1__NODE_CHANGE_REQUEST__INIT;
    request.nodes = nodes;
    enum cli_exit exit = add_nodes(cli, order, &request);
    if (exit != CLI_OK) { return exit; }
    operation_name_operator(by);
    request.action = order->action;
    request.plan = order->plan;
    request.by = by;
    const Lightcone__V1__NodeChangeResponse *response =
        ASK(cli, NodeChange, &request, NULL, .direct = true);
    if (response == NULL) { return cli->failure; }
    if (cli->format != CLI_JSON) { print_plan(cli, response); }
    if (order->wait && !order->plan) {
        exit = wait_for_nodes(cli, &request, response->catalog_version);
    }
    if (exit == CLI_OK && cli->format == CLI_JSON) {
        cli_print_json(cli, json_fields(json_pack("{s:b}", "ordered", !order->plan), response,
                                        "steps blockers"));
    } else if (exit == CLI_OK && !order->plan) {
        for (size_t i = 0; i < request.n_nodes; i++) {
            (void)fprintf(cli->out, "node %" PRIu32 " %s\n", nodes[i], order->outcome);
        }
    }
    return exit;
}
