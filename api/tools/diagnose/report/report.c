// SPDX-License-Identifier: Apache-2.0
#include "api/tools/diagnose/report/report.h"

#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

struct report *report_create(uint64_t from_us, uint64_t to_us) {
    struct report *self = mem_alloc(sizeof(*self));
    self->from = (int64_t)from_us;
    self->to = to_us != 0 ? (int64_t)to_us : REPORT_NEVER;
    self->logs_start = self->known_until = REPORT_NEVER;
    self->nodes.count = 1;  // the unidentified node
    self->notes = json_array();
    self->keyspaces = json_object();
    for (enum report_fact_kind kind = 0; kind < REPORT_FACT_KIND_COUNT; kind++) {
        self->facts[kind].rank_limit = INT64_MAX;
    }
    return self;
}

void report_destroy(struct report *self) {
    for (enum report_fact_kind kind = 0; kind < REPORT_FACT_KIND_COUNT; kind++) {
        REPORT_EACH (fact, self->facts[kind]) {
            mem_free(fact->line);
            mem_free(fact->end_line);
        }
        mem_free(self->facts[kind].items);
    }
    REPORT_EACH (node, self->nodes) {
        mem_free(node->absent);
        json_decref(node->region);
    }
    REPORT_EACH (fault, self->faults) {
        json_decref(fault->text);
    }
    mem_free(self->faults.items);
    mem_free(self->seen);
    json_decref(self->notes);
    json_decref(self->keyspaces);
    mem_free(self);
}

void report_add_absent(struct report *self, uint32_t node, const char *why) {
    struct report_node *found = report__node(self, node);
    mem_free(found->absent);
    found->absent = mem_strdup(why);
}

void report_add_member(struct report *self, uint32_t node) {
    report__set_add(&self->members, node);
}

// Bounds that were not given are those of the logs.
static void settle_period(struct report *self) {
    const int64_t start = self->logs_end != 0 ? self->logs_start : (int64_t)report_window_now_us();
    if (self->logs_end != 0 && !report__in_window(self, start, self->logs_end)) {
        report__note(
            self, report__sentence("the logs run from %s to %s UTC, outside the requested period.",
                                   REPORT_TIME(start), REPORT_TIME(self->logs_end)));
    }
    if (self->from == 0) { self->from = MIN(start, self->to); }
    if (self->to == REPORT_NEVER) { self->to = MAX(self->logs_end, self->from); }
}

static json_t *list_logs(const struct report *self) {
    json_t *list = json_array();
    REPORT_EACH (node, self->nodes) {
        if (node->id == 0) { continue; }
        json_t *log =
            json_pack("{s:I, s:I}", "node", (json_int_t)node->id, "lines", (json_int_t)node->lines);
        if (node->region != NULL) { (void)json_object_set(log, "region", node->region); }
        if (node->log_to != 0) {
            report__set_time(log, "from", node->log_from);
            report__set_time(log, "to", node->log_to);
        }
        (void)json_array_append_new(list, log);
    }
    return list;
}

static json_t *list_errors(struct report *self) {
    struct report_facts *errors = &self->facts[REPORT_ERROR];
    json_t *list = json_array();
    REPORT_SORT(*errors, report__by_start);
    REPORT_EACH (error, *errors) {
        struct report_line line;
        if (!report__in_window(self, error->at, error->at) ||
            !report_line_parse(slice_from_string(error->line), &line)) {
            continue;
        }
        json_t *entry = report__add_entry(list, 'E', "error", error);
        const char *event = report__copy_field(entry, "event", error->line, "event");
        (void)json_object_set_new(entry, "text",
                                  report__sentence("%s logged %s%s", REPORT_NODE(error->node),
                                                   event, (const char *)line.fields.data));
    }
    if (errors->rank_limit <= self->to) {
        report__note(self,
                     report__sentence("errors from %s on are not listed. Use --from to see them.",
                                      REPORT_TIME(errors->rank_limit)));
    }
    return list;
}

static int most_first(const void *left, const void *right) {
    const struct report_total *a = left;
    const struct report_total *b = right;
    return a->count != b->count ? report__compare(b->count, a->count) : strcmp(a->name, b->name);
}

static json_t *list_totals(struct report *self) {
    json_t *waits = json_array();
    REPORT_SORT(self->calls, most_first);
    REPORT_EACH (total, self->calls) {
        (void)json_array_append_new(waits, json_pack("{s:s, s:I, s:I, s:I}", "waited", total->name,
                                                     "calls", (json_int_t)total->count, "mean_ms",
                                                     (json_int_t)(total->sum_ms / total->count),
                                                     "max_ms", (json_int_t)total->max_ms));
    }
    json_t *totals = json_object();
    cli_json_u64(totals, "lines", self->line_count);
    cli_json_u64(totals, "leader_changes", (uint64_t)self->leader_changes);
    cli_json_u64(totals, "elections_suppressed", (uint64_t)self->elections_suppressed);
    cli_json_u64(totals, "slow_calls", (uint64_t)(self->calls.logged + self->calls.suppressed));
    cli_json_u64(totals, "slow_calls_suppressed", (uint64_t)self->calls.suppressed);
    (void)json_object_set_new(totals, "waits", waits);
    return totals;
}

static void add_count(struct buf *text, int64_t count, bool exact, const char *noun) {
    text_addf(text, "%s%s%" PRId64 " %s%s", text->size > 0 ? ", " : "", exact ? "" : "at least ",
              count, noun, count == 1 ? "" : "s");
}

static json_t *summarize(const struct report *self, const json_t *result) {
    const size_t errors = json_array_size(json_object_get(result, "errors"));
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    add_count(&text, (int64_t)json_array_size(json_object_get(result, "faults")),
              self->known_until > self->to, "fault");
    add_count(&text, self->leader_changes, self->elections_suppressed == 0, "leader change");
    add_count(&text, self->calls.logged + self->calls.suppressed, true, "slow call");
    const size_t actions = json_array_size(json_object_get(result, "actions"));
    if (actions > 0) {
        add_count(&text, (int64_t)actions, self->facts[REPORT_ACTION].rank_limit > self->to,
                  "operator action");
    }
    if (errors > 0) {
        add_count(&text, (int64_t)errors, self->facts[REPORT_ERROR].rank_limit > self->to, "error");
    }
    const bool incomplete = json_array_size(json_object_get(result, "missing_logs")) > 0;
    json_t *summary = report__sentence("%s.%s", text_string(&text),
                                       incomplete ? " The logs are incomplete." : "");
    buf_deinit(&text);
    return summary;
}

json_t *report_finish(struct report *self) {
    mem_free(self->seen);
    self->seen = NULL;
    report__pair_facts(self);
    report__infer_removals(self);
    settle_period(self);
    json_t *result = json_pack("{s:n}", "summary");
    report__set_time(result, "from", self->from);
    report__set_time(result, "to", self->to);
    json_t *faults = report__faults(self);
    (void)json_object_set_new(result, "faults", faults);
    (void)json_object_set_new(result, "region_outages", report__region_outages(self, faults));
    if (self->known_until <= self->to) {
        report__note(
            self,
            report__sentence(
                "there are too many faults for one report. Faults, convergence and gaps in the "
                "logs are listed only until %s. Use --from to see the rest.",
                REPORT_TIME(self->known_until)));
    }
    (void)json_object_set_new(result, "actions", report__actions(self));
    (void)json_object_set_new(result, "leader_changes", report__leader_changes(self));
    (void)json_object_set_new(result, "slow_calls", report__slow_calls(self));
    json_t *missing_logs = report__missing_logs(self);
    (void)json_object_set_new(result, "recoveries", report__recoveries(self, missing_logs));
    (void)json_object_set_new(result, "errors", list_errors(self));
    (void)json_object_set_new(result, "missing_logs", missing_logs);
    (void)json_object_set_new(result, "logs", list_logs(self));
    (void)json_object_set_new(result, "totals", list_totals(self));
    (void)json_object_set(result, "notes", self->notes);
    (void)json_object_set_new(result, "summary", summarize(self, result));
    return result;
}
