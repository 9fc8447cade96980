// SPDX-License-Identifier: Apache-2.0
// Which moves may wait for the nodes that stay broken.
#include "tests/sim/lasting.h"

#include "tests/lib/test.h"
#include "tests/sim/world.h"

#include <stdint.h>

// Nodes 1 to 3 are the voters.
static bool may_wait(uint32_t keyspace, uint64_t epoch, uint64_t config_epoch, uint32_t broken) {
    static struct sim_world world;
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, start);
    struct shard_descriptor shard = {.start = bytes_copy(slice_make(start, sizeof(start))),
                                     .epoch = epoch,
                                     .config_epoch = config_epoch};
    world.broken = broken;
    world.plan.node_count = shard.replica_count = 3;
    for (uint32_t i = 0; i < shard.replica_count; i++) {
        world.nodes[i].position = i;
        world.nodes[i].id.v = i + 1;
        shard.replicas[i] = (struct shard_replica){.node = {i + 1}, .role = SHARD_VOTER};
    }
    const bool waits = sim_lasting_never_had_quorum(&world, &shard);
    bytes_unref(shard.start);
    return waits;
}

// A shard that has moved or split had a quorum, so the product must have given it up.
TEST(test_only_a_home_that_never_had_a_quorum_may_wait) {
    const uint32_t home = shard_home_keyspace(2, 0);
    assert_true(may_wait(home, 1, 1, 0x3));
    assert_false(may_wait(home, 1, 1, 0x1));
    assert_false(may_wait(home, 1, 2, 0x3));
    assert_false(may_wait(home, 2, 1, 0x3));
    assert_false(may_wait(1, 1, 1, 0x3));
}
