// SPDX-License-Identifier: Apache-2.0
// A shard fails over while every Raft log sync is slow.
#include "tests/sim/fleet.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { NODES = 3, SHARD = CATALOG_FIRST_DATA_SHARD };

static struct fleet *create(void) {
    struct fleet *fleet = fleet_create(NODES);
    assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
    fleet_run(fleet, 3000);
    return fleet;
}

static uint32_t ready_leader(struct fleet *fleet) {
    for (uint32_t id = 1; id <= NODES; id++) {
        if (fleet->nodes[id].core != NULL && replica_is_ready(fleet_replica(fleet, id, SHARD))) {
            return id;
        }
    }
    return 0;
}

// Regression: the election timeout was shorter than two syncs, and never grew.
static void test_slow_disks_elect_a_leader(void **state) {
    (void)state;
    for (uint32_t sync_ms = 160; sync_ms < 3000; sync_ms *= 2) {
        struct fleet *fleet = create();
        fleet->sync_ms = sync_ms;
        fleet_stop(fleet, ready_leader(fleet));
        for (uint32_t ms = 0; ready_leader(fleet) == 0; ms += FLEET_STEP_MS) {
            assert_in_range(ms, 0, 3000 + 30 * sync_ms);
            fleet_run(fleet, FLEET_STEP_MS);
        }
        fleet_destroy(fleet);
    }
}

// Only one survivor can win. The other grants pre-votes, but cannot store a vote until it restarts.
static void test_the_backoff_does_not_delay_a_voter_that_returns(void **state) {
    (void)state;
    for (uint32_t hang_ms = 6000; hang_ms < 10000; hang_ms += 1000) {
        struct fleet *fleet = create();
        const uint32_t leader = ready_leader(fleet);
        const uint32_t voter = leader % NODES + 1;
        fleet->nodes[voter].holds_sync = true;
        fleet->nodes[voter].deaf_to_shard = SHARD;
        assert_int_equal(fleet_put(fleet, leader, SLICE_LITERAL("\0\0\0\1a"), 1), STATUS_OK);
        fleet_stop(fleet, leader);
        fleet_run(fleet, 100);
        fleet->nodes[voter].deaf_to_shard = 0;
        fleet_run(fleet, hang_ms);
        assert_int_equal(ready_leader(fleet), 0);
        fleet_stop(fleet, voter);
        fleet->nodes[voter].holds_sync = false;
        fleet_start(fleet, voter);
        fleet_run(fleet, 3000);
        assert_int_not_equal(ready_leader(fleet), 0);
        fleet_destroy(fleet);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_slow_disks_elect_a_leader),
        cmocka_unit_test(test_the_backoff_does_not_delay_a_voter_that_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
