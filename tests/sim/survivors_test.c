// SPDX-License-Identifier: Apache-2.0
// Recovery from several survivors, and from ones that missed splits and merges.
#include "tests/sim/survivors.h"

#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "storage/mvcc/mvcc.h"
#include "tests/lib/test.h"

#include <stdio.h>

// --- Shards ---

TEST_FIXTURE(NULL, teardown);

// Regression: a survivor that had every row was refused, because it had missed a split.
TEST(test_a_survivor_that_missed_splits_brings_its_range_back) {
    begin();
    stop_node(1);
    split(1);
    split(2);
    put_all(2, 2);
    lose(GONE({4}, {5}));
    recover(2, holder(2, 2)->id.v, GONE({4}, {5}));
    assert_int_equal(plan.plan.layout.count, 1);
    recover(2, RIGHT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
    split(1);
    merge(2, 3);
    expect_values((uint64_t[]){9, 9, 9, 9});
}

// Regression: the plan promised nothing for a restarted copy whose log had no committed entry.
TEST(test_a_copy_is_complete_until_its_last_applied_write) {
    begin();
    OK(fleet_put(fleet, 4, key(0), 2));
    const struct hlc_ts written =
        apply_latest(node_core_apply(fleet->nodes[4].core), (struct shard_id){LEFT});
    fleet_run(fleet, SECOND / 10);
    fleet_stop(fleet, 5);
    fleet->nodes[4].deaf_to = 1;
    assert_int_not_equal(fleet_put(fleet, 4, key(0), 3), STATUS_OK);
    struct replica_frontiers at;
    replica_frontiers(fleet_replica(fleet, 1, LEFT), &at);
    assert_int_equal(at.trim, at.commit);
    fleet_stop(fleet, 1);
    lose(GONE({4}, {5}));
    OK(fleet_plan(fleet, 2, (struct shard_id){LEFT}, GONE({4}, {5}), &plan));
    assert_int_equal(plan.plan.layout.ranges[0].fate, NODE_FATE_RECOVERED);
    assert_false(hlc_before(plan.plan.layout.ranges[0].copy->closed, written));
}

// The middle third has moved to healthy nodes, so the survivor keeps the keys on both sides of it.
TEST(test_an_old_copy_yields_to_a_newer_neighbor) {
    bool finished = false;
    for (uint32_t ms = 0; !finished; ms += 10 * FLEET_STEP_MS + ms / 2) {
        begin();
        stop_node(1);
        split(1);
        split(2);
        place(1, (uint32_t[]){2, 3, 6}, 0);
        put_all(2, 2);
        lose(GONE({4}, {5}));
        recover(2, RIGHT, GONE({4}, {5}));
        order(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
        fleet_run(fleet, ms);
        finished = ms > 0 && fleet_is_recovered(fleet, 2);
        fleet_stop(fleet, 1);
        fleet_start(fleet, 1);
        AWAIT(fleet_is_recovered(fleet, 2))
        expect_values((uint64_t[]){1, 2, 1, 1});
    }
}

// Regression: a survivor that had every row was refused, because it had missed a merge. Node 1 has
// neither entry of the merge, or only one of them.
TEST(test_a_survivor_that_missed_a_merge_brings_its_ranges_back) {
    const uint64_t missed[] = {0, LEFT, RIGHT};
    for (uint32_t i = 0; i < 3; i++) {
        begin();
        fleet->nodes[1].deaf_to_shard = missed[i];
        if (i == 0) { stop_node(1); }
        merge(2, 3);
        put_all(2, 2);
        lose(GONE({4}, {5}));
        recover(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
        assert_int_not_equal(holder(2, 0)->id.v, holder(2, 3)->id.v);
        expect_values((uint64_t[]){1, 1, 1, 1});
        merge(2, 3);
        expect_values((uint64_t[]){9, 9, 9, 9});
    }
}

// Regression: a survivor restarted with an old catalog, and removed the shard that it had revived.
TEST(test_an_unconfirmed_catalog_retires_nothing) {
    begin();
    stop_node(1);
    merge(2, 3);
    lose(GONE({4}, {5}));
    fleet->nodes[1].flushes = false;
    order(2, LEFT, GONE({4}, {5}));
    AWAIT(replica_incarnation(fleet_replica(fleet, 1, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet_run(fleet, 2 * FLEET_STEP_MS);
    crash_in_isolation(1);
    AWAIT(fleet_is_recovered(fleet, 2))
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// The survivor has two newer neighbors, and replays its cuts before it has the catalog back.
TEST(test_replayed_cuts_keep_the_route_to_a_neighbor) {
    begin();
    stop_node(5);
    split(1);
    split(2);
    split(4);
    split(5);
    place(4, (uint32_t[]){2, 3, 6}, 0);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    put_all(2, 2);
    lose(GONE({1}, {4}));
    recover(2, RIGHT, GONE({1}, {4}));
    fleet_run(fleet, 5 * SECOND);
    fleet->nodes[5].flushes = false;
    order(2, LEFT, GONE({1}, {4}));
    AWAIT(replica_incarnation(fleet_replica(fleet, 5, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet->nodes[5].side = 1;
    fleet_run(fleet, SECOND);
    crash_in_isolation(5);
    AWAIT(fleet_is_recovered(fleet, 2))
    expect_values((uint64_t[]){1, 2, 1, 1});
    OK(fleet_put(fleet, 5, key(4), 9));
}

// Regression: keys between a newer neighbor and the end of the keyspace were reported as recovered,
// and then erased.
TEST(test_a_cut_reaches_the_end_of_the_keyspace) {
    begin();
    merge(2, 3);
    fleet_run(fleet, SECOND);
    stop_node(1);
    split(1);
    split(2);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}));
    recover(2, LEFT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 2, 1, 1});
}

// Regression: the node's tombstone refused the recovered shard, which kept one voter forever.
TEST(test_a_merged_shard_returns_to_a_node_that_absorbed_it) {
    begin();
    place(0, (uint32_t[]){1, 4, 6}, 0);
    place(3, (uint32_t[]){1, 4, 6}, 0);
    stop_node(1);
    merge(2, 3);
    place(0, (uint32_t[]){3, 4, 5}, 0);
    fleet_run(fleet, 2 * SECOND);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Regression: a survivor restarted with an old catalog, and resumed a move from before the
// recovery. The controller took the result for an operator's choice, and left it with one voter.
TEST(test_a_restarted_survivor_ignores_an_old_placement) {
    begin();
    lose(GONE({1}, {4}));
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w,
                               &(struct catalog_place_shard){
                                   {LEFT},
                                   holder(2, 0)->config_epoch,
                                   3,
                                   {{{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}, {{6}, SHARD_VOTER}}});
    OK(fleet_order(fleet, 2));
    fleet_run(fleet, 3 * SECOND);
    fleet->nodes[5].flushes = false;
    OK(fleet_plan(fleet, 2, (struct shard_id){LEFT}, GONE({1}, {4}), &plan));
    fleet->nodes[6].side = 1;  // it keeps the old catalog too
    OK(fleet_confirm(fleet, &plan));
    AWAIT(replica_incarnation(fleet_replica(fleet, 5, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet->nodes[5].side = 2;
    fleet_run(fleet, SECOND);
    crash_in_isolation(5);
    assert_int_equal(replica_members(fleet_replica(fleet, 5, LEFT))->count, 1);
}

// Node 1 has LEFT from before a split, and a last write that it does not know to be committed.
// The read replica on node 6 has only the left half.
static void leave_a_donor(void) {
    begin();
    place(3, (uint32_t[]){2, 3, 6}, 0);
    place(0, (uint32_t[]){1, 4, 5}, 6);
    fleet->nodes[1].flushes = false;
    OK(fleet_put(fleet, 4, key(2), 3));
    stop_node(1);
    split(1);
    place(1, (uint32_t[]){1, 4, 5}, 0);
    put_all(2, 2);
    fleet_run(fleet, SECOND);
    fleet->nodes[1].flushes = true;
}

// Regression: a copy whose first key had a newer copy was removed, and its other keys were lost.
TEST(test_an_old_copy_donates_the_keys_that_only_it_has) {
    for (uint32_t ms = 0; ms < 2 * SECOND; ms += 10 * FLEET_STEP_MS + 2 * ms) {
        leave_a_donor();
        lose(GONE({4}, {5}));
        fleet->nodes[1].flushes = false;
        order(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_LOST), 0);
        fleet_run(fleet, ms);
        assert_false(fleet_is_recovered(fleet, 2));  // the donation is not durable yet
        crash_in_isolation(1);
        AWAIT(fleet_is_recovered(fleet, 2))
        expect_values((uint64_t[]){2, 1, 3, 2});
    }
}

// The new catalog tells node 1 both that LEFT has moved away, and that its copy is needed.
TEST(test_a_donor_outlasts_its_removal) {
    leave_a_donor();
    place(0, (uint32_t[]){4, 6, 7}, 0);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    assert_int_equal(fleet_plan_range(&plan, key(0))->fate, NODE_FATE_INTACT);
    expect_values((uint64_t[]){2, 1, 3, 2});
}

// RIGHT was merged away, and the union has split again within the range that RIGHT had.
TEST(test_a_merged_shard_donates_its_keys) {
    begin();
    stop_node(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){4, 6, 7}, 0);
    put_all(2, 2);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){2, 2, 2, 1});
    AWAIT(fleet_replica(fleet, 1, RIGHT) == NULL)
}

// Node 1 has prepared a transaction with a key in the part that it has to drop.
TEST(test_an_old_copy_aborts_what_it_has_prepared) {
    begin();
    prepare();
    stop_node(1);
    split(1);
    split(2);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    place(3, (uint32_t[]){2, 3, 6}, 0);
    lose(GONE({4}, {5}));
    recover(2, LEFT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 2});
}

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

// The log of node 1 ends in a SPLIT that it does not know to be committed. If a transaction is
// prepared, that entry has no effect.
static void leave_a_split_undecided(bool is_refused) {
    static struct replica_proposal proposal;
    struct replica_frontiers at;
    const struct shard_id half = fleet_take_shard_id(fleet, 2);
    stop_node(5);
    fleet->nodes[1].deaf_to_shard = RIGHT;
    if (is_refused) { prepare(); }
    proposal = (struct replica_proposal){.shard_epoch = 1, .done = on_proposed};
    OK(replica_propose_split(fleet_replica(fleet, 4, LEFT), half, key(1), &proposal));
    fleet->nodes[4].touched = true;
    AWAIT((replica_frontiers(fleet_replica(fleet, 1, LEFT), &at), at.last >= proposal.index))
    assert_true(at.commit < proposal.index);
}

// Regression: the catalog got both halves of a SPLIT that had no effect, and no replica matched.
TEST(test_a_survivor_reaches_the_planned_ranges_whatever_its_split_does) {
    for (uint32_t is_refused = 0; is_refused < 2; is_refused++) {
        bool finished = false;
        for (uint32_t ms = 0; !finished; ms += 6 * FLEET_STEP_MS + ms) {
            begin();
            leave_a_split_undecided(is_refused);
            lose(GONE({4}, {5}));
            order(2, LEFT, GONE({4}, {5}));
            assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
            fleet_run(fleet, ms);
            finished = ms > 0 && fleet_is_recovered(fleet, 2);
            assert_true(ms < 10 * SECOND);
            fleet_stop(fleet, 1);
            fleet_start(fleet, 1);
            AWAIT(fleet_is_recovered(fleet, 2))
            recover(2, RIGHT, GONE({4}, {5}));
            expect_values((uint64_t[]){1, 1, 1, 1});
        }
    }
}

// Node 5 cannot vote for LEFT, but could for a right half, which thus seems to have a quorum.
TEST(test_a_right_half_that_may_never_exist_is_not_intact) {
    struct replica_frontiers at;
    begin();
    fleet->nodes[5].flushes = false;
    OK(fleet_put(fleet, 4, key(0), 2));
    fleet_run(fleet, SECOND / 10);
    replica_frontiers(fleet_replica(fleet, 5, LEFT), &at);
    fleet_corrupt_entry(fleet, 5, LEFT, at.last);
    leave_a_split_undecided(true);
    fleet->nodes[5].flushes = true;
    lose(GONE({4}));
    recover(2, LEFT, GONE({4}));
    assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
    expect_values((uint64_t[]){2, 1, 1, 1});
}

// --- The cluster ---

// Regression: all survivors but one had to be stopped, which lost the shards that only they had.
// LEFT keeps its quorum, and only a read replica has RIGHT. Any survivor can give the order.
TEST(test_a_rebuild_keeps_every_survivor) {
    for (uint32_t i = 0; i < 4; i++) {
        const uint32_t through = i % 2 == 0 ? 1 : 6;
        begin();
        place(0, (uint32_t[]){4, 6, 7}, 0);
        place(3, (uint32_t[]){2, 4, 5}, 7);
        put_all(2, 2);
        fleet_run(fleet, 2 * SECOND);
        const struct catalog_gone *gone =
            i < 3 ? GONE({2}, {3}, {4}, {5}) : GONE({1}, {2}, {3}, {4}, {5});
        lose(gone);
        order(through, SHARD_CATALOG.v, gone);
        assert_int_equal(fleet_plan_range(&plan, key(0))->fate, NODE_FATE_INTACT);
        assert_int_equal(fleet_plan_range(&plan, key(3))->copy->node.v, 7);
        AWAIT(fleet_is_recovered(fleet, through))
        assert_null(holder(through, 0)->recovery);
        if (i == 3) { assert_int_not_equal(fleet_join(fleet, through), 0); }
        expect_values((uint64_t[]){2, 2, 2, 2});
    }
}

// Node 6 has no replica of the catalog, so it begins a log of its own.
TEST(test_a_new_log_outlasts_a_crash_at_any_step) {
    for (uint32_t ms = 0; ms < 1500; ms += 2 * FLEET_STEP_MS + ms) {
        begin();
        lose(GONE({1}, {2}, {3}, {4}));
        order(6, SHARD_CATALOG.v, GONE({1}, {2}, {3}, {4}));
        fleet_run(fleet, ms);
        stop_node(6);
        fleet_start(fleet, 6);
        AWAIT(fleet_is_recovered(fleet, 6))
        expect_values((uint64_t[]){1, 1, 1, 1});
    }
}

static bool has_keyspace(uint32_t node, const char *name) {
    return catalog_keyspace_by_name(fleet_catalog(fleet, node), slice_from_string(name)) != NULL;
}

static enum status create_through(uint32_t node, const char *name) {
    struct catalog_create_keyspace command = {.shard_count = 1};
    struct codec_writer w = fleet_writer(fleet);
    memcpy(command.name, name, strlen(name));
    catalog_create_keyspace_encode(&w, &command);
    return fleet_order(fleet, node);
}

// Node 1 is the only voter left, but it was down while node 6 heard of a new keyspace.
TEST(test_a_rebuild_takes_the_newest_catalog) {
    begin();
    stop_node(1);
    OK(create_through(2, "late"));
    fleet_run(fleet, SECOND);
    lose(GONE({2}, {3}));
    assert_false(has_keyspace(1, "late"));
    recover(1, SHARD_CATALOG.v, GONE({2}, {3}));
    assert_true(has_keyspace(1, "late"));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Node 2 led the catalog alone for a moment. Its log ends in changes that were overruled, and that
// give it the highest version. Node 6 has the committed change instead, and must still follow.
TEST(test_a_rebuilt_catalog_replaces_every_copy) {
    static struct router_call calls[8];
    begin();
    fleet->nodes[2].side = 1;
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w,
                                   &(struct catalog_create_keyspace){"alone", .shard_count = 1});
    const struct slice take_id = SLICE_LITERAL("\x20");
    for (uint32_t i = 0; i < 8; i++) {
        calls[i] = (struct router_call){COMMAND_CATALOG,
                                        .payload = i == 0 ? buf_slice(&fleet->payload) : take_id,
                                        .deadline_ns = fleet->now_ns + CALL_NS, .done = on_commit};
        router_start(node_core_router(fleet->nodes[2].core), &calls[i]);
    }
    fleet->nodes[2].touched = true;
    fleet_run(fleet, 4 * SECOND);
    OK(create_through(1, "agreed"));
    AWAIT(has_keyspace(6, "agreed"))
    fleet_stop(fleet, 1);
    fleet_stop(fleet, 3);
    fleet_run(fleet, SECOND);
    fleet->nodes[2].side = 0;
    fleet_run(fleet, 4 * SECOND);
    recover(2, SHARD_CATALOG.v, GONE({1}, {3}));
    AWAIT(catalog_digest(fleet_catalog(fleet, 6)) == catalog_digest(fleet_catalog(fleet, 2)))
}

// The newest catalog says that LEFT has left node 1, which has the last copy and has not heard so.
TEST(test_a_replica_that_has_moved_away_is_kept) {
    begin();
    stop_node(1);
    place(0, (uint32_t[]){3, 4, 5}, 0);
    fleet_run(fleet, SECOND);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Node 1 has missed a merge. The survivor of the union fails before it has carried out its order.
TEST(test_an_older_copy_is_kept_until_the_survivor_reports) {
    begin();
    place(0, (uint32_t[]){4, 5, 6}, 0);
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    stop_node(1);
    merge(2, 3);
    put_all(2, 2);
    lose(GONE({2}, {3}, {4}, {5}));
    order(7, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    lose(GONE({2}, {3}, {4}, {5}, {6}));
    recover(7, LEFT, GONE({6}));
    assert_int_equal(fleet_get(fleet, 7, key(3)), 1);
}

TEST(test_only_one_survivor_rebuilds) {
    static struct fleet_plan other;
    begin();
    lose(GONE({2}, {3}));
    fleet_plan_start(fleet, 6, SHARD_CATALOG, GONE({2}, {3}), &other);
    const enum status st = fleet_plan(fleet, 1, SHARD_CATALOG, GONE({2}, {3}), &plan);
    AWAIT(other.ended)
    fleet_plan_deinit(&other);
    assert_false(st == STATUS_OK && other.result.status == STATUS_OK);
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}));
    assert_int_equal(fleet_plan(fleet, 1, SHARD_CATALOG, GONE({2}, {3}), &plan),
                     STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(plan.result.message, "has its quorum"));
}

// Node 6 loses its plan in a crash, and node 7 fails before it can plan again.
TEST(test_an_order_that_waits_for_a_failed_survivor_is_replaced) {
    begin();
    lose(GONE({2}, {3}));
    order(6, SHARD_CATALOG.v, GONE({2}, {3}));
    fleet_stop(fleet, 6);
    lose(GONE({2}, {3}, {7}));
    assert_false(fleet_is_recovered(fleet, 6));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {7}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Regression: a recovery finished while a second plan waited for a slow node. That plan recovered
// the shard again, and the survivor's new voters elected a second leader.
TEST(test_a_plan_that_another_recovery_overtakes_is_refused) {
    static struct fleet_plan second;
    begin();
    lose(GONE({4}, {5}));
    OK(fleet_plan(fleet, 2, (struct shard_id){LEFT}, GONE({4}, {5}), &plan));
    fleet->nodes[7].deaf_to = 3;
    fleet_plan_start(fleet, 3, (struct shard_id){LEFT}, GONE({4}, {5}), &second);
    fleet_run(fleet, 4 * FLEET_STEP_MS);
    OK(fleet_confirm(fleet, &plan));
    AWAIT(holder(3, 0)->config_epoch >= SHARD_RECOVERY_LEAP)
    assert_false(second.ended);
    fleet->nodes[7].deaf_to = 0;
    fleet_run(fleet, 3 * SECOND);
    fleet_plan_deinit(&second);
    assert_int_equal(second.result.status, STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(second.result.message, "being planned"));
    recover(3, RIGHT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Regression: a survivor that crashed before a flush served old rows, and none of a new keyspace.
TEST(test_a_restarted_survivor_applies_its_log) {
    begin();
    fleet->nodes[1].flushes = false;
    OK(create_through(2, "late"));
    put_all(2, 2);
    OK(create_through(2, "later"));
    put_all(2, 3);
    fleet_stop(fleet, 1);
    lose(GONE({2}, {3}, {4}, {5}, {6}, {7}));
    assert_true(has_keyspace(1, "late"));
    struct mvcc_version version;
    OK(mvcc_read(apply_reader(node_core_apply(fleet->nodes[1].core)), key(3), HLC_MAX, &version));
    assert_in_range(codec_load_u64(version.value.data), 2, 3);
}

TEST(test_the_region_of_the_catalog_is_named) {
    fleet = fleet_create(1);
    fleet->region_size = 2;
    set(1, CATALOG_KEY_CATALOG_GROW_AFTER_MS, SECOND);
    assert_null(node_health_catalog_region(fleet_catalog(fleet, 1)));
    assert_int_equal(fleet_join(fleet, 1), 2);
    assert_int_equal(fleet_join(fleet, 1), 3);
    AWAIT(node_health_catalog_region(fleet_catalog(fleet, 1)) != NULL)
    assert_string_equal(node_health_catalog_region(fleet_catalog(fleet, 1)), "r0");
    assert_int_equal(fleet_join(fleet, 1), 4);
    assert_int_equal(fleet_join(fleet, 1), 5);
    AWAIT(node_health_catalog_region(fleet_catalog(fleet, 1)) == NULL)
}

TEST(test_a_move_that_the_catalog_missed_leaves_a_healthy_shard) {
    begin();
    start_move(0, (uint32_t[]){1, 6, 7}, 0);
    AWAIT(shard_descriptor_is_joint(holder(6, 0)))
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 3);
    fleet_run(fleet, 15 * SECOND);
    fleet_stop(fleet, 4);
    fleet_stop(fleet, 5);
    fleet_run(fleet, 15 * SECOND);
    assert_true(shard_descriptor_is_joint(holder(6, 0)));
    assert_int_equal(fleet_put(fleet, 6, key(0), 5), STATUS_OK);
    assert_false(node_health_is_lost(fleet->nodes[6].core, holder(6, 0)));
    assert_int_equal(node_health(fleet->nodes[6].core), NODE_SERVES_ALL);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
