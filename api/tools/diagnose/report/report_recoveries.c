// SPDX-License-Identifier: Apache-2.0
// When the replicas had converged again. Each leader knows this only for its own shards, so an
// episode lasts until the last node has logged the end of `replicas.degraded`.
#include "api/toolkit/base/cli.h"
#include "api/tools/diagnose/report/report_internal.h"

#include <string.h>

// New shards and replica moves cause shorter lags, which matter only during a fault.
#define UNEXPLAINED_MIN (5 * REPORT_SECOND)

struct episode {
    struct report_fact period;
    struct report_set observers;
    struct report_set waiting;     // nodes whose logs end before they saw convergence
    struct report_set leaderless;  // nodes that lacked a leader for longer than an election
    int64_t leaderless_max;
    int64_t unobserved_until;  // if the last observer went down: its return
};

// A node that went down hands the question to its peers. Returns the end of that outage, or 0.
static int64_t outage_end(const struct report *self, const struct report_fact *lag) {
    int64_t end = 0;
    REPORT_EACH (fault, self->faults) {
        if (fault->from > (end != 0 ? end + REPORT_SECOND : lag->to + REPORT_QUIET)) { break; }
        if (fault->kind < REPORT_FROZEN && report__is_outage(fault, lag->node) &&
            fault->to >= lag->to) {
            end = fault->to;
        }
    }
    return end;
}

static void extend(const struct report *self, struct episode *episode,
                   const struct report_fact *lag) {
    if (episode->observers.count == 0) { episode->period = *lag; }
    report__set_add(&episode->observers, lag->node);
    const int64_t leaderless =
        report__number(lag->end_line != NULL ? lag->end_line : lag->line, "leaderless_ms") * 1000;
    if (leaderless >= REPORT_REACTION) {
        report__set_add(&episode->leaderless, lag->node);
        episode->leaderless_max = MAX(episode->leaderless_max, leaderless);
    }
    const int64_t back = lag->open ? outage_end(self, lag) : 0;
    if (lag->open && back == 0 && report__removed_at(self, lag->node) == REPORT_NEVER) {
        report__set_add(&episode->waiting, lag->node);
    }
    if (lag->to >= episode->period.to) {
        episode->period.to = lag->to;
        episode->period.open = lag->open;
        episode->period.end_line = lag->end_line;
        episode->unobserved_until = back;
    }
}

// Returns the fault that ended last, or NULL.
static const struct report_fault *find_faults(const struct report *self,
                                              const struct report_fact *period, json_t *ids) {
    const struct report_fault *last = NULL;
    REPORT_EACH (fault, self->faults) {
        if (fault->from > period->to) { break; }
        if (fault->number == 0 || fault->kind == REPORT_CLOCK ||
            fault->to + REPORT_SECOND < period->from) {
            continue;
        }
        if (json_array_size(ids) < REPORT_SET_MAX) {
            (void)json_array_append_new(ids, json_sprintf("F%u", fault->number));
        }
        if (!fault->open && fault->to <= period->to && (last == NULL || fault->to > last->to)) {
            last = fault;
        }
    }
    return last;
}

static struct report_set nodes_without_log(const json_t *missing_logs, int64_t time) {
    struct report_set nodes = {0};
    for (size_t i = 0; i < json_array_size(missing_logs); i++) {
        const json_t *gap = json_array_get(missing_logs, i);
        if (report__integer(gap, "from_us") <= time && time <= report__integer(gap, "to_us") &&
            strcmp(report__string(gap, "reason"), "suppressed") != 0) {
            report__set_add(&nodes, (uint32_t)json_integer_value(
                                        json_array_get(json_object_get(gap, "nodes"), 0)));
        }
    }
    return nodes;
}

static json_t *describe(const struct episode *episode, const struct report_fault *last,
                        const struct report_set *unknown) {
    const struct report_fact *period = &episode->period;
    if (period->open) {
        return report__sentence(
            "replicas had not converged by the last report from %s.",
            REPORT_NODES(episode->waiting.count > 0 ? &episode->waiting : &episode->observers));
    }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_addf(&text, "replicas had converged by %s", REPORT_TIME(period->to));
    if (last != NULL) {
        text_addf(&text, ", %s after F%u ended", REPORT_DURATION(period->to - last->to),
                  last->number);
    }
    if (unknown->count > 0) {
        text_addf(&text, ". No log confirms this for shards led by %s", REPORT_NODES(unknown));
    }
    if (episode->leaderless.count > 0) {
        text_addf(&text, ". For %s%s, %s could not reach the leader of some shards",
                  episode->leaderless.count > 1 ? "up to " : "",
                  REPORT_DURATION(episode->leaderless_max), REPORT_NODES(&episode->leaderless));
    }
    json_t *sentence = report__sentence("%s.", text_string(&text));
    buf_deinit(&text);
    return sentence;
}

static void add_episode(const struct report *self, json_t *list, struct episode *episode,
                        const json_t *missing_logs) {
    struct report_fact *period = &episode->period;
    period->open |= episode->waiting.count > 0;
    if (episode->observers.count == 0 || period->from >= self->known_until ||
        !report__may_overlap(self, period, &episode->observers)) {
        return;
    }
    json_t *ids = json_array();
    const struct report_fault *last = find_faults(self, period, ids);
    if (json_array_size(ids) > 0 || period->to - period->from >= UNEXPLAINED_MIN) {
        const struct report_set unknown =
            nodes_without_log(missing_logs, MIN(period->to, self->to));
        json_t *entry = report__add_entry(list, 'R', "degraded", period);
        (void)json_object_set_new(entry, "nodes", report__set_json(&episode->observers));
        (void)json_object_set_new(entry, "text", describe(episode, last, &unknown));
        (void)json_object_set(entry, "faults", ids);
        cli_json_bool(entry, "uncertain", unknown.count > 0);
    }
    json_decref(ids);
}

json_t *report__recoveries(struct report *self, const json_t *missing_logs) {
    json_t *list = json_array();
    struct episode episode = {0};
    REPORT_SORT(self->facts[REPORT_DEGRADED], report__by_start);
    REPORT_EACH (lag, self->facts[REPORT_DEGRADED]) {
        if (lag->from >= report__removed_at(self, lag->node)) { continue; }
        // Nodes check about twice a second, so a lag can pass from one leader to the next unseen.
        if (lag->from > MAX(episode.period.to, episode.unobserved_until) + REPORT_SECOND) {
            add_episode(self, list, &episode, missing_logs);
            episode = (struct episode){0};
        }
        extend(self, &episode, lag);
    }
    add_episode(self, list, &episode, missing_logs);
    return list;
}
