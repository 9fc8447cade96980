// SPDX-License-Identifier: Apache-2.0
// A shard fails over while every Raft log sync is slow.
#include "tests/sim/fleet.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { NODES = 3, SHARD = CATALOG_FIRST_DATA_SHARD };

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
        struct fleet *fleet = fleet_create(NODES);
        assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
        fleet_run(fleet, 3000);
        fleet->sync_ms = sync_ms;
        fleet_stop(fleet, ready_leader(fleet));
        for (uint32_t ms = 0; ready_leader(fleet) == 0; ms += FLEET_STEP_MS) {
            assert_in_range(ms, 0, 3000 + 30 * sync_ms);
            fleet_run(fleet, FLEET_STEP_MS);
        }
        fleet_destroy(fleet);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_slow_disks_elect_a_leader)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
