// SPDX-License-Identifier: Apache-2.0
// Hosts as failure domains: placement, repair, manual moves, reports and mass outages.
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>
#include <string.h>

enum { FIRST = CATALOG_FIRST_DATA_SHARD, SHARDS = 12 };

static struct world *world;
static const char *layout;  // the host of each node, as one letter

static void begin_at(const char *hosts, uint32_t version) {
    layout = hosts;
    world = world_create_at("", version);
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 20000);
    world_join_hosts(world, hosts);
}

static void begin(const char *hosts) {
    begin_at(hosts, CLUSTER_VERSION_HOST_DOMAINS);
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static uint32_t voter_count(uint64_t shard) {
    return (uint32_t)__builtin_popcount(world_voters(world, shard));
}

static bool has_quorum_on_one_host(uint64_t shard) {
    uint32_t held['z' + 1] = {0};
    for (uint32_t node = 1; node <= strlen(layout); node++) {
        if ((world_voters(world, shard) >> node & 1) == 0) { continue; }
        if (2 * ++held[(uint8_t)layout[node - 1]] > voter_count(shard)) { return true; }
    }
    return false;
}

static uint32_t count_stacked(void) {
    uint32_t count = 0;
    for (uint64_t shard = FIRST; shard < FIRST + SHARDS; shard++) {
        count += has_quorum_on_one_host(shard);
    }
    return count;
}

static void run_and_stay_spread(uint32_t seconds) {
    for (uint32_t i = 0; i < seconds; i++) {
        world_run(world, 1);
        assert_int_equal(count_stacked(), 0);
    }
}

static struct operations_audit audit(void) {
    struct operations_audit found = {0};
    operations_audit(world->nodes[1].operations, 0, catalog_shard_count(world->catalog), &found);
    return found;
}

static void count_blocker(void *ctx, const char *text) {
    assert_non_null(strstr(text, "a quorum on host"));
    (*(uint32_t *)ctx)++;
}

static bool refuses(uint32_t a, uint32_t b, uint32_t c) {
    const struct catalog_place_shard place = {
        {FIRST},
        .target_count = 3,
        .targets = {{{a}, SHARD_VOTER}, {{b}, SHARD_VOTER}, {{c}, SHARD_VOTER}}};
    uint32_t blockers = 0;
    operations_check_hosts(world->nodes[1].operations, &place,
                           &(struct operations_listener){&blockers, .blocker = count_blocker});
    return blockers > 0;
}

TEST(test_new_shards_and_the_catalog_spread_over_hosts) {
    begin("aabbcc");
    world_keyspace(world, SHARDS, 3);
    assert_int_equal(count_stacked(), 0);
    run_and_stay_spread(200);
    assert_int_equal(voter_count(SHARD_CATALOG.v), 5);
    assert_false(has_quorum_on_one_host(SHARD_CATALOG.v));
    assert_int_equal(audit().hosts.count + audit().few_hosts.count, 0);
}

// Replicas of the previous release must place a new keyspace on the same nodes.
TEST(test_shards_of_an_older_version_are_reported_and_repaired) {
    begin_at("aabbcc", CLUSTER_VERSION_13);
    world_set(world, CATALOG_KEY_REPAIR, 0);
    world_keyspace(world, SHARDS, 3);
    world_run(world, 5);
    assert_int_equal(count_stacked(), SHARDS);
    assert_int_equal(audit().hosts.count, SHARDS);
    assert_true(world_says(world, OPERATIONS_SHARD, FIRST, "has a quorum on host"));
    world_set(world, CATALOG_KEY_REPAIR, 1);
    world_run(world, 60);
    assert_int_equal(count_stacked(), 0);
    assert_int_equal(audit().hosts.count, 0);
}

TEST(test_rebalancing_fills_new_nodes_within_their_hosts) {
    begin("abc");
    world_keyspace(world, SHARDS, 3);
    layout = "abcaab";
    world_join_hosts(world, "aab");
    run_and_stay_spread(600);
    assert_int_equal(world_holds(world, 3), SHARDS);
    for (uint32_t node = 4; node <= 6; node++) {
        assert_in_range(world_holds(world, node), 3, 7);
    }
}

TEST(test_a_dead_node_is_replaced_on_its_host) {
    begin("abcaabc");
    world_keyspace(world, SHARDS, 3);
    world->nodes[3].down = true;
    run_and_stay_spread(400);
    assert_int_equal(world_holds(world, 7), SHARDS);
}

TEST(test_shards_spread_again_when_a_host_returns) {
    begin("abcabc");
    world_keyspace(world, SHARDS, 3);
    world_run(world, 60);
    world->nodes[3].down = world->nodes[6].down = true;
    world_run(world, 400);
    assert_int_equal(count_stacked(), SHARDS);
    assert_int_equal(audit().hosts.count, 0);
    assert_in_range(audit().few_hosts.count, SHARDS, SHARDS + 1);
    world->nodes[3].down = world->nodes[6].down = false;
    world_run(world, 60);
    assert_int_equal(count_stacked(), 0);
    assert_false(has_quorum_on_one_host(SHARD_CATALOG.v));
}

TEST(test_a_decommission_waits_for_the_other_node_of_its_host) {
    begin("abcabc");
    world_keyspace(world, SHARDS, 3);
    world_run(world, 60);
    assert_int_equal(world_blockers(world, 3, CATALOG_NODE_LEAVING), 0);
    assert_int_equal(world_state(world, 6, CATALOG_NODE_DRAINED), STATUS_OK);
    assert_true(world_blockers(world, 3, CATALOG_NODE_LEAVING) > 0);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    run_and_stay_spread(60);
    assert_true(world_says(world, OPERATIONS_NODE, 3, "node 6 is not eligible: it is drained"));
    assert_int_equal(world_state(world, 6, CATALOG_NODE_LIVE), STATUS_OK);
    run_and_stay_spread(120);
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_DECOMMISSIONED);
}

TEST(test_a_manual_move_may_stack_voters_only_if_it_must) {
    begin("abcaa");
    world_keyspace(world, SHARDS, 3);
    world_run(world, 5);
    assert_false(refuses(4, 2, 3));
    assert_true(refuses(1, 2, 4));
    world->nodes[3].down = true;
    world_run(world, 40);
    assert_false(refuses(1, 2, 4));
    assert_true(refuses(1, 4, 5));
}

TEST(test_the_catalog_has_three_voters_if_five_would_stack) {
    begin("aaabb");
    world_run(world, 120);
    assert_int_equal(voter_count(SHARD_CATALOG.v), 5);
    assert_int_equal(world_state(world, 5, CATALOG_NODE_LEAVING), STATUS_OK);
    layout = "aaabbc";
    world_join_hosts(world, "c");
    for (uint32_t i = 0; i < 3; i++) {
        world_run(world, 100);
        assert_int_equal(voter_count(SHARD_CATALOG.v), 3);
        assert_false(has_quorum_on_one_host(SHARD_CATALOG.v));
    }
}

TEST(test_a_cluster_on_one_machine_has_no_violation) {
    begin("aaaaa");
    world_keyspace(world, SHARDS, 3);
    world_run(world, 200);
    assert_int_equal(audit().hosts.count + audit().few_hosts.count, 0);
    assert_false(world_says(world, OPERATIONS_ALL, 0, "host"));
    assert_false(refuses(3, 4, 5));
}

static enum catalog_node_state state_after_three_fail(const char *hosts) {
    begin(hosts);
    world_run(world, 5);
    world->nodes[7].down = world->nodes[8].down = world->nodes[9].down = true;
    world_run(world, 330);
    return world_state_of(world, 9);
}

TEST(test_one_host_is_no_mass_outage) {
    assert_int_equal(state_after_three_fail("aaabbbccc"), CATALOG_NODE_DEAD);
    teardown(state);
    assert_int_equal(state_after_three_fail("abcabcabc"), CATALOG_NODE_SUSPECT);
    teardown(state);
    assert_int_equal(state_after_three_fail("aaaaaaaaa"), CATALOG_NODE_SUSPECT);
}
