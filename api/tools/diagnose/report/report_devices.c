// SPDX-License-Identifier: Apache-2.0
// Faults of clocks and disks. Each node detects and logs its own.
#include "api/tools/diagnose/report/report_internal.h"

#include <string.h>

static void describe_skew(struct report_fault *fault, int64_t offset_ms, bool stepped) {
    fault->offset_ms = offset_ms;
    fault->text = report__sentence("the clock of %s %s %s %s.", REPORT_NODES(&fault->nodes),
                                   stepped ? "stepped, and was" : "was",
                                   REPORT_DURATION(llabs(offset_ms) * 1000),
                                   offset_ms > 0 ? "ahead" : "behind");
}

static bool includes(const struct report_fact *skew, const struct report_fact *step) {
    return step->at >= skew->from - REPORT_SECOND && step->at <= skew->to + REPORT_SECOND;
}

static void add_skew(struct report *self, const struct report_fact *skew) {
    struct report_fault *fault = report__add_fault(self, REPORT_CLOCK, skew);
    const struct report_facts steps = report__facts_of(self, REPORT_STEPPED, skew->node);
    bool stepped = false;
    REPORT_EACH (step, steps) {
        if (!includes(skew, step)) { continue; }
        stepped |= step->at <= skew->from + REPORT_JITTER;
        fault->from = MIN(fault->from, step->from);
        report__add_evidence(fault, step->line);
    }
    describe_skew(fault,
                  report__number(skew->end_line != NULL ? skew->end_line : skew->line, "by_ms"),
                  stepped);
}

// A step without skew was small or brief, or came before the node reached a majority.
static void add_step(struct report *self, const struct report_fact *step) {
    const struct report_facts skews = report__facts_of(self, REPORT_SKEWED, step->node);
    REPORT_EACH (skew, skews) {
        if (includes(skew, step)) { return; }
    }
    struct report_fault *fault = report__add_fault(self, REPORT_CLOCK, step);
    fault->from = fault->to;
    fault->offset_ms = report__number(step->line, "by_ms");
    const int64_t size = llabs(fault->offset_ms) * 1000;
    fault->text =
        report__sentence("the clock of %s stepped %s by %s.", REPORT_NODE(step->node),
                         fault->offset_ms > 0 ? "forward" : "back", REPORT_DURATION(size));
}

static void note_jump(struct report *self, const struct report_fact *jump) {
    const int64_t by = report__number(jump->line, "by_ms") * 1000;
    if (!report__in_window(self, jump->at + MIN(by, 0), jump->at + MAX(by, 0))) { return; }
    report__note(
        self, report__sentence(
                  "at %s, %s adopted the majority's new time, %s %s", REPORT_TIME(jump->at),
                  REPORT_NODE(jump->node), REPORT_DURATION(llabs(by)),
                  by > 0 ? "later." : "earlier. Entries in the repeated period are unreliable."));
}

// Older releases give the offset only in a sentence, and do not correct their timestamps.
static void add_quarantine(struct report *self, const struct report_fact *fact) {
    static const char start[] = "the clock is ";
    const char *sentence = strstr(fact->line, start);
    if (sentence == NULL || report__is_detailed(self, fact->node, fact->at)) { return; }
    const int64_t ms =
        (int64_t)MIN(strtoull(sentence + strlen(start), NULL, 10), (uint64_t)REPORT_NEVER / 1000);
    struct report_fault *fault = report__add_fault(self, REPORT_CLOCK, fact);
    fault->uncertain = true;
    describe_skew(fault, strstr(sentence, " ahead ") != NULL ? ms : -ms, false);
}

void report__find_clock_and_disk_faults(struct report *self) {
    static const struct {
        enum report_fact_kind fact;
        enum report_fault_kind fault;
        const char *before;
        const char *after;
    } plain[] = {
        {REPORT_DISPUTED, REPORT_CLOCK, "the clocks that",
         "could reach disagreed, and no majority showed which was right"},
        {REPORT_DISK_SLOW, REPORT_DISK, "the disk of", "was slow to sync the Raft log"},
        {REPORT_DISK_FULL, REPORT_DISK, "the disk of", "was full"},
        {REPORT_STALLED, REPORT_DISK, "writes on", "stalled because compaction fell behind"},
    };
    REPORT_EACH (skew, self->facts[REPORT_SKEWED]) {
        add_skew(self, skew);
    }
    REPORT_EACH (step, self->facts[REPORT_STEPPED]) {
        add_step(self, step);
    }
    REPORT_EACH (jump, self->facts[REPORT_ADOPTED]) {
        note_jump(self, jump);
    }
    REPORT_EACH (fact, self->facts[REPORT_QUARANTINED]) {
        add_quarantine(self, fact);
    }
    for (size_t i = 0; i < sizeof(plain) / sizeof(plain[0]); i++) {
        REPORT_EACH (fact, self->facts[plain[i].fact]) {
            report__add_fault(self, plain[i].fault, fact)->text = report__sentence(
                "%s %s %s.", plain[i].before, REPORT_NODE(fact->node), plain[i].after);
        }
    }
}
