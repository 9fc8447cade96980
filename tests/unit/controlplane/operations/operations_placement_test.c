// SPDX-License-Identifier: Apache-2.0
// Policies, the balance of replicas and leaders, and the rest after an order by hand.
#include "controlplane/operations/operations_explain.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stddef.h>
#include <stdint.h>

enum { FIRST = CATALOG_FIRST_DATA_SHARD };

static uint32_t count_of(uint32_t set) {
    return (uint32_t)__builtin_popcount(set);
}

static uint32_t mib_on(const struct world *world, uint32_t node, uint32_t shards) {
    uint32_t mib = 0;
    for (uint32_t id = FIRST; id < FIRST + shards; id++) {
        mib += (world_voters(world, id) >> node & 1) * world->shards[id].mib;
    }
    return mib;
}

TEST(test_operations_one_node_becomes_six_and_comes_to_rest) {
    struct world *world = world_create("a");
    uint32_t share = 0;
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 20000);
    world_keyspace(world, 48, 0);
    for (uint32_t i = 0; i < 48; i++) {
        world->shards[FIRST + i].mib = 16 + 2 * (i * 5 % 9);
        share += world->shards[FIRST + i].mib / 2;
    }
    world_run(world, 5);
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "1 of 3 voters; add a node"));
    world_join(world, "bcabc");
    world_run(world, 600);
    for (uint32_t node = 1; node <= 6; node++) {
        assert_in_range(world_holds(world, node), 20, 28);
        assert_in_range(mib_on(world, node, 48), share * 4 / 5, share * 6 / 5);
        assert_in_range(world_leads(world, node), 7, 9);
    }
    for (uint32_t id = FIRST; id < FIRST + 48; id++) {
        const uint32_t voters = world_voters(world, id);
        assert_int_equal((voters | voters >> 3) & 0xe, 0xe);  // one in each region
    }
    assert_in_range(world->moves, 96, 96 + 30);
    const uint32_t before = world->moves + world->handovers;
    world_run(world, 300);
    assert_int_equal(world->moves + world->handovers, before);
    world_destroy(world);
}

TEST(test_operations_sizes_that_waver_move_nothing) {
    struct world *world = world_create("aaaaaa");
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 0);
    world_keyspace(world, 120, 3);
    for (uint32_t round = 0; round < 20; round++) {
        for (uint32_t id = FIRST; id < FIRST + 120; id++) {
            world->shards[id].mib =
                (world_voters(world, id) >> (1 + round % 6) & 1) != 0 ? 110 : 100;
        }
        world_run(world, 15);
    }
    assert_int_equal(world->moves, 0);
    world_destroy(world);
}

// Four moves are decided in one round; each has to see those before it.
TEST(test_operations_balance_counts_moves_under_way) {
    struct world *world = world_create("a");
    world_keyspace(world, 3, 1);
    world_run(world, 130);
    world_join(world, "aaaa");
    world_run(world, 30);
    assert_int_equal(world_holds(world, 1), 1);
    assert_int_equal(world->moves, 2);
    world_destroy(world);
}

// A move would only turn the gap round.
TEST(test_operations_shard_heavier_than_the_gap_stays) {
    struct world *world = world_create("aa");
    world_keyspace(world, 3, 1);
    world_run(world, 300);
    assert_int_equal(world->moves, 0);
    world_destroy(world);
}

// The widest gap is that to node 2, and the policy wants it.
TEST(test_operations_gap_of_a_policy_hides_no_other) {
    struct world *world = world_create("a");
    world_keyspace(world, 12, 1);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 1, .allowed = "a"}),
                     STATUS_OK);
    world_join(world, "ba");
    world_run(world, 300);
    assert_int_equal(world_holds(world, 2), 0);
    assert_in_range(world_holds(world, 3), 5, 6);
    world_destroy(world);
}

TEST(test_operations_follow_a_policy_and_keep_what_cannot_move) {
    struct world *world = world_create("aabbccd");
    world_keyspace(world, 12, 3);
    world_run(world, 5);
    struct catalog_policy policy = {0, 5, CATALOG_SURVIVE_REGION, "a,b,c", .leaders = "b,a"};
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    world_run(world, 300);
    for (uint32_t id = FIRST; id < FIRST + 12; id++) {
        assert_int_equal(count_of(world_voters(world, id) & 0x7e), 5);
    }
    assert_int_equal(world_holds(world, 7), 0);
    assert_int_equal(world_leads(world, 3) + world_leads(world, 4), 12);
    policy = (struct catalog_policy){0, 3, CATALOG_SURVIVE_AUTO, .allowed = "a"};
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    world_run(world, 100);
    for (uint32_t id = FIRST; id < FIRST + 12; id++) {
        assert_int_equal(count_of(world_voters(world, id)), 3);
        assert_int_equal(world_voters(world, id) & 6, 6);
    }
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "its region is not allowed"));
    world_destroy(world);
}

// Returns the voters above one in a region, and then whether region c lacks one; node n is in
// regions[n - 1].
static uint32_t faults_of(const char *regions, uint32_t voters, uint32_t bound) {
    uint32_t counts[3] = {0};
    uint32_t above = 0;
    for (uint32_t node = 1; node <= 8; node++) {
        above += (voters >> node & 1) != 0 && ++counts[regions[node - 1] - 'a'] > bound;
    }
    return 2 * above + (counts[2] == 0);
}

TEST(test_operations_placement_equals_an_exhaustive_search) {
    static const char *const layouts[] = {"aaaaaaaa", "aaaaaaab", "aaaaaabc",
                                          "aaaabbbb", "aaabbbcc", "aaaaaacc"};
    for (uint32_t i = 0; i < 12; i++) {
        const char *regions = layouts[i / 2];
        const uint32_t voters = i % 2 == 0 ? 3 : 5;
        struct world *world = world_create("aaa");
        world_keyspace(world, 2, 3);
        world_join(world, regions + 3);
        const struct catalog_policy policy = {0, voters, CATALOG_SURVIVE_REGION, .leaders = "c"};
        assert_int_equal(world_alter(world, &policy), STATUS_OK);
        world_run(world, 20);
        uint32_t best = UINT32_MAX;
        for (uint32_t set = 0; set < 1U << 9; set += 2) {
            const uint32_t faults = faults_of(regions, set, voters / 2);
            if (count_of(set) == voters && faults < best) { best = faults; }
        }
        assert_int_equal(count_of(world_voters(world, FIRST)), voters);
        assert_int_equal(faults_of(regions, world_voters(world, FIRST), voters / 2), best);
        world_destroy(world);
    }
}

TEST(test_operations_refuse_a_wrong_policy) {
    static const struct catalog_policy wrong[] = {
        {.voters = 2},
        {.voters = 11},
        {.allowed = "a,"},
        {.allowed = "a,a"},
        {.leaders = "a b"},
        {.allowed = "a", .leaders = "b"},
        {.leaders = "1,2,3,4,5,6,7,8,9"},
    };
    struct world *world = world_create("a");
    assert_int_equal(world_alter(world, &wrong[0]), STATUS_NOT_FOUND);
    world_keyspace(world, 1, 1);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_int_equal(world_alter(world, &wrong[i]), STATUS_INVALID_ARGUMENT);
    }
    world_destroy(world);
}

TEST(test_operations_let_orders_by_hand_rest) {
    struct world *world = world_create("aaa");
    world_keyspace(world, 9, 3);
    world_run(world, 200);
    const struct catalog_place_shard order = {{FIRST}, 1, 1, {{{1}, SHARD_VOTER}}};
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    for (uint32_t id = FIRST; id < FIRST + 9; id++) {
        world->shards[id].term += world->shards[id].leader != 3;
        world->shards[id].leader = 3;
    }
    world_run(world, 900);
    world->driver = 2;
    world_run(world, 880);
    assert_int_equal(world_voters(world, FIRST), 2);
    assert_in_range(world->handovers, 0, 3);  // only those that node 3 has led all along
    world_run(world, 60);
    assert_int_equal(count_of(world_voters(world, FIRST)), 3);
    assert_in_range(world_leads(world, 3), 2, 4);
    world_destroy(world);
}

TEST(test_operations_switches_stop_each_part) {
    struct world *world = world_create("a");
    world_set(world, CATALOG_KEY_REPAIR, 0);
    world_set(world, CATALOG_KEY_BALANCE, 0);
    world_set(world, CATALOG_KEY_LEADERS, 0);
    world_keyspace(world, 12, 0);
    world_join(world, "aaa");
    world_run(world, 200);
    assert_int_equal(world->moves, 0);
    assert_true(world_says(world, OPERATIONS_SHARD, FIRST, "the `repair` setting is off"));
    world_set(world, CATALOG_KEY_REPAIR, 1);
    world_run(world, 2000);
    assert_int_equal(world->moves, 24);
    assert_int_equal(world_leads(world, 1), 12);
    world_destroy(world);
}

// In an old catalog, a late report could leave a shard with more members than one order holds.
// Only repair drops them.
// Regression: rebalancing overflowed the target list with more than nine members.
TEST(test_operations_balance_skips_a_shard_with_too_many_members) {
    struct world *world = world_create_at("a", 11);
    world_set(world, CATALOG_KEY_REPAIR, 0);
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 0);
    world_keyspace(world, 4, 1);
    world_join(world, "aaaaaaaaaa");
    struct catalog_report_shard report = {.config_epoch = 2,
                                          .replica_count = SHARD_REPLICAS_MAX + 1};
    for (uint32_t i = 0; i < report.replica_count; i++) {
        report.replicas[i] =
            (struct shard_replica){{i + 1}, i == 0 ? SHARD_VOTER : SHARD_LEARNER, 1, false};
    }
    for (report.shard.v = FIRST; report.shard.v < FIRST + 4; report.shard.v++) {
        assert_int_equal(kit_report(world->catalog, &report).status, STATUS_OK);
    }
    assert_int_equal(kit_raise(world->catalog, CLUSTER_VERSION_MIN, 11).status, STATUS_OK);
    world_run(world, 200);
    assert_int_equal(world->moves, 0);
    world_set(world, CATALOG_KEY_REPAIR, 1);
    world_run(world, 200);
    assert_true(world->moves > 0);
    world_destroy(world);
}

// Orders the first shard's voters by hand, and waits for the move; bit n stands for node n.
static void place_by_hand(struct world *world, uint32_t voters) {
    struct catalog_place_shard order = {.shard = {FIRST}};
    order.config_epoch = catalog_shard(world->catalog, order.shard)->config_epoch;
    for (uint32_t node = 1; node <= WORLD_NODES_MAX; node++) {
        if ((voters >> node & 1) == 0) { continue; }
        order.targets[order.target_count++] = (struct shard_target){{node}, SHARD_VOTER};
    }
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    world_run(world, 3);
    assert_int_equal(world_voters(world, FIRST), voters);
}

// Creates one shard on the first three nodes; the other nodes join afterwards.
static struct world *world_with_policy(const char *first, const char *later,
                                       struct catalog_policy policy) {
    struct world *world = world_create(first);
    world_set(world, CATALOG_KEY_NODES_DEAD_AFTER_MS, 10000);
    world_keyspace(world, 1, 3);
    world_join(world, later);
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    world_run(world, 60);
    return world;
}

// Regression: the cooldown after a move hid a violated survival goal and delayed its fix.
TEST(test_operations_restore_survival_when_a_region_returns) {
    static const enum catalog_survive goals[] = {CATALOG_SURVIVE_REGION, CATALOG_SURVIVE_AUTO};
    for (uint32_t i = 0; i < 2; i++) {
        struct world *world =
            world_with_policy("abc", "a", (struct catalog_policy){.survive = goals[i]});
        world->nodes[3].down = true;
        world_run(world, 30);
        assert_int_equal(world_voters(world, FIRST), 0x16);
        world->driver = 2;
        world->nodes[3].down = false;
        world_run(world, 10);
        assert_int_equal(world_voters(world, FIRST) & 0xc, 0xc);
        assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "shard"));
        world_destroy(world);
    }
}

TEST(test_operations_report_a_violation_on_every_node) {
    struct world *world =
        world_with_policy("abc", "a", (struct catalog_policy){.survive = CATALOG_SURVIVE_REGION});
    world->nodes[3].down = true;
    world_run(world, 30);
    for (world->driver = 1; world->driver <= 4; world->driver *= 2) {
        assert_true(world_says(world, OPERATIONS_ALL, 0, "would not survive the loss of a region"));
        assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "region a, which has 2 of 3 voters"));
        assert_true(
            world_says(world, OPERATIONS_SHARD, FIRST, "region a, which has 2 of 3 voters"));
    }
    world_destroy(world);
}

TEST(test_operations_undo_only_manual_moves_that_violate_the_goal) {
    struct world *world = world_with_policy(
        "abc", "d", (struct catalog_policy){.survive = CATALOG_SURVIVE_REGION, .leaders = "c"});
    place_by_hand(world, 0x16);
    world_run(world, 60);
    assert_int_equal(world_voters(world, FIRST), 0x16);
    place_by_hand(world, 0x2);
    world_run(world, 10);
    assert_int_equal(count_of(world_voters(world, FIRST)), 3);
    const struct catalog_policy alone = {.voters = 1, .survive = CATALOG_SURVIVE_NODE};
    assert_int_equal(world_alter(world, &alone), STATUS_OK);
    world_run(world, 10);
    assert_true(world_says(world, OPERATIONS_ALL, 0, "needs at least 3 voters"));
    world_destroy(world);
}

TEST(test_operations_auto_goal_counts_only_allowed_regions) {
    struct world *world = world_with_policy("aaa", "abc", (struct catalog_policy){.allowed = "a"});
    place_by_hand(world, 0x16);
    assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "shard"));
    place_by_hand(world, 0x2);
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "zone z1, which has 1 of 1 voters"));
    world_destroy(world);
}

// Regression: a new catalog leader took a partial repair for a manual move, and left it at that.
TEST(test_operations_rest_keeps_extra_voters_but_not_too_few) {
    struct world *world = world_create("a");
    world_keyspace(world, 1, 1);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 5}), STATUS_OK);
    world_join(world, "aa");
    world_run(world, 60);
    assert_int_equal(world_voters(world, FIRST), 0xe);
    world->driver = 2;
    world_join(world, "aa");
    world_run(world, 10);
    assert_int_equal(world_voters(world, FIRST), 0x3e);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 3}), STATUS_OK);
    world_run(world, 10);
    place_by_hand(world, 0x3e);
    world->driver = 1;
    world_run(world, 1780);
    assert_int_equal(world_voters(world, FIRST), 0x3e);
    world_run(world, 60);
    assert_int_equal(count_of(world_voters(world, FIRST)), 3);
    world_destroy(world);
}

TEST(test_operations_reduction_rests_although_a_learner_is_added) {
    struct world *world = world_with_policy("aaa", "", (struct catalog_policy){.voters = 3});
    place_by_hand(world, 0x2);
    const uint64_t epoch = catalog_shard(world->catalog, (struct shard_id){FIRST})->config_epoch;
    const struct catalog_place_shard order = {
        {FIRST}, epoch, 2, {{{1}, SHARD_VOTER}, {{2}, SHARD_LEARNER}}};
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    world_run(world, 1700);
    assert_int_equal(world_voters(world, FIRST), 0x2);
    world_destroy(world);
}

// Regression: each repair restarted the cooldown.
TEST(test_operations_repair_does_not_renew_a_rest) {
    struct world *world = world_with_policy("aac", "aa", (struct catalog_policy){.leaders = "c"});
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 100000);
    place_by_hand(world, 0x1a);
    world_run(world, 110);
    world->nodes[3].down = true;
    world_run(world, 30);
    assert_int_equal(world_voters(world, FIRST) & 0x8, 0);
    world->nodes[3].down = false;
    world_run(world, 10);
    assert_int_equal(world_voters(world, FIRST) & 0x8, 0x8);
    world_destroy(world);
}

// All shards need node 4 for their leader, but the last one also needs it to survive.
TEST(test_operations_restore_survival_before_other_policy_moves) {
    struct world *world = world_create("abc");
    world_keyspace(world, 20, 3);
    world_join(world, "d");
    const struct catalog_place_shard order = {{FIRST + 19}, 1, 1, {{{1}, SHARD_VOTER}}};
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    world_run(world, 60);
    const struct catalog_policy policy = {.survive = CATALOG_SURVIVE_REGION, .leaders = "d"};
    assert_int_equal(world_alter(world, &policy), STATUS_OK);
    world_run(world, 5);
    assert_int_equal(count_of(world_voters(world, FIRST + 19)), 3);
    world_destroy(world);
}

// Regression: a mistyped region was accepted silently and stopped all repairs.
TEST(test_operations_repair_in_place_under_an_unknown_region) {
    struct world *world = world_with_policy("aaa", "bca", (struct catalog_policy){.allowed = "x"});
    world->nodes[3].down = true;
    world_run(world, 30);
    assert_int_equal(world_voters(world, FIRST), 0x46);
    assert_true(world_says(world, OPERATIONS_ALL, 0, "no node is in an allowed region"));
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "no node is in region \"x\""));
    world_destroy(world);
}

TEST(test_operations_list_a_shard_that_is_too_large) {
    struct world *world = world_with_policy("aaa", "", (struct catalog_policy){0});
    assert_false(world_says(world, OPERATIONS_ALL, 0, "ranges.size_max_mb"));
    world->shards[FIRST].mib = 600;
    world_run(world, 2);
    assert_true(world_says(world, OPERATIONS_ALL, 0, "600.0 MiB exceeds ranges.size_max_mb"));
    world_set(world, CATALOG_KEY_SPLITS, 0);
    assert_false(world_says(world, OPERATIONS_ALL, 0, "ranges.size_max_mb"));
    world_destroy(world);
}

static enum catalog_survive goal_missed_by_catalogue(const struct world *world) {
    struct operations_audit audit = {0};
    operations_audit(world->nodes[1].operations, 0, catalog_shard_count(world->catalog), &audit);
    return audit.catalog;
}

// Regression: a catalog quorum in one region went unreported, and its repair waited 30 s.
TEST(test_operations_report_and_repair_an_exposed_catalogue) {
    struct world *world =
        world_with_policy("abc", "a", (struct catalog_policy){.survive = CATALOG_SURVIVE_REGION});
    world->nodes[3].down = true;
    world_run(world, 90);
    assert_int_equal(world_voters(world, SHARD_CATALOG.v), 0x16);
    assert_int_equal(goal_missed_by_catalogue(world), CATALOG_SURVIVE_REGION);
    world->nodes[3].down = false;
    world_run(world, 10);
    assert_int_equal(world_voters(world, SHARD_CATALOG.v) & 0xc, 0xc);
    assert_int_equal(goal_missed_by_catalogue(world), CATALOG_SURVIVE_AUTO);
    world_destroy(world);
}

// Regression: the catalog's group could grow until one region held its quorum.
TEST(test_operations_catalogue_grows_only_if_it_still_survives) {
    struct world *world = world_with_policy("abc", "aa", (struct catalog_policy){0});
    assert_int_equal(world_voters(world, SHARD_CATALOG.v), 0xe);
    world_join(world, "b");
    world_run(world, 60);
    assert_int_equal(count_of(world_voters(world, SHARD_CATALOG.v)), 5);
    assert_false(world_says(world, OPERATIONS_SHARD, SHARD_CATALOG.v, "would not survive"));
    world_destroy(world);
}

// Regression: the replacement of a lost voter waited for catalog.grow_after_ms. It then took the
// first node that was old enough, which could give one region the quorum.
TEST(test_operations_catalogue_replaces_a_lost_voter_at_once) {
    struct world *world = world_with_policy("abc", "a", (struct catalog_policy){0});
    world_set(world, CATALOG_KEY_CATALOG_VOTERS_MAX, 3);
    world_set(world, CATALOG_KEY_CATALOG_REPLACE_AFTER_MS, 10000);
    world_join(world, "c");
    world->nodes[3].down = true;
    for (uint32_t second = 0; second < 20; second++) {
        world_run(world, 1);
        assert_int_equal(world_voters(world, SHARD_CATALOG.v) & 0x10, 0);
    }
    assert_int_equal(world_voters(world, SHARD_CATALOG.v), 0x26);
    world_destroy(world);
}

// Regression: a repair could prefer a slow disk to a healthy one.
TEST(test_operations_repair_prefers_a_healthy_disk) {
    struct world *world = world_with_policy("aab", "ba", (struct catalog_policy){.leaders = "b"});
    world->nodes[4].health.fault = OPERATIONS_FAULT_DISK;
    world->nodes[3].down = true;
    world_run(world, 30);
    assert_int_equal(world_voters(world, FIRST), 0x26);
    world->nodes[4].health.fault = OPERATIONS_HEALTHY;
    world_run(world, 10);
    assert_int_equal(world_voters(world, FIRST) & 0x10, 0x10);
    world_destroy(world);
}

// Regression: `keyspace show` reported "ok" without a quorum.
TEST(test_operations_report_unfit_voters_and_a_lost_quorum) {
    struct world *world = world_with_policy("aaa", "", (struct catalog_policy){0});
    world_set(world, CATALOG_KEY_NODES_DEAD_AFTER_MS, 300000);
    world->nodes[2].health.fault = OPERATIONS_FAULT_DISK;
    world->nodes[3].down = true;
    world_run(world, 6);
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "node 2 holds voters and has a slow"));
    assert_true(
        world_says(world, OPERATIONS_KEYSPACE, 1, "node 3 holds voters and is unreachable"));
    assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "quorum"));
    world->nodes[2].down = true;
    world_run(world, 6);
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "1 of 1 shards have no quorum"));
    world_destroy(world);
}

TEST(test_operations_list_known_regions_after_a_typo) {
    struct world *world = world_with_policy("aab", "", (struct catalog_policy){.leaders = "x,y"});
    assert_true(world_says(world, OPERATIONS_ALL, 0, "region \"x\"; known regions: a, b\n"));
    assert_true(world_says(world, OPERATIONS_KEYSPACE, 1, "region \"x\" or \"y\";"));
    assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "add a node"));
    world_destroy(world);
}
