// SPDX-License-Identifier: Apache-2.0
// Key order, one line a row, the same bytes each time: two exports can be compared with diff.
#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "api/cli/commands.h"
#include "api/cli/formats/output.h"
#include "api/cli/formats/rows.h"
#include "api/cli/session/range.h"
#include "dataplane/base/cluster_version.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

struct export {
    FILE *file;
    int write_error;  // errno of the write that failed; 0 = none did
    struct progress progress;
    struct buf line;
    uint64_t rows;
};

static enum cli_exit write_row(void *ctx, const struct lc_row *row) {
    struct export *self = ctx;
    buf_reset(&self->line);
    rows_write_jsonl(&self->line,
                     &(struct rows_row){row->key, row->value, .type = (uint8_t)row->type,
                                        .expires_at = lc_row_expires_at(row)});
    text_add_string(&self->line, "\n");
    if (fwrite(self->line.data, 1, self->line.size, self->file) != self->line.size) {
        self->write_error = errno;
        return CLI_FAILED;
    }
    self->rows++;
    progress_show(&self->progress, self->rows, 0);
    return CLI_OK;
}

static enum cli_exit report(struct cli *cli, struct export *self, enum cli_exit exit) {
    if (fflush(self->file) != 0 && self->write_error == 0) { self->write_error = errno; }
    if (self->write_error != 0 && self->file == cli->out) {
        // cli_run reports it, as for every command; a reader that went away is no news.
        cli->write_error = self->write_error;
        return cli_written(cli);
    }
    if (self->write_error != 0) {
        struct err err = {0};
        (void)err_set(&err, STATUS_IO, "writing: %s", strerror(self->write_error));
        return cli_fail_err(cli, &err, "the export is incomplete");
    }
    if (exit == CLI_OK) { cli_note(cli, "%" PRIu64 " rows", self->rows); }
    return exit;
}

static enum cli_exit export_to(struct cli *cli, const struct range *range, uint64_t at,
                               FILE *file) {
    struct session session;
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)}, &session);
    if (exit != CLI_OK) { return exit; }
    struct export export = {.file = file};
    buf_init(&export.line, TEXT_BUF_MAX);
    progress_init(&export.progress, cli, "rows");
    struct range_walk walk = {.one_snapshot = session.cluster_version >= CLUSTER_VERSION_3,
                              .read = {at != 0 ? LC_AT : LC_STRONG, .at = at},
                              .row = write_row,
                              .ctx = &export};
    if (args_flag(&cli->args, "rescue")) {
        walk.one_snapshot = false;
        walk.read.consistency = LC_ANY;
        cli_warn(cli, "this is not a consistent snapshot: commits may be missing or partial");
    }
    if (session.cluster_version < CLUSTER_VERSION_5) {
        cli_warn(
            cli,
            "until you run `lightcone cluster upgrade`, counters, sets and registers are exported "
            "as plain values%s",
            walk.one_snapshot || at != 0 ? "" : ", and a consistent snapshot requires --at");
    }
    exit = range_walk(cli, &session, range, &walk);
    progress_end(&export.progress);
    exit = report(cli, &export, exit);
    buf_deinit(&export.line);
    session_close(&session);
    return exit;
}

static enum cli_exit run_range(struct cli *cli, const struct range *range) {
    const char *path = args_operand(&cli->args, 1);
    uint64_t at = 0;
    enum cli_exit exit = read_options_timestamp(cli, "at", &at);
    if (exit != CLI_OK) { return exit; }
    if (at == 0 && args_has(&cli->args, "at")) {
        return cli_usage(cli, "--at: 0 is not a valid read timestamp");
    }
    if (at != 0 && args_flag(&cli->args, "rescue")) {
        return cli_usage(cli, "--rescue cannot be used with --at");
    }
    if (path == NULL || strcmp(path, "-") == 0) { return export_to(cli, range, at, cli->out); }
    struct output output;
    int error = output_open(&output, path);
    if (error == 0) {
        exit = export_to(cli, range, at, output.file);
        error = output_close(&output, exit == CLI_OK);
    }
    if (error == 0 || exit != CLI_OK) { return exit; }
    struct err err = {0};
    (void)err_set(&err, STATUS_IO, "%.150s: %s", path, strerror(error));
    return cli_fail_err(cli, &err, NULL);
}

static enum cli_exit run(struct cli *cli) {
    struct range range;
    enum cli_exit exit = range_init(cli, &range);
    if (exit != CLI_OK) { return exit; }
    exit = run_range(cli, &range);
    range_deinit(&range);
    return exit;
}

static const struct args_option options[] = {
    RANGE_OPTIONS,
    {.name = "at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "export the state at this time; accepts the same formats as `kv get --at`"},
    {.name = "rescue",
     .kind = ARGS_FLAG,
     .help = "export without a quorum, from any available replica of each shard; commits may "
             "be missing"},
    {.name = "format",
     .kind = ARGS_CHOICE,
     .placeholder = "jsonl",
     .help = "format of the output file",
     .fallback = "jsonl",
     .choices = "jsonl"},
};

const struct cli_command commands_kv_export = {
    .noun = "kv",
    .verb = "export",
    .operands = "KEYSPACE [FILE|-]",
    .summary = "export rows as JSON lines, in key order",
    .details =
        "Writes a consistent snapshot of all shards in the format that `kv import` reads. The "
        "export preserves expiry times and the types of counters, sets and registers. FILE is "
        "replaced only after the export completes.",
    .examples = "  lightcone kv export users users.jsonl\n"
                "  lightcone kv export users --prefix 4 | head -3\n",
    .operand_min = 1,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
