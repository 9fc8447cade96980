// SPDX-License-Identifier: Apache-2.0
// The report as text. Repetitive entries are grouped, and long lists are cut short.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

enum { ROWS_MAX = 200, CALL_ROWS_MAX = 10, SHARDS_MAX = 6 };

struct printer {
    FILE *out;
    char date[TEXT_SIZE];  // omitted from times
    bool has_causes;
};

static void print_start(const struct printer *self, const json_t *entry) {
    const int64_t from = report__integer(entry, "from_us");
    const int64_t length = report__integer(entry, "to_us") - from;
    const bool open = json_is_true(json_object_get(entry, "open"));
    const char *time = REPORT_TIME(from);
    if (strncmp(time, self->date, strlen(self->date)) == 0) { time += strlen(self->date); }
    (void)fprintf(self->out, "  %-4s %s %11s%c ", report__string(entry, "id"), time,
                  length > 0 || open ? REPORT_DURATION(length) : "", open ? '+' : ' ');
}

static void print_end(struct printer *self, const json_t *entry) {
    const json_t *cause = json_object_get(entry, "cause");
    if (cause != NULL) {
        const bool logged = strcmp(report__string(cause, "basis"), "logged") == 0;
        (void)fprintf(self->out, " [%s %s]", logged ? "cause:" : "during",
                      report__string(cause, "id"));
        self->has_causes = true;
    }
    if (json_is_true(json_object_get(entry, "open")) && json_object_get(entry, "faults") == NULL) {
        (void)fputs(" No end was logged.", self->out);
    }
    (void)fputc('\n', self->out);
}

// Whether the entries say the same about different shards, or repeat an error.
static bool is_alike(const json_t *first, const json_t *other) {
    if (!json_equal(json_object_get(first, "text"), json_object_get(other, "text"))) {
        return false;
    }
    if (strcmp(report__string(first, "kind"), "action") == 0) {
        return report__integer(other, "from_us") <=
               report__integer(first, "from_us") + REPORT_JITTER;
    }
    if (json_object_get(first, "event") != NULL) { return true; }
    return json_object_get(first, "term") != NULL &&
           report__integer(other, "from_us") <=
               report__integer(first, "from_us") + REPORT_REACTION &&
           strcmp(report__string(json_object_get(first, "cause"), "id"),
                  report__string(json_object_get(other, "cause"), "id")) == 0;
}

// Prints " Noun a." or " Nouns a, b." for an array of strings.
static void print_names(FILE *out, const char *noun, const json_t *names) {
    const size_t count = json_array_size(names);
    if (count == 0) { return; }
    (void)fprintf(out, " %s%s", noun, count > 1 ? "s" : "");
    for (size_t i = 0; i < MIN(count, (size_t)SHARDS_MAX); i++) {
        (void)fprintf(out, "%s %s", i > 0 ? "," : "", json_string_value(json_array_get(names, i)));
    }
    (void)fputs(count > SHARDS_MAX ? " and more." : ".", out);
}

static void add_name(json_t *names, json_t *name) {
    for (size_t i = 0; i < json_array_size(names); i++) {
        if (json_equal(json_array_get(names, i), name)) { return; }
    }
    if (name != NULL && json_array_size(names) <= SHARDS_MAX) {
        (void)json_array_append(names, name);
    }
}

// Prints an entry together with the later ones like it, and returns their number.
static size_t print_group(struct printer *self, const json_t *list, size_t start, bool *printed) {
    const json_t *first = json_array_get(list, start);
    struct buf shards;
    buf_init(&shards, TEXT_BUF_MAX);
    json_t *keyspaces = json_array();
    size_t count = 0;
    for (size_t i = start; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        if (i > start && (printed[i] || !is_alike(first, entry))) { continue; }
        printed[i] = true;
        add_name(keyspaces, json_object_get(entry, "keyspace"));
        if (count++ < SHARDS_MAX) {
            text_addf(&shards, "%s%" PRId64, i > start ? ", " : "",
                      report__integer(entry, "shard"));
        }
    }
    if (count > SHARDS_MAX) { text_addf(&shards, " and %zu more", count - SHARDS_MAX); }
    print_start(self, first);
    (void)fputs(report__string(first, "text"), self->out);
    if (json_object_get(first, "shard") != NULL) {
        (void)fprintf(self->out, " %s %s.", count > 1 ? "Shards" : "Shard", text_string(&shards));
    } else if (count > 1) {
        (void)fprintf(self->out, " (%zu times)", count);
    }
    if (json_object_get(first, "event") == NULL) { print_names(self->out, "Keyspace", keyspaces); }
    if (json_object_get(first, "parts") == NULL) {
        print_names(self->out, "Region", json_object_get(first, "regions"));
    }
    print_names(self->out, "Fault", json_object_get(first, "parts"));
    print_end(self, first);
    json_decref(keyspaces);
    buf_deinit(&shards);
    return count;
}

static void print_section(struct printer *self, const char *title, const json_t *list,
                          size_t rows) {
    size_t left = json_array_size(list);
    if (left == 0) { return; }
    (void)fprintf(self->out, "\n%s\n", title);
    bool *printed = mem_alloc_array(left, sizeof(*printed));
    for (size_t i = 0; left > 0 && rows > 0; i++) {
        if (printed[i]) { continue; }
        left -= print_group(self, list, i, printed);
        rows--;
    }
    if (left > 0) {
        (void)fprintf(self->out, "  ... and %zu more; see --format json or --html\n", left);
    }
    mem_free(printed);
}

// A region's outage takes the row of its first part, and stands for the others.
static void print_faults(struct printer *self, const json_t *report) {
    const json_t *faults = json_object_get(report, "faults");
    const json_t *outages = json_object_get(report, "region_outages");
    json_t *rows = json_array();
    size_t next = 0;
    for (size_t i = 0; i < json_array_size(faults); i++) {
        json_t *fault = json_array_get(faults, i);
        const json_t *id = json_object_get(fault, "region_outage");
        if (id == NULL) {
            (void)json_array_append(rows, fault);
        } else if (json_equal(id, json_object_get(json_array_get(outages, next), "id"))) {
            (void)json_array_append(rows, json_array_get(outages, next++));
        }
    }
    print_section(self, "Faults", rows, ROWS_MAX);
    json_decref(rows);
}

static void print_waits(FILE *out, const json_t *totals) {
    const json_t *waits = json_object_get(totals, "waits");
    if (json_array_size(waits) == 0) { return; }
    (void)fprintf(out, "\nSlow calls\n  %-12s %9s %12s %12s\n", "WAITED FOR", "CALLS", "MEAN",
                  "MAX");
    for (size_t i = 0; i < json_array_size(waits); i++) {
        const json_t *wait = json_array_get(waits, i);
        (void)fprintf(out, "  %-12s %9" PRId64 " %12s %12s\n", report__string(wait, "waited"),
                      report__integer(wait, "calls"),
                      REPORT_DURATION(report__integer(wait, "mean_ms") * 1000),
                      REPORT_DURATION(report__integer(wait, "max_ms") * 1000));
    }
    const int64_t suppressed = report__integer(totals, "slow_calls_suppressed");
    if (suppressed > 0) {
        (void)fprintf(out, "  %-12s %9" PRId64 "\n", "(not logged)", suppressed);
    }
}

static void print_logs(FILE *out, const json_t *logs) {
    const char *title = "\nLogs read\n";
    for (size_t i = 0; i < json_array_size(logs); i++) {
        const json_t *log = json_array_get(logs, i);
        if (json_object_get(log, "from") == NULL) { continue; }
        (void)fprintf(out, "%s  node %-3" PRId64 " %s to %s\n", title, report__integer(log, "node"),
                      REPORT_TIME(report__integer(log, "from_us")),
                      REPORT_TIME(report__integer(log, "to_us")));
        title = "";
    }
}

void report_write_text(const json_t *report, FILE *out) {
    struct printer self = {.out = out};
    const char *from = REPORT_TIME(report__integer(report, "from_us"));
    const char *to = REPORT_TIME(report__integer(report, "to_us"));
    const size_t date_size = strlen("2026-11-20 ");
    if (strncmp(from, to, date_size) == 0) { memcpy(self.date, from, date_size); }
    (void)fprintf(out, "Incident report for %s to %s UTC\n%s\n", from, to + strlen(self.date),
                  report__string(report, "summary"));
    const json_t *notes = json_object_get(report, "notes");
    for (size_t i = 0; i < json_array_size(notes); i++) {
        (void)fprintf(out, "Note: %s\n", json_string_value(json_array_get(notes, i)));
    }
    print_faults(&self, report);
    print_section(&self, "Operator actions", json_object_get(report, "actions"), SIZE_MAX);
    print_section(&self, "Errors", json_object_get(report, "errors"), ROWS_MAX);
    print_section(&self, "Leader changes", json_object_get(report, "leader_changes"), ROWS_MAX);
    print_waits(out, json_object_get(report, "totals"));
    print_section(&self, "Slowest calls", json_object_get(report, "slow_calls"), CALL_ROWS_MAX);
    print_section(&self, "Recovery", json_object_get(report, "recoveries"), ROWS_MAX);
    print_section(&self, "Missing logs", json_object_get(report, "missing_logs"), ROWS_MAX);
    print_logs(out, json_object_get(report, "logs"));
    if (self.has_causes) {
        (void)fputs("\n[cause: F1] rests on a reason that a node logged. [during F1] is only a "
                    "plausible coincidence.\n"
                    "The order of entries does not prove that one caused another.\n",
                    out);
    }
}
