// SPDX-License-Identifier: Apache-2.0
// Explains why one node heard nothing from another. Known outages of either node come first. The
// rest is a partition only for as long as the silent node was provably running: it logged, or a
// third node heard it. Otherwise the report says no more than the peers could see.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/array.h"

#define SILENCE_MIN (REPORT_SECOND * 9 / 10)

struct sorter {
    struct report *report;
    struct report_links partitions;
    struct report_links unexplained;
};

static void add_link(struct report_links *links, struct report_link link) {
    ARRAY_RESERVE(links->items, links->count, links->capacity, 64);
    links->items[links->count++] = link;
}

// One silence is at most one partition, however many outages interrupt it.
static void add_partition(struct report_links *links, struct report_link link) {
    if (links->count > 0 && links->items[links->count - 1].silence == link.silence) {
        links->items[links->count - 1].to = link.to;
        links->items[links->count - 1].to_hidden = link.to_hidden;
    } else {
        add_link(links, link);
    }
}

static bool ends_with_restart(const struct report_link *link) {
    return !link->to_hidden && (report__says(link->silence->line, "reason", "restarted") ||
                                report__says(link->silence->end_line, "reason", "restarted"));
}

// Returns until when the node of that run kept hearing the link's peer.
static int64_t heard_until(const struct report *self, const struct report_fact *run,
                           const struct report_link *link) {
    if (!run->detailed ||
        run->from + (run->line != NULL ? REPORT_FIRST_DETECTION : 0) > link->from) {
        return 0;
    }
    int64_t until = run->to - REPORT_DETECTION;
    const struct report_facts silences = report__facts_of(self, REPORT_SILENCE, run->node);
    REPORT_EACH (silence, silences) {
        if (silence->peer == link->silence->peer && silence->to > link->from) {
            until = MIN(until, silence->from);
        }
    }
    // It cannot have noticed while it was paused, and dropped lines may have said so.
    static const enum report_fact_kind blind[] = {REPORT_PAUSED, REPORT_DROPPED};
    for (size_t i = 0; i < sizeof(blind) / sizeof(blind[0]); i++) {
        const struct report_facts facts = report__facts_of(self, blind[i], run->node);
        REPORT_EACH (fact, facts) {
            if (fact->to + REPORT_DETECTION > link->from) {
                until = MIN(until, fact->from - REPORT_DETECTION);
            }
        }
    }
    return until;
}

static int64_t running_until(const struct report *self, const struct report_link *link) {
    int64_t until = link->from;
    const struct report_facts own = report__facts_of(self, REPORT_RUN, link->silence->peer);
    REPORT_EACH (run, own) {
        if (run->from < link->to - REPORT_JITTER &&
            (run->line == NULL || run->from < link->from + REPORT_REACTION)) {
            until = MAX(until, run->to);
        }
    }
    // Its own silences date back to before its log begins.
    const struct report_facts silences =
        report__facts_of(self, REPORT_SILENCE, link->silence->peer);
    REPORT_EACH (silence, silences) {
        if (until >= link->to) { break; }
        if (silence->from < link->from + REPORT_JITTER) { until = MAX(until, silence->to); }
    }
    // A third node may have missed a silence that barely reached the threshold.
    if (link->from_hidden || link->to - link->from < REPORT_DETECTION) { return until; }
    REPORT_EACH (run, self->facts[REPORT_RUN]) {
        if (until >= link->to) { break; }
        if (run->node == link->silence->node || run->node == link->silence->peer ||
            run->to <= until) {
            continue;
        }
        const int64_t heard = heard_until(self, run, link);
        until = MAX(until, heard);
    }
    return until;
}

static void sort_link(struct sorter *self, struct report_link link) {
    const bool restarted = ends_with_restart(&link);
    // Reconnecting after an outage takes a moment.
    if (link.to - link.from < (link.from_hidden ? REPORT_REACTION : restarted ? 0 : SILENCE_MIN)) {
        return;
    }
    const int64_t running = running_until(self->report, &link);
    if (running < link.from + REPORT_JITTER) {
        add_link(&self->unexplained, link);
        return;
    }
    const struct report_fact *closed =
        running < link.to - REPORT_JITTER
            ? report__find_closed(self->report, link.silence->peer, running - REPORT_JITTER,
                                  link.to + 1)
            : NULL;
    // After a known outage, a restart is no news.
    if (closed != NULL ||
        running + (restarted && !link.from_hidden ? REPORT_JITTER : REPORT_QUIET) < link.to) {
        struct report_link rest = link;
        rest.from = link.to = MAX(running, closed != NULL ? closed->from : 0);
        rest.from_hidden = link.to_hidden = true;
        if (rest.from < rest.to) { add_link(&self->unexplained, rest); }
    }
    if (link.to - link.from >= SILENCE_MIN) { add_partition(&self->partitions, link); }
}

static void subtract_outages(struct sorter *self, const struct report_fact *silence) {
    struct report_link link = {.silence = silence,
                               .from = silence->from,
                               .to_hidden = true,
                               .from_hidden = report__says(silence->line, "reason", "never_heard")};
    REPORT_EACH (fault, self->report->faults) {
        if (fault->from >= silence->to) { break; }
        if (fault->to <= link.from || (!report__is_outage(fault, silence->node) &&
                                       !report__is_outage(fault, silence->peer))) {
            continue;
        }
        link.to = fault->from;
        sort_link(self, link);
        link.from = fault->to;
        link.from_hidden = true;
    }
    link.to = silence->to;
    link.to_hidden = silence->open;
    sort_link(self, link);
}

static int by_peer_and_time(const void *left, const void *right) {
    const struct report_link *a = left;
    const struct report_link *b = right;
    return a->silence->peer != b->silence->peer
               ? report__compare(a->silence->peer, b->silence->peer)
               : report__compare(a->from, b->from);
}

// `heard` is when the first of the peers heard the node again.
static void describe_unexplained(const struct report *self, struct report_fault *fault,
                                 bool restarted, int64_t heard) {
    const uint32_t node = fault->nodes.nodes[0];
    const struct report_fact *closed =
        report__find_closed(self, node, fault->from - REPORT_JITTER, fault->from + REPORT_REACTION);
    fault->uncertain = !restarted || fault->to - fault->from >= REPORT_REACTION;
    if (heard + 3 * REPORT_REACTION < fault->to) {
        fault->text = report__sentence(
            "%s was at times unreachable from %s%s. It has no log lines for this period.",
            REPORT_NODE(node), REPORT_NODES(&fault->peers), restarted ? ", and restarted" : "");
    } else if (restarted && (closed != NULL || !fault->uncertain)) {
        fault->kind = REPORT_DOWN;
        fault->text = report__sentence(
            "%s was down%s: it restarted, and the log that would say why is missing.",
            REPORT_NODE(node), fault->uncertain ? " for at most this long" : "");
    } else if (restarted) {
        fault->text = report__sentence(
            "%s was unreachable from %s, and restarted. It has no log lines for this period.",
            REPORT_NODE(node), REPORT_NODES(&fault->peers));
    } else if (closed != NULL && fault->open) {
        fault->kind = REPORT_DOWN;
        fault->text = report__sentence(
            "%s was probably down: its connections closed, and %s heard nothing more from it.",
            REPORT_NODE(node), REPORT_NODES(&fault->peers));
        report__add_evidence(fault, closed->line);
    } else {
        fault->text = report__sentence(
            "%s was unreachable from %s. It has no log lines for this period, so it may have "
            "been down, frozen or partitioned.",
            REPORT_NODE(node), REPORT_NODES(&fault->peers));
    }
}

// Makes one fault of the overlapping links to the first link's peer, and returns the next link.
static const struct report_link *add_unexplained(struct report *self,
                                                 const struct report_link *link,
                                                 const struct report_link *end) {
    const uint32_t node = link->silence->peer;
    struct report_fault *fault =
        report__add_fault(self, REPORT_UNREACHABLE,
                          &(struct report_fact){.node = node, .from = link->from, .to = link->to});
    bool restarted = false;
    int64_t heard = REPORT_NEVER;
    for (; link < end && link->silence->peer == node && link->from <= fault->to; link++) {
        if (link->to >= fault->to) {
            fault->to = link->to;
            fault->open = link->to_hidden;
        }
        if (!link->to_hidden) { heard = MIN(heard, link->to); }
        restarted |= ends_with_restart(link);
        report__set_add(&fault->peers, link->silence->node);
        report__add_evidence(fault, link->silence->line);
        report__add_evidence(fault, link->silence->end_line);
    }
    describe_unexplained(self, fault, restarted, heard);
    return link;
}

void report__explain_silences(struct report *self) {
    struct sorter sorter = {.report = self};
    REPORT_EACH (silence, self->facts[REPORT_SILENCE]) {
        if (silence->from >= report__removed_at(self, silence->node)) { continue; }
        subtract_outages(&sorter, silence);
    }
    REPORT_SORT(sorter.unexplained, by_peer_and_time);
    const struct report_links *rest = &sorter.unexplained;
    for (const struct report_link *link = rest->items;
         link != NULL && link < rest->items + rest->count;) {
        link = add_unexplained(self, link, rest->items + rest->count);
    }
    report__sort_faults(self);
    report__group_partitions(self, &sorter.partitions);
    mem_free(sorter.partitions.items);
    mem_free(sorter.unexplained.items);
}
