// SPDX-License-Identifier: Apache-2.0
// What a shard is to be like, and how good a set of voters is. The catalog's own group differs
// from the shards of keyspaces only in its desired placement, so one plan serves both.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/hlc/hlc_skew.h"
#include "dataplane/shard/shard_recovery.h"

enum { FAR_CLASS_US = 10000, GROUP_SMALL = 3, GROUP_LARGE = 5 };

static enum operations_cause unfit_by_state(const struct operations_place *place) {
    if (place->state == CATALOG_NODE_DEAD || place->state == CATALOG_NODE_DECOMMISSIONED) {
        return OPERATIONS_CAUSE_DEAD;
    }
    return place->state == CATALOG_NODE_LEAVING ? OPERATIONS_CAUSE_LEAVING : OPERATIONS_CAUSE_NONE;
}

// Silent nodes count: a region that is away for a while changes no placement.
static uint64_t eligible_nodes(const struct operations_view *view,
                               const struct operations_desired *desired) {
    uint64_t nodes = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        if (desired->unfit[i] == OPERATIONS_CAUSE_NONE) { nodes |= operations__bit(i); }
    }
    return nodes & ~desired->outside;
}

// --- The catalog's own group ------------------------------------------------------------------

static uint32_t group_size(uint32_t nodes) {
    if (nodes >= GROUP_LARGE) { return GROUP_LARGE; }
    return nodes >= GROUP_SMALL ? GROUP_SMALL : 1;
}

// Returns whether five of the nodes can vote without three of them in one failure domain.
static bool spreads_large_group(const struct operations_view *view, uint64_t nodes,
                                enum catalog_survive survive) {
    uint8_t held[CATALOG_NODES_MAX] = {0};
    uint32_t usable = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        const uint32_t domain = operations__domain_of(view, operations__first(nodes), survive);
        usable += ++held[domain] <= GROUP_LARGE / 2;
    }
    return usable >= GROUP_LARGE;
}

// Returns whether five of `nodes` would have their quorum on one host, while three voters need not.
static bool stacks_large_group(const struct operations_view *view, uint64_t nodes,
                               const struct operations_desired *desired) {
    return operations__has_enough_hosts(view, desired->eligible) &&
           operations__least_stacked(view, nodes & desired->eligible, GROUP_LARGE) > 0;
}

// The group shrinks last, when a leaving voter holds nothing else: a decommission that is stuck and
// then cancelled has not cost it a voter. A fenced voter never returns, so it goes at once.
static uint32_t group_voters(const struct operations_view *view,
                             const struct shard_descriptor *shard,
                             const struct operations_desired *desired) {
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    const uint32_t now = operations__tally_now(view, shard).voters;
    uint32_t staying = 0;
    uint32_t able = 0;
    bool left = false;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        const bool votes = (voters & operations__bit(i)) != 0;
        const bool leaves = place->state == CATALOG_NODE_LEAVING;
        staying += !leaves && place->state != CATALOG_NODE_DECOMMISSIONED;
        left = left || (votes && ((leaves && place->holds == 1) || place->node->fenced));
        able += votes ? place->alive && !leaves : (desired->takers & operations__bit(i)) != 0;
    }
    if (left && staying < now) { return group_size(staying); }
    if (now > GROUP_SMALL && operations__critical_host(view, voters) != NULL &&
        stacks_large_group(view, desired->eligible, desired)) {
        return GROUP_SMALL;
    }
    const uint64_t candidates = voters | desired->takers;
    if (able > GROUP_SMALL && (stacks_large_group(view, candidates, desired) ||
                               !spreads_large_group(view, candidates, desired->survive))) {
        able = GROUP_SMALL;
    }
    const uint64_t most =
        catalog_setting(view->operations->catalog, CATALOG_KEY_CATALOG_VOTERS_MAX);
    const uint32_t size = group_size(able < most ? able : (uint32_t)most);
    return size > now ? size : now;
}

// Without the catalog nothing is repaired, so its own repair waits for no node to prove steady.
// A group of one is merely young, unless a keyspace has a survival goal.
static bool is_urgent(const struct operations_view *view, const struct shard_descriptor *shard,
                      const struct operations_desired *desired) {
    uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    if (operations__critical_host(view, voters) != NULL &&
        operations__has_enough_hosts(view, desired->eligible)) {
        return true;
    }
    for (; voters != 0; voters &= voters - 1) {
        if (desired->unfit[operations__first(voters)] == OPERATIONS_CAUSE_DEAD) { return true; }
    }
    return operations__is_exposed(view, shard, desired->survive) &&
           (operations__tally_now(view, shard).voters >= GROUP_SMALL ||
            operations__strictest(view->operations->catalog) != NULL);
}

static void desired_for_catalog(const struct operations_view *view,
                                const struct shard_descriptor *shard,
                                struct operations_desired *out) {
    const struct operations *self = view->operations;
    const int64_t replace_ns = operations__setting_ns(self, CATALOG_KEY_CATALOG_REPLACE_AFTER_MS);
    const int64_t steady_ns = operations__setting_ns(self, CATALOG_KEY_CATALOG_GROW_AFTER_MS);
    uint64_t fit = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        const struct node_id id = place->node->id;
        out->unfit[i] = unfit_by_state(place);
        if (operations__silence_ns(self, id) >= replace_ns) {
            out->unfit[i] = OPERATIONS_CAUSE_DEAD;
        }
        const bool steady = self->now_ns - operations__node(self, id)->broken_ns >= steady_ns;
        if (place->refusal != NULL || out->unfit[i] != OPERATIONS_CAUSE_NONE) { continue; }
        fit |= operations__bit(i);
        if (steady) { out->takers |= operations__bit(i); }
    }
    out->eligible = eligible_nodes(view, out);
    out->survive = operations__widest_goal(view, out->eligible);
    if (is_urgent(view, shard, out)) { out->takers = fit; }
    out->voters = group_voters(view, shard, out);
    out->wants_learner =
        out->voters == 1 && catalog_setting(self->catalog, CATALOG_KEY_CATALOG_VOTERS_MAX) > 1;
}

// --- Shards of keyspaces ------------------------------------------------------------------------

// A move that this node did not order may be an operator's, so it overrides the policy for a while.
// It may also be a partial repair, so only a reduction excuses missing voters.
static bool rests(const struct operations_view *view, const struct shard_descriptor *shard,
                  const struct catalog_keyspace *keyspace) {
    const struct operations *self = view->operations;
    const struct operations_shard *known = operations__shard(self, shard->id);
    const bool lacks_voters =
        operations__tally_now(view, shard).voters < catalog_keyspace_voters(keyspace);
    return known->ordered > keyspace->policy.version && (known->reduced || !lacks_voters) &&
           self->now_ns - known->ordered_ns <
               operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS) &&
           !operations__violates_goal(view, shard);
}

// Returns all nodes of the regions in which the shard has a replica other than a read replica.
static uint64_t present_regions(const struct operations_view *view,
                                const struct shard_descriptor *shard) {
    const uint64_t manual =
        operations__members(view, shard, SHARD_LEARNER) & ~operations__readers(view, shard).nodes;
    return operations__regions_of(view, operations__members(view, shard, SHARD_VOTER) | manual);
}

void operations__desired(const struct operations_view *view, const struct shard_descriptor *shard,
                         struct operations_desired *out) {
    const struct operations *self = view->operations;
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    *out = (struct operations_desired){.voters = 0};
    if (shard_id_equal(shard->id, SHARD_CATALOG)) {
        desired_for_catalog(view, shard, out);
        return;
    }
    // A delta that was lost may leave a shard here without its keyspace.
    static const struct catalog_policy none;
    const struct catalog_policy *policy = keyspace != NULL ? &keyspace->policy : &none;
    out->rests = keyspace == NULL || rests(view, shard, keyspace);
    out->voters =
        out->rests ? operations__tally_now(view, shard).voters : catalog_keyspace_voters(keyspace);
    out->pinned = keyspace == NULL || (out->rests && out->voters < OPERATIONS_DOMAINS_MIN);
    // A recovery leaves one replica, and two nodes are too few for more voters.
    out->wants_learner = out->voters > 1 && shard_recovery_of(shard, &(struct shard_recovery){0});
    // A mistyped region must neither stop repairs nor let the data into another region.
    const uint64_t listed = operations__nodes_in(view, policy->allowed);
    out->nowhere = listed == 0;
    out->outside = ~(out->nowhere ? present_regions(view, shard) : listed);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        const struct slice region = slice_from_string(place->node->region);
        const bool allowed = (out->outside & operations__bit(i)) == 0;
        enum operations_cause unfit = unfit_by_state(place);
        if (place->full && unfit < OPERATIONS_CAUSE_DISK) { unfit = OPERATIONS_CAUSE_DISK; }
        if (!allowed && !out->rests && unfit == OPERATIONS_CAUSE_NONE) {
            unfit = OPERATIONS_CAUSE_POLICY;
        }
        out->unfit[i] = unfit;
        if (allowed && unfit == OPERATIONS_CAUSE_NONE && place->refusal == NULL) {
            out->takers |= operations__bit(i);
        }
        if (policy->leaders[0] != '\0') {
            out->rank[i] = (uint8_t)catalog_region_place(policy->leaders, region);
        }
    }
    out->eligible = eligible_nodes(view, out);
    out->survive = policy->survive == CATALOG_SURVIVE_AUTO
                       ? operations__widest_goal(view, out->eligible)
                       : policy->survive;
}

// --- The score ----------------------------------------------------------------------------------

// Uses coordinates, since measured times would waver.
static uint32_t way_us(struct operations_view *view, uint32_t from, uint32_t to) {
    const struct catalog_node *a = view->places[from].node;
    const struct catalog_node *b = view->places[to].node;
    if (view->way_us[from][to] == 0) {
        view->way_us[from][to] =
            1 + (uint32_t)hlc_skew_light_us(a->latitude_microdegrees, a->longitude_microdegrees,
                                            b->latitude_microdegrees, b->longitude_microdegrees);
    }
    return view->way_us[from][to] - 1;
}

// Sums the ways from one voter to the nearest `needed` ones, itself among them.
static uint32_t way_to_majority(struct operations_view *view, uint32_t from, uint64_t voters,
                                uint32_t needed) {
    uint32_t sum = 0;
    for (; needed > 0 && voters != 0; needed--) {
        uint32_t nearest = operations__first(voters);
        for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
            const uint32_t at = operations__first(rest);
            if (way_us(view, from, at) < way_us(view, from, nearest)) { nearest = at; }
        }
        sum += way_us(view, from, nearest);
        voters &= ~operations__bit(nearest);
    }
    return sum;
}

struct operations_score operations__score(struct operations_view *view,
                                          const struct operations_desired *desired,
                                          uint64_t voters) {
    const uint32_t bound = operations__bound(desired->voters);
    struct operations_score score = {.away = CATALOG_REGIONS_MAX, .far = UINT32_MAX};
    uint8_t regions[CATALOG_NODES_MAX] = {0};
    uint8_t zones[CATALOG_NODES_MAX] = {0};
    uint8_t hosts[CATALOG_NODES_MAX] = {0};
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        const uint32_t in_region = ++regions[view->places[at].region];
        const uint32_t in_zone = ++zones[view->places[at].zone];
        const uint32_t on_host = ++hosts[view->places[at].host];
        score.exposed += desired->survive == CATALOG_SURVIVE_REGION && in_region > bound;
        score.exposed += desired->survive == CATALOG_SURVIVE_ZONE && in_zone > bound;
        score.stacked += on_host > bound;
        score.crowded += in_zone > 1;
        score.cohosted += on_host > 1;
        if (desired->rank[at] < score.away) { score.away = desired->rank[at]; }
    }
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        if (desired->rank[at] != score.away) { continue; }
        const uint32_t far =
            way_to_majority(view, at, voters, desired->voters / 2 + 1) / FAR_CLASS_US;
        if (far < score.far) { score.far = far; }
    }
    return score;
}

int operations__compare_safety(struct operations_score a, struct operations_score b) {
    if (a.exposed != b.exposed) { return a.exposed < b.exposed ? -1 : 1; }
    return (a.stacked > b.stacked) - (a.stacked < b.stacked);
}

int operations__compare(struct operations_score a, struct operations_score b) {
    const int safety = operations__compare_safety(a, b);
    if (safety != 0) { return safety; }
    if (a.away != b.away) { return a.away < b.away ? -1 : 1; }
    if (a.far != b.far) { return a.far < b.far ? -1 : 1; }
    if (a.crowded != b.crowded) { return a.crowded < b.crowded ? -1 : 1; }
    return (a.cohosted > b.cohosted) - (a.cohosted < b.cohosted);
}
