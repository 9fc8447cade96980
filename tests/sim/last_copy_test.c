// SPDX-License-Identifier: Apache-2.0
// A node returns with outdated replicas, after the shards that now have their keys were lost.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "storage/mvcc/mvcc.h"
#include "tests/lib/test.h"
#include "tests/sim/survivors.h"

// --- Whole replicas ---

TEST_FIXTURE(NULL, teardown);

// Regression: a returning node learned that its shard had moved, and removed the last copy.
TEST(test_a_returning_node_keeps_the_last_copy) {
    begin();
    stop_node(1);
    place(0, (uint32_t[]){4, 5, 6}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
    assert_null(fleet_replica(fleet, 1, RIGHT));
    crash_in_isolation(1);
    fleet_run(fleet, 3 * SECOND);
    recover(2, LEFT, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){1, 1, 1, 2});
}

// Regression: the node made way for a move that the lost shard could never carry out.
TEST(test_a_pending_move_leaves_the_last_copy) {
    for (uint32_t returns = 0; returns < 2; returns++) {
        begin();
        stop_node(1);
        place(0, (uint32_t[]){4, 5, 6}, 0);
        place(3, (uint32_t[]){2, 3, 7}, 0);
        put_all(2, 2);
        for (uint32_t node = 4; node <= 6; node++) {
            fleet_stop(fleet, node);
        }
        start_move(0, (uint32_t[]){1, 2, 3}, 0);
        lose(GONE({4}, {5}, {6}));
        if (returns) {
            lose(GONE({6}));
            AWAIT(holder(2, 0)->target_count == 0)
            expect_values((uint64_t[]){2, 2, 2, 2});
        } else {
            recover(2, LEFT, GONE({4}, {5}, {6}));
            expect_values((uint64_t[]){1, 1, 1, 2});
        }
    }
}

// Node 1 returns with both original shards. Only key 3 is lost, in a shard that it has never seen.
static void lose_the_end_of_a_union(void) {
    begin();
    stop_node(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){2, 3, 7}, 0);
    place(3, (uint32_t[]){4, 5, 6}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
}

// Regression: a returning node retired a merged shard that was the last copy of some keys.
TEST(test_a_returning_node_keeps_a_merged_shard) {
    lose_the_end_of_a_union();
    recover(2, holder(2, 3)->id.v, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){2, 2, 2, 1});
}

// The half that has a quorum moves away, and the other keeps node 1 as a member.
static void lose_a_right_half(void) {
    begin();
    stop_node(1);
    split(1);
    place(0, (uint32_t[]){2, 3, 7}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}));
}

// Regression: the removal of the left half took the last copy of the right half with it.
TEST(test_a_returning_node_keeps_a_lost_half) {
    lose_a_right_half();
    struct node_ready ready = {0};
    node_ready_advance(&ready, fleet->nodes[1].core);
    assert_int_equal(ready.step, NODE_READY);
    const struct command_snapshot any = {.consistency = COMMAND_ANY};
    assert_int_equal(fleet_get_at(fleet, 1, key(0), any), 2);
    recover(2, holder(2, 1)->id.v, GONE({4}, {5}));
    expect_values((uint64_t[]){2, 1, 1, 2});
}

TEST(test_a_kept_copy_is_removed_when_the_quorum_returns) {
    lose_a_right_half();
    lose(GONE({5}));
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    expect_values((uint64_t[]){2, 2, 2, 2});
    lose_the_end_of_a_union();
    lose(GONE({5}));
    AWAIT(fleet_replica(fleet, 1, RIGHT) == NULL)
}

// The shard of key 3 needs node 1 for its quorum. There, RIGHT waits for LEFT, which is lost.
TEST(test_a_kept_copy_blocks_no_quorum) {
    begin();
    stop_node(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){5, 6, 7}, 0);
    lose(GONE({5}, {6}, {7}));
    OK(fleet_put(fleet, 2, key(3), 2));
    recover(2, LEFT, GONE({5}, {6}, {7}));
    expect_values((uint64_t[]){1, 1, 1, 2});
}

// Regression: the former members of a kept replica counted as its quorum, so a node with a corrupt
// data store discarded the last copy. After a split, only the right half is lost.
TEST(test_a_last_copy_blocks_a_store_rebuild) {
    for (uint32_t lost_key = 0; lost_key < 2; lost_key++) {
        begin();
        place(0, (uint32_t[]){1, 2, 3}, 0);
        place(3, (uint32_t[]){2, 3, 7}, 0);
        stop_node(1);
        if (lost_key > 0) {
            split(lost_key);
            place(0, (uint32_t[]){2, 3, 7}, 0);
        }
        place(lost_key, (uint32_t[]){4, 5, 6}, 0);
        lose(GONE({4}, {5}, {6}));
        assert_non_null(fleet_replica(fleet, 1, LEFT));
        assert_non_null(node_data_repair_obstacle(fleet->nodes[1].core));
        recover(2, holder(2, lost_key)->id.v, GONE({4}, {5}, {6}));
        expect_values((uint64_t[]){1, 1, 1, 1});
        AWAIT(node_data_repair_obstacle(fleet->nodes[1].core) == NULL)
    }
}

// Regression: an empty replica of LEFT kept its first range, so that the node could never join the
// right half once LEFT was lost.
TEST(test_an_empty_replica_blocks_no_other_shard) {
    for (uint32_t has_log = 0; has_log < 2; has_log++) {
        begin();
        place(0, (uint32_t[]){4, 5, 6}, has_log ? 7 : 0);
        fleet->drops = fleet_is_snapshot;
        if (has_log) {
            fleet_replace_data(fleet, 7);
        } else {
            fleet->nodes[7].deaf_to_shard = LEFT;
            start_move(0, (uint32_t[]){4, 5, 6}, 7);
            AWAIT(holder(2, 0)->target_count == 0 && fleet_replica(fleet, 7, LEFT) != NULL)
        }
        fleet_run(fleet, SECOND);
        fleet->nodes[7].side = 1;
        fleet->drops = NULL;
        split(1);
        place(1, (uint32_t[]){1, 2, 3}, 0);
        lose(GONE({4}, {5}, {6}));
        assert_false(replica_has_copy(fleet_replica(fleet, 7, LEFT)));
        fleet->nodes[7].side = 0;
        place(1, (uint32_t[]){2, 3, 7}, 0);
        assert_true(replica_has_copy(fleet_replica(fleet, 7, holder(2, 1)->id.v)));
        assert_int_equal(fleet_get(fleet, 7, key(1)), 1);
    }
}

// --- Remnants ---

static uint32_t remnant_count(uint32_t node) {
    return node_last_copy_remnant_count(fleet->nodes[node].core);
}

static bool is_current(uint32_t node, uint32_t index) {
    const struct replica *replica = fleet_replica(fleet, node, holder(2, index)->id.v);
    return replica != NULL && replica_health(replica) == RAFT_WHOLE &&
           replica_descriptor(replica)->epoch == holder(2, index)->epoch;
}

// Node 1 is down. It remains a member of the left half, and the right half moves to 4, 5 and 6.
static void part_the_halves(void) {
    split(1);
    place(0, (uint32_t[]){1, 2, 3}, 0);
    place(1, (uint32_t[]){4, 5, 6}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
}

// Regression: the snapshot of the left half erased the last copy of the right half.
TEST(test_a_snapshot_leaves_the_other_half) {
    for (uint32_t ms = 0; ms < 2 * SECOND; ms += 10 * FLEET_STEP_MS + 3 * ms) {
        begin();
        stop_node(1);
        part_the_halves();
        lose(GONE({4}, {5}, {6}));
        assert_true(is_current(1, 0));
        crash_in_isolation(1);
        fleet_run(fleet, 3 * SECOND);
        fleet->nodes[1].flushes = false;
        order(2, holder(2, 1)->id.v, GONE({4}, {5}, {6}));
        fleet_run(fleet, ms);
        assert_false(fleet_is_recovered(fleet, 2));  // the donation is not durable yet
        crash_in_isolation(1);
        AWAIT(fleet_is_recovered(fleet, 2))
        expect_values((uint64_t[]){2, 1, 1, 2});
        assert_int_equal(remnant_count(1), 0);
    }
}

TEST(test_a_remnant_is_removed_when_the_quorum_returns) {
    begin();
    stop_node(1);
    part_the_halves();
    lose(GONE({4}, {5}, {6}));
    assert_true(mark_count("apply.remnant") > 0);
    assert_int_equal(remnant_count(1), 1);
    assert_non_null(node_data_repair_obstacle(fleet->nodes[1].core));
    lose(GONE({6}));
    assert_int_equal(remnant_count(1), 0);
    struct mvcc_version version;
    assert_int_equal(
        mvcc_read(apply_reader(node_core_apply(fleet->nodes[1].core)), key(1), HLC_MAX, &version),
        STATUS_NOT_FOUND);
}

// Node 1 has applied the first write, but has stored neither its row nor its commit index.
TEST(test_a_remnant_has_what_only_the_log_shows) {
    begin();
    fleet->nodes[1].flushes = false;
    OK(fleet_put(fleet, 4, key(2), 3));
    fleet_run(fleet, SECOND);
    OK(fleet_put(fleet, 4, key(0), 3));
    stop_node(1);
    fleet->nodes[1].flushes = true;
    part_the_halves();
    lose(GONE({4}, {5}, {6}));
    recover(2, holder(2, 1)->id.v, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){2, 1, 3, 2});
}

// Regression: a replica made way for one shard, and took the last copy of two others with it. The
// shard between those needs node 1 for its quorum.
TEST(test_a_snapshot_divides_a_remnant) {
    begin();
    OK(fleet_put(fleet, 4, key(4), 1));
    fleet_run(fleet, 2 * SECOND);
    stop_node(1);
    split(1);
    split(2);
    place(0, (uint32_t[]){4, 5, 6}, 0);
    place(1, (uint32_t[]){1, 2, 4}, 0);
    place(2, (uint32_t[]){4, 5, 6}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
    OK(fleet_put(fleet, 2, key(1), 3));
    assert_int_equal(remnant_count(1), 2);
    recover(2, holder(2, 2)->id.v, GONE({4}, {5}, {6}));
    recover(2, LEFT, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){1, 3, 1, 2});
}

// Regression: the plan chose a remnant that a crash then undid, and the recovery never ended.
TEST(test_a_recovery_waits_until_its_remnant_is_flushed) {
    begin();
    stop_node(1);
    split(1);
    place(0, (uint32_t[]){2, 3, 7}, 0);
    place(1, (uint32_t[]){4, 5, 6}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    lose(GONE({4}, {5}, {6}));
    fleet->nodes[1].flushes = false;
    start_move(0, (uint32_t[]){1, 2, 3}, 0);
    AWAIT(remnant_count(1) == 1)
    const struct shard_id lost = holder(2, 1)->id;
    assert_int_equal(fleet_plan(fleet, 2, lost, GONE({4}, {5}, {6}), &plan),
                     STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(plan.result.message, "node 1 has not finished writing"));
    crash_in_isolation(1);
    fleet_run(fleet, 3 * SECOND);
    recover(2, lost.v, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// The snapshot is that of a union which has split again within the range that RIGHT had.
TEST(test_a_merged_shard_leaves_a_remnant) {
    begin();
    stop_node(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){1, 2, 3}, 0);
    place(3, (uint32_t[]){4, 5, 6}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
    assert_true(is_current(1, 0));
    recover(2, holder(2, 3)->id.v, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){2, 2, 2, 1});
}

// Nodes 1 and 5 both miss the split, but node 5 has one more write.
TEST(test_the_newer_remnant_is_recovered) {
    begin();
    place(3, (uint32_t[]){2, 3, 7}, 0);
    place(0, (uint32_t[]){1, 2, 4}, 5);
    stop_node(1);
    OK(fleet_put(fleet, 2, key(2), 3));
    fleet_run(fleet, 2 * SECOND);
    stop_node(5);
    split(1);
    place(0, (uint32_t[]){1, 2, 3}, 5);
    place(1, (uint32_t[]){4, 6, 7}, 0);
    lead(LEFT, 3);  // its log begins after the split
    put_all(2, 2);
    lose(GONE({4}, {6}, {7}));
    assert_int_equal(remnant_count(1) + remnant_count(5), 2);
    recover(2, holder(2, 1)->id.v, GONE({4}, {6}, {7}));
    expect_values((uint64_t[]){2, 1, 3, 2});
}

// Regression: node 5 still had its replica, which was preferred to the newer remnants of node 1.
TEST(test_a_remnant_beats_an_older_replica) {
    begin();
    place(3, (uint32_t[]){2, 3, 7}, 0);
    place(0, (uint32_t[]){1, 2, 4}, 5);
    stop_node(5);
    OK(fleet_put(fleet, 2, key(0), 3));
    OK(fleet_put(fleet, 2, key(2), 3));
    fleet_run(fleet, 2 * SECOND);
    stop_node(1);
    split(1);
    split(2);
    place(0, (uint32_t[]){4, 6, 7}, 0);
    place(1, (uint32_t[]){1, 2, 4}, 0);
    place(2, (uint32_t[]){4, 6, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {6}, {7}));
    assert_int_equal(remnant_count(1), 2);
    assert_int_equal(remnant_count(5), 0);
    recover(2, LEFT, GONE({4}, {6}, {7}));
    recover(2, holder(2, 2)->id.v, GONE({4}, {6}, {7}));
    expect_values((uint64_t[]){3, 2, 3, 2});
}

TEST(test_a_remnant_is_erased_with_its_keyspace) {
    begin();
    stop_node(1);
    part_the_halves();
    lose(GONE({4}, {5}, {6}));
    assert_int_equal(remnant_count(1), 1);
    const enum catalog_retire_step steps[] = {CATALOG_RETIRE_DELETE, CATALOG_RETIRE_ERASE};
    for (uint32_t i = 0; i < 2; i++) {
        const uint64_t version = catalog_keyspace_by_id(fleet_catalog(fleet, 2), 1)->version;
        struct codec_writer w = fleet_writer(fleet);
        catalog_retire_encode(&w, &(struct catalog_retire){steps[i], 1, .deletion = {version}});
        assert_int_equal(remnant_count(1), 1);
        OK(fleet_order(fleet, 2));
        fleet_run(fleet, 3 * SECOND);
    }
    crash_in_isolation(1);
    assert_int_equal(remnant_count(1), 0);
}

static bool has_left(uint32_t node) {
    return catalog_node(fleet_catalog(fleet, 2), (struct node_id){node})->state ==
           CATALOG_NODE_DECOMMISSIONED;
}

// Regression: a node with only a remnant was decommissioned, so no recovery asked for its rows.
TEST(test_a_remnant_delays_a_decommission) {
    begin();
    stop_node(1);
    part_the_halves();
    lose(GONE({4}, {5}, {6}));
    assert_int_not_equal(fleet_join(fleet, 2), 0);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_state_encode(
        &w, &(struct catalog_set_state){
                .count = 1, .items = {{{1}, CATALOG_NODE_LIVE, CATALOG_NODE_LEAVING, 0}}});
    OK(fleet_order(fleet, 2));
    AWAIT(replica_table_count(node_core_table(fleet->nodes[1].core)) == 0)
    fleet_run(fleet, 5 * SECOND);
    assert_false(has_left(1));
    recover(2, holder(2, 1)->id.v, GONE({4}, {5}, {6}));
    AWAIT(has_left(1))
    fleet_stop(fleet, 1);
    expect_values((uint64_t[]){2, 1, 1, 2});
}

// The transaction commits after node 1 has stopped.
TEST(test_a_remnant_aborts_what_was_prepared) {
    begin();
    // The decision must wait, or node 1 could receive it before it has applied the prepare.
    fleet->nodes[1].deaf_to_shard = fleet->nodes[5].deaf_to_shard = RIGHT;
    prepare();
    const struct shard_id left = {LEFT};
    AWAIT(lock_table_count(apply_locks(node_core_apply(fleet->nodes[1].core), left)) > 0)
    const struct hlc_ts prepared =
        lock_table_min_prepared(apply_locks(node_core_apply(fleet->nodes[1].core), left));
    fleet->nodes[1].deaf_to_shard = LEFT;
    fleet->nodes[5].deaf_to_shard = 0;
    fleet_run(fleet, 3 * SECOND);
    stop_node(1);
    fleet->nodes[1].deaf_to_shard = 0;
    part_the_halves();
    lose(GONE({4}, {5}, {6}));
    recover(2, holder(2, 1)->id.v, GONE({4}, {5}, {6}));
    assert_true(hlc_before(fleet_plan_range(&plan, key(2))->copy->closed, prepared));
    expect_values((uint64_t[]){2, 1, 1, 2});
    for (uint32_t i = 0; i < holder(2, 2)->replica_count; i++) {
        struct node_core *core = fleet->nodes[holder(2, 2)->replicas[i].node.v].core;
        assert_int_equal(lock_table_count(apply_locks(node_core_apply(core), holder(2, 2)->id)), 0);
    }
}

TEST_WITH(test_a_joint_shard_needs_both_majorities, NULL, NULL) {
    const struct shard_descriptor shard = {
        .replica_count = 4,
        .replicas = {{.node = {1}, .role = SHARD_VOTER, .outgoing = true},
                     {.node = {2}, .role = SHARD_VOTER, .outgoing = true},
                     {.node = {3}, .role = SHARD_LEAVING, .outgoing = true},
                     {.node = {4}, .role = SHARD_VOTER}}};
    assert_true(node_hearing_has_majority(&(struct node_hearing){{1}, 1, {{2}}}, &shard));
    assert_true(node_hearing_has_majority(&(struct node_hearing){{1}, 2, {{3}, {4}}}, &shard));
    assert_false(node_hearing_has_majority(&(struct node_hearing){{1}, 1, {{3}}}, &shard));
    assert_false(node_hearing_has_majority(&(struct node_hearing){{1}, 1, {{4}}}, &shard));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
