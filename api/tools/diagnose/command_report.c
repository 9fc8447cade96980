// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/toolkit/formats/output.h"
#include "api/tools/diagnose/diagnose.h"
#include "api/tools/diagnose/report/report.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

static const struct args_option options[] = {
    REPORT_WINDOW_OPTIONS,
    {.name = "html",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "also write an interactive timeline as one HTML file"},
    {.name = "live",
     .kind = ARGS_FLAG,
     .help = "fetch logs from the cluster in addition to the files"},
};

static enum status read_source(void *report, const struct report_source *source, struct err *err) {
    return report_read(report, source, err);
}

static void read_nodes(const struct node_targets *targets, struct report *report) {
    struct node_logs logs;
    node_logs_fetch(targets, &logs);
    for (size_t i = 0; i < logs.count; i++) {
        const struct node_log *log = &logs.items[i];
        char name[32];
        (void)snprintf(name, sizeof(name), "the log of node %u", log->node);
        struct err err = {0};
        if (log->error[0] != '\0') { report_add_absent(report, log->node, log->error); }
        if (log->file != NULL &&
            report_read(report, &(struct report_source){name, log->file, log->node, .live = true},
                        &err) != STATUS_OK) {
            report_add_absent(report, log->node, err.message);
        }
    }
    node_logs_deinit(&logs);
}

static enum cli_exit read_cluster(struct cli *cli, struct report *report) {
    enum cli_exit exit = session_locate(cli);
    if (exit != CLI_OK) { return exit; }
    struct node_targets targets;
    struct err err = {0};
    if (node_targets_find(cli, &targets, &err) == STATUS_OK || targets.count > 0) {
        if (targets.is_list_stale) { cli_warn(cli, NODE_TARGETS_STALE); }
        node_targets_add_to_report(&targets, report);
        read_nodes(&targets, report);
    } else if (cli->args.operand_count > 0) {
        cli_warn(cli, "using only the saved logs: %s", err.message);
    } else {
        exit = cli_fail_err(cli, &err, "to use saved logs: lightcone report DATA_DIR...");
    }
    return exit;
}

static enum cli_exit write_html(struct cli *cli, const json_t *result, const char *path) {
    struct output output;
    int error = output_open(&output, path);
    if (error == 0) {
        const int failure = report_write_html(result, output.file) == STATUS_OK ? 0
                            : errno != 0                                        ? errno
                                                                                : EIO;
        error = output_close(&output, failure == 0);
        if (failure != 0) { error = failure; }
    }
    if (error == 0) { return CLI_OK; }
    struct err err = {0};
    (void)err_set(&err, STATUS_IO, "%.150s: %s", path, strerror(error));
    return cli_fail_err(cli, &err, NULL);
}

// `--html *.log` must not overwrite the first log.
static bool holds_other_data(const char *path) {
    static const char doctype[] = "<!doctype html";
    struct stat info;
    if (stat(path, &info) != 0 || !S_ISREG(info.st_mode) || info.st_size == 0) { return false; }
    char start[sizeof(doctype)] = "";
    FILE *file = fopen(path, "re");
    const bool is_page = file != NULL && fgets(start, sizeof(start), file) != NULL &&
                         strcasecmp(start, doctype) == 0;
    if (file != NULL) { (void)fclose(file); }
    return !is_page;
}

static enum cli_exit print(struct cli *cli, json_t *result, const char *html) {
    if (json_array_size(json_object_get(result, "logs")) == 0 &&
        json_integer_value(json_object_get(json_object_get(result, "totals"), "lines")) == 0) {
        return cli_fail_text(cli, STATUS_INVALID_ARGUMENT,
                             "the input contains no Lightcone log lines",
                             "pass the output of lightconed, or its data directory");
    }
    if (html != NULL && strcmp(html, "-") == 0) {
        const enum status st = report_write_html(result, cli->out);
        return cli_written(cli) == CLI_OK && st == STATUS_OK ? CLI_OK : CLI_FAILED;
    }
    const enum cli_exit exit = html != NULL ? write_html(cli, result, html) : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_incref(result));
    } else {
        report_write_text(result, cli->out);
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    const char *html = args_text(&cli->args, "html");
    if (html != NULL && holds_other_data(html)) {
        return cli_usage(cli, "--html would overwrite %.150s, which is not an HTML file", html);
    }
    struct report_window window;
    enum cli_exit exit = report_window_parse(cli, &window);
    if (exit != CLI_OK) { return exit; }
    struct report *report = report_create(window.from_us, window.to_us);
    if (cli->args.operand_count == 0 || args_flag(&cli->args, "live")) {
        exit = read_cluster(cli, report);
    }
    if (exit == CLI_OK) { exit = report_files_each(cli, report, read_source); }
    json_t *result = exit == CLI_OK ? report_finish(report) : NULL;
    report_destroy(report);
    if (exit == CLI_OK) { exit = print(cli, result, html); }
    json_decref(result);
    return exit;
}

const struct cli_command commands_report = {
    .noun = "report",
    .operands = "[FILE...]",
    .summary = "explain an incident from node logs",
    .details =
        "Lists partitions, outages, clock and disk faults, leader changes and their causes, slow "
        "calls, when the replicas converged, and where logs are missing. Without files, fetches "
        "the recent logs of all reachable nodes. A FILE may be a directory, gzip-compressed, or "
        "the output of journalctl, Docker or kubectl. Use - for standard input, and NODE=FILE if "
        "a log does not identify its node.",
    .examples = "  lightcone report --from -8h\n"
                "  lightcone report --from -8h --to -6h --html night.html\n"
                "  lightcone report n1.log n2.log n3.log n3.log.1.gz --format json\n"
                "  lightcone report --live n3.log  # node 3 is down\n",
    .operand_max = REPORT_FILES_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .any_cluster_version = true,
};
