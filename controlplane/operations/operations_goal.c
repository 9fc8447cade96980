// SPDX-License-Identifier: Apache-2.0
// Compares survival goals and policies with the cluster. It looks at the voters, not at the plan,
// so a violation is reported whatever delays or prevents its repair.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdio.h>

#define UNHEARD_NS (3 * OPERATIONS_SECOND)

uint64_t operations__nodes_in(const struct operations_view *view, const char *regions) {
    uint64_t nodes = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        const bool listed = regions[0] == '\0' ||
                            catalog_region_place(regions, slice_from_string(place->node->region)) <
                                CATALOG_REGIONS_MAX;
        if (listed && place->state != CATALOG_NODE_DECOMMISSIONED) { nodes |= operations__bit(i); }
    }
    return nodes;
}

uint32_t operations__domain_of(const struct operations_view *view, uint32_t node,
                               enum catalog_survive survive) {
    if (survive == CATALOG_SURVIVE_REGION) { return view->places[node].region; }
    return survive == CATALOG_SURVIVE_ZONE ? view->places[node].zone : node;
}

uint32_t operations__domain_count(const struct operations_view *view, uint64_t nodes,
                                  enum catalog_survive survive) {
    uint64_t domains = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        domains |= operations__bit(operations__domain_of(view, operations__first(nodes), survive));
    }
    return operations__count(domains);
}

enum catalog_survive operations__widest_goal(const struct operations_view *view, uint64_t nodes) {
    if (operations__domain_count(view, nodes, CATALOG_SURVIVE_REGION) >= OPERATIONS_DOMAINS_MIN) {
        return CATALOG_SURVIVE_REGION;
    }
    const uint32_t zones = operations__domain_count(view, nodes, CATALOG_SURVIVE_ZONE);
    return zones >= OPERATIONS_DOMAINS_MIN ? CATALOG_SURVIVE_ZONE : CATALOG_SURVIVE_NODE;
}

// --- Shards ---

// The failure domain that holds the most voters of a shard.
struct exposure {
    const struct catalog_node *node;  // in that domain
    uint32_t held;
    uint32_t voters;
};

static bool is_exposed(const struct operations_view *view, const struct shard_descriptor *shard,
                       enum catalog_survive survive, struct exposure *out) {
    uint8_t held[CATALOG_NODES_MAX] = {0};
    *out = (struct exposure){.voters = operations__tally_now(view, shard).voters};
    for (uint64_t set = operations__members(view, shard, SHARD_VOTER); set != 0; set &= set - 1) {
        const uint32_t domain = operations__domain_of(view, operations__first(set), survive);
        if (++held[domain] <= out->held) { continue; }
        out->held = held[domain];
        out->node = view->places[domain].node;
    }
    return out->node != NULL && 2 * out->held >= out->voters;
}

bool operations__is_exposed(const struct operations_view *view,
                            const struct shard_descriptor *shard, enum catalog_survive survive) {
    struct exposure exposure;
    return is_exposed(view, shard, survive, &exposure);
}

const struct catalog_node *operations__critical_region(const struct operations_view *view,
                                                       const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    struct exposure exposure;
    if (keyspace == NULL || !is_exposed(view, shard, CATALOG_SURVIVE_REGION, &exposure)) {
        return NULL;
    }
    uint64_t nodes = operations__nodes_in(view, keyspace->policy.allowed);
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->places[i].state == CATALOG_NODE_DEAD ||
            view->places[i].state == CATALOG_NODE_LEAVING) {
            nodes &= ~operations__bit(i);
        }
    }
    return operations__widest_goal(view, nodes) == CATALOG_SURVIVE_REGION ? exposure.node : NULL;
}

const struct catalog_keyspace *operations__strictest(const struct catalog *catalog) {
    const struct catalog_keyspace *strictest = NULL;
    enum catalog_survive widest = CATALOG_SURVIVE_AUTO;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (catalog_keyspace_is_deleted(keyspace) || keyspace->policy.survive <= widest) {
            continue;
        }
        strictest = keyspace;
        widest = keyspace->policy.survive;
    }
    return strictest;
}

bool operations__violates_goal(const struct operations_view *view,
                               const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    return keyspace != NULL && keyspace->policy.survive != CATALOG_SURVIVE_AUTO &&
           operations__is_exposed(view, shard, keyspace->policy.survive);
}

bool operations__describe_exposure(const struct operations_view *view,
                                   const struct shard_descriptor *shard,
                                   char out[OPERATIONS_TEXT_SIZE]) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    if (keyspace != NULL && keyspace->policy.survive == CATALOG_SURVIVE_AUTO &&
        catalog_keyspace_voters(keyspace) == 1) {
        return false;
    }
    struct operations_desired desired;
    struct exposure exposure;
    operations__desired(view, shard, &desired);
    if (!is_exposed(view, shard, desired.survive, &exposure)) {
        char quorum[OPERATIONS_TEXT_SIZE / 2];
        const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
        if (!operations__describe_critical_host(view, voters, quorum, sizeof(quorum))) {
            return false;
        }
        (void)snprintf(out, OPERATIONS_TEXT_SIZE, "shard %" PRIu64 " has %s", shard->id.v, quorum);
        return true;
    }
    char id[sizeof("4294967295")];
    (void)snprintf(id, sizeof(id), "%" PRIu32, exposure.node->id.v);
    const char *const names[CATALOG_SURVIVE_COUNT] = {
        [CATALOG_SURVIVE_AUTO] = id,
        [CATALOG_SURVIVE_NODE] = id,
        [CATALOG_SURVIVE_ZONE] = exposure.node->zone,
        [CATALOG_SURVIVE_REGION] = exposure.node->region,
    };
    (void)snprintf(out, OPERATIONS_TEXT_SIZE,
                   "shard %" PRIu64 " would not survive the loss of %s %s, which has %" PRIu32
                   " of %" PRIu32 " voters",
                   shard->id.v, catalog_survive_name(desired.survive),
                   names[desired.survive][0] != '\0' ? names[desired.survive] : "(unnamed)",
                   exposure.held, exposure.voters);
    return true;
}

// --- Keyspaces ---

static const char *voter_problem(const struct operations *self, struct node_id node) {
    const struct operations_health *health = &operations__node(self, node)->health;
    if (!operations__is_alive(self, node)) {
        // A node that has just joined has sent no heartbeat yet.
        return operations__silence_ns(self, node) > UNHEARD_NS ? "is unreachable" : NULL;
    }
    if (operations_is_full(health)) { return "has a full disk"; }
    return operations_is_impaired(health) ? "has a slow or failing disk" : NULL;
}

bool operations_is_unfit(const struct operations *self, struct node_id node) {
    return voter_problem(self, node) != NULL;
}

void operations_check_voters(const struct operations *self, const struct catalog_keyspace *keyspace,
                             const struct operations_listener *listener) {
    struct operations_view *view = operations__view_of_nodes(self);
    uint64_t unfit = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        if (operations_is_unfit(self, view->places[i].node->id)) { unfit |= operations__bit(i); }
    }
    uint64_t used = 0;
    uint32_t shards = 0;
    uint32_t lost = 0;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (operations__keyspace(self, shard) != keyspace) { continue; }
        const uint64_t affected = operations__members(view, shard, SHARD_VOTER) & unfit;
        used |= affected;
        shards++;
        lost += affected != 0 && shard_margin(operations__tally_now(view, shard)) < 0;
    }
    if (lost > 0) {
        operations__say(listener->fact, listener->ctx,
                        "%" PRIu32 " of %" PRIu32 " shards have no quorum", lost, shards);
    }
    for (; used != 0; used &= used - 1) {
        const struct node_id node = view->places[operations__first(used)].node->id;
        operations__say(listener->fact, listener->ctx, "node %" PRIu32 " holds voters and %s",
                        node.v, voter_problem(self, node));
    }
    mem_free(view);
}

// Dead nodes count, because a goal that is lowered during an outage outlasts it.
void operations_check_goal(const struct operations *self, const struct catalog_keyspace *keyspace,
                           enum catalog_survive previous,
                           const struct operations_listener *listener) {
    struct operations_view *view = operations__view_of_nodes(self);
    const struct catalog_policy *policy = &keyspace->policy;
    const uint64_t nodes = operations__nodes_in(view, policy->allowed);
    const enum catalog_survive allowed = operations__widest_goal(view, nodes);
    const enum catalog_survive usual =
        shard_is_home(keyspace->id) ? allowed
                                    : operations__widest_goal(view, operations__nodes_in(view, ""));
    const enum catalog_survive goal =
        policy->survive != CATALOG_SURVIVE_AUTO ? policy->survive : allowed;
    const enum catalog_survive higher = previous > usual ? previous : usual;
    if (goal < higher && nodes != 0 && catalog_keyspace_voters(keyspace) > 1) {
        const char *name = catalog_survive_name(higher);
        // The regions may be restricted for data residency, so no command lifts that.
        const char *advice = goal < usual ? "; to avoid that, add regions to --regions" : "";
        if (goal < allowed) { advice = "; to raise it, use --survive auto"; }
        operations__say(listener->fact, listener->ctx,
                        "the survival goal is %s instead of %s, so losing one %s can stop "
                        "the keyspace%s",
                        catalog_survive_name(goal), name, name, advice);
    }
    mem_free(view);
}

void operations_check_policy(const struct operations *self, const struct catalog_keyspace *keyspace,
                             const struct operations_listener *listener) {
    struct operations_view *view = operations__view(self);
    const struct catalog_policy *policy = &keyspace->policy;
    const uint32_t voters = catalog_keyspace_voters(keyspace);
    const uint64_t nodes = operations__nodes_in(view, policy->allowed);
    const uint32_t domains = operations__domain_count(view, nodes, policy->survive);
    const char *goal = catalog_survive_name(policy->survive);
    // The regions for leaders are among the allowed ones.
    const char *regions = policy->allowed[0] != '\0' ? policy->allowed : policy->leaders;
    struct err err;
    if (operations_check_regions(self->catalog, regions, &err) != STATUS_OK) {
        listener->fact(listener->ctx, err.message);
    }
    if (operations_check_regions(self->catalog, policy->readers, &err) != STATUS_OK) {
        operations__say(listener->fact, listener->ctx, "read regions: %s", err.message);
    }
    if (nodes != 0 && operations__count(nodes) < voters) {
        operations__say(listener->fact, listener->ctx,
                        "the policy requires %" PRIu32
                        " nodes, one per voter, but the allowed regions have %" PRIu32,
                        voters, operations__count(nodes));
    }
    if (voters == 1) {
        listener->fact(listener->ctx, "with 1 voter, losing a node loses its shards");
    } else if (nodes != 0 && policy->survive != CATALOG_SURVIVE_AUTO &&
               domains < OPERATIONS_DOMAINS_MIN) {
        operations__say(listener->fact, listener->ctx,
                        "surviving the loss of a %s requires at least %d %ss, but the policy "
                        "can use only %" PRIu32,
                        goal, OPERATIONS_DOMAINS_MIN, goal, domains);
    }
    mem_free(view);
}
