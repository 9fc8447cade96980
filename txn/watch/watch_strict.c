// SPDX-License-Identifier: Apache-2.0
// A watch on a strict keyspace publishes its changes before it delivers them, since their writers
// may have died. A watch from now starts at a floor.
#include "txn/watch/watch_internal.h"

enum { TICK_TIMEOUT_NS = 2000000000, PAUSE_NS = 100000000 };

static void on_tick(struct gateway_tick *tick, const struct router_result *result) {
    struct watch *self = tick->ctx;
    struct watch_strict *strict = &self->strict;
    if (result->status == STATUS_OK) {
        if (self->phase == WATCH_NOTING) { strict->floor = tick->mark; }
        strict->waiting_since_ns = 0;
    } else {
        strict->retry_ns = env_now(self->table->env) + PAUSE_NS;
    }
    timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
}

static void start_tick(struct watch *self, struct hlc_ts timestamp) {
    struct watch_strict *strict = &self->strict;
    const uint64_t now_ns = env_now(self->table->env);
    if (gateway_tick_is_waiting(&strict->tick)) { return; }
    if (now_ns < strict->retry_ns) {
        timer_by(self->table->timers, &self->timer, strict->retry_ns);
        return;
    }
    if (strict->waiting_since_ns == 0) { strict->waiting_since_ns = now_ns; }
    strict->tick = (struct gateway_tick){strict->keyspace, .deadline_ns = now_ns + TICK_TIMEOUT_NS,
                                         .done = on_tick, .ctx = self};
    gateway_publish(self->table->gateway, &strict->tick, timestamp);
}

void watch__strict_init(struct watch *self, struct slice start) {
    if (shard_key_is_strict(start)) { self->strict.keyspace = shard_keyspace_of(start); }
    if (self->strict.keyspace == 0) { self->strict.published = HLC_MAX; }
}

struct hlc_ts watch__take_floor(struct watch *self, struct hlc_ts at_least) {
    const struct hlc_ts floor = self->strict.floor;
    self->strict.floor = HLC_ZERO;
    if (floor.v == 0) { start_tick(self, at_least); }
    return floor;
}

void watch__publish(struct watch *self) {
    struct watch_strict *strict = &self->strict;
    if (!hlc_before(strict->published, self->latest)) { return; }
    const struct hlc_ts mark = gateway_mark(self->table->gateway, strict->keyspace);
    if (hlc_before(strict->published, mark)) {
        strict->published = mark;
        strict->waiting_since_ns = 0;
        self->config.wake(self->config.ctx);
    }
    if (hlc_before(mark, self->latest)) { start_tick(self, self->latest); }
}
