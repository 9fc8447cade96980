// SPDX-License-Identifier: Apache-2.0
// What a drain or a decommission would do, and what stands in its way.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"
#include "dataplane/base/units.h"

#include <inttypes.h>

#define HEARD_NS (2 * OPERATIONS_SECOND)
enum { NAMED_MAX = 8 };

// Counts a node that is drained already as stopped, and one that was silent for a moment too.
static void preview_drain(struct operations_view *view, uint64_t nodes,
                          const struct operations_listener *to) {
    const struct operations *self = view->operations;
    for (uint32_t i = 0; i < view->count; i++) {
        struct operations_place *place = &view->places[i];
        const int64_t heard_ns = operations__node(self, place->node->id)->heard_ns;
        place->alive = place->alive && self->now_ns - heard_ns < HEARD_NS &&
                       (nodes & operations__bit(i)) == 0 &&
                       !operations__is_drained(self, place->node);
    }
    uint32_t alone = 0;
    uint32_t lost = 0;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct shard_tally tally = operations__tally_now(view, shard);
        if ((operations__members(view, shard, SHARD_VOTER) & nodes) == 0) { continue; }
        if (tally.voters == 1 && alone++ < NAMED_MAX) {
            operations__say(to->fact, to->ctx,
                            "shard %" PRIu64
                            " has one voter and will be unavailable while that node is stopped",
                            shard->id.v);
        }
        if (tally.voters > 1 && shard_safety_margin(tally) < 0 && lost++ < NAMED_MAX) {
            operations__say(to->blocker, to->ctx,
                            "shard %" PRIu64 " would have no majority: only %" PRIu32 " of %" PRIu32
                            " voters would be running and not drained%s",
                            shard->id.v, tally.alive - tally.impaired, tally.voters,
                            tally.impaired > 0 ? ", not counting full or slow disks" : "");
        }
    }
    if (alone > NAMED_MAX) {
        operations__say(to->fact, to->ctx, "%" PRIu32 " more shard%s with one voter",
                        alone - NAMED_MAX, plural(alone - NAMED_MAX));
    }
}

static bool would_violate_goal(struct operations_view *view, const struct shard_descriptor *shard,
                               uint64_t voters) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace) ||
        keyspace->policy.survive == CATALOG_SURVIVE_AUTO) {
        return false;
    }
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    return operations__score(view, &desired, voters).exposed > 0;
}

// Warns if the plan puts the shard's quorum on one host, and returns whether it does.
static bool warn_of_host(const struct operations_view *view, const struct shard_descriptor *shard,
                         const struct operations_plan *plan, const struct operations_listener *to) {
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    char quorum[OPERATIONS_TEXT_SIZE];
    if (plan->blocked || operations__critical_host(view, voters) != NULL ||
        !operations__describe_critical_host(view, plan->voters, quorum, sizeof(quorum))) {
        return false;
    }
    operations__say(to->fact, to->ctx,
                    "warning: too few hosts remain, so shard %" PRIu64 " would have %s",
                    shard->id.v, quorum);
    return true;
}

static void preview_decommission(struct operations_view *view, uint64_t nodes,
                                 const struct operations_listener *to) {
    const struct operations *self = view->operations;
    for (uint64_t rest = nodes; rest != 0; rest &= rest - 1) {
        struct operations_place *place = &view->places[operations__first(rest)];
        const double mib = place->use[OPERATIONS_BY_SIZE] - place->use[OPERATIONS_BY_NUMBER];
        char size[UNITS_TEXT_SIZE];
        operations__say(to->fact, to->ctx,
                        "node %" PRIu32 " will transfer %" PRIu32
                        " replica%s to other nodes, about %s",
                        place->node->id.v, place->holds, plural(place->holds),
                        units_format_size(mib > 0 ? (uint64_t)mib << 20 : 0, size));
        place->state = CATALOG_NODE_LEAVING;
        place->holds = 1;  // as when only the catalog's replica is left
    }
    uint32_t blocked = 0;
    uint32_t exposed = 0;
    uint32_t stacked = 0;
    uint32_t removed_home = 0;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
        if ((voters & nodes) == 0 || shard->target_count > 0) { continue; }
        if (operations__preview_removed_home(self, shard, &removed_home, to)) { continue; }
        struct operations_plan plan;
        operations__plan(view, shard, &plan);
        const bool stays = (plan.voters & nodes) != 0;
        if ((plan.blocked || stays) && blocked++ < NAMED_MAX) {
            operations__say(to->blocker, to->ctx, "shard %" PRIu64 ": %s", shard->id.v,
                            plan.blocked ? plan.why : "too few nodes can take its replicas");
        }
        if (!stays && would_violate_goal(view, shard, plan.voters) && exposed++ < NAMED_MAX) {
            const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
            operations__say(to->fact, to->ctx,
                            "warning: shard %" PRIu64 " of keyspace %s would violate --survive %s",
                            shard->id.v, keyspace->name,
                            catalog_survive_name(keyspace->policy.survive));
        }
        if (stacked < NAMED_MAX) { stacked += warn_of_host(view, shard, &plan, to); }
        if (!plan.blocked && operations__count(plan.voters) < operations__count(voters)) {
            operations__say(to->fact, to->ctx,
                            "shard %" PRIu64 " will be left with %" PRIu32 " voter%s", shard->id.v,
                            operations__count(plan.voters), plural(operations__count(plan.voters)));
        }
    }
    if (blocked > NAMED_MAX) {
        operations__say(to->blocker, to->ctx, "%" PRIu32 " more shard%s", blocked - NAMED_MAX,
                        plural(blocked - NAMED_MAX));
    }
}

void operations_preview(const struct operations *self, const struct catalog_set_state *order,
                        const struct operations_listener *listener) {
    struct operations_view *view = operations__view(self);
    uint64_t drained = 0;
    uint64_t leaving = 0;
    for (uint32_t i = 0; i < order->count; i++) {
        const struct catalog_state_item *item = &order->items[i];
        if (item->to == CATALOG_NODE_DRAINED) { drained |= operations__set_of(view, item->node); }
        if (item->to == CATALOG_NODE_LEAVING) { leaving |= operations__set_of(view, item->node); }
        if (item->to != CATALOG_NODE_DRAINED && item->to != CATALOG_NODE_LEAVING) { continue; }
        operations__say(listener->fact, listener->ctx,
                        "node %" PRIu32 " will transfer leadership of %" PRIu32 " shard%s",
                        item->node.v, operations__node(self, item->node)->health.movable,
                        plural(operations__node(self, item->node)->health.movable));
    }
    operations__preview_readers(view, drained, false, listener);
    operations__preview_readers(view, leaving, true, listener);
    if (drained != 0) { preview_drain(view, drained, listener); }
    if (leaving != 0) { preview_decommission(view, leaving, listener); }
    mem_free(view);
}
