// SPDX-License-Identifier: Apache-2.0
// report_internal.h - the stages of a report, and what they pass on.
// Invariants: times are microseconds on the clocks of the majority. Node 0 is an unidentified node.
// Ownership:  facts own their lines; faults borrow them.
// Thread:     confined to the report's owner.
// See:        api/tools/diagnose/report/README.md
#pragma once

#include "api/toolkit/base/text.h"
#include "api/tools/diagnose/report/report.h"

#include <stdlib.h>
#include <sys/param.h>

#define REPORT_SECOND INT64_C(1000000)
// Two nodes that observe the same event log it within this time.
#define REPORT_JITTER (REPORT_SECOND / 2)
// Time enough to detect a failure, hold an election or reconnect.
#define REPORT_REACTION (3 * REPORT_SECOND)
// How long a node may take to log a silent peer, and one that it has never heard.
#define REPORT_DETECTION       (REPORT_SECOND * 3 / 2)
#define REPORT_FIRST_DETECTION (6 * REPORT_SECOND)
// A running node logs at least once a minute.
#define REPORT_QUIET (65 * REPORT_SECOND)
#define REPORT_NEVER (INT64_MAX / 4)

enum {
    REPORT_NODES_MAX = 256,  // including former members
    REPORT_SET_MAX = 64,
    REPORT_SET_TEXT_SIZE = 800,
    REPORT_EVIDENCE_MAX = 6,
    REPORT_TOTALS_MAX = 32,
};

// --- Facts: what a single node logged (report_facts.c)

enum report_fact_kind {
    // Conditions. Their lines are paired into one fact per period.
    REPORT_SILENCE,
    REPORT_DISCONNECTED,
    REPORT_SKEWED,
    REPORT_DISPUTED,
    REPORT_QUARANTINED,
    REPORT_DEGRADED,
    REPORT_DISK_SLOW,
    REPORT_DISK_FULL,
    REPORT_STALLED,
    // Other evidence of faults.
    REPORT_RUN,  // a period that the log of one process covers
    REPORT_STOPPING,
    REPORT_PAUSED,
    REPORT_STEPPED,
    REPORT_ADOPTED,  // the time axis jumps
    // Lists that may be cut short without affecting the faults.
    REPORT_WON,
    REPORT_LOST,
    REPORT_CALL,
    REPORT_ERROR,
    REPORT_ACTION,
    REPORT_DROPPED,
    REPORT_FACT_KIND_COUNT
};

struct report_fact {
    uint32_t node;
    uint32_t peer;
    int64_t at;  // when it was logged
    int64_t from;
    int64_t to;
    int64_t rank;    // a full list keeps the lowest
    int64_t count;   // REPORT_DROPPED: of lines
    bool open;       // a condition whose end was not logged
    bool detailed;   // REPORT_RUN: has `node.alive` and related events
    char *line;      // REPORT_RUN: only if the process starts here
    char *end_line;  // of a condition; may be NULL
};

// After report__pair_facts: sorted by node, peer and time.
struct report_facts {
    struct report_fact *items;
    size_t count;
    size_t capacity;
    int64_t rank_limit;  // facts of this rank or higher were discarded
};
// NOLINTNEXTLINE(bugprone-macro-parentheses): a declaration
#define REPORT_FIRST(it, list)  __typeof__(*(list).items) *(it) = (list).items
#define REPORT_WITHIN(it, list) ((it) != NULL && (it) < (list).items + (list).count)
// lint: allow braces: the caller supplies the body.
#define REPORT_EACH(it, list) for (REPORT_FIRST(it, list); REPORT_WITHIN(it, list); (it)++)

// --- Faults: what all logs together show

enum report_fault_kind {
    REPORT_DOWN,
    REPORT_STOPPED,
    REPORT_FROZEN,
    REPORT_UNREACHABLE,
    REPORT_PARTITION,
    REPORT_CLOCK,
    REPORT_DISK,
    REPORT_FAULT_KIND_COUNT
};

struct report_set {
    uint32_t count;
    uint32_t nodes[REPORT_SET_MAX];  // ascending
};

struct report_fault {
    enum report_fault_kind kind;
    uint32_t number;  // 0 = not listed
    bool in_region_outage;
    int64_t from;
    int64_t to;
    bool open;
    bool uncertain;
    int64_t offset_ms;  // of a clock
    struct report_set nodes;
    struct report_set peers;  // that lost contact with `nodes`
    json_t *text;
    const char *evidence[REPORT_EVIDENCE_MAX];
};

struct report_faults {
    struct report_fault *items;
    size_t count;
    size_t capacity;
};

// A period in which a node heard nothing from a peer, and neither is known to have been out.
struct report_link {
    const struct report_fact *silence;
    int64_t from;
    int64_t to;
    bool from_hidden;  // it may have begun earlier
    bool to_hidden;    // it may have lasted longer
};

struct report_links {
    struct report_link *items;
    size_t count;
    size_t capacity;
};

// --- The report

struct report_node {
    uint32_t id;
    uint64_t lines;
    int64_t log_from;
    int64_t log_to;
    struct report_fact run;  // being read; `at` is 0 if there is none
    int64_t listed_from;     // the first and last `node.alive` that names it; 0 = none
    int64_t listed_to;
    int64_t named_at;    // the last one from a peer
    int64_t dropped_at;  // when a peer stopped naming it; 0 = never
    int64_t removed_at;  // when it was decommissioned; 0 = never
    char *absent;        // why its log could not be fetched
    json_t *region;      // NULL = unknown
    int64_t located_at;  // the line that gave it
};

struct report_totals {
    struct report_total {
        char name[24];
        int64_t count;
        int64_t sum_ms;
        int64_t max_ms;
    } items[REPORT_TOTALS_MAX];
    size_t count;
    int64_t logged;
    int64_t suppressed;  // by the rate limit
};

struct report {
    int64_t from;
    int64_t to;
    int64_t logs_start;
    int64_t logs_end;
    int64_t known_until;  // evidence of later faults was discarded
    uint64_t line_count;
    uint64_t *seen;  // a hash set of lines
    uint32_t seen_count;
    uint32_t cluster_count;
    uint64_t stream_count;
    struct {
        struct report_node items[REPORT_NODES_MAX];  // ascending
        size_t count;
    } nodes;
    struct report_set members;  // now, according to the catalog; empty = unknown
    struct report_facts facts[REPORT_FACT_KIND_COUNT];
    int64_t leader_changes;
    int64_t elections_suppressed;  // by the rate limit
    struct report_totals calls;    // by what they waited for
    struct report_faults faults;
    json_t *notes;
    json_t *keyspaces;  // by id: the latest `name`, and its `version`
};

// Consecutive lines of one node in one file.
struct report_stream {
    uint64_t id;
    uint32_t node;
    int64_t alive_at;         // of the last `node.alive`; 0 = none
    int64_t sequence;         // the number of lines that the next one should report
    struct report_set peers;  // that it named
};

// report_facts.c
struct report_node *report__node(struct report *self, uint32_t id);
// Returns when the node was decommissioned, or REPORT_NEVER.
int64_t report__removed_at(const struct report *self, uint32_t id);
char *report__copy_line(struct slice text);
// Takes the fact's line.
void report__take_fact(struct report *self, enum report_fact_kind kind, struct report_fact fact);
void report__pair_facts(struct report *self);
// Estimates when nodes were decommissioned, where no line says so. Call after report__pair_facts.
void report__infer_removals(struct report *self);
// Call after a run was extended.
void report__extend_open_facts(struct report *self);
int report__by_rank(const void *left, const void *right);
int report__by_start(const void *left, const void *right);
struct report_facts report__facts_of(const struct report *self, enum report_fact_kind kind,
                                     uint32_t node);
// Returns NULL if the node's log does not cover that time.
const struct report_fact *report__run_at(const struct report *self, uint32_t node, int64_t time);
bool report__is_detailed(const struct report *self, uint32_t node, int64_t time);

// report_collect.c
// Returns the node that wrote the line, if the line says so.
uint32_t report__author(const struct report_line *line);
void report__collect(struct report *self, struct report_stream *stream,
                     const struct report_line *line);
void report__close_runs(struct report *self, bool live);

// report_faults.c. The pointer is valid until the next fault is added.
struct report_fault *report__add_fault(struct report *self, enum report_fault_kind kind,
                                       const struct report_fact *fact);
void report__add_evidence(struct report_fault *fault, const char *line);
void report__sort_faults(struct report *self);
// Returns whether the node was down, stopped or frozen.
bool report__is_outage(const struct report_fault *fault, uint32_t node);
bool report__involves(const struct report_fault *fault, uint32_t node);
// Returns whether a condition that these nodes logged, or caused, may overlap the report's period.
bool report__may_overlap(const struct report *self, const struct report_fact *period,
                         const struct report_set *nodes);
json_t *report__faults(struct report *self);
// Also marks the entries of `faults` that belong to one.
json_t *report__region_outages(struct report *self, json_t *faults);

// report_names.c
void report__name_keyspace(struct report *self, const struct report_line *line);
// Sets `keyspace` to the name, or to "#ID" if no line gave it.
void report__set_keyspace(const struct report *self, json_t *entry, int64_t id);
// Notes that the node is in the line's `region`.
void report__locate(struct report *self, uint32_t id, const struct report_line *line);
// Returns an empty array unless the logs show several regions.
json_t *report__regions(const struct report *self, const struct report_set *nodes);
struct report_region_outage {
    const char *region;
    uint32_t count;
    struct report_fault *parts[REPORT_SET_MAX];
};
// Returns whether all known nodes of a region were out together, beginning with that fault.
bool report__find_region_outage(const struct report *self, struct report_fault *first,
                                struct report_region_outage *out);

// report_actions.c
bool report__is_action(const struct report_line *line);
json_t *report__actions(struct report *self);

// report_outages.c
void report__find_outages(struct report *self);
// Returns the last connection that the node's side closed in that period, or NULL.
const struct report_fact *report__find_closed(const struct report *self, uint32_t node,
                                              int64_t from, int64_t to);

void report__explain_silences(struct report *self);
void report__group_partitions(struct report *self, const struct report_links *links);
void report__find_clock_and_disk_faults(struct report *self);

// The other sections, which refer to numbered faults.
json_t *report__leader_changes(struct report *self);
json_t *report__slow_calls(struct report *self);
json_t *report__missing_logs(struct report *self);
json_t *report__recoveries(struct report *self, const json_t *missing_logs);

// report_entry.c
void report__set_add(struct report_set *set, uint32_t node);
bool report__set_has(const struct report_set *set, uint32_t node);
json_t *report__set_json(const struct report_set *set);
// "node 3", "nodes 1, 2 and 4"
char *report__set_text(const struct report_set *set, char out[REPORT_SET_TEXT_SIZE]);
#define REPORT_NODES(set) report__set_text(set, (char[REPORT_SET_TEXT_SIZE]){0})
#define REPORT_NODE(node) REPORT_NODES((&(struct report_set){1, {node}}))
// "350 ms", "4.2 s", "3 min 05 s"
char *report__duration(int64_t us, char out[TEXT_SIZE]);
#define REPORT_DURATION(us) report__duration(us, (char[TEXT_SIZE]){0})
// "2026-11-20 12:00:00.123"
char *report__time(int64_t us, char out[TEXT_SIZE]);
#define REPORT_TIME(us) report__time(us, (char[TEXT_SIZE]){0})
// Capitalizes the first letter, and escapes what is not printable.
json_t *report__sentence(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Takes the sentence, and ignores a repetition.
void report__note(struct report *self, json_t *sentence);
void report__set_time(json_t *object, const char *name, int64_t us);
// Appends an entry with the fact's node, period and line. Its ID is the letter and its position.
json_t *report__add_entry(json_t *list, char letter, const char *kind,
                          const struct report_fact *fact);
void report__set_cause(json_t *entry, const struct report_fault *fault, bool logged, json_t *why);
// Copies a text field of a line to the entry, and returns it; "" if the line has none.
const char *report__copy_field(json_t *entry, const char *name, const char *line, const char *key);

static inline bool report__in_window(const struct report *self, int64_t from, int64_t to) {
    return from <= self->to && to >= self->from;
}

static inline int report__compare(int64_t a, int64_t b) {
    return (a > b) - (a < b);
}

// The line may be NULL.
static inline int64_t report__number(const char *line, const char *key) {
    return line != NULL ? report_line_number(slice_from_string(line), key) : 0;
}

static inline bool report__says(const char *line, const char *key, const char *value) {
    return line != NULL && report_line_has(slice_from_string(line), key, value);
}

static inline int64_t report__integer(const json_t *object, const char *name) {
    return json_integer_value(json_object_get(object, name));
}

static inline const char *report__string(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

#define REPORT_SORT(list, compare) \
    ((list).count > 0 ? qsort((list).items, (list).count, sizeof(*(list).items), compare) : (void)0)
