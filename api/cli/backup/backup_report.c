// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/backup_report.h"

#include "api/cli/base/text.h"
#include "dataplane/base/plural.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

static void add_shell_word(struct buf *line, const char *word) {
    text_add_string(line, " ");
    for (const unsigned char *it = (const void *)word; *it != '\0'; it++) {
        const bool plain = isalnum(*it) || *it > SCHAR_MAX || strchr("+,-./:=@_", *it) != NULL;
        text_addf(line, "%s%c", plain ? "" : "\\", *it);
    }
}

// Repeats the command line with an absolute time, so that it chooses the same source.
enum cli_exit backup_report_failure(struct cli *cli, const struct backup_restore *order,
                                    const struct err *err) {
    const struct args *args = &cli->args;
    const bool is_undo = args->operand_count == 0;
    const char *until = args_text(args, "until");
    const char *time = until != NULL ? "until" : "at";
    // Each keyspace's log ends at another time.
    const bool stays = until != NULL && strcmp(until, "latest") == 0 && args_flag(args, "all");
    char text[TEXT_SIZE];
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    text_add_string(&hint, "lightcone backup restore");
    if (!is_undo) {
        add_shell_word(&hint, args_operand(args, 0));
        text_addf(&hint, " --%s %s", time,
                  stays ? until : text_format_timestamp(order->of->timestamp, text));
    }
    for (uint32_t i = 0; i < cli->command->options.count; i++) {
        const struct args_option *option = &cli->command->options.options[i];
        if (!args_has(args, option->name) || strcmp(option->name, time) == 0) { continue; }
        text_addf(&hint, " --%s", option->name);
        if (option->kind != ARGS_FLAG) { add_shell_word(&hint, args_text_of(args, option)); }
    }
    text_addf(&hint, "%s; lightcone backup restore --into %s --abort",
              order->resume ? "" : " --resume", order->into);
    const enum cli_exit exit = cli_fail_err(cli, err, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

static void print_in_place(struct cli *cli, const struct backup_report *report) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "rows changed: %" PRIu64 "; unavailable for %s\n", report->rows_changed,
                  units_format_duration(report->fenced_us * 1000, text));
    (void)fprintf(cli->out, "to undo this restore, use --from live --at %s\n",
                  text_format_timestamp(report->previous, text));
    if (report->dead_letters > 0) {
        (void)fprintf(cli->out,
                      "outbox messages of undone commits, now dead letters: %" PRIu64 "\n",
                      report->dead_letters);
    }
    if (report->requeued > 0) {
        (void)fprintf(cli->out,
                      "dead letters of an undone restore, now pending again: %" PRIu64 "\n",
                      report->requeued);
    }
}

static void print_text(struct cli *cli, const struct backup_restore *order,
                       const struct backup_plan *plan, const struct backup_report *report) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace %s: %" PRIu64 " row%s, restored from %s as of %s\n",
                  order->into, plan->rows, plural(plan->rows),
                  order->of != NULL ? order->of->keyspace : "the source",
                  text_format_timestamp(plan->timestamp, text));
    if (plan->rows_expired > 0) {
        (void)fprintf(cli->out, "rows that have since expired: %" PRIu64 "\n", plan->rows_expired);
    }
    if (report->in_place) { print_in_place(cli, report); }
    backup_locks_print(&report->locks, cli->out);
}

static json_t *to_json(const struct backup_restore *order, const struct backup_plan *plan,
                       const struct backup_report *report) {
    json_t *object = json_object();
    cli_json_string(object, "keyspace", order->into);
    if (report->aborted) {
        cli_json_bool(object, "aborted", true);
        return object;
    }
    cli_json_string(object, "backup",
                    order->of != NULL && order->of->id[0] != '\0' ? order->of->id : NULL);
    cli_json_timestamp(object, "timestamp", plan->timestamp);
    cli_json_u64(object, "rows", plan->rows);
    cli_json_u64(object, "rows_ended", plan->rows_expired);
    cli_json_u64(object, "bytes", plan->bytes);
    cli_json_bool(object, "in_place", report->in_place);
    backup_locks_json(&report->locks, object);
    if (report->in_place) {
        cli_json_u64(object, "rows_changed", report->rows_changed);
        cli_json_u64(object, "dead_letters", report->dead_letters);
        cli_json_u64(object, "requeued", report->requeued);
        cli_json_u64(object, "fenced_us", report->fenced_us);
        cli_json_timestamp(object, "previous", report->previous);
    }
    return object;
}

void backup_report_print(struct cli *cli, const struct backup_restore *order,
                         const struct backup_plan *plan, const struct backup_report *report) {
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, to_json(order, plan, report));
    } else if (report->aborted) {
        (void)fprintf(cli->out, "keyspace %s: restore aborted\n", order->into);
    } else {
        print_text(cli, order, plan, report);
    }
    if (report->in_place && !report->aborted && report->has_topics) {
        cli_warn(cli, "warning: messages delivered since the restored time are not delivered "
                      "again, even where their consumers' writes were undone");
    }
}
