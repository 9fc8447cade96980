// SPDX-License-Identifier: Apache-2.0
// Turns the lines of one node into facts and totals, and records which periods its log covers.
#include "api/tools/diagnose/report/report.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <ctype.h>
#include <string.h>

enum {
    SEEN_SLOTS = 1 << 23,  // 64 MiB once they are all in use
    SEEN_MAX = SEEN_SLOTS / 8 * 7,
    DISK_RECOVER_MS = 10000,  // the default, for releases that do not log it
};

enum {
    SIGNED = 1,    // `node` is the node that wrote the line
    DETAILED = 2,  // no release up to 1cc20c6 logs it
    BEGINS = 4,    // the condition
};
#define NO_FACT REPORT_FACT_KIND_COUNT

// Only these events count as signs of life. Others may come from a process that is still starting.
static const struct rule {
    const char *event;
    enum report_fact_kind kind;
    uint32_t flags;
} rules[] = {
    {"rpc.slow", REPORT_CALL, 0},
    {"raft.election.started", NO_FACT, SIGNED},
    {"raft.leader.won", REPORT_WON, SIGNED},
    {"raft.leader.lost", REPORT_LOST, SIGNED},
    {"members.changed", NO_FACT, SIGNED},
    {"node.alive", NO_FACT, SIGNED | DETAILED},
    {"peer.silent", REPORT_SILENCE, SIGNED | DETAILED},
    {"replicas.degraded", REPORT_DEGRADED, SIGNED | DETAILED},
    {"node.paused", REPORT_PAUSED, SIGNED | DETAILED},
    {"node.clock.skewed", REPORT_SKEWED, SIGNED | DETAILED},
    {"node.clock.disputed", REPORT_DISPUTED, SIGNED | DETAILED},
    {"node.clock.stepped", REPORT_STEPPED, SIGNED | DETAILED},
    {"node.clock.adopted", REPORT_ADOPTED, SIGNED | DETAILED},
    {"node.skew.changed", REPORT_QUARANTINED, SIGNED},
    {"node.disk.changed", REPORT_DISK_SLOW, SIGNED},
    {"node.disk.full", REPORT_DISK_FULL, BEGINS},
    {"node.disk.room", REPORT_DISK_FULL, 0},
    {"node.writes.stalled", REPORT_STALLED, BEGINS},
    {"node.writes.resumed", REPORT_STALLED, 0},
    {"transport.disconnected", REPORT_DISCONNECTED, BEGINS},
    {"transport.connected", REPORT_DISCONNECTED, 0},
    {"node.core.started", REPORT_RUN, SIGNED},
    {"daemon.stopping", REPORT_STOPPING, 0},
};

static const struct rule *find_rule(struct slice event) {
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        if (strlen(rules[i].event) == event.size &&
            memcmp(rules[i].event, event.data, event.size) == 0) {
            return &rules[i];
        }
    }
    return NULL;
}

uint32_t report__author(const struct report_line *line) {
    const struct rule *rule = find_rule(line->event);
    return rule != NULL && (rule->flags & SIGNED) != 0
               ? (uint32_t)report_line_number(line->fields, "node")
               : 0;
}

static bool is_new(struct report *self, struct slice text, uint64_t seed) {
    if (self->seen == NULL) { self->seen = mem_alloc_array(SEEN_SLOTS, sizeof(*self->seen)); }
    const uint64_t hash = hash64(text, seed) | UINT64_C(1) << 63;
    uint64_t slot = hash % SEEN_SLOTS;
    for (; self->seen[slot] != 0; slot = (slot + 1) % SEEN_SLOTS) {
        if (self->seen[slot] == hash) { return false; }
    }
    if (self->seen_count == SEEN_MAX) { return true; }
    self->seen[slot] = hash;
    if (++self->seen_count == SEEN_MAX) {
        report__note(
            self, report__sentence(
                      "there are too many events to detect duplicates, so overlapping files may be "
                      "counted twice."));
    }
    return true;
}

// Compares only the timestamps and the event, so that a redacted copy matches too.
static bool is_new_line(struct report *self, const struct report_line *line, uint32_t node) {
    return is_new(self, slice_make(line->text.data, line->text.size - line->fields.size), node);
}

// --- Coverage

static void widen_log(struct report *self, struct report_node *node, int64_t time) {
    node->log_from = node->log_from != 0 ? MIN(node->log_from, time) : time;
    node->log_to = MAX(node->log_to, time);
    self->logs_start = MIN(self->logs_start, time);
    self->logs_end = MAX(self->logs_end, time);
}

static void close_run(struct report *self, struct report_node *node) {
    if (node->run.at != 0) {
        widen_log(self, node, node->run.from);
        widen_log(self, node, node->run.to);
        report__take_fact(self, REPORT_RUN, node->run);
    }
    node->run = (struct report_fact){0};
}

void report__close_runs(struct report *self, bool live) {
    const int64_t now = (int64_t)report_window_now_us();
    REPORT_EACH (node, self->nodes) {
        // Bounded, since this machine's clock may be wrong too.
        if (live) { node->run.to += MAX(0, MIN(now - node->run.to, REPORT_QUIET)); }
        close_run(self, node);
    }
}

static void extend_run(struct report *self, struct report_node *node, const struct rule *rule,
                       const struct report_line *line) {
    struct report_fact *run = &node->run;
    const int64_t time = line->time_us;
    const bool detailed = (rule->flags & DETAILED) != 0;
    const bool starts = rule->kind == REPORT_RUN;
    if (run->at == 0 || starts || time < run->to - REPORT_REACTION ||
        ((run->detailed || detailed) && time > run->to + REPORT_QUIET)) {
        close_run(self, node);
        *run = (struct report_fact){.node = node->id,
                                    .at = MAX(time, 1),
                                    .from = time,
                                    .to = time,
                                    .line = starts ? report__copy_line(line->text) : NULL};
    }
    run->to = MAX(run->to, time);
    run->detailed |= detailed;
}

static struct report_node *list_member(struct report *self, uint32_t id, int64_t time) {
    struct report_node *node = report__node(self, id);
    node->listed_from = node->listed_from != 0 ? MIN(node->listed_from, time) : time;
    node->listed_to = MAX(node->listed_to, time);
    return node;
}

static void list_peers(struct report *self, struct report_stream *stream,
                       const struct report_line *line) {
    const struct slice text = report_line_field(line->fields, "peers");
    struct report_set peers = {0};
    for (size_t i = 0; i < text.size; i++) {
        uint32_t id = 0;
        for (; i < text.size && isdigit(text.data[i]); i++) {
            id = id * 10 + (uint32_t)(text.data[i] - '0');
        }
        struct report_node *peer = list_member(self, id, line->time_us);
        peer->named_at = MAX(peer->named_at, line->time_us);
        report__set_add(&peers, id);
    }
    for (uint32_t i = 0; i < stream->peers.count; i++) {
        if (report__set_has(&peers, stream->peers.nodes[i])) { continue; }
        struct report_node *gone = report__node(self, stream->peers.nodes[i]);
        gone->dropped_at = MAX(gone->dropped_at, line->time_us);
    }
    stream->peers = peers;
}

static void check_cluster(struct report *self, const struct report_line *line) {
    const struct slice id = report_line_field(line->fields, "cluster");
    if (id.size == 0 ||
        !report__in_window(self, line->time_us - REPORT_QUIET, line->time_us + REPORT_QUIET)) {
        return;
    }
    if (is_new(self, id, 0) && ++self->cluster_count == 2) {
        report__note(self,
                     report__sentence(
                         "these logs come from more than one cluster, so the report mixes up their "
                         "nodes. Pass only one cluster's files, or select it with --from."));
    }
}

static void on_alive(struct report *self, struct report_stream *stream,
                     const struct report_line *line) {
    (void)list_member(self, stream->node, line->time_us);
    list_peers(self, stream, line);
    check_cluster(self, line);
    report__locate(self, stream->node, line);
    const int64_t written = report_line_number(line->fields, "lines");
    // A longer gap is reported as such. Another thread can log one line after the count is taken.
    if (stream->alive_at != 0 && written > stream->sequence + 1 &&
        line->time_us <= stream->alive_at + REPORT_QUIET) {
        report__take_fact(self, REPORT_DROPPED,
                          (struct report_fact){.node = stream->node,
                                               .at = line->time_us,
                                               .from = stream->alive_at,
                                               .to = line->time_us,
                                               .count = written - stream->sequence});
    }
    stream->alive_at = line->time_us;
    stream->sequence = written;
}

// --- Facts

static void add_total(struct report_totals *totals, struct slice name, int64_t ms) {
    char text[sizeof(totals->items[0].name)] = "";
    for (size_t i = 0; i < MIN(name.size, sizeof(text) - 1); i++) {
        text[i] = (char)(name.data[i] >= ' ' && name.data[i] <= '~' ? name.data[i] : '?');
    }
    size_t at = 0;
    while (at < totals->count && strcmp(totals->items[at].name, text) != 0) {
        at++;
    }
    totals->logged++;
    if (at == REPORT_TOTALS_MAX) { return; }
    struct report_total *total = &totals->items[at];
    totals->count += at == totals->count;
    memcpy(total->name, text, sizeof(text));
    total->count++;
    total->sum_ms = MIN(total->sum_ms + ms, REPORT_NEVER / 1000);
    total->max_ms = MAX(total->max_ms, ms);
}

static int64_t duration_of(struct slice fields, const char *key) {
    const int64_t ms = report_line_number(fields, key);
    return ms > 0 ? ms * 1000 : 0;
}

// The watchdog notices a slow sync while it runs, and recovery only after a quiet period.
static void read_disk(struct slice fields, struct report_fact *fact) {
    fact->open = !report_line_has(fields, "to", "ok");
    if (fact->open) {
        fact->from -= MAX(duration_of(fields, "pending_ms"), duration_of(fields, "last_sync_ms"));
    } else {
        const int64_t quiet = duration_of(fields, "recover_ms");
        fact->from = fact->to -= quiet != 0 ? quiet : (int64_t)DISK_RECOVER_MS * 1000;
    }
}

// A condition that lasts for days would fill its list with reminders. One line is enough.
static bool read_condition(struct report *self, const struct report_stream *stream,
                           const struct report_line *line, struct report_fact *fact) {
    const bool reminds = report_line_has(line->fields, "state", "continues");
    fact->from -= duration_of(line->fields, "for_ms") + duration_of(line->fields, "within_ms");
    fact->open = reminds || report_line_has(line->fields, "state", "began");
    const uint64_t run = (uint64_t)report__node(self, fact->node)->run.at;
    return is_new(self, line->event, (stream->id << 40 ^ run << 8) + fact->peer) || !reminds;
}

// Records that a split created the shard, and returns whether that was known.
static bool mark_split(struct report *self, int64_t shard) {
    return !is_new(self, SLICE_LITERAL("split"), (uint64_t)shard);
}

// A split's new shard starts in term 1, so Raft does not call it new.
static bool is_first_election(struct report *self, struct slice fields) {
    return report_line_has(fields, "reason", "new_shard") ||
           (report_line_has(fields, "term", "2") &&
            mark_split(self, report_line_number(fields, "shard")));
}

// Returns false if the line says nothing of interest.
static bool read_event(struct report *self, enum report_fact_kind kind, struct slice fields,
                       struct report_fact *fact) {
    if (kind == REPORT_DISK_SLOW) { read_disk(fields, fact); }
    if (kind == REPORT_STALLED && fact->open) { fact->from -= REPORT_SECOND; }
    if (kind == REPORT_DISCONNECTED) { return report_line_has(fields, "direction", "in"); }
    if (kind == REPORT_QUARANTINED) {
        fact->open =
            slice_has_prefix(report_line_field(fields, "why"), SLICE_LITERAL("the clock is "));
        return fact->open || report_line_has(fields, "to", "synced");
    }
    if (kind == REPORT_CALL) {
        fact->from -= duration_of(fields, "ms");
        if (!report__in_window(self, fact->from, fact->to)) { return false; }
        add_total(&self->calls, report_line_field(fields, "waited"),
                  (fact->to - fact->from) / 1000);
    }
    if (kind == REPORT_WON) {
        if (is_first_election(self, fields)) { return false; }
        self->leader_changes += report__in_window(self, fact->at, fact->at);
    }
    return kind != NO_FACT && kind != REPORT_RUN;
}

static void add_fact(struct report *self, enum report_fact_kind kind, struct report_fact fact,
                     const struct report_line *line) {
    fact.line = report__copy_line(line->text);
    report__take_fact(self, kind, fact);
}

static void on_event(struct report *self, const struct report_stream *stream,
                     const struct rule *rule, const struct report_line *line,
                     struct report_fact fact) {
    if (rule->kind == NO_FACT || !is_new_line(self, line, fact.node)) { return; }
    if (slice_has_prefix(line->fields, SLICE_LITERAL(" suppressed="))) {
        fact.count = (uint32_t)report_line_number(line->fields, "suppressed");
        fact.from -= REPORT_SECOND;
        if (!report__in_window(self, fact.from, fact.to)) { return; }
        if (rule->kind == REPORT_WON) { self->elections_suppressed += fact.count; }
        if (rule->kind == REPORT_CALL) { self->calls.suppressed += fact.count; }
        add_fact(self, REPORT_DROPPED, fact, line);
        return;
    }
    if (rule->kind == REPORT_SILENCE || rule->kind == REPORT_DISCONNECTED) {
        fact.peer = report__node(self, (uint32_t)report_line_number(line->fields, "peer"))->id;
        if (fact.peer == 0) { return; }
        report__locate(self, fact.peer, line);
    }
    fact.open = (rule->flags & BEGINS) != 0;
    if ((rule->flags & DETAILED) != 0 ? read_condition(self, stream, line, &fact)
                                      : read_event(self, rule->kind, line->fields, &fact)) {
        add_fact(self, rule->kind, fact, line);
    }
}

// Peers that are down or cut off go on naming such a node, so their lists are weaker evidence.
static void note_removal(struct report *self, const struct report_line *line) {
    const bool removes = slice_equal(line->event, SLICE_LITERAL("operations.node"))
                             ? report_line_has(line->fields, "to", "decommissioned")
                             : slice_equal(line->event, SLICE_LITERAL("node.abandoned"));
    if (!removes) { return; }
    const uint32_t id = (uint32_t)report_line_number(line->fields, "subject");
    const int64_t time = MIN(report__removed_at(self, id), line->time_us);
    report__node(self, id)->removed_at = time;
}

static void on_action(struct report *self, struct report_fact fact,
                      const struct report_line *line) {
    note_removal(self, line);
    fact.count = (uint32_t)report_line_number(line->fields, "suppressed");
    if (fact.count > 0) { fact.from -= REPORT_SECOND; }
    add_fact(self, fact.count > 0 ? REPORT_DROPPED : REPORT_ACTION, fact, line);
}

void report__collect(struct report *self, struct report_stream *stream,
                     const struct report_line *line) {
    if (slice_has_prefix(line->event, SLICE_LITERAL("audit."))) { return; }
    struct report_node *node = report__node(self, stream->node);
    const int64_t time = line->time_us;
    struct report_fact fact = {.node = node->id, .at = time, .from = time, .to = time};
    const struct rule *rule = find_rule(line->event);
    node->lines++;
    if (rule != NULL) {
        extend_run(self, node, rule, line);
        on_event(self, stream, rule, line, fact);
    } else if (slice_equal(line->event, SLICE_LITERAL("replica.split"))) {
        (void)mark_split(self, report_line_number(line->fields, "right"));
    } else if (slice_equal(line->event, SLICE_LITERAL("keyspace.named"))) {
        report__name_keyspace(self, line);
    } else if (report__is_action(line)) {
        widen_log(self, node, time);
        if (is_new_line(self, line, fact.node)) { on_action(self, fact, line); }
    } else if (slice_equal(line->event, SLICE_LITERAL("log.lines_lost"))) {
        fact.count = (uint32_t)report_line_number(line->fields, "count");
        fact.from = node->run.at != 0 ? MIN(node->run.to, time) : time;
        stream->alive_at = 0;
        if (is_new_line(self, line, fact.node)) { add_fact(self, REPORT_DROPPED, fact, line); }
    } else if (slice_equal(line->level, SLICE_LITERAL("error")) &&
               is_new_line(self, line, fact.node)) {
        widen_log(self, node, time);
        add_fact(self, REPORT_ERROR, fact, line);
    }
    if (slice_equal(line->event, SLICE_LITERAL("node.alive"))) { on_alive(self, stream, line); }
    stream->sequence++;
}
