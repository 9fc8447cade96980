// SPDX-License-Identifier: Apache-2.0
// The cluster view: which nodes may get replicas, and the load of each. Moves count at both
// ends from their order on, so that no two rounds fill the same gap.
#include "controlplane/catalog/catalog_host.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

const struct operations_health *operations_health_of(const struct operations *self,
                                                     struct node_id node) {
    const struct operations_node *known = operations__node(self, node);
    return known->health.boot != 0 && operations__is_alive(self, node) ? &known->health : NULL;
}

// The checks of a node that has joined are these, and they hold for as long as it lives.
static const char *refusal_of(const struct operations *self, const struct catalog_node *node) {
    const struct operations_node *known = operations__node(self, node->id);
    if (catalog_node_departs(node)) { return "it is being decommissioned"; }
    if (node->state == CATALOG_NODE_DRAINED) { return "it is drained"; }
    if (node->state != CATALOG_NODE_LIVE || !operations__is_alive(self, node->id)) {
        return "it is unreachable";
    }
    if (known->health.boot == 0) { return "it has not reported its health yet"; }
    if (!known->hears_us) { return "it is unreachable at its peer address"; }
    if (known->health.fault == OPERATIONS_FAULT_CLOCK) { return "its clock is out of sync"; }
    if (operations_is_full(&known->health)) { return "its disk is full"; }
    if (known->health.free_percent <
        catalog_setting(self->catalog, CATALOG_KEY_DISKS_LOW_PERCENT)) {
        return "less than disks.low_percent of its disk is free";
    }
    return NULL;
}

static void add_place(struct operations_view *view, const struct catalog_node *node) {
    const struct operations *self = view->operations;
    const struct operations_health *health = &operations__node(self, node->id)->health;
    const uint64_t full = catalog_setting(self->catalog, CATALOG_KEY_DISKS_FULL_PERCENT);
    struct operations_place *place = &view->places[view->count];
    *place = (struct operations_place){.node = node,
                                       .state = node->state,
                                       .region = view->count,
                                       .zone = view->count,
                                       .alive = operations__is_alive(self, node->id),
                                       .unhealthy = health->fault != OPERATIONS_HEALTHY,
                                       .impaired = operations_is_impaired(health),
                                       .full = health->boot != 0 && health->free_percent < full,
                                       .refusal = refusal_of(self, node)};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *other = &view->places[i];
        if (strcmp(other->node->region, node->region) != 0) { continue; }
        place->region = other->region;
        if (strcmp(other->node->zone, node->zone) == 0) { place->zone = other->zone; }
    }
    view->count++;
}

uint64_t operations__set_of(const struct operations_view *view, struct node_id id) {
    for (uint32_t i = 0; i < view->count; i++) {
        if (node_id_equal(view->places[i].node->id, id)) { return operations__bit(i); }
    }
    return 0;
}

uint64_t operations__members(const struct operations_view *view,
                             const struct shard_descriptor *shard, enum shard_role role) {
    uint64_t set = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (shard->replicas[i].role != role) { continue; }
        set |= operations__set_of(view, shard->replicas[i].node);
    }
    return set;
}

struct shard_tally operations__tally(const struct operations_view *view, uint64_t voters) {
    struct shard_tally tally = {.voters = operations__count(voters)};
    for (; voters != 0; voters &= voters - 1) {
        const struct operations_place *place = &view->places[operations__first(voters)];
        tally.alive += place->alive;
        tally.impaired += place->alive && place->impaired;
    }
    return tally;
}

// Counts an initial member that has never registered, too.
struct shard_tally operations__tally_now(const struct operations_view *view,
                                         const struct shard_descriptor *shard) {
    struct shard_tally tally =
        operations__tally(view, operations__members(view, shard, SHARD_VOTER));
    tally.voters = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        tally.voters += shard->replicas[i].role == SHARD_VOTER;
    }
    return tally;
}

// A shard counts one MiB more than it has, so the sizes of nearly empty shards move nothing.
static double amount_of(const struct operations_view *view, const struct shard_descriptor *shard,
                        uint32_t resource) {
    if (shard_id_equal(shard->id, SHARD_CATALOG)) { return 0; }
    if (resource == OPERATIONS_BY_NUMBER) { return 1; }
    return 1.0 + operations__shard(view->operations, shard->id)->mib;
}

double operations__weight(const struct operations_view *view, const struct shard_descriptor *shard,
                          uint32_t resource) {
    return amount_of(view, shard, resource) / view->mean[resource];
}

static void add_use(struct operations_view *view, const struct shard_descriptor *shard,
                    uint64_t set, double sign) {
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        const double amount = sign * amount_of(view, shard, r);
        for (uint64_t rest = set; rest != 0; rest &= rest - 1) {
            view->places[operations__first(rest)].use[r] += amount;
        }
    }
}

static uint64_t holders_of(const struct operations_view *view,
                           const struct shard_descriptor *shard) {
    uint64_t set = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        set |= operations__set_of(view, shard->replicas[i].node);
    }
    return set;
}

uint64_t operations__leader_among(const struct operations_view *view,
                                  const struct shard_descriptor *shard, uint64_t members) {
    const struct node_id reporter =
        operations__shard(view->operations, shard->id)->affinity.reporter;
    const uint64_t leader = operations__set_of(view, reporter);
    if (leader == 0 || (leader & members) != 0) { return leader; }
    uint64_t successor = 0;
    uint64_t best = UINT64_MAX;
    for (; members != 0; members &= members - 1) {
        const uint32_t at = operations__first(members);
        const uint64_t rank =
            operations__successor_rank(view->operations, shard, view->places[at].node->id);
        if (rank < best) {
            successor = operations__bit(at);
            best = rank;
        }
    }
    return successor;
}

static void add_rates(struct operations_view *view, const struct shard_descriptor *shard,
                      uint64_t members, double sign) {
    const struct operations_rates rates =
        operations__rates(view->operations, operations__shard(view->operations, shard->id));
    if (rates.of[OPERATIONS_LED] <= 0) { return; }
    const uint64_t leader = operations__leader_among(view, shard, members);
    for (; members != 0; members &= members - 1) {
        const uint32_t at = operations__first(members);
        double *sums = view->places[at].rates.of;
        sums[OPERATIONS_APPLIED] += sign * rates.of[OPERATIONS_APPLIED];
        if (operations__bit(at) == leader) {
            sums[OPERATIONS_LED] += sign * rates.of[OPERATIONS_LED];
        }
    }
}

// A copy to a silent node costs its sender nothing.
static void count_copies(struct operations_view *view, const struct shard_descriptor *shard,
                         uint64_t coming, uint64_t going) {
    const uint64_t leader = operations__leader_among(view, shard, holders_of(view, shard));
    for (; coming != 0; coming &= coming - 1) {
        struct operations_place *place = &view->places[operations__first(coming)];
        place->incoming++;
        if (leader != 0 && place->alive) { view->places[operations__first(leader)].sending++; }
    }
    for (; going != 0; going &= going - 1) {
        view->places[operations__first(going)].outgoing++;
    }
}

void operations__count_move(struct operations_view *view, const struct shard_descriptor *shard,
                            uint64_t members) {
    const uint64_t holders = holders_of(view, shard);
    count_copies(view, shard, members & ~holders, holders & ~members);
    add_use(view, shard, holders & ~members, -1);
    add_use(view, shard, members & ~holders, 1);
    add_rates(view, shard, holders, -1);
    add_rates(view, shard, members, 1);
}

static void add_shard(struct operations_view *view, const struct shard_descriptor *shard) {
    const uint64_t holders = holders_of(view, shard);
    uint64_t targets = 0;
    uint64_t voters = 0;
    for (uint32_t i = 0; i < shard->target_count; i++) {
        const uint64_t node = operations__set_of(view, shard->targets[i].node);
        targets |= node;
        voters |= shard->targets[i].role == SHARD_VOTER ? node : 0;
    }
    add_use(view, shard, targets != 0 ? targets : holders, 1);
    add_rates(view, shard, targets != 0 ? targets : holders, 1);
    for (uint64_t set = holders | targets; set != 0; set &= set - 1) {
        view->places[operations__first(set)].holds++;
    }
    // An order that stands still for want of a majority takes no turn from others.
    if (targets == 0 || shard_margin(operations__tally_now(view, shard)) < 0) { return; }
    const uint64_t learners = operations__members(view, shard, SHARD_LEARNER);
    count_copies(view, shard, (targets & ~holders) | (voters & learners), holders & ~targets);
}

struct operations_view *operations__view_of_nodes(const struct operations *self) {
    struct operations_view *view = mem_alloc(sizeof(*view));
    view->operations = self;
    uint8_t hosts[CATALOG_NODES_MAX];
    catalog_hosts(self->catalog, hosts);
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        add_place(view, catalog_node_at(self->catalog, i));
        view->places[i].host = hosts[i];
    }
    return view;
}

struct operations_view *operations__view(const struct operations *self) {
    struct operations_view *view = operations__view_of_nodes(self);
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        add_shard(view, catalog_shard_at(self->catalog, i));
    }
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        double total = 0;
        uint32_t live = 0;
        for (uint32_t i = 0; i < view->count; i++) {
            total += view->places[i].use[r];
            live += view->places[i].state == CATALOG_NODE_LIVE;
        }
        view->mean[r] = total > 0 && live > 0 ? total / live : 1;
    }
    return view;
}
