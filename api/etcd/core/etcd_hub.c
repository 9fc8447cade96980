// SPDX-License-Identifier: Apache-2.0
// Decides which cursors share a source, and takes memory back from slow consumers.
//
// One source for the whole keyspace would be simpler. But each commit would then cost a message to
// every shard, and one unavailable shard would stop every watch.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "txn/gateway/gateway_strict.h"

enum {
    EXACT_SOURCES_MAX = 16,  // further live sources watch whole shards
    CATCHING_UP_MAX = 1024,
    CURSORS_SIZE_MAX = 16 << 20,
    SHARED_LAG_US = 1000000,  // a cursor does not wait for a source that is further behind it
    SWEEP_NS = 1000000000,
    FLOOR_TIMEOUT_NS = 2000000000,
    CONSUMER_TIMEOUT_NS = 1000000000,  // with a consumer that leaves a batch waiting
    CONSUMER_TIMEOUT_NS_FULL = 50000000,
};

struct range {
    struct slice start;
    struct slice end;
};

struct hlc_ts etcd__hub_mark(const struct etcd_watches *hub, uint32_t keyspace) {
    return gateway_mark(hub->etcd->config.gateway, keyspace);
}

// The gateway has stored the mark. After a failure, the next sweep tries again.
static void on_floor(struct gateway_tick *tick, const struct router_result *result) {
    (void)tick, (void)result;
}

// Positions and progress notifications stop at the known mark. On a node that serves only quiet
// watches, nothing else raises it, and they would fall behind compactions and the retention.
static void refresh_mark(struct etcd_watches *hub) {
    const struct etcd *etcd = hub->etcd;
    if (etcd->keyspace == 0 || gateway_tick_is_waiting(&hub->floor)) { return; }
    hub->floor = (struct gateway_tick){
        etcd->keyspace, .deadline_ns = etcd_now(etcd) + FLOOR_TIMEOUT_NS, .done = on_floor};
    gateway_floor(etcd->config.gateway, &hub->floor);
}

// --- Sharing ---

static struct range range_of(const struct etcd_source *source) {
    return (struct range){bytes_slice(source->start), bytes_slice(source->end)};
}

static bool covers(struct range outer, struct range inner) {
    return slice_compare(outer.start, inner.start) <= 0 && slice_compare(inner.end, outer.end) <= 0;
}

// Returns the visible keys of the shards that the range touches.
static struct range widen(const struct etcd_watches *hub, uint32_t keyspace, struct range range,
                          uint8_t buffer[COMMAND_RESERVED_SIZE]) {
    const struct shard_descriptor *first = shard_map_find(hub->etcd->config.map, range.start);
    const struct shard_descriptor *last = shard_map_before(hub->etcd->config.map, range.end);
    if (first == NULL || last == NULL) { return range; }
    const struct range wide = {bytes_slice(first->start),
                               command_visible_end(keyspace, bytes_slice(last->end), buffer)};
    return covers(wide, range) ? wide : range;
}

// Whether the source covers the range without depending on further shards.
static bool fits(const struct etcd_source *source, struct range range, struct range wide) {
    return covers(range_of(source), range) && covers(wide, range_of(source));
}

static bool has_passed(const struct etcd_source *source, struct hlc_ts after) {
    return hlc_before(after, source->taken);
}

struct etcd_source *etcd__hub_source_for(const struct etcd_cursor *cursor) {
    struct etcd_watches *hub = cursor->hub;
    uint8_t buffer[COMMAND_RESERVED_SIZE];
    const struct range range = {bytes_slice(cursor->start), bytes_slice(cursor->end)};
    const struct range wide = widen(hub, cursor->keyspace, range, buffer);
    const struct hlc_ts mark = etcd__hub_mark(hub, cursor->keyspace);
    const struct hlc_ts after =
        hlc_smaller(etcd_cursor_resolved(cursor), mark.v != 0 ? mark : HLC_MAX);
    for (struct etcd_source *source = hub->sources; source != NULL; source = source->next) {
        const bool is_near =
            source->is_live || hlc_before(after, hlc_add_us(source->resolved, SHARED_LAG_US));
        if (is_near && !has_passed(source, after) && fits(source, range, wide)) { return source; }
    }
    if (hlc_before(after, mark) && hub->source_count - hub->live_count >= CATCHING_UP_MAX) {
        return NULL;
    }
    return etcd__source_create(hub, range.start, range.end, after);
}

void etcd__hub_share(struct etcd_source *source) {
    struct etcd_watches *hub = source->hub;
    uint8_t buffer[COMMAND_RESERVED_SIZE];
    const struct range range = range_of(source);
    const struct range wide = widen(hub, source->keyspace, range, buffer);
    struct etcd_source *live = hub->sources;
    while (live != NULL && !(live->is_live && fits(live, range, wide))) {
        live = live->next;
    }
    if (live == NULL && (hub->live_count < EXACT_SOURCES_MAX || covers(range, wide))) {
        etcd__source_set_live(source, true);
        return;
    }
    if (live == NULL) {
        live = etcd__source_create(hub, wide.start, wide.end, source->resolved);
        etcd__source_set_live(live, true);
    }
    if (has_passed(live, source->resolved)) {
        source->goal = live->taken;
        watch_demand(source->watch, source->goal);
        return;
    }
    while (source->count > 0) {
        struct etcd_cursor *cursor = source->cursors[source->count - 1];
        etcd__cursor_leave(cursor);
        etcd__source_add(live, cursor);
    }
}

// After a split, a source may depend on a shard that some of its cursors do not need.
static void regroup(struct etcd_source *source) {
    const struct shard_map *map = source->hub->etcd->config.map;
    const struct range range = range_of(source);
    const struct shard_descriptor *first = shard_map_find(map, range.start);
    const struct shard_descriptor *last = shard_map_before(map, range.end);
    if (first == NULL || last == NULL || first == last) { return; }
    for (uint32_t i = source->count; i > 0; i--) {
        struct etcd_cursor *cursor = source->cursors[i - 1];
        if (slice_compare(bytes_slice(first->end), bytes_slice(cursor->start)) <= 0 ||
            slice_compare(bytes_slice(cursor->end), bytes_slice(last->start)) <= 0) {
            etcd__cursor_detach(cursor);
        }
    }
}

// --- Memory ---

// What is left in the queues.
struct census {
    bool has_batch;
    struct etcd_cursor *incomplete;  // one whose first revision is still arriving
};

static void detach_slow(struct etcd_source *source, bool is_full, struct census *census) {
    const uint64_t now_ns = etcd_now(source->hub->etcd);
    const uint64_t timeout_ns = is_full ? CONSUMER_TIMEOUT_NS_FULL : CONSUMER_TIMEOUT_NS;
    const bool is_stuck = is_full && (source->watch == NULL || watch_is_stalled(source->watch));
    for (uint32_t i = source->count; i > 0; i--) {
        struct etcd_cursor *cursor = source->cursors[i - 1];
        if (cursor->count == 0) { continue; }
        if (is_stuck || (cursor->offered_ns != 0 && now_ns - cursor->offered_ns > timeout_ns)) {
            etcd__cursor_detach(cursor);
        } else if (etcd__cursor_has_batch(cursor)) {
            census->has_batch = true;
        } else if (census->incomplete == NULL) {
            census->incomplete = cursor;
        }
    }
}

// If incomplete revisions alone fill the queues, one of them has to be finished.
static void on_sweep(void *ctx) {
    struct etcd_watches *hub = ctx;
    const bool is_full = etcd__queues_are_full(hub);
    struct census census = {0};
    refresh_mark(hub);
    for (struct etcd_source *source = hub->sources; source != NULL; source = source->next) {
        regroup(source);
        detach_slow(source, is_full, &census);
    }
    const struct etcd_source *favored = hub->favored;
    if (favored != NULL && (!is_full || !hlc_before(favored->resolved, hub->favored_until) ||
                            favored->watch == NULL || watch_is_stalled(favored->watch))) {
        hub->favored = NULL;
    }
    if (is_full && hub->favored == NULL && !census.has_batch && census.incomplete != NULL) {
        hub->favored = census.incomplete->source;
        hub->favored_until = census.incomplete->events[0]->now.ts;
    }
    timer_by(hub->etcd->config.timers, &hub->sweep, etcd_now(hub->etcd) + SWEEP_NS);
}

// --- Lifecycle ---

struct etcd_watches *etcd__hub_acquire(struct etcd *etcd) {
    if (etcd->watch_state != NULL) { return etcd->watch_state; }
    struct etcd_watches *hub = mem_alloc(sizeof(*hub));
    *hub = (struct etcd_watches){etcd, .sweep = {.fire = on_sweep, .ctx = hub}};
    hub->cursors.capacity = min_u64(etcd->config.watches->prefetched.capacity, CURSORS_SIZE_MAX);
    timer_by(etcd->config.timers, &hub->sweep, etcd_now(etcd) + SWEEP_NS);
    etcd->watch_state = hub;
    return hub;
}

void etcd__hub_release(struct etcd_watches *hub) {
    if (hub->cursors.used > 0) { return; }
    ASSERT(hub->queued_size == 0);
    while (hub->sources != NULL) {
        etcd__source_destroy(hub->sources);
    }
    timer_stop(hub->etcd->config.timers, &hub->sweep);
    gateway_tick_cancel(&hub->floor);
    fair_pool_deinit(&hub->cursors);
    hub->etcd->watch_state = NULL;
    mem_free(hub);
}
