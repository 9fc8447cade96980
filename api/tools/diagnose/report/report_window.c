// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/moment.h"
#include "api/tools/diagnose/report/report.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

uint64_t report_window_now_us(void) {
    return system_time_ns(CLOCK_REALTIME) / 1000;
}

static enum cli_exit parse_option(struct cli *cli, const char *name, uint64_t now_us,
                                  uint64_t *out_us) {
    const char *text = args_text(&cli->args, name);
    struct hlc_ts time = HLC_ZERO;
    struct err err = {0};
    if (text != NULL && moment_parse(text, now_us, &time.v, &err) != STATUS_OK) {
        return cli_usage(cli, "--%s: %s", name, err.message);
    }
    *out_us = hlc_wall_us(time);
    return CLI_OK;
}

enum cli_exit report_window_parse(struct cli *cli, struct report_window *out) {
    const uint64_t now_us = report_window_now_us();
    *out = (struct report_window){0};
    enum cli_exit exit = parse_option(cli, "from", now_us, &out->from_us);
    if (exit == CLI_OK) { exit = parse_option(cli, "to", now_us, &out->to_us); }
    if (exit == CLI_OK && args_has(&cli->args, "to") && out->to_us <= out->from_us) {
        return cli_usage(cli, "--to must be later than --from");
    }
    return exit;
}
