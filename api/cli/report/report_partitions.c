// SPDX-License-Identifier: Apache-2.0
// Groups the links that failed and recovered together into partitions, and describes their shape.
#include "api/cli/report/report_internal.h"

// Nodes are bit positions here.
struct partition {
    struct report_link period;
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

// Links fail at once, but TCP retransmissions and redials bring them back at different times.
static bool coincides(const struct report_link *period, const struct report_link *link) {
    const int64_t spread =
        MIN(MAX((period->to - period->from) / 2, REPORT_REACTION), 3 * REPORT_REACTION);
    return link->from < period->to && link->to > period->from &&
           link->from >= period->from - REPORT_SECOND &&
           (link->from_hidden || link->from <= period->from + REPORT_SECOND) &&
           link->to <= period->to + spread && (link->to_hidden || link->to >= period->to - spread);
}

static bool add_link(struct partition *self, const struct report_link *link) {
    const uint32_t node = position_of(self, link->silence->node);
    const uint32_t peer = position_of(self, link->silence->peer);
    if (node == REPORT_SET_MAX || peer == REPORT_SET_MAX) { return false; }
    self->deaf_to[node] |= bit(peer);
    self->cut[node] |= bit(peer);
    self->cut[peer] |= bit(node);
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

// True only if the senders' logs would have shown a failure of the other direction.
static bool is_one_way(const struct report *report, const struct partition *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->deaf_to[i] != self->cut[i] &&
            report__is_detailed(report, self->ids[i], self->period.from) &&
            report__is_detailed(report, self->ids[i], self->period.from + REPORT_REACTION)) {
            return true;
        }
    }
    return false;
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

static void describe(const struct report *report, const struct partition *self,
                     struct report_fault *fault) {
    const uint64_t rest = main_side(self);
    fault->nodes = set_of(self, ~rest);
    fault->peers = set_of(self, rest);
    const bool one_way = is_one_way(report, self);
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
    fault->text =
        report__sentence("%s%s.", one_way ? "asymmetric partition: " : "", text_string(&text));
    buf_deinit(&text);
}

static int longest_first(const void *left, const void *right) {
    const struct report_link *a = left;
    const struct report_link *b = right;
    return report__compare(b->to - b->from, a->to - a->from);
}

void report__group_partitions(struct report *self, struct report_links *links) {
    REPORT_SORT(*links, longest_first);
    REPORT_EACH (first, *links) {
        if (first->silence == NULL) { continue; }
        struct partition partition = {.period = *first};
        struct report_fault *fault = report__add_fault(
            self, REPORT_PARTITION,
            &(struct report_fact){.from = first->from, .to = first->to, .open = first->to_hidden});
        for (struct report_link *link = first; link < links->items + links->count; link++) {
            if (link->silence == NULL || !coincides(&partition.period, link) ||
                !add_link(&partition, link)) {
                continue;
            }
            report__add_evidence(fault, link->silence->end_line != NULL ? link->silence->end_line
                                                                        : link->silence->line);
            link->silence = NULL;
        }
        describe(self, &partition, fault);
    }
}
