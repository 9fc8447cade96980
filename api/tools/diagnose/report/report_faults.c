// SPDX-License-Identifier: Apache-2.0
// The list of faults. Outages are found first, because they explain most silence between nodes.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/array.h"

enum { LISTED_MAX = 3000 };

struct report_fault *report__add_fault(struct report *self, enum report_fault_kind kind,
                                       const struct report_fact *fact) {
    ARRAY_RESERVE(self->faults.items, self->faults.count, self->faults.capacity, 16);
    struct report_fault *fault = &self->faults.items[self->faults.count++];
    *fault = (struct report_fault){.kind = kind,
                                   .from = fact->from,
                                   .to = fact->to,
                                   .open = fact->open,
                                   .nodes = {1, {fact->node}}};
    report__add_evidence(fault, fact->line);
    report__add_evidence(fault, fact->end_line);
    return fault;
}

void report__add_evidence(struct report_fault *fault, const char *line) {
    for (size_t i = 0; i < REPORT_EVIDENCE_MAX; i++) {
        if (fault->evidence[i] == NULL) { fault->evidence[i] = line; }
        if (fault->evidence[i] == line) { return; }
    }
}

static int by_time(const void *left, const void *right) {
    const struct report_fault *a = left;
    const struct report_fault *b = right;
    return a->from != b->from ? report__compare(a->from, b->from)
                              : report__compare(a->nodes.nodes[0], b->nodes.nodes[0]);
}

void report__sort_faults(struct report *self) {
    REPORT_SORT(self->faults, by_time);
}

bool report__is_outage(const struct report_fault *fault, uint32_t node) {
    return fault->kind <= REPORT_FROZEN && fault->nodes.nodes[0] == node;
}

bool report__involves(const struct report_fault *fault, uint32_t node) {
    return node != 0 && (report__set_has(&fault->nodes, node) ||
                         (fault->kind == REPORT_PARTITION && report__set_has(&fault->peers, node)));
}

// A saved log may end up to a minute before it was copied.
bool report__may_overlap(const struct report *self, const struct report_fact *period,
                         const struct report_set *nodes) {
    bool ends_with_log = false;
    REPORT_EACH (node, self->nodes) {
        ends_with_log |=
            period->open && node->log_to <= period->to && report__set_has(nodes, node->id);
    }
    return report__in_window(self, period->from, period->to + (ends_with_log ? REPORT_QUIET : 0));
}

static json_t *add_entry(const struct report *self, json_t *list, char letter,
                         struct report_fault *fault) {
    static const char *const kinds[REPORT_FAULT_KIND_COUNT] = {
        [REPORT_DOWN] = "down",           [REPORT_STOPPED] = "stopped",
        [REPORT_FROZEN] = "frozen",       [REPORT_UNREACHABLE] = "unreachable",
        [REPORT_PARTITION] = "partition", [REPORT_CLOCK] = "clock",
        [REPORT_DISK] = "disk",
    };
    const struct report_fact period = {.from = fault->from, .to = fault->to, .open = fault->open};
    json_t *entry = report__add_entry(list, letter, kinds[fault->kind], &period);
    fault->number = (uint32_t)json_array_size(list);
    (void)json_object_set(entry, "text", fault->text);
    (void)json_object_set_new(entry, "nodes", report__set_json(&fault->nodes));
    (void)json_object_set_new(entry, "peers", report__set_json(&fault->peers));
    (void)json_object_set_new(entry, "regions", report__regions(self, &fault->nodes));
    cli_json_bool(entry, "uncertain", fault->uncertain);
    if (fault->offset_ms != 0) {
        (void)json_object_set_new(entry, "offset_ms", json_integer(fault->offset_ms));
    }
    for (size_t i = 0; i < REPORT_EVIDENCE_MAX && fault->evidence[i] != NULL; i++) {
        (void)json_array_append_new(json_object_get(entry, "evidence"),
                                    json_string(fault->evidence[i]));
    }
    return entry;
}

static void widen(struct report_fault *whole, const struct report_fault *part) {
    if (part->kind != whole->kind) { whole->kind = REPORT_UNREACHABLE; }
    whole->to = MAX(whole->to, part->to);
    whole->open |= part->open;
    whole->uncertain |= part->uncertain;
    report__set_add(&whole->nodes, part->nodes.nodes[0]);
    for (uint32_t i = 0; i < part->peers.count; i++) {
        report__set_add(&whole->peers, part->peers.nodes[i]);
    }
    report__add_evidence(whole, part->evidence[0]);
}

static void add_region_entry(const struct report *self, json_t *list, json_t *faults,
                             const struct report_region_outage *outage, int64_t from) {
    static const char *const verbs[] = {[REPORT_DOWN] = "down",
                                        [REPORT_STOPPED] = "shut down",
                                        [REPORT_FROZEN] = "frozen",
                                        [REPORT_UNREACHABLE] = "unreachable"};
    struct report_fault whole = {.kind = outage->parts[0]->kind, .from = from};
    json_t *parts = json_array();
    for (uint32_t i = 0; i < outage->count; i++) {
        struct report_fault *part = outage->parts[i];
        widen(&whole, part);
        part->in_region_outage = true;
        json_t *entry = json_array_get(faults, part->number - 1);
        (void)json_array_append(parts, json_object_get(entry, "id"));
        (void)json_object_set_new(entry, "region_outage",
                                  json_sprintf("G%zu", json_array_size(list) + 1));
    }
    whole.text = report__sentence("region %s was %s%s: %s.", outage->region,
                                  whole.uncertain && whole.kind == REPORT_DOWN ? "probably " : "",
                                  verbs[whole.kind], REPORT_NODES(&whole.nodes));
    (void)json_object_set_new(add_entry(self, list, 'G', &whole), "parts", parts);
    json_decref(whole.text);
}

// A node's faults end when it is decommissioned. Returns false if this one began later.
static bool limit_to_membership(const struct report *self, struct report_fault *fault) {
    if (fault->nodes.count != 1) { return true; }
    const int64_t removed_at = report__removed_at(self, fault->nodes.nodes[0]);
    if (fault->from >= removed_at) { return false; }
    if (fault->to >= removed_at) {
        json_t *text = fault->text;
        fault->text = json_sprintf("%s Node %u was then decommissioned.", json_string_value(text),
                                   fault->nodes.nodes[0]);
        json_decref(text);
        fault->to = removed_at;
        fault->open = false;
    }
    return true;
}

json_t *report__faults(struct report *self) {
    report__find_outages(self);
    report__sort_faults(self);
    report__explain_silences(self);
    report__find_clock_and_disk_faults(self);
    report__sort_faults(self);
    json_t *list = json_array();
    REPORT_EACH (fault, self->faults) {
        if (!limit_to_membership(self, fault)) { continue; }
        const struct report_fact period = {
            .from = fault->from, .to = fault->to, .open = fault->open};
        if (!report__may_overlap(self, &period, &fault->nodes)) { continue; }
        if (json_array_size(list) == LISTED_MAX) {
            self->known_until = MIN(self->known_until, fault->from);
        }
        if (fault->from < self->known_until) { (void)add_entry(self, list, 'F', fault); }
    }
    return list;
}

json_t *report__region_outages(struct report *self, json_t *faults) {
    json_t *list = json_array();
    REPORT_EACH (fault, self->faults) {
        struct report_region_outage outage;
        if (report__find_region_outage(self, fault, &outage)) {
            add_region_entry(self, list, faults, &outage, fault->from);
        }
    }
    return list;
}
