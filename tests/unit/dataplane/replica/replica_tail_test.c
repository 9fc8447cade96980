// SPDX-License-Identifier: Apache-2.0
#include "dataplane/replica/replica_range.h"
#include "tests/unit/dataplane/replica/replica_world.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void ignore(struct replica_proposal *proposal,
                   const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

// During a membership change, each append reply asks. The entries may be on disk.
static void test_the_log_is_searched_for_a_merge_once_per_leader(void **state) {
    (void)state;
    struct world *world = world_create(3, 3, 42);
    for (uint32_t i = 1; i <= 3; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    world->cut[1] = world->cut[2] = true;
    world_puts(world, 10);
    assert_false(replica_has_merge_ahead(world_replica(world, 1)));
    uint8_t cede[SHARD_MERGE_ENTRY_SIZE_MAX];
    struct replica_proposal proposal = {
        .payload = shard_cede_encode(HLC_ZERO, cede), .shard_epoch = 1, .done = ignore};
    assert_int_equal(replica_propose(world_replica(world, 1), &proposal), STATUS_OK);
    world_puts(world, 5);
    assert_true(replica_has_merge_ahead(world_replica(world, 1)));

    world_crash(world, 1, true);
    world_start(world, 1, false);
    assert_true(replica_has_merge_ahead(world_replica(world, 1)));
    const uint64_t reads = world_node(world, 1)->log.reads;
    assert_true(replica_has_merge_ahead(world_replica(world, 1)));
    assert_int_equal(world_node(world, 1)->log.reads, reads);

    // The next leader replaces the entries.
    const uint64_t merge_index = world_frontiers(world, 1).last - 5;
    world->cut[0] = true;
    world->cut[1] = world->cut[2] = false;
    world_run(world, 3000);
    world->cut[0] = false;
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_true(world_frontiers(world, 1).applied < merge_index);
    assert_false(replica_has_merge_ahead(world_replica(world, 1)));
    world_destroy(world);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_log_is_searched_for_a_merge_once_per_leader)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
