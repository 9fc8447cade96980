// SPDX-License-Identifier: Apache-2.0
// Carries out the order to rebuild the cluster. Each step is derived from the logs, so a boot
// continues wherever a crash has left off:
//
//   1. The catalogue's replica becomes the only voter and commits its log, which may open shards.
//   2. So does every other replica with a copy, and each right half that its log splits off.
//      A log that stops at an ABSORB, for lack of the ceded right shard, is truncated there.
//   3. One REBUILD command records them all.
//
// Until then the old catalogue must have no effect: proposals are held, members do not change, and
// no replica is removed for having moved away.
#include "controlplane/node/node_rebuild.h"

#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_merge.h"
#include "dataplane/replica/replica_recover.h"

enum { STEP_NS = 20000000 };

bool node_core__has_copy(const struct replica *replica) {
    // A replica that waits at an ABSORB may claim to be hollow, but keeps its state.
    return (replica_health(replica) == RAFT_WHOLE && replica_last_term(replica) > 0) ||
           replica_awaited_shard(replica).v != 0;
}

bool node_core__read_entry(const struct node_core *self, struct shard_id shard, uint64_t index,
                           struct log_entry *out) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_bounds bounds = {0};
    uint32_t count = 0;
    *out = (struct log_entry){0};
    return log->bounds(log->ctx, shard, &bounds) == STATUS_OK && index > bounds.trim_index &&
           log->read(log->ctx, shard, index, index + 1, 1, UINT64_MAX, out, &count) == STATUS_OK &&
           count == 1;
}

// The stored catalogue may predate REBUILD, but the group gets new members only after it.
static bool is_pending(const struct node_core *self) {
    const struct shard_recovery *order = &self->config.rebuild.recovery;
    const struct replica *group = replica_table_find(self->table, SHARD_CATALOG);
    return node_id_equal(order->survivor, self->config.self.id) && group != NULL &&
           replica_health(group) == RAFT_WHOLE && replica_incarnation(group) <= order->epoch &&
           replica_members(group)->config_epoch <= order->epoch &&
           catalog_shard(self->catalog, SHARD_CATALOG)->config_epoch < order->epoch;
}

// --- Replicas ---

static void log_failure(struct shard_id shard, enum status st) {
    if (st == STATUS_OK || st == STATUS_UNAVAILABLE) { return; }
    LOG_ERROR("cluster.recovery_failed", LOG_U64("shard", shard.v), LOG_STATUS("status", st));
}

static bool has_applied_all_it_can(const struct replica *replica) {
    return replica_is_ready(replica) || replica_awaited_shard(replica).v != 0 ||
           (replica_is_ceded(replica) && replica_is_leader(replica));
}

// Returns whether the replica is alone and has applied all it can. Otherwise it may be freed.
static bool take_over(struct node_core *self, const struct replica *replica) {
    struct shard_recovery order = self->config.rebuild.recovery;
    order.incarnation = replica_incarnation(replica);
    if (order.incarnation == order.epoch) { return has_applied_all_it_can(replica); }
    struct shard_descriptor shard = {.id = {0}};
    shard_descriptor_copy(&shard, replica_descriptor(replica));
    log_failure(shard.id, replica_table_go_alone(self->table, &shard, &order));
    shard_descriptor_deinit(&shard);
    return false;
}

static bool is_kept(const struct node_core *self, const struct replica *replica) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    ASSERT(shard->start != NULL);
    return node_core__has_copy(replica) && !shard_id_equal(shard->id, SHARD_CATALOG) &&
           catalog_keyspace_by_id(self->catalog, shard_keyspace_of(bytes_slice(shard->start))) !=
               NULL;
}

// Both loops run backwards, because the last replica takes the place of one that closes.
static bool take_over_shards(struct node_core *self) {
    bool done = true;
    for (uint32_t i = replica_table_count(self->table); i > 0; i--) {
        const struct replica *replica = replica_table_at(self->table, i - 1);
        struct replica_frontiers f;
        replica_frontiers(replica, &f);
        // A snapshot either completes from what has arrived, or times out.
        if (f.snapshot_in || (is_kept(self, replica) && !take_over(self, replica))) {
            done = false;
        }
    }
    return done;
}

// Returns whether no replica waits at an ABSORB. All logs are committed by now, so a right shard
// that has not ceded never will, unless it is waiting too.
static bool settle_merges(struct node_core *self) {
    bool done = true;
    for (uint32_t i = 0; i < replica_table_count(self->table); i++) {
        const struct replica *left = replica_table_at(self->table, i);
        if (!is_kept(self, left) || replica_awaited_shard(left).v == 0) { continue; }
        done = false;
        const struct replica *right = replica_table_find(self->table, replica_awaited_shard(left));
        if (right != NULL && (replica_is_ceded(right) || replica_awaited_shard(right).v != 0)) {
            continue;
        }
        struct shard_descriptor shard = {.id = {0}};
        shard_descriptor_copy(&shard, replica_descriptor(left));
        log_failure(shard.id, replica_table_abandon_absorb(self->table, &shard));
        shard_descriptor_deinit(&shard);
        break;
    }
    return done;
}

// They will never get their snapshot, and one whose split is undone would report it again.
static void remove_empty_replicas(struct node_core *self) {
    for (uint32_t i = replica_table_count(self->table); i > 0; i--) {
        const struct replica *replica = replica_table_at(self->table, i - 1);
        if (replica_health(replica) == RAFT_HOLLOW) {
            (void)!replica_table_remove(self->table, replica_shard(replica));
        }
    }
}

// --- The command ---

// The old history ends before the latest membership. Its term is 0 if the log no longer has it.
static struct shard_recovery recovery_of(const struct node_core *self, struct shard_id shard) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct shard_recovery recovery = self->config.rebuild.recovery;
    struct log_membership found[LOG_MEMBERSHIPS_MAX];
    struct log_entry last;
    uint32_t count = 0;
    recovery.last_index = recovery.last_term = 0;
    if (log->memberships(log->ctx, shard, found, &count) != STATUS_OK) { return recovery; }
    for (uint32_t i = 0; i < count; i++) {
        recovery.last_index = found[i].index - 1;
        bytes_unref(found[i].owner);
    }
    if (node_core__read_entry(self, shard, recovery.last_index, &last)) {
        recovery.last_term = last.term;
        log_entry_unref(&last);
    }
    return recovery;
}

// A refused command is not proposed again: the answer would be the same.
static void on_applied(struct replica_proposal *proposal,
                       const struct replica_proposal_result *result) {
    struct node_rebuild *self = (struct node_rebuild *)proposal;
    self->proposed = result->status == STATUS_OK;
    if (self->proposed && result->applied.status != STATUS_OK) {
        LOG_ERROR("cluster.recovery_failed", LOG_U64("shard", SHARD_CATALOG.v),
                  LOG_STATUS("status", result->applied.status));
    }
}

static void hold_proposals(struct node_core *self, bool hold) {
    replica_table_hold_proposals(self->table, hold && !MUTANT(REBUILD_NOT_FIRST));
}

static void propose(struct node_core *self, struct replica *group) {
    struct shard_map *kept = shard_map_create();
    for (uint32_t i = 0; i < replica_table_count(self->table); i++) {
        const struct replica *replica = replica_table_at(self->table, i);
        if (!is_kept(self, replica)) { continue; }
        const struct shard_recovery recovery = recovery_of(self, replica_shard(replica));
        ASSERT(replica_incarnation(replica) == recovery.epoch);
        struct shard_descriptor shard = *replica_descriptor(replica);  // keys are borrowed
        shard.merge = replica_is_ceded(replica) ? SHARD_MERGE_CEDED : SHARD_MERGE_NONE;
        catalog_rebuild_keep(kept, &shard, &recovery);
    }
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, LOG_ENTRY_PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &payload);
    catalog_rebuild_encode(&w, &self->config.rebuild, kept);
    ASSERT(w.status == STATUS_OK);  // the plan has checked the size
    self->rebuild.proposal =
        (struct replica_proposal){buf_slice(&payload), replica_descriptor(group)->epoch,
                                  .in_reserve = true, .done = on_applied};
    hold_proposals(self, false);
    self->rebuild.proposed = replica_propose(group, &self->rebuild.proposal) == STATUS_OK;
    hold_proposals(self, true);
    buf_deinit(&payload);
    shard_map_destroy(kept);
}

// --- Steps ---

static void enter(struct node_core *self, enum node_rebuild_phase phase) {
    self->rebuild.phase = phase;
    self->rebuild.proposed = false;
    hold_proposals(self, phase != NODE_REBUILD_NONE);
    node_core__place_again(self);
}

// REBUILD has emptied the routing map of its leader hints.
static void note_leader(void *ctx, struct replica *replica) {
    uint64_t term = 0;
    const struct node_id leader = replica_leader(replica, &term);
    shard_map_note_leader(ctx, replica_shard(replica), leader, term);
}

static void on_step(void *ctx) {
    struct node_core *self = ctx;
    if (!is_pending(self)) {
        LOG_INFO("cluster.recovered", LOG_U64("survivor", self->config.self.id.v));
        replica_table_each(self->table, note_leader, catalog_shard_map(self->catalog));
        enter(self, NODE_REBUILD_NONE);
        return;
    }
    timer_by(&self->timers, &self->rebuild.timer, env_now(self->config.env) + STEP_NS);
    struct replica *group = replica_table_find(self->table, SHARD_CATALOG);
    if (!self->rebuild.proposed && !self->catalog_dirty && take_over(self, group) &&
        take_over_shards(self) && (MUTANT(REBUILD_KEEPS_ABSORB) || settle_merges(self))) {
        remove_empty_replicas(self);
        propose(self, group);
    }
}

void node_core__rebuild_resume(struct node_core *self) {
    if (!is_pending(self)) { return; }
    enter(self, NODE_REBUILD_RUNNING);
    self->rebuild.timer = (struct timer){.fire = on_step, .ctx = self};
    timer_by(&self->timers, &self->rebuild.timer, env_now(self->config.env) + STEP_NS);
}

void node_core_rebuild_begin(struct node_core *self) {
    ASSERT(self->rebuild.phase == NODE_REBUILD_NONE);
    enter(self, NODE_REBUILD_STORING);
}

void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order) {
    ASSERT(self->rebuild.phase == NODE_REBUILD_STORING);
    enter(self, NODE_REBUILD_NONE);
    if (order == NULL) { return; }
    self->config.rebuild = *order;
    node_core__rebuild_resume(self);
}

bool node_core_is_rebuilding(const struct node_core *self) {
    return self->rebuild.phase != NODE_REBUILD_NONE;
}

bool node_core_precedes_rebuild(const struct node_core *self) {
    const struct shard_descriptor *group = catalog_shard(self->catalog, SHARD_CATALOG);
    return node_core_is_rebuilding(self) ||
           (group != NULL && group->config_epoch < self->config.rebuild.recovery.epoch);
}

bool node_core__rebuild_ignores(const struct node_core *self, struct node_id peer) {
    return !node_id_equal(peer, self->config.self.id) && !MUTANT(FORMER_PEER_HEARD) &&
           (self->rebuild.phase == NODE_REBUILD_STORING ||
            catalog_rebuild_is_former(&self->config.rebuild, peer));
}
