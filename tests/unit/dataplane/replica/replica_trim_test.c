// SPDX-License-Identifier: Apache-2.0
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_world.h"

// An unreachable follower holds the log back while its lag is small, and then needs no snapshot.
TEST(test_raft_trim_limit_spares_who_can_follow) {
    struct world *world = world_create(3, 3, 42);
    for (uint32_t i = 1; i <= 3; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    world_puts(world, 5);
    world_run(world, 300);
    world->cut[2] = true;
    world_puts(world, 4);
    world_run(world, 300);
    const uint64_t held = world_frontiers(world, 3).last;
    assert_true(world_frontiers(world, 1).applied >= held + 4);
    assert_int_equal(world_frontiers(world, 1).trim, held);
    world->cut[2] = false;
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, 3)->ingests_ended, 0);
    // Once it is far behind, the log is truncated past it.
    world->cut[2] = true;
    world_puts(world, 60);
    world_run(world, 300);
    assert_true(world_frontiers(world, 1).trim > world_frontiers(world, 3).last);
    world_destroy(world);
}

// Node 3 acknowledges entries that it cannot apply, so node 2 has the only other state. A snapshot
// would erase that, because these replicas have no stage.
TEST(test_the_log_stays_until_a_quorum_can_apply_it) {
    struct world *world = world_create(3, 3, 42);
    for (uint32_t i = 1; i <= 3; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    world_puts(world, 5);
    world_run(world, 300);
    world->cut[1] = true;
    world_puts(world, 3);
    world_run(world, 300);
    world_node(world, 3)->flushed.hollow = true;
    world_crash(world, 3, true);
    world_node(world, 3)->flush_due_ns = UINT64_MAX;
    world_start(world, 3, false);
    world_run(world, 2000);
    world_puts(world, 60);
    world_run(world, 300);
    assert_int_equal(world_frontiers(world, 3).health, RAFT_HOLLOW);
    assert_true(world_frontiers(world, 1).applied > world_frontiers(world, 2).last + 60);
    assert_true(world_frontiers(world, 1).trim <= world_frontiers(world, 2).last);
    world_node(world, 3)->flush_due_ns = 0;
    world_run(world, 2000);
    world_puts(world, 1);
    world_run(world, 300);
    assert_true(world_frontiers(world, 1).trim > world_frontiers(world, 2).last);
    world_destroy(world);
}
