// SPDX-License-Identifier: Apache-2.0
// Assembles the timeline of a run: lanes, roles, the verdict and notes.
#include "tests/sim/html.h"

#include <ctype.h>
#include <inttypes.h>

// Lists every ID that the node has had, as in "node 3/6".
static json_t *lane_label(const struct sim_recording *recording, uint32_t position, json_t *notes) {
    json_t *label = json_string("node");
    uint32_t last = 0;
    for (uint32_t i = 0; i < recording->span_count; i++) {
        const struct sim_span *span = &recording->spans[i];
        const uint32_t id = span->ids[position].v;
        if (id == 0 || id == last) { continue; }
        json_t *longer = json_sprintf("%s%c%u", json_string_value(label), last ? '/' : ' ', id);
        json_decref(label);
        label = longer;
        if (last != 0) {
            json_array_append_new(notes,
                                  json_sprintf("Node %u replaces node %u in its lane at %.3f s.",
                                               id, last, (double)span->from_ns / 1e9));
        }
        last = id;
    }
    return label;
}

static json_t *lanes(const struct sim_recording *recording, uint32_t node_count, json_t *notes) {
    json_t *all = json_pack("[{si ss}]", "id", 0, "label", "cluster");
    for (uint32_t i = 0; i < node_count; i++) {
        json_array_append_new(all, json_pack("{si so}", "id", sim_html_lane(i), "label",
                                             lane_label(recording, i, notes)));
    }
    return all;
}

static json_t *roles(const struct sim_recording *recording) {
    static const char *const names[RAFT_ROLE_COUNT] = {"follower", "pre-candidate", "candidate",
                                                       "leader"};
    json_t *all = json_array();
    for (uint32_t i = 0; i < recording->span_count; i++) {
        const struct sim_span *span = &recording->spans[i];
        if (span->kind != SIM_SPAN_ROLE) { continue; }
        json_t *to = span->to_ns == UINT64_MAX ? NULL : json_integer(sim_html_time(span->to_ns));
        json_array_append_new(all,
                              json_pack("[I o? i I s I]", sim_html_time(span->from_ns), to,
                                        sim_html_lane(span->position), (json_int_t)span->shard.v,
                                        names[span->role], (json_int_t)span->value));
    }
    return all;
}

// A signal leaves no reason in the recording. Reasons can quote binary keys.
static json_t *failure(const struct sim_recording *recording, const struct sim_result *result) {
    char text[sizeof(recording->failure)];
    (void)snprintf(text, sizeof(text), "%s",
                   recording->failure[0] != '\0' ? recording->failure : result->failure);
    for (char *at = text; *at != '\0'; at++) {
        if (!isascii(*at)) { *at = '?'; }
    }
    return json_pack("{ss s[i] sI ss ss}", "kind", "failure", "lanes", 0, "from",
                     sim_html_time(recording->to_ns), "label", "run failed", "text", text);
}

static json_t *summary(const struct sim_plan *plan, const struct sim_run_report *report) {
    char hash[32] = "";
    if (!report->died) {
        (void)snprintf(hash, sizeof(hash), ", hash %016" PRIx64, report->result.hash);
    }
    return json_sprintf("%s: plan %s, %u nodes%s", report->passed ? "Passed" : "Failed",
                        sim_plan_name(plan->id), plan->node_count, hash);
}

enum status sim_html_write(const struct sim_recording *recording, const struct sim_plan *plan,
                           const struct sim_run_report *report, FILE *out) {
    json_t *notes = json_pack("[s]", "Shard 1 is the catalog. Client calls, timers and disk writes "
                                     "are omitted; --trace prints them.");
    json_t *items = sim_html_items(recording, plan->node_count);
    if (!report->passed) { json_array_append_new(items, failure(recording, &report->result)); }
    if (recording->full_ns != 0) {
        json_array_append_new(notes, json_sprintf("Roles and faults after %.3f s are omitted.",
                                                  (double)recording->full_ns / 1e9));
    }
    json_t *timeline = json_pack("{so so ss sI sI so so}", "title",
                                 json_sprintf("Simulation of seed %" PRIu64, plan->seed), "summary",
                                 summary(plan, report), "clock", "elapsed", "from",
                                 sim_html_time(recording->from_ns), "to",
                                 sim_html_time(recording->to_ns), "items", items, "notes", notes);
    json_object_set_new(timeline, "messages", sim_html_messages(recording, notes));
    json_object_set_new(timeline, "lanes", lanes(recording, plan->node_count, notes));
    json_object_set_new(timeline, "roles", roles(recording));
    const enum status st = timeline_write(timeline, out);
    json_decref(timeline);
    return st;
}
