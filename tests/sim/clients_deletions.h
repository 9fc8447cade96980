// SPDX-License-Identifier: Apache-2.0
// clients_deletions.h - creates a topic and deletes it without force, in rounds, under emits.
// Invariants: nobody consumes the topic, so a round with a committed emit must need force.
// Ownership:  the deliveries load owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "controlplane/node/cleanup/node_cleanup.h"
#include "tests/sim/actor.h"

enum { SIM_DOOMED_TOPIC = 4, SIM_DELETION_ROUNDS = 16 };

// Each round has its own topic. The keeper deletes that of round 0, with force.
struct sim_deletions {
    struct sim_actor actor;  // first
    enum { SIM_DELETION_CREATE, SIM_DELETION_TRY, SIM_DELETION_FORCE } stage;
    uint32_t round;
    uint32_t target;  // the round that producers emit to
    uint32_t topics[SIM_DELETION_ROUNDS];
    bool unforced[SIM_DELETION_ROUNDS];  // the round's topic was deleted as empty
    struct node_topic_deletion steps;
};

void sim_deletions_init(struct sim_deletions *self, struct sim_world *world);
