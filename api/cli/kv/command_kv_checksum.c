// SPDX-License-Identifier: Apache-2.0
// Reads through the node that is asked, even when it leads nothing: the point is to compare what
// different gateways see.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/formats/digest.h"
#include "api/toolkit/session/range.h"

#include <inttypes.h>

struct summing {
    struct digest digest;
    struct progress progress;
    bool with_metadata;
    bool ignored_metadata;
};

static enum cli_exit add_row(void *ctx, const struct lc_row *row) {
    struct summing *self = ctx;
    digest_add(&self->digest, row->key, row->value);
    if (self->with_metadata) {
        digest_add_metadata(&self->digest, (uint8_t)row->type, lc_row_expires_at(row));
    } else {
        self->ignored_metadata |= row->type != 0 || lc_row_expires_at(row) != 0;
    }
    progress_show(&self->progress, self->digest.rows, 0);
    return CLI_OK;
}

static void report(struct cli *cli, const struct digest *digest) {
    char text[DIGEST_TEXT_SIZE];
    digest_format(digest, text);
    if (cli->format == CLI_TABLE) {
        (void)fprintf(cli->out, "%s  %" PRIu64 " rows  %" PRIu64 " bytes\n", text, digest->rows,
                      digest->bytes);
        return;
    }
    json_t *object = json_object();
    cli_json_string(object, "keyspace", args_operand(&cli->args, 0));
    cli_json_string(object, "checksum", text);
    cli_json_u64(object, "rows", digest->rows);
    cli_json_u64(object, "bytes", digest->bytes);
    cli_print_json(cli, object);
}

static enum cli_exit sum(struct cli *cli, const struct range *range) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.route = SESSION_GATEWAY,
                                                       .keyspace = args_operand(&cli->args, 0),
                                                       .background = true});
    if (exit != CLI_OK) { return exit; }
    struct summing summing = {.with_metadata = args_flag(&cli->args, "metadata")};
    digest_init(&summing.digest);
    progress_init(&summing.progress, cli, "rows");
    struct range_walk walk = {.row = add_row, .ctx = &summing};
    exit = range_walk(cli, cli->session, range, &walk);
    progress_end(&summing.progress);
    if (exit == CLI_OK) { report(cli, &summing.digest); }
    if (exit == CLI_OK && summing.ignored_metadata) {
        cli_note(cli, "some rows have a type or an expiry time; --metadata includes those");
    }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct range range;
    enum cli_exit exit = range_init(cli, &range);
    if (exit != CLI_OK) { return exit; }
    exit = sum(cli, &range);
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {
    RANGE_OPTIONS,
    {.name = "metadata",
     .kind = ARGS_FLAG,
     .help = "include types and expiry times, which are ignored by default"},
};

const struct cli_command commands_kv_checksum = {
    .noun = "kv",
    .verb = "checksum",
    .operands = "KEYSPACE",
    .summary = "compute a checksum of keys and values",
    .details =
        "Counts the rows and computes CRC32C and xxHash64 over them in key order. Compare "
        "checksums to check that contents are equal. All rows are read through the node given by "
        "--address. Concurrent writes may or may not be included.",
    .examples = "  lightcone kv checksum packages\n"
                "  lightcone --address 127.0.0.1:7403 kv checksum packages --format json\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
