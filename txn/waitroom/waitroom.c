// SPDX-License-Identifier: Apache-2.0
// Two tables and one heap. A holder that somebody waits for, or that was found to be old, has an
// entry with its waiters and the time of its next report; a shard that may have locks is on a list
// that the sweep goes over. Neither exists for shards without prepared transactions, so an idle
// node with ten thousand shards pays nothing here.
//
// Nothing is woken from waitroom_on_resolved: applying is in the middle of a turn, and who is
// woken proposes. Ready waiters stand in a list, and the deadline is at once.
//
// How old a holder is tells the difference of two walls that need not agree: its entry's and ours.
// That only moves the moment of a probe, which is right at any time. But a wall that was set back
// would move it for hours: a holder is also as old as the time since it was first looked at, and
// one from the future of our wall is looked at at once.
#include "txn/waitroom/waitroom.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"

#include <stddef.h>
#include <string.h>

enum { BUCKETS = 1024, REPORT_DOUBLINGS_MAX = 3, GRACE_US_MAX = 8000000 };

#define PATIENCE_NS UINT64_C(50000000)   // somebody has waited for so long
#define REPORT_NS   UINT64_C(500000000)  // between reports, at first
#define SWEEP_NS    UINT64_C(100000000)
#define LOOK_NS_MIN UINT64_C(1000000)

struct waitroom_holder {
    struct heap_node timer;  // next look
    struct shard_id shard;
    struct txn_id txn;
    struct waitroom_waiter *first;  // by (begin, txn)
    struct waitroom_waiter *last;
    uint32_t count;
    uint32_t reports;
    uint64_t reported_ns;
    uint64_t seen_ns;  // when it was first looked at; 0 = not yet
    bool hurry;
    struct waitroom_holder *next;  // of its bucket
};

// A transaction that was reported. A collision in the table costs it another attempt.
struct waitroom_reported {
    struct txn_id txn;
    uint64_t attempt;  // the number of the first one that was
};

struct waitroom {
    struct waitroom_config config;
    struct waitroom_holder *buckets[BUCKETS];
    struct waitroom_reported reported[BUCKETS];
    uint32_t holder_count;
    struct fair_pool waiters;
    struct heap looks;    // of holders
    struct heap waiting;  // every waiter that is not ready
    struct waitroom_waiter *ready_first;
    struct waitroom_waiter *ready_last;
    struct shard_id *shards;  // that may have holders, in order
    uint32_t shard_count;
    uint32_t shard_capacity;
    uint64_t sweep_ns;  // UINT64_MAX while there are none
    uint64_t now_ns;    // of the latest call that told
    struct waitroom_stats stats;
};

// --- Holders ---

static struct waitroom_holder **bucket(struct waitroom *self, struct shard_id shard,
                                       struct txn_id txn) {
    uint64_t parts[2];
    memcpy(parts, txn.v, sizeof(parts));
    uint64_t h = (parts[0] ^ shard.v) * UINT64_C(0x9E3779B97F4A7C15);
    h = (h ^ (h >> 29) ^ parts[1]) * UINT64_C(0xBF58476D1CE4E5B9);
    return &self->buckets[(h >> 32) % BUCKETS];
}

static struct waitroom_holder *find(struct waitroom *self, struct shard_id shard,
                                    struct txn_id txn) {
    struct waitroom_holder *holder = *bucket(self, shard, txn);
    while (holder != NULL &&
           !(shard_id_equal(holder->shard, shard) && txn_id_equal(holder->txn, txn))) {
        holder = holder->next;
    }
    return holder;
}

static struct waitroom_holder *holder_of_look(struct heap_node *look) {
    return (struct waitroom_holder *)(void *)((char *)look -
                                              offsetof(struct waitroom_holder, timer));
}

// NULL when as many are watched as may be.
static struct waitroom_holder *find_or_add(struct waitroom *self, struct shard_id shard,
                                           struct txn_id txn, uint64_t look_ns) {
    struct waitroom_holder *holder = find(self, shard, txn);
    if (holder != NULL) { return holder; }
    if (self->holder_count == self->config.holders_max) { return NULL; }
    holder = mem_alloc(sizeof(*holder));
    holder->shard = shard;
    holder->txn = txn;
    struct waitroom_holder **head = bucket(self, shard, txn);
    holder->next = *head;
    *head = holder;
    self->holder_count++;
    heap_put(&self->looks, &holder->timer, look_ns);
    return holder;
}

static void drop(struct waitroom *self, struct waitroom_holder *holder) {
    ASSERT(holder->count == 0 && self->holder_count > 0);
    struct waitroom_holder **link = bucket(self, holder->shard, holder->txn);
    while (*link != holder) {
        link = &(*link)->next;
    }
    *link = holder->next;
    heap_remove(&self->looks, &holder->timer);
    self->holder_count--;
    mem_free(holder);
}

static const struct lock_holder *held(struct waitroom *self, const struct waitroom_holder *holder) {
    bool quiet = false;
    const struct lock_table *locks = self->config.locks(self->config.ctx, holder->shard, &quiet);
    return locks == NULL ? NULL : lock_table_find(locks, holder->txn);
}

static bool is_deciding(const struct waitroom *self, const struct waitroom_holder *holder) {
    return self->config.is_deciding != NULL &&
           self->config.is_deciding(self->config.ctx, holder->shard, holder->txn);
}

// --- Waiters ---

static bool goes_before(const struct waitroom_waiter *a, const struct waitroom_waiter *b) {
    return txn_is_older(a->begin, a->txn, b->begin, b->txn);
}

// Most come in the order of their age: the walk from the end is short.
static void enter(struct waitroom_holder *holder, struct waitroom_waiter *waiter) {
    struct waitroom_waiter *after = holder->last;
    while (after != NULL && goes_before(waiter, after)) {
        after = after->previous;
    }
    waiter->at = holder;
    waiter->previous = after;
    waiter->next = after == NULL ? holder->first : after->next;
    *(after == NULL ? &holder->first : &after->next) = waiter;
    *(waiter->next == NULL ? &holder->last : &waiter->next->previous) = waiter;
    holder->count++;
}

static void unlink_from(struct waitroom_waiter *waiter, struct waitroom_waiter **first,
                        struct waitroom_waiter **last) {
    *(waiter->previous == NULL ? first : &waiter->previous->next) = waiter->next;
    *(waiter->next == NULL ? last : &waiter->next->previous) = waiter->previous;
    waiter->next = NULL;
    waiter->previous = NULL;
}

static void leave_holder(struct waitroom_waiter *waiter) {
    struct waitroom_holder *holder = waiter->at;
    if (holder == NULL) { return; }
    unlink_from(waiter, &holder->first, &holder->last);
    waiter->at = NULL;
    ASSERT(holder->count > 0);
    holder->count--;
}

static void make_ready(struct waitroom *self, struct waitroom_waiter *waiter) {
    ASSERT(!waiter->ready && waiter->room == self);
    leave_holder(waiter);
    heap_remove(&self->waiting, &waiter->timer);
    waiter->ready = true;
    waiter->previous = self->ready_last;
    *(self->ready_last == NULL ? &self->ready_first : &self->ready_last->next) = waiter;
    self->ready_last = waiter;
}

enum status waitroom_wait(struct waitroom *self, struct waitroom_waiter *waiter, uint64_t now_ns) {
    ASSERT(waiter->room == NULL && waiter->wake != NULL);
    if (!fair_pool_admits(&self->waiters, waiter->owner, 1)) {
        MARK("waitroom.overloaded");
        self->stats.overloaded++;
        return STATUS_OVERLOADED;
    }
    struct waitroom_holder *holder = NULL;
    if (!txn_id_is_zero(waiter->holder) || waiter->line != WAITROOM_NOT_IN_LINE) {
        holder = find_or_add(self, waiter->shard, waiter->holder, now_ns + PATIENCE_NS);
        if (holder == NULL) {
            self->stats.overloaded++;
            return STATUS_OVERLOADED;
        }
        if (!txn_id_is_zero(waiter->holder)) { waitroom_note(self, waiter->shard); }
        if (holder->count == 0 && holder->reports == 0) {
            heap_put(&self->looks, &holder->timer,
                     min_u64(holder->timer.key, now_ns + PATIENCE_NS));
        }
    }
    waiter->since_ns = now_ns;
    waiter->room = self;
    waiter->ready = false;
    waiter->at = NULL;
    waiter->next = NULL;
    waiter->previous = NULL;
    self->stats.waiting++;
    fair_pool_charge(&self->waiters, waiter->owner, 1);
    self->stats.waits++;
    if (holder != NULL) { enter(holder, waiter); }
    heap_put(&self->waiting, &waiter->timer, min_u64(waiter->again_ns, waiter->deadline_ns));
    // What it wants to wait for may have ended between its look and now.
    if (holder != NULL && waiter->line == WAITROOM_NOT_IN_LINE && held(self, holder) == NULL &&
        !is_deciding(self, holder)) {
        heap_put(&self->looks, &holder->timer, now_ns + LOOK_NS_MIN);
    }
    return STATUS_OK;
}

static void take_out(struct waitroom_waiter *waiter) {
    struct waitroom *self = waiter->room;
    if (waiter->ready) {
        unlink_from(waiter, &self->ready_first, &self->ready_last);
        waiter->ready = false;
    } else {
        leave_holder(waiter);
        heap_remove(&self->waiting, &waiter->timer);
    }
    waiter->room = NULL;
    ASSERT(self->stats.waiting > 0);
    self->stats.waiting--;
    fair_pool_release(&self->waiters, waiter->owner, 1);
}

void waitroom_leave(struct waitroom_waiter *waiter) {
    struct waitroom *self = waiter->room;
    if (self == NULL) { return; }
    const bool goes_on = waiter->ready && waiter->line != WAITROOM_NOT_IN_LINE;
    take_out(waiter);
    // It was passed to somebody who is gone.
    if (goes_on) { waitroom_pass(self, waiter->shard, waiter->holder); }
}

static void wake(struct waitroom *self, struct waitroom_waiter *waiter, enum waitroom_wake why) {
    take_out(waiter);
    if (!txn_id_is_zero(waiter->holder) && self->now_ns > waiter->since_ns) {
        metrics_observe(METRIC_lock_wait_duration_seconds, NULL, self->now_ns - waiter->since_ns);
    }
    self->stats.expired += why == WAITROOM_EXPIRED ? 1 : 0;
    waiter->wake(waiter, why);
}

// --- What happens at shards ---

// All that wait for the holder, which goes.
static void release(struct waitroom *self, struct waitroom_holder *holder) {
    while (holder->first != NULL) {
        make_ready(self, holder->first);
    }
    drop(self, holder);
}

void waitroom_on_resolved(struct waitroom *self, struct shard_id shard, struct txn_id txn) {
    struct waitroom_holder *holder = find(self, shard, txn);
    if (holder != NULL) { release(self, holder); }
}

void waitroom_pass(struct waitroom *self, struct shard_id shard, struct txn_id name) {
    struct waitroom_holder *holder = find(self, shard, name);
    if (holder == NULL) { return; }
    bool taken = false;
    struct waitroom_waiter *next = NULL;
    for (struct waitroom_waiter *w = holder->first; w != NULL; w = next) {
        next = w->next;
        ASSERT(w->line != WAITROOM_NOT_IN_LINE);
        const bool wakes =
            !taken || w->line == WAITROOM_TAKES_OR_DIES || w->line == WAITROOM_PASSES_OR_DIES;
        taken = taken || w->line == WAITROOM_TAKES || w->line == WAITROOM_TAKES_OR_DIES;
        if (wakes) { make_ready(self, w); }
    }
    if (holder->count == 0) { drop(self, holder); }
}

void waitroom_wake_shard(struct waitroom *self, struct shard_id shard) {
    for (uint32_t i = 0; i < BUCKETS && self->holder_count > 0; i++) {
        struct waitroom_holder *next = NULL;
        for (struct waitroom_holder *holder = self->buckets[i]; holder != NULL; holder = next) {
            next = holder->next;
            if (shard_id_equal(holder->shard, shard)) { release(self, holder); }
        }
    }
    // Those that wait for time alone look again soon anyway.
}

void waitroom_hurry(struct waitroom *self, struct shard_id shard, struct txn_id txn) {
    struct waitroom_holder *holder = find_or_add(self, shard, txn, 0);
    if (holder == NULL || holder->reports > 0) { return; }
    holder->hurry = true;
    heap_put(&self->looks, &holder->timer, 0);
}

// Place of the shard in the list, or where it belongs.
static uint32_t place_of(const struct waitroom *self, struct shard_id shard) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->shard_count, self->shards[at].v < shard.v);
    return at;
}

void waitroom_note(struct waitroom *self, struct shard_id shard) {
    const uint32_t place = place_of(self, shard);
    if (place < self->shard_count && shard_id_equal(self->shards[place], shard)) { return; }
    ARRAY_RESERVE(self->shards, self->shard_count, self->shard_capacity, 16);
    memmove(self->shards + place + 1, self->shards + place,
            (self->shard_count - place) * sizeof(self->shards[0]));
    self->shards[place] = shard;
    self->shard_count++;
    if (self->sweep_ns == UINT64_MAX) { self->sweep_ns = self->now_ns + SWEEP_NS; }
}

// --- Time ---

static uint64_t age_us(const struct lock_holder *holder, struct hlc_ts wall) {
    const uint64_t now = hlc_wall_us(wall);
    const uint64_t then = hlc_wall_us(holder->prepared);
    return now > then ? now - then : 0;
}

// At what age a holder counts as left by its coordinator, who may have to prepare elsewhere, decide
// and tell, each a round trip away.
static uint64_t left_after_us(const struct waitroom *self, struct shard_id shard) {
    const struct waitroom_config *config = &self->config;
    const uint64_t far_us =
        config->farthest_us == NULL ? 0 : config->farthest_us(config->ctx, shard);
    return config->recovery_after_us + 3 * far_us;
}

static size_t reported_index(struct txn_id txn) {
    return hash64(slice_make(txn.v, sizeof(txn.v)), 0) % BUCKETS;
}

// Recovery aborts a transaction whose other prepare is still on a slow link, and would do so to
// every retry. A retry proves that the coordinator was alive, so it gets twice as long as the
// attempts before it took.
static uint64_t grace_us(const struct waitroom *self, const struct lock_holder *lock) {
    const struct waitroom_reported *first = &self->reported[reported_index(lock->txn)];
    if (!txn_id_equal(first->txn, lock->txn) || lock->attempt.number <= first->attempt) {
        return 0;
    }
    const uint64_t spent_us = hlc_wall_us((struct hlc_ts){lock->attempt.number}) -
                              hlc_wall_us((struct hlc_ts){first->attempt});
    return min_u64(2 * spent_us, GRACE_US_MAX);
}

// When the holder is to be reported, in ns from now; 0 = now.
static uint64_t report_in_ns(const struct waitroom *self, const struct waitroom_holder *holder,
                             const struct lock_holder *lock, uint64_t now_ns, struct hlc_ts wall) {
    if (holder->hurry) { return 0; }
    if (holder->reports > 0) {
        const uint32_t doublings =
            holder->reports - 1 < REPORT_DOUBLINGS_MAX ? holder->reports - 1 : REPORT_DOUBLINGS_MAX;
        const uint64_t due = holder->reported_ns + (REPORT_NS << doublings);
        return due > now_ns ? due - now_ns : 0;
    }
    const uint64_t seen = holder->seen_ns != 0 ? (now_ns - holder->seen_ns) / 1000 : 0;
    const uint64_t by_wall = age_us(lock, wall);
    const uint64_t age = by_wall > seen ? by_wall : seen;
    const uint64_t grace = grace_us(self, lock);
    if (age < grace) { return (grace - age) * 1000; }
    const uint64_t old = left_after_us(self, holder->shard);
    const uint64_t until_old = age < old ? (old - age) * 1000 : 0;
    if (holder->first == NULL) { return until_old; }
    uint64_t since = holder->first->since_ns;
    for (const struct waitroom_waiter *w = holder->first; w != NULL; w = w->next) {
        since = min_u64(since, w->since_ns);
    }
    const uint64_t patient = since + PATIENCE_NS > now_ns ? since + PATIENCE_NS - now_ns : 0;
    const uint64_t until_ripe = age < old / 5 ? (old / 5 - age) * 1000 : 0;
    return min_u64(until_old, patient > until_ripe ? patient : until_ripe);
}

static void look(struct waitroom *self, struct waitroom_holder *holder, uint64_t now_ns,
                 struct hlc_ts wall) {
    const struct lock_holder *lock = held(self, holder);
    const bool in_line = holder->first != NULL && holder->first->line != WAITROOM_NOT_IN_LINE;
    if (in_line || (lock == NULL && holder->count > 0 && is_deciding(self, holder))) {
        heap_put(&self->looks, &holder->timer, now_ns + PATIENCE_NS);
        return;
    }
    if (lock == NULL) {
        release(self, holder);
        return;
    }
    if (holder->seen_ns == 0) { holder->seen_ns = now_ns; }
    uint64_t in_ns = report_in_ns(self, holder, lock, now_ns, wall);
    if (in_ns == 0) {
        struct waitroom_reported *first = &self->reported[reported_index(lock->txn)];
        if (!txn_id_equal(first->txn, lock->txn)) {
            *first = (struct waitroom_reported){lock->txn, lock->attempt.number};
        }
        holder->hurry = false;
        holder->reports++;
        holder->reported_ns = now_ns;
        self->stats.reported++;
        in_ns = report_in_ns(self, holder, lock, now_ns, wall);
        MARK("waitroom.reported");
        heap_put(&self->looks, &holder->timer, now_ns + in_ns);
        if (self->config.recover != NULL) {
            self->config.recover(self->config.ctx, holder->shard, lock);
        }
        return;
    }
    heap_put(&self->looks, &holder->timer, now_ns + (in_ns > LOOK_NS_MIN ? in_ns : LOOK_NS_MIN));
}

struct sweep {
    struct waitroom *room;
    struct shard_id shard;
    uint64_t now_ns;
    struct hlc_ts wall;
};

// Holders come oldest first: the first young one ends the walk.
static bool sweep_holder(void *ctx, const struct lock_holder *lock) {
    struct sweep *sweep = ctx;
    struct waitroom *self = sweep->room;
    const uint64_t age = age_us(lock, sweep->wall);
    if (age > self->stats.oldest_age_us) { self->stats.oldest_age_us = age; }
    const bool ahead = hlc_wall_us(lock->prepared) > hlc_wall_us(sweep->wall);
    if (age < left_after_us(self, sweep->shard) && !ahead) { return false; }
    return find_or_add(self, sweep->shard, lock->txn, sweep->now_ns) != NULL;
}

static void sweep_shards(struct waitroom *self, uint64_t now_ns, struct hlc_ts wall) {
    uint32_t kept = 0;
    self->stats.holders = 0;
    self->stats.oldest_age_us = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct sweep sweep = {self, self->shards[i], now_ns, wall};
        bool quiet = false;
        const struct lock_table *locks =
            self->config.locks(self->config.ctx, self->shards[i], &quiet);
        if (locks == NULL || (lock_table_count(locks) == 0 && quiet)) { continue; }
        self->shards[kept++] = self->shards[i];
        self->stats.holders += lock_table_count(locks);
        lock_table_each(locks, sweep_holder, &sweep);
    }
    self->shard_count = kept;
    self->sweep_ns = kept > 0 ? now_ns + SWEEP_NS : UINT64_MAX;
}

uint64_t waitroom_deadline_ns(const struct waitroom *self) {
    if (self->ready_first != NULL) { return 0; }
    uint64_t at = self->sweep_ns;
    const struct heap_node *first = heap_peek(&self->waiting);
    if (first != NULL) { at = min_u64(at, first->key); }
    first = heap_peek(&self->looks);
    return first != NULL ? min_u64(at, first->key) : at;
}

static void looks_due(struct waitroom *self, uint64_t now_ns, struct hlc_ts wall) {
    struct heap_node *first = heap_peek(&self->looks);
    while (first != NULL && first->key <= now_ns) {
        look(self, holder_of_look(first), now_ns, wall);
        first = heap_peek(&self->looks);
    }
}

void waitroom_on_time(struct waitroom *self, uint64_t now_ns, struct hlc_ts wall) {
    self->now_ns = now_ns;
    if (now_ns >= self->sweep_ns) { sweep_shards(self, now_ns, wall); }
    looks_due(self, now_ns, wall);
    struct heap_node *first = heap_peek(&self->waiting);
    while (first != NULL && first->key <= now_ns) {
        struct waitroom_waiter *waiter =
            (struct waitroom_waiter *)(void *)((char *)first -
                                               offsetof(struct waitroom_waiter, timer));
        const bool expired = now_ns >= waiter->deadline_ns;
        wake(self, waiter, expired ? WAITROOM_EXPIRED : WAITROOM_AGAIN);
        first = heap_peek(&self->waiting);
    }
    // Whoever waits again meanwhile is not among them: it waits for a holder or for later.
    while (self->ready_first != NULL) {
        struct waitroom_waiter *waiter = self->ready_first;
        const bool expired = now_ns >= waiter->deadline_ns;
        wake(self, waiter, expired ? WAITROOM_EXPIRED : WAITROOM_AGAIN);
    }
}

// --- Life ---

struct waitroom *waitroom_create(const struct waitroom_config *config) {
    ASSERT(config->waiters_max > 0 && config->holders_max > 0 && config->recovery_after_us > 0);
    ASSERT(config->locks != NULL);
    struct waitroom *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->waiters.capacity = config->waiters_max;
    self->now_ns = config->now_ns;
    self->sweep_ns = UINT64_MAX;
    heap_init(&self->looks);
    heap_init(&self->waiting);
    return self;
}

void waitroom_destroy(struct waitroom *self) {
    if (self == NULL) { return; }
    ASSERT(self->stats.waiting == 0);
    for (uint32_t i = 0; i < BUCKETS; i++) {
        while (self->buckets[i] != NULL) {
            drop(self, self->buckets[i]);
        }
    }
    heap_deinit(&self->looks);
    heap_deinit(&self->waiting);
    fair_pool_deinit(&self->waiters);
    mem_free(self->shards);
    mem_free(self);
}

// --- Who waits for whom ---

struct listing {
    struct waitroom *room;
    struct shard_id shard;
    bool (*visit)(void *ctx, struct shard_id shard, const struct lock_holder *holder,
                  uint32_t waiters);
    void *ctx;
    bool ended;
};

static bool list_holder(void *ctx, const struct lock_holder *lock) {
    struct listing *self = ctx;
    const struct waitroom_holder *holder = find(self->room, self->shard, lock->txn);
    const uint32_t waiters = holder == NULL ? 0 : holder->count;
    self->ended = !self->visit(self->ctx, self->shard, lock, waiters);
    return !self->ended;
}

void waitroom_each_holder(struct waitroom *self,
                          bool (*visit)(void *ctx, struct shard_id shard,
                                        const struct lock_holder *holder, uint32_t waiters),
                          void *ctx) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct listing listing = {self, self->shards[i], visit, ctx, false};
        bool quiet = false;
        const struct lock_table *locks =
            self->config.locks(self->config.ctx, self->shards[i], &quiet);
        if (locks != NULL) { lock_table_each(locks, list_holder, &listing); }
        if (listing.ended) { return; }
    }
}

void waitroom_each_waiter(struct waitroom *self, struct shard_id shard, struct txn_id holder,
                          bool (*visit)(void *ctx, const struct waitroom_waiter *waiter),
                          void *ctx) {
    const struct waitroom_holder *found = find(self, shard, holder);
    const struct waitroom_waiter *waiter = found == NULL ? NULL : found->first;
    while (waiter != NULL && visit(ctx, waiter)) {
        waiter = waiter->next;
    }
}

struct waitroom_stats waitroom_stats(const struct waitroom *self) {
    return self->stats;
}

static void check_holder(const struct waitroom *self, const struct waitroom_holder *holder) {
    uint32_t count = 0;
    ASSERT(heap_has(&holder->timer));
    for (const struct waitroom_waiter *w = holder->first; w != NULL; w = w->next) {
        ASSERT(w->at == holder && w->room == self && !w->ready && heap_has(&w->timer));
        ASSERT(shard_id_equal(w->shard, holder->shard) && txn_id_equal(w->holder, holder->txn));
        ASSERT_IF(w->next != NULL, !goes_before(w->next, w) && w->next->previous == w);
        ASSERT_IF(w->next == NULL, holder->last == w);
        count++;
    }
    ASSERT(count == holder->count);
}

void waitroom_check(const struct waitroom *self) {
    uint64_t ready = 0;
    // Every holder has its next look: the buckets, most of them empty, need no walk.
    for (uint32_t i = 0; i < self->looks.count; i++) {
        check_holder(self, holder_of_look(self->looks.items[i]));
    }
    for (const struct waitroom_waiter *w = self->ready_first; w != NULL; w = w->next) {
        ASSERT(w->ready && w->at == NULL && w->room == self && !heap_has(&w->timer));
        ready++;
    }
    ASSERT(self->looks.count == self->holder_count);
    ASSERT(self->holder_count <= self->config.holders_max);
    ASSERT(self->stats.waiting == ready + self->waiting.count);
    ASSERT(self->stats.waiting <= fair_pool_slots(self->config.waiters_max));
}
