// SPDX-License-Identifier: Apache-2.0
// A change goes out when its feed is the first in the order. A watch from now has the replicas
// begin their notes before it chooses its origin, so that it needs no walk.
#include "txn/watch/watch.h"

#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"
#include "txn/watch/watch_internal.h"

enum { MESSAGE_SIZE_MAX = 4 * SHARD_KEY_SIZE_MAX, STEP_BACK_US = 1000000, EXPIRY_MARGIN_US = 1000 };
enum { CLOCK_CHECK_NS = 500000000 };
#define STALLED_NS UINT64_C(3000000000)
#define RETRY_NS   UINT64_C(500000000)
// The limit keeps an idle follower well below the lag of 5 minutes that raises an alert.
#define LAZY_SHARD_NS        UINT64_C(100000000)
#define LAZY_INTERVAL_NS_MAX UINT64_C(100000000000)

static bool starts_at_floor(const struct watch *self) {
    return self->strict.keyspace != 0;
}

static void choose_origin(struct watch *self) {
    const bool takes_floor = starts_at_floor(self);
    struct hlc_ts origin = takes_floor ? (struct hlc_ts){1} : self->clock;
    for (const struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        origin = hlc_larger(origin, feed->after);
    }
    if (hlc_equal(origin, HLC_MAX)) { return; }
    if (takes_floor) {
        origin = watch__take_floor(self, origin);
        if (origin.v == 0) { return; }
    }
    for (struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        watch__feed_move(feed, (struct command_place){.ts = origin});
    }
    self->origin = self->readable = origin;
    self->need.v = origin.v + 1;
    self->phase = WATCH_CLOSING;
}

static void destroy_feeds(struct watch *self) {
    for (struct watch_feed *next, *feed = self->feeds; feed != NULL; feed = next) {
        next = feed->next;
        watch__feed_destroy(feed);
    }
}

static void restart_feeds(struct watch *self, struct hlc_ts after) {
    const struct watch_feed *last = self->feeds;
    while (last->next != NULL) {
        last = last->next;
    }
    struct watch_feed *fresh =
        watch__feed_create(self, bytes_slice(self->feeds->start), bytes_slice(last->end),
                           (struct command_place){.ts = after});
    destroy_feeds(self);
    self->feeds = fresh;
}

static bool is_origin_closed(const struct watch *self) {
    for (const struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (hlc_equal(feed->after, self->origin) && !feed->scanning && feed->floor.v == 0) {
            return false;
        }
    }
    return true;
}

// A leader whose clock is behind could still commit at or below the origin.
static void open_when_closed(struct watch *self) {
    if (!is_origin_closed(self)) { return; }
    if (hlc_before(self->readable, self->origin)) {
        self->origin = self->readable;
        restart_feeds(self, self->origin);
        return;
    }
    self->phase = WATCH_OPEN;
    self->config.wake(self->config.ctx);
}

static bool lacks_history(const struct watch *self) {
    if (!self->was_too_old) { return false; }
    for (const struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (feed->too_old) { return true; }
    }
    return false;
}

static void seek_oldest(struct watch *self) {
    if (hlc_before(self->origin, self->retained)) {
        self->origin = self->retained;
        self->need = hlc_larger(self->need, (struct hlc_ts){self->origin.v + 1});
        restart_feeds(self, self->origin);
    } else if (lacks_history(self) || is_origin_closed(self)) {
        self->phase = WATCH_OPEN;
        self->config.wake(self->config.ctx);
    }
}

// If a restore has fenced only some shards, the others may have collected the history at its start,
// or have acknowledged later commits. Like a read, the watch then waits for the restore.
static bool awaits_restore(const struct watch *self) {
    return lacks_history(self) ||
           (starts_at_floor(self) && hlc_before(self->readable, self->origin));
}

static void find_origin(struct watch *self, uint64_t now_ns) {
    if (self->phase == WATCH_SEEKING) { seek_oldest(self); }
    if (self->phase == WATCH_CLOSING && awaits_restore(self)) {
        restart_feeds(self, HLC_MAX);
        self->phase = WATCH_NOTING;
        self->retry_ns = now_ns + RETRY_NS;
    }
    if (now_ns < self->retry_ns) {
        timer_by(self->table->timers, &self->timer, self->retry_ns);
        return;
    }
    if (self->phase == WATCH_NOTING) { choose_origin(self); }
    if (self->phase == WATCH_CLOSING) { open_when_closed(self); }
}

// No shard closes a time from a clock far ahead. When the clock steps back, the watch stops
// waiting for that time, and chooses a new origin unless it has announced one.
static void follow_clock(struct watch *self) {
    const struct hlc_ts before = self->clock;
    self->clock = hlc_peek(self->table->hlc, env_wall_us(self->table->env));
    if (!hlc_before(hlc_add_us(self->clock, STEP_BACK_US), before)) { return; }
    self->need = hlc_larger(self->latest, self->clock);
    if (self->phase != WATCH_CLOSING) { return; }
    restart_feeds(self, HLC_MAX);
    self->phase = WATCH_NOTING;
}

// An expiry writes no log entry, so idle shards must be asked to close its time.
static void await_expiries(struct watch *self, uint64_t now_ns) {
    for (const struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (!hlc_before(self->clock, feed->next_expiry)) {
            self->need = hlc_larger(self->need, feed->next_expiry);
            continue;
        }
        const uint64_t wait_us = hlc_wall_us(feed->next_expiry) - hlc_wall_us(self->clock);
        timer_by(self->table->timers, &self->timer, now_ns + (wait_us + EXPIRY_MARGIN_US) * 1000);
    }
}

// Each tick costs every idle shard an entry.
static void schedule_tick(struct watch *self, uint64_t now_ns) {
    const uint64_t lazy_ns = min_u64(self->order.count * LAZY_SHARD_NS, LAZY_INTERVAL_NS_MAX);
    self->is_slowed = self->config.lazy && lazy_ns > self->config.interval_ns;
    self->tick_ns = now_ns + (self->is_slowed ? lazy_ns : self->config.interval_ns);
}

static void on_timer(void *ctx) {
    struct watch *self = ctx;
    const uint64_t now_ns = env_now(self->table->env);
    follow_clock(self);
    find_origin(self, now_ns);
    watch__publish(self);
    await_expiries(self, now_ns);
    const bool ticks = now_ns >= self->tick_ns;
    if (ticks) { self->need = hlc_larger(self->need, self->clock); }
    for (struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (self->phase != WATCH_NOTING || hlc_equal(feed->after, HLC_MAX)) {
            watch__feed_tend(feed, now_ns);
        }
    }
    // A new watch has only now been cut into its shards.
    if (ticks) { schedule_tick(self, now_ns); }
    timer_by(self->table->timers, &self->timer, min_u64(self->tick_ns, now_ns + CLOCK_CHECK_NS));
}

struct hlc_ts watch_origin(const struct watch *self) {
    return self->phase == WATCH_OPEN ? self->origin : HLC_ZERO;
}

struct watch_feed *watch__first_feed(const struct watch *self) {
    struct watch_feed *first = (struct watch_feed *)heap_peek(&self->order);
    if (!self->config.on_demand) { return first; }
    struct watch_feed *feed = self->feeds;
    while (feed->order.key != first->order.key) {
        feed = feed->next;
    }
    return feed;
}

void watch_demand(struct watch *self, struct hlc_ts timestamp) {
    if (!hlc_before(self->latest, timestamp)) { return; }
    self->latest = timestamp;
    self->need = hlc_larger(self->need, timestamp);
    timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
}

struct command_gap watch_first_restore(const struct watch *self) {
    return self->first_restore;
}

size_t watch_pending_size(const struct watch *self) {
    if (self->urgent != NULL) { return 0; }
    return self->size + watch__first_feed(self)->dropped_size;
}

bool watch_has_urgent(const struct watch *self) {
    return self->urgent != NULL && self->urgent->has_head;
}

bool watch_next(struct watch *self, struct command_change *out) {
    if (self->offer == WATCH_OFFERED) {
        self->offer = WATCH_ACCEPTED;
        timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
    }
    do {
        struct watch_feed *feed = watch__first_feed(self);
        // Among equals the urgent page goes first, since the others may be waiting for its memory.
        if (watch_has_urgent(self) && self->urgent->order.key == feed->order.key) {
            feed = self->urgent;
        }
        if (self->phase != WATCH_OPEN || !feed->has_head) { return false; }
        if (hlc_before(self->strict.published, feed->head.now.version)) { return false; }
        *out = feed->head;
        self->offer = WATCH_NOT_OFFERED;
        watch__feed_step(feed);
    } while (shard_key_is_progress(out->key) && !self->config.progress);
    return true;
}

struct hlc_ts watch_resolved(const struct watch *self) {
    return (struct hlc_ts){self->phase == WATCH_OPEN ? heap_peek(&self->order)->key - 1 : 0};
}

struct hlc_ts watch_idle_at(const struct watch *self) {
    return self->is_slowed && !hlc_before(watch_resolved(self), self->need) ? self->clock
                                                                            : HLC_ZERO;
}

// All shards of a keyspace have the same gaps, so the feed that limits `resolved` can tell.
struct hlc_ts watch_snapshot(const struct watch *self) {
    const struct command_gap gap = ((const struct watch_feed *)heap_peek(&self->order))->gap;
    const struct hlc_ts resolved = watch_resolved(self);
    return command_gap_contains(gap, resolved) ? gap.after : resolved;
}

bool watch_is_too_old(const struct watch *self) {
    return self->phase == WATCH_OPEN && lacks_history(self);
}

bool watch_is_stalled(const struct watch *self) {
    const uint64_t now_ns = env_now(self->table->env);
    for (const struct watch_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (feed->page == NULL && now_ns - feed->good_ns > STALLED_NS) { return true; }
    }
    return self->strict.waiting_since_ns != 0 &&
           now_ns - self->strict.waiting_since_ns > STALLED_NS;
}

struct watch *watch_open(struct watches *table, const struct watch_config *config) {
    const bool from_now = config->after.v == 0;
    struct watch *self = mem_alloc(sizeof(*self));
    *self = (struct watch){table, *config, .phase = from_now ? WATCH_NOTING : WATCH_OPEN,
                           .origin = config->after, .timer = {.fire = on_timer, .ctx = self}};
    if (config->oldest && !from_now) { self->phase = WATCH_SEEKING; }
    if (config->on_demand) { self->tick_ns = env_now(table->env) + RETRY_NS; }
    watch__strict_init(self, config->start);
    heap_init(&self->order);
    buf_init(&self->message, MESSAGE_SIZE_MAX);
    self->feeds =
        watch__feed_create(self, config->start, config->end,
                           (struct command_place){.ts = from_now ? HLC_MAX : config->after});
    return self;
}

void watch_close(struct watch *self) {
    gateway_tick_cancel(&self->strict.tick);
    destroy_feeds(self);
    timer_stop(self->table->timers, &self->timer);
    heap_deinit(&self->order);
    buf_deinit(&self->message);
    mem_free(self);
}

void watches_deinit(struct watches *self) {
    while (self->feeds != NULL) {
        watch_close(self->feeds->watch);
    }
    fair_pool_deinit(&self->prefetched);
    fair_pool_deinit(&self->urgent);
}
