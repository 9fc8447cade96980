// SPDX-License-Identifier: Apache-2.0
// Leaders are no intent, since nothing durable changes. Each node hands over what it leads itself,
// by the counts that the heartbeats report, so this continues while the catalog has no majority.
//
// One order decides: region, then affinity, then load, then count. No transfer worsens an earlier
// term for the sake of a later one, so none is undone.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_keyspace.h"

#include <string.h>

#define STEADY_NS (10 * OPERATIONS_SECOND)
#define NOTICE_NS (2 * OPERATIONS_SECOND)
// Heartbeats take this long to show the load that a transfer has moved.
#define SHED_EVERY_NS (5 * OPERATIONS_SECOND)
enum {
    BY_REGION_MAX = 200,  // leaders a second
    MORE_PERCENT = 120,
    PERCENT = 100,
    FEWER_MIN = 2,
    EVEN_WITHIN_S = 300,
    SHED_MAX = 64,          // transfers per round
    SHED_GAP_PERCENT = 10,  // a round ends once it has moved this much of the gap
    FIT_PERCENT = 75,       // of the gap; a busier shard would mostly reverse it
    GAIN_MIN_PERCENT = 10,  // of this node's load must be movable
};

void operations_tolerate_fault(struct operations *self, bool tolerates) {
    self->tolerates_fault = tolerates;
}

// A full node refuses commits, so even a slow node is a better leader.
static bool relieves_full_disk(const struct operations *self, const struct catalog_node *node) {
    const struct operations_health *health = operations_health_of(self, node->id);
    return operations_is_full(&operations__node(self, self->self)->health) && health != NULL &&
           !operations_is_full(health) && health->fault != OPERATIONS_FAULT_CLOCK &&
           !operations__is_drained(self, node);
}

// Where all nodes are unhealthy, all lead as if none were.
bool operations_avoids_leading(const struct operations *self) {
    const struct catalog_node *own = catalog_node(self->catalog, self->self);
    if (own == NULL) { return false; }
    if (catalog_node_departs(own)) { return true; }
    if (operations__is_drained(self, own)) { return true; }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        if (relieves_full_disk(self, catalog_node_at(self->catalog, i))) { return true; }
    }
    if (self->tolerates_fault ||
        operations__node(self, self->self)->health.fault == OPERATIONS_HEALTHY) {
        return false;
    }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        if (operations__may_lead(self, catalog_node_at(self->catalog, i))) { return true; }
    }
    return false;
}

// Returns the leader of the first shard, if the keyspace's other leaders depend on it; or NULL.
static const struct catalog_node *first_leader(const struct operations *self,
                                               const struct catalog_keyspace *keyspace) {
    const struct shard_descriptor *first =
        shard_is_strict(keyspace->id) ? catalog_first_shard(self->catalog, keyspace->id) : NULL;
    return first != NULL && !shard_descriptor_is_whole_keyspace(first)
               ? catalog_node(self->catalog, first->leader)
               : NULL;
}

// This node knows only its own round trips.
static bool are_near(const struct operations *self, const struct catalog_node *a,
                     const struct catalog_node *b) {
    return strcmp(a->region, b->region) == 0 ||
           (!operations__node(self, a->id)->is_far && !operations__node(self, b->id)->is_far);
}

// A lower rank is better. Without leader regions, the leaders of a strict keyspace stay near that
// of its first shard, from which they take their floors.
uint32_t operations__leader_rank(const struct operations *self,
                                 const struct catalog_keyspace *keyspace,
                                 const struct catalog_node *node) {
    if (keyspace == NULL) { return 0; }
    if (keyspace->policy.leaders[0] == '\0') {
        const struct catalog_node *first = first_leader(self, keyspace);
        return first != NULL && !are_near(self, first, node) ? 1 : 0;
    }
    return catalog_region_place(keyspace->policy.leaders, slice_from_string(node->region));
}

// Within the best region, the newest member goes first, so that a leader's work moves with its
// replica.
uint64_t operations__successor_rank(const struct operations *self,
                                    const struct shard_descriptor *shard, struct node_id id) {
    const struct catalog_node *node = catalog_node(self->catalog, id);
    if (node == NULL) { return UINT64_MAX; }
    const uint64_t rank = operations__leader_rank(self, operations__keyspace(self, shard), node);
    const struct shard_replica *member = shard_descriptor_replica(shard, id);
    const uint64_t age = member != NULL ? shard->config_epoch - member->incarnation + 1 : 0;
    return rank << 32 | min_u64(age, UINT32_MAX);
}

void operations_sort_successors(const struct operations *self, const struct shard_descriptor *shard,
                                struct shard_target out[SHARD_REPLICAS_MAX]) {
    for (uint32_t i = 0; i < shard->target_count; i++) {
        const uint64_t rank = operations__successor_rank(self, shard, shard->targets[i].node);
        uint32_t at = i;
        for (; at > 0 && operations__successor_rank(self, shard, out[at - 1].node) > rank; at--) {
            out[at] = out[at - 1];
        }
        out[at] = shard->targets[i];
    }
}

struct successor {
    struct node_id node;  // 0 = there is none
    uint32_t rank;
    uint64_t weight;
    uint32_t bit;  // of its place among the members
};

enum weight { BY_COUNT, BY_LOAD };

// Returns what a rate weighs on the node.
static uint64_t weighted(const struct operations *self, struct node_id node, uint64_t rate) {
    return (uint64_t)((double)rate * operations__slowness(self, node));
}

static uint64_t rate_at(const struct operations *self, struct node_id node) {
    return weighted(self, node, operations__node(self, node)->load.led_rate);
}

// Returns the member if it is a voter that has been fit to lead for `fit_ns`; otherwise NULL.
static const struct catalog_node *fit_voter(const struct operations *self,
                                            const struct shard_replica *member, int64_t fit_ns) {
    const struct catalog_node *node = catalog_node(self->catalog, member->node);
    const bool fit = member->role == SHARD_VOTER && node != NULL &&
                     operations__may_lead(self, node) &&
                     self->now_ns - operations__node(self, member->node)->unfit_ns >= fit_ns;
    return fit ? node : NULL;
}

// Returns the best voter that has been fit to lead for `fit_ns`, but for those in `refused`.
static struct successor successor_of(const struct operations *self,
                                     const struct shard_descriptor *shard, int64_t fit_ns,
                                     uint32_t refused, enum weight by) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    struct successor best = {.rank = 0};
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct node_id id = shard->replicas[i].node;
        const struct catalog_node *node = fit_voter(self, &shard->replicas[i], fit_ns);
        const struct operations_node *known = operations__node(self, id);
        if (node == NULL || node_id_equal(id, self->self) || (refused >> i & 1) != 0) { continue; }
        const uint64_t weight = by == BY_LOAD ? rate_at(self, id) : known->health.leads;
        const struct successor next = {id, operations__leader_rank(self, keyspace, node), weight,
                                       1U << i};
        if (best.node.v == 0 || next.rank < best.rank ||
            (next.rank == best.rank && next.weight < best.weight)) {
            best = next;
        }
    }
    return best;
}

// Counts the leadership at both nodes until their next heartbeats.
static bool hand_over(struct operations *self, const struct operations_replicas *replicas,
                      struct shard_id shard, struct node_id to) {
    if (!replicas->hand_over(replicas->ctx, shard, to)) { return false; }
    struct operations_shard *known = operations__find_shard(self, shard);
    const uint32_t rate = operations__rate(known);
    known->led_here = false;
    known->affinity.reporter = to;
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct operations_node *node = &self->nodes[i];
        if (node_id_equal(node->id, to)) {
            node->health.leads++;
            node->load.led_rate += rate;
        } else if (node_id_equal(node->id, self->self)) {
            node->health.leads -= node->health.leads > 0;
            node->load.led_rate -= (uint32_t)min_u64(rate, node->load.led_rate);
        }
    }
    return true;
}

static void give_away(struct operations *self, const struct operations_replicas *replicas,
                      const struct shard_descriptor *shard) {
    uint32_t refused = 0;
    for (;;) {
        const struct successor next = successor_of(self, shard, 0, refused, BY_COUNT);
        if (next.node.v == 0) { break; }
        if (hand_over(self, replicas, shard->id, next.node)) { return; }
        refused |= next.bit;
    }
    if (shard_id_equal(shard->id, SHARD_CATALOG)) { return; }  // it may use the disk's reserve
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct catalog_node *node = catalog_node(self->catalog, shard->replicas[i].node);
        if (shard->replicas[i].role == SHARD_VOTER && node != NULL &&
            relieves_full_disk(self, node) && hand_over(self, replicas, shard->id, node->id)) {
            return;
        }
    }
}

// A leadership is in cooldown when it came from a node that has been fit ever since: an operator or
// the balance has put it here. One that a failure, a drain, a restart or a move has brought may go.
static bool rests(const struct operations *self, const struct shard_descriptor *shard,
                  const struct operations_shard *known) {
    const int64_t rest_ns = operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
    return shard_descriptor_has_node(shard, known->previous) &&
           self->now_ns - known->led_ns < rest_ns &&
           operations__node(self, known->previous)->unfit_ns < known->led_ns - NOTICE_NS;
}

// Only an operator hands a leader to a worse region; a later policy overrules that.
static bool is_pinned(const struct operations *self, const struct shard_descriptor *shard,
                      const struct operations_shard *known, uint32_t rank) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    const struct catalog_node *previous = catalog_node(self->catalog, known->previous);
    return rests(self, shard, known) && previous != NULL &&
           operations__leader_rank(self, keyspace, previous) < rank &&
           keyspace->policy.version <= known->led_version;
}

// Returns whether the shard's leader may be rebalanced, and the rank of this node's region.
static bool is_movable(const struct operations *self, const struct shard_descriptor *shard,
                       uint32_t *out_rank) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    const struct catalog_node *own = catalog_node(self->catalog, self->self);
    if (keyspace == NULL || own == NULL || shard->target_count > 0) { return false; }
    *out_rank = operations__leader_rank(self, keyspace, own);
    return catalog_merge_of(self->catalog, shard) == NULL;
}

static int64_t steady_ns(const struct operations *self) {
    const int64_t settle_ns = operations__setting_ns(self, CATALOG_KEY_PLACEMENT_SETTLE_MS);
    return settle_ns < STEADY_NS ? settle_ns : STEADY_NS;
}

static struct successor steady_successor(const struct operations *self,
                                         const struct shard_descriptor *shard, uint32_t refused,
                                         enum weight by) {
    return successor_of(self, shard, steady_ns(self), refused, by);
}

static bool is_settled(const struct operations *self) {
    return self->now_ns - self->awake_ns >=
           operations__setting_ns(self, CATALOG_KEY_PLACEMENT_SETTLE_MS);
}

int64_t operations__hysteresis_ns(const struct operations *self) {
    return operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS) / 2;
}

// Load cannot wait for placement.rest_ms, so it ends a cooldown after ranges.busy_ms.
static bool yields_to_load(const struct operations *self, const struct shard_descriptor *shard,
                           const struct operations_shard *known) {
    return !rests(self, shard, known) ||
           self->now_ns - known->led_ns >= 2 * operations__hysteresis_ns(self);
}

// --- By affinity

uint64_t operations__best_leaders(const struct operations *self,
                                  const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    uint64_t nodes = 0;
    uint32_t best = UINT32_MAX;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct catalog_node *node = fit_voter(self, &shard->replicas[i], steady_ns(self));
        if (node == NULL || operations__leader_rank(self, keyspace, node) > best) { continue; }
        if (operations__leader_rank(self, keyspace, node) < best) { nodes = 0; }
        best = operations__leader_rank(self, keyspace, node);
        nodes |= operations__bit(operations__node_position(self, node->id));
    }
    return nodes;
}

// A leadership that has just arrived may be the first of a group that moves here.
static void gather(struct operations *self, const struct operations_replicas *replicas) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->shard_count && count < SHED_MAX; i++) {
        const struct operations_shard *known = &self->shards[i];
        const struct node_id host = known->affinity.host;
        if (!known->led_here || host.v == 0 || node_id_equal(host, self->self) ||
            self->now_ns - known->affinity.host_ns < operations__hysteresis_ns(self) ||
            self->now_ns - known->led_ns < operations__hysteresis_ns(self)) {
            continue;
        }
        const struct shard_descriptor *shard = catalog_shard(self->catalog, known->id);
        uint32_t rank = 0;
        if (is_movable(self, shard, &rank) && !is_pinned(self, shard, known, rank) &&
            yields_to_load(self, shard, known) && hand_over(self, replicas, known->id, host)) {
            MARK("operations.gather");
            count++;
        }
    }
}

// --- By load
// A group that is led together moves as a whole, and its root stands for it.

// A node may be slow because of the very shard that would move, so the slower node counts.
static uint64_t weight_of_move(const struct operations *self, struct node_id to, uint64_t rate) {
    return max_u64(weighted(self, self->self, rate), weighted(self, to, rate));
}

static bool is_significant(const struct operations *self, uint64_t rate) {
    return operations__is_significant(self,
                                      (double)rate * operations__node(self, self->self)->cost_us);
}

// Returns by how much this node's rate exceeds the other's, or 0 if moving `rate` is not worth it.
static uint64_t gap_for(const struct operations *self, struct node_id to, uint64_t rate) {
    const uint64_t own = rate_at(self, self->self);
    const uint64_t other = rate_at(self, to);
    if (own * PERCENT < other * MORE_PERCENT) { return 0; }
    const uint64_t gap = own - other;
    const bool fits = weight_of_move(self, to, rate) * PERCENT <= gap * FIT_PERCENT;
    return fits && is_significant(self, gap) ? gap : 0;
}

// Returns the least loaded voter of an equally preferred region; node 0 if there is none.
static struct node_id least_loaded(const struct operations *self,
                                   const struct shard_descriptor *shard, uint32_t refused) {
    uint32_t rank = 0;
    if (!is_movable(self, shard, &rank)) { return (struct node_id){0}; }
    const struct successor next = steady_successor(self, shard, refused, BY_LOAD);
    return next.rank == rank ? next.node : (struct node_id){0};
}

static bool has_lighter_successor(const struct operations *self,
                                  const struct shard_descriptor *shard) {
    struct operations_view *view = operations__view_of_nodes(self);
    bool found = false;
    for (uint64_t rest = operations__successors(view, shard); rest != 0 && !found;
         rest &= rest - 1) {
        found = gap_for(self, view->places[operations__first(rest)].node->id, 0) > 0;
    }
    mem_free(view);
    return found;
}

// The half need not fit the gap: a node that leads one large shard would never get relief from
// nodes that each lead half as much.
struct node_id operations_right_leader(const struct operations *self,
                                       const struct shard_descriptor *shard) {
    uint32_t busier = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (operations__is_busier(self, shard->replicas[i].node, self->self)) { busier |= 1U << i; }
    }
    const struct node_id to = least_loaded(self, shard, busier);
    const uint32_t half = operations__rate(operations__shard(self, shard->id)) / 2;
    if (to.v != 0 && gap_for(self, to, half) > 0) { return to; }
    const bool helps =
        (to.v != 0 && gap_for(self, to, 0) > 0) || has_lighter_successor(self, shard);
    return helps ? self->self : (struct node_id){0};
}

struct transfer {
    struct shard_id shard;
    struct node_id to;
    uint64_t rate;
    uint64_t gap;
};

// The decrease in the sum of the nodes' squared rates, halved.
static double gain_of(const struct transfer *self) {
    return (double)self->rate * ((double)self->gap - (double)self->rate);
}

struct transfers {
    uint64_t rate;  // of all shards worth moving, including those in cooldown
    uint32_t count;
    struct transfer items[SHED_MAX + 1];  // best first; the last is scratch space
};

static void keep_best(struct transfers *self, const struct transfer *transfer) {
    uint32_t at = self->count;
    for (; at > 0 && gain_of(&self->items[at - 1]) < gain_of(transfer); at--) {
        self->items[at] = self->items[at - 1];
    }
    self->items[at] = *transfer;
    self->count += self->count < SHED_MAX;
}

static const struct operations_shard *moves_with(const struct operations *self,
                                                 const struct operations_shard *known) {
    return known->affinity.host.v != 0 && known->affinity.next != 0
               ? &self->shards[known->affinity.next]
               : NULL;
}

// Returns the members of the shard that could not lead the rest of its group.
static uint32_t non_hosts(const struct operations *self, const struct shard_descriptor *shard,
                          const struct operations_shard *known) {
    uint32_t members = 0;
    for (uint32_t i = 0; i < shard->replica_count && known->affinity.host.v != 0; i++) {
        const uint32_t at = operations__node_position(self, shard->replicas[i].node);
        if (at == self->node_count || (known->affinity.hosts & operations__bit(at)) == 0) {
            members |= 1U << i;
        }
    }
    return members;
}

static void weigh_transfer(const struct operations *self, const struct operations_shard *first,
                           struct transfers *out) {
    struct transfer transfer = {.shard = first->id};
    bool yields = true;
    for (const struct operations_shard *known = first; known != NULL;
         known = moves_with(self, known)) {
        if (!known->led_here || !operations__is_measured(known) || operations__rate(known) == 0) {
            return;
        }
        const struct shard_descriptor *shard = catalog_shard(self->catalog, known->id);
        uint32_t rank = 0;
        if (shard == NULL || !is_movable(self, shard, &rank)) { return; }
        if (known == first) {
            transfer.to = least_loaded(self, shard, non_hosts(self, shard, known));
        }
        transfer.rate += operations__rate(known);
        yields &= yields_to_load(self, shard, known);
    }
    transfer.gap = gap_for(self, transfer.to, transfer.rate);
    if (transfer.to.v == 0 || transfer.gap == 0) { return; }
    out->rate += weighted(self, self->self, transfer.rate);
    if (yields) { keep_best(out, &transfer); }
}

static void find_transfers(const struct operations *self, struct transfers *out) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        const struct operations_affinity *affinity = &self->shards[i].affinity;
        if (affinity->host.v == 0 || affinity->root == i) {
            weigh_transfer(self, &self->shards[i], out);
        }
    }
}

// Other nodes may pick the same receiver, so one round closes only a part of the gap.
static void shed_load(struct operations *self, const struct operations_replicas *replicas) {
    const uint64_t own = rate_at(self, self->self);
    struct transfers found = {0};
    if (is_significant(self, own)) { find_transfers(self, &found); }
    if (found.rate * PERCENT <= own * GAIN_MIN_PERCENT) {
        self->even_ns = self->now_ns;
        return;
    }
    if (self->now_ns - self->even_ns < operations__hysteresis_ns(self) ||
        self->now_ns - self->shed_ns < SHED_EVERY_NS || !is_settled(self)) {
        return;
    }
    uint64_t moved = 0;
    for (uint32_t i = 0; i < found.count; i++) {
        const struct transfer *next = &found.items[i];
        if (moved * PERCENT >= gap_for(self, next->to, next->rate) * SHED_GAP_PERCENT) { continue; }
        for (const struct operations_shard *known = operations__shard(self, next->shard);
             known != NULL; known = moves_with(self, known)) {
            if (!hand_over(self, replicas, known->id, next->to)) { continue; }
            MARK("operations.shed_load");
            moved += weight_of_move(self, next->to, operations__rate(known));
            self->shed_ns = self->now_ns;
        }
    }
}

// --- By region and count

// Returns the members that would, with the shard, have more load than this node has now.
static uint32_t overloaded_by(const struct operations *self, const struct shard_descriptor *shard,
                              uint32_t rate) {
    uint32_t members = 0;
    for (uint32_t i = 0; i < shard->replica_count && rate > 0; i++) {
        const struct node_id to = shard->replicas[i].node;
        const uint64_t after = rate_at(self, to) + weight_of_move(self, to, rate);
        if (after > rate_at(self, self->self) && is_significant(self, 2 * after)) {
            members |= 1U << i;
        }
    }
    return members;
}

struct quota {
    uint32_t by_region;  // handed over in this second
    uint32_t by_number;
};

static void even_out(struct operations *self, const struct operations_replicas *replicas,
                     const struct shard_descriptor *shard, struct quota *quota) {
    uint32_t rank = 0;
    if (!is_movable(self, shard, &rank)) { return; }
    const struct operations_shard *known = operations__shard(self, shard->id);
    if (is_pinned(self, shard, known, rank)) { return; }
    struct successor next = steady_successor(self, shard, 0, BY_COUNT);
    if (next.node.v != 0 && next.rank < rank) {
        if (quota->by_region == BY_REGION_MAX) { return; }
        quota->by_region += hand_over(self, replicas, shard->id, next.node);
        return;
    }
    if (known->affinity.host.v != 0 || self->now_ns < known->affinity.rests_until_ns) { return; }
    const uint32_t overloaded = overloaded_by(self, shard, operations__rate(known));
    if (overloaded != 0) { next = steady_successor(self, shard, overloaded, BY_COUNT); }
    if (next.node.v == 0 || next.rank > rank) { return; }
    const uint32_t leads = operations__node(self, self->self)->health.leads;
    if (rests(self, shard, known) || !is_settled(self) || leads < next.weight + FEWER_MIN ||
        (uint64_t)leads * PERCENT < next.weight * MORE_PERCENT ||
        quota->by_number > (leads - next.weight) / 2 / EVEN_WITHIN_S) {
        return;
    }
    quota->by_number += hand_over(self, replicas, shard->id, next.node);
}

// A shard that overloads one loop would overload the next. Each of its leaders would pass it on
// before it has found a split key, so a leader keeps it for the time of that search.
static bool stays_for_split(const struct operations *self, const struct operations_shard *known) {
    const struct catalog_node *own = catalog_node(self->catalog, self->self);
    return known->awaits_load_split &&
           operations__node(self, self->self)->health.fault == OPERATIONS_FAULT_LOOP &&
           !catalog_node_departs(own) && !operations__is_drained(self, own) &&
           self->now_ns - known->led_ns < operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS);
}

void operations_lead(struct operations *self, const struct operations_replicas *replicas) {
    const bool avoids = operations_avoids_leading(self);
    const bool balances = !avoids && catalog_setting(self->catalog, CATALOG_KEY_LEADERS) != 0;
    operations__find_groups(self);
    operations__update_slowness(self);
    if (balances) {
        if (is_settled(self)) { gather(self, replicas); }
        shed_load(self, replicas);
    } else {
        self->even_ns = self->now_ns;
    }
    if (!avoids && (!balances || self->now_ns - self->handed_ns < OPERATIONS_SECOND)) { return; }
    struct quota quota = {0};
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (!self->shards[i].led_here) { continue; }
        const struct shard_descriptor *shard = catalog_shard(self->catalog, self->shards[i].id);
        if (shard == NULL) { continue; }
        if (!avoids) {
            even_out(self, replicas, shard, &quota);
        } else if (!stays_for_split(self, &self->shards[i])) {
            give_away(self, replicas, shard);
        }
    }
    if (quota.by_region + quota.by_number > 0) { self->handed_ns = self->now_ns; }
}
