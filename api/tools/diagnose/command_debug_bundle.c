// SPDX-License-Identifier: Apache-2.0
// Saved logs are numbered in the archive, because even a file name can be private.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/diagnose.h"
#include "api/tools/diagnose/report/report.h"

#include <string.h>

struct saved_logs {
    struct bundle *bundle;
    size_t count;
};

static enum status add_saved_log(void *logs, const struct report_source *source, struct err *err) {
    struct saved_logs *self = logs;
    char name[ARCHIVE_NAME_SIZE];
    (void)snprintf(name, sizeof(name), "saved/%04zu.log", ++self->count);
    bundle_add_log(self->bundle, name, source);
    *err = self->bundle->err;
    return err->status;
}

static enum cli_exit add_cluster(struct cli *cli, struct bundle *bundle) {
    if (args_flag(&cli->args, "offline")) {
        if (bundle->event_count == 0) {
            return cli_fail_text(cli, STATUS_INVALID_ARGUMENT,
                                 "the input contains no Lightcone log lines", NULL);
        }
        bundle_add_missing(bundle, "cluster", "--offline was given", NULL);
        return CLI_OK;
    }
    struct err err = {0};
    const enum cli_exit exit = session_locate(cli);
    if (exit != CLI_OK || debug_collect(bundle, &err) == STATUS_OK) { return exit; }
    if (bundle->event_count == 0) {
        return cli_fail_err(cli, &err,
                            "to bundle saved logs: lightcone debug bundle DATA_DIR/events");
    }
    bundle_add_missing(bundle, "cluster", debug_collect_reason(err.status), err.message);
    return CLI_OK;
}

static enum cli_exit finish(struct cli *cli, struct bundle *bundle) {
    json_t *manifest = NULL;
    struct err err = {0};
    if (bundle_finish(bundle, &manifest, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    if (bundle->archive.stream != NULL) {
        json_decref(manifest);
    } else if (cli->format == CLI_JSON) {
        cli_json_bytes(manifest, "path", slice_from_string(bundle->archive.path));
        cli_print_json(cli, manifest);
    } else {
        (void)fprintf(cli->out, "%s\n", bundle->archive.path);
        json_decref(manifest);
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const char *path = args_text(&cli->args, "output");
    if (path != NULL && path[0] == '\0') {
        return cli_usage(cli, "--output: expected a file name");
    }
    if (path != NULL && strcmp(path, "-") == 0 && cli->out_terminal) {
        return cli_usage(cli, "--output -: standard output is a terminal; redirect it to a file");
    }
    if (args_flag(&cli->args, "offline") && cli->args.operand_count == 0) {
        return cli_usage(cli, "--offline requires log files");
    }
    struct bundle bundle = {.cli = cli};
    struct err err = {0};
    enum cli_exit exit = report_window_parse(cli, &bundle.window);
    if (exit != CLI_OK) { return exit; }
    if (bundle_open(&bundle, path, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "choose another file with --output");
    }
    exit = report_files_each(cli, &(struct saved_logs){.bundle = &bundle}, add_saved_log);
    if (exit == CLI_OK) { exit = add_cluster(cli, &bundle); }
    if (exit == CLI_OK) { return finish(cli, &bundle); }
    bundle_discard(&bundle);
    return exit;
}

static const struct args_option options[] = {
    {.name = "output",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "archive to create, which must not exist, or - for standard output (default: "
             "lightcone-debug-TIME.tar.gz)"},
    REPORT_WINDOW_OPTIONS,
    {.name = "offline", .kind = ARGS_FLAG, .help = "use only the log files, and contact no node"},
};

const struct cli_command commands_debug_bundle = {
    .noun = "debug",
    .verb = "bundle",
    .operands = "[LOG_FILE...]",
    .summary = "collect diagnostics into one archive for a bug report",
    .details =
        "Collects status, settings, metrics, recent events and an incident report, and prints the "
        "name of the archive. Keys, values, secrets, user names and comments are left out. Node "
        "addresses and the names of keyspaces, topics, regions and zones are included. It needs no "
        "quorum, and manifest.json lists what could not be collected. For a node that is down, "
        "pass its DATA_DIR/events, or any saved log that `lightcone report` accepts.",
    .examples = "  lightcone debug bundle\n"
                "  lightcone debug bundle --from -2h --output incident.tar.gz\n"
                "  lightcone debug bundle n3/events  # node 3 is down\n",
    .operand_max = REPORT_FILES_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .any_cluster_version = true,
};
