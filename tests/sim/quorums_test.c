// SPDX-License-Identifier: Apache-2.0
// Which nodes the damage budget protects.
#include "tests/sim/quorums.h"

#include "tests/lib/test.h"
#include "tests/sim/world.h"

#include <stdint.h>

enum { VOTER = 3, LEARNER = 4, OUTSIDER = 5, REPLACED = 10 };

// Nodes 1 to 3 are the voters, of which the first `wiped` have been replaced by new nodes.
static bool may_lose(uint32_t node, uint32_t wiped) {
    static struct sim_world world;
    world.plan.node_count = OUTSIDER;
    for (uint32_t i = 0; i < OUTSIDER; i++) {
        world.nodes[i].position = i;
        world.nodes[i].id.v = i + 1 + (i < wiped ? REPLACED : 0);
    }
    world.checks.shard_count = 1;
    world.checks.shards[0].id.v = 16;
    struct raft_membership *members = &world.checks.shards[0].members[VOTER - 1];
    members->count = LEARNER;
    for (uint32_t id = 1; id <= LEARNER; id++) {
        members->members[id - 1] =
            (struct raft_member){.node = {id}, .role = id == LEARNER ? RAFT_LEARNER : RAFT_VOTER};
    }
    struct catalog *catalog = catalog_create();
    const bool survives = sim_quorums_survive(&world, catalog, 1U << (node - 1));
    catalog_destroy(catalog);
    return survives;
}

TEST(test_a_quorum_of_voters_is_kept) {
    assert_true(may_lose(VOTER, 0));
    assert_false(may_lose(VOTER, 1));
    assert_true(may_lose(LEARNER, 1));
}

// Regression: after a disaster, the learner with the only copy of the committed entries was wiped.
// The recovery then had to continue from a voter that lacked them.
TEST(test_a_shard_without_a_quorum_keeps_every_member) {
    assert_false(may_lose(VOTER, 2));
    assert_false(may_lose(LEARNER, 2));
    assert_true(may_lose(OUTSIDER, 2));
}
