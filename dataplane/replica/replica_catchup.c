// SPDX-License-Identifier: Apache-2.0
// Measures a leader's lagging peers for replica_lag.c, and chooses between the log and a snapshot.
//
// Rounds are driven by proposals, so an idle shard costs nothing. Nothing is stored or sent: a new
// leader measures again.
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_lag.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_snapshot_internal.h"

#define MS_NS    UINT64_C(1000000)
#define ROUND_NS (1000 * MS_NS)
enum {
    REDUNDANT_VOTERS_MIN = 3,
    LAG_SIZE_MIN = 256 << 10,  // a smaller lag is no reason to start throttling
    SNAPSHOT_LOG_PARTS = 4,    // of the log that can be kept, which a transfer may use freely
    SNAPSHOT_COST_PARTS = 16,  // of the log's budget: stands for the fixed cost of a snapshot
};

// A lagging peer, as of the latest round.
struct lagging {
    struct node_id node;
    uint64_t snapshot_id;  // 0 = it follows the log
    uint64_t received;     // bytes of that snapshot, uncompressed like the log
    uint64_t missing;      // bytes of log
    struct replica_lag_peer lag;
};

struct replica_catchup {
    uint64_t term;
    uint64_t round_ns;
    uint64_t last_index;  // at that time
    struct replica_lag_shard lag;
    struct replica_rate_limit limit;
    struct node_id awaited;
    uint32_t count;
    struct lagging peers[RAFT_MEMBERS_MAX];
};

static const struct lagging *find(const struct replica_catchup *self, struct node_id node) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->peers[i].node, node)) { return &self->peers[i]; }
    }
    return NULL;
}

static bool is_live(const struct replica *self, struct node_id node) {
    return support_granted(self->table->config.support, node, replica__now(self)) != 0;
}

static const struct replica_outgoing *snapshot_for(const struct replica *self,
                                                   struct node_id node) {
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        const struct replica_outgoing *out = &self->table->outgoing[i];
        if (out->replica == self && node_id_equal(out->node, node)) { return out; }
    }
    return NULL;
}

// --- Rounds ---

// Returns false unless the node lags, and is being sent what it lacks.
static bool observe(const struct replica *self, struct node_id node, struct lagging *out) {
    if (!is_live(self, node)) { return false; }
    const struct replica_outgoing *snapshot = snapshot_for(self, node);
    if (snapshot != NULL) {
        *out = (struct lagging){node, snapshot->id, snapshot->content,
                                .missing = replica__log_size_after(self, snapshot->header.index)};
        return true;
    }
    if (raft_copy_of(self->raft, node) != RAFT_COPY_WHOLE || replica_keeps_up(self, node)) {
        return false;
    }
    *out = (struct lagging){
        node, .missing = replica__log_size_after(self, raft_match_index(self->raft, node))};
    return true;
}

static uint64_t rate_since(const struct replica_catchup *last, uint64_t size, uint64_t now_ns) {
    return size * 1000 / ((now_ns - last->round_ns) / MS_NS);
}

// Returns whether the voters can all keep up, and can lose one. Whoever lags is then a learner that
// repairs nothing.
static bool has_sound_voters(const struct replica *self) {
    const struct raft_membership *members = raft_members(self->raft);
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (!raft_member_votes(&members->members[i])) { continue; }
        const bool is_current =
            node_id_equal(node, self->table->config.self) ||
            (raft_copy_of(self->raft, node) == RAFT_COPY_WHOLE && replica_keeps_up(self, node));
        if (!is_current || replica_table_fitness(self->table, node) == REPLICA_IMPAIRED) {
            return false;
        }
        count++;
    }
    return count >= REDUNDANT_VOTERS_MIN;
}

// A transfer always ends, so it slows writes only once the log after it is in danger.
static struct replica_lag_sample sample_of(const struct replica *self, const struct lagging *before,
                                           const struct lagging *peer, uint64_t now_ns) {
    const struct replica_catchup *last = self->catchup;
    const struct replica_outgoing *snapshot = snapshot_for(self, peer->node);
    if (snapshot != NULL) {
        const bool endangers_log =
            peer->missing > replica__catchup_log_size(self->table) / SNAPSHOT_LOG_PARTS;
        return (struct replica_lag_sample){
            rate_since(last, peer->received - before->received, now_ns),
            .is_backlogged = endangers_log && snapshot->state == REPLICA_OUTGOING_STREAMING};
    }
    const uint64_t owed = before->missing + replica__log_size_after(self, last->last_index);
    return (struct replica_lag_sample){
        rate_since(last, owed - min_u64(owed, peer->missing), now_ns),
        peer->missing >= LAG_SIZE_MIN && raft_sent_index(self->raft, peer->node) < last->last_index,
        has_sound_voters(self)};
}

static void measure(const struct replica *self, struct replica_catchup *next,
                    struct lagging *peer) {
    const struct lagging *before = find(self->catchup, peer->node);
    if (before == NULL) { return; }
    peer->lag = before->lag;
    struct replica_lag_sample sample = {0};
    if (before->snapshot_id == peer->snapshot_id) {
        sample = sample_of(self, before, peer, next->round_ns);
    }
    if (replica_lag_update(&next->lag, &peer->lag, sample)) { next->awaited = peer->node; }
    if (replica_lag_is_hopeless(&peer->lag) && !replica_lag_is_hopeless(&before->lag)) {
        LOG_WARN("replica.too_slow", LOG_U64("shard", self->descriptor.id.v),
                 LOG_U64("node", peer->node.v), LOG_U64("bytes_per_s", peer->lag.rate),
                 LOG_U64("written_bytes_per_s", next->lag.write_rate));
    }
}

static void run_round(struct replica *self, uint64_t now_ns) {
    const struct replica_catchup *last = self->catchup;
    struct replica_catchup next = {raft_term(self->raft), now_ns,
                                   .last_index = raft_last_index(self->raft)};
    const bool continues = last != NULL && last->term == next.term;
    if (continues) {
        next.lag = last->lag;
        next.limit = last->limit;
        const uint64_t written = replica__log_size_after(self, last->last_index);
        replica_lag_begin(&next.lag, rate_since(last, written, now_ns));
    }
    const struct raft_membership *members = raft_members(self->raft);
    for (uint32_t i = 0; i < members->count; i++) {
        if (!observe(self, members->members[i].node, &next.peers[next.count])) { continue; }
        if (continues) { measure(self, &next, &next.peers[next.count]); }
        next.count++;
    }
    next.limit.rate = next.lag.limit;
    mem_free(self->catchup);
    self->catchup = next.count > 0 ? mem_alloc(sizeof(next)) : NULL;
    if (self->catchup != NULL) { *self->catchup = next; }
}

struct replica_rate_limit *replica__catchup_limit(struct replica *self, struct node_id *out_node) {
    if (self->table->config.log->size_after == NULL) { return NULL; }
    const uint64_t now_ns = replica__now(self);
    if (now_ns >= self->catchup_due_ns) {
        self->catchup_due_ns = now_ns + ROUND_NS;
        run_round(self, now_ns);
    }
    if (self->catchup == NULL || self->catchup->limit.rate == 0) { return NULL; }
    *out_node = self->catchup->awaited;
    return &self->catchup->limit;
}

// --- The log or a snapshot ---

// A peer is too slow only for the writes that it was compared with.
bool replica__can_catch_up(const struct replica *self, struct node_id node) {
    if (raft_copy_of(self->raft, node) != RAFT_COPY_WHOLE || !is_live(self, node)) { return false; }
    const bool is_busy =
        self->catchup != NULL && replica__now(self) < self->catchup_due_ns + ROUND_NS;
    const struct lagging *peer = is_busy ? find(self->catchup, node) : NULL;
    return peer == NULL || !replica_lag_is_hopeless(&peer->lag);
}

// The latest consistency check gives the size of the state. The store's own estimate would not do:
// it is compressed, unlike the log and the records that a receiver has to write. Entries after the
// check count on both sides.
//
// A peer that can catch up keeps its log. Otherwise one snapshot could follow another forever.
bool replica__prefers_snapshot(const struct replica *self, struct node_id node) {
    const uint64_t fixed_cost = self->table->config.budgets.log_size / SNAPSHOT_COST_PARTS;
    const uint64_t match = raft_match_index(self->raft, node);
    if (fixed_cost == 0 || match >= self->digest_index || replica__can_catch_up(self, node)) {
        return false;
    }
    if (is_live(self, node) && raft_copy_of(self->raft, node) == RAFT_COPY_UNKNOWN) {
        return false;
    }
    const uint64_t missing =
        replica__log_size_after(self, match) - replica__log_size_after(self, self->digest_index);
    return missing > self->digest_size + fixed_cost;
}
