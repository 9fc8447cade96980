// SPDX-License-Identifier: Apache-2.0
// Each file is in order already, so the merge holds one line of each, whatever their sizes.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/lines.h"
#include "dataplane/base/mem.h"

#include <errno.h>
#include <string.h>

enum { LOGS_MAX = 1000, LINE_SIZE_MAX = 1 << 20 };

struct log {
    const char *path;
    FILE *file;
    struct lines lines;
    struct slice line;
    uint64_t hlc;  // of that line; one without a time has that of the line before
    bool ended;
};

// Copies the value of a field, which may stand behind a prefix such as journalctl's.
static bool field_of(struct slice line, const char *name, char out[TEXT_SIZE]) {
    const size_t name_size = strlen(name);
    const uint8_t *at = line.size == 0 ? NULL : memmem(line.data, line.size, name, name_size);
    if (at == NULL || (at > line.data && at[-1] != ' ')) { return false; }
    size_t size = 0;
    for (at += name_size; at < line.data + line.size && *at != ' ' && size + 1 < TEXT_SIZE; at++) {
        out[size++] = (char)*at;
    }
    out[size] = '\0';
    return true;
}

// The first release writes no `hlc`: its wall clock stands in.
static void read_time(struct log *self) {
    char text[TEXT_SIZE];
    uint64_t hlc = 0;
    if ((field_of(self->line, "hlc=", text) && args_parse_number(text, &hlc) == STATUS_OK) ||
        (field_of(self->line, "ts=", text) &&
         moment_parse(text, 0, &hlc, &(struct err){0}) == STATUS_OK)) {
        self->hlc = hlc;
    }
}

static enum status advance(struct log *self, struct err *err) {
    const enum status st = lines_next(&self->lines, &self->line, &self->ended, err);
    if (st != STATUS_OK) {
        err_wrap(err, "%.150s", self->path);
        return st;
    }
    if (self->ended) { return STATUS_OK; }
    if (self->line.size > 0 && self->line.data[self->line.size - 1] == '\r') { self->line.size--; }
    read_time(self);
    return STATUS_OK;
}

static enum status open_log(struct log *self, struct cli *cli, const char *path, struct err *err) {
    self->path = path;
    self->file = strcmp(path, "-") == 0 ? cli->in : fopen(path, "re");
    if (self->file == NULL) { return err_set(err, STATUS_IO, "%.150s: %s", path, strerror(errno)); }
    lines_init(&self->lines, self->file, LINE_SIZE_MAX);
    return advance(self, err);
}

static struct log *earliest(struct log *logs, size_t count) {
    struct log *first = NULL;
    for (struct log *it = logs; it < logs + count; it++) {
        if (!it->ended && (first == NULL || it->hlc < first->hlc)) { first = it; }
    }
    return first;
}

static void print_line(struct cli *cli, const struct log *log) {
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_bytes(object, "file", slice_from_string(log->path));
        cli_json_timestamp(object, "hlc", log->hlc);
        cli_json_bytes(object, "line", log->line);
        (void)json_dumpf(object, cli->out, JSON_COMPACT);
        json_decref(object);
    } else {
        (void)fprintf(cli->out, "%s: ", log->path);
        (void)fwrite(log->line.data, 1, log->line.size, cli->out);
    }
    (void)fputc('\n', cli->out);
}

static enum cli_exit run(struct cli *cli) {
    const size_t count = cli->args.operand_count;
    struct log *logs = mem_alloc_array(count, sizeof(*logs));
    struct err err = {0};
    enum status st = STATUS_OK;
    enum cli_exit exit = CLI_OK;
    for (size_t i = 0; i < count && st == STATUS_OK; i++) {
        st = open_log(&logs[i], cli, args_operand(&cli->args, i), &err);
    }
    while (st == STATUS_OK && exit == CLI_OK) {
        struct log *log = earliest(logs, count);
        if (log == NULL) { break; }
        print_line(cli, log);
        exit = cli_written(cli);
        st = advance(log, &err);
    }
    for (struct log *it = logs; it < logs + count && it->file != NULL; it++) {
        lines_deinit(&it->lines);
        if (it->file != cli->in) { (void)fclose(it->file); }
    }
    mem_free(logs);
    return st == STATUS_OK ? exit : cli_fail_err(cli, &err, NULL);
}

const struct cli_command commands_logs_merge = {
    .noun = "logs",
    .verb = "merge",
    .operands = "FILE...",
    .summary = "merge node logs in causal order",
    .details =
        "Sorts lines by the hlc field, preserves the order within each file, and prefixes each "
        "line with its file name. Accepts gzip-compressed files and journalctl output. Use - for "
        "standard input.",
    .examples = "  lightcone logs merge n1.log n2.log n3.log n3.log.1.gz\n"
                "  lightcone logs merge n1.log n2.log --format json  # one object per line\n",
    .operand_min = 1,
    .operand_max = LOGS_MAX,
    .run = run,
    .any_cluster_version = true,
};
