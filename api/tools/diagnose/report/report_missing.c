// SPDX-License-Identifier: Apache-2.0
// Where the logs say nothing: gaps in a node's coverage that no outage explains, and dropped lines.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"

#include <inttypes.h>
#include <string.h>

// Returns whether the gap is time that the cluster skipped, because its clocks stepped together.
static bool is_skipped(const struct report *self, const struct report_fact *gap) {
    const struct report_facts steps = report__facts_of(self, REPORT_ADOPTED, gap->node);
    REPORT_EACH (step, steps) {
        if (llabs(step->at - gap->from) > REPORT_QUIET) { continue; }
        const int64_t size = report__number(step->line, "by_ms") * 1000;
        if (size > 0 && llabs(gap->to - gap->from - size) <= REPORT_QUIET) { return true; }
    }
    return false;
}

// Returns whether a running node would have logged something in the gap.
static bool is_conspicuous(const struct report *self, const struct report_fact *gap) {
    if (gap->to - gap->from > REPORT_QUIET) { return !is_skipped(self, gap); }
    REPORT_EACH (fault, self->faults) {
        const bool noticed = fault->kind == REPORT_PARTITION
                                 ? report__involves(fault, gap->node)
                                 : fault->kind < REPORT_PARTITION &&
                                       !report__is_outage(fault, gap->node) &&
                                       fault->to - fault->from > REPORT_REACTION;
        if (noticed && fault->from > gap->from && fault->from + REPORT_REACTION < gap->to) {
            return true;
        }
    }
    return false;
}

static void add_gap(const struct report *self, json_t *list, const struct report_node *node,
                    struct report_fact gap) {
    const int64_t margin = self->from < self->to;  // touching the period is not enough
    if (!report__in_window(self, gap.from + margin, gap.to - margin) || gap.to < gap.from) {
        return;
    }
    const struct report_facts runs = report__facts_of(self, REPORT_RUN, node->id);
    bool limited = false;
    bool upgraded = false;
    REPORT_EACH (run, runs) {
        // A very short run may lack detailed events in any release.
        limited |= !run->detailed && run->from < gap.to && run->to >= gap.from &&
                   (runs.count == 1 || run->to - run->from > REPORT_SECOND ||
                    (run->line != NULL && !upgraded));
        upgraded |= run->detailed;
    }
    if (runs.count > 0 && !limited && !is_conspicuous(self, &gap)) { return; }
    gap.from = MAX(gap.from, self->from);
    gap.to = MIN(gap.to, self->to);
    json_t *entry = report__add_entry(list, 'M', "missing", &gap);
    const char *reason = "limited";
    json_t *text = NULL;
    if (limited) {
        text = report__sentence(
            "the log of node %u is from an older release, or lacks info lines. It may not show "
            "partitions, pauses or convergence, and its times are not corrected for skew.",
            node->id);
    } else {
        reason = runs.count > 0 ? "gap" : "absent";
        const char *when = runs.count > 0          ? " for this period"
                           : node->removed_at != 0 ? " from before it was decommissioned"
                                                   : "";
        text = report__sentence("there is no log of node %u%s%s%s.", node->id, when,
                                node->absent != NULL ? ": " : "",
                                node->absent != NULL ? node->absent : "");
    }
    cli_json_string(entry, "reason", reason);
    (void)json_object_set_new(entry, "text", text);
}

static void subtract_outages(const struct report *self, json_t *list,
                             const struct report_node *node, struct report_fact gap) {
    const int64_t end = gap.to;
    REPORT_EACH (fault, self->faults) {
        if (node->lines == 0 || fault->from >= end) { break; }
        if (fault->to <= gap.from || !report__is_outage(fault, node->id)) { continue; }
        gap.to = fault->from;
        add_gap(self, list, node, gap);
        gap.from = fault->to;
    }
    gap.to = end;
    add_gap(self, list, node, gap);
}

// Returns when the node belonged to the cluster, within the logs and the report's period together.
static struct report_fact membership(const struct report *self, const struct report_node *node) {
    struct report_fact period = {.node = node->id,
                                 .from = MIN(self->from, self->logs_start),
                                 .to = MIN(MAX(self->to, self->logs_end), self->known_until)};
    const int64_t removed_at = report__removed_at(self, node->id);
    period.to = MIN(period.to, removed_at);
    if (node->listed_from == 0) { return period; }
    REPORT_EACH (other, self->nodes) {
        if (other->listed_from == 0) { continue; }
        if (other->listed_from + REPORT_REACTION < node->listed_from) {
            period.from = MAX(period.from, node->listed_from);
        }
        if (removed_at == REPORT_NEVER && other->listed_to > node->listed_to + REPORT_QUIET) {
            period.to = MIN(period.to, node->listed_to);
        }
    }
    return period;
}

// Gaps are measured between runs, so a short period inside a long gap is reported too.
static void add_gaps(const struct report *self, json_t *list, const struct report_node *node) {
    const struct report_fact period = membership(self, node);
    const struct report_facts runs = report__facts_of(self, REPORT_RUN, node->id);
    struct report_fact gap = period;
    REPORT_EACH (run, runs) {
        if (report__number(run->line, "boot") == 1) { gap.from = MAX(gap.from, run->from); }
        if (!run->detailed) { continue; }
        gap.to = MIN(run->from, self->known_until);
        subtract_outages(self, list, node, gap);
        gap.from = MAX(gap.from, run->to);
    }
    gap.to = period.to;
    subtract_outages(self, list, node, gap);
}

static const char *drop_reason(const struct report_fact *drop) {
    if (drop->line == NULL) { return "filtered"; }
    return report__says(drop->line, "event", "log.lines_lost") ? "lost" : "suppressed";
}

static void add_drop(json_t *list, const struct report_fact *drop) {
    json_t *entry = report__add_entry(list, 'M', "missing", drop);
    const char *why = "the node wrote them, but they are not in the file";
    if (drop->line != NULL) {
        why = report__number(drop->line, "suppressed") > 0 ? "its rate limit suppressed them"
                                                           : "they could not be written in time";
    }
    cli_json_string(entry, "reason", drop_reason(drop));
    cli_json_u64(entry, "lines", (uint64_t)drop->count);
    (void)json_object_set_new(entry, "text",
                              report__sentence("the log of %s lacks %" PRId64 " of its lines: %s.",
                                               REPORT_NODE(drop->node), drop->count, why));
}

static void add_drops(struct report *self, json_t *list) {
    const struct report_facts *drops = &self->facts[REPORT_DROPPED];
    struct report_fact sum = {0};
    REPORT_EACH (drop, *drops) {
        if (!report__in_window(self, drop->from, drop->to)) { continue; }
        if (sum.count > 0 && drop->node == sum.node && drop->from <= sum.to + REPORT_REACTION &&
            strcmp(drop_reason(drop), drop_reason(&sum)) == 0) {
            sum.to = drop->to;
            sum.count += drop->count;
            continue;
        }
        if (sum.count > 0) { add_drop(list, &sum); }
        sum = *drop;
    }
    if (sum.count > 0) { add_drop(list, &sum); }
    if (drops->rank_limit <= self->to) {
        report__note(
            self, report__sentence("more lines were dropped from %s on. Use --from to see where.",
                                   REPORT_TIME(drops->rank_limit)));
    }
}

json_t *report__missing_logs(struct report *self) {
    json_t *list = json_array();
    REPORT_EACH (node, self->nodes) {
        if (node->id != 0) { add_gaps(self, list, node); }
    }
    add_drops(self, list);
    return list;
}
