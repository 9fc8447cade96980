// SPDX-License-Identifier: Apache-2.0
// How a leader shares its few snapshot slots among the nodes that need them.
#include "controlplane/catalog/catalog.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stdint.h>

enum { NODES = 5, SHARDS = 64, LEADER = 1, HEALTHY = 3, DEAF = 5 };

static struct fleet *fleet;

// Returns the key's shard if LEADER leads it and `node` has a replica, or else 0.
static uint64_t shared_shard(struct slice key, uint32_t node) {
    const uint64_t shard =
        shard_map_find(catalog_shard_map(fleet_catalog(fleet, LEADER)), key)->id.v;
    const struct replica *leader = fleet_replica(fleet, LEADER, shard);
    return leader != NULL && replica_is_leader(leader) && fleet_replica(fleet, node, shard) != NULL
               ? shard
               : 0;
}

// Writes to up to `count` shards that LEADER shares with `node`, and returns the last of them.
static uint64_t leave_behind(uint32_t node, uint32_t count) {
    uint64_t shard = 0;
    for (uint32_t i = 0; i < SHARDS && count > 0; i++) {
        const uint8_t bytes[] = {0, 0, 0, 1, (uint8_t)(i * 256 / SHARDS), 'k'};
        const struct slice key = slice_make(bytes, sizeof(bytes));
        if (shared_shard(key, node) == 0) { continue; }
        shard = shared_shard(key, node);
        count--;
        for (uint64_t value = 1; value <= 30; value++) {
            assert_int_equal(fleet_put(fleet, LEADER, key, value), STATUS_OK);
        }
    }
    assert_int_equal(count, 0);
    return shard;
}

static struct replica_frontiers frontiers(uint32_t node, uint64_t shard) {
    struct replica_frontiers out;
    replica_frontiers(fleet_replica(fleet, node, shard), &out);
    return out;
}

static uint32_t snapshots_out(void) {
    const struct replica_table *table = node_core_table(fleet->nodes[LEADER].core);
    uint32_t count = 0;
    for (uint32_t i = 0; i < replica_table_count(table); i++) {
        count += frontiers(LEADER, replica_shard(replica_table_at(table, i)).v).snapshots_out;
    }
    return count;
}

// Cuts off DEAF and HEALTHY, and returns the shard of which HEALTHY then needs a snapshot.
static uint64_t begin(void) {
    fleet = fleet_create(NODES);
    fleet->trim_lag_max = 8;
    fleet_stop(fleet, LEADER);
    fleet_start(fleet, LEADER);
    fleet->nodes[LEADER].flushes = true;
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "t", SHARDS), STATUS_OK);
    fleet_run(fleet, 2000);
    fleet->nodes[HEALTHY].side = fleet->nodes[DEAF].side = 1;
    fleet_run(fleet, 3000);
    (void)leave_behind(DEAF, 5);
    const uint64_t shard = leave_behind(HEALTHY, 1);
    fleet_run(fleet, 3000);
    assert_true(frontiers(HEALTHY, shard).applied < frontiers(LEADER, shard).trim);
    return shard;
}

static void expect_healthy_to_catch_up(uint64_t shard) {
    const uint64_t trim = frontiers(LEADER, shard).trim;
    fleet_run(fleet, 2000);
    fleet->nodes[HEALTHY].side = 0;
    fleet->nodes[HEALTHY].flushes = true;
    fleet_run(fleet, 7000);
    assert_true(frontiers(HEALTHY, shard).applied >= trim);
    fleet_destroy(fleet);
}

// Regression (seed 141578): each offer to the deaf node held a slot for 10 s.
TEST(test_a_deaf_node_does_not_block_snapshots_to_others) {
    const uint64_t shard = begin();
    fleet->nodes[DEAF].side = 0;
    for (uint32_t i = 0; snapshots_out() == 0; i++) {
        assert_true(i < 1000);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet->nodes[DEAF].deaf_to = LEADER;
    expect_healthy_to_catch_up(shard);
}

// Regression (seed 102901349): transfers that had begun held their slots for 10 s.
TEST(test_a_lost_receiver_does_not_block_snapshots_to_others) {
    const uint64_t shard = begin();
    fleet->nodes[DEAF].side = 0;
    fleet->nodes[DEAF].flushes = false;  // so that no transfer ends
    fleet_run(fleet, 3000);
    assert_int_equal(snapshots_out(), 2);
    fleet_stop(fleet, DEAF);
    expect_healthy_to_catch_up(shard);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
