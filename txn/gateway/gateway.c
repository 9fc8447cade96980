// SPDX-License-Identifier: Apache-2.0
// Life and entry points of a gateway. What touches one shard goes through untouched: one look into
// the map, no copy, no allocation. The exception is a commit with reads, which may queue.
//
//   gateway_txn.c    transactions over several shards, recoveries
//   gateway_tell.c   what their clients are told
//   gateway_batch.c  resolutions, gathered by shard
//   gateway_read.c   reads over several shards: of keys, and of ranges, in a file each
//   gateway_split.c  which operation lies where
//   gateway_admit.c  what waits for a verdict about the clock
//   gateway_queue.c  commits that take turns on the same keys
//   gateway_rate.c   calls that wait for their keyspace's rate limit
//   gateway_claim.c  keys that interactive transactions claim
//   gateway_settle.c ids that are to be aborted if no shard knows them
//   gateway_cutoff.c cutoffs for schema changes, with gateway_attempt.c
//   gateway_forget.c watermarks, with gateway_forget_legacy.c
//   gateway_home.c   what an active-active keyspace refuses
//   gateway_stock.c  commits that may have to borrow stock rights
//   gateway_strict.c calls in strict keyspaces, with gateway_tick.c and gateway_revealed.c
//   gateway_leader_ticks.c  the ticks that this node's leaders need
#include "txn/gateway/gateway.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/timers.h"
#include "txn/command/command_context.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_txn_internal.h"
#include "txn/router/router_route.h"

#include <stddef.h>

enum { TOLD_KEPT_SIZE = 4096 };

struct gateway *gateway_create(const struct gateway_config *config) {
    ASSERT(config->self.v != 0 && config->env != NULL && config->hlc != NULL);
    ASSERT(config->router != NULL && config->map != NULL);
    ASSERT(config->txns_max > 0 && config->recoveries_max > 0);
    struct gateway *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->admit.deadline_ns = UINT64_MAX;
    gateway_split_init(&self->split);
    heap_init(&self->txn_timers);
    heap_init(&self->read_timers);
    heap_init(&self->yielded_reads);
    heap_init(&self->batch_timers);
    heap_init(&self->claim_timers);
    heap_init(&self->rate.timers);
    self->rate.queue.capacity = GATEWAY_RATE_QUEUE_SIZE;
    gateway__queue_init(self);
    gateway__ticks_init(self);
    self->strict.pool.capacity = 2 * (uint64_t)config->txns_max;  // commits and reads
    self->txn_pool.capacity = self->read_pool.capacity = config->txns_max;
    self->row_pool = router_waiting_pool(config->router);
    const size_t slots = fair_pool_slots(config->txns_max);
    self->txns = mem_alloc_array(slots + config->recoveries_max, sizeof(struct gateway_txn *));
    self->reads = mem_alloc_array(slots, sizeof(struct gateway_read *));
    buf_init(&self->scratch, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&self->told, COMMAND_PAYLOAD_SIZE_MAX);
    const enum status st = buf_reserve(&self->told, TOLD_KEPT_SIZE);
    ASSERT(st == STATUS_OK);
    return self;
}

void gateway_destroy(struct gateway *self) {
    if (self == NULL) { return; }
    ASSERT(!self->closing);
    self->closing = true;  // calls that a callback starts now end at once
    gateway__rate_close(self);
    gateway__strict_close(self);
    gateway__sales_close(self);
    gateway__queue_close(self);
    gateway__admit_close(self);
    gateway__settle_close(self);
    gateway__raising_close(self);
    gateway__forget_close(self);
    for (uint32_t i = 0; i < self->txn_count; i++) {
        gateway__txn_close(self->txns[i]);
    }
    for (uint32_t i = 0; i < self->read_count; i++) {
        gateway__read_close(self->reads[i]);
    }
    gateway__batch_close_all(self);
    gateway__ticks_close(self);
    for (uint32_t i = 0; i < self->txn_count; i++) {
        gateway__txn_free(self->txns[i]);
    }
    for (uint32_t i = 0; i < self->read_count; i++) {
        gateway__read_free(self->reads[i]);
    }
    gateway__full_clear(self);
    gateway_split_deinit(&self->split);
    heap_deinit(&self->txn_timers);
    heap_deinit(&self->read_timers);
    heap_deinit(&self->yielded_reads);
    heap_deinit(&self->batch_timers);
    heap_deinit(&self->claim_timers);
    buf_deinit(&self->scratch);
    buf_deinit(&self->told);
    fair_pool_deinit(&self->txn_pool);
    fair_pool_deinit(&self->read_pool);
    mem_free(self->txns);
    mem_free(self->reads);
    mem_free(self);
}

// --- Calls ---

void gateway__end_call(struct router_call *call, enum status st, const char *text) {
    const struct router_result result = {
        .status = router_route_give_up(call->kind, call->maybe_applied, st),
        .detail = slice_from_string(text)};
    call->id = 0;
    call->done(call, &result);
}

bool gateway__may_be_many(const struct gateway *self, const struct router_call *call) {
    const enum command_reach reach = command_traits(call->kind).reach;
    if (reach != COMMAND_KEY_SHARDS) { return reach == COMMAND_RANGE_SHARDS; }
    if (call->partial_ms != 0) { return true; }
    const struct slice id_key =
        call->kind == COMMAND_COMMIT ? command_registration_of(call->payload).key : SLICE_EMPTY;
    if (call->key_high.size == 0 && id_key.size == 0) { return false; }
    const struct shard_descriptor *descriptor = shard_map_find(self->config.map, call->key);
    return descriptor == NULL ||
           (call->key_high.size > 0 && !shard_descriptor_contains(descriptor, call->key_high)) ||
           (id_key.size > 0 && !shard_descriptor_contains(descriptor, id_key));
}

static bool needs_coordination(const struct router_call *call) {
    if (call->kind == COMMAND_COMMIT) { return true; }
    if (!command_has_snapshot(call->kind)) { return false; }
    struct command_snapshot snapshot;
    return command_snapshot_peek(call->payload, &snapshot) == STATUS_OK &&
           command_consistency_is_strong(snapshot.consistency);
}

// A node whose clock is wrong takes no part in what clocks order, nor does one that does not know.
static bool is_kept_out(struct gateway *self, struct router_call *call) {
    char text[GATEWAY_TEXT_SIZE];
    if (self->config.may_coordinate == NULL || !needs_coordination(call)) { return false; }
    const enum gateway_verdict verdict = self->config.may_coordinate(self->config.ctx, text);
    if (verdict == GATEWAY_GO) { return false; }
    if (verdict == GATEWAY_WAIT && gateway__admit_add(self, call)) { return true; }
    MARK("gateway.turned_away");
    self->stats.turned_away++;
    gateway__end_call(call, STATUS_UNAVAILABLE, text);
    return true;
}

static bool is_taken_as_strict(struct gateway *self, struct router_call *call) {
    return (call->key.size == 0 || shard_key_is_strict(call->key)) &&
           gateway__strict_start(self, call);
}

// A commit goes on without its trace where the trace would make it too large.
static void fit_trace(struct router_call *call) {
    if (call->kind == COMMAND_COMMIT && command_commit_is_too_large(call->payload)) {
        call->payload = command_trace_skip(call->payload);
    }
}

static void dispatch(struct gateway *self, struct router_call *call) {
    const bool is_one_shard = !gateway__may_be_many(self, call);
    // Blind writes to one shard never abort each other, and share a Raft round.
    if (call->kind == COMMAND_COMMIT &&
        (!is_one_shard || command_commit_has_reads(call->payload)) &&
        gateway__queue_enter(self, call, is_one_shard)) {
        return;
    }
    if (is_one_shard) {
        self->stats.one_phase += call->kind == COMMAND_COMMIT ? 1 : 0;
        router_start(self->config.router, call);
    } else if (command_only_reads(call->kind) && call->order.takes_floor) {
        gateway__strict_take_floor(call->strict);  // its shard has split
    } else if (command_only_reads(call->kind)) {
        gateway__read_start(self, call);
    } else {
        gateway__txn_start(self, call);
    }
}

static void recut(void *ctx, struct router_call *call) {
    gateway__start(ctx, call);
}

void gateway_start(struct gateway *self, struct router_call *call) {
    call->recut = recut;
    call->recut_ctx = self;
    call->maybe_applied = false;
    call->ticket = NULL;
    call->strict = NULL;
    call->order = (struct command_order){0};
    if (call->kind == COMMAND_COMMIT && shard_key_is_in_home(call->key)) {
        gateway__home_start(self, call);
    } else {
        gateway__start(self, call);
    }
}

void gateway__start(struct gateway *self, struct router_call *call) {
    ASSERT(call->done != NULL);
    ASSERT(call->kind >= COMMAND_COMMIT && call->kind < COMMAND_KIND_COUNT);
    const bool before = self->may_start;
    self->may_start = true;
    fit_trace(call);
    const char *too_new = command_too_new(call->kind, call->payload, env_version(self->config.env));
    if (self->closing) {
        gateway__end_call(call, STATUS_CANCELLED, "the node is stopping");
    } else if (too_new != NULL) {
        gateway__end_call(call, STATUS_INVALID_ARGUMENT, too_new);
    } else if (call->kind == COMMAND_COMMIT && command_has_completion(call->payload) &&
               !env_has_version(self->config.env, CLUSTER_VERSION_COLLECTIONS)) {
        gateway__end_call(call, STATUS_FAILED_PRECONDITION, GATEWAY_COLLECTIONS_TEXT);
    } else if (is_kept_out(self, call) || is_taken_as_strict(self, call)) {
        // Ended, or started again later.
    } else if (call->kind == COMMAND_RESOLVE) {
        gateway__settle_start(self, call);
    } else {
        dispatch(self, call);
    }
    self->may_start = before;
}

void gateway_cancel(struct gateway *self, struct router_call *call) {
    struct gateway_txn *txn = gateway__txn_of_call(self, call);
    struct gateway_read *read = gateway__read_of_call(self, call);
    if (call->id == GATEWAY_ID_ADMIT) {
        const bool held = gateway__admit_remove(self, call);
        ASSERT(held);
        gateway__end_call(call, STATUS_CANCELLED, "");
    } else if (call->id == GATEWAY_ID_QUEUE) {
        gateway__end_call(call, STATUS_CANCELLED, "");
    } else if (call->id == GATEWAY_ID_SETTLE) {
        gateway__settle_cancel(self, call);
    } else if (call->id == GATEWAY_ID_CUTOFF) {
        gateway__raising_cancel(self, call);
    } else if (call->id == GATEWAY_ID_SALE) {
        gateway__sale_cancel(self, call);
    } else if (call->id == GATEWAY_ID_STRICT) {
        gateway__strict_cancel(call->strict);
    } else if (txn != NULL) {
        gateway__txn_cancel(txn);
    } else if (read != NULL) {
        gateway__read_cancel(read, STATUS_CANCELLED);
    } else {
        router_cancel(self->config.router, call);
    }
}

// --- Time ---

static uint64_t work_deadline_ns(const struct gateway *self) {
    const uint64_t timers =
        min_u64(timers_deadline_ns(&self->txn_timers), timers_deadline_ns(&self->read_timers));
    const uint64_t waits =
        min_u64(self->admit.deadline_ns, timers_deadline_ns(&self->claim_timers));
    const uint64_t sends =
        min_u64(gateway__batch_deadline(self), timers_deadline_ns(&self->queue.timers));
    const uint64_t others =
        min_u64(gateway__forget_deadline(self), timers_deadline_ns(&self->rate.timers));
    const uint64_t ticks = timers_deadline_ns(&self->strict.timers);
    return min_u64(min_u64(min_u64(sends, waits), min_u64(timers, others)), ticks);
}

uint64_t gateway_deadline_ns(const struct gateway *self) {
    return min_u64(work_deadline_ns(self), timers_deadline_ns(&self->yielded_reads));
}

static void fire_txns(struct gateway *self, uint64_t now_ns) {
    // Ends: whatever fires is put at a later time, or ends.
    struct heap_node *first = heap_peek(&self->txn_timers);
    while (first != NULL && first->key <= now_ns) {
        gateway__txn_on_timer(
            (struct gateway_txn *)(void *)((char *)first - offsetof(struct gateway_txn, timer)));
        first = heap_peek(&self->txn_timers);
    }
}

static void fire_reads(struct gateway *self, uint64_t now_ns) {
    struct heap_node *first = heap_peek(&self->read_timers);
    while (first != NULL && first->key <= now_ns) {
        gateway__read_on_timer(
            (struct gateway_read *)(void *)((char *)first - offsetof(struct gateway_read, timer)));
        first = heap_peek(&self->read_timers);
    }
}

static void do_due_work(struct gateway *self, uint64_t now) {
    const bool before = self->may_start;
    self->may_start = true;
    gateway__admit_on_time(self, now);
    fire_txns(self, now);
    fire_reads(self, now);
    (void)gateway__batch_flush(self, now);
    // After the batches, so that a holder's COMMIT reaches a shard before the next PREPARE.
    (void)timers_fire(&self->queue.timers, now);
    (void)timers_fire(&self->rate.timers, now);
    (void)timers_fire(&self->strict.timers, now);
    gateway__claims_on_time(self, now);
    gateway__forget_on_time(self);
    self->may_start = before;
}

void gateway_on_time(struct gateway *self) {
    const uint64_t now = gateway__now(self);
    (void)timers_fire(&self->yielded_reads, now);
    do_due_work(self, now);
}

bool gateway_turn(struct gateway *self) {
    const bool released = gateway__admit_turn(self);
    const uint64_t now = gateway__now(self);
    if (work_deadline_ns(self) > now) { return released; }
    do_due_work(self, now);
    return true;
}

const struct shard_descriptor *gateway_shard_by_id(const struct gateway *self, struct shard_id id) {
    return shard_map_by_id(self->config.map, id);
}

const struct shard_descriptor *gateway_shard_of(const struct gateway *self, struct slice key) {
    return shard_map_find(self->config.map, key);
}

uint64_t gateway__backoff_ns(struct gateway *self, uint32_t waits) {
    return router_route_backoff_ns(waits, env_random(self->config.env));
}

void gateway__buf_trim(struct buf *buf) {
    const size_t size_max = buf->size_max;
    buf_reset(buf);
    if (buf->capacity <= GATEWAY_KEPT_SIZE_MAX) { return; }
    buf_deinit(buf);
    buf_init(buf, size_max);
}

// --- What it does ---

static bool visit_txn(const struct gateway_txn *txn,
                      bool (*visit)(void *ctx, const struct gateway_view *view), void *ctx) {
    const bool begun = txn->attempts > 0 || txn->recovering;
    if (txn->state == GATEWAY_TXN_FREE || !begun) { return true; }
    const struct gateway_view view = {.txn = txn->txn,
                                      .attempt = txn->attempt,
                                      .begin = txn->begin,
                                      .recovering = txn->recovering,
                                      .told = txn->call == NULL,
                                      .waiting = txn->state == GATEWAY_TXN_WAITING,
                                      .phase = txn->coordinator.phase,
                                      .attempts = txn->attempts,
                                      .participant_count = txn->coordinator.count,
                                      .participants = txn->participants,
                                      .txn_private = txn};
    return visit(ctx, &view);
}

struct slice gateway_view_anchor(const struct gateway_view *view, uint32_t i) {
    ASSERT(i < view->participant_count);
    return view->waiting ? SLICE_EMPTY : view->txn_private->members[i].anchor;
}

void gateway_each(const struct gateway *self,
                  bool (*visit)(void *ctx, const struct gateway_view *view), void *ctx) {
    for (uint32_t i = 0; i < self->txn_count; i++) {
        if (!visit_txn(self->txns[i], visit, ctx)) { return; }
    }
}

struct gateway_stats gateway_stats(const struct gateway *self) {
    struct gateway_stats stats = self->stats;
    stats.in_flight = self->txn_pool.used + self->read_pool.used;
    stats.recovering = self->recoveries_used;
    stats.held = self->admit.end - self->admit.first;
    return stats;
}

void gateway_check(const struct gateway *self) {
    uint32_t txns = 0;
    uint32_t recoveries = 0;
    uint32_t reads = 0;
    for (uint32_t i = 0; i < self->txn_count; i++) {
        const struct gateway_txn *txn = self->txns[i];
        gateway__txn_check(txn);
        txns += txn->state != GATEWAY_TXN_FREE && !txn->recovering ? 1 : 0;
        recoveries += txn->state != GATEWAY_TXN_FREE && txn->recovering ? 1 : 0;
    }
    for (uint32_t i = 0; i < self->read_count; i++) {
        gateway__read_check(self->reads[i]);
        reads += self->reads[i]->call != NULL ? 1 : 0;
    }
    ASSERT(txns == self->txn_pool.used && recoveries == self->recoveries_used);
    ASSERT(reads == self->read_pool.used);
}
