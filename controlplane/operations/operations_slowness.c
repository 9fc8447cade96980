// SPDX-License-Identifier: Apache-2.0
// Finds the nodes that need more loop time per request than the others: slower machines, and those
// with work that no rate shows. The balancers multiply their rates accordingly.
//
// Batching makes requests dearer on a less busy node, so a high cost alone proves nothing. An
// estimate therefore rises only while its node is the bottleneck. It falls whenever the cost does.
// Every node draws its own conclusions from the heartbeats.
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mem.h"

#define TOLERANCE  1.15  // equal nodes differ by this much
#define CAUTION    2.0  // an overloaded node slows all clients, an underused one wastes only itself
#define EXCESS_MAX 7.0
#define LEAD_MIN   1.05  // of a bottleneck's busy time over that of the others
#define AVERAGE_NS (10 * OPERATIONS_SECOND)

double operations__slowness(const struct operations *self, struct node_id node) {
    return 1 + operations__node(self, node)->excess_cost;
}

static double work_of(const struct operations_place *place) {
    return place->rates.of[OPERATIONS_LED] + place->rates.of[OPERATIONS_APPLIED];
}

struct others {
    double work;
    double busy;
    double weighted_busy;  // by work, so that idle nodes do not count
};

static struct others others_of(const struct operations_view *view, uint32_t node) {
    struct others sums = {0};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        if (i == node || !place->alive) { continue; }
        const double busy = operations__node(view->operations, place->node->id)->load.busy;
        sums.work += work_of(place);
        sums.busy += busy;
        sums.weighted_busy += busy * work_of(place);
    }
    return sums;
}

static void approach(double *value, double target, int64_t elapsed_ns, int64_t period_ns) {
    *value +=
        (target - *value) * (elapsed_ns < period_ns ? (double)elapsed_ns / (double)period_ns : 1);
    if (*value < 0.01) { *value = 0; }
}

static void update(const struct operations_view *view, uint32_t at, struct operations_node *node,
                   int64_t elapsed_ns) {
    const struct operations *self = view->operations;
    const struct operations_place *place = &view->places[at];
    const struct others others = others_of(view, at);
    if (!place->alive || others.work <= 0 || others.busy <= 0 ||
        operations__busy(self, node->id, place->rates) < operations_hot_load(self)) {
        approach(&node->excess_cost, 0, elapsed_ns,
                 operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS));
        return;
    }
    // The rates already include the node's moves, but its busy time does not.
    if (place->incoming + place->outgoing + place->sending > 0) { return; }
    const double ratio = node->load.busy / work_of(place) / (others.busy / others.work);
    double excess = ratio > TOLERANCE ? CAUTION * (ratio - TOLERANCE) : 0;
    if (excess > EXCESS_MAX) { excess = EXCESS_MAX; }
    const bool is_bottleneck =
        operations_busy_percent(self, node->id) >= OPERATIONS_SATURATED_PERCENT &&
        node->load.busy >= LEAD_MIN * others.weighted_busy / others.work;
    if (is_bottleneck || excess < node->excess_cost) {
        approach(&node->excess_cost, excess, elapsed_ns, AVERAGE_NS);
    }
}

static bool may_have_slow_node(const struct operations *self) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i].excess_cost > 0 ||
            operations_busy_percent(self, self->nodes[i].id) >= OPERATIONS_SATURATED_PERCENT) {
            return true;
        }
    }
    return false;
}

void operations__update_slowness(struct operations *self) {
    const int64_t elapsed_ns = self->now_ns - self->slowness_ns;
    if (elapsed_ns < OPERATIONS_SECOND) { return; }
    self->slowness_ns = self->now_ns;
    if (!operations__has_load_moves(self) || !may_have_slow_node(self)) { return; }
    struct operations_view *view = operations__view(self);
    for (uint32_t i = 0; i < view->count; i++) {
        const uint32_t at = operations__node_position(self, view->places[i].node->id);
        if (at < self->node_count) { update(view, i, &self->nodes[at], elapsed_ns); }
    }
    mem_free(view);
}
