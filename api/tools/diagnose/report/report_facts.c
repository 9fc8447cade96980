// SPDX-License-Identifier: Apache-2.0
// Bounded lists of facts. Files come in any order, so a full list cannot simply refuse more: it
// keeps the earliest facts within the report's period, and then those nearest to it.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/array.h"

#include <string.h>

enum { LINE_SIZE_MAX = 600 };

static size_t limit_of(enum report_fact_kind kind) {
    if (kind == REPORT_SILENCE) { return 16000; }
    return kind == REPORT_CALL || kind == REPORT_ERROR ? 1000 : 5000;
}

// Nodes beyond the limit count as unidentified. That node always exists.
struct report_node *report__node(struct report *self, uint32_t id) {
    struct report_node *items = self->nodes.items;
    size_t at = 0;
    ARRAY_LOWER_BOUND(at, self->nodes.count, items[at].id < id);
    if (at < self->nodes.count && items[at].id == id) { return &items[at]; }
    if (self->nodes.count == REPORT_NODES_MAX) { return &items[0]; }
    memmove(&items[at + 1], &items[at], (self->nodes.count++ - at) * sizeof(*items));
    items[at] = (struct report_node){.id = id};
    return &items[at];
}

int64_t report__removed_at(const struct report *self, uint32_t id) {
    REPORT_EACH (node, self->nodes) {
        if (node->id == id && id != 0 && node->removed_at != 0) { return node->removed_at; }
    }
    return REPORT_NEVER;
}

// Returns the last time at which the logs show the node running, or as a member.
static int64_t last_seen(const struct report *self, const struct report_node *node) {
    int64_t time = MAX(1, MAX(node->named_at, node->log_to));
    REPORT_EACH (silence, self->facts[REPORT_SILENCE]) {
        if (silence->peer == node->id) { time = MAX(time, silence->to); }
    }
    return time;
}

// An outdated catalog lacks a new node too, but its peers keep naming that one.
static bool is_former_member(const struct report *self, const struct report_node *node) {
    return self->members.count > 0 && !report__set_has(&self->members, node->id) &&
           node->named_at + REPORT_QUIET < self->logs_end;
}

void report__infer_removals(struct report *self) {
    REPORT_EACH (node, self->nodes) {
        if (node->removed_at != 0) { continue; }
        // A damaged line may have left out a node that is named again later.
        if (node->dropped_at > node->named_at) {
            node->removed_at = node->dropped_at;
        } else if (is_former_member(self, node)) {
            node->removed_at = last_seen(self, node);
        }
    }
}

// Nodes write only printable ASCII, so anything else is damage.
char *report__copy_line(struct slice text) {
    const size_t size = MIN(text.size, (size_t)LINE_SIZE_MAX);
    char *line = mem_alloc(size + sizeof("..."));
    for (size_t i = 0; i < size; i++) {
        line[i] = (char)(text.data[i] >= ' ' && text.data[i] <= '~' ? text.data[i] : '?');
    }
    if (size < text.size) { memcpy(line + size, "...", sizeof("...")); }
    return line;
}

int report__by_rank(const void *left, const void *right) {
    const struct report_fact *a = left;
    const struct report_fact *b = right;
    return a->rank != b->rank ? report__compare(a->rank, b->rank) : report__compare(a->at, b->at);
}

int report__by_start(const void *left, const void *right) {
    const struct report_fact *a = left;
    const struct report_fact *b = right;
    return a->from != b->from ? report__compare(a->from, b->from)
                              : report__compare(a->node, b->node);
}

static void trim(struct report_facts *list, size_t limit) {
    if (list->count <= limit) { return; }
    REPORT_SORT(*list, report__by_rank);
    list->rank_limit = list->items[limit].rank;
    while (list->count > limit) {
        mem_free(list->items[--list->count].line);
    }
}

void report__take_fact(struct report *self, enum report_fact_kind kind, struct report_fact fact) {
    struct report_facts *list = &self->facts[kind];
    const int64_t distance = MAX(self->from - fact.to, fact.from - self->to);
    fact.rank = distance > REPORT_REACTION ? REPORT_NEVER + distance : fact.at;
    if (kind == REPORT_CALL) { fact.rank = fact.from - fact.to; }
    if (fact.rank >= list->rank_limit) {
        mem_free(fact.line);
        return;
    }
    ARRAY_RESERVE(list->items, list->count, list->capacity, 64);
    list->items[list->count++] = fact;
    if (list->count > limit_of(kind) / 4 * 5) { trim(list, limit_of(kind)); }
}

struct report_facts report__facts_of(const struct report *self, enum report_fact_kind kind,
                                     uint32_t node) {
    const struct report_facts *all = &self->facts[kind];
    size_t first = 0;
    size_t end = 0;
    ARRAY_LOWER_BOUND(first, all->count, all->items[first].node < node);
    ARRAY_LOWER_BOUND(end, all->count, all->items[end].node <= node);
    return (struct report_facts){.items = end > first ? all->items + first : NULL,
                                 .count = end - first};
}

const struct report_fact *report__run_at(const struct report *self, uint32_t node, int64_t time) {
    const struct report_facts runs = report__facts_of(self, REPORT_RUN, node);
    const struct report_fact *found = NULL;
    REPORT_EACH (run, runs) {
        if (run->from <= time && time <= run->to && (found == NULL || run->detailed)) {
            found = run;
        }
    }
    return found;
}

bool report__is_detailed(const struct report *self, uint32_t node, int64_t time) {
    const struct report_fact *run = report__run_at(self, node, time);
    return run != NULL && run->detailed;
}

// --- Pairing

static int by_node_and_time(const void *left, const void *right) {
    const struct report_fact *a = left;
    const struct report_fact *b = right;
    if (a->node != b->node) { return report__compare(a->node, b->node); }
    return a->peer != b->peer ? report__compare(a->peer, b->peer) : report__compare(a->at, b->at);
}

// Joins the runs of rotated and overlapping files. A short file may lack detailed events by chance.
static bool join_run(struct report_fact *run, struct report_fact *next) {
    const struct report_fact *plain = run->detailed ? next : run;
    const bool alike = run->detailed == next->detailed || plain->to - plain->from <= REPORT_QUIET;
    if (!alike || next->from > run->to + (next->line != NULL ? 0 : REPORT_QUIET)) { return false; }
    run->to = MAX(run->to, next->to);
    run->detailed |= next->detailed;
    mem_free(next->line);
    return true;
}

static bool states_duration(enum report_fact_kind kind) {
    return kind == REPORT_SILENCE || kind == REPORT_SKEWED || kind == REPORT_DISPUTED ||
           kind == REPORT_DEGRADED;
}

static bool join_condition(const struct report *self, enum report_fact_kind kind,
                           struct report_fact *fact, struct report_fact *next) {
    // A full disk recovers in stages, and logs each.
    if (!fact->open && (kind != REPORT_DISK_FULL || next->open)) { return false; }
    const bool same = states_duration(kind) ? next->from <= fact->at + REPORT_JITTER
                                            : report__run_at(self, fact->node, fact->at) ==
                                                  report__run_at(self, next->node, next->at);
    if (!same) { return false; }
    mem_free(fact->end_line);
    fact->end_line = next->line;
    fact->to = MAX(fact->to, next->to);
    fact->open = next->open;
    return true;
}

// Returns false for the end of a condition that need not have begun. A first connection is kept
// as an empty period, since it shows that the peer was running.
static bool begin_condition(const struct report *self, enum report_fact_kind kind,
                            struct report_fact *fact) {
    if (fact->open || states_duration(kind) || kind == REPORT_DISCONNECTED) { return true; }
    const struct report_fact *run = report__run_at(self, fact->node, fact->at);
    if (run != NULL) { fact->from = MIN(fact->from, run->from); }
    return kind != REPORT_QUARANTINED;
}

static void pair(struct report *self, enum report_fact_kind kind) {
    struct report_facts *list = &self->facts[kind];
    size_t kept = 0;
    REPORT_EACH (next, *list) {
        struct report_fact *last = kept > 0 ? &list->items[kept - 1] : NULL;
        if (last != NULL && last->node == next->node && last->peer == next->peer &&
            (kind == REPORT_RUN ? join_run(last, next) : join_condition(self, kind, last, next))) {
            continue;
        }
        if (kind == REPORT_RUN || begin_condition(self, kind, next)) {
            list->items[kept++] = *next;
        } else {
            mem_free(next->line);
        }
    }
    list->count = kept;
}

// A condition without an end lasts as long as the log, unless it began again: then the end is lost.
static void extend_open(const struct report *self, struct report_facts *list) {
    REPORT_EACH (fact, *list) {
        const struct report_fact *run =
            fact->open ? report__run_at(self, fact->node, fact->to) : NULL;
        const struct report_fact *next = fact + 1;
        if (run == NULL || (next < list->items + list->count && next->node == fact->node &&
                            next->peer == fact->peer && next->at <= run->to)) {
            continue;
        }
        fact->to = MAX(fact->to, MIN(run->to, list->rank_limit));
    }
}

void report__extend_open_facts(struct report *self) {
    for (enum report_fact_kind kind = 0; kind < REPORT_RUN; kind++) {
        extend_open(self, &self->facts[kind]);
    }
}

// In logs without `peer.silent`, a lost connection is the best evidence of silence.
static void add_disconnections(struct report *self) {
    struct report_facts *silences = &self->facts[REPORT_SILENCE];
    const struct report_facts *lost = &self->facts[REPORT_DISCONNECTED];
    REPORT_EACH (fact, *lost) {
        if (fact->node == 0 || (!fact->open && fact->end_line == NULL) ||
            report__is_detailed(self, fact->node, fact->at)) {
            continue;
        }
        self->known_until = MIN(self->known_until, lost->rank_limit);
        ARRAY_RESERVE(silences->items, silences->count, silences->capacity, 64);
        struct report_fact *copy = &silences->items[silences->count++];
        *copy = *fact;
        copy->line = mem_strdup(fact->line);
        copy->end_line = fact->end_line != NULL ? mem_strdup(fact->end_line) : NULL;
    }
    REPORT_SORT(*silences, by_node_and_time);
}

void report__pair_facts(struct report *self) {
    for (enum report_fact_kind kind = 0; kind < REPORT_FACT_KIND_COUNT; kind++) {
        struct report_facts *list = &self->facts[kind];
        trim(list, limit_of(kind));
        REPORT_SORT(*list, by_node_and_time);
        if (kind < REPORT_WON && kind != REPORT_DISCONNECTED) {
            self->known_until = MIN(self->known_until, list->rank_limit);
        }
    }
    pair(self, REPORT_RUN);
    for (enum report_fact_kind kind = 0; kind < REPORT_RUN; kind++) {
        pair(self, kind);
    }
    report__extend_open_facts(self);
    add_disconnections(self);
}
