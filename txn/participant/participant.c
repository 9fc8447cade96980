// SPDX-License-Identifier: Apache-2.0
// Life of a participant. The table of replicas keeps pointers to the proposals and reads of pending
// executions, so a participant that is destroyed first stays until the last of them has reported.
#include "txn/participant/participant.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "txn/participant/participant_internal.h"

enum { MESSAGE_SIZE_MAX = 32 << 20 };

struct participant *participant_create(const struct participant_config *config) {
    ASSERT(config->self.v != 0 && config->env != NULL && config->hlc != NULL);
    ASSERT(config->table != NULL && config->apply != NULL && config->map != NULL);
    ASSERT(config->dispatch != NULL && config->served_max > 0 && config->attempt_ns > 0);
    struct participant *self = mem_alloc(sizeof(*self));
    self->config = *config;
    buf_init(&self->message, MESSAGE_SIZE_MAX);
    buf_init(&self->descriptors, COMMAND_DESCRIPTORS_SIZE_MAX);
    participant_windows_init(&self->windows);
    self->served = mem_alloc_array(fair_pool_slots(config->served_max), sizeof(self->served[0]));
    self->serving.capacity = config->served_max;
    self->waiting.capacity = memory_share(MEMORY_WAITING, config->memory_mb);
    participant_claims_init(&self->claims);
    self->latches.pool = apply_lock_pool(config->apply);
    self->latches.pool->capacity = memory_share(MEMORY_LOCKS, config->memory_mb);
    participant__park_create(self);
    return self;
}

static void free_if_closed(struct participant *self) {
    if (!self->closing || self->pending > 0) { return; }
    for (uint32_t i = 0; i < self->spare_count; i++) {
        buf_deinit(&self->spares[i]);
    }
    participant_windows_deinit(&self->windows);
    participant__end_pauses(self);
    participant_claims_deinit(&self->claims);
    participant__expire_reservations(self, UINT64_MAX);
    participant_latches_deinit(&self->latches);
    buf_deinit(&self->message);
    buf_deinit(&self->descriptors);
    fair_pool_deinit(&self->serving);
    fair_pool_deinit(&self->waiting);
    mem_free(self->served);
    mem_free(self);
}

void participant_destroy(struct participant *self) {
    if (self == NULL) { return; }
    ASSERT(!self->closing);
    self->closing = true;
    participant__park_destroy(self);
    ASSERT(self->jobs == NULL);
    participant__batch_drop(self);
    participant__loop_reader_end(self);
    free_if_closed(self);
}

bool participant__reported(struct participant_exec *self) {
    struct participant *participant = self->participant;
    ASSERT(self->pending && participant->pending > 0);
    self->pending = false;
    participant->pending--;
    fair_pool_release(&participant->waiting, self->owner, self->rows_charged);
    self->rows_charged = 0;
    if (!participant->closing) { return true; }
    participant_finish(self);
    if (self->lasting) { self->done(self, &(struct command_response){.status = STATUS_CANCELLED}); }
    free_if_closed(participant);
    return false;
}

void participant_set_peers(struct participant *self, const struct participant_peers *peers) {
    self->peers = *peers;
}

uint64_t participant_deadline_ns(const struct participant *self) {
    if (participant_wants_turn(self)) { return participant__now(self); }
    return waitroom_deadline_ns(self->room);
}

void participant_on_time(struct participant *self) {
    const uint64_t now_ns = participant__now(self);
    waitroom_on_time(self->room, now_ns, hlc_from_wall(participant__wall(self)));
    participant__jobs_on_time(self, now_ns);
}

void participant_on_leader(struct participant *self, struct shard_id shard, struct node_id leader) {
    if (self->closing) { return; }
    dispatch_forget(self->config.dispatch, shard);
    if (!node_id_equal(leader, self->config.self)) {
        waitroom_wake_shard(self->room, shard);
    } else if (!shard_id_equal(shard, SHARD_CATALOG)) {
        waitroom_note(self->room, shard);
    }
}

void participant_on_split(struct participant *self, struct shard_id shard) {
    if (self->closing) { return; }
    participant__end_pause(self, shard);
    dispatch_forget(self->config.dispatch, shard);
    waitroom_wake_shard(self->room, shard);
}

struct participant_stats participant_stats(const struct participant *self) {
    struct participant_stats stats = self->stats;
    stats.locks = waitroom_stats(self->room);
    stats.locks_size = self->latches.pool->used + self->claims.pool.used;
    return stats;
}

struct fair_pool *participant_waiting_pool(struct participant *self) {
    return &self->waiting;
}

struct waitroom *participant_waitroom(struct participant *self) {
    return self->room;
}

void participant_check(const struct participant *self) {
    uint32_t pending = 0;
    size_t kept = 0;
    for (uint32_t i = 0; i < self->served_count; i++) {
        const struct participant_exec *exec = &self->served[i].exec;
        pending += exec->pending ? 1 : 0;
        kept += exec->kept.size;
        ASSERT_IF(exec->waiter.room != NULL, !exec->pending && exec->kept.data != NULL);
        ASSERT_IF(exec->job != NULL, !exec->pending && exec->waiter.room == NULL);
    }
    waitroom_check(self->room);
    ASSERT(kept == self->kept_size);
    ASSERT(self->serving.used == self->stats.served);
    ASSERT(pending <= self->pending);
}
