// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/rows_file.h"

#include "dataplane/base/assert.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

static enum cli_exit take_options(struct cli *cli, struct rows_options *out) {
    const char *delimiter = args_text(&cli->args, "delimiter");
    const char *quotes = args_text(&cli->args, "quotes");
    *out = (struct rows_options){.key_column = args_text(&cli->args, "key-column"),
                                 .value_column = args_text(&cli->args, "value-column"),
                                 .no_header = args_flag(&cli->args, "no-header"),
                                 .skip_lines = args_number(&cli->args, "skip-lines"),
                                 .keep_spaces = args_flag(&cli->args, "keep-spaces"),
                                 .tuples = cli->tuples};
    if (strcmp(quotes, "auto") != 0) {
        out->quotes = strcmp(quotes, "csv") == 0 ? ROWS_QUOTES_CSV : ROWS_QUOTES_NONE;
    }
    const char *backslashes = args_text(&cli->args, "backslashes");
    if (strcmp(backslashes, "auto") != 0) {
        out->backslashes =
            strcmp(backslashes, "copy") == 0 ? ROWS_BACKSLASHES_COPY : ROWS_BACKSLASHES_LITERAL;
    }
    if (out->backslashes == ROWS_BACKSLASHES_COPY && out->quotes == ROWS_QUOTES_CSV) {
        return cli_usage(cli, "--backslashes copy cannot be used with --quotes csv");
    }
    const char *key = args_text(&cli->args, "key");
    struct err err = {0};
    if (key != NULL && out->key_column != NULL) {
        return cli_usage(cli, "--key cannot be used with --key-column");
    }
    if (key != NULL && key_template_parse(key, &out->key, &err) != STATUS_OK) {
        return cli_usage(cli, "--key: %s", err.message);
    }
    if (delimiter == NULL) { return CLI_OK; }
    if (args_is_choice("tab|\\t", delimiter)) { delimiter = "\t"; }
    if (strlen(delimiter) != 1 || (uint8_t)delimiter[0] >= 0x80 ||
        strchr("\"\r\n", delimiter[0]) != NULL) {
        return cli_usage(
            cli, "--delimiter: expected tab, or one ASCII character other than a quote or newline");
    }
    out->delimiter = delimiter[0];
    return CLI_OK;
}

enum cli_exit rows_file_open(struct cli *cli, const char *lead, const char *path,
                             const char *format, struct rows_file *out) {
    struct rows_options options;
    const enum cli_exit exit = take_options(cli, &options);
    if (exit != CLI_OK) { return exit; }
    *out = (struct rows_file){.lead = lead, .path = path};
    FILE *file = cli->in;
    if (strcmp(path, "-") != 0) { file = out->owned = fopen(path, "re"); }
    if (file == NULL) {
        struct err err = {0};
        (void)err_set(&err, STATUS_IO, "%s", strerror(errno));
        return rows_file_fail(cli, out, &err, NULL);
    }
    struct stat about;
    if (fstat(fileno(file), &about) == 0 && S_ISREG(about.st_mode)) {
        out->size = (uint64_t)about.st_size;
    }
    enum rows_format parsed = ROWS_AUTO;
    const enum status st = rows_parse_format(format, &parsed);
    ASSERT(st == STATUS_OK);
    rows_init(&out->rows, file, parsed);
    out->rows.options = options;
    out->rows.lines.input.encoding = args_text(&cli->args, "encoding");
    return CLI_OK;
}

void rows_file_close(struct rows_file *self) {
    rows_deinit(&self->rows);
    if (self->owned != NULL) { (void)fclose(self->owned); }
}

enum cli_exit rows_file_fail(struct cli *cli, const struct rows_file *self, const struct err *err,
                             const char *hint) {
    char message[PATH_MAX + ERR_MESSAGE_SIZE];
    (void)snprintf(message, sizeof(message), "%s%s: %s", self->lead, self->path, err->message);
    return cli_fail_text(cli, err->status, message, hint);
}
