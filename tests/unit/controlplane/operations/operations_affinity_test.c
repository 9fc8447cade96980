// SPDX-License-Identifier: Apache-2.0
// Leaders of shards that commit together, on 3 and 12 nodes with default settings in virtual time.
// Every rate varies by 20% from second to second. 10,000 requests per second saturate a loop.
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { FIRST = CATALOG_FIRST_DATA_SHARD, MINUTE = 60, TRANSFERS = 50, TPCC = 8 };
#define TWELVE "aaaaaaaaaaaa"

static struct world *world;
static struct prng prng;
static uint32_t rates[WORLD_SHARDS_MAX];

static void start(const char *regions, uint32_t shards) {
    world = world_create(regions);
    prng_init(&prng, 1);
    world_keyspace(world, shards, 3);
    world_run(world, 40 * MINUTE);
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    memset(rates, 0, sizeof(rates));
    return 0;
}

TEST_FIXTURE(NULL, teardown);

// Makes `count` shards commit with each other, at this total rate of requests.
static void load(uint32_t first, uint32_t count, uint32_t rate, uint32_t prepare_percent) {
    for (uint32_t id = first; id < first + count; id++) {
        rates[id] = rate / count;
        world->shards[id].prepare_percent = prepare_percent;
        world->shards[id].partner = id == first ? first + 1 : first;
    }
}

// Returns the number of leadership transfers.
static uint32_t run(uint32_t seconds) {
    world->handovers = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        for (uint32_t id = FIRST; id < WORLD_SHARDS_MAX; id++) {
            world->shards[id].rate = rates[id] * (uint32_t)prng_between(&prng, 80, 120) / 100;
        }
        world_run(world, 1);
    }
    return world->handovers;
}

static int leaders_of(uint32_t first, uint32_t count) {
    uint32_t nodes = 0;
    for (uint32_t id = first; id < first + count; id++) {
        nodes |= 1U << world->shards[id].leader;
    }
    return __builtin_popcount(nodes);
}

TEST(test_affinity_gathers_on_three_nodes_even_when_saturated) {
    start("aaa", 8);
    load(FIRST, 8, 9500, TRANSFERS);
    assert_int_equal(run(20), 0);
    assert_int_equal(run(MINUTE), 5);
    assert_int_equal(leaders_of(FIRST, 8), 1);
    assert_int_equal(run(70 * MINUTE), 0);
    load(FIRST, 8, 0, 0);
    assert_int_equal(run(25 * MINUTE), 0);
    (void)run(10 * MINUTE);
    assert_int_equal(leaders_of(FIRST, 8), 3);
}

TEST(test_affinity_ignores_light_or_mostly_local_loads) {
    start("aaa", 9);
    load(FIRST, 9, 100, TRANSFERS);
    assert_int_equal(run(5 * MINUTE), 0);
    load(FIRST, 9, 6000, TPCC);
    assert_int_equal(run(5 * MINUTE), 0);
}

TEST(test_affinity_yields_to_region_preferences) {
    start("aab", 8);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "b"}), STATUS_OK);
    load(FIRST, 8, 6000, TRANSFERS);
    (void)run(2 * MINUTE);
    assert_int_equal(world_leads(world, 3), 8);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "a"}), STATUS_OK);
    (void)run(15);
    assert_int_equal(world_leads(world, 3), 0);
    (void)run(2 * MINUTE);
    assert_int_equal(leaders_of(FIRST, 8), 1);
    assert_int_equal(run(70 * MINUTE), 0);
    assert_int_equal(world_leads(world, 3), 0);
}

// Spreading leaves the busiest loop 80% of the load with 22% prepares, and 88% with 28%.
TEST(test_affinity_does_not_follow_a_mix_that_wanders) {
    start("aaa", 8);
    load(FIRST, 8, 6000, TPCC);
    assert_int_equal(run(2 * MINUTE), 0);
    uint32_t transfers = 0;
    for (uint32_t i = 0; i < 10; i++) {
        load(FIRST, 8, 6000, i % 2 == 0 ? 28 : 22);
        transfers += run(3 * MINUTE);
    }
    assert_int_equal(transfers, 5);
}

TEST(test_affinity_leaves_a_leader_where_an_operator_put_it) {
    start("aab", 8);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "a"}), STATUS_OK);
    load(FIRST, 8, 6000, TRANSFERS);
    (void)run(5 * MINUTE);
    world->shards[FIRST].leader = 3;
    world->shards[FIRST].term++;
    assert_int_equal(run(25 * MINUTE), 0);
    (void)run(10 * MINUTE);
    assert_int_equal(leaders_of(FIRST, 8), 1);
}

static bool may_split(void) {
    return !operations_blocks_split(world->nodes[world->shards[FIRST].leader].operations,
                                    (struct shard_id){FIRST});
}

TEST(test_affinity_lets_a_hot_pair_split_if_that_gains) {
    start("aaa", 2);
    load(FIRST, 2, 6000, TRANSFERS);
    (void)run(2 * MINUTE);
    assert_false(may_split());
    load(FIRST, 2, 6000, TPCC);
    (void)run(2 * MINUTE);
    assert_true(may_split());
    assert_int_equal(leaders_of(FIRST, 2), 1);
}

TEST(test_affinity_moves_groups_as_a_whole) {
    start("aaa", 12);
    for (uint32_t id = FIRST; id < FIRST + 12; id++) {
        world->shards[id].leader = 1;
        world->shards[id].term++;
        load(id - (id - FIRST) % 4, 4, 3000, TRANSFERS);
    }
    assert_int_equal(run(5 * MINUTE), 8);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(leaders_of(FIRST + 4 * i, 4), 1);
        assert_int_equal(world_leads(world, i + 1), 4);
    }
    assert_int_equal(run(70 * MINUTE), 0);
}

TEST(test_affinity_finds_another_host_and_stays_there) {
    start("aaa", 8);
    load(FIRST, 8, 6000, TRANSFERS);
    (void)run(2 * MINUTE);
    const uint32_t host = world->shards[FIRST].leader;
    world->driver = host % 3 + 1;
    assert_int_equal(world_state(world, host, CATALOG_NODE_DRAINED), STATUS_OK);
    (void)run(2 * MINUTE);
    assert_int_equal(world_leads(world, host), 0);
    assert_int_equal(leaders_of(FIRST, 8), 1);
    assert_int_equal(world_state(world, host, CATALOG_NODE_LIVE), STATUS_OK);
    assert_int_equal(run(70 * MINUTE), 0);
}

// Shards whose ids differ by four have the same voters.
TEST(test_affinity_on_twelve_nodes_needs_a_common_voter) {
    start(TWELVE, 48);
    for (uint32_t id = FIRST; id < FIRST + 48; id++) {
        const uint32_t step = id < FIRST + 24 ? 4 : 1;
        load(id, 1, 1000, TRANSFERS);
        world->shards[id].partner = (id - FIRST) / step % 2 == 0 ? id + step : id - step;
    }
    (void)run(10 * MINUTE);
    uint32_t together = 0;
    for (uint32_t id = FIRST; id < FIRST + 48; id++) {
        const uint32_t partner = world->shards[id].partner;
        const bool can = (world_voters(world, id) & world_voters(world, partner)) != 0;
        assert_int_equal(world->shards[id].leader == world->shards[partner].leader, can);
        assert_in_range(world_leads(world, world->shards[id].leader), 2, 6);
        together += can;
    }
    assert_int_equal(together, 24);
    assert_int_equal(run(70 * MINUTE), 0);
}

TEST(test_affinity_on_twelve_nodes_leaves_a_large_group_spread) {
    start(TWELVE, 48);
    load(FIRST, 48, 2000, TRANSFERS);
    assert_int_equal(run(10 * MINUTE), 0);
}

// Node 1 is a voter of all eight shards, whose other voters are spread over the cluster.
static void start_star(void) {
    start(TWELVE, 8);
    world_set(world, CATALOG_KEY_BALANCE, 0);
    for (uint32_t i = 0; i < 8; i++) {
        const struct shard_descriptor *shard =
            catalog_shard(world->catalog, (struct shard_id){FIRST + i});
        struct catalog_steer steer = {
            1,
            {{shard->map_version, .place = {shard->id, shard->config_epoch, .target_count = 3}}}};
        for (uint32_t k = 0; k < 3; k++) {
            steer.items[0].place.targets[k].node.v = k == 0 ? 1 : 2 + (2 * i + k) % 11;
        }
        assert_int_equal(world_steer(world, &steer), STATUS_OK);
    }
    (void)run(40 * MINUTE);
}

TEST(test_affinity_on_twelve_nodes_spreads_a_busy_group) {
    start_star();
    load(FIRST, 8, 1500, TRANSFERS);
    (void)run(2 * MINUTE);
    assert_int_equal(world_leads(world, 1), 8);
    load(FIRST, 8, 9500, TRANSFERS);
    assert_int_equal(run(15), 0);
    load(FIRST, 8, 1500, TRANSFERS);
    assert_int_equal(run(5 * MINUTE), 0);
    load(FIRST, 8, 9500, TRANSFERS);
    (void)run(3 * MINUTE);
    assert_in_range(leaders_of(FIRST, 8), 6, 8);
    assert_int_equal(run(70 * MINUTE), 0);
    load(FIRST, 8, 1500, TRANSFERS);
    assert_int_equal(run(25 * MINUTE), 0);
    (void)run(10 * MINUTE);
    assert_int_equal(world_leads(world, 1), 8);
}

TEST(test_affinity_does_not_flap_at_its_thresholds) {
    start_star();
    static const uint32_t LOADS[][2] = {
        {250, TRANSFERS}, {2450, TRANSFERS}, {2150, TRANSFERS}, {1500, 5}};
    for (size_t i = 0; i < sizeof(LOADS) / sizeof(LOADS[0]); i++) {
        load(FIRST, 8, LOADS[i][0], LOADS[i][1]);
        assert_in_range(run(120 * MINUTE), 0, 8);
    }
}
