// SPDX-License-Identifier: Apache-2.0
// No host should hold a quorum of a shard's voters. Unlike a survival goal, this rule is part of
// every policy, because the loss of such a host can lose acknowledged commits.
#include "controlplane/catalog/catalog_host.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <stdio.h>

uint32_t operations__bound(uint32_t voters) {
    return voters > 1 ? (voters - 1) / 2 : 1;
}

uint32_t operations__stacked(const struct operations_view *view, uint64_t nodes, uint32_t voters) {
    uint8_t held[CATALOG_NODES_MAX] = {0};
    uint32_t stacked = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        stacked += ++held[view->places[operations__first(nodes)].host] > operations__bound(voters);
    }
    return stacked;
}

uint32_t operations__least_stacked(const struct operations_view *view, uint64_t nodes,
                                   uint32_t voters) {
    const uint32_t usable = operations__count(nodes) - operations__stacked(view, nodes, voters);
    return voters > usable ? voters - usable : 0;
}

bool operations__has_enough_hosts(const struct operations_view *view, uint64_t nodes) {
    return operations__least_stacked(view, nodes, OPERATIONS_DOMAINS_MIN) == 0;
}

const struct catalog_node *operations__critical_host(const struct operations_view *view,
                                                     uint64_t voters) {
    const uint32_t bound = operations__bound(operations__count(voters));
    uint8_t held[CATALOG_NODES_MAX] = {0};
    for (; voters != 0; voters &= voters - 1) {
        const struct operations_place *place = &view->places[operations__first(voters)];
        if (++held[place->host] > bound) { return place->node; }
    }
    return NULL;
}

bool operations__describe_critical_host(const struct operations_view *view, uint64_t voters,
                                        char *out, size_t size) {
    const struct catalog_node *node = operations__critical_host(view, voters);
    if (node == NULL) { return false; }
    const struct slice name = catalog_host_name(node);
    (void)snprintf(out, size, "a quorum on host %.*s", (int)name.size, (const char *)name.data);
    return true;
}

void operations_check_hosts(const struct operations *self, const struct catalog_place_shard *place,
                            const struct operations_listener *listener) {
    const struct shard_descriptor *shard = catalog_shard(self->catalog, place->shard);
    struct operations_view *view = operations__view_of_nodes(self);
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    const uint64_t before = operations__members(view, shard, SHARD_VOTER);
    uint64_t after = 0;
    for (uint32_t i = 0; i < place->target_count; i++) {
        if (place->targets[i].role != SHARD_VOTER) { continue; }
        after |= operations__set_of(view, place->targets[i].node);
    }
    // An operator may replace a voter on a failed host without waiting for that host.
    uint64_t usable = desired.takers | after;
    for (uint64_t rest = before & desired.eligible; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        if (view->places[at].alive) { usable |= operations__bit(at); }
    }
    const uint32_t voters = operations__count(after);
    const uint64_t tolerated =
        max_u64(operations__least_stacked(view, usable, voters),
                operations__stacked(view, before, operations__count(before)));
    char quorum[OPERATIONS_TEXT_SIZE];
    if (operations__stacked(view, after, voters) > tolerated &&
        operations__describe_critical_host(view, after, quorum, sizeof(quorum))) {
        operations__say(listener->blocker, listener->ctx,
                        "the change would put %s; choose a node on another host", quorum);
    }
    mem_free(view);
}
