// SPDX-License-Identifier: Apache-2.0
// A source does all its work in its timer, and frees itself there once it has no cursors. Loops
// over cursors run backward, because a cursor may leave when it is visited.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/tables.h"

#include <string.h>

enum {
    BLOCK_COUNT = 64,  // cursors that a change can skip with one comparison
    // The work of one turn, in bytes of changes. The costs convert other work to that unit.
    TURN_SIZE = 1 << 20,
    CHANGE_COST = 256,
    COMPARISON_COST = 16,
    MEMORY_POLL_NS = 2000000,
    REOPEN_NS = 500000000,
};
// Keeps the position of an idle source within the shortest retention.
#define RESOLVE_INTERVAL_NS UINT64_C(4000000000)

static void wake_at(struct etcd_source *self, uint64_t at_ns) {
    timer_by(self->hub->etcd->config.timers, &self->timer, at_ns);
}

void etcd__source_wake(void *source) {
    wake_at(source, TIMER_AT_ONCE);
}

// Unlike the source's own timer, this one is not brought forward by a wakeup.
static void pause_until(struct etcd_source *self, uint64_t at_ns) {
    timer_stop(self->hub->etcd->config.timers, &self->pause);
    timer_by(self->hub->etcd->config.timers, &self->pause, at_ns);
}

// --- Cursors ---

static uint32_t count_starting_by(const struct etcd_source *self, struct slice key) {
    uint32_t at;
    ARRAY_LOWER_BOUND(at, self->count,
                      slice_compare(bytes_slice(self->cursors[at]->start), key) <= 0);
    return at;
}

static void forget_blocks(struct etcd_source *self) {
    self->has_block_ends = false;
    etcd__source_wake(self);
}

static void index_blocks(struct etcd_source *self) {
    mem_free(self->block_ends);
    self->block_ends = mem_alloc_array(self->count / BLOCK_COUNT + 1, sizeof(struct slice));
    for (uint32_t i = 0; i < self->count; i++) {
        const struct slice end = bytes_slice(self->cursors[i]->end);
        struct slice *highest = &self->block_ends[i / BLOCK_COUNT];
        if (slice_compare(*highest, end) < 0) { *highest = end; }
    }
    self->has_block_ends = true;
}

void etcd__source_await(struct etcd_source *self, struct etcd_cursor *cursor) {
    if (cursor->prev == NULL) { DL_APPEND(self->waiting, cursor); }
}

static void stop_waiting(struct etcd_source *self, struct etcd_cursor *cursor) {
    if (cursor->prev != NULL) { DL_DELETE(self->waiting, cursor); }
    cursor->prev = NULL;
}

void etcd__source_add(struct etcd_source *self, struct etcd_cursor *cursor) {
    ASSERT(cursor->source == NULL);
    ASSERT(slice_compare(bytes_slice(self->start), bytes_slice(cursor->start)) <= 0);
    ASSERT(slice_compare(bytes_slice(cursor->end), bytes_slice(self->end)) <= 0);
    const uint32_t at = count_starting_by(self, bytes_slice(cursor->start));
    ARRAY_RESERVE(self->cursors, self->count, self->capacity, 1);
    memmove(self->cursors + at + 1, self->cursors + at,
            (self->count++ - at) * sizeof(struct etcd_cursor *));
    self->cursors[at] = cursor;
    cursor->source = self;
    etcd__source_await(self, cursor);
    forget_blocks(self);
}

void etcd__source_remove(struct etcd_source *self, struct etcd_cursor *cursor) {
    uint32_t at = count_starting_by(self, bytes_slice(cursor->start));
    do {
        ASSERT(at > 0);
    } while (self->cursors[--at] != cursor);
    memmove(self->cursors + at, self->cursors + at + 1,
            (--self->count - at) * sizeof(struct etcd_cursor *));
    cursor->source = NULL;
    stop_waiting(self, cursor);
    forget_blocks(self);
}

// Returns its cost.
static size_t distribute(struct etcd_source *self, const struct command_change *change) {
    struct etcd_event *shared[2] = {NULL, NULL};
    size_t cost = 0;
    if (!self->has_block_ends) { index_blocks(self); }
    for (uint32_t at = count_starting_by(self, change->key); at > 0; cost += COMPARISON_COST) {
        if (at % BLOCK_COUNT == 0 &&
            slice_compare(self->block_ends[at / BLOCK_COUNT - 1], change->key) <= 0) {
            at -= BLOCK_COUNT;
        } else if (slice_compare(change->key, bytes_slice(self->cursors[--at]->end)) < 0) {
            etcd__cursor_offer(self->cursors[at], change, shared);
        }
    }
    etcd__event_unref(self->hub, shared[0]);
    etcd__event_unref(self->hub, shared[1]);
    return cost;
}

static void notify(struct etcd_source *self, uint64_t now_ns) {
    for (struct etcd_cursor *next, *cursor = self->waiting; cursor != NULL; cursor = next) {
        next = cursor->next;
        if (cursor->offered_ns == 0 && etcd__cursor_has_batch(cursor)) {
            cursor->offered_ns = now_ns;
        }
        if (!hlc_before(self->resolved, cursor->awaited)) {
            stop_waiting(self, cursor);
        } else {
            watch_demand(self->watch, cursor->awaited);
        }
        cursor->options.wake(cursor->options.ctx);
    }
}

// Ends the cursors that need events before `end`, and moves on toward the earliest of the others.
static void skip_to(struct etcd_source *self, struct hlc_ts end, struct hlc_ts restart) {
    struct hlc_ts earliest = etcd__hub_mark(self->hub, self->keyspace);
    for (uint32_t i = self->count; i > 0; i--) {
        struct etcd_cursor *cursor = self->cursors[i - 1];
        if (hlc_before(etcd_cursor_resolved(cursor), end)) {
            etcd__cursor_end(cursor, hlc_larger(end, restart));
        } else {
            earliest = hlc_smaller(earliest, etcd_cursor_resolved(cursor));
        }
    }
    self->resolved = self->taken = hlc_larger(self->resolved, earliest);
}

// --- Changes ---

static void open_watch(struct etcd_source *self) {
    const struct watch_config config = {.start = bytes_slice(self->start),
                                        .end = bytes_slice(self->end),
                                        .after = self->resolved,
                                        .old_values =
                                            true,  // to recognize deletions of absent keys
                                        .interval_ns = RESOLVE_INTERVAL_NS,
                                        .wake = etcd__source_wake,
                                        .ctx = self,
                                        .owner = self->keyspace,
                                        .on_demand = true};
    self->watch = watch_open(self->hub->etcd->config.watches, &config);
}

static bool may_take(struct etcd_source *self, uint64_t now_ns) {
    struct etcd_watches *hub = self->hub;
    if (watch_has_urgent(self->watch)) { return true; }
    if (self->count == 1 && self->cursors[0]->size >= ETCD_BATCH_SIZE &&
        etcd__cursor_has_batch(self->cursors[0])) {
        // It falls behind with its only consumer, so others should not join it.
        etcd__source_set_live(self, false);
        self->goal = etcd__hub_mark(hub, self->keyspace);
        return false;
    }
    if (!etcd__queues_are_full(hub) ||
        (hub->favored == self && hlc_before(watch_resolved(self->watch), hub->favored_until))) {
        return true;
    }
    timer_by(hub->etcd->config.timers, &hub->sweep, now_ns + MEMORY_POLL_NS);
    wake_at(self, now_ns + MEMORY_POLL_NS);
    return false;
}

static void take_changes(struct etcd_source *self, struct hlc_ts limit, uint64_t now_ns) {
    struct command_change change;
    for (size_t cost = 0; cost < TURN_SIZE;) {
        if (!hlc_before(watch_resolved(self->watch), limit) || !may_take(self, now_ns) ||
            !watch_next(self->watch, &change)) {
            return;
        }
        ASSERT(hlc_before(self->resolved, change.now.version));
        self->taken = change.now.version;
        cost += CHANGE_COST + change.now.value.size + change.old.value.size;
        if (change.now.found || change.old.found) { cost += distribute(self, &change); }
    }
    pause_until(self, now_ns + 1);
}

static void reopen_later(struct etcd_source *self, uint64_t now_ns) {
    watch_close(self->watch);
    self->watch = NULL;
    pause_until(self, now_ns + REOPEN_NS);
}

static void advance(struct etcd_source *self, uint64_t now_ns) {
    if (self->watch == NULL) { open_watch(self); }
    const struct hlc_ts mark = etcd__hub_mark(self->hub, self->keyspace);
    const struct command_gap restore = watch_first_restore(self->watch);
    const bool has_restore = restore.before.v != 0;
    const struct hlc_ts limit = has_restore ? hlc_larger(restore.after, self->taken) : HLC_MAX;
    take_changes(self, limit, now_ns);
    const struct hlc_ts reached = hlc_smaller(watch_resolved(self->watch), limit);
    self->resolved =
        hlc_larger(self->resolved, hlc_smaller(reached, hlc_larger(mark, self->taken)));
    notify(self, now_ns);
    if (watch_is_too_old(self->watch)) {
        skip_to(self, (struct hlc_ts){self->resolved.v + 1}, mark);
        reopen_later(self, now_ns);
    } else if (hlc_equal(reached, limit)) {
        // A fence may be lifted without a restore, so the cursors wait while it is raised.
        if (!hlc_equal(restore.before, HLC_MAX)) { skip_to(self, restore.before, restore.before); }
        reopen_later(self, now_ns);
    } else if (hlc_before(self->resolved, self->goal)) {
        watch_demand(self->watch, self->goal);
    } else if (!self->is_live && self->count > 0 && !hlc_before(self->resolved, self->taken)) {
        etcd__hub_share(self);
    }
}

static void on_timer(void *ctx) {
    struct etcd_source *self = ctx;
    const uint64_t now_ns = etcd_now(self->hub->etcd);
    if (!heap_has(&self->pause.node) && self->count > 0) { advance(self, now_ns); }
    if (self->count == 0) { etcd__source_destroy(self); }
}

// --- Lifecycle ---

void etcd__source_set_live(struct etcd_source *self, bool is_live) {
    self->hub->live_count = self->hub->live_count - self->is_live + is_live;
    self->is_live = is_live;
}

struct etcd_source *etcd__source_create(struct etcd_watches *hub, struct slice start,
                                        struct slice end, struct hlc_ts after) {
    struct etcd_source *self = mem_alloc(sizeof(*self));
    *self = (struct etcd_source){hub,
                                 bytes_copy(start),
                                 bytes_copy(end),
                                 shard_keyspace_of(start),
                                 .pause = {.fire = on_timer, .ctx = self},
                                 .taken = after,
                                 .resolved = after,
                                 .timer = {.fire = on_timer, .ctx = self}};
    self->goal = etcd__hub_mark(hub, self->keyspace);
    DL_APPEND(hub->sources, self);
    hub->source_count++;
    return self;
}

void etcd__source_destroy(struct etcd_source *self) {
    struct etcd_watches *hub = self->hub;
    ASSERT(self->count == 0);
    etcd__source_set_live(self, false);
    if (hub->favored == self) { hub->favored = NULL; }
    DL_DELETE(hub->sources, self);
    hub->source_count--;
    if (self->watch != NULL) { watch_close(self->watch); }
    timer_stop(hub->etcd->config.timers, &self->timer);
    timer_stop(hub->etcd->config.timers, &self->pause);
    bytes_unref(self->start);
    bytes_unref(self->end);
    mem_free(self->block_ends);
    mem_free(self->cursors);
    mem_free(self);
}
