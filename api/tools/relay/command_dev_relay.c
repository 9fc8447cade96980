// SPDX-License-Identifier: Apache-2.0
// Wires name ports and no hosts, so the relay can neither be reached from nor reach beyond
// loopback.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/dev/dev_relay.h"
#include "api/tools/relay/relay.h"

#include <stdlib.h>

enum { DELAY_S_MAX = 600 };

// Reads a port and moves *text behind it.
static bool take_port(const char **text, uint16_t *out) {
    if (**text < '0' || **text > '9') { return false; }
    char *end = NULL;
    const unsigned long port = strtoul(*text, &end, 10);
    *text = end;
    *out = (uint16_t)port;
    return port > 0 && port <= UINT16_MAX;
}

// Reads PORT=TARGET[@REGION].
static enum cli_exit read_wire(struct cli *cli, const char *text, struct relay_wire *out,
                               const struct dev_region **out_region) {
    const char *at = text;
    bool good = take_port(&at, &out->port) && *at == '=';
    if (good) {
        at++;
        good = take_port(&at, &out->target_port) && (*at == '\0' || *at == '@');
    }
    if (!good) {
        return cli_usage(cli, "\"%.60s\" is not PORT=TARGET[@REGION] with ports from 1 to 65535",
                         text);
    }
    if (*at == '\0') { return CLI_OK; }
    struct err err = {0};
    *out_region = dev_region_find(at + 1, &err);
    out->reads_hello = true;
    return *out_region != NULL ? CLI_OK : cli_usage(cli, "%s", err.message);
}

static enum cli_exit read_wires(struct cli *cli, struct relay_config *config) {
    const struct dev_region *regions[RELAY_WIRES_MAX] = {0};
    config->wire_count = (uint32_t)cli->args.operand_count;
    for (uint32_t i = 0; i < config->wire_count; i++) {
        const enum cli_exit exit =
            read_wire(cli, args_operand(&cli->args, i), &config->wires[i], &regions[i]);
        if (exit != CLI_OK) { return exit; }
    }
    for (uint32_t to = 0; to < config->wire_count; to++) {
        struct relay_wire *wire = &config->wires[to];
        for (uint32_t from = 0; from < config->wire_count; from++) {
            // A circle of wires would open connections without end.
            if (wire->target_port == config->wires[from].port) {
                return cli_usage(cli, "target %u is one of the relay's own ports",
                                 wire->target_port);
            }
            wire->from_us[from] = regions[from] != NULL && regions[to] != NULL
                                      ? dev_region_delay_us(regions[from], regions[to])
                                      : config->delay_us;
        }
    }
    return CLI_OK;
}

static void on_ready(void *ctx) {
    struct cli *cli = ctx;
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:b}", "ready", 1));
    } else {
        (void)fputs("ready\n", cli->out);
    }
    (void)fflush(cli->out);
}

static enum cli_exit run(struct cli *cli) {
    struct relay_config config = {.on_ready = on_ready, .ctx = cli};
    config.delay_us = args_number(&cli->args, "delay");
    const enum cli_exit exit = read_wires(cli, &config);
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    return relay_run(&config, &err) == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static const struct args_option options[] = {
    {.name = "delay",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_max = DELAY_S_MAX * ARGS_SECOND_US,
     .help = "one-way delay, up to 10m, for connections whose delay is not determined by regions",
     .fallback = "0ms"},
};

const struct cli_command commands_dev_relay = {
    .noun = "dev",
    .verb = "relay",
    .operands = "WIRE...",
    .summary = "forward local ports with added latency",
    .details =
        "A WIRE has the form PORT=TARGET, where both are ports on 127.0.0.1. Traffic is delayed by "
        "--delay in each direction. Use PORT=TARGET@REGION to forward to the peer port of a node "
        "that advertises PORT. The delay between two such nodes is derived from their regions. "
        "Prints \"ready\" once it is listening, and runs until Ctrl-C. `dev up --distance` starts "
        "a relay automatically.",
    .examples = "  lightcone dev relay --delay 40ms 8401=7401   # 80 ms round trip\n"
                "  lightcone dev relay 7701=7501@us-east 7702=7502@eu-west\n",
    .operand_min = 1,
    .operand_max = RELAY_WIRES_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
