// SPDX-License-Identifier: Apache-2.0
// The slowest calls. A call logs what it waited for, but not why that was slow, so a link to a
// fault is always inferred.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"

#include <string.h>

static const struct wait {
    const char *name;
    const char *text;
    enum report_fault_kind first;  // the range of faults that could explain it
    enum report_fault_kind last;
    bool anywhere;  // also on a node that the call did not contact
} waits[] = {
    {"leader", "a leader", REPORT_DOWN, REPORT_DISK, true},
    {"replication", "a quorum to replicate", REPORT_DOWN, REPORT_DISK, true},
    {"lock", "a lock", REPORT_DOWN, REPORT_DISK, false},
    {"resolve", "the outcome of an earlier attempt", REPORT_DOWN, REPORT_DISK, false},
    {"peer", "another node", REPORT_DOWN, REPORT_DISK, false},
    {"disk", "the disk", REPORT_DISK, REPORT_DISK, false},
    {"overload", "capacity at the leader", REPORT_DISK, REPORT_DISK, false},
    {"limit", "its keyspace's rate limit", REPORT_DISK, REPORT_DOWN, false},  // no fault
    {"clock", "a clock check", REPORT_CLOCK, REPORT_CLOCK, false},
    {"node", "its own node", REPORT_FROZEN, REPORT_FROZEN, false},
    {NULL, "an unknown cause", REPORT_FROZEN, REPORT_FROZEN, false},
};

// Prefers a fault on a node that the call contacted, and then the most recent one.
static void add_cause(const struct report *self, json_t *entry, const struct report_fact *call,
                      const struct wait *wait) {
    const uint32_t asked = (uint32_t)report__number(call->line, "asked");
    const struct report_fault *near = NULL;
    const struct report_fault *other = NULL;
    REPORT_EACH (fault, self->faults) {
        if (fault->from > call->to) { break; }
        if (fault->number == 0 || fault->to < call->from || fault->kind < wait->first ||
            fault->kind > wait->last) {
            continue;
        }
        // A wrong clock delays other work only while its node hands over its leaderships.
        if (fault->kind == REPORT_CLOCK && wait->first != REPORT_CLOCK &&
            fault->from + REPORT_REACTION < call->from) {
            continue;
        }
        if (report__involves(fault, asked) || report__involves(fault, call->node)) {
            near = fault;
        } else if (wait->anywhere) {
            other = fault;
        }
    }
    if (near != NULL || other != NULL) {
        report__set_cause(
            entry, near != NULL ? near : other, false,
            report__sentence(
                "the call waited for %s during this fault, but no log line links them.",
                wait->text));
    }
}

static void add_call(const struct report *self, json_t *list, const struct report_fact *call) {
    static const char *const copied[] = {"keyspace", "txn", "holder", "trace"};
    json_t *entry = report__add_entry(list, 'S', "slow", call);
    const char *method = report__copy_field(entry, "method", call->line, "method");
    const char *status = report__copy_field(entry, "status", call->line, "status");
    const char *waited = report__copy_field(entry, "waited", call->line, "waited");
    for (size_t i = 0; i < sizeof(copied) / sizeof(copied[0]); i++) {
        (void)report__copy_field(entry, copied[i], call->line, copied[i]);
    }
    const int64_t shard = report__number(call->line, "shard");
    if (shard != 0) { cli_json_u64(entry, "shard", (uint64_t)shard); }
    const struct wait *wait = waits;
    while (wait->name != NULL && strcmp(wait->name, waited) != 0) {
        wait++;
    }
    const char *holder = strcmp(waited, "lock") == 0 ? report__string(entry, "holder") : "";
    const bool failed = strcmp(status, "OK") != 0;
    (void)json_object_set_new(
        entry, "text",
        report__sentence("%s on %s waited for %s%s%s%s%s.", method, REPORT_NODE(call->node),
                         wait->text, holder[0] != '\0' ? " held by transaction " : "", holder,
                         failed ? ", and ended with " : "", failed ? status : ""));
    add_cause(self, entry, call, wait);
}

json_t *report__slow_calls(struct report *self) {
    struct report_facts *calls = &self->facts[REPORT_CALL];
    json_t *list = json_array();
    REPORT_SORT(*calls, report__by_rank);
    REPORT_EACH (call, *calls) {
        add_call(self, list, call);
    }
    if (self->calls.logged > (int64_t)calls->count) {
        report__note(self,
                     report__sentence(
                         "only the %zu slowest calls are listed. The totals include all of them.",
                         calls->count));
    }
    return list;
}
