// SPDX-License-Identifier: Apache-2.0
// The rules of confirmed time (docs/internals/protocols/clocks.md), on node cores that boot with
// wrong clocks.
#include "controlplane/catalog/catalog.h"
#include "controlplane/node/node_core.h"
#include "dataplane/hlc/hlc_time.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stdint.h>

#define KEY       SLICE_LITERAL("\0\0\0\1key")
#define SECOND_US INT64_C(1000000)
#define DAY_US    (86400 * SECOND_US)
enum { SETTLE_MS = 15000 };

static struct fleet *fleet;

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(3);
    assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(fleet_put(fleet, 1, KEY, 1), STATUS_OK);
    fleet_run(fleet, 2000);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct node_core *core(uint32_t node) {
    return fleet->nodes[node].core;
}

static void power_cut(int64_t days) {
    for (uint32_t node = 1; node <= fleet->count; node++) {
        if (core(node) != NULL) { fleet_stop(fleet, node); }
    }
    fleet_run(fleet, FLEET_STEP_MS);
    fleet->now_ns += (uint64_t)(days * DAY_US) * 1000;
}

static void boot(uint32_t node, int64_t wall_offset_us) {
    fleet->nodes[node].wall_offset_us = wall_offset_us;
    fleet_start(fleet, node);
}

static void assert_true_time(uint32_t node) {
    const struct hlc_ts now = hlc_peek(node_core_hlc(core(node)), node_core_wall_us(core(node)));
    const uint64_t true_us = fleet_true_time_us(fleet);
    assert_in_range(hlc_wall_us(now), true_us - 5 * SECOND_US, true_us + 2 * SECOND_US);
}

// Allows for the 3 s in which a restarted node compares clocks, and for one election.
static void await_leader(void) {
    const uint64_t shard = shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), KEY)->id.v;
    fleet_run(fleet, 3700);
    assert_true(replica_is_leader(fleet_replica(fleet, 1, shard)) ||
                replica_is_leader(fleet_replica(fleet, 3, shard)));
}

TEST(test_a_clock_that_is_ahead_at_boot_reaches_no_timestamp) {
    power_cut(0);
    boot(3, 2 * DAY_US);
    fleet_run(fleet, SETTLE_MS);
    const struct hlc_ts token = hlc_from_wall(fleet_true_time_us(fleet) + DAY_US);
    assert_int_equal(hlc_observe(node_core_hlc(core(3)), token, node_core_wall_us(core(3))),
                     STATUS_UNAVAILABLE);
    assert_int_equal(fleet_get(fleet, 3, KEY), UINT64_MAX);
    assert_true_time(3);
    assert_true(hlc_before(fleet->nodes[3].mark, token));
    boot(1, 0);
    boot(2, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_false(node_core_clock_trust(core(3)));
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    for (uint32_t node = 1; node <= 3; node++) {
        assert_true_time(node);
    }
}

TEST(test_the_confirmed_one_of_two_nodes_leads) {
    fleet_stop(fleet, 2);
    for (int64_t days = -2; days <= 2; days += 4) {
        fleet_stop(fleet, 3);
        boot(3, days * DAY_US);
        fleet_run(fleet, SETTLE_MS);
        assert_true(node_core_clock_status(core(3)).in_doubt);
        assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
        assert_true_time(1);
    }
}

TEST(test_two_clocks_in_doubt_refuse_commits_until_one_is_trusted) {
    power_cut(7);
    boot(1, 0);
    boot(3, -7 * DAY_US);
    fleet_run(fleet, SETTLE_MS);
    assert_int_not_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    assert_int_equal(node_core_certificate_time_us(core(1)), fleet_true_time_us(fleet));
    assert_true(node_core_clock_trust(core(1)));
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 3), STATUS_OK);
    assert_true_time(1);
}

// Regression: the node in doubt left 16 elections to a voter that
// could not win them.
TEST(test_a_node_in_doubt_campaigns_if_its_log_is_needed) {
    fleet->nodes[1].side = 1;
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 3, KEY, 2), STATUS_OK);
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 3);
    boot(3, -DAY_US);
    fleet->nodes[1].side = 0;
    await_leader();
    assert_true(node_core_clock_status(core(3)).in_doubt);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 3), STATUS_OK);
}

// Node 4 was to replace node 2, so two correct clocks are a Raft quorum but not a majority.
TEST(test_nodes_that_are_all_in_doubt_elect_leaders) {
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, 2000);
    power_cut(1);
    boot(1, 0);
    boot(3, 0);
    await_leader();
    assert_true(node_core_clock_status(core(1)).in_doubt);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    boot(4, 0);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
}

TEST(test_clocks_that_disagree_take_the_median_after_an_outage) {
    power_cut(7);
    boot(1, -DAY_US);
    boot(2, 0);
    boot(3, DAY_US);
    fleet_run(fleet, SETTLE_MS);
    for (uint32_t node = 1; node <= 3; node++) {
        assert_false(node_core_clock_status(core(node)).confirmed);
        assert_true_time(node);
        assert_int_equal(fleet_put(fleet, node, KEY, node), STATUS_OK);
    }
}

TEST_WITH(test_a_sole_founder_waits_for_the_nodes_that_joined, NULL, teardown) {
    fleet = fleet_create(1);
    fleet->nodes[1].flushes = false;  // only its log knows of the other node
    assert_int_equal(fleet_join(fleet, 1), 2);
    fleet_run(fleet, 500);
    power_cut(0);
    boot(1, 2 * DAY_US);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(1);
}

TEST(test_idleness_does_not_look_like_downtime) {
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, 1000);
    fleet->nodes[4].side = 1;
    fleet_run(fleet, 11 * 60 * 1000);
    power_cut(0);
    boot(4, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_false(node_core_clock_status(core(4)).in_doubt);
}

TEST(test_a_lagging_node_does_not_call_old_data_fresh) {
    const struct command_snapshot any = {.consistency = COMMAND_ANY};
    const struct command_snapshot bounded = {.consistency = COMMAND_BOUNDED,
                                             .staleness_us = DAY_US};
    power_cut(7);
    boot(1, 0);
    boot(3, -7 * DAY_US);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    fleet_run(fleet, 1000);
    fleet_stop(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_get_at(fleet, 1, KEY, any), 1);
    assert_int_equal(fleet_get_at(fleet, 1, KEY, bounded), UINT64_MAX);
}

TEST(test_a_mark_from_the_future_is_neither_adopted_nor_lowered) {
    fleet_stop(fleet, 3);
    const struct hlc_ts future = hlc_add_us(fleet->nodes[3].mark, 2 * DAY_US);
    fleet->nodes[3].mark = future;
    boot(3, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(3);
    assert_int_equal(fleet_put(fleet, 3, KEY, 2), STATUS_OK);
    assert_in_range(fleet->nodes[3].mark.v, future.v + 1, future.v + 100);
}

// Regression (seed 131060): each boot started at its mark, 0.8 s ahead of the cluster's HLC.
TEST(test_a_crash_loop_does_not_push_timestamps_ahead) {
    for (uint64_t i = 0; i < 60; i++) {
        fleet_stop(fleet, 3);
        boot(3, 0);
        fleet_run(fleet, 200);
        assert_int_equal(fleet_put(fleet, 3, KEY, i), STATUS_OK);
        fleet_run(fleet, 100);
    }
    assert_in_range(hlc_wall_us(node_core_hlc(core(1))->last), 0,
                    fleet_true_time_us(fleet) + 3 * SECOND_US);
}

TEST(test_a_wiped_machine_has_one_clock) {
    for (uint32_t node = 3; node < 5; node++) {
        fleet->machines[node + 1] = 3;
        fleet_stop(fleet, node);
        assert_int_equal(fleet_join(fleet, 1), node + 1);
        fleet_run(fleet, 2000);
    }
    power_cut(7);
    boot(1, 0);
    boot(2, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(1);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
}

static const struct hlc_skew_verdict *verdict_of(uint32_t node) {
    return &node_core_skew(core(node))->verdict;
}

TEST(test_a_machine_that_rejoins_at_once_never_votes_twice) {
    fleet_stop(fleet, 3);
    fleet->nodes[3].delay_ms = 1500;  // so that its last messages arrive after the join
    boot(3, 0);
    fleet_run(fleet, 3000);
    fleet_stop(fleet, 3);
    fleet->machines[4] = 3;
    assert_int_equal(fleet_join(fleet, 1), 4);
    for (uint32_t ms = 0; ms < 8000; ms += FLEET_STEP_MS) {
        assert_int_equal(verdict_of(1)->node_count, 3);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    assert_int_equal(verdict_of(1)->agreeing_count, 3);
}

static void run_with_true_time(uint32_t ms) {
    for (; ms > 0; ms -= FLEET_STEP_MS) {
        fleet_run(fleet, FLEET_STEP_MS);
        assert_true_time(1);
        assert_true_time(2);
    }
}

static void join_two_days_ahead(uint32_t node) {
    assert_int_equal(fleet_join(fleet, 1), node);
    fleet_stop(fleet, node);
    boot(node, 2 * DAY_US);
}

// Its three nodes were once measured together, and outvoted the other two.
TEST(test_a_machine_that_rejoins_at_new_addresses_never_votes_twice) {
    fleet_stop(fleet, 3);
    boot(3, 2 * DAY_US);
    for (uint32_t node = 3; node < 5; node++) {
        run_with_true_time(1200);
        fleet_stop(fleet, node);
        join_two_days_ahead(node + 1);
    }
    run_with_true_time(SETTLE_MS);
    assert_int_equal(verdict_of(1)->measured_count, 3);
}

TEST(test_three_nodes_on_one_host_do_not_outvote_two_hosts) {
    fleet_stop(fleet, 3);
    boot(3, 2 * DAY_US);
    for (uint32_t node = 4; node <= 5; node++) {
        fleet->hosts[node] = 3;
        join_two_days_ahead(node);
    }
    run_with_true_time(SETTLE_MS);
    power_cut(1);
    for (uint32_t node = 1; node <= 5; node++) {
        boot(node, node < 3 ? 0 : 2 * DAY_US);
    }
    fleet_run(fleet, SETTLE_MS);
    for (uint32_t node = 1; node <= 5; node++) {
        assert_true_time(node);
        assert_int_equal(node_core_may_coordinate(core(node), NULL), node < 3);
    }
}

TEST(test_a_cluster_on_one_machine_outvotes_a_wrong_clock) {
    power_cut(0);
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->hosts[node] = 9;
        boot(node, node < 3 ? 0 : 2 * DAY_US);
    }
    fleet_run(fleet, SETTLE_MS);
    assert_string_equal(catalog_node(fleet_catalog(fleet, 3), (struct node_id){1})->host, "n9");
    assert_true_time(3);
    assert_true(node_core_may_coordinate(core(1), NULL));
    assert_false(node_core_may_coordinate(core(3), NULL));
}

// Nodes 4 and 10 share no shard, so only the choice of witnesses connects them.
TEST(test_a_node_that_moves_to_a_new_host_becomes_a_witness) {
    for (uint32_t node = 4; node <= 10; node++) {
        fleet->hosts[node] = 1;
        assert_int_equal(fleet_join(fleet, 1), node);
    }
    fleet_run(fleet, 5000);
    assert_int_equal(verdict_of(4)->node_count, 3);
    fleet_stop(fleet, 10);
    fleet->hosts[10] = 0;
    boot(10, 0);
    fleet_run(fleet, 5000);
    assert_int_equal(verdict_of(4)->node_count, 4);
    assert_int_equal(verdict_of(4)->agreeing_count, 4);
}

TEST(test_a_node_at_the_address_of_a_failed_node_has_a_clock) {
    power_cut(0);
    fleet->machines[2] = 3;
    boot(1, 0);
    boot(2, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_string_equal(catalog_node(fleet_catalog(fleet, 1), (struct node_id){2})->peer_address,
                        "n3:1");
    power_cut(7);
    boot(1, 0);
    boot(2, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(1);
    assert_true_time(2);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
}

TEST(test_a_voter_that_is_marked_dead_has_a_clock) {
    fleet_stop(fleet, 3);
    fleet_run(fleet, 600000);
    assert_int_equal(catalog_node(fleet_catalog(fleet, 1), (struct node_id){3})->state,
                     CATALOG_NODE_DEAD);
    power_cut(7);
    fleet->nodes[3].deaf_to_shard = SHARD_CATALOG.v;  // so the mark stays
    boot(1, 0);
    boot(3, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(1);
}

// Nodes 1 and 2 share a host.
static void start_on_two_hosts(int64_t wall_offset_us) {
    for (uint32_t node = 1; node <= 2; node++) {
        fleet->hosts[node] = 1;
        boot(node, wall_offset_us);
    }
}

TEST(test_of_two_hosts_neither_outvotes_the_other) {
    power_cut(0);
    start_on_two_hosts(0);
    boot(3, 0);
    fleet_run(fleet, SETTLE_MS);
    power_cut(0);
    start_on_two_hosts(2 * DAY_US);
    boot(3, 0);
    fleet_run(fleet, SETTLE_MS);
    assert_true_time(3);
    assert_true(hlc_wall_us(fleet->nodes[1].mark) < fleet_true_time_us(fleet) + DAY_US);
}

TEST(test_of_two_hosts_one_continues_once_the_other_is_dead) {
    power_cut(0);
    start_on_two_hosts(0);
    boot(3, 0);
    fleet_run(fleet, SETTLE_MS);
    power_cut(1);
    start_on_two_hosts(0);
    fleet_run(fleet, 330000);
    assert_true_time(1);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
}

// Regression: after a step back, the time followed a fast monotonic clock through a long pause.
TEST_WITH(test_unconfirmed_time_stays_near_a_steady_wall_clock, NULL, NULL) {
    const uint64_t hour_us = UINT64_C(3600000000), start_us = 1000 * hour_us, step_us = 1000000;
    struct hlc_time time;
    hlc_time_init(&time, 0, start_us, start_us);
    assert_true(hlc_time_read(&time, 0, start_us - step_us));
    assert_false(hlc_time_read(&time, hour_us * 1090, start_us - step_us + hour_us));
    assert_int_equal(time.time_us, start_us + hour_us);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
