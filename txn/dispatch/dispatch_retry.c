// SPDX-License-Identifier: Apache-2.0
// The leader computes retry state and logs the result. Its table in memory runs ahead of the
// records, and keeps delays on the monotonic clock.
#include "dataplane/base/utf8.h"
#include "txn/dispatch/dispatch_internal.h"

#include <stdio.h>

enum { BACKOFF_TIMES_MAX = 300, DOUBLINGS_MAX = 9 };

// --- State ---

// Includes the term, because other leaders may have changed the record since an earlier one.
static uint64_t hash_of(const struct dispatch_lead *lead, const struct command_effect *effect) {
    const uint64_t parts[] = {lead->shard.v, lead->term, effect->topic, effect->position.commit.v,
                              effect->position.ordinal};
    return hash64(effect->key, hash64(slice_make(parts, sizeof(parts)), 0));
}

static void remember(const struct dispatch_lead *lead, const struct command_effect *effect,
                     struct dispatch_failure failure) {
    dispatch_parked_put(&lead->dispatch->parked, hash_of(lead, effect), failure);
}

struct dispatch_failure dispatch__failure(const struct dispatch_lead *lead,
                                          const struct command_effect *effect,
                                          const struct command_retry *stored) {
    const struct dispatch *self = lead->dispatch;
    struct dispatch_failure failure = dispatch_parked_get(&self->parked, hash_of(lead, effect));
    if (stored == NULL) { return failure; }
    const bool lacks_record = failure.until_ns != 0 && !failure.has_record;
    failure.has_record = true;
    if (stored->due_us == 0) {
        if (lacks_record) { remember(lead, effect, failure); }
        return failure;
    }
    const bool is_behind = failure.counts.last < stored->counts.last;
    if (is_behind) {
        failure.counts = stored->counts;
        failure.refusals = stored->refusals;
    }
    if (failure.tries < failure.counts.last) { failure.tries = failure.counts.last; }
    const uint64_t wall_us = env_wall_us(self->config.env);
    if (failure.until_ns == 0 && wall_us < stored->due_us) {
        const uint64_t left_us = stored->due_us - wall_us;
        const uint64_t delay_us = UINT64_C(1000) * stored->delay_ms;
        failure.until_ns = dispatch__now(self) + 1000 * (left_us < delay_us ? left_us : delay_us);
        remember(lead, effect, failure);
    } else if (is_behind || lacks_record) {
        remember(lead, effect, failure);
    }
    return failure;
}

void dispatch__unpark(struct dispatch_lead *lead, const struct command_effect *effect) {
    dispatch_parked_remove(&lead->dispatch->parked, hash_of(lead, effect));
}

static uint64_t backoff_ns(const struct dispatch *self, uint32_t delivery) {
    const uint32_t doublings = delivery - 1;
    const uint64_t full = self->config.limits.backoff_ns *
                          (doublings < DOUBLINGS_MAX ? 1U << doublings : BACKOFF_TIMES_MAX);
    return full - env_random(self->config.env) % (full / 4);
}

void dispatch__park(struct dispatch_line *line, bool backs_off) {
    const struct dispatch_lead *lead = line->queue->lead;
    const struct command_effect effect = dispatch__effect(line);
    struct dispatch_failure failure = dispatch__failure(lead, &effect, NULL);
    failure.tries = line->tries;
    failure.until_ns = dispatch__now(lead->dispatch) +
                       (backs_off ? backoff_ns(lead->dispatch, line->tries) : DISPATCH_MS);
    remember(lead, &effect, failure);
    dispatch__sleep(line, dispatch__failure(lead, &effect, NULL).until_ns);
}

uint64_t dispatch__due_ns(const struct dispatch_lead *lead, const struct command_effect *effect,
                          const struct command_outbox_row *row) {
    const struct env *env = lead->dispatch->config.env;
    const uint64_t not_before_us = hlc_wall_us(row->emit.not_before);
    const uint64_t wall_us = not_before_us == 0 ? 0 : env_wall_us(env);
    if (wall_us < not_before_us) { return env_now(env) + (not_before_us - wall_us) * 1000; }
    const uint64_t until_ns = dispatch__failure(lead, effect, &row->retry).until_ns;
    return until_ns != 0 && until_ns > env_now(env) ? until_ns : 0;
}

// --- Counting ---

uint32_t dispatch__delivery_of(const struct dispatch *self, const struct dispatch_line *line,
                               const struct command_act *act,
                               const struct dispatch_failure *failure) {
    if (act->delivery.tries != 0) { return act->delivery.tries; }
    if (dispatch__is_awaited(line, act)) { return line->tries; }
    if (act->delivery.gateway == 0) { return 0; }  // it names no delivery, and is not awaited
    return failure->tries + (failure->until_ns <= dispatch__now(self));
}

// Returns false for a duplicate.
static bool count(struct dispatch_failure *failure, const struct command_act *act,
                  uint32_t delivery) {
    if (act->kind == COMMAND_UNSTARTED) {
        return command_retry_is_open(&failure->counts, delivery);
    }
    if (failure->tries < delivery) { failure->tries = delivery; }
    if (act->kind == COMMAND_TIMED_OUT || act->kind == COMMAND_DISCONNECTED) {
        return command_retry_count_abandoned(&failure->counts, delivery, act->delivery.alone);
    }
    if (!command_retry_count_answer(&failure->counts, delivery)) { return false; }
    failure->refusals += act->kind == COMMAND_REFUSED;
    return true;
}

// --- The log entry ---

static void log_state(const struct dispatch *self, const struct command_effect *effect,
                      const struct dispatch_failure *failure, struct codec_writer *w) {
    const uint64_t now_ns = dispatch__now(self);
    const uint64_t left_ms =
        failure->until_ns > now_ns ? (failure->until_ns - now_ns) / DISPATCH_MS + 1 : 0;
    const struct command_retry retry = {failure->counts, failure->refusals,
                                        left_ms < UINT32_MAX ? (uint32_t)left_ms : UINT32_MAX,
                                        env_wall_us(self->config.env) + 1000 * left_ms};
    command_act_encode(w, &(struct command_act){COMMAND_RETRY, *effect, .retry = retry});
}

static struct slice limit_reason(uint32_t limit, struct slice cause,
                                 char out[COMMAND_REASON_SIZE_MAX + 1]) {
    (void)snprintf(out, COMMAND_REASON_SIZE_MAX + 1, "delivery limit of %u reached%s%.*s", limit,
                   cause.size > 0 ? ": " : "", (int)cause.size,
                   cause.size > 0 ? (const char *)cause.data : "");
    const struct slice text = slice_from_string(out);
    size_t size = 0;  // truncation may have split a character
    for (size_t next = 1; next > 0 && size < text.size; size += next) {
        next = utf8_character(slice_make(text.data + size, text.size - size));
    }
    return slice_make(text.data, size);
}

// Logs a dead letter if the message has reached a limit, and returns whether it has.
static bool log_dead_letter(const struct dispatch *self, const struct command_act *act,
                            const struct dispatch_failure *failure, struct codec_writer *w) {
    const struct command_topic topic = self->config.settings(
        self->config.ctx, shard_keyspace_of(act->effect.key), act->effect.topic);
    const bool refused = act->kind == COMMAND_REFUSED && topic.refusals_max != 0 &&
                         failure->refusals >= topic.refusals_max;
    const bool exhausted = act->kind != COMMAND_UNSTARTED && topic.deliveries_max != 0 &&
                           failure->counts.failures >= topic.deliveries_max;
    if (!refused && !exhausted) { return false; }
    char text[COMMAND_REASON_SIZE_MAX + 1];
    const struct slice reason =
        refused ? act->reason : limit_reason(topic.deliveries_max, act->reason, text);
    command_act_encode(w, &(struct command_act){COMMAND_REFUSED, act->effect, .reason = reason});
    return true;
}

static enum status load(const struct dispatch_lead *lead, const struct command_effect *effect,
                        struct command_outbox_row *out) {
    struct dispatch *self = lead->dispatch;
    if (!replica_is_ready(replica_table_find(self->config.table, lead->shard))) {
        return STATUS_NOT_FOUND;
    }
    const enum status st = apply_effect_record(self->config.apply, effect, &self->record);
    // Memory includes a record's state once that has been read. The failures of one request thus
    // need not be cached all at once.
    if (st == STATUS_NOT_CACHED && dispatch__failure(lead, effect, NULL).has_record) {
        *out = (struct command_outbox_row){0};
        buf_reset(&self->record);
        return STATUS_OK;
    }
    return st == STATUS_OK ? command_outbox_record_decode(buf_slice(&self->record), false, out)
                           : st;
}

// A duplicate is logged again, because the first entry may not commit.
bool dispatch__fail(struct dispatch_lead *lead, const struct dispatch_line *line,
                    const struct command_act *act, struct codec_writer *w) {
    const struct dispatch *self = lead->dispatch;
    struct command_outbox_row row;
    const enum status st = load(lead, &act->effect, &row);
    if (st != STATUS_OK) {
        // This store may be stale. Only a commit proves that the message is gone.
        command_act_encode(w, &(struct command_act){COMMAND_LATER, .effect = act->effect});
        if (st != STATUS_NOT_FOUND) { w->status = st; }
        return false;
    }
    struct dispatch_failure failure = dispatch__failure(lead, &act->effect, &row.retry);
    const uint32_t delivery = dispatch__delivery_of(self, line, act, &failure);
    const bool unstarted = act->kind == COMMAND_UNSTARTED;
    const bool counted = count(&failure, act, delivery);
    const bool dead = log_dead_letter(self, act, &failure, w);
    if (counted) {
        const bool backs_off = dead || (act->later_ms == 0 && !unstarted);
        failure.until_ns =
            dispatch__now(self) +
            (backs_off ? backoff_ns(self, delivery) : (uint64_t)act->later_ms * DISPATCH_MS);
        remember(lead, &act->effect, failure);
    }
    if (!unstarted || act->later_ms > COMMAND_UNLOGGED_MS_MAX) {
        log_state(self, &act->effect, &failure, w);
    }
    return dead;
}
