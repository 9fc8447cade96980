// SPDX-License-Identifier: Apache-2.0
// A slot is the node's id plus a shift, modulo 64. The shift is zero unless two ids collide, so
// most clusters store nothing.
#include "controlplane/catalog/catalog_slot.h"

#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"

_Static_assert((int)CATALOG_NODES_MAX <= (int)CATALOG_SLOT_COUNT, "every node needs a slot");

static uint32_t slot_of(const struct catalog_node *node) {
    return (node->id.v + node->slot_shift) % CATALOG_SLOT_COUNT;
}

bool catalog_node_slot(const struct catalog *self, struct node_id id, uint32_t *out_slot) {
    const struct catalog_node *node = catalog_node(self, id);
    if (self->cluster_version < CLUSTER_VERSION_MIN || node == NULL ||
        node->state == CATALOG_NODE_DECOMMISSIONED) {
        return false;
    }
    *out_slot = slot_of(node);
    return true;
}

void catalog__assign_slot(const struct catalog *self, struct catalog_node *node) {
    uint64_t taken = 0;
    for (uint32_t i = 0; i < self->node_count; i++) {
        const struct catalog_node *other = &self->nodes[i];
        if (!node_id_equal(other->id, node->id)) { taken |= UINT64_C(1) << slot_of(other); }
    }
    ASSERT(taken != UINT64_MAX);
    while ((taken >> slot_of(node) & 1) != 0 && !MUTANT(SLOT_COLLIDES)) {
        node->slot_shift = (uint8_t)((node->slot_shift + 1) % CATALOG_SLOT_COUNT);
        node->version = self->version;
    }
}
