// SPDX-License-Identifier: Apache-2.0
// A node without replicas may still forward the traffic of two others whose link is broken. If it
// is the last one that can, decommissioning it would partition them.
#include "controlplane/operations/operations_internal.h"

// A node is silent until its detour works, and a leaving one may still have replicas.
static bool needs_links(const struct catalog_node *node) {
    return node->state != CATALOG_NODE_DECOMMISSIONED && node->state != CATALOG_NODE_DEAD;
}

static bool connects(const struct operations_replicas *replicas, struct node_id via,
                     struct node_id a, struct node_id b) {
    return !node_id_equal(via, a) && !node_id_equal(via, b) &&
           !replicas->is_link_broken(replicas->ctx, via, a) &&
           !replicas->is_link_broken(replicas->ctx, via, b);
}

static bool has_lasting_detour(const struct operations *self,
                               const struct operations_replicas *replicas, struct node_id a,
                               struct node_id b) {
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *via = catalog_node_at(self->catalog, i);
        if (operations__is_alive(self, via->id) && !catalog_node_departs(via) &&
            connects(replicas, via->id, a, b)) {
            return true;
        }
    }
    return false;
}

void operations__find_bypass(const struct operations *self,
                             const struct operations_replicas *replicas,
                             const struct catalog_node *node, struct node_id ends[2]) {
    ends[0].v = ends[1].v = 0;
    if (node->state != CATALOG_NODE_LEAVING || !operations__is_alive(self, node->id) ||
        replicas->is_link_broken == NULL ||
        catalog_setting(self->catalog, CATALOG_KEY_DETOURS) == 0) {
        return;
    }
    for (uint32_t i = 0; i < catalog_node_count(self->catalog); i++) {
        const struct catalog_node *a = catalog_node_at(self->catalog, i);
        for (uint32_t k = 0; k < i && needs_links(a); k++) {
            const struct catalog_node *b = catalog_node_at(self->catalog, k);
            if (needs_links(b) && replicas->is_link_broken(replicas->ctx, a->id, b->id) &&
                connects(replicas, node->id, a->id, b->id) &&
                !has_lasting_detour(self, replicas, a->id, b->id)) {
                ends[0] = b->id;
                ends[1] = a->id;
                return;
            }
        }
    }
}
