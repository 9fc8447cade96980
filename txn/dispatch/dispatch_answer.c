// SPDX-License-Identifier: Apache-2.0
// Answers and silence. `done` lets the key go on as soon as the removal is proposed. A burial does
// not: the key sleeps until apply tells that the effect has gone.
#include "dataplane/base/mutant.h"
#include "dataplane/obs/metrics.h"
#include "txn/dispatch/dispatch_internal.h"

#include <stdio.h>

enum {
    BACKOFF_TIMES_MAX = 300,
    DOUBLINGS_MAX = 9,
    SUSPECT_TIMES = 4,            // of the visibility time
    BURIALS_SIZE_MAX = 16 << 20,  // of one entry; further effects are buried at their next refusal
};

// --- Failures ---

// The term is a part of it: each leader counts anew.
static uint64_t hash_of(const struct dispatch_lead *lead, const struct command_effect *effect) {
    const uint64_t parts[] = {lead->term, effect->topic, effect->position.commit.v,
                              effect->position.ordinal};
    return hash64(effect->key, hash64(slice_make(parts, sizeof(parts)), 0));
}

struct dispatch_failure dispatch__failure(const struct dispatch_lead *lead,
                                          const struct command_effect *effect) {
    return dispatch_parked_get(&lead->dispatch->parked, hash_of(lead, effect));
}

void dispatch__unpark(struct dispatch_lead *lead, const struct command_effect *effect) {
    dispatch_parked_remove(&lead->dispatch->parked, hash_of(lead, effect));
}

static uint64_t backoff_ns(const struct dispatch *self, uint32_t tries) {
    const uint64_t full =
        self->config.limits.backoff_ns * (tries < DOUBLINGS_MAX ? 1U << tries : BACKOFF_TIMES_MAX);
    return full - env_random(self->config.env) % (full / 4);
}

void dispatch__park(struct dispatch_line *line, const struct command_act *act) {
    struct dispatch *self = line->queue->dispatch;
    struct dispatch_topic *topic = line->queue->topic;
    const struct command_effect effect = dispatch__effect(line);
    const uint64_t hash = hash_of(line->queue->lead, &effect);
    struct dispatch_failure failure = dispatch_parked_get(&self->parked, hash);
    failure.until_ns =
        dispatch__now(self) + (act->later_ms > 0 ? (uint64_t)act->later_ms * DISPATCH_MS
                                                 : backoff_ns(self, failure.tries));
    failure.tries += line->state == DISPATCH_OUT;
    failure.refusals += act->kind == COMMAND_REFUSED;
    dispatch_parked_put(&self->parked, hash, failure);
    dispatch__sleep(line, dispatch_parked_get(&self->parked, hash).until_ns);
    if (act->reason.size > 0) {
        (void)snprintf(topic->reason, sizeof(topic->reason), "%.*s", (int)act->reason.size,
                       act->reason.data);
    }
}

uint64_t dispatch__due_ns(const struct dispatch_lead *lead, const struct command_effect *effect,
                          struct hlc_ts not_before) {
    const struct env *env = lead->dispatch->config.env;
    const uint64_t wall_us = not_before.v == 0 ? 0 : env_wall_us(env);
    if (wall_us < hlc_wall_us(not_before)) {
        return env_now(env) + (hlc_wall_us(not_before) - wall_us) * 1000;
    }
    const uint64_t until_ns = dispatch__failure(lead, effect).until_ns;
    return until_ns != 0 && until_ns > env_now(env) && !MUTANT(WOKEN) ? until_ns : 0;
}

// --- Silence ---

static uint64_t visibility_ns(const struct dispatch_line *line) {
    return (uint64_t)dispatch__settings(line->queue->topic).visibility_ms * DISPATCH_MS;
}

void dispatch__await(struct dispatch_line *line) {
    const struct dispatch *self = line->queue->dispatch;
    timer_stop(self->config.timers, &line->timer);
    if (MUTANT(SENT_ONCE)) { return; }
    timer_by(self->config.timers, &line->timer, dispatch__now(self) + visibility_ns(line));
}

void dispatch__timed_out(struct dispatch_line *line) {
    metrics_count(METRIC_outbox_deliveries_total, "timed_out");
    line->taker->suspect_ns =
        dispatch__now(line->queue->dispatch) + SUSPECT_TIMES * visibility_ns(line);
    dispatch__park(line,
                   &(struct command_act){
                       .reason = SLICE_LITERAL("not acknowledged within the visibility timeout")});
}

// --- Answers ---

static struct dispatch_line *line_of(struct dispatch *self, struct shard_id shard,
                                     const struct command_act *act) {
    return dispatch__line(dispatch__queue(self, shard, act->effect.topic), act->effect.key);
}

// Tells whether the act is the first answer since the line's head was sent.
static bool is_awaited(const struct dispatch_line *line, const struct command_act *act) {
    return line != NULL && line->unanswered &&
           command_position_compare(line->head, act->effect.position) == 0;
}

static bool buries(const struct dispatch_line *line, const struct command_act *act) {
    if (act->kind != COMMAND_REFUSED || !is_awaited(line, act)) { return false; }
    const uint32_t most = dispatch__settings(line->queue->topic).refusals_max;
    return most != 0 && dispatch__failure(line->queue->lead, &act->effect).refusals + 1 >= most;
}

// The mutant removes all effects that were sent up to the position of the one that is done.
static void remove_by_time(const struct dispatch_line *done, struct codec_writer *w) {
    for (const struct dispatch_line *it = done->queue->lines; it != NULL; it = it->hh.next) {
        if (!it->unanswered || command_position_compare(it->head, done->head) >= 0) { continue; }
        command_act_encode(w, &(struct command_act){COMMAND_DONE, .effect = dispatch__effect(it)});
    }
}

void dispatch_entry(struct dispatch *self, struct shard_id shard, struct slice acts,
                    struct codec_writer *w) {
    struct codec_reader r = command_acts_open(acts);
    size_t buried = 0;
    for (struct command_act act; command_acts_next(&r, &act);) {
        const struct dispatch_line *line = line_of(self, shard, &act);
        bool logged = act.kind >= COMMAND_SKIP;
        if (act.kind == COMMAND_DONE) {
            logged = line == NULL || command_position_compare(line->after, act.effect.position) < 0;
            if (MUTANT(REMOVED_BY_TIME) && line != NULL) { remove_by_time(line, w); }
        } else if (buries(line, &act)) {
            buried += line->head_size;
            logged = buried <= BURIALS_SIZE_MAX;
        }
        if (act.kind == COMMAND_BURY) { act.kind = COMMAND_REFUSED; }
        if (logged) { command_act_encode(w, &act); }
    }
}

void dispatch_note(struct dispatch *self, struct shard_id shard, struct slice acts) {
    static const char *const results[] = {
        [COMMAND_DONE] = "done", [COMMAND_LATER] = "later", [COMMAND_REFUSED] = "refused"};
    struct codec_reader r = command_acts_open(acts);
    for (struct command_act act; command_acts_next(&r, &act);) {
        struct dispatch_line *line = line_of(self, shard, &act);
        if (!is_awaited(line, &act) || act.kind >= COMMAND_SKIP) { continue; }
        if (line->state == DISPATCH_OUT) { line->taker->suspect_ns = 0; }
        if (act.kind != COMMAND_WORKING) {
            metrics_count(METRIC_outbox_deliveries_total, results[act.kind]);
        }
        if (act.kind == COMMAND_DONE || (MUTANT(BURY_EARLY) && buries(line, &act))) {
            dispatch__pass(line);
        } else if (act.kind != COMMAND_WORKING) {
            line->unanswered = false;
            dispatch__park(line, &act);
        } else if (line->state == DISPATCH_OUT) {
            dispatch__await(line);
        }
    }
}
