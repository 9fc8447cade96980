// SPDX-License-Identifier: Apache-2.0
// catalog_slot.h - the number that makes a node's timestamps unique in record keyspaces.
// Invariants: no two listed nodes share a slot, and a node keeps its slot while it is listed. A
//             slot is reused only after its node was removed, when peers ignore that node.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog/catalog_mode_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

enum { CATALOG_SLOT_COUNT = 64 };

// Returns false below CLUSTER_VERSION_MIN, and for an unknown or decommissioned node.
bool catalog_node_slot(const struct catalog *self, struct node_id id, uint32_t *out_slot);
