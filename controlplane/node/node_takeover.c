// SPDX-License-Identifier: Apache-2.0
// The survivor's part in a recovery. It finds the order in the catalog, so nothing depends on the
// planner's life. One log write makes its replica the only voter and gives it the catalog's range:
//
//   CONFIG | RESHAPE, which resolves all locks | a SPLIT for each range that is cut off | RESHAPE
//
// The replica serves only after it has applied them, so never in the range that it had before.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_health.h"
#include "controlplane/node/node_inventory.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"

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
           node_id_equal(order->survivor, self->config.self.id);
}

// Returns the last shard below `end` that is to be cut off the replica of `at`, or NULL.
static const struct shard_descriptor *cut_before(const struct node_core *self,
                                                 const struct shard_descriptor *at,
                                                 const struct bytes *end) {
    struct shard_recovery order;
    const struct shard_descriptor *it = catalog_shard_before(self->catalog, bytes_slice(end));
    while (it != NULL && it != at && !is_ordered_here(self, it, &order)) {
        it = catalog_shard_before(self->catalog, bytes_slice(it->start));
    }
    return it != at ? it : NULL;
}

static struct codec_writer add_command(struct commands *self, uint64_t shard_epoch) {
    self->items[self->count].shard_epoch = shard_epoch;
    buf_init(&self->payloads[self->count], PAYLOAD_SIZE_MAX);
    return codec_rewrite(&self->payloads[self->count++]);
}

static void reshape(const struct node_core *self, const struct shard_descriptor *at,
                    const struct node_copy *copy, struct commands *out) {
    const struct node_id node = self->config.self.id;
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
    struct replica_takeover takeover = {.epoch = epoch};
    const struct node_copy *copy = node_inventory_take_one(&inventory, self, at->id);
    if (env_has_version(self->config.env, CLUSTER_VERSION_RANGE_RECOVERY)) {
        if (copy->epoch < at->epoch) { reshape(self, at, copy, &commands); }
        takeover =
            (struct replica_takeover){epoch, MUTANT(REBUILD_KEEPS_ABSORB) ? 0 : copy->blocked_at,
                                      commands.count, commands.items};
    }
    const enum status st = replica_table_go_alone(self->table, at, &takeover);
    for (uint32_t i = 0; i < commands.count; i++) {
        buf_deinit(&commands.payloads[i]);
    }
    mem_free(commands.items);
    mem_free(commands.payloads);
    node_inventory_deinit(&inventory);
    return st;
}

static void on_again(void *ctx) {
    node_core__place_again(ctx);
}

void node_core__recover_here(struct node_core *self, const struct shard_descriptor *at) {
    struct shard_recovery order;
    if (!is_ordered_here(self, at, &order)) { return; }
    const struct replica *replica = replica_table_find(self->table, at->id);
    // It may have gone alone already, by this order or by one that this one has replaced.
    if (replica != NULL &&
        (replica_incarnation(replica) < order.incarnation ||
         replica_incarnation(replica) >= order.epoch ||
         (replica_health(replica) != RAFT_WHOLE && !replica_has_copy(replica)))) {
        return;
    }
    // A right half may have yet to be split off. The order may come with a new cluster version.
    if (replica != NULL && catalog_cluster_version(self->catalog) <= self->cluster_version) {
        const enum status st = take_over(self, at, order.epoch);
        if (st == STATUS_OK) { return; }
        if (st != STATUS_UNAVAILABLE) {
            LOG_ERROR("cluster.recovery_failed", LOG_U64("shard", at->id.v),
                      LOG_STATUS("status", st));
            return;
        }
    }
    self->recover_timer.fire = on_again;
    self->recover_timer.ctx = self;
    timer_by(&self->timers, &self->recover_timer, env_now(self->config.env) + RETRY_NS);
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
    const uint64_t now_ns = env_now(self->config.env);
    if (now_ns < self->infer_due_ns) { return; }
    const bool again = now_ns - self->started_ns < INFER_PASSES * INFER_NS;
    self->infer_due_ns = again ? now_ns + INFER_NS : UINT64_MAX;
    replica_table_each(self->table, infer_commit, self);
}
