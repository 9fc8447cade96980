// SPDX-License-Identifier: Apache-2.0
// Replica moves by load, with default settings in virtual time. Every rate varies by 20%
// from second to second. A node is hot with 2,500 reads per second.
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>
#include <string.h>

enum { FIRST = CATALOG_FIRST_DATA_SHARD, MINUTE = 60, WRITES = 100, READS = 0 };

static struct world *world;
static struct prng prng;
static uint32_t rates[WORLD_SHARDS_MAX];
static uint32_t shard_count;

static void start_at(const char *regions, uint32_t shards, uint32_t version) {
    world = world_create_at(regions, version);
    prng_init(&prng, 1);
    shard_count = shards;
    world_keyspace(world, shards, 3);
    world_run(world, 3 * MINUTE);
    mark_reset_all();
}

static void start(const char *regions, uint32_t shards) {
    start_at(regions, shards, CLUSTER_VERSION_MAX);
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    memset(rates, 0, sizeof(rates));
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static const struct shard_descriptor *shard(uint32_t id) {
    return catalog_shard(world->catalog, (struct shard_id){id});
}

static void load(uint32_t id, uint32_t rate, uint32_t commit_percent) {
    rates[id] = rate;
    world->shards[id].commit_percent = commit_percent;
}

static void load_all(uint32_t rate, uint32_t commit_percent) {
    for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
        load(id, rate, commit_percent);
    }
}

// Loads the shards that have a voter on the node.
static void load_node(uint32_t node, uint32_t rate) {
    for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
        load(id, (world_voters(world, id) >> node & 1) != 0 ? rate : 0, WRITES);
    }
}

// Returns the number of moves by load.
static uint64_t run(uint32_t seconds) {
    mark_reset_all();
    world->moves = world->handovers = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
            world->shards[id].rate = rates[id] * (uint32_t)prng_between(&prng, 80, 120) / 100;
        }
        world_run(world, 1);
    }
    return mark_count("operations.move_by_load");
}

// Sizes and counts may take several cooldowns to even out.
static void expect_to_settle(void) {
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, MINUTE * UINT64_C(1000));
    (void)run(10 * MINUTE);
    (void)run(20 * MINUTE);
    assert_int_equal(world->moves, 0);
}

static uint32_t most_applied(void) {
    uint32_t most = 0;
    for (uint32_t node = 1; node <= WORLD_NODES_MAX; node++) {
        uint32_t sum = 0;
        for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
            sum += (world_voters(world, id) >> node & 1) * rates[id];
        }
        most = sum > most ? sum : most;
    }
    return most;
}

static uint32_t moving_shard(void) {
    for (uint32_t second = 0; second < 2 * MINUTE; second++) {
        (void)run(1);
        for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
            if (shard(id)->target_count > 0) { return id; }
        }
    }
    return 0;
}

static void stall_moves(bool stalls) {
    for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
        world->shards[id].is_stuck = stalls;
    }
}

// --- Convergence

TEST(test_balance_spreads_writes_over_new_nodes) {
    start("aaa", 48);
    load_all(800, WRITES);
    assert_int_equal(run(5 * MINUTE), 0);
    world_join(world, "aaaaaaaaa");
    (void)run(5 * MINUTE);
    for (uint32_t node = 1; node <= 12; node++) {
        assert_in_range(world_holds(world, node), 11, 13);
        assert_in_range(world_leads(world, node), 3, 5);
    }
    expect_to_settle();
}

// Sizes and counts are even, and would have the moves undone.
TEST(test_balance_by_size_does_not_undo_load) {
    start("aaaaaaaaaaaa", 48);
    for (uint32_t id = FIRST; id < FIRST + 48; id++) {
        world->shards[id].mib = (world_voters(world, id) & 2) != 0 ? 400 : 100;
    }
    world_set(world, CATALOG_KEY_BALANCE, 0);
    load_node(1, 3000);
    (void)run(MINUTE);
    world_set(world, CATALOG_KEY_BALANCE, 1);
    (void)run(5 * MINUTE);
    assert_in_range(most_applied(), 9000, 12000);
    expect_to_settle();
    assert_in_range(most_applied(), 9000, 12000);
}

TEST(test_balance_settles_under_any_mix_of_loads_and_sizes) {
    for (uint64_t seed = 1; seed <= 4; seed++) {
        if (seed > 1) { (void)teardown(NULL); }
        start("aaa", 12 * (uint32_t)seed);
        prng_init(&prng, seed);
        for (uint32_t id = FIRST; id < FIRST + shard_count; id++) {
            const uint32_t commit_percent = (uint32_t)prng_below(&prng, 101);
            load(id, 4000U >> prng_below(&prng, 6), commit_percent);
            world->shards[id].mib = 500U >> prng_below(&prng, 6);
        }
        world_join(world, "aaaaa");
        assert_int_not_equal(run(5 * MINUTE), 0);
        expect_to_settle();
    }
}

// --- What moves nothing

TEST(test_balance_ignores_light_and_brief_loads) {
    start("aaaaaaaaaaaa", 48);
    load_node(1, 200);
    assert_int_equal(run(10 * MINUTE), 0);
    for (uint32_t i = 0; i < 10; i++) {
        load_node(1, 3000);
        assert_int_equal(run(8), 0);
        load_node(1, 200);
        assert_int_equal(run(40), 0);
    }
    load_node(1, 3000);
    assert_int_equal(run(MINUTE - 5), 0);
    assert_int_not_equal(run(15), 0);
}

TEST(test_balance_does_not_pass_one_hot_shard_around) {
    start("aaaaaaaaaaaa", 48);
    load_all(20, WRITES);
    load(FIRST, 8000, WRITES);
    (void)run(10 * MINUTE);
    assert_int_equal(world->moves, 0);
}

TEST(test_balance_by_load_needs_the_cluster_version) {
    start_at("aaaaaaaaaaaa", 48, CLUSTER_VERSION_13);
    load_node(1, 3000);
    assert_int_equal(run(10 * MINUTE), 0);
}

TEST(test_balance_avoids_a_node_that_is_busy_with_other_work) {
    start("aaa", 6);
    load_all(1200, WRITES);
    world_set(world, CATALOG_KEY_BALANCE, 0);
    world_join(world, "a");
    world->nodes[4].other_percent = 90;
    (void)run(10);
    world_set(world, CATALOG_KEY_BALANCE, 1);
    (void)run(5 * MINUTE);
    assert_int_equal(world->moves, 0);
    world->nodes[4].other_percent = 0;
    assert_int_not_equal(run(2 * MINUTE), 0);
}

// --- Rules

TEST(test_balance_keeps_regions_and_leader_preferences) {
    start("abc", 24);
    const struct catalog_policy policy = {.allowed = "a,b,c", .leaders = "a"};
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    load_all(1000, WRITES);
    (void)run(MINUTE);
    world_join(world, "abcabdd");
    const uint32_t a = 1U << 1 | 1U << 4 | 1U << 7;
    const uint32_t regions[] = {a, a << 1, 1U << 3 | 1U << 6};
    for (uint32_t second = 0; second < 10 * MINUTE; second++) {
        (void)run(1);
        for (uint32_t id = FIRST; id < FIRST + 24; id++) {
            for (uint32_t i = 0; i < 3; i++) {
                assert_int_equal(__builtin_popcount(world_voters(world, id) & regions[i]), 1);
            }
            assert_true((a >> world->shards[id].leader & 1) != 0);
        }
    }
    assert_in_range(world_leads(world, 7), 7, 9);
    assert_in_range(world_holds(world, 6), 11, 13);
}

static void expect_successors(uint32_t first, uint32_t second) {
    struct shard_target order[SHARD_REPLICAS_MAX];
    operations_sort_successors(world->nodes[1].operations, shard(FIRST), order);
    assert_int_equal(order[0].node.v, first);
    assert_int_equal(order[1].node.v, second);
}

TEST(test_balance_moves_a_leader_with_its_replica_only_within_its_region) {
    start("aba", 1);
    world_join(world, "b");
    const struct catalog_steer steer = {
        1,
        {{shard(FIRST)->map_version,
          .place = {{FIRST}, 1, .target_count = 3, .targets = {{{2}}, {{3}}, {{4}}}}}}};
    assert_int_equal(world_steer(world, &steer), STATUS_OK);
    expect_successors(4, 2);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "a"}), STATUS_OK);
    expect_successors(3, 4);
}

TEST(test_balance_leaves_an_operators_move_alone) {
    start("aaaaaa", 2);
    struct catalog_steer steer = {
        1,
        {{shard(FIRST + 1)->map_version,
          .place = {{FIRST + 1}, 1, .target_count = 3, .targets = {{{1}}, {{2}}, {{3}}}}}}};
    assert_int_equal(world_steer(world, &steer), STATUS_OK);
    load_all(4000, WRITES);
    (void)run(10 * MINUTE);
    assert_int_equal(world_voters(world, FIRST + 1), 0x0E);
    assert_int_equal(world_voters(world, FIRST), 0x70);
}

TEST(test_balance_continues_under_a_new_controller) {
    start("aaa", 12);
    load_all(2000, WRITES);
    world_join(world, "aaaaaaaaa");
    (void)run(30);
    assert_int_not_equal(world->moves, 0);
    world->driver = 2;
    (void)run(5 * MINUTE);
    assert_in_range(most_applied(), 6000, 8000);
}

TEST(test_balance_sends_one_copy_per_busy_leader_and_lets_repairs_pass) {
    start("aaaa", 16);
    load_all(1500, WRITES);
    (void)run(MINUTE);
    stall_moves(true);
    world_join(world, "aaaaaaaa");
    (void)run(5 * MINUTE);
    uint32_t sending[WORLD_NODES_MAX + 1] = {0};
    for (uint32_t id = FIRST; id < FIRST + 16; id++) {
        world->shards[id].is_stuck = shard(id)->target_count > 0;
        sending[world->shards[id].leader] += world->shards[id].is_stuck;
    }
    for (uint32_t node = 1; node <= 4; node++) {
        assert_int_equal(sending[node], 1);
    }
    world->nodes[4].down = true;
    (void)run(6 * MINUTE);
    for (uint32_t id = FIRST; id < FIRST + 16; id++) {
        assert_true(world->shards[id].is_stuck || (world_voters(world, id) & 1U << 4) == 0);
    }
}

// Returns how many nodes lead the shards, once they commit with each other and nodes have joined.
static int leaders_of_group(uint32_t shards) {
    start("aaa", shards);
    load_all(9000 / shards, READS);
    for (uint32_t id = FIRST; id < FIRST + shards; id++) {
        world->shards[id].prepare_percent = 50;
        world->shards[id].partner = id == FIRST ? FIRST + 1 : FIRST;
    }
    world->nodes[1].other_percent = world->nodes[2].other_percent = 30;
    world->nodes[3].other_percent = 30;
    (void)run(2 * MINUTE);
    assert_int_equal(world_leads(world, world->shards[FIRST].leader), shards);
    world_join(world, "aaaaaaaaa");
    (void)run(10 * MINUTE);
    uint32_t nodes = 0;
    for (uint32_t id = FIRST; id < FIRST + shards; id++) {
        nodes |= 1U << world->shards[id].leader;
    }
    return __builtin_popcount(nodes);
}

TEST(test_balance_keeps_a_small_group_of_transactions_together) {
    assert_int_equal(leaders_of_group(2), 1);
    expect_to_settle();
}

TEST(test_balance_spreads_a_large_group_of_transactions) {
    assert_in_range(leaders_of_group(24), 10, 12);
    expect_to_settle();
}

// --- Splits

TEST(test_balance_waits_for_a_split_but_not_forever) {
    start("aaa", 2);
    load_all(4000, WRITES);
    world->shards[FIRST].awaits_split = world->shards[FIRST + 1].awaits_split = true;
    (void)run(5);
    world_join(world, "aaa");
    assert_int_equal(run(MINUTE - 10), 0);
    assert_int_equal(world->moves, 0);
    (void)run(10 * MINUTE);
    assert_int_equal(most_applied(), 4000);
}

// Returns for how many seconds a leader keeps its shard, if leading it gives that node a fault.
static uint32_t tenure(enum operations_fault fault, bool awaits_split) {
    start("aaa", 1);
    load_all(9000, WRITES);
    world->shards[FIRST].awaits_split = awaits_split;
    (void)run(2 * MINUTE);
    uint32_t seconds = 0;
    for (uint32_t turn = 0; turn < 2; turn++) {
        const uint32_t leader = world->shards[FIRST].leader;
        world->nodes[leader].health.fault = fault;
        for (seconds = 0; world->shards[FIRST].leader == leader && seconds < 10 * MINUTE;
             seconds++) {
            (void)run(1);
        }
        world->nodes[leader].health.fault = OPERATIONS_HEALTHY;
    }
    return seconds;
}

// Regression: overloaded leaders passed a hot shard on every few seconds, so it never split.
TEST(test_balance_lets_an_overloaded_leader_split_before_it_hands_over) {
    assert_in_range(tenure(OPERATIONS_FAULT_LOOP, true), MINUTE - 5, MINUTE + 5);
}

TEST(test_balance_hands_over_at_once_if_no_split_is_due) {
    assert_in_range(tenure(OPERATIONS_FAULT_LOOP, false), 1, 5);
}

TEST(test_balance_hands_over_at_once_for_a_slow_disk) {
    assert_in_range(tenure(OPERATIONS_FAULT_DISK, true), 1, 5);
}

TEST(test_balance_cancels_a_slow_move_for_a_split_once) {
    start("aaa", 2);
    load_all(4000, WRITES);
    stall_moves(true);
    world_join(world, "aaa");
    const uint32_t id = moving_shard();
    (void)run(2 * MINUTE);
    world->shards[id].awaits_split = true;
    (void)run(MINUTE - 5);
    assert_int_equal(mark_count("operations.move_yields_to_split"), 0);
    (void)run(10 * MINUTE);
    assert_int_equal(mark_count("operations.move_yields_to_split"), 1);
}

// --- Explanations

TEST(test_balance_is_explained_by_every_node) {
    start("aaaaaaaaaaaa", 48);
    load_node(1, 3000);
    const uint32_t id = moving_shard();
    (void)run(1);
    world->driver = 7;
    assert_true(world_says(world, OPERATIONS_SHARD, id, "a replica is moving from node "));
    assert_true(world_says(world, OPERATIONS_ALL, 0, "to spread load: their shard loops were"));
    (void)run(5);
    assert_true(world_says(world, OPERATIONS_SHARD, id, " ago, a replica moved from node "));
    assert_true(world_says(world, OPERATIONS_SHARD, id, "except by load"));
    assert_false(world_says(world, OPERATIONS_ALL, 0, "add nodes"));
    world_set(world, CATALOG_KEY_BALANCE, 0);
    load_all(1200, WRITES);
    (void)run(11 * MINUTE);
    assert_false(world_says(world, OPERATIONS_ALL, 0, "moved"));
    assert_true(world_says(world, OPERATIONS_ALL, 0, "add nodes to raise the throughput"));
    assert_true(world_says(world, OPERATIONS_NODE, 1, "% busy; per second, it leads "));
}
