// SPDX-License-Identifier: Apache-2.0
// Speaks to one address directly: before there is a cluster there is no map to route by.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"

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

static enum cli_exit run_init(struct cli *cli) {
    Lightcone__V1__ClusterInitRequest request = LIGHTCONE__V1__CLUSTER_INIT_REQUEST__INIT;
    request.replicas = (uint32_t)args_number(&cli->args, "replicas");
    if (request.replicas != 0 && request.replicas % 2 == 0) {
        return cli_usage(cli, "--replicas: expected an odd number");
    }
    const enum cli_exit exit = session_locate(cli);
    if (exit != CLI_OK) { return exit; }
    const Lightcone__V1__ClusterInitResponse *response = NULL;
    struct err err;
    // Retries while the node is starting or waits for its seeds.
    struct wait wait = wait_start(cli->timeout_ms, 100);
    do {
        response = CALL(cli->session, ClusterInit, &request, &err, .direct = true);
    } while ((err.status == STATUS_UNAVAILABLE || err.status == STATUS_FAILED_PRECONDITION) &&
             wait_again(&wait));
    if (response == NULL) { return session_try_failed(cli, &err); }
    json_t *object = json_object();
    admin_json_cluster_id(object, response->cluster_id);
    (void)json_fields(object, response, "replicas? missing");
    if (request.replicas == 0 && response->replicas == 1) {
        cli_warn(cli, "the catalog has only one replica: losing this node loses the cluster");
    }
    for (size_t i = 0; i < response->n_missing; i++) {
        cli_warn(cli, "initialized, but the member at %s has not responded yet",
                 response->missing[i]);
    }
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
