// SPDX-License-Identifier: Apache-2.0
// Finds the shards that commit together, and the node that should lead them.
//
// Each leader reports one partner per shard, and a group is a connected component of those reports.
// All nodes hear the same heartbeats, so they choose the same host without a message.
//
// A group is evaluated as a unit. Moving one shard at a time to its partners would never start from
// an even spread, and no single shard would gain by leaving an overloaded host.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

enum { MARGIN_PERCENT = 112 };

static int64_t rest_ns(const struct operations *self) {
    return operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
}

// --- Membership

static bool has_partner(const struct operations *self, const struct operations_shard *known) {
    if (known == NULL || known->report.partner.v == 0) { return false; }
    const struct shard_descriptor *shard = catalog_shard(self->catalog, known->id);
    return shard != NULL && operations_usage_of(self, shard).known;
}

static uint32_t root_of(struct operations *self, uint32_t at) {
    while (self->shards[at].affinity.root != at) {
        uint32_t *parent = &self->shards[at].affinity.root;
        at = *parent = self->shards[*parent].affinity.root;
    }
    return at;
}

// A shard for which cross-shard commits are a minor cost joins no group, even as a partner.
static void link_members(struct operations *self) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        self->shards[i].affinity.root = i;
        self->shards[i].affinity.next = 0;
    }
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (!has_partner(self, &self->shards[i])) { continue; }
        const struct operations_shard *partner =
            operations__find_shard(self, self->shards[i].report.partner);
        if (!has_partner(self, partner)) { continue; }
        const uint32_t a = root_of(self, i);
        const uint32_t b = root_of(self, (uint32_t)(partner - self->shards));
        self->shards[a > b ? a : b].affinity.root = a > b ? b : a;
    }
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct operations_affinity *member = &self->shards[i].affinity;
        member->root = root_of(self, i);
        ASSERT(member->root <= i);
        if (member->root == i) { continue; }
        member->next = self->shards[member->root].affinity.next;
        self->shards[member->root].affinity.next = i;
    }
}

static struct operations_shard *next_of(struct operations *self,
                                        const struct operations_shard *known) {
    return known->affinity.next != 0 ? &self->shards[known->affinity.next] : NULL;
}

// --- Evaluating a group

struct group {
    uint32_t count;
    struct operations_cost cost;
    double load;
    uint64_t hosts;    // positions of the nodes that could lead all members
    uint64_t leaders;  // and of those that could lead any
    bool is_spread;    // a member is in its cooldown after an overload
    bool had_host;
    uint32_t led[CATALOG_NODES_MAX + 1];  // members by their leader's position; the last = unknown
};

static void add_member(const struct operations *self, const struct operations_shard *known,
                       struct group *group) {
    const uint64_t leaders =
        operations__best_leaders(self, catalog_shard(self->catalog, known->id));
    const struct operations_cost cost = operations__cost(known->report.rates);
    const uint32_t leader = operations__node_position(self, known->affinity.reporter);
    group->count++;
    group->cost.base += cost.base;
    group->cost.crossing += cost.crossing;
    group->load += known->report.load;
    group->hosts &= leaders;
    group->leaders |= leaders;
    group->is_spread |= self->now_ns < known->affinity.spread_until_ns;
    group->had_host |= known->affinity.host.v != 0;
    group->led[leader]++;
}

// Estimates the busiest loop if the group were spread as `members` equal shards, which all commit
// with each other. Returns it as a percentage of the host's.
static double spread_percent(const struct group *group, uint32_t members) {
    const double nodes = (double)min_u64(operations__count(group->leaders), members);
    if (nodes < 2) { return 100; }
    const double remote = (members - members / nodes) / (members - 1);
    return 100 * (1 + remote * group->cost.crossing / group->cost.base) / nodes;
}

static void set_spread_until(struct operations *self, struct operations_shard *root,
                             int64_t until_ns) {
    for (struct operations_shard *known = root; known != NULL; known = next_of(self, known)) {
        known->affinity.spread_until_ns = until_ns;
    }
}

// A group is spread for the same reasons for which a shard splits. It returns after a cooldown, or
// once spreading clearly relieves nothing. A gathered group first waits out a brief peak.
static bool update_spread(struct operations *self, struct operations_shard *root,
                          const struct group *group) {
    const double margin = group->is_spread ? MARGIN_PERCENT / 100.0 : 1;
    const bool relieves = spread_percent(group, group->count) <= HEAT_RELIEF_PERCENT * margin;
    if (!relieves) { set_spread_until(self, root, 0); }
    if (!relieves || group->load * margin < operations_hot_load(self)) {
        root->affinity.calm_ns = self->now_ns;
        return relieves && group->is_spread;
    }
    const bool is_gathered =
        group->had_host &&
        group->led[operations__node_position(self, root->affinity.host)] == group->count;
    if (is_gathered && self->now_ns - root->affinity.calm_ns < operations__hysteresis_ns(self)) {
        return false;
    }
    set_spread_until(self, root, self->now_ns + rest_ns(self));
    return true;
}

// Chooses the node that leads the most members, so gathering only confirms the choice. Ties go by
// the root's membership, whose order all nodes know. Returns 0 if no node can lead them all.
static struct node_id host_of(const struct operations *self, const struct operations_shard *root,
                              const struct group *group) {
    const struct shard_descriptor *shard = catalog_shard(self->catalog, root->id);
    uint32_t best = self->node_count;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint32_t at = operations__node_position(
            self, shard->replicas[(root->id.v + i) % shard->replica_count].node);
        if (at < self->node_count && (group->hosts & operations__bit(at)) != 0 &&
            (best == self->node_count || group->led[at] > group->led[best])) {
            best = at;
        }
    }
    return best < self->node_count ? self->nodes[best].id : (struct node_id){0};
}

static void set_host(const struct operations *self, struct operations_affinity *member,
                     struct node_id host) {
    if (!node_id_equal(member->host, host)) { member->host_ns = self->now_ns; }
    member->host = host;
    if (host.v != 0) { member->rests_until_ns = self->now_ns + rest_ns(self); }
}

// Keeps the left neighbor from splitting again for a while, in case the split's estimate was wrong.
static void evaluate_boundary(struct operations *self, struct operations_shard *right,
                              bool is_costly) {
    const struct shard_descriptor *left = NULL;
    if (is_costly && right->affinity.split_by_load) {
        left = catalog_shard_before(self->catalog,
                                    bytes_slice(catalog_shard(self->catalog, right->id)->start));
    }
    struct operations_shard *known = left != NULL ? operations__find_shard(self, left->id) : NULL;
    if (known == NULL || known->affinity.root != right->affinity.root) {
        right->affinity.harmless_ns = self->now_ns;
    } else if (operations__is_harmful(self, right->id)) {
        known->affinity.no_split_until_ns = self->now_ns + rest_ns(self);
    }
}

// A group that has a host keeps it down to half of the load that earned it one.
static void evaluate_group(struct operations *self, struct operations_shard *root) {
    struct group group = {.hosts = UINT64_MAX};
    for (struct operations_shard *known = root; known != NULL; known = next_of(self, known)) {
        add_member(self, known, &group);
    }
    const bool matters = operations__is_significant(self, group.load * (group.had_host ? 2 : 1));
    const bool is_costly = matters && group.cost.crossing >= group.cost.base &&
                           spread_percent(&group, group.count) > HEAT_RELIEF_PERCENT;
    const bool gathers = !update_spread(self, root, &group) && matters;
    const struct node_id host = gathers ? host_of(self, root, &group) : (struct node_id){0};
    root->affinity.hosts = group.hosts;
    for (struct operations_shard *known = root; known != NULL; known = next_of(self, known)) {
        set_host(self, &known->affinity, host);
        known->affinity.may_split = spread_percent(&group, group.count + 1) <= HEAT_RELIEF_PERCENT;
        evaluate_boundary(self, known, is_costly);
    }
}

void operations__find_groups(struct operations *self) {
    link_members(self);
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct operations_shard *known = &self->shards[i];
        if (known->affinity.root != i) { continue; }
        if (known->affinity.next != 0) {
            evaluate_group(self, known);
        } else {
            set_host(self, &known->affinity, (struct node_id){0});
            known->affinity.harmless_ns = self->now_ns;
        }
    }
}

// --- Splits and merges

bool operations__is_harmful(const struct operations *self, struct shard_id right) {
    const struct operations_affinity *affinity = &operations__shard(self, right)->affinity;
    return affinity->split_by_load && self->now_ns - affinity->harmless_ns >=
                                          operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS);
}

bool operations_blocks_split(const struct operations *self, struct shard_id shard) {
    const struct operations_affinity *affinity = &operations__shard(self, shard)->affinity;
    return (affinity->host.v != 0 && !affinity->may_split) ||
           self->now_ns < affinity->no_split_until_ns;
}
