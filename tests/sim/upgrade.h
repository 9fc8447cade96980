// SPDX-License-Identifier: Apache-2.0
// upgrade.h - the cluster's version: nodes of a former release and of today's, and who raises it.
// Invariants: no node is up that does not speak the version which another one goes by.
// Ownership:  the world owns it; the call of an upgrade lives as long as the world.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Faults"; controlplane/node/catalog/node_version.c
#pragma once

#include "tests/sim/node.h"

struct sim_upgrade {
    struct sim_world *world;
    struct prng prng;  // of its own: what else a seed means stays
    struct sim_event step;
    bool begun;
    struct node_upgrade_call call;
    uint32_t without[CATALOG_NODES_MAX];  // nodes that lost everything and came back as others
    const struct sim_node *asked;         // at which a call is under way; NULL = none
    uint32_t asked_boot;
    uint64_t raised;
};

void sim_upgrade_init(struct sim_upgrade *self, struct sim_world *world);
void sim_upgrade_deinit(struct sim_upgrade *self);
// From now on somebody asks for the upgrade, where the plan has one.
void sim_upgrade_start(struct sim_upgrade *self);
// Chooses the release that a node starts with.
void sim_upgrade_boot(struct sim_upgrade *self, struct sim_node *node);
// What the core wants to be durable; it is, a while later.
void sim_upgrade_turn(struct sim_upgrade *self, struct sim_node *node);
// Whether a message gets through between their releases.
bool sim_upgrade_may_talk(const struct sim_node *from, const struct sim_node *to);
// Tells whether the cluster was founded at that version or later, or all nodes have recorded it.
bool sim_upgrade_has_reached(const struct sim_world *world, uint32_t version);
// Tells whether all nodes run the new release, and any version that the plan raises is in force.
bool sim_upgrade_is_complete(struct sim_world *world);
