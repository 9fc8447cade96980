// SPDX-License-Identifier: Apache-2.0
// Joins the links between two nodes into cuts, groups the cuts that began and ended together into
// partitions, and describes their shape.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/mem.h"

// A period without contact between two nodes, in one direction or both.
struct cut {
    struct report_link link;
    const struct report_fact *reverse;  // silence in the other direction, or NULL
    int64_t earliest;                   // how far outages could hide its start
    int64_t latest;                     // and its end
    bool grouped;
};

struct cuts {
    struct cut *items;
    size_t count;
};

static uint64_t pair_of(const struct cut *cut) {
    const struct report_fact *silence = cut->link.silence;
    return (uint64_t)MIN(silence->node, silence->peer) << 32 | MAX(silence->node, silence->peer);
}

static int by_pair_and_time(const void *left, const void *right) {
    const struct cut *a = left;
    const struct cut *b = right;
    if (pair_of(a) != pair_of(b)) { return pair_of(a) < pair_of(b) ? -1 : 1; }
    return report__compare(a->link.from, b->link.from);
}

static bool hides(const struct report_fault *fault, const struct report_fact *silence) {
    return fault->nodes.nodes[0] == silence->node || fault->nodes.nodes[0] == silence->peer;
}

// The faults so far are outages and unreachable nodes, sorted by time.
static struct cut make_cut(const struct report *self, const struct report_link *link) {
    struct cut cut = {.link = *link, .earliest = link->from, .latest = link->to};
    for (size_t i = self->faults.count; i > 0; i--) {
        const struct report_fault *fault = &self->faults.items[i - 1];
        const int64_t slack = link->from_hidden ? REPORT_REACTION : REPORT_JITTER;
        if (fault->to + slack >= cut.earliest && hides(fault, link->silence)) {
            cut.earliest = MIN(cut.earliest, fault->from);
        }
    }
    REPORT_EACH (fault, self->faults) {
        if (!link->to_hidden || fault->from > cut.latest + REPORT_REACTION) { break; }
        if (hides(fault, link->silence)) { cut.latest = MAX(cut.latest, fault->to); }
    }
    if (!link->silence->open) { cut.latest = MIN(cut.latest, link->silence->to); }
    return cut;
}

static void widen(struct report_link *period, const struct report_link *link) {
    period->from = MIN(period->from, link->from);
    if (link->to > period->to) {
        period->to = link->to;
        period->to_hidden = link->to_hidden;
    }
}

static struct cuts find_cuts(const struct report *self, const struct report_links *links) {
    struct cuts all = {.items = mem_alloc_array(2 * links->count + 1, sizeof(*all.items))};
    REPORT_EACH (link, *links) {
        all.items[all.count++] = make_cut(self, link);
    }
    REPORT_SORT(all, by_pair_and_time);
    size_t kept = 0;
    REPORT_EACH (next, all) {
        struct cut *last = kept > 0 ? &all.items[kept - 1] : NULL;
        if (last == NULL || pair_of(last) != pair_of(next) || next->earliest > last->latest) {
            all.items[kept++] = *next;
            continue;
        }
        if (next->link.silence->node != last->link.silence->node) {
            last->reverse = next->link.silence;
        }
        last->latest = MAX(last->latest, next->latest);
        widen(&last->link, &next->link);
    }
    all.count = kept;
    REPORT_EACH (cut, all) {
        // Logs that were saved together end up to a minute apart.
        if (cut->link.to_hidden && cut->latest == cut->link.to) { cut->latest += REPORT_QUIET; }
        // Links fail at once, but TCP retransmissions and redials restore them at different times.
        const int64_t spread = MIN((cut->link.to - cut->link.from) / 2, 3 * REPORT_REACTION);
        cut->latest = MAX(cut->latest + REPORT_REACTION, cut->link.to + spread);
    }
    return all;
}

static bool is_adjacent(const struct cut *a, const struct cut *b) {
    const struct report_fact *x = a->link.silence;
    const struct report_fact *y = b->link.silence;
    return pair_of(a) != pair_of(b) &&
           (x->node == y->node || x->node == y->peer || x->peer == y->node || x->peer == y->peer);
}

// Returns a neighbor of `cut` that began when `healed` ended, or NULL.
static const struct cut *find_successor(const struct cuts *all, const struct cut *cut,
                                        const struct cut *healed) {
    REPORT_EACH (next, *all) {
        if (llabs(next->link.from - healed->link.to) <= REPORT_SECOND &&
            next->link.from > cut->link.from + REPORT_SECOND && is_adjacent(cut, next) &&
            pair_of(next) != pair_of(healed)) {
            return next;
        }
    }
    return NULL;
}

// When a partition moves from one node to another, the cut between the two belongs to both. Moves
// its second part to `out_rest`.
static bool split_if_moved(const struct cuts *all, struct cut *cut, struct cut *out_rest) {
    REPORT_EACH (healed, *all) {
        if (llabs(healed->link.from - cut->link.from) > REPORT_SECOND || healed->link.to_hidden ||
            healed->link.to + REPORT_DETECTION > cut->link.to || !is_adjacent(cut, healed)) {
            continue;
        }
        const struct cut *next = find_successor(all, cut, healed);
        if (next == NULL) { continue; }
        *out_rest = *cut;
        out_rest->earliest = out_rest->link.from = cut->link.to = next->link.from;
        cut->link.to_hidden = false;
        cut->latest = healed->latest;
        return true;
    }
    return false;
}

// True only if the sender's log would have shown a failure of the other direction.
static bool is_one_way(const struct report *self, const struct cut *cut) {
    const struct report_link *link = &cut->link;
    const struct report_fact *run = report__run_at(self, link->silence->peer, link->from);
    const int64_t noticed =
        link->from + (link->from_hidden ? REPORT_FIRST_DETECTION : REPORT_DETECTION);
    return cut->reverse == NULL && run != NULL && run->detailed &&
           noticed <= MIN(run->to, link->to);
}

// --- Partitions

// Nodes are bit positions here.
struct partition {
    struct cut period;  // the union of its cuts, and the bounds that all of them allow
    bool one_way;
    uint32_t unlogged;  // a node whose log misses the start of its own silence, or 0
    uint32_t count;
    uint32_t ids[REPORT_SET_MAX];
    uint64_t deaf_to[REPORT_SET_MAX];  // by receiver: the nodes that it did not hear
    uint64_t cut[REPORT_SET_MAX];      // likewise, in either direction
};

static uint64_t bit(uint32_t position) {
    return UINT64_C(1) << position;
}

// Returns REPORT_SET_MAX if there is no room.
static uint32_t position_of(struct partition *self, uint32_t id) {
    uint32_t at = 0;
    while (at < self->count && self->ids[at] != id) {
        at++;
    }
    if (at == self->count && at < REPORT_SET_MAX) { self->ids[self->count++] = id; }
    return at;
}

static struct report_set set_of(const struct partition *self, uint64_t bits) {
    struct report_set set = {0};
    for (uint32_t i = 0; i < self->count; i++) {
        if ((bits & bit(i)) != 0) { report__set_add(&set, self->ids[i]); }
    }
    return set;
}

static bool coincides(const struct cut *a, const struct cut *b) {
    return b->link.from < a->link.to && b->link.to > a->link.from &&
           MAX(a->earliest, b->earliest) <= MIN(a->link.from, b->link.from) + REPORT_SECOND &&
           MAX(a->link.to, b->link.to) <= MIN(a->latest, b->latest);
}

static bool add_cut(struct partition *self, const struct cut *cut) {
    const uint32_t node = position_of(self, cut->link.silence->node);
    const uint32_t peer = position_of(self, cut->link.silence->peer);
    if (node == REPORT_SET_MAX || peer == REPORT_SET_MAX) { return false; }
    self->deaf_to[node] |= bit(peer);
    if (cut->reverse != NULL) { self->deaf_to[peer] |= bit(node); }
    self->cut[node] |= bit(peer);
    self->cut[peer] |= bit(node);
    self->period.earliest = MAX(self->period.earliest, cut->earliest);
    self->period.latest = MIN(self->period.latest, cut->latest);
    widen(&self->period.link, &cut->link);
    return true;
}

// Returns the nodes that lost the same peers as this one.
static uint64_t side_of(const struct partition *self, const uint64_t *lost, uint32_t node) {
    uint64_t side = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (lost[i] == lost[node]) { side |= bit(i); }
    }
    return side;
}

// The largest side counts as the rest of the cluster. Of equals, it is the one with the lowest ID.
static uint64_t main_side(const struct partition *self) {
    uint32_t best = 0;
    for (uint32_t i = 1; i < self->count; i++) {
        const int order = __builtin_popcountll(side_of(self, self->cut, i)) -
                          __builtin_popcountll(side_of(self, self->cut, best));
        if (order > 0 || (order == 0 && self->ids[i] < self->ids[best])) { best = i; }
    }
    return side_of(self, self->cut, best);
}

static void describe(const struct partition *self, struct report_fault *fault) {
    const uint64_t rest = main_side(self);
    fault->nodes = set_of(self, ~rest);
    fault->peers = set_of(self, rest);
    const bool one_way = self->one_way;
    const uint64_t *lost = one_way ? self->deaf_to : self->cut;
    uint64_t described = one_way ? 0 : rest;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (uint32_t i = 0; i < self->count; i++) {
        if ((described & bit(i)) != 0 || lost[i] == 0) { continue; }
        described |= side_of(self, lost, i);
        const struct report_set side = set_of(self, side_of(self, lost, i));
        const struct report_set others = set_of(self, lost[i]);
        const char *verb = side.count == 1 ? "was partitioned" : "were partitioned";
        text_addf(&text, "%s%s %s from ", text.size > 0 ? "; " : "", REPORT_NODES(&side),
                  one_way ? "received nothing" : verb);
        text_add_string(&text, REPORT_NODES(&others));
    }
    fault->uncertain = self->unlogged != 0;
    if (fault->uncertain) {
        text_addf(&text, ". The log of node %u begins too late to rule out a pause",
                  self->unlogged);
    }
    fault->text =
        report__sentence("%s%s.", one_way ? "asymmetric partition: " : "", text_string(&text));
    buf_deinit(&text);
}

static int longest_first(const void *left, const void *right) {
    const struct report_link *a = &((const struct cut *)left)->link;
    const struct report_link *b = &((const struct cut *)right)->link;
    return report__compare(b->to - b->from, a->to - a->from);
}

static void add_evidence(const struct report *self, struct partition *partition,
                         struct report_fault *fault, const struct report_fact *silence) {
    if (silence == NULL) { return; }
    if (report__run_at(self, silence->node, silence->from + REPORT_JITTER) == NULL) {
        partition->unlogged = silence->node;
    }
    report__add_evidence(fault, silence->end_line != NULL ? silence->end_line : silence->line);
}

void report__group_partitions(struct report *self, const struct report_links *links) {
    struct cuts cuts = find_cuts(self, links);
    for (size_t i = 0; i < cuts.count && cuts.count < 2 * links->count; i++) {
        cuts.count += split_if_moved(&cuts, &cuts.items[i], &cuts.items[cuts.count]);
    }
    REPORT_SORT(cuts, longest_first);
    REPORT_EACH (first, cuts) {
        if (first->grouped) { continue; }
        struct partition partition = {.period = *first};
        struct report_fault *fault =
            report__add_fault(self, REPORT_PARTITION, &(struct report_fact){0});
        for (struct cut *cut = first; cut < cuts.items + cuts.count; cut++) {
            if (cut->grouped || !coincides(&partition.period, cut) || !add_cut(&partition, cut)) {
                continue;
            }
            cut->grouped = true;
            partition.one_way |= is_one_way(self, cut);
            add_evidence(self, &partition, fault, cut->link.silence);
            add_evidence(self, &partition, fault, cut->reverse);
        }
        fault->from = partition.period.link.from;
        fault->to = partition.period.link.to;
        fault->open = partition.period.link.to_hidden;
        describe(&partition, fault);
    }
    mem_free(cuts.items);
}
