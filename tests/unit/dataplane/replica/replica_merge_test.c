// SPDX-License-Identifier: Apache-2.0
#include "dataplane/replica/replica_range.h"
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_world.h"

static void ignore(struct replica_proposal *proposal,
                   const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

static struct world *start(void) {
    struct world *world = world_create(3, 3, 42);
    world->trim_lag_max = 8;
    for (uint32_t i = 1; i <= 3; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    return world;
}

static void lose_a_merge(bool by_snapshot) {
    struct world *world = start();
    world->cut[1] = world->cut[2] = true;
    world_puts(world, 50);
    assert_false(replica_has_merge_ahead(world_replica(world, 1)));
    uint8_t cede[SHARD_MERGE_ENTRY_SIZE_MAX];
    struct replica_proposal proposal = {
        .payload = shard_cede_encode(HLC_ZERO, cede), .shard_epoch = 1, .done = ignore};
    assert_int_equal(replica_propose(world_replica(world, 1), &proposal), STATUS_OK);
    world_puts(world, 5);
    assert_true(replica_has_merge_ahead(world_replica(world, 1)));

    world_crash(world, 1, true);
    world_start(world, 1, false);
    const uint64_t reads = world_node(world, 1)->log.reads;
    assert_true(replica_has_merge_ahead(world_replica(world, 1)));
    assert_int_equal(world_node(world, 1)->log.reads, reads);

    // The next leader replaces the entries.
    const uint64_t merge_index = world_frontiers(world, 1).last - 5;
    world->cut[0] = true;
    world->cut[1] = world->cut[2] = false;
    world_run(world, 3000);
    world_puts(world, by_snapshot ? 30 : 0);
    world_run(world, 3000);
    world->cut[0] = false;
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, 1)->log.resets, by_snapshot);
    assert_true(world_frontiers(world, 1).applied < merge_index);
    assert_false(replica_has_merge_ahead(world_replica(world, 1)));
    world_destroy(world);
}

TEST(test_a_merge_is_known_without_reads_until_it_is_replaced) {
    lose_a_merge(false);
    lose_a_merge(true);
}

static bool is_joint_on_node_2(struct world *world) {
    return world_frontiers(world, 2).config_epoch == 2;
}

// Node 2 reports itself incomplete until it has applied its log.
TEST(test_a_restart_does_not_stall_a_membership_change) {
    struct world *world = start();
    world_want(world, (const uint32_t[]){1, 2}, 2);
    assert_true(world_run_until(world, 3000, is_joint_on_node_2));
    world_crash(world, 2, true);
    world_start(world, 2, false);
    assert_true(replica_has_merge_ahead(world_replica(world, 2)));
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, 2)->ingests_begun, 0);
    world_destroy(world);
}
