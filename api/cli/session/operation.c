// SPDX-License-Identifier: Apache-2.0
// Any node answers: each works out the differences by itself.
#include "api/cli/session/operation.h"

#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "api/cli/session/admin_json.h"

#include <inttypes.h>
#include <pwd.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PAUSE_NS = 50000000, PAUSE_NS_MAX = 800000000, WHY_SIZE = 800 };

static struct lc_admin_call list_call(const struct cli *cli,
                                      const Lightcone__V1__OpListRequest *subject) {
    return (struct lc_admin_call){"OpList", &subject->base, .timeout_ms = cli->timeout_ms};
}

static json_t *list_json(const Lightcone__V1__OpListResponse *list) {
    json_t *operations = json_array();
    for (size_t i = 0; i < list->n_operations; i++) {
        const Lightcone__V1__Operation *operation = list->operations[i];
        json_t *object = json_object();
        cli_json_string(object, "subject", operation->subject);
        cli_json_u64(object, "id", operation->id);
        cli_json_string(object, "name", operation->name);
        cli_json_string(object, "cause", operation->cause);
        cli_json_string(object, "why", operation->why);
        cli_json_string(object, "by", operation->by);
        cli_json_bool(object, "done", operation->done != 0);
        if (operation->since != 0) { cli_json_timestamp(object, "since", operation->since); }
        (void)json_array_append_new(operations, object);
    }
    return json_pack("{s:o,s:b,s:o}", "operations", operations, "more", list->more, "facts",
                     admin_json_strings(list->facts, list->n_facts));
}

static void print_operation(struct cli *cli, const Lightcone__V1__Operation *operation) {
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%" PRIu64, operation->id);
    (void)fprintf(cli->out, "%s %s, %s", operation->subject,
                  operation->name[0] != '\0' ? operation->name : text, operation->cause);
    if (operation->since != 0) {
        (void)fprintf(cli->out, " since %s", text_format_timestamp(operation->since, text));
    }
    if (operation->by[0] != '\0') { (void)fprintf(cli->out, " (%s)", operation->by); }
    (void)fprintf(cli->out, ": %s\n", operation->why);
}

enum cli_exit operation_show(struct cli *cli, const Lightcone__V1__OpListRequest *subject) {
    const struct lc_admin_call call = list_call(cli, subject);
    ProtobufCMessage *message = NULL;
    const enum cli_exit exit = session_direct(cli, &call, &message);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__OpListResponse *list = (const void *)message;
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, list_json(list));
    } else {
        if (list->n_operations == 0) { (void)fprintf(cli->out, "no pending operations\n"); }
        for (size_t i = 0; i < list->n_operations; i++) {
            print_operation(cli, list->operations[i]);
        }
        for (size_t i = 0; i < list->n_facts; i++) {
            (void)fprintf(cli->out, "  %s\n", list->facts[i]);
        }
        if (list->more) { cli_warn(cli, "more operations are not shown"); }
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return CLI_OK;
}

// Asks once. OK: nothing is left to do; else `why` is set. FAILED_PRECONDITION: waiting will not
// help.
static enum status look(const struct session_addresses *addresses, const struct lc_admin_call *call,
                        uint64_t version, char why[WHY_SIZE]) {
    ProtobufCMessage *message = NULL;
    struct err err = {0};
    if (session_try(addresses, call, &message, &err) != STATUS_OK) {
        (void)snprintf(why, WHY_SIZE, "%s", err.message);
        return STATUS_UNAVAILABLE;
    }
    const Lightcone__V1__OpListResponse *list = (const void *)message;
    const bool current = list->catalog_version >= version;
    const bool done = current && (list->n_operations == 0 || list->operations[0]->done);
    if (!done) {
        (void)snprintf(why, WHY_SIZE, "%s",
                       current ? list->operations[0]->why
                               : "the node has not learned of the operation yet");
    }
    const bool stuck = current && !done && strcmp(list->operations[0]->cause, "region") == 0;
    protobuf_c_message_free_unpacked(message, NULL);
    if (stuck) { return STATUS_FAILED_PRECONDITION; }
    return done ? STATUS_OK : STATUS_UNAVAILABLE;
}

uint64_t operation_deadline_ns(const struct cli *cli) {
    return progress_now_ns() + args_number(&cli->args, "wait-seconds") * UINT64_C(1000000);
}

enum cli_exit operation_wait(struct cli *cli, const Lightcone__V1__OpListRequest *subject,
                             uint64_t version) {
    struct session_addresses addresses;
    const enum cli_exit exit = session_addresses(cli, &addresses);
    if (exit != CLI_OK) { return exit; }
    const struct lc_admin_call call = list_call(cli, subject);
    const uint64_t end_ns = operation_deadline_ns(cli);
    char told[WHY_SIZE] = "";
    char why[WHY_SIZE];
    for (long pause = PAUSE_NS;;) {
        const enum status st = look(&addresses, &call, version, why);
        if (st == STATUS_OK) { break; }
        if (st == STATUS_FAILED_PRECONDITION) {
            const char *hint =
                "the new policy remains in effect; change it with lightcone keyspace alter";
            return cli_fail_text(cli, st, why, hint);
        }
        if (progress_now_ns() >= end_ns) {
            (void)snprintf(told, sizeof(told), "timed out: %.780s", why);
            return cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED, told,
                                 "the operation continues in the background: lightcone op list");
        }
        if (strcmp(why, told) != 0) { cli_warn(cli, "waiting: %s", why); }
        memcpy(told, why, sizeof(told));
        (void)nanosleep(&(struct timespec){.tv_nsec = pause}, NULL);
        pause += pause < PAUSE_NS_MAX ? PAUSE_NS : 0;
    }
    return CLI_OK;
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
    Lightcone__V1__NodeListRequest request = LIGHTCONE__V1__NODE_LIST_REQUEST__INIT;
    const struct lc_admin_call call = {"NodeList", .request = &request.base};
    ProtobufCMessage *message = NULL;
    enum cli_exit exit = session_direct(cli, &call, &message);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__NodeListResponse *list = (const void *)message;
    const bool drain = order->action == LIGHTCONE__V1__NODE_ACTION__NODE_ACTION_DRAIN;
    for (size_t i = 0; i < list->n_nodes * order->n_nodes && exit == CLI_OK; i++) {
        const Lightcone__V1__Node *node = list->nodes[i / order->n_nodes];
        if (node->id != order->nodes[i % order->n_nodes] ||
            (drain && node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED)) {
            continue;
        }
        exit = cli_fail_text(cli, STATUS_CANCELLED, "the operation was canceled", NULL);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return exit;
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

enum cli_exit operation_order_nodes(struct cli *cli, const struct operation_order *order) {
    uint32_t nodes[OPERATION_NODES_MAX];
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__NodeChangeRequest request = LIGHTCONE__V1__NODE_CHANGE_REQUEST__INIT;
    for (size_t i = order->first_operand; i < cli->args.operand_count; i++) {
        uint64_t node = 0;
        const enum cli_exit exit = session_number(cli, i, "NODE", UINT32_MAX, &node);
        if (exit != CLI_OK) { return exit; }
        nodes[request.n_nodes++] = (uint32_t)node;
    }
    operation_name_operator(by);
    request.nodes = nodes;
    request.action = order->action;
    request.plan = order->plan;
    request.by = by;
    const struct lc_admin_call call = {"NodeChange", .request = &request.base};
    ProtobufCMessage *message = NULL;
    enum cli_exit exit = session_direct(cli, &call, &message);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__NodeChangeResponse *response = (const void *)message;
    if (cli->format != CLI_JSON) { print_plan(cli, response); }
    if (order->wait && !order->plan) {
        exit = wait_for_nodes(cli, &request, response->catalog_version);
    }
    if (exit == CLI_OK && cli->format == CLI_JSON) {
        cli_print_json(cli,
                       json_pack("{s:b,s:o,s:o}", "ordered", !order->plan, "steps",
                                 admin_json_strings(response->steps, response->n_steps), "blockers",
                                 admin_json_strings(response->blockers, response->n_blockers)));
    } else if (exit == CLI_OK && !order->plan) {
        for (size_t i = 0; i < request.n_nodes; i++) {
            (void)fprintf(cli->out, "node %" PRIu32 " %s\n", nodes[i], order->outcome);
        }
    }
    protobuf_c_message_free_unpacked(message, NULL);
    return exit;
}
