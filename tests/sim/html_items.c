// SPDX-License-Identifier: Apache-2.0
// Describes the recorded faults, leaderships and trace events as timeline items.
#include "dataplane/base/minmax.h"
#include "tests/sim/html.h"

#include <inttypes.h>
#include <string.h>

// Faults that have no parameters.
static const struct fault {
    const char *kind;
    const char *label;
    const char *predicate;
} faults[SIM_SPAN_FAULT_COUNT] = {
    [SIM_SPAN_DOWN] = {"down", "down", "has crashed, and may lose unsynced writes"},
    [SIM_SPAN_PAUSED] = {"frozen", "paused", "is paused while its clocks keep running"},
    [SIM_SPAN_SLOW_DISK] = {"disk", "slow disk", "has slow disk syncs"},
    [SIM_SPAN_HUNG_SYNC] = {"disk", "sync hangs", "waits for a stalled disk sync"},
    [SIM_SPAN_BACKLOG] = {"disk", "compaction backlog", "has a compaction backlog"},
    [SIM_SPAN_DAMAGED] = {"disk", "data lost", "has lost data that its peers must restore"},
    [SIM_SPAN_STROBE] = {"clock", "clock strobes", "has a wall clock that jumps back and forth"},
};

// Trace events by name. Those without a kind only repeat a bar. Unlisted ones keep their name.
static const struct event {
    const char *what;
    const char *kind;
    const char *label;
    bool has_shard;  // as its first argument
} events[] = {
    {.what = "clock_jump"},
    {.what = "clock_large"},
    {.what = "debt"},
    {.what = "links open"},
    {.what = "pause"},
    {.what = "slow_disk"},
    {.what = "slow_link"},
    {.what = "storm cuts"},
    {.what = "storm delays"},
    {.what = "storm heals"},
    {.what = "strobe"},
    {.what = "whole again"},
    {"disk", "disk", "next write fails", false},
    {"disk_stall", "disk", "next sync hangs", false},
    {"log_rot", "disk", "log corrupted", false},
    {"wipe", "disk", "disk wiped", false},
    {"broken for good", "nemesis", "lasting node failure", false},
    {"link broken", "nemesis", "lasting link failure", false},
    {"old format", "nemesis", "Raft state rewritten in an older format", false},
    {"orphan", "nemesis", "partition with a quick restart", false},
    {"outage", "nemesis", "long cluster outage", false},
    {"rolling", "nemesis", "rolling restart", false},
    {"storm curses", "nemesis", "transaction outcome withheld", false},
    {"storm holds", "nemesis", "message delayed", false},
    {"storm wakes", "nemesis", "paused leader resumed", false},
    {"storm transfers", "operation", "transfer leadership", false},
    {"cancel", "operation", "cancel move", true},
    {"gets the new program", "operation", "install new release", false},
    {"joined", "operation", "rejoin", false},
    {"merge", "operation", "merge", true},
    {"order", "operation", "set node state", false},
    {"place", "operation", "move replicas", true},
    {"recover", "operation", "recover", true},
    {"resign", "operation", "resign", false},
    {"set homes", "operation", "set homes", false},
    {"restore home", "operation", "restore home", false},
    {"split", "operation", "split", true},
    {"transfer", "operation", "transfer leadership", true},
    {"upgrade", "operation", "finalize upgrade", false},
};

// Takes ownership of `label` and `text`.
static json_t *item(const char *kind, json_t *label, json_t *text) {
    return json_pack("{ss so so}", "kind", kind, "label", label, "text", text);
}

static uint32_t node_of(const struct sim_span *span) {
    return span->ids[span->position].v;
}

struct node_list {
    char text[16 * SIM_NODES_MAX];
};

static struct node_list list_nodes(const struct sim_span *span, uint64_t positions) {
    struct node_list list = {""};
    const char *separator = __builtin_popcountll(positions) == 1 ? "node " : "nodes ";
    size_t size = 0;
    for (uint32_t i = 0; i < SIM_NODES_MAX; i++) {
        if ((positions >> i & 1) == 0) { continue; }
        size += (size_t)snprintf(list.text + size, sizeof(list.text) - size, "%s%u", separator,
                                 span->ids[i].v);
        separator = ", ";
    }
    return list;
}

static json_t *partition_item(const struct sim_span *span, uint32_t node_count) {
    const uint64_t outbound = span->value & ((1U << SIM_NODES_MAX) - 1);
    const uint64_t inbound = span->value >> SIM_NODES_MAX;
    const struct node_list to = list_nodes(span, outbound);
    const struct node_list from = list_nodes(span, inbound);
    const uint32_t node = node_of(span);
    if (outbound == inbound) {
        const bool isolated = (uint32_t)__builtin_popcountll(outbound) == node_count - 1;
        return item("partition",
                    isolated ? json_string("isolated") : json_sprintf("no link to %s", to.text),
                    json_sprintf("Node %u is partitioned from %s.", node, to.text));
    }
    json_t *label = NULL;
    if (inbound == 0) {
        label = json_sprintf("cannot send to %s", to.text);
    } else if (outbound == 0) {
        label = json_sprintf("cannot receive from %s", from.text);
    } else {
        label = json_sprintf("cannot send to %s or receive from %s", to.text, from.text);
    }
    return item("partition", label, json_sprintf("Node %u %s.", node, json_string_value(label)));
}

static json_t *fault_item(const struct sim_span *span, uint32_t node_count) {
    const uint32_t node = node_of(span);
    if (span->kind == SIM_SPAN_PARTITION) { return partition_item(span, node_count); }
    if (span->kind == SIM_SPAN_SLOW_LINK) {
        const struct node_list to = list_nodes(span, span->value);
        return item("delay", json_sprintf("slow link to %s", to.text),
                    json_sprintf("Messages from node %u to %s are delayed.", node, to.text));
    }
    if (span->kind == SIM_SPAN_CLOCK) {
        const double offset = (double)(int64_t)span->value / 1e6;
        return item("clock", json_sprintf("clock %+.3f s", offset),
                    json_sprintf("The wall clock of node %u is off by %+.6f s.", node, offset));
    }
    const struct fault *fault = &faults[span->kind];
    return item(fault->kind, json_string(fault->label),
                json_sprintf("Node %u %s.", node, fault->predicate));
}

static json_t *role_item(const struct sim_span *span) {
    if (span->role != RAFT_LEADER) { return NULL; }
    json_t *result = item(
        "leadership", json_sprintf("shard %" PRIu64 ", term %" PRIu64, span->shard.v, span->value),
        json_sprintf("Node %u leads shard %" PRIu64 " in term %" PRIu64 " (%s).", node_of(span),
                     span->shard.v, span->value, raft_reason_name(span->reason)));
    json_object_set_new(result, "shard", json_integer((json_int_t)span->shard.v));
    return result;
}

// Most phases are named after the condition that ends them.
static json_t *phase_item(const char *name) {
    if (strcmp(name, "load") == 0 || strcmp(name, "faults") == 0 || strcmp(name, "erase") == 0) {
        return item("phase", json_string(name), json_sprintf("The %s phase begins.", name));
    }
    return item("phase", json_sprintf("await: %s", name),
                json_sprintf("The run starts waiting for: %s.", name));
}

static json_t *note_item(const struct sim_trace_line *note) {
    if (note->kind == SIM_TRACE_PHASE) { return phase_item(note->what); }
    struct event event = {note->what, "nemesis", note->what, false};
    for (size_t i = 0; i < sizeof(events) / sizeof(*events); i++) {
        if (strcmp(events[i].what, note->what) == 0) { event = events[i]; }
    }
    if (event.kind == NULL) { return NULL; }
    const char *verb = strcmp(event.kind, "operation") == 0 ? "Requested" : "Injected";
    json_t *text = event.has_shard
                       ? json_sprintf("%s for shard %" PRIu64 ": %s.", verb, note->a, event.label)
                       : json_sprintf("%s: %s.", verb, event.label);
    json_t *result = item(event.kind, json_string(event.label), text);
    json_t *line = json_sprintf("FAULT %s %" PRIu64 " %" PRIu64 " %" PRIx64, note->what, note->a,
                                note->b, note->c);
    json_object_set_new(result, "lines", json_pack("[o]", line));
    if (event.has_shard) {
        json_object_set_new(result, "shard", json_integer((json_int_t)note->a));
    }
    return result;
}

// Returns NULL for a span that is not shown as an item.
static json_t *describe(const struct sim_span *span, uint32_t node_count) {
    if (span->kind == SIM_SPAN_NOTE) { return note_item(&span->note); }
    return span->kind == SIM_SPAN_ROLE ? role_item(span) : fault_item(span, node_count);
}

json_t *sim_html_items(const struct sim_recording *recording, uint32_t node_count) {
    json_t *items = json_array();
    for (uint32_t i = 0; i < recording->span_count; i++) {
        const struct sim_span *span = &recording->spans[i];
        json_t *next = describe(span, node_count);
        if (next == NULL) { continue; }
        json_object_set_new(next, "lanes", json_pack("[i]", sim_html_lane(span->position)));
        json_object_set_new(next, "from", json_integer(sim_html_time(span->from_ns)));
        if (span->kind != SIM_SPAN_NOTE) {
            const uint64_t to_ns = min_u64(span->to_ns, recording->to_ns);
            json_object_set_new(next, "to", json_integer(sim_html_time(to_ns)));
            json_object_set_new(next, "open", json_boolean(to_ns < span->to_ns));
        }
        json_array_append_new(items, next);
    }
    return items;
}
