// SPDX-License-Identifier: Apache-2.0
// A replica keeps its state until the snapshot that replaces it is whole, where there is room.
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_room.h"
#include "tests/unit/dataplane/replica/replica_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

// Node 3 has a state, and has been away for longer than the log of node 1 reaches. Node 2 has
// trimmed nothing. A snapshot takes some seconds.
static int setup(void **state) {
    struct world *world = world_create(3, 3, 7);
    world->stages = true;
    world->chunk_pad = 10 << 10;
    world->bytes_per_s = 30 << 10;
    world_node(world, 2)->flush_due_ns = UINT64_MAX;
    for (uint32_t i = 1; i <= 3; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    world_puts(world, 5);
    world_run(world, 300);
    world->cut[2] = true;
    world_puts(world, 100);
    world_run(world, 300);
    world->cut[2] = false;
    mark_reset_all();
    *state = world;
    return 0;
}

static int teardown(void **state) {
    world_destroy(*state);
    return 0;
}

static bool is_midway(struct world *world) {
    return world_frontiers(world, 3).snapshot_in_bytes > 30 << 10;
}

static bool is_sealed(struct world *world) {
    return world_node(world, 3)->state.sealed != 0;
}

static void restart_third(struct world *world) {
    world_node(world, 3)->flushed = world_node(world, 3)->state;
    world_crash(world, 3, true);
    world_start(world, 3, false);
}

static void test_stage_outlasts_a_lost_sender_and_a_restart(void **state) {
    struct world *world = *state;
    const uint64_t applied = world_frontiers(world, 3).applied;
    assert_true(world_run_until(world, 5000, is_midway));
    world->cut[2] = true;
    world_run(world, 30000);
    restart_third(world);
    assert_int_equal(world_frontiers(world, 3).health, RAFT_WHOLE);
    assert_int_equal(world_frontiers(world, 3).applied, applied);
    world->cut[2] = false;
    assert_true(world_run_until(world, 10000, world_is_equal));
    assert_true(mark_count("replica.snapshot.went_on") >= 3);
    assert_int_equal(world_node(world, 3)->ingests_begun, 0);
}

static void test_stage_that_is_sealed_needs_no_peer(void **state) {
    struct world *world = *state;
    assert_true(world_run_until(world, 10000, is_sealed));
    world->cut[2] = true;
    restart_third(world);
    assert_true(world_is_equal(world));
}

static void test_stage_is_not_begun_without_room(void **state) {
    struct world *world = *state;
    replica_table_set_spare(world_node(world, 3)->table, 0);
    assert_true(world_run_until(world, 5000, is_midway));
    assert_int_equal(world_frontiers(world, 3).health, RAFT_HOLLOW);
    assert_true(world_run_until(world, 10000, world_is_equal));
}

// The simulator takes this mark as proof that a replica was complete when the offer arrived.
static void test_only_a_complete_state_counts_as_erased(void **state) {
    struct world *world = *state;
    replica_table_set_spare(world_node(world, 3)->table, 0);
    assert_true(world_run_until(world, 5000, is_midway));
    assert_int_equal(mark_count("replica.snapshot.erases_state"), 1);
    restart_third(world);
    assert_int_equal(world_frontiers(world, 3).health, RAFT_HOLLOW);
    assert_true(world_run_until(world, 30000, world_is_equal));
    assert_int_equal(mark_count("replica.snapshot.erases_state"), 1);
}

static void test_stage_gives_way_to_a_disk_that_fills(void **state) {
    struct world *world = *state;
    assert_true(world_run_until(world, 5000, is_midway));
    replica_table_set_room(world_node(world, 3)->table, REPLICA_ROOM_RESERVE, "full");
    world_run(world, 25000);
    assert_false(world_node(world, 3)->state.staged);
}

// Chunks wait for the store while the next leader helps by its log.
static void test_stage_ends_when_entries_change_the_state(void **state) {
    struct world *world = *state;
    assert_true(world_run_until(world, 5000, is_midway));
    world->crowded = true;
    world_run(world, 500);
    world_crash(world, 1, true);
    assert_true(world_run_until(world, 10000, world_is_equal));
    world->crowded = false;
    world_run(world, 500);
    assert_false(world_frontiers(world, 3).snapshot_in);
    assert_false(world_node(world, 3)->state.staged);
    assert_int_equal(world_node(world, 3)->ingests_ended, 0);
}

static bool is_not_for_fourth(struct world *world, const struct world_letter *letter) {
    (void)world;
    return letter->to.v != 4;
}

static void test_snapshot_does_not_wait_for_a_voter_that_receives_nothing(void **state) {
    (void)state;
    struct world *world = world_create(5, 5, 8);
    world->chunk_pad = 300 << 10;
    world->bytes_per_s = 4000000;
    for (uint32_t i = 1; i <= 5; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    world->cut[3] = true;
    world->cut[4] = true;
    world_puts(world, 60);
    world_run(world, 500);
    world->cut[3] = false;
    world_run(world, 300);
    world_puts(world, 1);
    assert_int_equal(world_frontiers(world, 4).health, RAFT_HOLLOW);
    world->filter = is_not_for_fourth;
    world->cut[4] = false;
    world_run(world, 30000);
    assert_true(world_frontiers(world, 5).applied >= world->acknowledged);
    world_destroy(world);
}

// Regression: the snapshot waited for the commit of a membership, which needed the snapshot.
static void test_a_snapshot_precedes_the_first_membership_change(void **state) {
    struct world *world = *state;
    world_crash(world, 2, true);
    struct replica *leader = world_replica(world, 1);
    struct raft_membership second = *replica_members(leader);
    second.config_epoch = 2;
    second.members[1].role = RAFT_LEAVING;
    second.members[0].outgoing = second.members[1].outgoing = second.members[2].outgoing = true;
    assert_int_equal(replica_propose_membership(leader, &second), STATUS_OK);
    world_turn(world_node(world, 1));
    const uint64_t index = world_frontiers(world, 1).last;
    world_crash(world, 1, true);
    world->descriptor.config_epoch = 2;  // as if node 2 had committed and reported the change
    world_start(world, 1, false);
    assert_int_equal(replica_members_committed(world_replica(world, 1))->count, 0);
    world_run(world, 30000);
    assert_true(world_frontiers(world, 3).applied > index);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_snapshot_precedes_the_first_membership_change, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_stage_outlasts_a_lost_sender_and_a_restart, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_stage_that_is_sealed_needs_no_peer, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stage_is_not_begun_without_room, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_a_complete_state_counts_as_erased, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_stage_gives_way_to_a_disk_that_fills, setup, teardown),
        cmocka_unit_test_setup_teardown(test_stage_ends_when_entries_change_the_state, setup,
                                        teardown),
        cmocka_unit_test(test_snapshot_does_not_wait_for_a_voter_that_receives_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
