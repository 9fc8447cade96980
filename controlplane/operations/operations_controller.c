// SPDX-License-Identifier: Apache-2.0
// A round of the controller. States of nodes go first and alone, since all else follows from them.
// Then orders that cannot end are cancelled, and shards get targets by the urgency of their cause.
#include "controlplane/catalog/catalog_host.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"

#define DRAINED_GRACE_NS (1800 * OPERATIONS_SECOND)
enum { MANY_ABOVE = 2, MANY_PART = 10, BALANCE_MOVES_MAX = 4 };

const char *operations_cause_name(enum operations_cause cause) {
    static const char *const names[OPERATIONS_CAUSE_COUNT] = {
        "none", "balance", "load", "split", "merge", "policy", "leaving", "disk", "dead"};
    ASSERT(cause < OPERATIONS_CAUSE_COUNT);
    return names[cause];
}

// --- Nodes --------------------------------------------------------------------------------------

// Many silent hosts at once are a network's fault more often than their own.
static bool many_are_silent(const struct operations *self) {
    uint8_t host_of[CATALOG_NODES_MAX];
    catalog_hosts(self->catalog, host_of);
    uint64_t hosts = 0;
    uint64_t silent = 0;
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *node = catalog_node_at(self->catalog, i);
        if (catalog_node_departs(node) || node->state == CATALOG_NODE_DEAD) { continue; }
        hosts |= operations__bit(host_of[i]);
        if (!operations__is_alive(self, node->id)) { silent |= operations__bit(host_of[i]); }
    }
    const uint32_t count = operations__count(silent);
    return count > MANY_ABOVE && count * MANY_PART > operations__count(hosts);
}

int64_t operations__grace_ns(const struct operations *self, const struct catalog_node *node) {
    int64_t grace = operations__setting_ns(self, CATALOG_KEY_NODES_DEAD_AFTER_MS);
    const int64_t many = operations__setting_ns(self, CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS);
    if (many > grace && many_are_silent(self)) { grace = many; }
    return node->state == CATALOG_NODE_DRAINED && grace < DRAINED_GRACE_NS ? DRAINED_GRACE_NS
                                                                           : grace;
}

static enum catalog_node_state next_state(const struct operations *self,
                                          const struct operations_place *place) {
    const struct catalog_node *node = place->node;
    const int64_t silence = operations__silence_ns(self, node->id);
    if (catalog_node_departs(node)) {
        // A leader that follows an order which was taken back may have made the node a member.
        const struct operations_node *known = operations__node(self, node->id);
        const bool keeps =
            place->alive && (known->health.replicas > 0 || known->bypasses[0].v != 0);
        return place->holds == 0 && !keeps ? CATALOG_NODE_DECOMMISSIONED : node->state;
    }
    if (place->alive) {
        return operations__is_drained(self, node) ? CATALOG_NODE_DRAINED : CATALOG_NODE_LIVE;
    }
    if (silence >= operations__grace_ns(self, node)) { return CATALOG_NODE_DEAD; }
    const bool suspect =
        node->state == CATALOG_NODE_LIVE && silence >= operations__suspect_ns(self);
    return suspect ? CATALOG_NODE_SUSPECT : node->state;
}

static void evaluate_nodes(const struct operations_view *view, struct catalog_set_state *out) {
    for (uint32_t i = 0; i < view->count; i++) {
        const struct catalog_node *node = view->places[i].node;
        const enum catalog_node_state to = next_state(view->operations, &view->places[i]);
        if (to == node->state) { continue; }
        ASSERT_IF(to == CATALOG_NODE_DEAD, !view->places[i].alive);
        ASSERT_IF(to == CATALOG_NODE_DECOMMISSIONED, view->places[i].holds == 0);
        ASSERT(catalog_node_departs(node) == (to == CATALOG_NODE_DECOMMISSIONED));
        out->items[out->count++] = (struct catalog_state_item){node->id, node->state, to, 0};
    }
}

// --- Shards -------------------------------------------------------------------------------------

void operations__order(const struct operations_round *self, const struct shard_descriptor *shard,
                       const struct operations_plan *plan) {
    struct catalog_steer *steer = &self->orders->steer;
    if (steer->count == CATALOG_STEER_MAX) { return; }
    ASSERT_IF(shard_descriptor_is_joint(shard), plan->voters == 0);
    ASSERT_SLOW(!operations__is_ordered(steer, shard->id));
    self->orders->causes[steer->count] = plan->cause;
    struct catalog_steer_item *item = &steer->items[steer->count++];
    *item = (struct catalog_steer_item){shard->map_version,
                                        {.shard = shard->id, .config_epoch = shard->config_epoch}};
    const uint64_t members = plan->voters | plan->learners;
    ASSERT((plan->voters & plan->learners) == 0);
    ASSERT(operations__count(members) <= SHARD_REPLICAS_MAX);
    ASSERT_IF(shard->target_count > 0, members == 0);  // a running change can only be cancelled
    for (uint64_t rest = members; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        const bool votes = (plan->voters & operations__bit(at)) != 0;
        item->place.targets[item->place.target_count++] = (struct shard_target){
            self->view->places[at].node->id, votes ? SHARD_VOTER : SHARD_LEARNER};
    }
    operations__note_move(self->operations, self->view, shard, plan->cause, members);
    if (members != 0) { operations__count_move(self->view, shard, members); }
    if (members != 0) { operations__steered(self->operations, &item->place); }
}

// Returns why targets cannot be reached: a node that is to come will not, or the majority rule
// forbids the change because of a dead voter.
static enum operations_cause why_stuck(const struct operations_view *view,
                                       const struct shard_descriptor *shard) {
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    uint64_t voters = 0;
    bool dead = false;
    for (uint32_t i = 0; i < shard->target_count; i++) {
        const struct shard_target *target = &shard->targets[i];
        const struct shard_replica *member = shard_descriptor_replica(shard, target->node);
        const uint64_t node = operations__set_of(view, target->node);
        if (member == NULL && catalog_node_is_removed(view->operations->catalog, target->node)) {
            return OPERATIONS_CAUSE_DEAD;
        }
        if (node == 0) { continue; }
        const uint32_t at = operations__first(node);
        const bool votes = target->role == SHARD_VOTER;
        const bool comes = member == NULL || (votes && member->role != SHARD_VOTER);
        if (comes && desired.unfit[at] == OPERATIONS_CAUSE_DEAD) { return OPERATIONS_CAUSE_DEAD; }
        if (comes && view->places[at].impaired && view->places[at].full) {
            return OPERATIONS_CAUSE_DISK;
        }
        if (comes && view->places[at].state == CATALOG_NODE_LEAVING) {
            return OPERATIONS_CAUSE_LEAVING;
        }
        voters |= votes ? node : 0;
        dead = dead || desired.unfit[at] == OPERATIONS_CAUSE_DEAD;
    }
    const bool changes = voters != operations__members(view, shard, SHARD_VOTER);
    const bool allowed =
        shard_margin_allows(operations__tally_now(view, shard), operations__tally(view, voters));
    return dead && changes && !allowed ? OPERATIONS_CAUSE_DEAD : OPERATIONS_CAUSE_NONE;
}

// The passes of a round, in their order.
enum pass {
    PASS_LAST_VOTE,
    PASS_DEAD,
    PASS_DISK,
    PASS_GOAL,
    PASS_LEAVING,
    PASS_POLICY,
    PASS_COUNT
};

static enum pass pass_of(const struct operations_view *view, const struct shard_descriptor *shard) {
    if (shard_id_equal(shard->id, SHARD_CATALOG)) { return PASS_LAST_VOTE; }
    enum pass pass = operations__violates_goal(view, shard) ? PASS_GOAL : PASS_POLICY;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint64_t node = operations__set_of(view, shard->replicas[i].node);
        if (node == 0) { continue; }
        const struct operations_place *place = &view->places[operations__first(node)];
        if (place->state == CATALOG_NODE_DEAD || place->state == CATALOG_NODE_DECOMMISSIONED ||
            (place->state == CATALOG_NODE_LEAVING && !place->alive)) {
            return shard_safety_margin(operations__tally_now(view, shard)) > 0 ? PASS_DEAD
                                                                               : PASS_LAST_VOTE;
        }
        if (place->full) { pass = PASS_DISK; }
        if (place->state == CATALOG_NODE_LEAVING && pass > PASS_LEAVING) { pass = PASS_LEAVING; }
    }
    return pass;
}

static void steer_shard(const struct operations_round *self, const struct shard_descriptor *shard) {
    struct operations_plan plan = {.cause = OPERATIONS_CAUSE_NONE};
    if (shard_descriptor_is_joint(shard)) { return; }
    if (shard->target_count > 0) {
        plan.cause = why_stuck(self->view, shard);
        if (plan.cause == OPERATIONS_CAUSE_NONE &&
            operations__delays_split(self->operations, shard)) {
            MARK("operations.move_yields_to_split");
            plan.cause = OPERATIONS_CAUSE_SPLIT;
        }
        plan.ready = plan.cause != OPERATIONS_CAUSE_NONE;
    } else if (shard->merge == SHARD_MERGE_NONE) {
        operations__plan(self->view, shard, &plan);
    }
    if (plan.ready) { operations__order(self, shard, &plan); }
}

// Each pass plans for a window of its shards, and the windows move on from round to round.
static void steer_shards(const struct operations_round *self) {
    const struct operations *operations = self->operations;
    const uint32_t count = catalog_shard_count(operations->catalog);
    uint8_t *passes = mem_alloc(count);
    for (uint32_t i = 0; i < count; i++) {
        passes[i] = (uint8_t)pass_of(self->view, catalog_shard_at(operations->catalog, i));
    }
    for (uint32_t pass = 0; pass < PASS_COUNT; pass++) {
        uint32_t planned = 0;
        for (uint32_t i = 0; i < count && planned < OPERATIONS_WINDOW; i++) {
            const uint32_t at = (operations->cursor + i) % count;
            if (passes[at] != pass) { continue; }
            steer_shard(self, catalog_shard_at(operations->catalog, at));
            planned++;
        }
    }
    mem_free(passes);
}

// Waits for sizes to be reported after a start. Load goes before size and count.
static void balance(const struct operations_round *self) {
    struct operations *operations = self->operations;
    const int64_t settle_ns = operations__setting_ns(operations, CATALOG_KEY_PLACEMENT_SETTLE_MS);
    if (catalog_setting(operations->catalog, CATALOG_KEY_BALANCE) == 0) { return; }
    operations__weigh_load(operations, self->view);
    if (operations->now_ns - operations->awake_ns < settle_ns) { return; }
    enum operations_cause cause = OPERATIONS_CAUSE_LOAD;
    for (uint32_t count = 0; count < BALANCE_MOVES_MAX;) {
        struct operations_plan plan;
        const struct shard_descriptor *shard =
            operations__balance(self->view, cause, &self->orders->steer, &plan);
        if (shard == NULL && cause == OPERATIONS_CAUSE_BALANCE) { return; }
        if (shard == NULL) {
            cause = OPERATIONS_CAUSE_BALANCE;
            continue;
        }
        if (cause == OPERATIONS_CAUSE_LOAD) { MARK("operations.move_by_load"); }
        operations__order(self, shard, &plan);
        count++;
    }
}

void operations_reconcile(struct operations *self, struct operations_orders *out) {
    const uint32_t count = catalog_shard_count(self->catalog);
    const struct operations_round round = {self, operations__view(self), out};
    out->states = (struct catalog_set_state){.count = 0};
    out->steer.count = 0;
    out->merge.v = 0;
    out->cede_count = 0;
    evaluate_nodes(round.view, &out->states);
    operations__retire(self, &out->retire);
    if (out->states.count == 0 && out->retire.keyspace == 0 && count > 0) {
        steer_shards(&round);
        operations__advance_merges(&round);
        balance(&round);
        if (out->steer.count == 0) { operations__choose_merge(&round); }
        self->cursor = count > OPERATIONS_WINDOW ? (self->cursor + OPERATIONS_WINDOW) % count : 0;
    }
    mem_free(round.view);
}
