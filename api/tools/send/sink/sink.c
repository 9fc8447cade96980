// SPDX-License-Identifier: Apache-2.0
#include "api/tools/send/sink/sink.h"

enum cli_exit sink_open(struct cli *cli, bool is_gapless, struct sink **out) {
    const struct args *args = &cli->args;
    const bool webhook = args_has(args, "webhook");
    const bool kafka = args_has(args, "kafka");
    if (webhook + kafka + args_has(args, "file") != 1) {
        return cli_usage(cli, "specify exactly one of --webhook, --file or --kafka");
    }
    if (webhook != args_has(args, "secret-file")) {
        return cli_usage(cli, "--webhook and --secret-file must be used together");
    }
    if (!webhook && args_has(args, "ca-file")) {
        return cli_usage(cli, "--ca-file requires --webhook");
    }
    if (!webhook && args_has(args, "header-file")) {
        return cli_usage(cli, "--header-file requires --webhook");
    }
    if (!kafka && args_has(args, "kafka-config")) {
        return cli_usage(cli, "--kafka-config requires --kafka");
    }
    const struct sink_options options = {args_text(args, webhook ? "webhook"
                                                         : kafka ? "kafka"
                                                                 : "file"),
                                         args_text(args, webhook ? "secret-file" : "kafka-config"),
                                         args_text(args, "ca-file"),
                                         cli->timeout_ms,
                                         cli,
                                         args_text(args, "header-file"),
                                         is_gapless};
    struct err err = {0};
    *out = (webhook ? sink_webhook : kafka ? sink_kafka : sink_file)(&options, &err);
    return *out != NULL ? CLI_OK : cli_fail_err(cli, &err, NULL);
}
