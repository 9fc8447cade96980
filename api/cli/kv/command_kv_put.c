// SPDX-License-Identifier: Apache-2.0
// Values from the line cannot hold NUL and keys on it are escaped; --value-file takes any bytes.
#include "api/cli/kv/write.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/lifetime.h"
#include "txn/command/command_meta.h"

#include <errno.h>
#include <string.h>

// The node enforces the lower limit of ordinary keyspaces.
static enum status read_all(FILE *file, struct buf *out) {
    char chunk[65536];
    size_t got = 0;
    while ((got = fread(chunk, 1, sizeof(chunk), file)) > 0) {
        if (out->size + got > COMMAND_RECORD_VALUE_SIZE_MAX) { return STATUS_RESOURCE_EXHAUSTED; }
        text_add(out, slice_make(chunk, got));
    }
    return ferror(file) != 0 ? STATUS_IO : STATUS_OK;
}

static enum cli_exit read_file(struct cli *cli, const char *path, struct buf *out) {
    bool is_stdin = strcmp(path, "-") == 0;
    FILE *file = is_stdin ? cli->in : fopen(path, "re");
    struct err err = {0};
    enum status st = file == NULL ? STATUS_IO : read_all(file, out);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        (void)err_set(&err, STATUS_INVALID_ARGUMENT,
                      "--value-file: %.150s: exceeds the value size limit of 1 MiB (1.5 MiB in "
                      "an etcd keyspace)",
                      path);
    } else if (st != STATUS_OK) {
        (void)err_set(&err, st, "--value-file: %.150s: %s", path, strerror(errno));
    }
    if (file != NULL && !is_stdin) { (void)fclose(file); }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static enum cli_exit take_value(struct cli *cli, struct buf *out) {
    const char *text = args_operand(&cli->args, 2);
    const char *path = args_text(&cli->args, "value-file");
    if ((text != NULL) == (path != NULL)) {
        return cli_usage(cli, "specify either VALUE or --value-file");
    }
    if (path != NULL) { return read_file(cli, path, out); }
    text_add_string(out, text);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct lifetime lifetime = {0};
    const enum cli_exit exit = lifetime_take(cli, &lifetime);
    if (exit != CLI_OK) { return exit; }
    return write_run(
        cli, (struct write){.mutation = lifetime_put(lifetime, SLICE_EMPTY, SLICE_EMPTY),
                            .ends_at = lifetime.kind == LIFETIME_UNTIL ? lifetime.amount : 0,
                            .condition = {.kind = LC_ABSENT},
                            .conditional = args_flag(&cli->args, "if-absent"),
                            .take_value = take_value});
}

static const struct args_option options[] = {
    {.name = "value-file",
     .kind = ARGS_TEXT,
     .placeholder = "FILE|-",
     .help = "read the value from a file or standard input"},
    {.name = "if-absent", .kind = ARGS_FLAG, .help = "write only if the key does not exist"},
    LIFETIME_TTL_OPTION("expire the key this long after the commit, such as 90s or 30d"),
    {.name = "expires-at",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "expire the key at this time, such as 2030-01-01T00:00:00Z"},
    SESSION_OPTION_LITERAL,
    WRITE_OPTION_TXN_ID,
    WRITE_OPTION_NOTE,
};

const struct cli_command commands_kv_put = {
    .noun = "kv",
    .verb = "put",
    .operands = "KEYSPACE KEY [VALUE]",
    .summary = "write a value",
    .details =
        "KEY accepts the same escapes as `kv get`. VALUE is taken literally. A put also replaces "
        "the key's expiry time: without --ttl or --expires-at, the keyspace's default TTL applies. "
        "Exit code 3 means that the write may or may not have been applied. The error message "
        "explains how to find out.",
    .examples = "  lightcone kv put users 42 '{\"name\":\"Ada\"}'\n"
                "  lightcone kv put blobs logo --value-file logo.png\n"
                "  lightcone kv put sessions 7f3a ada --ttl 30m\n"
                "  date | lightcone kv put notes today --value-file - --if-absent\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
