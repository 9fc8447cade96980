// SPDX-License-Identifier: Apache-2.0
// The node adds the offset to what its machine's clock says; other processes see nothing of it.
#include "api/cli/dev/dev_ask.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"

// "+500", "-1.5s", "0".
static enum cli_exit read_offset(struct cli *cli, int64_t *out_ms) {
    const char *text = cli->args.operands[1];
    const struct units_range range = {.unit = UNITS_MS, .max = UINT64_MAX};
    struct err err = {0};
    uint64_t ms = 0;
    if (units_parse(text + (text[0] == '+' || text[0] == '-'), range, &ms, &err) != STATUS_OK) {
        return cli_usage(cli, "OFFSET: %s, with an optional sign", err.message);
    }
    // The node checks the range.
    const int64_t magnitude = ms < INT64_MAX ? (int64_t)ms : INT64_MAX;
    *out_ms = text[0] == '-' ? -magnitude : magnitude;
    return CLI_OK;
}

static enum cli_exit shift(struct cli *cli, struct dev_cluster *cluster) {
    struct dev_node *node = NULL;
    int64_t offset_ms = 0;
    enum cli_exit exit = dev_ask_operand(cli, cluster, 0, &node);
    if (exit == CLI_OK) { exit = read_offset(cli, &offset_ms); }
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    if (dev_ask_clock(cluster, node, offset_ms, &err) != STATUS_OK) {
        err_wrap(&err, "node %u", dev_cluster_name(node));
        return cli_fail_err(cli, &err, "lightcone dev status");
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:I,s:I}", "node", (json_int_t)dev_cluster_name(node),
                                      "offset_ms", (json_int_t)offset_ms));
    } else {
        char text[TEXT_SIZE];
        (void)fprintf(cli->out, "the clock of node %u is shifted by %s\n", dev_cluster_name(node),
                      text_format_offset(offset_ms * 1000, text));
    }
    return CLI_OK;
}

static enum cli_exit run_skew(struct cli *cli) {
    struct dev_cluster cluster;
    enum cli_exit exit = dev_ask_open(cli, &cluster);
    if (exit != CLI_OK) { return exit; }
    exit = shift(cli, &cluster);
    dev_cluster_close(&cluster);
    return exit;
}

static const struct args_option options[] = {DEV_OPTION_DIR};

const struct cli_command commands_dev_skew = {
    .noun = "dev",
    .verb = "skew",
    .operands = "NODE OFFSET",
    .summary = "simulate clock skew on a node",
    .details =
        "OFFSET is a signed duration of up to a day, such as +800ms or -2h. A bare number means "
        "milliseconds. It replaces any earlier offset. An offset of 0 or a node restart removes "
        "the skew. Use `node skew` to see how the cluster reacts.",
    .examples = "  lightcone dev skew 3 +800ms\n"
                "  lightcone dev skew 3 0\n"
                "  lightcone dev skew 3 -1.5s\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, 1},
    .run = run_skew,
};
