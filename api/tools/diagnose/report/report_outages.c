// SPDX-License-Identifier: Apache-2.0
// Outages that a node's own log proves: a shutdown, a start without one, or a pause. A process
// cannot log its own death, so the time of a crash comes from its peers.
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/array.h"

// A node notices what happened during a pause only afterward.
static bool is_timely(const struct report *self, const struct report_fact *fact) {
    const struct report_facts pauses = report__facts_of(self, REPORT_PAUSED, fact->node);
    size_t at = 0;
    ARRAY_LOWER_BOUND(at, pauses.count, pauses.items[at].to + REPORT_JITTER < fact->from);
    return at == pauses.count || fact->from < pauses.items[at].from - REPORT_JITTER;
}

const struct report_fact *report__find_closed(const struct report *self, uint32_t node,
                                              int64_t from, int64_t to) {
    const struct report_fact *last = NULL;
    REPORT_EACH (fact, self->facts[REPORT_DISCONNECTED]) {
        if (fact->peer != node || fact->from < from || fact->from >= to ||
            (last != NULL && last->from > fact->from) || !is_timely(self, fact)) {
            continue;
        }
        if (report__says(fact->line, "reason", "closed by the peer") ||
            report__says(fact->line, "reason", "connection reset by peer")) {
            last = fact;
        }
    }
    return last;
}

static void add_stop(struct report *self, const struct report_fact *stop) {
    struct report_fact outage = *stop;
    outage.to = REPORT_NEVER;
    const struct report_facts runs = report__facts_of(self, REPORT_RUN, stop->node);
    REPORT_EACH (run, runs) {
        if (run->from > stop->at && run->from < outage.to) {
            outage.to = run->from;
            outage.end_line = run->line;
        }
    }
    // Its peers saw it return, even if its next log is missing.
    const struct report_fact *stopped = report__run_at(self, stop->node, stop->at);
    const int64_t boot = stopped != NULL ? report__number(stopped->line, "boot") : 0;
    const int64_t next_boot = report__number(outage.end_line, "boot");
    REPORT_EACH (lost, self->facts[REPORT_DISCONNECTED]) {
        if (lost->peer != stop->node || lost->open || lost->to <= stop->at ||
            lost->to >= outage.to) {
            continue;
        }
        char *connected = lost->end_line != NULL ? lost->end_line : lost->line;
        const int64_t seen = report__number(connected, "boot");
        if (seen > boot && seen != next_boot) {
            outage.to = lost->to;
            outage.end_line = connected;
        }
    }
    REPORT_EACH (silence, self->facts[REPORT_SILENCE]) {
        if (silence->peer == stop->node && !silence->open &&
            silence->from > stop->at - REPORT_JITTER && silence->to > stop->at + REPORT_JITTER &&
            silence->to < outage.to - REPORT_JITTER) {
            outage.to = silence->to;
            outage.end_line = silence->end_line;
        }
    }
    outage.open = outage.to == REPORT_NEVER;
    if (outage.open) { outage.to = MAX(self->logs_end, stop->at); }
    report__add_fault(self, REPORT_STOPPED, &outage)->text =
        report__sentence("%s was shut down.", REPORT_NODE(stop->node));
}

// Returns the silence of the peer that heard the node last. `alive` is the node's last line, or 0.
static const struct report_fact *find_last_contact(const struct report *self,
                                                   const struct report_fact *start, int64_t alive) {
    const struct report_fact *last = NULL;
    REPORT_EACH (silence, self->facts[REPORT_SILENCE]) {
        if (silence->peer != start->node || silence->from < alive - REPORT_JITTER ||
            silence->from >= start->from) {
            continue;
        }
        const bool lasts =
            silence->to >= start->from - REPORT_JITTER || (silence->open && alive != 0);
        if (lasts && (last == NULL || silence->from > last->from) && is_timely(self, silence) &&
            !report__says(silence->line, "reason", "never_heard")) {
            last = silence;
        }
    }
    return last;
}

static bool follows_stop(const struct report *self, const struct report_fact *start) {
    REPORT_EACH (fault, self->faults) {
        if (fault->to == start->from && report__is_outage(fault, start->node)) { return true; }
    }
    return false;
}

static const struct report_fact *find_fatal(const struct report *self,
                                            const struct report_fault *fault) {
    const struct report_facts errors = report__facts_of(self, REPORT_ERROR, fault->nodes.nodes[0]);
    REPORT_EACH (error, errors) {
        if (error->at >= fault->from - REPORT_JITTER && error->at < fault->to &&
            report__says(error->line, "event", "node.fatal")) {
            return error;
        }
    }
    return NULL;
}

// Extends the node's previous run, if any, to the time of the crash.
static void add_crash(struct report *self, const struct report_fact *start,
                      struct report_fact *previous) {
    const int64_t alive = previous != NULL ? previous->to : 0;
    const struct report_fact *witness = find_last_contact(self, start, alive);
    if (witness == NULL && alive == 0) { return; }  // its log simply begins here
    if (witness == NULL) {
        witness = report__find_closed(self, start->node, alive - REPORT_JITTER, start->from);
    }
    struct report_fault *fault = report__add_fault(
        self, REPORT_DOWN,
        &(struct report_fact){.node = start->node,
                              .from = MAX(alive, witness != NULL ? witness->from : 0),
                              .to = start->from,
                              .line = witness != NULL ? witness->line : NULL,
                              .end_line = start->line});
    const struct report_fact *fatal = find_fatal(self, fault);
    const char *how = "it crashed or was killed";
    if (fatal != NULL) {
        how = "it stopped on a fatal error";
        report__add_evidence(fault, fatal->line);
        if (witness == NULL) { fault->from = fatal->at; }
    } else if (witness == NULL) {
        how = "it crashed or was killed, possibly later than shown";
        fault->uncertain = true;
    } else if (witness->from > alive + REPORT_QUIET && start->detailed) {
        how = "it restarted, and the log that would say when and why is missing";
        fault->uncertain = true;
    } else if (report__find_closed(self, start->node, fault->from + REPORT_REACTION, fault->to) !=
               NULL) {
        how = "it stopped responding, and later crashed or was killed";
        fault->uncertain = true;  // at first, it may only have been unable to send
    }
    fault->text = report__sentence("%s was down: %s.", REPORT_NODE(start->node), how);
    if (previous != NULL && fault->from <= alive + REPORT_QUIET) {
        previous->to = MAX(alive, fault->from);
    }
}

void report__find_outages(struct report *self) {
    REPORT_EACH (stop, self->facts[REPORT_STOPPING]) {
        add_stop(self, stop);
    }
    struct report_fact *previous = NULL;
    REPORT_EACH (run, self->facts[REPORT_RUN]) {
        if (previous != NULL && previous->node != run->node) { previous = NULL; }
        // A node connects to others before its first start as a member.
        if (report__number(run->line, "boot") > 1 &&
            (previous == NULL || previous->to < run->from) && !follows_stop(self, run)) {
            add_crash(self, run, previous);
        }
        if (previous == NULL || run->to > previous->to) { previous = run; }
    }
    report__extend_open_facts(self);
    REPORT_EACH (pause, self->facts[REPORT_PAUSED]) {
        report__add_fault(self, REPORT_FROZEN, pause)->text =
            report__sentence("%s was frozen: its process was paused, blocked or starved of CPU.",
                             REPORT_NODE(pause->node));
    }
}
