// SPDX-License-Identifier: Apache-2.0
// A feed begins with this node's replica, and stays with a replica while that is of use. The others
// stand by: they buffer the same changes, so that a failover needs no scan.
//
// A page that does not fit in memory is dropped, and fetched again once space is reserved for it.
// The feed remembers the page's first timestamp, so earlier changes of other shards need not wait.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/watch/watch_internal.h"

enum {
    OVERDUE_NS = COMMAND_WATCH_HOLD_NS + 600000000,
    SWITCH_NS = 2000000000,
    PAUSE_NS = 100000000,  // after a refusal, and between renewals
    MEMORY_POLL_NS = 10000000,
    RENEWAL_NS = 2000000000,
    WATCH_SHARE_DIVISOR = 2,  // of the pool, for the pages of one watch
};
#define LEADER_RETRY_NS UINT64_C(5000000000)

static struct command_place place_of(const struct watch_feed *feed) {
    return (struct command_place){feed->after, bytes_slice(feed->after_key)};
}

static bool lacks(const struct watch_feed *feed, struct hlc_ts ts) {
    return command_place_compare(place_of(feed), (struct command_place){.ts = ts}) < 0;
}

// A watch that is still looking for its origin depends on every feed.
static void tend_by(struct watch_feed *feed, uint64_t at_ns) {
    struct watch *watch = feed->watch;
    timer_by(watch->table->timers, watch->phase == WATCH_OPEN ? &feed->timer : &watch->timer,
             at_ns);
}

// --- Memory ---

static void charge(struct watch_feed *feed, struct fair_pool *pool, size_t size) {
    struct watch *watch = feed->watch;
    if (feed->pool != NULL) { fair_pool_release(feed->pool, watch->config.owner, feed->charged); }
    if (watch->urgent == feed) { watch->urgent = NULL; }
    feed->pool = size > 0 ? pool : NULL;
    feed->charged = size;
    if (feed->pool != NULL) { fair_pool_charge(pool, watch->config.owner, size); }
    if (feed->pool == &watch->table->urgent) { watch->urgent = feed; }
}

static bool reserve_in(struct watch_feed *feed, struct fair_pool *pool, size_t size) {
    if (!fair_pool_admits(pool, feed->watch->config.owner, size)) { return false; }
    charge(feed, pool, size);
    return true;
}

// Returns whether the feed may ask for its next page.
static bool reserve(struct watch_feed *feed) {
    struct watch *watch = feed->watch;
    if (feed->dropped_size == 0 || feed->pool != NULL ||
        reserve_in(feed, &watch->table->prefetched, feed->dropped_size)) {
        return true;
    }
    if (watch__first_feed(watch) != feed || watch->urgent != NULL ||
        hlc_before(watch->strict.published, feed->floor)) {
        return false;
    }
    // A consumer that has stopped reading must not occupy the urgent pool.
    if (watch->offer != WATCH_ACCEPTED) {
        watch->offer = WATCH_OFFERED;
        watch->config.wake(watch->config.ctx);
        return false;
    }
    watch->offer = WATCH_NOT_OFFERED;
    return reserve_in(feed, &watch->table->urgent, feed->dropped_size);
}

// An urgent page must hold only a change that can be delivered at once. After a split, the dropped
// change may belong to another feed.
static bool admit_page(struct watch_feed *feed, struct slice rows) {
    if (rows.size == 0) { return true; }
    struct codec_reader r;
    struct command_change first = {0};
    codec_reader_init(&r, rows);
    (void)command_change_next(&r, &first);
    if (feed->watch->urgent == feed && !hlc_equal(first.now.version, feed->floor)) {
        charge(feed, NULL, 0);
    }
    if (feed->pool != NULL || reserve_in(feed, &feed->watch->table->prefetched, rows.size)) {
        return true;
    }
    MARK("watch.page_dropped");
    feed->floor = first.now.version;
    feed->dropped_size = rows.size - codec_remaining(&r);
    feed->first_number = feed->number + 1;
    feed->ask_ns = 0;
    watch__feed_step(feed);
    return false;
}

// A page has at least one change, whatever this returns.
static uint32_t page_size(const struct watch_feed *feed) {
    const struct watch *watch = feed->watch;
    const struct fair_pool *pool = &watch->table->prefetched;
    const uint64_t share =
        min_u64(pool->capacity / WATCH_SHARE_DIVISOR / watch->order.count, COMMAND_WATCH_PAGE_SIZE);
    return feed->dropped_size == 0 && fair_pool_admits(pool, watch->config.owner, share)
               ? (uint32_t)share
               : 0;
}

// --- Pages ---

void watch__feed_step(struct watch_feed *feed) {
    struct watch *watch = feed->watch;
    const bool whole = !lacks(feed, feed->after);
    feed->has_head = command_change_next(&feed->rows, &feed->head);
    heap_put(&watch->order, &feed->order,
             feed->has_head ? feed->head.now.version.v
                            : max_u64(feed->after.v + whole, feed->floor.v));
    if (feed->has_head) { return; }
    // Another feed may be waiting for this page's memory, or for its turn at the urgent pool.
    const struct watch_feed *first = (const struct watch_feed *)heap_peek(&watch->order);
    if (feed->number == 0 || feed->page != NULL || first->dropped_size != 0) {
        timer_by(watch->table->timers, &watch->timer, TIMER_AT_ONCE);
    } else {
        tend_by(feed, TIMER_AT_ONCE);
    }
}

static void set_page(struct watch_feed *feed, struct slice rows) {
    charge(feed, feed->pool, rows.size);
    feed->dropped_size = 0;
    feed->watch->size += rows.size - bytes_slice(feed->page).size;
    bytes_unref(feed->page);
    feed->page = rows.size > 0 ? bytes_copy(rows) : NULL;
    codec_reader_init(&feed->rows, bytes_slice(feed->page));
}

void watch__feed_move(struct watch_feed *feed, struct command_place after) {
    bytes_unref(feed->after_key);
    feed->after = after.ts;
    feed->too_old = false;
    feed->after_key = after.key.size > 0 ? bytes_copy(after.key) : NULL;
    feed->first_number = feed->number + 1;
    feed->ask_ns = 0;
    watch__feed_step(feed);
}

// Switches to a replica that needs no scan.
static void on_ready(struct watch_feed *feed, struct node_id from) {
    const struct watches *table = feed->watch->table;
    if (!feed->scanning) { return; }
    feed->node = from;
    feed->scanning = feed->refused = false;
    feed->chosen_ns = env_now(table->env);
    feed->first_number = feed->number + 1;
    feed->ask_ns = feed->standby_ns = 0;  // which also ends the scan
    tend_by(feed, TIMER_AT_ONCE);
}

// Only a replica that has closed more than the feed's place knows all restores up to it.
static void note_gap(struct watch_feed *feed, const struct command_changes *page) {
    struct watch *watch = feed->watch;
    if (command_place_compare(page->next, place_of(feed)) == 0 &&
        page->state != COMMAND_CHANGES_WALKING) {
        return;
    }
    feed->gap = page->gap;
    if (hlc_before(watch->origin, page->gap.before) &&
        (watch->first_restore.before.v == 0 ||
         hlc_before(page->gap.after, watch->first_restore.after))) {
        watch->first_restore = page->gap;
    }
    if (watch->phase == WATCH_CLOSING && command_gap_contains(page->gap, watch->readable)) {
        watch->readable = page->gap.after;
    }
}

enum status watches_on_page(struct watches *table, struct node_id from, struct slice body) {
    struct command_changes page;
    struct watch_feed *feed;
    if (command_changes_decode(body, &page) != STATUS_OK) { return STATUS_CORRUPT; }
    HASH_FIND(hh, table->feeds, &page.feed, sizeof(page.feed), feed);
    if (feed != NULL && page.state == COMMAND_CHANGES_READY) {
        on_ready(feed, from);
        return STATUS_OK;
    }
    if (feed == NULL || page.number < feed->first_number) { return STATUS_OK; }
    struct watch *watch = feed->watch;
    const uint64_t now_ns = env_now(table->env);
    tend_by(feed, TIMER_AT_ONCE);
    // Visiting all feeds for each empty page would take quadratic time.
    if (page.rows.size > 0 || !hlc_equal(page.next_expiry, feed->next_expiry)) {
        timer_by(table->timers, &watch->timer, TIMER_AT_ONCE);
    }
    if (page.state == COMMAND_CHANGES_TOO_OLD) {
        feed->too_old = watch->was_too_old = true;
        watch->retained = hlc_larger(watch->retained, page.next.ts);
        watch->config.wake(watch->config.ctx);
        return STATUS_OK;
    }
    if (page.state == COMMAND_CHANGES_REFUSED) {
        // A standby that lacks the shard refuses too.
        if (!node_id_equal(from, feed->node)) { return STATUS_OK; }
        feed->refused = page.number == feed->number;
        if (feed->refused) { feed->ask_ns = now_ns + PAUSE_NS; }
        return STATUS_OK;
    }
    if (command_place_compare(page.next, place_of(feed)) != 0 ||
        page.state == COMMAND_CHANGES_WALKING ||
        (page.state == COMMAND_CHANGES_SERVED && feed->need.v == 0)) {
        feed->good_ns = now_ns;
    }
    if (page.state == COMMAND_CHANGES_WALKING && !feed->scanning) { feed->standby_ns = 0; }
    feed->scanning = page.state == COMMAND_CHANGES_WALKING;
    feed->next_expiry = page.next_expiry;
    note_gap(feed, &page);
    if (admit_page(feed, page.rows)) {
        set_page(feed, page.rows);
        watch__feed_move(feed, page.next);
    }
    watch->latest = hlc_larger(watch->latest, page.latest);
    watch->need = hlc_larger(watch->need, page.latest);
    watch->config.wake(watch->config.ctx);
    return STATUS_OK;
}

// --- Asking ---

// Leaves what lies beyond the shard to a feed of its own.
static void cut(struct watch_feed *feed, const struct shard_descriptor *shard) {
    if (shard_descriptor_covers(shard, bytes_slice(feed->start), bytes_slice(feed->end))) {
        return;
    }
    struct watch_feed *rest = watch__feed_create(feed->watch, bytes_slice(shard->end),
                                                 bytes_slice(feed->end), place_of(feed));
    rest->gap = feed->gap;
    rest->floor = feed->floor;
    if (rest->floor.v != 0) { watch__feed_step(rest); }
    rest->next = feed->next;
    feed->next = rest;
    bytes_unref(feed->end);
    feed->end = bytes_ref(shard->end);
    feed->leader_term = 0;
    feed->first_number = feed->number + 1;
    feed->ask_ns = 0;
}

// A follower learns of commits and closed timestamps only with the next entry or heartbeat.
static bool should_try_leader(const struct watch_feed *feed, const struct shard_descriptor *shard,
                              uint64_t now_ns) {
    return feed->watch->config.on_demand &&
           shard_descriptor_replica(shard, shard->leader) != NULL &&
           (feed->leader_term != shard->term || (!node_id_equal(feed->node, shard->leader) &&
                                                 now_ns > feed->chosen_ns + LEADER_RETRY_NS));
}

static void choose(struct watch_feed *feed, const struct shard_descriptor *shard, uint64_t now_ns) {
    if (should_try_leader(feed, shard, now_ns)) {
        feed->node = shard->leader;
        feed->leader_term = shard->term;
        feed->chosen_ns = now_ns;
        feed->refused = false;
    }
    const struct shard_replica *present = shard_descriptor_replica(shard, feed->node);
    const bool useless = feed->refused || (now_ns > feed->good_ns + SWITCH_NS &&
                                           now_ns > feed->chosen_ns + SWITCH_NS);
    if ((present != NULL && !useless) || shard->replica_count == 0) { return; }
    const uint64_t place = present != NULL ? (uint64_t)(present - shard->replicas) + 1 : feed->id;
    feed->node = shard->replicas[place % shard->replica_count].node;
    feed->chosen_ns = now_ns;
    feed->refused = false;
}

static void ask(struct watch_feed *feed, struct shard_id shard, struct node_id node,
                enum command_watch_mode mode) {
    struct watch *watch = feed->watch;
    feed->need = lacks(feed, watch->need) ? watch->need : HLC_ZERO;
    const bool on_demand = watch->config.on_demand && mode == COMMAND_WATCH_FETCH;
    struct codec_writer w = codec_rewrite(&watch->message);
    command_watch_encode(&w, &(struct command_watch){
                                 .feed = feed->id,
                                 .number = feed->number,
                                 .shard = shard,
                                 .start = bytes_slice(feed->start),
                                 .end = bytes_slice(feed->end),
                                 .after = place_of(feed),
                                 .need = feed->need,
                                 .page_size = page_size(feed),
                                 .old_values = watch->config.old_values,
                                 .expirations = watch->config.expirations,
                                 .mode = mode,
                                 .on_demand = on_demand,
                             });
    if (w.status == STATUS_OK) {
        env_send(watch->table->env, node, PEER_WATCH, buf_slice(&watch->message));
    }
}

static void ask_standbys(struct watch_feed *feed, const struct shard_descriptor *shard,
                         uint64_t now_ns) {
    if (now_ns < feed->standby_ns || feed->watch->phase == WATCH_NOTING) { return; }
    feed->standby_ns = now_ns + COMMAND_WATCH_STANDBY_NS;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (node_id_equal(shard->replicas[i].node, feed->node)) { continue; }
        ask(feed, shard->id, shard->replicas[i].node,
            feed->scanning ? COMMAND_WATCH_PROBE : COMMAND_WATCH_STANDBY);
    }
}

static void on_renewed(struct router_call *call, const struct router_result *result) {
    struct watch_feed *feed =
        (struct watch_feed *)(void *)((char *)call - offsetof(struct watch_feed, renewal));
    struct watch *watch = feed->watch;
    (void)result;
    feed->renew_ns = env_now(watch->table->env) + PAUSE_NS;
    tend_by(feed, feed->renew_ns);
}

// An idle shard closes nothing by itself. The call carries this node's clock to the leader, and the
// answer brings back that of a leader whose changes lie above it.
static void renew(struct watch_feed *feed, uint64_t now_ns) {
    const struct watches *table = feed->watch->table;
    const bool wanted = feed->has_head
                            ? hlc_before(hlc_peek(table->hlc, env_wall_us(table->env)), feed->after)
                            : lacks(feed, feed->watch->need);
    if (!wanted) { return; }
    if (now_ns < feed->renew_ns) {
        tend_by(feed, feed->renew_ns);
        return;
    }
    feed->renew_ns = UINT64_MAX;
    feed->renewal = (struct router_call){COMMAND_RENEW, bytes_slice(feed->start),
                                         .deadline_ns = now_ns + RENEWAL_NS, .done = on_renewed};
    router_start(table->router, &feed->renewal);
}

void watch__feed_tend(struct watch_feed *feed, uint64_t now_ns) {
    struct watch *watch = feed->watch;
    renew(feed, now_ns);
    if (feed->has_head) { return; }
    if (feed->page != NULL) {
        // Another feed may be waiting for this memory.
        if (watch->urgent == feed) { timer_by(watch->table->timers, &watch->timer, TIMER_AT_ONCE); }
        set_page(feed, SLICE_EMPTY);
        feed->good_ns = now_ns;  // the time since was the client's
    }
    if (!reserve(feed)) {
        feed->good_ns = now_ns;
        timer_by(watch->table->timers, &watch->timer,
                 now_ns + (watch->config.on_demand ? MEMORY_POLL_NS : PAUSE_NS));
        return;
    }
    if (now_ns >= feed->ask_ns || (feed->need.v == 0 && lacks(feed, watch->need))) {
        const struct shard_descriptor *shard =
            shard_map_find(watch->table->map, bytes_slice(feed->start));
        if (shard == NULL) {
            timer_by(watch->table->timers, &watch->timer, now_ns + PAUSE_NS);
            return;
        }
        cut(feed, shard);
        if (now_ns >= feed->ask_ns) {
            choose(feed, shard, now_ns);
            feed->number++;
            feed->ask_ns = now_ns + OVERDUE_NS;
            ask_standbys(feed, shard, now_ns);
        }
        ask(feed, shard->id, feed->node, COMMAND_WATCH_FETCH);
    }
    tend_by(feed, feed->ask_ns);
}

static void on_timer(void *ctx) {
    struct watch_feed *feed = ctx;
    watch__feed_tend(feed, env_now(feed->watch->table->env));
}

// --- Life ---

struct watch_feed *watch__feed_create(struct watch *watch, struct slice start, struct slice end,
                                      struct command_place after) {
    struct watches *table = watch->table;
    struct watch_feed *feed = mem_alloc(sizeof(*feed));
    *feed = (struct watch_feed){.id = env_random(table->env),
                                .watch = watch,
                                .start = bytes_copy(start),
                                .end = bytes_copy(end),
                                .node = table->self,
                                .good_ns = env_now(table->env),
                                .timer = {.fire = on_timer, .ctx = feed}};
    HASH_ADD(hh, table->feeds, id, sizeof(feed->id), feed);
    set_page(feed, SLICE_EMPTY);
    watch__feed_move(feed, after);
    return feed;
}

void watch__feed_destroy(struct watch_feed *feed) {
    struct watches *table = feed->watch->table;
    if (feed->renew_ns == UINT64_MAX) { router_cancel(table->router, &feed->renewal); }
    timer_stop(table->timers, &feed->timer);
    HASH_DEL(table->feeds, feed);
    heap_remove(&feed->watch->order, &feed->order);
    set_page(feed, SLICE_EMPTY);
    bytes_unref(feed->after_key);
    bytes_unref(feed->start);
    bytes_unref(feed->end);
    mem_free(feed);
}
