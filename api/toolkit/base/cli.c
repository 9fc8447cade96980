// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"

#include "api/toolkit/base/json_report.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <sys/resource.h>

enum { CLI_MESSAGE_SIZE = 2048 };

// stdio forgets why a write failed; the first reason is kept.
static bool is_broken(struct cli *cli) {
    if (ferror(cli->out) != 0 && cli->write_error == 0) { cli->write_error = errno; }
    return cli->write_error != 0;
}

enum cli_exit cli_written(struct cli *cli) {
    cli->cut_off = is_broken(cli);
    return cli->cut_off ? CLI_FAILED : CLI_OK;
}

void cli_flush(struct cli *cli) {
    errno = EIO;
    (void)fflush(cli->out);
    (void)is_broken(cli);
}

// A reader that went away (head) is nothing to complain about; a full disk is.
enum cli_exit cli_check_written(struct cli *cli, enum cli_exit exit) {
    cli_flush(cli);
    if (cli->write_error == 0) { return exit; }
    if (cli->write_error == EPIPE) { return cli->cut_off ? CLI_OK : exit; }
    (void)fprintf(cli->err, "lightcone: writing the result: %s\n", strerror(cli->write_error));
    return exit == CLI_OK ? CLI_FAILED : exit;
}

// --- Reporting

enum cli_exit cli_exit_of(enum status st) {
    if (st == STATUS_OK) { return CLI_OK; }
    return st == STATUS_UNKNOWN_OUTCOME ? CLI_UNKNOWN : CLI_FAILED;
}

static void add_command_name(struct buf *out, const struct cli *cli) {
    text_add_string(out, "lightcone");
    if (cli->command != NULL) {
        text_addf(out, " %s", cli->command->noun);
        if (cli->command->verb != NULL) { text_addf(out, " %s", cli->command->verb); }
    }
}

// The node is probably partitioned from a healthy cluster.
static bool exceeds_read_age(const struct cli_error *error) {
    return reason_is(PROTO_REASON_READ_AGE_EXCEEDED, error->reason, error->status, error->message);
}

static void report_text(struct cli *cli, const struct cli_error *error, const char *message) {
    bool colour = cli->err_terminal && cli->colour;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_add_string(&text, colour ? "\033[31m" : "");
    add_command_name(&text, cli);
    text_add_string(&text, colour ? "\033[0m: " : ": ");
    // The message of an index's error names that index already.
    if (error->field != NULL && error->field[0] != '\0' &&
        !slice_has_prefix(slice_from_string(message), SLICE_LITERAL("index \""))) {
        text_escape(&text, slice_from_string(error->field), TEXT_LINE);
        text_add_string(&text, ": ");
    }
    text_escape(&text, slice_from_string(message), TEXT_BLOCK);
    // A message about an invalid argument states its own bound.
    if (error->limit != 0 && error->status != STATUS_INVALID_ARGUMENT) {
        text_addf(&text, " (limit %" PRIu64 ")", error->limit);
    }
    text_add_string(&text, "\n");
    if (error->hint != NULL) {
        text_add_string(&text, "  next: ");
        text_add_string(&text, error->hint);
        text_add_string(&text, "\n");
    }
    if (cli->isolation[0] != '\0' && !exceeds_read_age(error) &&
        (error->status == STATUS_UNAVAILABLE || error->status == STATUS_DEADLINE_EXCEEDED ||
         error->status == STATUS_UNKNOWN_OUTCOME)) {
        text_add_string(&text, "  note: ");
        text_escape(&text, slice_from_string(cli->isolation), TEXT_LINE);
        text_add_string(&text, "\n");
    }
    (void)fwrite(text.data, 1, text.size, cli->err);
    buf_deinit(&text);
}

void cli_hold_reports(struct cli *cli) {
    ASSERT(!cli->holds_reports);
    if (cli->format != CLI_JSON) { return; }
    cli->holds_reports = true;
    json_report_print_on_signal();
}

void cli_release_reports(struct cli *cli) {
    if (!cli->holds_reports) { return; }
    cli_flush(cli);
    json_report_print(cli->err);
    cli->holds_reports = false;
}

static void report_json(struct cli *cli, const struct cli_error *error, const char *message) {
    json_t *body = json_object();
    cli_json_string(body, "status", status_name(error->status));
    cli_json_bytes(body, "message", slice_from_string(message));
    if (error->field != NULL && error->field[0] != '\0') {
        cli_json_string(body, "field", error->field);
    }
    if (error->reason != NULL && error->reason[0] != '\0') {
        cli_json_string(body, "reason", error->reason);
    }
    if (error->limit != 0) { cli_json_u64(body, "limit", error->limit); }
    if (error->stock_elsewhere != 0) {
        cli_json_u64(body, "stock_elsewhere", error->stock_elsewhere);
    }
    if (error->hint != NULL) { cli_json_string(body, "hint", error->hint); }
    json_report_add_error(cli->err, body);
    if (!cli->holds_reports) { json_report_print(cli->err); }
}

// Returns whether another product refused, which has its own credentials.
static bool is_foreign(const char *message) {
    return message != NULL &&
           (strstr(message, "S3 ") != NULL || strstr(message, "etcd at ") != NULL);
}

// These errors have the same remedy in every command.
static const char *hint_of(const struct cli_error *error) {
    if (is_foreign(error->message)) { return error->hint; }
    if (error->status == STATUS_UNAUTHENTICATED) {
        return "check --certs or LIGHTCONE_CERTS, and LIGHTCONE_TOKEN or LIGHTCONE_TOKEN_FILE: "
               "lightcone cert show DIR; lightcone whoami";
    }
    if (error->status == STATUS_PERMISSION_DENIED) {
        return "lightcone whoami shows your grants; an admin can add one with lightcone grant add";
    }
    if (exceeds_read_age(error)) {
        return "try another node with --address; this one may be partitioned from the leader";
    }
    return error->hint;
}

enum cli_exit cli_fail(struct cli *cli, const struct cli_error *error) {
    struct cli_error hinted = *error;
    hinted.hint = hint_of(error);
    char future[ERR_MESSAGE_SIZE];
    if (error->status == STATUS_CLOCK_AHEAD && cli->future_option != NULL) {
        (void)snprintf(
            future, sizeof(future),
            "--%s is in the future: choose an earlier time, or check the clocks with lightcone "
            "node skew",
            cli->future_option);
        hinted.hint = future;
    }
    const char *message = error->message != NULL && error->message[0] != '\0'
                              ? error->message
                              : status_text(error->status);
    cli_flush(cli);
    if (cli->format == CLI_JSON) {
        report_json(cli, &hinted, message);
    } else {
        report_text(cli, &hinted, message);
    }
    return error->status == STATUS_OK ? CLI_FAILED : cli_exit_of(error->status);
}

enum cli_exit cli_fail_text(struct cli *cli, enum status st, const char *message,
                            const char *hint) {
    return cli_fail(cli, &(struct cli_error){st, .message = message, .hint = hint});
}

enum cli_exit cli_fail_err(struct cli *cli, const struct err *err, const char *hint) {
    ASSERT(err->status != STATUS_OK);
    return cli_fail_text(cli, err->status, err->message, hint);
}

enum cli_exit cli_usage(struct cli *cli, const char *format, ...) {
    char message[CLI_MESSAGE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    char hint[128];
    if (cli->command == NULL) {
        (void)snprintf(hint, sizeof(hint), "lightcone help");
    } else {
        (void)snprintf(hint, sizeof(hint), "lightcone help %s%s%s", cli->command->noun,
                       cli->command->verb == NULL ? "" : " ",
                       cli->command->verb == NULL ? "" : cli->command->verb);
    }
    (void)cli_fail_text(cli, STATUS_INVALID_ARGUMENT, message, hint);
    return CLI_USAGE;
}

__attribute__((format(printf, 3, 0))) static void say(struct cli *cli, const char *style,
                                                      const char *format, va_list arguments) {
    char message[CLI_MESSAGE_SIZE];
    (void)vsnprintf(message, sizeof(message), format, arguments);
    bool colour = cli->err_terminal && cli->colour;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, slice_from_string(message), TEXT_BLOCK);
    cli_flush(cli);
    const char *line = text_string(&text);
    if (cli->format == CLI_JSON) {
        static const char label[] = "warning: ";
        if (strncmp(line, label, strlen(label)) == 0) { line += strlen(label); }
        json_report_add_warning(cli->err, json_string(line));
        if (!cli->holds_reports) { json_report_print(cli->err); }
    } else {
        (void)fprintf(cli->err, "%s%s%s\n", colour ? style : "", line, colour ? "\033[0m" : "");
    }
    buf_deinit(&text);
}

void cli_warn(struct cli *cli, const char *format, ...) {
    if (cli->quiet) { return; }
    va_list arguments;
    va_start(arguments, format);
    say(cli, "\033[33m", format, arguments);
    va_end(arguments);
}

void cli_warn_always(struct cli *cli, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    say(cli, "\033[33m", format, arguments);
    va_end(arguments);
}

void cli_note(struct cli *cli, const char *format, ...) {
    if (cli->quiet || cli->format == CLI_JSON || (!cli->out_terminal && !cli->verbose)) { return; }
    va_list arguments;
    va_start(arguments, format);
    say(cli, "\033[2m", format, arguments);
    va_end(arguments);
}

// --- Output

struct table_style cli_style(const struct cli *cli) {
    return (struct table_style){
        .width = cli->out_terminal ? cli->width : 0,
        .colour = cli->out_terminal && cli->colour,
    };
}

void cli_add_field(struct cli *cli, struct buf *line, struct slice bytes, char separator) {
    const bool asked = cli->out_terminal || cli->escapes;
    const bool needed = !asked && bytes.size > 0 &&
                        (memchr(bytes.data, '\n', bytes.size) != NULL ||
                         memchr(bytes.data, separator, bytes.size) != NULL);
    if (asked || needed) {
        text_escape(line, bytes, TEXT_LINE);
    } else {
        text_add(line, bytes);
    }
    cli->escaped_count += needed;
    text_add(line, slice_make(&separator, 1));
}

void cli_print_json(struct cli *cli, json_t *value) {
    (void)json_dumpf(value, cli->out, JSON_INDENT(2) | JSON_ENCODE_ANY | JSON_REAL_PRECISION(9));
    (void)fputc('\n', cli->out);
    json_decref(value);
}

void cli_json_u64(json_t *object, const char *name, uint64_t v) {
    (void)json_object_set_new(object, name, json_integer((json_int_t)v));
    if (v < UINT64_C(1) << 53) { return; }
    char exact_name[64];
    (void)snprintf(exact_name, sizeof(exact_name), "%s_string", name);
    (void)json_object_set_new(object, exact_name, json_sprintf("%" PRIu64, v));
}

void cli_json_string(json_t *object, const char *name, const char *text) {
    (void)json_object_set_new(object, name, text == NULL ? json_null() : json_string(text));
}

void cli_json_bool(json_t *object, const char *name, bool v) {
    (void)json_object_set_new(object, name, json_boolean(v));
}

void cli_json_set(json_t *object, const char *name, json_t *value) {
    (void)json_object_set_new(object, name, value);
}

json_t *cli_json_array(json_t *object, const char *name) {
    json_t *array = json_array();
    (void)json_object_set_new(object, name, array);
    return array;
}

void cli_json_bytes(json_t *object, const char *name, struct slice bytes) {
    const char *data = bytes.size > 0 ? (const char *)bytes.data : "";
    if (utf8_is_valid(bytes)) {
        (void)json_object_set_new(object, name, json_stringn(data, bytes.size));
        return;
    }
    char encoded_name[64];
    (void)snprintf(encoded_name, sizeof(encoded_name), "%s_base64", name);
    (void)json_object_set_new(object, encoded_name, json_text_encoded(bytes, text_base64));
}

void cli_json_timestamp(json_t *object, const char *name, uint64_t timestamp) {
    char text[TEXT_SIZE];
    char text_name[64];
    (void)snprintf(text, sizeof(text), "%" PRIu64, timestamp);
    cli_json_string(object, name, text);
    (void)snprintf(text_name, sizeof(text_name), "%s_text", name);
    cli_json_string(object, text_name,
                    timestamp == 0 ? NULL : text_format_timestamp(timestamp, text));
}

void cli_raise_file_limit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) { return; }
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}
