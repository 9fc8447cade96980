// SPDX-License-Identifier: Apache-2.0
// Where the leaders of a strict keyspace go if it names no leader regions, and once it does.
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

enum { FIRST = CATALOG_FIRST_DATA_SHARD, SHARDS = 12, HOUR = 3600, FAR_MS = 80 };

static struct world *world;

static void start(uint8_t mode, uint32_t region_trip_ms) {
    world = world_create_at("aabbcc", CLUSTER_VERSION_MAX);
    world->region_trip_ms = region_trip_ms;
    struct catalog_create_keyspace command = kit_keyspace("k", SHARDS);
    command.mode = mode;
    assert_int_equal(kit_create(world->catalog, &command).status, STATUS_OK);
    world_run(world, HOUR);
}

// Returns how many shards are led in the region of the first one.
static uint32_t led_near_first(void) {
    const uint32_t neighbor = ((world->shards[FIRST].leader - 1) ^ 1U) + 1;
    return world_leads(world, world->shards[FIRST].leader) + world_leads(world, neighbor);
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

TEST(test_leaders_follow_the_first_shard_and_stay) {
    start(SHARD_STRICT_TAG, FAR_MS);
    assert_int_equal(led_near_first(), SHARDS);
    const uint32_t former = world->shards[FIRST].leader;
    world->nodes[former].down = true;
    world_run(world, 20);
    world->nodes[former].down = false;
    world_run(world, HOUR);
    assert_int_not_equal(world->shards[FIRST].leader, former);
    assert_int_equal(led_near_first(), SHARDS);
    world->handovers = 0;
    world_run(world, HOUR);
    assert_int_equal(world->handovers, 0);
}

TEST(test_leaders_spread_over_regions_that_are_near) {
    start(SHARD_STRICT_TAG, 2);
    assert_in_range(led_near_first(), 1, SHARDS / 2);
}

// Regression: a busy moment looked like distance, so the leaders gathered and then spread again.
TEST(test_leaders_stay_during_a_short_delay) {
    start(SHARD_STRICT_TAG, 2);
    world->handovers = 0;
    for (uint32_t i = 0; i < 10; i++) {
        world->region_trip_ms = FAR_MS;
        world_run(world, 5);
        world->region_trip_ms = 2;
        world_run(world, 1);
    }
    assert_int_equal(world->handovers, 0);
}

TEST(test_leaders_of_an_ordinary_keyspace_spread) {
    start(0, FAR_MS);
    assert_in_range(led_near_first(), 1, SHARDS / 2);
}

// Regression: a transfer and a policy of the same second looked like an operator's override.
TEST(test_a_new_policy_moves_a_leader_that_has_just_arrived) {
    world = world_create_at("abc", CLUSTER_VERSION_MAX);
    world_keyspace(world, 1, 3);
    world_run(world, HOUR);
    const uint32_t former = world->shards[FIRST].leader;
    struct catalog_policy policy = {0};
    policy.leaders[0] = "abc"[former - 1];
    world->shards[FIRST].leader = former % 3 + 1;
    world->shards[FIRST].term++;
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    world_run(world, 30);
    assert_int_equal(world->shards[FIRST].leader, former);
}
