// SPDX-License-Identifier: Apache-2.0
// Finds the shards that commit together, and the node that should lead them.
//
// Each leader reports one partner per shard, and a group is a connected component of those reports.
// All nodes hear the same heartbeats, so they choose the same host without a message.
//
// Groups are judged as a whole. Moving one shard at a time to its partners would never start from
// an even spread, and no single shard would gain by leaving an overloaded host.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"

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

// --- Judging a group

struct group {
    uint32_t count;
    struct operations_cost cost;
    double load;
    uint64_t hosts;    // positions of the nodes that could lead all members
    uint64_t leaders;  // and of those that could lead any
    bool is_spread;    // a member is in its cooldown after an overload
    bool had_host;
    struct {
        uint32_t count;
        double load;
    } led[CATALOG_NODES_MAX + 1];  // by position; the last is for unknown leaders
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
    group->led[leader].count++;
    group->led[leader].load += known->report.load;
}

// Estimates the busiest loop as if the members were alike, and all committed with each other.
static bool spreading_relieves(const struct group *group) {
    const uint32_t available = operations__count(group->leaders);
    const double members = group->count;
    const double nodes = available < group->count ? available : group->count;
    if (nodes < 2) { return false; }
    const double remote = (members - members / nodes) / (members - 1);
    const double busiest = (group->cost.base + remote * group->cost.crossing) / nodes;
    return busiest * 100 <= group->cost.base * HEAT_RELIEF_PERCENT;
}

// Chooses the node that leads the most members, so gathering only confirms the choice. Ties go by
// the root's membership, whose order all nodes know. Returns NULL if no node can lead them all.
static const struct operations_node *host_of(const struct operations *self,
                                             const struct operations_shard *root,
                                             const struct group *group) {
    const struct shard_descriptor *shard = catalog_shard(self->catalog, root->id);
    uint32_t best = self->node_count;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint32_t at = operations__node_position(
            self, shard->replicas[(root->id.v + i) % shard->replica_count].node);
        if (at < self->node_count && (group->hosts & operations__bit(at)) != 0 &&
            (best == self->node_count || group->led[at].count > group->led[best].count)) {
            best = at;
        }
    }
    return best < self->node_count ? &self->nodes[best] : NULL;
}

// A group that was spread returns only to a host with a margin.
static bool crowds(const struct operations *self, const struct group *group,
                   const struct operations_node *host) {
    const double load = host->load.busy + group->load - group->led[host - self->nodes].load;
    return load * 100 >= OPERATIONS_BUSY_LOAD * (group->is_spread ? HEAT_RELIEF_PERCENT : 100);
}

static void set_host(const struct operations *self, struct operations_affinity *member,
                     struct node_id host) {
    if (!node_id_equal(member->host, host)) { member->host_ns = self->now_ns; }
    member->host = host;
}

// Keeps the left neighbor whole for a while, in case the split's estimate was wrong.
static void judge_boundary(struct operations *self, struct operations_shard *right,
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
        known->affinity.whole_until_ns =
            self->now_ns + operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
    }
}

// A group that has a host keeps it down to half of the load that earned it one.
static void judge_group(struct operations *self, struct operations_shard *root) {
    struct group group = {.hosts = UINT64_MAX};
    for (struct operations_shard *known = root; known != NULL; known = next_of(self, known)) {
        add_member(self, known, &group);
    }
    const bool matters = operations__is_significant(self, group.load * (group.had_host ? 2 : 1));
    const bool relieves = spreading_relieves(&group);
    const struct operations_node *host = matters ? host_of(self, root, &group) : NULL;
    const bool is_crowded = host != NULL && relieves && crowds(self, &group, host);
    const bool gathers = host != NULL && !is_crowded && !(relieves && group.is_spread);
    root->affinity.hosts = group.hosts;
    for (struct operations_shard *known = root; known != NULL; known = next_of(self, known)) {
        if (is_crowded) {
            known->affinity.spread_until_ns =
                self->now_ns + operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
        }
        set_host(self, &known->affinity, gathers ? host->id : (struct node_id){0});
        judge_boundary(self, known, matters && !relieves && group.cost.crossing >= group.cost.base);
    }
}

void operations__find_groups(struct operations *self) {
    link_members(self);
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct operations_shard *known = &self->shards[i];
        if (known->affinity.root != i) { continue; }
        if (known->affinity.next != 0) {
            judge_group(self, known);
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

bool operations_keeps_whole(const struct operations *self, struct shard_id shard) {
    const struct operations_affinity *affinity = &operations__shard(self, shard)->affinity;
    return affinity->host.v != 0 || self->now_ns < affinity->whole_until_ns;
}
