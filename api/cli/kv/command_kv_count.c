// SPDX-License-Identifier: Apache-2.0
// Counts on the nodes: no key travels.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/session/range.h"

#include <inttypes.h>

static enum cli_exit count(struct cli *cli, const struct session *session,
                           const struct range *range, const struct lc_snapshot *read) {
    const struct lc_scan_options options = {.keyspace = session->keyspace,
                                            .start = buf_slice(&range->start),
                                            .end = buf_slice(&range->end),
                                            LC_SNAPSHOT_OF(*read)};
    uint64_t rows = 0;
    struct lc_certificate certificate;
    struct err err = {0};
    const enum status st = lc_count(session->client, &options, &rows, &certificate, &err);
    if (st != STATUS_OK) {
        return cli_fail_err(cli, &err,
                            st == STATUS_DEADLINE_EXCEEDED ? "increase --timeout for a large range"
                                                           : NULL);
    }
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "%" PRIu64 "\n", rows);
        read_options_note(cli, session, &certificate);
        return CLI_OK;
    }
    json_t *object = json_object();
    cli_json_u64(object, "count", rows);
    (void)json_object_set_new(object, "certificate", session_certificate_json(&certificate));
    session_json_token(object, session);
    cli_print_json(cli, object);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct range range;
    struct lc_snapshot read;
    enum cli_exit exit = read_options_take(cli, &read);
    if (exit == CLI_OK) { exit = range_init(cli, &range); }
    if (exit != CLI_OK) { return exit; }
    exit = session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0),
                                                          .background = true});
    if (exit == CLI_OK) { exit = count(cli, cli->session, &range, &read); }
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {RANGE_OPTIONS, READ_OPTIONS};

const struct cli_command commands_kv_count = {
    .noun = "kv",
    .verb = "count",
    .operands = "KEYSPACE",
    .summary = "count the keys in a range",
    .details =
        "Counts on the server, using one snapshot across all shards. Every key is visited, and the "
        "whole count must finish within --timeout.",
    .examples = "  lightcone kv count packages\n"
                "  lightcone kv count packages --prefix lib --max-staleness 5s\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
