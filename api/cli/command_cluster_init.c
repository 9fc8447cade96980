// SPDX-License-Identifier: Apache-2.0
// Speaks to one address directly: before there is a cluster there is no map to route by.
#include "api/cli/base/progress.h"
#include "api/cli/commands.h"
#include "api/cli/session/admin_json.h"
#include "api/cli/session/session.h"

#include <time.h>

static const struct args_option init_options[] = {
    {.name = "replicas",
     .kind = ARGS_NUMBER,
     .placeholder = "1|3|5",
     .help =
         "number of catalog replicas (default 3, or 1 with fewer than three nodes); required if a "
         "node in the `join` list is unreachable",
     .number_min = 1,
     .number_max = 5},
};

// Asks again, until --timeout, while the node is starting or waits for its seeds.
static enum cli_exit ask(struct cli *cli, const struct lc_admin_call *call,
                         ProtobufCMessage **out) {
    struct session_addresses addresses;
    const enum cli_exit exit = session_addresses(cli, &addresses);
    if (exit != CLI_OK) { return exit; }
    const uint64_t end_ns = progress_now_ns() + cli->timeout_ms * UINT64_C(1000000);
    for (;;) {
        struct err err = {0};
        const enum status st = session_try(&addresses, call, out, &err);
        if (st == STATUS_OK) { return CLI_OK; }
        if ((st != STATUS_UNAVAILABLE && st != STATUS_FAILED_PRECONDITION) ||
            progress_now_ns() >= end_ns) {
            return session_try_failed(cli, &err);
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
    }
}

static enum cli_exit run_init(struct cli *cli) {
    Lightcone__V1__ClusterInitRequest request = LIGHTCONE__V1__CLUSTER_INIT_REQUEST__INIT;
    request.replicas = (uint32_t)args_number(&cli->args, "replicas");
    if (request.replicas != 0 && request.replicas % 2 == 0) {
        return cli_usage(cli, "--replicas: expected an odd number");
    }
    struct lc_admin_call call = {"ClusterInit", &request.base, .timeout_ms = cli->timeout_ms};
    ProtobufCMessage *message = NULL;
    enum cli_exit exit = ask(cli, &call, &message);
    if (exit != CLI_OK) { return exit; }
    Lightcone__V1__ClusterInitResponse *response = (void *)message;
    json_t *object = json_object();
    admin_json_cluster_id(object, response->cluster_id);
    if (response->replicas != 0) { cli_json_u64(object, "replicas", response->replicas); }
    if (request.replicas == 0 && response->replicas == 1) {
        cli_warn(cli, "the catalog has only one replica: losing this node loses the cluster");
    }
    json_t *missing = cli_json_array(object, "missing");
    for (size_t i = 0; i < response->n_missing; i++) {
        (void)json_array_append_new(missing, json_string(response->missing[i]));
        cli_warn(cli, "initialized, but the member at %s has not responded yet",
                 response->missing[i]);
    }
    lightcone__v1__cluster_init_response__free_unpacked(response, NULL);
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, object);
        return CLI_OK;
    }
    (void)fprintf(cli->out, "cluster %s\n",
                  json_string_value(json_object_get(object, "cluster_id")));
    json_decref(object);
    return CLI_OK;
}

const struct cli_command commands_cluster_init = {
    .noun = "cluster",
    .verb = "init",
    .operands = "",
    .summary = "bootstrap a new cluster",
    .details =
        "Run this once, against one node. The cluster is formed from that node and the nodes it "
        "knows. Waits up to --timeout for the node and for those in its `join` list. Nodes started "
        "later join automatically.",
    .examples = "  lightcone --address 127.0.0.1:7401 cluster init\n"
                "  lightcone cluster init --replicas 3\n",
    .options = {init_options, 1},
    .run = run_init,
};
