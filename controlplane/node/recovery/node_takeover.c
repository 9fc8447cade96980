// SPDX-License-Identifier: Apache-2.0
// The survivor's part in a recovery. It finds the order in the catalog, so nothing depends on the
// planner's life. One log write makes its replica the only voter and gives it the catalog's range:
//
//   CONFIG | RESHAPE, which resolves all locks | a SPLIT for each range that is cut off | RESHAPE
//
// The replica serves only after it has applied them, so never in the range that it had before.
// A shard that has no replica yet first gets one from the donor that its order names.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "txn/apply/apply_remnant.h"

enum { RETRY_NS = 50000000, INFER_PASSES = 60, PAYLOAD_SIZE_MAX = 2 * SHARD_KEY_SIZE_MAX };
#define INFER_NS UINT64_C(1000000000)

struct commands {
    struct replica_command *items;
    struct buf *payloads;
    uint32_t count;
};

static bool is_ordered_here(const struct node_core *self, const struct shard_descriptor *at,
                            struct shard_recovery *order) {
    return shard_recovery_is_pending(at, order) &&
           node_id_equal(order->survivor, node_host(self)->id);
}

// Returns the last shard below `end` that is to be cut off the replica of `at`, or NULL.
static const struct shard_descriptor *cut_before(const struct node_core *self,
                                                 const struct shard_descriptor *at,
                                                 const struct bytes *end) {
    struct shard_recovery order;
    const struct shard_descriptor *last = NULL;
    for (const struct shard_descriptor *it = catalog_right_neighbor(node_host(self)->catalog, at);
         it != NULL && slice_compare(bytes_slice(it->start), bytes_slice(end)) < 0;
         it = catalog_right_neighbor(node_host(self)->catalog, it)) {
        if (is_ordered_here(self, it, &order)) { last = it; }
    }
    return last;
}

static struct codec_writer add_command(struct commands *self, uint64_t shard_epoch) {
    self->items[self->count].shard_epoch = shard_epoch;
    buf_init(&self->payloads[self->count], PAYLOAD_SIZE_MAX);
    return codec_rewrite(&self->payloads[self->count++]);
}

static void reshape(const struct node_core *self, const struct shard_descriptor *at,
                    const struct node_copy *copy, struct commands *out) {
    const struct node_id node = node_host(self)->id;
    const struct shard_descriptor *last = cut_before(self, at, copy->end);
    uint32_t cuts = 0;
    for (const struct shard_descriptor *it = last; it != NULL;
         it = cut_before(self, at, it->start)) {
        cuts++;
    }
    out->items = mem_alloc_array(cuts + 2, sizeof(*out->items));
    out->payloads = mem_alloc_array(cuts + 2, sizeof(*out->payloads));
    uint64_t epoch = at->epoch - 1 - cuts;
    struct codec_writer w;
    if (cuts > 0) {
        w = add_command(out, copy->epoch);
        shard_reshape_encode(&w, &(struct shard_reshape){epoch, bytes_slice(last->end)});
    }
    for (const struct shard_descriptor *it = last; it != NULL;
         it = cut_before(self, at, it->start)) {
        w = add_command(out, epoch++);
        shard_split_encode(&w, &(struct shard_split){it->id, bytes_slice(it->start), node, 1,
                                                     .members = {{node, SHARD_VOTER}}});
    }
    w = add_command(out, cuts > 0 ? epoch : copy->epoch);
    shard_reshape_encode(&w, &(struct shard_reshape){at->epoch, bytes_slice(at->end)});
    for (uint32_t i = 0; i < out->count; i++) {
        out->items[i].payload = buf_slice(&out->payloads[i]);
    }
}

static enum status take_over(struct node_core *self, const struct shard_descriptor *at,
                             uint64_t epoch) {
    struct node_inventory inventory = {0};
    struct commands commands = {0};
    const struct node_copy *copy = node_inventory_take_one(&inventory, self, at->id);
    // The cuts start from the range that the log really gives, and a SPLIT may have no effect.
    if (copy->epoch < at->epoch && copy->epoch != copy->applied_epoch) {
        (void)replica_force_commit(replica_table_find(node_host(self)->table, at->id),
                                   copy->last_index, copy->last_term);
        node_inventory_deinit(&inventory);
        return STATUS_UNAVAILABLE;
    }
    if (copy->epoch < at->epoch) { reshape(self, at, copy, &commands); }
    const struct replica_takeover takeover = {epoch, copy->blocked_at, commands.count,
                                              commands.items};
    const enum status st = replica_table_go_alone(node_host(self)->table, at, &takeover);
    for (uint32_t i = 0; i < commands.count; i++) {
        buf_deinit(&commands.payloads[i]);
    }
    mem_free(commands.items);
    mem_free(commands.payloads);
    node_inventory_deinit(&inventory);
    return st;
}

bool node_core__predates_recovery(const struct shard_descriptor *at, uint64_t config_epoch) {
    return config_epoch >= at->config_epoch + SHARD_RECOVERY_LEAP;
}

// --- Donors ---

bool node_core__owes_donation(const struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct shard_recovery order;
    for (uint32_t i = 0; i < catalog_shard_count(host->catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(host->catalog, i);
        if (is_ordered_here(self, at, &order) && order.donor.v != 0 &&
            replica_table_find(host->table, at->id) == NULL) {
            return true;
        }
    }
    return false;
}

bool node_core__awaits_remnant(const struct node_core *self, const struct shard_descriptor *at) {
    return is_ordered_here(self, at, &(struct shard_recovery){0}) &&
           apply_remnant_holding(node_host(self)->apply, bytes_slice(at->start),
                                 &(struct apply_remnant){0});
}

static struct replica *find_holder(const struct node_core *self, struct slice key) {
    for (uint32_t i = 0; i < replica_table_count(node_host(self)->table); i++) {
        struct replica *it = replica_table_at(node_host(self)->table, i);
        if (replica_has_copy(it) && shard_descriptor_contains(replica_descriptor(it), key)) {
            return it;
        }
    }
    return NULL;
}

// Such a replica commits its log by its own takeover.
static bool is_survivor(const struct node_core *self, const struct replica *replica,
                        uint64_t epoch) {
    const struct shard_descriptor *at =
        catalog_shard(node_host(self)->catalog, replica_shard(replica));
    return replica_incarnation(replica) >= epoch ||
           (at != NULL && is_ordered_here(self, at, &(struct shard_recovery){0}));
}

// Returns whether the replica has applied all that its inventory counts on.
static bool finish_log(struct node_core *self, struct replica *replica, uint64_t epoch) {
    if (!replica_has_copy(replica)) { return true; }
    if (is_survivor(self, replica, epoch)) {
        return replica_incarnation(replica) >= epoch &&
               (replica_is_ready(replica) || replica_members(replica)->config_epoch > epoch);
    }
    struct node_inventory inventory = {0};
    const struct node_copy *copy =
        node_inventory_take_one(&inventory, self, replica_shard(replica));
    const bool finished = replica_force_commit(replica, copy->last_index, copy->last_term);
    node_inventory_deinit(&inventory);
    return finished;
}

// The donor's log may split the keys off, either as the shard itself or as another holder.
static void take_donation(struct node_core *self, const struct shard_descriptor *at,
                          const struct shard_recovery *order) {
    const struct node_host *host = node_host(self);
    struct apply_remnant remnant;
    // Snapshots may have divided a remnant since the plan, so its id does not matter.
    if (apply_remnant_holding(host->apply, bytes_slice(at->start), &remnant)) {
        (void)!replica_table_revive(host->table, remnant.id, apply_latest(host->apply, remnant.id),
                                    remnant.complete, at);
        return;
    }
    if (order->donor.v == 0 || shard_is_remnant(order->donor)) { return; }
    struct replica *donor = replica_table_find(host->table, order->donor);
    struct replica *holder = find_holder(self, bytes_slice(at->start));
    if (holder == NULL ||
        !(donor != NULL ? finish_log(self, donor, order->epoch)
                        : apply_is_ranged(host->apply, order->donor)) ||
        is_survivor(self, holder, order->epoch) || !finish_log(self, holder, order->epoch)) {
        return;
    }
    if (replica_donate(holder, at) == STATUS_OK) {
        participant_on_split(host->participant, replica_shard(holder));
    }
}

// --- Orders ---

static void on_again(void *ctx) {
    node_core__place_again(ctx);
}

void node_core__place_within(struct node_core *self, uint64_t delay_ns) {
    const struct node_host *host = node_host(self);
    host->recovery->place_timer.fire = on_again;
    host->recovery->place_timer.ctx = self;
    timer_by(host->timers, &host->recovery->place_timer, env_now(host->env) + delay_ns);
}

void node_core__recover_here(struct node_core *self, const struct shard_descriptor *at) {
    const struct node_host *host = node_host(self);
    struct shard_recovery order;
    if (!is_ordered_here(self, at, &order)) { return; }
    const struct replica *replica = replica_table_find(host->table, at->id);
    // It may have gone alone already, by this order or by one that this one has replaced.
    if (replica != NULL &&
        (replica_incarnation(replica) < order.incarnation ||
         replica_incarnation(replica) >= order.epoch ||
         (replica_health(replica) != RAFT_WHOLE && !replica_has_copy(replica)))) {
        return;
    }
    // A right half may have yet to be split off. The order may come with a new cluster version.
    const bool may_start =
        catalog_cluster_version(host->catalog) <= node_host_cluster_version(self);
    if (may_start && replica == NULL) { take_donation(self, at, &order); }
    if (may_start && replica != NULL) {
        const enum status st = take_over(self, at, order.epoch);
        if (st == STATUS_OK) { return; }
        if (st != STATUS_UNAVAILABLE) {
            LOG_ERROR("cluster.recovery_failed", LOG_U64("shard", at->id.v),
                      LOG_STATUS("status", st));
            return;
        }
    }
    node_core__place_within(self, RETRY_NS);
}

static void infer_commit(void *ctx, struct replica *replica) {
    uint64_t term = 0;
    if (replica_leader(replica, &term).v == 0 &&
        node_health_is_lost(ctx, replica_descriptor(replica))) {
        replica_infer_commit(replica);
    }
}

// Only a restart sets a commit index back. It takes several passes, since one may open replicas.
void node_core__infer_commits(struct node_core *self) {
    const struct node_host *host = node_host(self);
    const uint64_t now_ns = env_now(host->env);
    if (now_ns < host->recovery->infer_due_ns) { return; }
    const bool again = now_ns - host->opened_ns < INFER_PASSES * INFER_NS;
    host->recovery->infer_due_ns = again ? now_ns + INFER_NS : UINT64_MAX;
    replica_table_each(host->table, infer_commit, self);
}
