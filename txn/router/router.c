// SPDX-License-Identifier: Apache-2.0
// Life and tables of a router. The decisions are in router_route.c, the life of one call in
// router_call.c.
//
// Slots are allocated once. The table of replicas keeps pointers to proposals and reads in them, so
// a slot whose call ended while its execution is pending stays taken (ENDED) until that reports;
// the same holds for the router as a whole when it is destroyed first.
#include "txn/router/router.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "txn/router/router_internal.h"

#include <string.h>

enum { MESSAGE_SIZE_MAX = 32 << 20 };

static void init_slots(struct router *self) {
    // Random per boot: an answer to a call of an earlier boot does not match by chance.
    self->first_generation = env_random(self->config.env);
    self->calls.capacity = self->config.calls_max;
    self->slot_count_max =
        (uint32_t)min_u64(fair_pool_slots(self->config.calls_max), ROUTER_CALLS_MAX - 1);
    self->slots = mem_alloc_array(self->slot_count_max, sizeof(self->slots[0]));
}

static struct router_slot *take_slot(struct router *self, uint64_t owner) {
    if (self->calls.used == self->slot_count_max || !fair_pool_take(&self->calls, owner, 1)) {
        return NULL;
    }
    struct router_slot *slot = self->slots_free;
    if (slot == NULL) {
        slot = &self->slots[self->slot_count++];
        slot->exec.participant = self->config.participant;
        slot->exec.done = router__exec_done;
        slot->exec.lasting = true;
        slot->generation = self->first_generation;
    }
    self->slots_free = slot->next;
    slot->exec.owner = owner;
    return slot;
}

static enum participant_belief follow(void *ctx, struct node_id from, struct hlc_ts hlc) {
    return router__follow(ctx, from, hlc);
}

static uint64_t farthest_ns(void *ctx, struct shard_id shard) {
    return router__farthest_ns(ctx, shard);
}

struct router *router_create(const struct router_config *config) {
    ASSERT(config->self.v != 0 && config->env != NULL && config->hlc != NULL);
    ASSERT(config->table != NULL && config->participant != NULL && config->map != NULL);
    ASSERT(config->calls_max > 0 && config->calls_max <= ROUTER_CALLS_MAX);
    ASSERT(config->attempt_ns > 0 && config->catalog_nodes != NULL);
    struct router *self = mem_alloc(sizeof(*self));
    self->config = *config;
    heap_init(&self->timers);
    buf_init(&self->message, MESSAGE_SIZE_MAX);
    self->boot = env_random(config->env) | 1;  // not zero
    self->rotor = (uint32_t)env_random(config->env);
    init_slots(self);
    participant_set_peers(config->participant, &(struct participant_peers){
                                                   follow, farthest_ns, router__wall_agrees, self});
    return self;
}

void router__free_if_closed(struct router *self) {
    if (!self->closing || self->ended > 0) { return; }
    heap_deinit(&self->timers);
    buf_deinit(&self->message);
    fair_pool_deinit(&self->calls);
    mem_free(self->slots);
    mem_free(self);
}

void router_destroy(struct router *self) {
    if (self == NULL) { return; }
    ASSERT(!self->closing);
    self->closing = true;  // calls that a callback starts now end at once
    for (uint32_t i = 0; i < self->slot_count; i++) {
        if (self->slots[i].call != NULL) { router__give_up(&self->slots[i], STATUS_CANCELLED); }
    }
    router__free_if_closed(self);
}

bool router__may_go_anywhere(const struct router_call *call) {
    struct command_snapshot snapshot;
    return command_traits(call->kind).anywhere &&
           command_snapshot_peek(call->payload, &snapshot) == STATUS_OK &&
           !command_consistency_is_strong(snapshot.consistency);
}

static void end_unstarted(struct router_call *call, enum status status, const char *detail) {
    const struct router_result result = {
        .status = router_route_give_up(call->kind, call->maybe_applied, status),
        .detail = slice_from_string(detail)};
    call->done(call, &result);
}

void router_start(struct router *self, struct router_call *call) {
    ASSERT(call->done != NULL);
    ASSERT(call->kind >= COMMAND_COMMIT && call->kind < COMMAND_KIND_COUNT);
    call->id = 0;
    self->stats.calls++;
    if (self->closing) {
        end_unstarted(call, STATUS_CANCELLED, "the node is stopping");
        return;
    }
    struct router_slot *slot = take_slot(self, router_call_owner(call));
    if (slot == NULL) {
        self->stats.overloaded++;
        end_unstarted(call, STATUS_OVERLOADED, "too many calls in flight on this node");
        return;
    }
    ASSERT(slot->state == ROUTER_SLOT_FREE && slot->call == NULL);
    const uint64_t generation = slot->generation;
    // Clears all but the execution, which is large.
    memset((char *)slot + sizeof(slot->exec), 0, sizeof(*slot) - sizeof(slot->exec));
    slot->router = self;
    slot->call = call;
    slot->state = ROUTER_SLOT_LOCAL;
    slot->generation = generation + 1;
    slot->anywhere = router__may_go_anywhere(call);
    slot->maybe_applied = call->maybe_applied;
    if (call->kind == COMMAND_COMMIT) { slot->started_ns = router__now(self); }
    if (call->kind == COMMAND_TXN_STATUS) {
        const uint64_t now = router__now(self);
        const uint64_t budget = call->deadline_ns > now ? call->deadline_ns - now : 0;
        slot->patient_ns = now + participant_outcome_patience(budget);
    }
    slot->exec.story = call->story;
    call->id = (uint64_t)(slot - self->slots) + 1;
    self->stats.in_flight++;
    heap_put(&self->timers, &slot->timer, call->deadline_ns);
    router__trace_commit(slot, (struct trace_event){.kind = TRACE_BEGUN});
    router__drive(slot);
}

void router_cancel(struct router *self, struct router_call *call) {
    struct router_slot *slot = router__slot_of_call(self, call);
    ASSERT(slot != NULL);
    router__give_up(slot, STATUS_CANCELLED);
}

uint64_t router_deadline_ns(const struct router *self) {
    const struct heap_node *first = heap_peek(&self->timers);
    return first != NULL ? first->key : UINT64_MAX;
}

void router_on_time(struct router *self) {
    // Ends: whatever fires is put at a later time, or its call ends. Callbacks may start calls.
    const uint64_t now = router__now(self);
    struct heap_node *first = heap_peek(&self->timers);
    while (first != NULL && first->key <= now) {
        struct router_slot *slot =
            (struct router_slot *)(void *)((char *)first - offsetof(struct router_slot, timer));
        router__timer_fired(slot);
        first = heap_peek(&self->timers);
    }
}

// Whether the node that was asked leads no more, so that its answer need not be waited for: it may
// be dead, and a call that waits would learn of its successor only when the attempt times out.
static bool is_superseded(const struct router *self, const struct router_slot *slot,
                          struct node_id leader) {
    const struct shard_descriptor *known = shard_map_by_id(self->config.map, slot->shard);
    return !node_id_equal(slot->target, leader) &&
           (known == NULL || !node_id_equal(slot->target, known->leader));
}

void router_on_leader(struct router *self, struct shard_id shard, struct node_id leader,
                      uint64_t term) {
    if (self->closing || leader.v == 0) { return; }
    shard_map_note_leader(self->config.map, shard, leader, term);
    if (shard_id_equal(shard, SHARD_CATALOG) && term >= self->catalog_term) {
        self->catalog_leader = leader;
        self->catalog_term = term;
    }
    // Only the timers move: this may be the middle of a turn of the table of replicas.
    const uint64_t now = router__now(self);
    for (struct router_slot *slot = *router__waiters(self, shard); slot != NULL;
         slot = slot->next) {
        if (!shard_id_equal(slot->shard, shard)) { continue; }
        slot->probes.leader = leader;
        if (slot->state == ROUTER_SLOT_REMOTE) {
            if (!is_superseded(self, slot, leader)) { continue; }
            MARK("router.leader_superseded");
            slot->transit = (struct participant_transit){0};
            slot->attempt_until_ns = now;
        } else {
            slot->avoid = (struct node_id){0};
            slot->retry_at_ns = now;
        }
        heap_put(&self->timers, &slot->timer, now);
    }
}

void router_on_absorbed(struct router *self, struct shard_id shard) {
    const uint64_t now = router__now(self);
    for (struct router_slot *slot = *router__waiters(self, shard); slot != NULL;
         slot = slot->next) {
        if (!shard_id_equal(slot->shard, shard) || slot->state != ROUTER_SLOT_WAITING) { continue; }
        slot->avoid = (struct node_id){0};
        slot->retry_at_ns = now;
        heap_put(&self->timers, &slot->timer, now);
    }
}

struct replica_table *router_table(const struct router *self) {
    return self->config.table;
}

struct fair_pool *router_waiting_pool(const struct router *self) {
    return participant_waiting_pool(self->config.participant);
}

struct router_stats router_stats(const struct router *self) {
    return self->stats;
}

static void check_slot(const struct router *self, const struct router_slot *slot) {
    const bool has_call = slot->call != NULL;
    ASSERT(has_call == (slot->state != ROUTER_SLOT_FREE && slot->state != ROUTER_SLOT_ENDED));
    ASSERT(has_call == (slot->timer.index != HEAP_ABSENT));
    ASSERT((slot->link != NULL) ==
           (slot->state == ROUTER_SLOT_WAITING || slot->state == ROUTER_SLOT_REMOTE));
    ASSERT_IF(slot->link != NULL, *slot->link == slot);
    ASSERT_IF(slot->state == ROUTER_SLOT_ENDED, slot->exec.pending);
    ASSERT_IF(slot->state == ROUTER_SLOT_FREE, !slot->exec.pending);
    ASSERT_IF(slot->exec.waiter.room != NULL,
              slot->state == ROUTER_SLOT_LOCAL && !slot->exec.pending);
    ASSERT_IF(has_call, router__slot_of_call(self, slot->call) == slot);
    ASSERT_IF(slot->maybe_applied, has_call && command_traits(slot->call->kind).mutates);
}

void router_check(const struct router *self) {
    uint64_t in_flight = 0;
    uint32_t ended = 0;
    for (uint32_t i = 0; i < self->slot_count; i++) {
        check_slot(self, &self->slots[i]);
        in_flight += self->slots[i].call != NULL ? 1 : 0;
        ended += self->slots[i].state == ROUTER_SLOT_ENDED ? 1 : 0;
    }
    ASSERT(in_flight == self->stats.in_flight);
    ASSERT(ended == self->ended);
    ASSERT(in_flight + ended == self->calls.used);
}
