// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/plural.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

static void add_shell_word(struct buf *line, const char *word) {
    text_add_string(line, word[0] != '\0' ? " " : " ''");
    for (const unsigned char *it = (const void *)word; *it != '\0'; it++) {
        const bool plain = isalnum(*it) || *it > SCHAR_MAX || strchr("+,-./:=@_", *it) != NULL;
        text_addf(line, "%s%c", plain ? "" : "\\", *it);
    }
}

static void add_option(struct buf *line, const struct args *args,
                       const struct args_option *option) {
    if (option->kind != ARGS_LIST) {
        text_addf(line, " --%s", option->name);
        if (option->kind != ARGS_FLAG) { add_shell_word(line, args_text_of(args, option)); }
        return;
    }
    const char *value = NULL;
    for (size_t i = 0; (value = args_list(args, option->name, i)) != NULL; i++) {
        text_addf(line, " --%s", option->name);
        add_shell_word(line, value);
    }
}

// Repeats the command line with an absolute time, so that it chooses the same source.
enum cli_exit backup_report_failure(struct cli *cli, const struct backup_restore *spec,
                                    const struct err *err) {
    const struct args *args = &cli->args;
    const bool is_undo = args->operand_count == 0;
    // Each keyspace's log ends at another time.
    const bool stays = spec->latest && spec->all;
    char text[TEXT_SIZE];
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    text_add_string(&hint, "lightcone backup restore");
    if (!is_undo) {
        add_shell_word(&hint, args_operand(args, 0));
        text_addf(&hint, " --%s %s", spec->replays ? "until" : "at",
                  stays ? "latest" : text_format_timestamp(spec->of->timestamp, text));
    }
    for (uint32_t i = 0; i < cli->command->options.count; i++) {
        const struct args_option *option = &cli->command->options.options[i];
        const bool is_time = strcmp(option->name, "until") == 0 || strcmp(option->name, "at") == 0;
        if (!args_has(args, option->name) || is_time) { continue; }
        add_option(&hint, args, option);
    }
    if (err->status == STATUS_FAILED_PRECONDITION && !spec->lossy && spec->concurrent != NULL &&
        spec->concurrent->count > 0) {
        text_add_string(&hint, " --lossy");
    }
    if (cli->tuples) { text_add_string(&hint, " --tuples"); }
    text_addf(&hint, "%s; lightcone backup restore --into %s --abort",
              spec->resume ? "" : " --resume", spec->into);
    const enum cli_exit exit = cli_fail_err(cli, err, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

static void print_keys(FILE *out, const json_t *keys) {
    for (size_t i = 0; i < json_array_size(keys) && i < BACKUP_KEYS_PRINTED; i++) {
        (void)fprintf(out, " %s", json_string_value(json_array_get(keys, i)));
    }
    (void)fprintf(out, "%s\n", json_array_size(keys) > BACKUP_KEYS_PRINTED ? " ..." : "");
}

static void print_difference(FILE *out, const char *loaded, const json_t *item) {
    const char *home = backup_json_text(item, "home");
    const uint64_t rows = backup_json_number(item, "rows_differing");
    const uint64_t stocks = backup_json_number(item, "stocks_differing");
    const uint64_t counters = backup_json_number(item, "counters_unverified");
    if (rows > 0) {
        (void)fprintf(
            out, "lost: writes of %s that had not reached %s, in up to %" PRIu64 " row%s:", home,
            loaded, rows, plural(rows));
        print_keys(out, json_object_get(item, "keys"));
    }
    if (stocks > 0) {
        (void)fprintf(out,
                      "  stocks among them, whose sold units may be for sale again: %" PRIu64 "\n",
                      stocks);
    }
    if (counters > 0) {
        (void)fprintf(out,
                      "unverified: %" PRIu64
                      " counter%s that %s and %s may each have changed by the same amount:",
                      counters, plural(counters), home, loaded);
        print_keys(out, json_object_get(item, "counters"));
    }
    if (rows + counters > 0) {
        (void)fprintf(out, "  to see its rows: %s\n", backup_json_text(item, "command"));
    }
    if (json_is_true(json_object_get(item, "retries_refused"))) {
        (void)fprintf(out,
                      "commits of %s that may be missing: their retries and `txn status` fail, "
                      "and their messages are delivered\n",
                      home);
    }
}

// Prints the losses that backup_home_peers_finish has reported.
static void print_losses(FILE *out, const char *loaded, const json_t *report) {
    for (size_t i = 0; i < json_array_size(report); i++) {
        const json_t *item = json_array_get(report, i);
        const char *home = backup_json_text(item, "home");
        const char *error = backup_json_text(item, "error");
        const uint64_t position = backup_json_number(item, "replicated_until");
        const bool kept = json_is_true(json_object_get(item, "outbox_kept"));
        const bool current = json_is_true(json_object_get(item, "current"));
        const bool loses_all = json_is_true(json_object_get(item, "records_lost"));
        char time[TEXT_SIZE];
        if (json_is_true(json_object_get(item, "merged"))) {
            (void)fprintf(out, "merged with %s\n", home);
        }
        print_difference(out, loaded, item);
        if (error[0] == '\0' && current) { continue; }
        if (error[0] != '\0') {
            (void)fprintf(out, "home %s could not be read: %s\n", home, error);
        } else {
            (void)fprintf(out, "home %s was last saved at %s\n", home,
                          text_format_timestamp(backup_json_number(item, "timestamp"), time));
        }
        (void)fprintf(out, "lost: any %swrites of %s that had not reached %s",
                      error[0] == '\0' ? "later " : "", home, loaded);
        if (position != 0) {
            (void)fprintf(out, "; all up to %s are restored",
                          text_format_timestamp(position, time));
        }
        (void)fprintf(out, "\n");
        if (kept || (current && !loses_all)) { continue; }
        (void)fprintf(out, "lost: its %soutbox messages and transaction outcomes\n",
                      loses_all ? "" : "later ");
    }
}

static void print_dead_letters(struct cli *cli, const struct backup_report *report) {
    if (report->dead_letters > 0) {
        (void)fprintf(cli->out,
                      "outbox messages of undone commits, now dead letters: %" PRIu64 "\n",
                      report->dead_letters);
    }
    if (report->requeued > 0) {
        (void)fprintf(cli->out,
                      "outbox messages of the restored time, now pending again: %" PRIu64 "\n",
                      report->requeued);
    }
}

static void print_homes(struct cli *cli, const char *name, const struct backup_report *report) {
    (void)fprintf(cli->out, "active-active, with homes in ");
    for (size_t i = 0; i < report->homes->count; i++) {
        (void)fprintf(cli->out, "%s%s", i > 0 ? ", " : "", report->homes->items[i].region);
    }
    (void)fprintf(cli->out, "; stocks: %" PRIu64 "\n", report->stocks);
    print_dead_letters(cli, report);
    if (!report->swapped) { return; }
    (void)fprintf(cli->out,
                  "reconnect its clients: those that stay with an old home get NOT_FOUND\n");
    (void)fprintf(
        cli->out,
        "the replaced keyspace is kept for a day: lightcone keyspace restore %s --name NAME\n",
        name);
    if (report->previous == 0) { return; }
    (void)fprintf(cli->out, "to undo this restore, use that NAME with --from live --at %s\n",
                  text_format_timestamp(report->previous, (char[TEXT_SIZE]){0}));
}

static bool has_prefix(const struct backup_report *report) {
    return report->range != NULL && !backup_scope_is_all(report->range);
}

static void print_in_place(struct cli *cli, const struct backup_report *report) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "rows changed: %" PRIu64 "; unavailable for %s\n", report->rows_changed,
                  units_format_duration(report->fenced_us * 1000, text));
    (void)fprintf(cli->out, "to undo this restore, use %s--from live --at %s\n",
                  has_prefix(report) ? "the same --prefix and " : "",
                  text_format_timestamp(report->previous, text));
    print_dead_letters(cli, report);
}

static void print_text(struct cli *cli, const struct backup_restore *spec,
                       const struct backup_plan *plan, const struct backup_report *report) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace %s: %" PRIu64 " row%s%s%s, restored from %s as of %s\n",
                  spec->into, plan->rows, plural(plan->rows),
                  has_prefix(report) ? " with prefix " : "",
                  has_prefix(report) ? key_quote(backup_scope_start(report->range)) : "",
                  spec->of != NULL ? spec->of->keyspace : "the source",
                  text_format_timestamp(plan->timestamp, text));
    if (plan->rows_expired > 0) {
        (void)fprintf(cli->out, "rows that have since expired: %" PRIu64 "\n", plan->rows_expired);
    }
    if (report->in_place) { print_in_place(cli, report); }
    if (report->homes != NULL) { print_homes(cli, spec->into, report); }
    if (spec->of != NULL) { print_losses(cli->out, spec->of->keyspace, report->other_homes); }
    backup_locks_print(&report->locks, cli->out);
}

static json_t *to_json(const struct cli *cli, const struct backup_restore *spec,
                       const struct backup_plan *plan, const struct backup_report *report) {
    json_t *object = json_object();
    cli_json_string(object, "keyspace", spec->into);
    if (report->aborted) {
        cli_json_bool(object, "aborted", true);
        return object;
    }
    if (has_prefix(report)) {
        key_add_json(cli, object, "prefix", backup_scope_start(report->range));
    }
    cli_json_string(object, "backup",
                    spec->of != NULL && spec->of->id[0] != '\0' ? spec->of->id : NULL);
    cli_json_timestamp(object, "timestamp", plan->timestamp);
    cli_json_u64(object, "rows", plan->rows);
    cli_json_u64(object, "rows_ended", plan->rows_expired);
    cli_json_u64(object, "bytes", plan->bytes);
    cli_json_bool(object, "in_place", report->in_place);
    backup_locks_json(&report->locks, object);
    if (report->other_homes != NULL) {
        (void)json_object_set(object, "other_homes", report->other_homes);
        cli_json_u64(object, "concurrent_value_count", spec->concurrent->count);
        (void)json_array_extend(cli_json_array(object, "concurrent_values"),
                                spec->concurrent->items);
    }
    if (report->homes != NULL) {
        json_t *regions = cli_json_array(object, "homes");
        for (size_t i = 0; i < report->homes->count; i++) {
            (void)json_array_append_new(regions, json_string(report->homes->items[i].region));
        }
        cli_json_u64(object, "stocks", report->stocks);
        cli_json_u64(object, "dead_letters", report->dead_letters);
        cli_json_u64(object, "requeued", report->requeued);
        cli_json_timestamp(object, "previous", report->previous);
    }
    if (report->in_place) {
        cli_json_u64(object, "rows_changed", report->rows_changed);
        cli_json_u64(object, "dead_letters", report->dead_letters);
        cli_json_u64(object, "requeued", report->requeued);
        cli_json_u64(object, "fenced_us", report->fenced_us);
        cli_json_timestamp(object, "previous", report->previous);
    }
    return object;
}

void backup_report_print(struct cli *cli, const struct backup_restore *spec,
                         const struct backup_plan *plan, const struct backup_report *report) {
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, to_json(cli, spec, plan, report));
    } else if (report->aborted) {
        (void)fprintf(cli->out, "keyspace %s: restore aborted\n", spec->into);
    } else {
        print_text(cli, spec, plan, report);
    }
    if (report->in_place && !report->aborted && report->lacks_messages) {
        cli_warn(cli, "warning: messages delivered since the restored time are not delivered "
                      "again, even where their consumers' writes were undone");
    }
}

enum { KEYS_LISTED = 100 };

void backup_key_list_add(struct backup_key_list *self, struct slice key,
                         const struct slice *value) {
    if (self->count++ >= KEYS_LISTED) { return; }
    if (self->items == NULL) { self->items = json_array(); }
    json_t *item = json_text_escaped(key);
    if (value != NULL) {
        item = json_pack("{s:o,s:o}", "key", item, "value", json_text_escaped(*value));
    }
    (void)json_array_append_new(self->items, item);
}

void backup_key_list_reset(struct backup_key_list *self) {
    json_decref(self->items);
    *self = (struct backup_key_list){0};
}
