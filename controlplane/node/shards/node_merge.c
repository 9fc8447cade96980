// SPDX-License-Identifier: Apache-2.0
// Completes the merges that the controller starts. Once a shard has ceded, its keys are unavailable
// until the ABSORB, so that step needs neither the controller nor a catalog quorum.
#include "controlplane/node/shards/node_merge.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_replicas.h"
#include "controlplane/node/shards/node_split.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_absorb.h"

#include <inttypes.h>

#define MS UINT64_C(1000000)

enum {
    RETRY_MS = 50,
    REPORT_RETRY_MS = 200,
    CALL_MS = 3000,
    LEFT_LAG_MS = 1000,  // of a closed timestamp that still counts as recent, plus one drain time
    LEFT_LAG_SYNCS = 3,  // the same on slow disks
    PAYLOAD_SIZE_MAX = 2 * SHARD_KEY_SIZE_MAX,
};

struct node_merges {
    struct node_lane *lane;
    struct node_merges_config config;
    struct timer timer;
    struct router_call report;  // id 0 = not in flight
    struct buf payload;
    uint64_t reported_version;  // of the catalog, at the latest report
    uint64_t report_due_ns;     // unless that has changed
    struct router_call renewal;
    struct bytes *renewal_key;
    struct buf renewal_payload;
    bool renewal_wanted;
    uint64_t renewal_due_ns;
    struct shard_id *closed;  // see node_merges_note_absorbed
    uint32_t closed_count;
};

static uint64_t now_ns(const struct node_merges *self) {
    return env_now(self->lane->env);
}

void node_merges_advance_soon(struct node_merges *self) {
    timer_by(&self->lane->timers, &self->timer, TIMER_AT_ONCE);
}

// The replicas and the catalog show whether a call has worked.
static void ignore_result(struct router_call *call, const struct router_result *result) {
    (void)call;
    (void)result;
}

static bool is_current(const struct node_merges *self, const struct replica *replica) {
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, replica_shard(replica));
    return at != NULL && at->epoch == replica_descriptor(replica)->epoch;
}

// Returns this node's replica of the left neighbor, if the catalog shows both as they are here.
// Adjacent keys are no proof: the right shard may have been absorbed, and the union split again.
static struct replica *left_of(const struct node_merges *self, const struct replica *right) {
    const struct slice start = bytes_slice(replica_descriptor(right)->start);
    const struct shard_descriptor *at = catalog_shard_before(self->config.catalog, start);
    struct replica *left = at != NULL ? replica_table_find(self->lane->table, at->id) : NULL;
    if (left == NULL || !slice_equal(bytes_slice(replica_descriptor(left)->end), start)) {
        return NULL;
    }
    return (is_current(self, left) && is_current(self, right)) || MUTANT(BORDER_BY_KEY) ? left
                                                                                        : NULL;
}

// --- Before the CEDE ---

// Has the left shard raise its GC threshold, with an entry that also closes the present. The call
// waits for the timer, outside the router.
static void want_renewal(struct node_merges *self, const struct replica *left, struct hlc_ts gc) {
    if (self->renewal.id != 0 || now_ns(self) < self->renewal_due_ns) { return; }
    bytes_unref(self->renewal_key);
    self->renewal_key = bytes_ref(replica_descriptor(left)->start);
    struct codec_writer w = codec_rewrite(&self->renewal_payload);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = gc});
    self->renewal_wanted = true;
    self->renewal_due_ns = now_ns(self) + RETRY_MS * MS;
    node_merges_advance_soon(self);
}

static void renew(struct node_merges *self) {
    self->renewal_wanted = false;
    self->renewal =
        (struct router_call){COMMAND_RETAIN, bytes_slice(self->renewal_key),
                             .payload = buf_slice(&self->renewal_payload),
                             .deadline_ns = now_ns(self) + CALL_MS * MS, .done = ignore_result};
    router_start(self->lane->router, &self->renewal);
}

enum status node_merges_may_cede(struct node_merges *self, const struct replica *replica,
                                 struct participant_cede *out, struct err *err) {
    const struct shard_id id = replica_shard(replica);
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, id);
    if (at == NULL || at->merge != SHARD_MERGE_PLANNED) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the leader of shard %" PRIu64 " has not seen the plan yet", id.v);
    }
    const struct replica *left = left_of(self, replica);
    if (left == NULL || replica_is_ceded(left) || !replica_has_voters_of(left, replica)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the shards are not on the same nodes yet");
    }
    const struct hlc_ts now = hlc_peek(self->config.hlc, env_wall_us(self->lane->env));
    enum status st = apply_may_merge(self->lane->apply, id, now, err);
    if (st == STATUS_OK) { st = apply_may_merge(self->lane->apply, replica_shard(left), now, err); }
    if (st != STATUS_OK) { return st; }
    // A recent closed timestamp shows that the left shard has a leader with a quorum.
    struct replica_frontiers f;
    replica_frontiers(left, &f);
    *out = (struct participant_cede){node_splits_pause_ns(self->lane->splits),
                                     apply_gc(self->lane->apply, replica_shard(left))};
    const struct hlc_ts gc = apply_gc(self->lane->apply, id);
    const uint64_t syncs_ns = LEFT_LAG_SYNCS * self->config.support->sync_ns;
    const uint64_t lag_us = (max_u64(LEFT_LAG_MS * MS, syncs_ns) + out->pause_ns) / 1000;
    if (!hlc_before(out->left_gc, gc) && hlc_before(now, hlc_add_us(f.closed, lag_us))) {
        return STATUS_OK;
    }
    want_renewal(self, left, gc);
    return STATUS_UNAVAILABLE;
}

// --- The ABSORB ---

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    if (result->status == STATUS_OK && result->applied.status == STATUS_OK) {
        metrics_count(METRIC_range_merges_total, "done");
    }
    mem_free(proposal);
}

// If this node leads `shard` but is not a voter of `other`, hands over to a voter of both.
static void lead_from_common_voter(struct node_merges *self, const struct shard_descriptor *shard,
                                   const struct shard_descriptor *other) {
    struct replica *replica = replica_table_find(self->lane->table, shard->id);
    const struct shard_replica *own = shard_descriptor_replica(other, self->lane->self);
    if (replica == NULL || !replica_is_leader(replica) ||
        (own != NULL && own->role == SHARD_VOTER)) {
        return;
    }
    for (uint32_t i = 0; i < other->replica_count; i++) {
        const struct catalog_node *node =
            catalog_node(self->config.catalog, other->replicas[i].node);
        if (other->replicas[i].role == SHARD_VOTER && node != NULL &&
            node->state == CATALOG_NODE_LIVE &&
            replica_table_fitness(self->lane->table, node->id) == REPLICA_FIT &&
            replica_transfer(replica, node->id) == STATUS_OK) {
            return;
        }
    }
}

// Returns whether any merge is stalled.
static bool align_stalled_leaders(struct node_merges *self) {
    bool any = false;
    for (uint32_t i = 0; i < catalog_shard_count(self->config.catalog); i++) {
        const struct shard_descriptor *right = catalog_shard_at(self->config.catalog, i);
        if (!catalog_merge_is_stalled(self->config.catalog, right)) { continue; }
        const struct shard_descriptor *left =
            catalog_shard_before(self->config.catalog, bytes_slice(right->start));
        lead_from_common_voter(self, left, right);
        lead_from_common_voter(self, right, left);
        any = true;
    }
    return any;
}

// With the same voters, a quorum of the union has the right shard's log. In a stalled merge, the
// right leader has to count the copies instead, on the left leader's node.
static void absorb(struct node_merges *self, struct replica *right) {
    const struct shard_id id = replica_shard(right);
    struct replica *left = left_of(self, right);
    if (left == NULL) { return; }
    if (!replica_has_voters_of(left, right)) {
        const struct shard_descriptor *at = catalog_shard(self->config.catalog, id);
        if (at == NULL || !catalog_merge_is_stalled(self->config.catalog, at) ||
            !replica_is_on_quorum_of(right, left)) {
            return;
        }
        uint64_t term = 0;
        const struct node_id leader = replica_leader(left, &term);
        if (leader.v != 0 && !replica_is_leader(left)) {
            (void)!replica_transfer(right, leader);  // the timer retries
        }
    }
    if (!replica_is_ready(left) || !apply_may_absorb(self->lane->apply, replica_shard(left), id)) {
        return;
    }
    struct replica_proposal *proposal = mem_alloc(sizeof(*proposal));
    proposal->done = on_proposed;
    if (replica_propose_absorb(left, right, apply_latest(self->lane->apply, id),
                               apply_gc(self->lane->apply, id), proposal) != STATUS_OK) {
        mem_free(proposal);
    }
}

void node_merges_on_absorbed(struct node_merges *self, const struct shard_descriptor *left,
                             struct shard_id right) {
    (void)shard_map_put(catalog_shard_map(self->config.catalog), left);
    participant_on_absorbed(self->lane->participant, left->id, right);
    router_on_absorbed(self->lane->router, right);
    node_merges_advance_soon(self);
}

// --- Reports ---

static bool has_grown(const struct shard_descriptor *here, const struct shard_descriptor *at) {
    return here->epoch > at->epoch && at->end->size > 0 &&
           shard_descriptor_contains(here, bytes_slice(at->end));
}

static bool is_unreported(const struct node_merges *self, const struct replica *replica) {
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, replica_shard(replica));
    return at != NULL && (replica_is_ceded(replica) ? at->merge != SHARD_MERGE_CEDED
                                                    : has_grown(replica_descriptor(replica), at));
}

static void report(struct node_merges *self, const struct replica *replica) {
    const struct shard_descriptor *here = replica_descriptor(replica);
    const uint64_t version = catalog_version(self->config.catalog);
    if (self->report.id != 0 ||
        (version == self->reported_version && now_ns(self) < self->report_due_ns)) {
        return;
    }
    self->reported_version = version;
    self->report_due_ns = now_ns(self) + REPORT_RETRY_MS * MS;
    struct codec_writer w = codec_rewrite(&self->payload);
    if (replica_is_ceded(replica)) {
        catalog_report_cede_encode(&w, here->id, here->epoch);
    } else {
        catalog_report_merge_encode(&w, here->id, here->epoch, bytes_slice(here->end));
    }
    self->report =
        (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->payload),
                             .deadline_ns = now_ns(self) + CALL_MS * MS, .done = ignore_result};
    router_start(self->lane->router, &self->report);
}

// --- Leftover replicas
// Removes the replicas of shards that were merged away without this node. Usually the left neighbor
// absorbs them, or its snapshot replaces them. But it may have left this node, or split again.

void node_merges_note_absorbed(struct node_merges *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->closed_count; i++) {
        if (shard_id_equal(self->closed[i], shard)) { return; }
    }
    self->closed = mem_realloc(self->closed, (self->closed_count + 1) * sizeof(shard));
    self->closed[self->closed_count++] = shard;
}

// The epoch of a key only grows. An unreported right half has a later one than the catalog shows.
static bool is_absorbed(const struct node_merges *self, struct shard_id id,
                        struct shard_range range) {
    if (range.epoch == 0 || shard_is_remnant(id) ||
        catalog_shard(self->config.catalog, id) != NULL) {
        return false;
    }
    const struct shard_descriptor *holder =
        catalog_shard_holding(self->config.catalog, range.start);
    return holder != NULL && holder->epoch > range.epoch;
}

// A left neighbor that lags behind the catalog may have the ABSORB ahead of it. So may one that
// is incomplete or has yet to open, because its snapshot may be older than the ABSORB.
static bool is_awaited(const struct node_merges *self, struct slice start) {
    const struct shard_descriptor *left = catalog_shard_before(self->config.catalog, start);
    if (left == NULL || MUTANT(UNABSORBED)) { return false; }
    const struct replica *replica = replica_table_find(self->lane->table, left->id);
    if (replica != NULL && replica_health(replica) != RAFT_WHOLE) {
        return !MUTANT(HOLLOW_AWAITS_NOTHING);
    }
    const bool lags = replica == NULL || replica_descriptor(replica)->epoch < left->epoch;
    if (lags && shard_descriptor_has_node(left, self->lane->self) &&
        !MUTANT(ABSENT_AWAITS_NOTHING)) {
        return true;
    }
    const uint64_t epoch = apply_epoch_before(self->lane->apply, start);
    return epoch != 0 && epoch < left->epoch;
}

// The survivor may have yet to absorb the replica, or may fail and leave it as the last copy.
static bool is_being_recovered(const struct node_merges *self, struct slice start) {
    const struct shard_descriptor *holder = catalog_shard_holding(self->config.catalog, start);
    return holder != NULL && shard_recovery_is_pending(holder, &(struct shard_recovery){0});
}

// A recovery can bring a merged shard back, and a crash can make the catalog forget that for now.
static bool may_be_revived(struct node_merges *self) {
    return !node_gossip_was_confirmed(self->config.gossip) && !MUTANT(RETIRES_UNCONFIRMED);
}

static bool retire(struct node_merges *self, struct shard_id id, struct slice start) {
    if (replica_table_is_retiring(self->lane->table, id)) { return true; }
    if (is_awaited(self, start) || is_being_recovered(self, start) || may_be_revived(self) ||
        node_last_copy_must_stay(self->config.core, id) ||
        node_core__owes_donation(self->config.core) ||
        !node_last_copy_save(self->config.core, id) ||
        replica_table_retire(self->lane->table, id) != STATUS_OK) {
        return false;
    }
    MARK("node.retires_absorbed");
    node_replicas_describe(self->lane->replicas, id, NULL);
    apply_vacate(self->lane->apply, id);
    participant_on_split(self->lane->participant, id);
    node_replicas_place_again(self->lane->replicas);  // a later shard may wait for its keys
    return true;
}

// Returns whether some of them have to stay for now.
static bool retire_absorbed(struct node_merges *self) {
    // A rebuild undoes a merge that this node has missed.
    if (node_core_is_rebuilding(self->config.core)) { return false; }
    bool waits = false;
    for (uint32_t i = replica_table_count(self->lane->table); i > 0; i--) {
        const struct shard_descriptor *here =
            replica_descriptor(replica_table_at(self->lane->table, i - 1));
        if (is_absorbed(self, here->id, shard_range_of(here))) {
            waits |= !retire(self, here->id, bytes_slice(here->start));
        }
    }
    // The catalog does not list every merged shard, and a closed one may still hold keys.
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(self->lane->apply, i)).v != 0; i++) {
        const struct shard_range range = apply_range(self->lane->apply, id);
        if (replica_table_find(self->lane->table, id) == NULL && is_absorbed(self, id, range)) {
            waits |= !retire(self, id, range.start);
        }
    }
    for (uint32_t i = self->closed_count; i > 0; i--) {
        const struct shard_descriptor *at =
            catalog_absorbed(self->config.catalog, self->closed[i - 1]);
        if (at == NULL || retire(self, at->id, bytes_slice(at->start))) {
            self->closed[i - 1] = self->closed[--self->closed_count];
        }
    }
    return waits || self->closed_count > 0;
}

// --- Scheduling

// Reports one shard at random, so that a report that the catalog refuses holds up no other.
void node_merges_advance(struct node_merges *self) {
    bool unfinished = retire_absorbed(self);
    unfinished |= align_stalled_leaders(self);
    const struct replica *chosen = NULL;
    uint64_t unreported = 0;
    for (uint32_t i = 0; i < replica_table_count(self->lane->table); i++) {
        struct replica *replica = replica_table_at(self->lane->table, i);
        if (replica_is_ceded(replica)) {
            unfinished = true;
            absorb(self, replica);
        }
        if (is_unreported(self, replica) && env_random(self->lane->env) % ++unreported == 0) {
            chosen = replica;
        }
    }
    if (chosen != NULL) { report(self, chosen); }
    if (self->renewal_wanted) { renew(self); }
    if (unfinished || chosen != NULL) {
        timer_by(&self->lane->timers, &self->timer, now_ns(self) + RETRY_MS * MS);
    }
}

// --- Lifecycle ---

// A changed catalog is taken in first, which opens the replicas that it names and comes back here.
static void on_timer(void *ctx) {
    struct node_merges *self = ctx;
    if (!node_catalog_is_dirty(self->config.group)) { node_merges_advance(self); }
}

struct node_merges *node_merges_create(struct node_lane *lane,
                                       const struct node_merges_config *config) {
    struct node_merges *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->timer = (struct timer){.fire = on_timer, .ctx = self};
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    buf_init(&self->renewal_payload, PAYLOAD_SIZE_MAX);
    return self;
}

void node_merges_destroy(struct node_merges *self) {
    timer_stop(&self->lane->timers, &self->timer);
    buf_deinit(&self->payload);
    buf_deinit(&self->renewal_payload);
    bytes_unref(self->renewal_key);
    mem_free(self->closed);
    mem_free(self);
}
