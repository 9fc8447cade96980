// SPDX-License-Identifier: Apache-2.0
// Leader changes and their causes. The lines of the old and the new leader are matched by shard and
// term, never by time. A fault is a logged cause only if a leader's stated reason points to it.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

#define KIND(kind) (1U << (kind))
#define ABSENT                                                                                   \
    (KIND(REPORT_DOWN) | KIND(REPORT_STOPPED) | KIND(REPORT_FROZEN) | KIND(REPORT_UNREACHABLE) | \
     KIND(REPORT_PARTITION))

static const struct reason {
    const char *name;
    const char *text;  // about the previous leader
    uint32_t faults;   // the kinds of fault that it points to
} reasons[] = {
    {"leader_silent", "stopped responding", ABSENT},
    {"lease", "lost contact with a quorum", ABSENT},
    {"disk", "had a slow or unhealthy disk", KIND(REPORT_DISK)},
    {"clock", "had an unreliable clock", KIND(REPORT_CLOCK)},
    {"stop", "shut down", KIND(REPORT_STOPPED)},
    {"transfer", "transferred leadership", 0},
    {"higher_term", "learned of a later term", 0},
    {"removed", "was removed as a voter", 0},
    {"state_lost", "diverged and discarded its state", 0},
    {"no_leader", "was no longer leading", 0},
    {NULL, "stepped down", 0},
};

struct change {
    int64_t shard;
    int64_t term;
    int64_t at;
    const struct report_fact *won;   // NULL = no successor is known
    const struct report_fact *lost;  // NULL = the previous leader logged nothing
};

struct changes {
    struct change *items;
    size_t count;
};

static int by_term(const void *left, const void *right) {
    const struct change *a = left;
    const struct change *b = right;
    if (a->shard != b->shard) { return report__compare(a->shard, b->shard); }
    return report__compare(2 * a->term + (a->won == NULL), 2 * b->term + (b->won == NULL));
}

static int by_time(const void *left, const void *right) {
    const int order =
        report__compare(((const struct change *)left)->at, ((const struct change *)right)->at);
    return order != 0 ? order : by_term(left, right);
}

static bool succeeds(const struct change *next, const struct change *last) {
    if (next->won == NULL || last->won != NULL || next->shard != last->shard) { return false; }
    const int64_t previous = report__number(next->won->line, "previous");
    // Failed elections skip terms, but so do leaders whose lines are missing.
    return next->term == last->term + 1 || ((previous == 0 || previous == last->lost->node) &&
                                            llabs(next->at - last->at) <= REPORT_QUIET);
}

static struct changes find_changes(const struct report *self) {
    struct changes all = {
        .items = mem_alloc_array(self->facts[REPORT_WON].count + self->facts[REPORT_LOST].count + 1,
                                 sizeof(*all.items))};
    for (enum report_fact_kind kind = REPORT_WON; kind <= REPORT_LOST; kind++) {
        REPORT_EACH (fact, self->facts[kind]) {
            all.items[all.count++] = (struct change){
                report__number(fact->line, "shard"), report__number(fact->line, "term"), fact->at,
                kind == REPORT_WON ? fact : NULL, kind == REPORT_LOST ? fact : NULL};
        }
    }
    REPORT_SORT(all, by_term);
    size_t kept = 0;
    REPORT_EACH (next, all) {
        if (kept > 0 && succeeds(next, &all.items[kept - 1])) {
            next->lost = all.items[--kept].lost;
        }
        all.items[kept++] = *next;
    }
    all.count = kept;
    REPORT_SORT(all, by_time);
    return all;
}

// If the winner saw silence, the old leader's reason may be a consequence of the election.
static const struct report_fact *witness_of(const struct change *change) {
    if (change->won == NULL) { return change->lost; }
    if (change->lost == NULL) { return change->won; }
    const bool passive = report__says(change->lost->line, "reason", "lease") ||
                         report__says(change->lost->line, "reason", "higher_term");
    return passive && report__says(change->won->line, "reason", "leader_silent") ? change->won
                                                                                 : change->lost;
}

// Returns whether the fault is what the witness observed of the previous leader.
static bool matches(const struct report_fault *fault, const struct report_fact *witness,
                    uint32_t previous) {
    if (report__set_has(&fault->nodes, previous)) {
        return fault->kind != REPORT_PARTITION || witness->node == previous ||
               report__set_has(&fault->peers, witness->node);
    }
    return report__involves(fault, previous) && report__set_has(&fault->nodes, witness->node);
}

static void add_cause(const struct report *self, json_t *entry, const struct report_fact *witness,
                      const struct reason *reason, uint32_t previous) {
    // These reasons do not say which node was absent.
    const bool vague = report__says(witness->line, "reason", "lease") ||
                       report__says(witness->line, "reason", "no_leader");
    const struct report_fault *logged = NULL;
    const struct report_fault *inferred = NULL;
    REPORT_EACH (fault, self->faults) {
        if (fault->from > witness->at + REPORT_JITTER) { break; }
        if (fault->number == 0 || fault->to + REPORT_REACTION < witness->at) { continue; }
        // Noticing an absence takes time.
        if ((reason->faults == ABSENT || vague) && fault->from >= witness->at) { break; }
        if ((reason->faults & KIND(fault->kind)) != 0 && matches(fault, witness, previous)) {
            logged = fault;
        } else if (vague ? (ABSENT & KIND(fault->kind)) != 0
                         : reason->faults != 0 && report__set_has(&fault->nodes, previous)) {
            const bool has_own = inferred != NULL && report__involves(inferred, witness->node);
            inferred = has_own && !report__involves(fault, witness->node) ? inferred : fault;
        }
    }
    if (logged != NULL) {
        report__set_cause(entry, logged, true,
                          report__sentence("%s logged that %s %s.", REPORT_NODE(witness->node),
                                           witness->node == previous ? "it" : REPORT_NODE(previous),
                                           reason->text));
    } else if (inferred != NULL) {
        report__set_cause(
            entry, inferred, false,
            report__sentence(
                "the fault could explain this change and coincides with it, but no log line "
                "links them."));
    }
}

static json_t *describe(const struct change *change, const struct reason *reason,
                        uint32_t previous) {
    if (change->won == NULL) {
        return report__sentence("%s %s. The logs show no successor.", REPORT_NODE(previous),
                                reason->text);
    }
    const uint32_t leader = change->won->node;
    if (previous == 0) {
        return report__sentence("%s was elected because the shard had no leader.",
                                REPORT_NODE(leader));
    }
    if (previous == leader) {
        return report__sentence("%s was reelected after it %s.", REPORT_NODE(leader), reason->text);
    }
    return report__sentence("%s took over because %s %s.", REPORT_NODE(leader),
                            REPORT_NODE(previous), reason->text);
}

static void add_change(const struct report *self, json_t *list, const struct change *change) {
    const struct report_fact *witness = witness_of(change);
    const uint32_t previous = change->lost != NULL
                                  ? change->lost->node
                                  : (uint32_t)report__number(witness->line, "previous");
    json_t *entry = report__add_entry(list, 'L', change->won != NULL ? "leader" : "stepdown",
                                      change->won != NULL ? change->won : witness);
    const char *name = report__copy_field(entry, "reason", witness->line, "reason");
    const struct reason *reason = reasons;
    while (reason->name != NULL && strcmp(reason->name, name) != 0) {
        reason++;
    }
    (void)json_object_set_new(entry, "text", describe(change, reason, previous));
    cli_json_u64(entry, "shard", (uint64_t)change->shard);
    const int64_t keyspace =
        change->won != NULL ? report__number(change->won->line, "keyspace") : 0;
    if (keyspace != 0) { report__set_keyspace(self, entry, keyspace); }
    cli_json_u64(entry, "term", (uint64_t)change->term);
    cli_json_u64(entry, "previous", previous);
    if (change->won != NULL && change->lost != NULL) {
        (void)json_array_insert_new(json_object_get(entry, "evidence"), 0,
                                    json_string(change->lost->line));
    }
    add_cause(self, entry, witness, reason, previous);
}

json_t *report__leader_changes(struct report *self) {
    const int64_t until =
        MIN(self->facts[REPORT_WON].rank_limit, self->facts[REPORT_LOST].rank_limit);
    struct changes all = find_changes(self);
    json_t *list = json_array();
    REPORT_EACH (change, all) {
        // A shard that was merged or erased needs no successor.
        if (change->won == NULL && report__says(change->lost->line, "reason", "removed")) {
            continue;
        }
        const int64_t began = MIN(change->at, witness_of(change)->at);
        if (change->at < until && report__in_window(self, began, change->at)) {
            add_change(self, list, change);
        }
    }
    if (until <= self->to) {
        report__note(
            self,
            report__sentence(
                "leader changes from %s on are counted but not listed. Use --from to see them.",
                REPORT_TIME(until)));
    }
    mem_free(all.items);
    return list;
}
