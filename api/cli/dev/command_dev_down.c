// SPDX-License-Identifier: Apache-2.0
// Down keeps the data; only --wipe deletes it.
#include "api/cli/dev/dev_ask.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/dev/dev_relay.h"

#include <inttypes.h>

enum { DOWN_TERM_MS = 10000 };

static enum cli_exit wipe(struct cli *cli, struct dev_cluster *cluster) {
    struct err err = {0};
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        if (dev_cluster_state(cluster, &cluster->nodes[i], NULL) == DEV_DOWN) { continue; }
        (void)err_set(&err, STATUS_FAILED_PRECONDITION,
                      "node %u is still running; nothing was deleted",
                      dev_cluster_name(&cluster->nodes[i]));
        return cli_fail_err(cli, &err, "run lightcone dev down --wipe again");
    }
    if (dev_cluster_wipe(cluster, &err) != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct dev_cluster cluster;
    enum cli_exit exit = dev_ask_open(cli, &cluster);
    if (exit != CLI_OK) { return exit; }
    uint32_t killed = dev_cluster_stop(&cluster, DOWN_TERM_MS);
    bool wiped = args_flag(&cli->args, "wipe");
    uint32_t nodes = cluster.node_count;
    struct err err = {0};
    // The relay goes last: nodes that stop still talk to each other.
    if (dev_relay_stop(&cluster, &err) != STATUS_OK) {
        exit = cli_fail_err(cli, &err, "run lightcone dev down again");
    }
    if (wiped && exit == CLI_OK) { exit = wipe(cli, &cluster); }
    dev_cluster_close(&cluster);
    if (exit != CLI_OK) { return exit; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:I,s:I,s:b}", "nodes", (json_int_t)nodes, "killed",
                                      (json_int_t)killed, "wiped", (int)wiped));
    } else {
        (void)fprintf(cli->out, "%" PRIu32 " %s down%s\n", nodes,
                      nodes == 1 ? "node is" : "nodes are", wiped ? "; all data was deleted" : "");
        if (killed > 0) {
            cli_warn(cli, "%" PRIu32 " of them had to be killed after %d s", killed,
                     DOWN_TERM_MS / 1000);
        }
    }
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "wipe", .kind = ARGS_FLAG, .help = "delete the cluster and all its data"},
    DEV_OPTION_DIR,
};

const struct cli_command commands_dev_down = {
    .noun = "dev",
    .verb = "down",
    .operands = "",
    .summary = "stop the development cluster, keeping its data",
    .details =
        "Sends SIGTERM, then SIGKILL to any process still running after 10 seconds. Only processes "
        "started by `dev up` or `dev start` are signaled: both the pid and the start time "
        "must match.",
    .examples = "  lightcone dev down\n"
                "  lightcone dev down --wipe   # the next dev up creates a new cluster\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
