// SPDX-License-Identifier: Apache-2.0
// Nodes drop the tombstones of former shards, and those shards stay removed.
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "tests/lib/test.h"
#include "tests/sim/merge_fixture.h"

#include <stdint.h>

// The keyspace that is erased. Its shard ids start at THIRD.
enum { KEYSPACE = 2, SHARDS = 2 * NODE_TOMBSTONES_BATCH };

static uint32_t tombstones(uint32_t node, uint64_t first, uint32_t ids) {
    const struct log_store *log = raftlog_store(fleet->nodes[node].log);
    uint32_t count = 0;
    for (struct shard_id id = {first}; id.v < first + ids; id.v++) {
        struct log_bounds bounds;
        assert_int_equal(log->bounds(log->ctx, id, &bounds), STATUS_OK);
        count += bounds.removed_incarnation != 0;
    }
    return count;
}

static void create_keyspace(void) {
    assert_int_equal(fleet_keyspace(fleet, "brief", SHARDS), STATUS_OK);
    fleet_run(fleet, 3 * SECOND);
}

static void retire(uint32_t id, enum catalog_retire_step step, uint64_t version) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_retire_encode(&w, &(struct catalog_retire){step, id, .deletion.version = version});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void erase_keyspace(uint32_t id) {
    const struct catalog *catalog = fleet_catalog(fleet, 1);
    retire(id, CATALOG_RETIRE_DELETE, catalog_keyspace_by_id(catalog, id)->version);
    retire(id, CATALOG_RETIRE_ERASE, catalog_keyspace_by_id(catalog, id)->deletion.version);
}

// Uses up ids until none of the earlier ones is recent. Leaves flushes off.
static void age(void) {
    for (uint32_t node = 1; node <= fleet->count; node++) {
        fleet->nodes[node].flushes = false;
    }
    for (uint32_t i = 0; i < NODE_TOMBSTONES_RECENT_IDS; i++) {
        fleet_take_shard_id(fleet, 1);
    }
    fleet_run(fleet, SECOND);  // until all nodes have seen the last id
}

static void age_and_flush(void) {
    age();
    for (uint32_t node = 1; node <= fleet->count; node++) {
        fleet->nodes[node].flushes = true;
    }
    fleet_run(fleet, 4 * SECOND);
}

TEST_FIXTURE(setup, teardown);

// Regression: every removed shard kept a record in memory and in the log.
TEST(test_only_tombstones_of_unlisted_shards_are_dropped) {
    merge();
    expect_merged(2, 1);
    create_keyspace();
    erase_keyspace(KEYSPACE);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(tombstones(1, THIRD, SHARDS), SHARDS);
    const struct state_machine *machine = apply_machine(node_core_apply(fleet->nodes[1].core));
    assert_int_equal(machine->range(machine->ctx, (struct shard_id){THIRD}).epoch, 1);
    age_and_flush();
    assert_int_equal(tombstones(1, THIRD, SHARDS), 0);
    assert_int_equal(machine->range(machine->ctx, (struct shard_id){THIRD}).epoch, 0);
    crash_all();
    for (uint32_t node = 1; node <= 3; node++) {
        assert_int_equal(tombstones(node, THIRD, SHARDS), 0);
        assert_int_equal(tombstones(node, RIGHT, 1), 1);
    }
    fleet_run(fleet, 4 * SECOND);
    // A late retry is refused, and a split with a new id is not.
    struct codec_writer w = fleet_writer(fleet);
    command_split_encode(&w, &(struct command_split){{THIRD}, .key = BOUNDARY});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_SPLIT, BOUNDARY), STATUS_FAILED_PRECONDITION);
    start_split(BOUNDARY, false);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(left_epoch(1), 3);
    expect_both(1, 1);
}

TEST(test_tombstones_stay_until_splits_are_applied_and_flushed) {
    struct fleet_node *node = &fleet->nodes[3];
    create_keyspace();
    erase_keyspace(KEYSPACE);
    fleet_run(fleet, 4 * SECOND);
    node->deaf_to_shard = LEFT;
    start_split(MIDDLE, false);
    age_and_flush();
    assert_int_equal(left_epoch(3), 1);
    assert_int_equal(tombstones(3, THIRD, SHARDS), SHARDS);
    node->flushes = false;
    node->deaf_to_shard = 0;
    put_both(1, 2);
    AWAIT(left_epoch(3) == 2)
    fleet_run(fleet, 4 * SECOND);
    assert_true(node_core_flush_begin(node->core));
    node_core_flush_done(node->core, false);
    fleet_run(fleet, SECOND);
    assert_int_equal(tombstones(3, THIRD, SHARDS), SHARDS);
    node->flushes = true;
    AWAIT(tombstones(3, THIRD, SHARDS) == 0)
}

// Node 4 loses its copy of the catalog, and hears only node 3, which still has the erased shards.
// Together they would be a quorum.
TEST(test_an_outdated_catalog_reopens_no_shard) {
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, 3 * SECOND);
    create_keyspace();
    fleet->nodes[3].side = 1;
    erase_keyspace(KEYSPACE);
    fleet_run(fleet, 4 * SECOND);
    assert_true(tombstones(4, THIRD, SHARDS) >= NODE_TOMBSTONES_BATCH);
    age_and_flush();
    AWAIT(tombstones(4, THIRD, SHARDS) == 0)
    fleet->nodes[4].side = 1;
    fleet_replace_data(fleet, 4);
    fleet_run(fleet, 5 * SECOND);
    assert_non_null(catalog_shard(fleet_catalog(fleet, 4), (struct shard_id){THIRD}));
    for (uint32_t i = 0; i < SHARDS; i++) {
        assert_null(fleet_replica(fleet, 4, THIRD + i));
    }
    fleet->nodes[4].side = fleet->nodes[3].side = 0;
    fleet_run(fleet, 10 * SECOND);
    const uint64_t next = catalog_shard_next(fleet_catalog(fleet, 1));
    assert_int_equal(fleet_keyspace(fleet, "later", 2), STATUS_OK);
    AWAIT(fleet_replica(fleet, 4, next) != NULL || fleet_replica(fleet, 4, next + 1) != NULL)
    expect_both(4, 1);
}

// A node may be erasing all the time, and should not flush for each batch.
TEST(test_one_flush_during_an_erasure_is_enough) {
    struct node_core *core = fleet->nodes[1].core;
    create_keyspace();
    erase_keyspace(KEYSPACE);
    age();
    create_keyspace();
    erase_keyspace(KEYSPACE + 1);
    assert_true(node_core_is_erasing(core));
    assert_int_equal(tombstones(1, THIRD, SHARDS), SHARDS);
    assert_true(node_core_flush_begin(core));
    node_core_flush_done(core, true);
    AWAIT(tombstones(1, THIRD, SHARDS) == 0)
}
