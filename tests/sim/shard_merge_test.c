// SPDX-License-Identifier: Apache-2.0
// The shard RIGHT merges into LEFT while nodes crash, lag and lose messages. Node 1 leads LEFT and
// the catalog, and node 2 leads RIGHT.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/merge_fixture.h"
#include "txn/fence/fence.h"

#include <stddef.h>
#include <stdint.h>

// --- Requests ---

TEST_FIXTURE(setup, teardown);

TEST(test_writes_go_on_through_a_merge) {
    plan_merge();
    uint64_t value = 1;
    while (!is_reported(3)) {
        assert_true(++value < 200);
        put_both(3, value);
    }
    expect_merged(2, value);
    assert_int_equal(mark_count("replica.absorb.stuck"), 0);
}

// Regression: a left shard that had never split lost the outcomes of the right one.
TEST(test_a_retry_is_recognized_after_a_merge) {
    put_both(1, 2);
    merge();
    fleet->txn_count = 0;
    put_both(1, 1);
    expect_merged(2, 2);
}

TEST(test_a_leader_serves_nothing_from_its_cede_on) {
    struct replica *right = fleet_replica(fleet, 2, RIGHT);
    fleet->nodes[2].deaf_to_shard = LEFT;
    propose_cede();
    assert_int_equal(replica_read_begin(right, &(struct replica_read){0}), STATUS_UNAVAILABLE);
    AWAIT(is_reported(1))
    put_both(1, 2);
    assert_int_equal(replica_read_begin(right, &(struct replica_read){0}), STATUS_UNAVAILABLE);
    assert_true(
        hlc_before(frontiers(2, RIGHT).closed,
                   apply_latest(node_core_apply(fleet->nodes[2].core), (struct shard_id){RIGHT})));
}

TEST(test_the_union_writes_above_the_cede) {
    static struct replica_proposal proposal = {.done = on_proposed};
    fleet->nodes[1].deaf_to_shard = RIGHT;
    propose_cede();
    AWAIT(has_ceded(2))
    // As if node 1 had loaded the ceded replica from a store that is ahead of its clock.
    const struct hlc_ts ceded = hlc_from_wall(fleet_true_time_us(fleet) + 500000);
    assert_int_equal(replica_propose_absorb(fleet_replica(fleet, 1, LEFT),
                                            fleet_replica(fleet, 2, RIGHT), ceded, HLC_ZERO,
                                            &proposal),
                     STATUS_OK);
    AWAIT(left_epoch(2) == 2)
    assert_true(hlc_before(
        ceded, apply_latest(node_core_apply(fleet->nodes[2].core), (struct shard_id){LEFT})));
}

TEST(test_no_shard_cedes_to_a_neighbor_without_a_quorum) {
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = LEFT;
    fleet_run(fleet, 3 * SECOND);
    plan_merge();
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_put(fleet, 3, HIGH, 1), STATUS_OK);
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(2, 1);
}

// Nobody resolves the transaction before recovery does, after half a second.
TEST(test_a_drain_that_timed_out_gets_longer) {
    const struct slice anchors[] = {HIGH, LOW};
    const struct txn_id txn = {{0xff}};
    struct buf part;
    buf_init(&part, 1024);
    struct codec_writer w = codec_rewrite(&part);
    command_commit_encode(&w, &(struct command_commit){.txn = txn,
                                                       .mutation_count = 1,
                                                       .mutations = &(struct command_mutation){
                                                           .kind = COMMAND_DELETE, .key = HIGH}});
    w = fleet_writer(fleet);
    command_prepare_encode(
        &w, &(struct command_prepare){.txn = txn,
                                      .attempt = {1, 1},
                                      .begin = hlc_from_wall(fleet_true_time_us(fleet)),
                                      .participant_count = 2,
                                      .participants = anchors,
                                      .part = buf_slice(&part)});
    buf_deinit(&part);
    assert_int_equal(fleet_call(fleet, 2, COMMAND_PREPARE, HIGH), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
    plan_merge();
    AWAIT(catalog_shard(fleet_catalog(fleet, 2), (struct shard_id){RIGHT})->merge !=
          SHARD_MERGE_NONE)
    w = fleet_writer(fleet);
    codec_put_u8(&w, 4);
    assert_int_equal(fleet_call(fleet, 2, COMMAND_CEDE, HIGH), STATUS_OK);
    expect_merged(2, 1);
}

// --- Crashes ---

TEST(test_all_nodes_crash_at_any_step) {
    uint32_t merged = 0;
    for (uint32_t step = 0; step < 16; step++) {
        set_flushes(false);
        put_both(1, 2);
        plan_merge();
        AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 2, RIGHT)))
        fleet_run(fleet, step * FLEET_STEP_MS);
        merged += is_reported(1);
        crash_all();
        expect_merged(2, 2);
        assert_int_equal(teardown(NULL) + setup(NULL), 0);
    }
    assert_in_range(merged, 1, 14);
}

// Node 3 flushes a catalog that shows the merge, and perhaps a split, before it hears of either.
static void lag_behind_the_catalog(bool splits) {
    fleet->nodes[3].deaf_to_shard = LEFT;
    merge();
    if (splits) { split_again(); }
    put_both(1, 2);
    fleet_run(fleet, 2 * SECOND);
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(splits ? 3 : 2, 2);
    assert_int_equal(fleet->sent[PEER_SNAPSHOT], 0);
}

TEST(test_a_lagging_node_keeps_the_right_replica) {
    lag_behind_the_catalog(false);
}

TEST(test_a_lagging_node_replays_a_merge_and_a_split) {
    lag_behind_the_catalog(true);
}

TEST(test_an_absorb_proves_the_cede_committed) {
    propose_cede();
    AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 3, RIGHT)))
    fleet->nodes[3].deaf_to = 2;
    AWAIT(left_epoch(3) == 2)
    assert_int_equal(fleet->sent[PEER_SNAPSHOT], 0);
}

// Node 3 has other entries at the CEDE's index, from an earlier term.
TEST(test_an_absorb_commits_no_other_entry) {
    lead(RIGHT, 3);
    fleet->nodes[3].side = 1;
    static struct replica_proposal proposals[8];
    for (size_t i = 0; i < 8; i++) {
        proposals[i] = (struct replica_proposal){
            .payload = SLICE_LITERAL("lost"), .shard_epoch = 1, .done = on_proposed};
        assert_int_equal(replica_propose(fleet_replica(fleet, 3, RIGHT), &proposals[i]), STATUS_OK);
    }
    fleet_run(fleet, 3 * SECOND);
    merge();
    fleet->nodes[3].side = 0;
    AWAIT(mark_count("replica.absorb.stuck") > 0)
    assert_in_range(frontiers(3, RIGHT).commit, 1, proposals[0].index - 1);
    expect_merged(2, 1);
}

// --- Snapshots ---

TEST(test_a_node_that_missed_the_cede_gets_the_union) {
    fleet_stop(fleet, 3);
    put_both(1, 2);
    merge();
    fleet_start(fleet, 3);
    expect_merged(2, 2);
    assert_int_equal(mark_count("replica.snapshot.evicts"), 1);
}

// Node 3 then leads a left shard that ends where its stale, ceded replica starts.
TEST(test_a_shard_is_absorbed_only_once) {
    trim_eagerly();
    fleet->nodes[3].deaf_to_shard = LEFT;
    propose_cede();
    AWAIT(has_ceded(3))
    fleet->nodes[3].side = 1;
    fleet_run(fleet, 2 * SECOND);
    split_again();
    put_both(1, 2);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[3].deaf_to_shard = SHARD_CATALOG.v;
    fleet->nodes[3].side = 0;
    AWAIT(left_epoch(3) == 3)
    fleet_run(fleet, SECOND);
    assert_true(has_ceded(3));
    lead(LEFT, 3);
    fleet_run(fleet, SECOND);
    fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(3, 2);
    assert_int_equal(mark_count("node.retires_absorbed"), 1);
}

// Node 3 has the ABSORB but not the CEDE, node 2 has the reverse, and node 1 dies.
TEST(test_two_survivors_complete_a_merge_together) {
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[2].deaf_to_shard = LEFT;
    propose_cede();
    AWAIT(frontiers(3, LEFT).health == RAFT_HOLLOW)
    fleet_stop(fleet, 1);
    fleet_run(fleet, 100);
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(left_epoch(2) == 2 && left_epoch(3) == 2)
    expect_both(3, 1);
}

// The merge was canceled, and the left shard has moved, but the CEDE commits after all.
TEST(test_a_ceded_shard_follows_its_neighbor_first) {
    assert_int_equal(fleet_join(fleet, 1), 4);
    assert_int_equal(fleet_join(fleet, 1), 5);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {LEFT}, 1, 3, {{{1}, SHARD_VOTER}, {{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(fleet_replica(fleet, 2, LEFT) == NULL)
    propose_cede();
    AWAIT(left_epoch(1) == 2)
    fleet_stop(fleet, 1);
    fleet_run(fleet, 2 * SECOND);
    expect_both(4, 1);
}

static void ignore_wake(void *ctx) {
    (void)ctx;
}

static bool is_fenced(uint64_t shard) {
    struct command_space space;
    apply_space(node_core_apply(fleet->nodes[1].core), (struct shard_id){shard}, &space);
    return space.held.fence.raised;
}

// The job starts with the two shards of before the merge.
TEST(test_a_restore_reopens_the_first_shard_last) {
    struct fence_job *job = fence_create(&(struct fence_config){
        .router = node_core_router(fleet->nodes[1].core),
        .map = catalog_shard_map(fleet_catalog(fleet, 1)),
        .keyspace = 1,
        .goal = FENCE_LIFT,
        .order = {.restore = {.id = 7}, .decision = COMMAND_FENCE_ABORT},
        .deadline_ns = fleet->now_ns + 60000 * MS,
        .wake = ignore_wake,
    });
    merge();
    struct node_split_call split = {HIGH, .deadline_ns = fleet->now_ns + 3000 * MS,
                                    .done = on_split};
    node_core_split(fleet->nodes[1].core, &split);
    fleet_run(fleet, 4 * SECOND);
    for (bool was_fenced = false; fence_step(job) == NULL; was_fenced = is_fenced(THIRD)) {
        fleet->nodes[1].touched = true;
        fleet_run(fleet, SECOND);
        assert_true(is_fenced(LEFT) || !was_fenced);
    }
    fence_destroy(job);
    put_both(1, 2);
}

// Regression: the reply to a split was lost, and its retry came after the halves had merged.
TEST(test_a_late_split_cannot_reuse_an_id) {
    merge();
    expect_merged(2, 1);
    struct codec_writer w = fleet_writer(fleet);
    command_split_encode(&w, &(struct command_split){{RIGHT}, .key = BOUNDARY});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_SPLIT, BOUNDARY), STATUS_FAILED_PRECONDITION);
    expect_both(1, 1);
}

// Regression: the union moved to a node that had its whole log, but not the right shard.
TEST(test_the_last_copies_of_a_union_are_not_removed) {
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;  // so no snapshot completes
    propose_cede();
    AWAIT(is_reported(1))
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w,
                               &(struct catalog_place_shard){{LEFT}, 1, 1, {{{3}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    for (int i = 0; i < 100; i++) {
        fleet_run(fleet, 100);
        assert_int_equal(frontiers(1, LEFT).role, RAFT_LEADER);
    }
    fleet_stop(fleet, 3);
    fleet->nodes[3].flushes = true;
    fleet_start(fleet, 3);
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    expect_both(3, 1);
}

TEST(test_a_snapshot_receiver_with_the_longest_log_blocks_no_election) {
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;  // so no snapshot completes
    propose_cede();
    AWAIT(frontiers(3, LEFT).snapshot_in)
    fleet->nodes[2].deaf_to = 1;
    put_both(1, 2);
    fleet_stop(fleet, 1);
    AWAIT(replica_is_ready(fleet_replica(fleet, 2, LEFT)))
    expect_both(3, 2);
}

static bool is_not_raft(enum peer_message_type type, struct slice body) {
    (void)body;
    return type != PEER_RAFT;
}

// Node 3 awaits a snapshot, and gets the longest log after node 1's liveness lease has expired.
TEST(test_a_late_append_from_a_dead_leader_blocks_no_election) {
    fleet->nodes[3].deaf_to_shard = RIGHT;
    propose_cede();
    AWAIT(frontiers(3, LEFT).health == RAFT_HOLLOW)
    fleet_stop(fleet, 2);
    static struct replica_proposal late;
    late = (struct replica_proposal){
        .payload = SLICE_LITERAL("late"), .shard_epoch = 2, .done = on_proposed};
    assert_int_equal(replica_propose(fleet_replica(fleet, 1, LEFT), &late), STATUS_OK);
    fleet->nodes[1].touched = true;
    fleet->nodes[1].delay_ms = 3 * SECOND;
    fleet->drops = is_not_raft;
    fleet_run(fleet, FLEET_STEP_MS);
    fleet->drops = NULL;
    fleet_stop(fleet, 1);
    AWAIT(frontiers(3, LEFT).last >= late.index)
    fleet_start(fleet, 2);
    AWAIT(left_epoch(3) == 2)
    expect_both(3, 1);
}

// Only nodes 1 and 2 have the latest write on the right, and node 1 dies.
TEST(test_the_right_replica_outlasts_an_older_snapshot) {
    trim_eagerly();
    fleet->nodes[2].deaf_to_shard = LEFT;
    put_both(1, 2);
    put_both(1, 3);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[2].flushes = false;
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(frontiers(2, LEFT).health == RAFT_HOLLOW)
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 4);
    propose_cede();
    AWAIT(is_reported(2))
    fleet_stop(fleet, 1);
    fleet_run(fleet, 100);
    fleet->nodes[2].flushes = true;
    AWAIT(left_epoch(2) == 2 && left_epoch(3) == 2)
    expect_both(3, 4);
}

TEST(test_the_node_without_a_copy_gets_the_union_first) {
    trim_eagerly();
    fleet->nodes[2].deaf_to_shard = LEFT;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 2);
    put_both(1, 3);
    fleet_run(fleet, 2 * SECOND);
    propose_cede();
    AWAIT(left_epoch(1) == 2)
    fleet->nodes[2].deaf_to_shard = 0;
    put_both(1, 4);
    AWAIT(!has_ceded(2))
    assert_int_equal(left_epoch(3), 2);
    expect_merged(2, 4);
}

// Of the remaining voters, node 3 lacks the union, and node 4 stops answering.
TEST(test_a_silent_voter_does_not_count_as_a_copy) {
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;
    propose_cede();
    AWAIT(is_reported(1))
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {LEFT}, 1, 3, {{{1}, SHARD_VOTER}, {{3}, SHARD_VOTER}, {{4}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(raft_membership_is_joint(replica_members(fleet_replica(fleet, 1, LEFT))))
    fleet->nodes[4].deaf_to_shard = LEFT;
    fleet_run(fleet, 5 * SECOND);
    assert_non_null(fleet_replica(fleet, 2, LEFT));
    fleet->nodes[4].deaf_to_shard = 0;
    AWAIT(fleet_replica(fleet, 2, LEFT) == NULL)
}

TEST(test_a_data_store_is_rebuilt_during_a_merge_and_a_split) {
    plan_merge();
    AWAIT(has_ceded(3))
    fleet_replace_data(fleet, 3);
    expect_merged(2, 1);
    AWAIT(node_data_repair_is_done(fleet->nodes[3].core))
    lead(LEFT, 1);
    split_again();
    fleet_replace_data(fleet, 3);
    AWAIT(node_data_repair_is_done(fleet->nodes[3].core))
    expect_merged(3, 1);
}

static uint32_t stored_outcomes(uint32_t node) {
    const uint8_t kind = 0x1E;  // receipts
    const uint8_t bounds[] = {kind, (uint8_t)(kind + 1)};
    return (uint32_t)sim_engine_count_range(fleet->nodes[node].data_engine, ENGINE_LOCAL,
                                            slice_make(bounds, 1), slice_make(bounds + 1, 1));
}

// Regression: each split or merge interrupted the flattening, and left another partial copy.
TEST(test_repeated_merges_do_not_pile_up_outcomes) {
    enum { COMMITS = 4000, MERGES = 20 };
    for (uint32_t i = 0; i < COMMITS; i++) {
        assert_int_equal(fleet_put(fleet, 1, LOW, i), STATUS_OK);
    }
    for (struct shard_id right = {RIGHT}; right.v < RIGHT + MERGES; right.v++) {
        struct codec_writer w = fleet_writer(fleet);
        catalog_plan_merge_encode(&w, right, catalog_shard(fleet_catalog(fleet, 1), right)->epoch);
        assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
        AWAIT(catalog_absorbed(fleet_catalog(fleet, 1), right) != NULL)
        start_split(BOUNDARY, false);
        fleet_run(fleet, SECOND);
        assert_in_range(stored_outcomes(3), COMMITS, 2 * COMMITS);
    }
}

// Regression: each closed timestamp of the left shard was too old by the time it was durable.
TEST(test_shards_merge_on_slow_disks) {
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].sync_ms = 2500;
    }
    fleet_run(fleet, 3 * SECOND);
    merge();
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
