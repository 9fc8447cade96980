// SPDX-License-Identifier: Apache-2.0
// Only the gateway sees all that a consumer holds, across leaders. It therefore reports timeouts
// and disconnects, and separates messages that may crash the consumer from the others.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/subscription/subscription_internal.h"

#include <string.h>

enum { MS = 1000000, SUSPECT_DELAY_MS_MIN = 100, HELD_MAX = 2 * COMMAND_TAKE_ROOM_MAX };

// A message that the consumer has not answered.
struct held {
    uint64_t hash;
    struct subscription *subscription;
    struct command_effect effect;
    uint64_t number;  // among the subscription's deliveries; 0 = it came on an earlier stream
    uint32_t tries;
    uint32_t copies;  // each takes room
    size_t size;
    bool active;
    struct bytes *deferred;  // an exclusive row that waits for the consumer to become idle
    struct timer timer;      // the visibility timeout, or the heartbeat of a deferred row
    struct table_handle hh;
    uint8_t key[];
};

static struct command_topic settings(const struct subscription *self) {
    return self->table->settings(self->table->ctx, self->config.keyspace, self->config.topic);
}

static uint64_t visibility_ns(const struct subscription *self) {
    return (uint64_t)settings(self).visibility_ms * MS;
}

// --- Consumer responses ---

// Adds the subscription to a consumer's response.
static void address(const struct subscription *self, struct command_act *act) {
    act->delivery.gateway = act->kind == COMMAND_DONE ? 0 : self->table->self.v;
    act->delivery.subscription = self->id;
}

static void report(struct subscription *self, struct command_act act) {
    address(self, &act);
    subscription_answers_report(&self->answers, &act);
}

static void report_held(const struct held *held, struct command_act act) {
    act.effect = held->effect;
    act.delivery.tries = held->tries;
    report(held->subscription, act);
}

// --- Held messages ---

static uint64_t hash_of(const struct command_effect *effect) {
    return hash64(effect->key, hash64_u64(effect->position.commit.v) + effect->position.ordinal);
}

static struct held *find(const struct subscription *self, const struct command_effect *effect) {
    const uint64_t hash = hash_of(effect);
    struct held *held;
    HASH_FIND(hh, self->held, &hash, sizeof(hash), held);
    return held;
}

static bool is_claimed(const struct held *held) {
    return held->active || held->deferred != NULL;
}

static void set_timer(struct held *held, uint64_t after_ns) {
    const struct subscriptions *table = held->subscription->table;
    timer_stop(table->timers, &held->timer);
    if (!MUTANT(SENT_ONCE)) {
        timer_by(table->timers, &held->timer, env_now(table->env) + after_ns);
    }
}

static void activate(struct held *held) {
    held->subscription->active += !held->active;
    held->active = true;
    bytes_unref(held->deferred);
    held->deferred = NULL;
    set_timer(held, visibility_ns(held->subscription));
}

static void deactivate(struct subscription *self, struct held *held) {
    self->active -= held->active;
    held->active = false;
    bytes_unref(held->deferred);
    held->deferred = NULL;
    if (self->suspect == held) { self->suspect = NULL; }
    if (self->exclusive == held) { self->exclusive = NULL; }
    timer_stop(self->table->timers, &held->timer);
}

static void release(struct subscription *self, struct held *held) {
    deactivate(self, held);
    self->free += held->copies;
    self->held_size -= held->size;
    HASH_DEL(self->held, held);
    mem_free(held);
}

// Copies that the consumer has not answered still take room.
static void give_up(struct subscription *self, struct held *held) {
    (held->copies > 0 ? deactivate : release)(self, held);
}

static void on_timer(void *ctx) {
    struct held *held = ctx;
    struct subscription *self = held->subscription;
    if (held->deferred != NULL) {
        report_held(held, (struct command_act){.kind = COMMAND_WORKING});
        set_timer(held, visibility_ns(self) / 3);
        return;
    }
    // A hung consumer is stuck on its oldest message, and never starts the others.
    const bool alone =
        self->active == 1 && held->number > self->excused && (!self->hung || held == self->held);
    report_held(held, (struct command_act){COMMAND_TIMED_OUT,
                                           .reason = SLICE_LITERAL(COMMAND_TIMED_OUT_TEXT),
                                           .delivery.alone = alone});
    self->excused = self->delivered;
    self->hung = true;
    give_up(self, held);
}

static struct held *hold(struct subscription *self, const struct command_effect *effect) {
    struct held *held = mem_alloc(sizeof(*held) + effect->key.size);
    *held = (struct held){hash_of(effect), self, *effect, .timer = {.fire = on_timer, .ctx = held}};
    held->effect.key.data = memcpy(held->key, effect->key.data, effect->key.size);
    HASH_ADD(hh, self->held, hash, sizeof(held->hash), held);
    return held;
}

// --- Deliveries ---

// A frozen consumer would let each delivery time out, which counts against the message.
static bool may_deliver(const struct subscription *self) {
    return self->free > 0 && !subscription__is_frozen(self);
}

static void deliver(struct subscription *self, struct held *held,
                    const struct command_outbox_row *row) {
    const size_t size =
        row->key.size + row->emit.payload.size + command_emit_headers_size(&row->emit);
    self->delivered++;
    if (!held->active) { held->number = self->delivered; }
    if (command_retry_is_suspect(&row->retry.counts)) { self->suspect = held; }
    activate(held);
    held->copies++;
    held->size += size;
    self->free--;
    self->held_size += size;
    self->config.deliver(self->config.ctx, row, held->tries);
}

void subscription__accept(struct subscription *self, const struct command_outbox_row *row,
                          uint32_t tries, struct slice encoded) {
    struct command_act back = {
        COMMAND_UNSTARTED, {row->key, self->config.topic, row->position}, .delivery.tries = tries};
    struct held *held = find(self, &back.effect);
    if (held != NULL && is_claimed(held)) {  // a duplicate
        if (held->active && !may_deliver(self) && tries > held->tries) {
            report(self, back);
            return;
        }
        if (tries > held->tries) { held->tries = tries; }
        if (held->active && may_deliver(self)) { deliver(self, held, row); }
        return;
    }
    const bool exclusive =
        command_retry_is_exclusive(&row->retry.counts, settings(self).deliveries_max);
    self->expects_exclusive = exclusive;
    if (!exclusive && self->suspect != NULL && command_retry_is_suspect(&row->retry.counts)) {
        back.later_ms =
            SUSPECT_DELAY_MS_MIN + (uint32_t)(env_random(self->table->env) %
                                              (COMMAND_UNLOGGED_MS_MAX - SUSPECT_DELAY_MS_MIN));
    }
    const bool fits = subscription__has_memory(self, encoded.size);
    if (!fits) {
        MARK("subscription.no_memory");
        self->refused_size = encoded.size;
    }
    // There is no room if the page was overdue.
    if (!fits || !may_deliver(self) || self->exclusive != NULL || back.later_ms != 0 ||
        !subscription__is_published(self, row->position.commit)) {
        report(self, back);
        return;
    }
    if (held == NULL) { held = hold(self, &back.effect); }
    held->tries = tries;
    if (exclusive) { self->exclusive = held; }
    if (exclusive && self->active > 0) {
        held->deferred = bytes_copy(encoded);
        set_timer(held, visibility_ns(self) / 3);
    } else {
        deliver(self, held, row);
    }
}

void subscription__deliver_deferred(struct subscription *self) {
    struct held *held = self->exclusive;
    if (held == NULL || held->deferred == NULL || self->active > 0) { return; }
    if (!may_deliver(self) || settings(self).paused) {
        report_held(held, (struct command_act){.kind = COMMAND_UNSTARTED});
        give_up(self, held);
        return;
    }
    struct bytes *encoded = bytes_ref(held->deferred);
    struct command_outbox_row row;
    struct codec_reader r;
    codec_reader_init(&r, bytes_slice(encoded));
    const bool decoded = command_outbox_next(&r, &row);
    ASSERT(decoded);  // the page was verified
    report_held(held, (struct command_act){.kind = COMMAND_WORKING});
    deliver(self, held, &row);
    bytes_unref(encoded);
}

// --- Answers ---

void subscription_answer(struct subscription *self, const struct command_act *act) {
    struct command_act answer = *act;
    uint32_t *tries = &answer.delivery.tries;
    struct held *held = find(self, &act->effect);
    const bool working = act->kind == COMMAND_WORKING;
    self->hung = false;
    if (held == NULL && working && *tries != 0 && HASH_COUNT(self->held) < HELD_MAX) {
        held = hold(self, &act->effect);
        held->tries = *tries;
    }
    if (held != NULL && (*tries == 0 || working)) { *tries = held->tries; }
    if (held != NULL && working) {
        if (held->deferred == NULL) { activate(held); }
    } else if (held != NULL &&
               (act->kind == COMMAND_DONE || *tries >= held->tries || !is_claimed(held))) {
        release(self, held);
    } else if (held != NULL && held->deferred != NULL) {
        // This late answer may delay or dead-letter the message, so the leader decides again.
        report_held(held, (struct command_act){.kind = COMMAND_UNSTARTED});
        release(self, held);
    }
    address(self, &answer);
    subscription_answers_add(&self->answers, &answer);
}

void subscription_received(struct subscription *self, uint64_t received) {
    const uint64_t now_ns = env_now(self->table->env);
    self->received = received;
    if (now_ns - self->renewed_ns < visibility_ns(self) / 4) { return; }
    self->renewed_ns = now_ns;
    for (struct held *it = self->held; it != NULL; it = it->hh.next) {
        if (!it->active || it->number <= received) { continue; }
        activate(it);
        report_held(it, (struct command_act){.kind = COMMAND_WORKING});
    }
}

void subscription__reclaim(struct subscription *self) {
    for (const struct held *it = self->held; it != NULL; it = it->hh.next) {
        if (is_claimed(it)) { report_held(it, (struct command_act){.kind = COMMAND_WORKING}); }
    }
}

// --- Leaving ---

void subscription__abandon(struct subscription *self) {
    // After a crash, the consumer may have read more than it has reported.
    const uint64_t received = self->closed != NULL ? self->received : UINT64_MAX;
    uint32_t started = 0;
    for (const struct held *it = self->held; it != NULL; it = it->hh.next) {
        started += it->deferred == NULL && it->number <= received;
    }
    for (const struct held *it = self->held; it != NULL; it = it->hh.next) {
        if (!it->active) { continue; }
        struct command_act act = {.kind = COMMAND_UNSTARTED};
        if (self->interrupted) {
            act.later_ms = COMMAND_UNLOGGED_MS_MAX;  // time to reclaim it through another node
        } else if (it->number <= received) {
            act.kind = COMMAND_DISCONNECTED;
            act.reason = SLICE_LITERAL("the consumer disconnected without acknowledging");
            act.delivery.alone = started == 1;
        }
        report_held(it, act);
    }
    subscription__forget_held(self);
}

void subscription__forget_held(struct subscription *self) {
    while (self->held != NULL) {
        release(self, self->held);
    }
}
