// SPDX-License-Identifier: Apache-2.0
// Answers and silence. `done` lets the key go on as soon as the removal is proposed. A burial does
// not: the key sleeps until apply tells that the effect has gone.
#include "dataplane/base/mutant.h"
#include "dataplane/obs/metrics.h"
#include "txn/dispatch/dispatch_internal.h"

#include <stdio.h>

enum {
    SUSPECT_TIMES = 4,  // of the visibility time
    // Of the records that one entry rewrites. A correct gateway sends fewer failures.
    COPIED_SIZE_MAX = 2 * COMMAND_FAILURES_MAX * COMMAND_EFFECT_PAYLOAD_SIZE_MAX,
};

static void set_reason(struct dispatch_topic *topic, struct slice reason) {
    if (reason.size == 0) { return; }
    (void)snprintf(topic->reason, sizeof(topic->reason), "%.*s", (int)reason.size, reason.data);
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

static void note_timeout(const struct dispatch_line *line) {
    metrics_count(METRIC_outbox_deliveries_total, "timed_out");
    line->taker->suspect_ns =
        dispatch__now(line->queue->dispatch) + SUSPECT_TIMES * visibility_ns(line);
}

// The gateway reports the timeout too, and only its report counts as a failure.
void dispatch__timed_out(struct dispatch_line *line) {
    note_timeout(line);
    set_reason(line->queue->topic, SLICE_LITERAL(COMMAND_TIMED_OUT_TEXT));
    dispatch__park(line, true);
}

// --- Answers ---

static struct dispatch_line *line_of(struct dispatch *self, struct shard_id shard,
                                     const struct command_act *act) {
    return dispatch__line(dispatch__queue(self, shard, act->effect.topic), act->effect.key);
}

static bool is_out(const struct dispatch_line *line, const struct command_act *act) {
    return dispatch__is_awaited(line, act) && line->state == DISPATCH_OUT;
}

static bool is_held_elsewhere(const struct dispatch_line *line, const struct command_act *act) {
    return is_out(line, act) && act->delivery.gateway != 0 &&
           line->taker->name[1] != act->delivery.subscription;
}

static bool is_superseded(const struct dispatch_line *line, const struct command_act *act) {
    return is_out(line, act) && act->delivery.tries != 0 && act->delivery.tries < line->tries;
}

// A subscription can give up only what it still holds, whereas a verdict may come from any.
static bool is_failure(const struct dispatch_line *line, const struct command_act *act) {
    return command_act_retries(act->kind) &&
           (command_act_is_nack(act->kind) || !is_held_elsewhere(line, act) ||
            MUTANT(FORMER_HOLDER_RELEASES));
}

static bool is_removed(const struct dispatch_line *line, const struct command_act *act) {
    return line != NULL && command_position_compare(act->effect.position, line->after) <= 0 &&
           (!line->removing || MUTANT(CONFIRMED_EARLY));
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
    size_t copied = 0;
    for (struct command_act act; command_acts_next(&r, &act);) {
        struct dispatch_line *line = line_of(self, shard, &act);
        if (act.kind == COMMAND_DONE && !is_removed(line, &act)) {
            if (MUTANT(REMOVED_BY_TIME) && line != NULL) { remove_by_time(line, w); }
            command_act_encode(w, &act);
        } else if (command_act_amends(act.kind)) {
            if (act.kind == COMMAND_BURY) { act.kind = COMMAND_REFUSED; }
            command_act_encode(w, &act);
        } else if (is_failure(line, &act) && copied < COPIED_SIZE_MAX) {
            const bool dead = dispatch__fail(dispatch__lead(self, shard), line, &act, w);
            if (dead && MUTANT(BURY_EARLY) && is_out(line, &act)) { dispatch__pass(line); }
            copied += self->record.size > 0 ? self->record.size : COMMAND_EFFECT_PAYLOAD_SIZE_MAX;
        }
    }
}

// --- Reclaiming ---

struct dispatch_keepalive {
    struct command_position position;
    struct command_delivery delivery;
};

// Reads the retry state of a message, provided that it is the first of its key.
static enum status read_head(struct dispatch_queue *queue, const struct command_effect *effect,
                             struct dispatch_failure *out) {
    const struct dispatch_line *line = dispatch__line(queue, effect->key);
    struct command_effect behind = {.key = effect->key, .topic = effect->topic};
    struct command_outbox_row row;
    struct outbox_walk walk;
    struct slice record;
    if (line != NULL) { behind.position = line->after; }
    outbox_walk_open(&walk, apply_effects(queue->dispatch->config.apply, queue->lead->shard),
                     behind);
    outbox_walk_confine(&walk);
    const bool known = line != NULL && line->head.commit.v != 0;
    enum status st = known ? outbox_walk_to(&walk, line->head) : outbox_walk_next(&walk);
    if (st == STATUS_OK) {
        const bool first = command_position_compare(walk.at.position, effect->position) == 0;
        st = first ? outbox_walk_read(&walk, &record, &row) : STATUS_NOT_FOUND;
    }
    if (st == STATUS_OK) { *out = dispatch__failure(queue->lead, effect, &row.retry); }
    outbox_walk_close(&walk);
    return st;
}

// Keeps the keepalive until the key's first message is known, so that no other consumer gets it.
static void postpone(struct dispatch_queue *queue, const struct command_act *act) {
    struct dispatch_line *line = dispatch__line(queue, act->effect.key);
    if (line == NULL) { line = dispatch__line_create(queue, act->effect.key); }
    if (line->keepalive == NULL) { line->keepalive = mem_alloc(sizeof(*line->keepalive)); }
    *line->keepalive = (struct dispatch_keepalive){act->effect.position, act->delivery};
    dispatch__sleep(line, dispatch__now(queue->dispatch) + DISPATCH_MISS_NS);
}

// Assigns a message to the subscription that is working on it, unless that delivery is over.
static void reclaim(struct dispatch *self, struct shard_id shard, const struct command_act *act) {
    struct dispatch_topic *topic =
        dispatch__topic(self, shard_keyspace_of(act->effect.key), act->effect.topic);
    struct dispatch_taker *taker =
        dispatch__taker(topic, (struct node_id){act->delivery.gateway}, act->delivery.subscription);
    struct dispatch_queue *queue = dispatch__queue_open(topic, shard);
    struct dispatch_failure failure;
    if (queue == NULL) { return; }
    const enum status st = read_head(queue, &act->effect, &failure);
    if (st == STATUS_NOT_CACHED) { postpone(queue, act); }
    if (st != STATUS_OK) { return; }
    struct dispatch_line *line = dispatch__line(queue, act->effect.key);
    const uint32_t delivery = dispatch__delivery_of(self, line, act, &failure);
    if (delivery < failure.tries || !command_retry_is_open(&failure.counts, delivery)) { return; }
    if (line == NULL) { line = dispatch__line_create(queue, act->effect.key); }
    dispatch__move(line, DISPATCH_IDLE);  // off the list of its former taker
    mem_free(line->keepalive);
    line->keepalive = NULL;
    line->head = act->effect.position;
    line->more = true;
    line->unanswered = true;
    line->tries = delivery;
    line->taker = taker;
    dispatch__move(line, DISPATCH_OUT);
    dispatch__await(line);
}

bool dispatch__retry_keepalive(struct dispatch_line *line) {
    struct command_act act = {COMMAND_WORKING, dispatch__effect(line),
                              .delivery = line->keepalive->delivery};
    act.effect.position = line->keepalive->position;
    mem_free(line->keepalive);
    line->keepalive = NULL;
    reclaim(line->queue->dispatch, line->queue->lead->shard, &act);
    return line->state != DISPATCH_READY;
}

static void note_working(struct dispatch *self, struct shard_id shard,
                         const struct command_act *act) {
    struct dispatch_line *line = line_of(self, shard, act);
    if (is_out(line, act) && (act->delivery.tries == 0 || !is_held_elsewhere(line, act))) {
        line->taker->suspect_ns = 0;
        dispatch__await(line);
    } else if (act->delivery.gateway != 0 && !is_superseded(line, act)) {
        reclaim(self, shard, act);
    }
}

// --- After the proposal ---

static void note_outcome(struct dispatch_line *line, const struct command_act *act) {
    static const char *const results[COMMAND_ACT_KIND_COUNT] = {[COMMAND_DONE] = "done",
                                                                [COMMAND_LATER] = "later",
                                                                [COMMAND_REFUSED] = "refused",
                                                                [COMMAND_UNSTARTED] = "unstarted",
                                                                [COMMAND_DISCONNECTED] =
                                                                    "disconnected"};
    if (act->kind == COMMAND_TIMED_OUT) {
        if (line->state == DISPATCH_OUT) { note_timeout(line); }
        return;
    }
    metrics_count(METRIC_outbox_deliveries_total, results[act->kind]);
    // The gateway hands messages back on its own, so that is no sign of a live consumer.
    if (line->state == DISPATCH_OUT && act->kind != COMMAND_UNSTARTED) {
        line->taker->suspect_ns = 0;
    }
    line->unanswered = act->kind == COMMAND_DISCONNECTED;
}

static void note_failure(struct dispatch_queue *queue, const struct command_act *act) {
    struct dispatch_line *line = dispatch__line(queue, act->effect.key);
    const uint64_t until_ns = dispatch__failure(queue->lead, &act->effect, NULL).until_ns;
    set_reason(queue->topic, act->reason);
    if (line == NULL) {
        if (until_ns != 0) { dispatch__walk_by(queue, act->effect.key, until_ns); }
    } else if (command_position_compare(line->head, act->effect.position) == 0 &&
               !is_superseded(line, act)) {
        if (line->unanswered) { note_outcome(line, act); }
        dispatch__sleep(line, until_ns);
    }
}

void dispatch_note(struct dispatch *self, struct shard_id shard, struct slice acts) {
    struct codec_reader r = command_acts_open(acts);
    for (struct command_act act; command_acts_next(&r, &act);) {
        struct dispatch_queue *queue = dispatch__queue(self, shard, act.effect.topic);
        struct dispatch_line *line = dispatch__line(queue, act.effect.key);
        if (act.kind == COMMAND_WORKING) {
            note_working(self, shard, &act);
        } else if (act.kind == COMMAND_DONE && dispatch__is_awaited(line, &act)) {
            note_outcome(line, &act);
            dispatch__pass(line);
        } else if (queue != NULL && is_failure(line, &act)) {
            note_failure(queue, &act);
        }
    }
}
