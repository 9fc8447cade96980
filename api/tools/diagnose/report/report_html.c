// SPDX-License-Identifier: Apache-2.0
// The report as input for the timeline viewer.
#include "api/tools/diagnose/report/report_internal.h"
#include "api/tools/diagnose/timeline/timeline.h"

#include <inttypes.h>
#include <string.h>

static json_t *label_of(const json_t *entry) {
    const char *kind = report__string(entry, "kind");
    const int64_t shard = report__integer(entry, "shard");
    const int64_t offset_ms = report__integer(entry, "offset_ms");
    if (strcmp(kind, "leader") == 0) { return json_sprintf("leads shard %" PRId64, shard); }
    if (strcmp(kind, "stepdown") == 0) {
        return json_sprintf("stops leading shard %" PRId64, shard);
    }
    if (strcmp(kind, "slow") == 0) {
        return json_sprintf("%s waited: %s", report__string(entry, "method"),
                            report__string(entry, "waited"));
    }
    if (json_object_get(entry, "event") != NULL) {
        return json_string(report__string(entry, "event"));
    }
    if (json_object_get(entry, "parts") != NULL) { return json_sprintf("region %s", kind); }
    if (strcmp(kind, "degraded") == 0) { return json_string("replicas lag"); }
    if (strcmp(kind, "missing") == 0) { return json_string("log incomplete"); }
    if (strcmp(kind, "disk") == 0) { return json_string("disk fault"); }
    if (offset_ms != 0) {
        return json_sprintf("clock %c%s", offset_ms > 0 ? '+' : '-',
                            REPORT_DURATION(llabs(offset_ms) * 1000));
    }
    return json_string(kind);
}

static void add_item(json_t *items, json_t *arrows, const json_t *entry) {
    const char *id = report__string(entry, "id");
    const bool recovery = json_object_get(entry, "faults") != NULL;
    const bool open = json_is_true(json_object_get(entry, "open"));
    json_t *nodes = json_object_get(entry, "nodes");
    json_t *text = json_object_get(entry, "text");
    json_t *from = json_object_get(entry, "from_us");
    json_t *to = json_object_get(entry, "to_us");
    const bool region = json_object_get(entry, "parts") != NULL;
    json_t *lanes = recovery || region || json_array_size(nodes) == 0 ? json_pack("[i]", 0)
                                                                      : json_incref(nodes);
    json_t *bar_text =
        recovery && !open
            ? json_string("Some replicas were behind or unreachable, or a shard had no leader.")
            : json_incref(text);
    (void)json_array_append_new(
        items,
        json_pack("{s:s, s:O, s:o, s:O, s:O*, s:b, s:o, s:o, s:O, s:O*}", "id", id, "kind",
                  json_object_get(entry, "kind"), "lanes", lanes, "from", from, "to",
                  json_equal(from, to) && !open ? NULL : to, "open", open, "label", label_of(entry),
                  "text", bar_text, "lines", json_object_get(entry, "evidence"), "shard",
                  json_object_get(entry, "shard")));
    if (recovery && !open) {
        (void)json_array_append_new(items,
                                    json_pack("{s:s+, s:s, s:[i], s:O, s:s, s:O}", "id", "C",
                                              id + 1, "kind", "converged", "lanes", 0, "from", to,
                                              "label", "converged", "text", text));
    }
    const json_t *cause = json_object_get(entry, "cause");
    if (cause != NULL) {
        (void)json_array_append_new(
            arrows, json_pack("{s:O, s:s, s:O, s:b}", "from", json_object_get(cause, "id"), "to",
                              id, "text", json_object_get(cause, "text"), "inferred",
                              strcmp(report__string(cause, "basis"), "logged") != 0));
    }
}

enum status report_write_html(const json_t *report, FILE *out) {
    static const char *const sections[] = {"faults",         "region_outages", "actions",
                                           "leader_changes", "slow_calls",     "recoveries",
                                           "errors",         "missing_logs"};
    json_t *lanes = json_pack("[{s:i, s:s}]", "id", 0, "label", "cluster");
    const json_t *logs = json_object_get(report, "logs");
    for (size_t i = 0; i < json_array_size(logs); i++) {
        const json_t *log = json_array_get(logs, i);
        const uint32_t node = (uint32_t)report__integer(log, "node");
        const char *region = report__string(log, "region");
        (void)json_array_append_new(lanes, json_pack("{s:I, s:s++}", "id", (json_int_t)node,
                                                     "label", REPORT_NODE(node),
                                                     region[0] != '\0' ? ", " : "", region));
    }
    json_t *items = json_array();
    json_t *arrows = json_array();
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++) {
        const json_t *list = json_object_get(report, sections[i]);
        for (size_t k = 0; k < json_array_size(list); k++) {
            add_item(items, arrows, json_array_get(list, k));
        }
    }
    json_t *timeline = json_pack("{s:s, s:O, s:s, s:O, s:O, s:o, s:o, s:o, s:O}", "title",
                                 "Incident report", "summary", json_object_get(report, "summary"),
                                 "clock", "utc", "from", json_object_get(report, "from_us"), "to",
                                 json_object_get(report, "to_us"), "lanes", lanes, "items", items,
                                 "arrows", arrows, "notes", json_object_get(report, "notes"));
    const enum status st = timeline_write(timeline, out);
    json_decref(timeline);
    return st;
}
