// SPDX-License-Identifier: Apache-2.0
// Shard load, leader balancing and the load history, with default settings in virtual time.
#include "controlplane/operations/operations_load.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>
#include <stdio.h>

enum { FIRST = CATALOG_FIRST_DATA_SHARD, MINUTE = 60, RANGES_MAX = 8 };

static struct world *world;
static struct buf command;
static struct operations_history *history;
static struct operations_range ranges[RANGES_MAX];
static uint32_t range_count;

static void start_at(uint32_t version, const char *regions, uint32_t shards) {
    buf_init(&command, 1 << 12);
    world = world_create_at(regions, version);
    history = operations_history_create(world->nodes[2].operations);
    world_keyspace(world, shards, 3);
    world_run(world, 3 * MINUTE);
    world->handovers = 0;
}

static void start(const char *regions, uint32_t shards) {
    start_at(CLUSTER_VERSION_MIN, regions, shards);
}

static int teardown(void **state) {
    (void)state;
    operations_history_destroy(history);
    world_destroy(world);
    buf_deinit(&command);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static const struct shard_descriptor *shard(uint64_t id) {
    return catalog_shard(world->catalog, (struct shard_id){id});
}

static struct operations_usage usage(uint64_t id) {
    return operations_usage_of(world->nodes[1].operations, shard(id));
}

static struct codec_writer *writer(void) {
    static struct codec_writer w;
    w = codec_rewrite(&command);
    return &w;
}

static uint64_t apply(void) {
    const struct kit_answer answer = kit_apply(world->catalog, buf_slice(&command));
    assert_int_equal(answer.status, STATUS_OK);
    return answer.id;
}

static uint64_t split_first(void) {
    catalog_take_id_encode(writer());
    struct shard_split split = {{apply()}, SLICE_LITERAL("\0\0\0\1\1"), .first_leader = {1}};
    assert_true(shard_split_take_members(&split, shard(FIRST)));
    catalog_report_split_encode(writer(), &split, shard(FIRST)->epoch + 1,
                                (struct shard_origin){0});
    (void)apply();
    return split.right.v;
}

static void merge_into_first(uint64_t id) {
    catalog_report_cede_encode(writer(), shard(id)->id, shard(id)->epoch);
    (void)apply();
    catalog_report_merge_encode(writer(), shard(FIRST)->id, shard(FIRST)->epoch + 1,
                                bytes_slice(shard(id)->end));
    (void)apply();
    world->shards[id] = (struct world_shard){0};
}

static void transfer(uint32_t id, uint32_t node) {
    world->shards[id].leader = node;
    world->shards[id].term++;
}

// Sets the rate of the first `count` shards that a node leads.
static void load(uint32_t node, uint32_t count, uint32_t rate) {
    for (uint32_t id = FIRST; count > 0; id++) {
        assert_true(id < WORLD_SHARDS_MAX);
        if (world->shards[id].leader != node) { continue; }
        world->shards[id].rate = rate;
        count--;
    }
}

static uint32_t rate_at(uint32_t node) {
    uint32_t rate = 0;
    for (uint32_t id = FIRST; id < WORLD_SHARDS_MAX; id++) {
        rate += world->shards[id].leader == node ? world->shards[id].rate : 0;
    }
    return rate;
}

// Runs for longer than placement.rest_ms.
static void expect_no_transfer(void) {
    world->handovers = 0;
    world_run(world, 35 * MINUTE);
    assert_int_equal(world->handovers, 0);
}

// --- Usage

TEST(test_load_is_known_only_for_the_current_range) {
    start("aaa", 3);
    world->shards[FIRST].mib = 7;
    world->shards[FIRST].rate = 2500;
    world_run(world, MINUTE);
    assert_int_equal(usage(FIRST).size, 7 << 20);
    assert_int_equal(usage(FIRST).load, operations_hot_load(world->nodes[1].operations));
    assert_true(usage(FIRST + 1).known && usage(FIRST + 1).load == 0);
    const uint64_t right = split_first();
    world->shards[FIRST].rate = 1000;
    world_run(world, 1);
    assert_false(usage(FIRST).known || usage(right).known);
    world_run(world, 5);
    assert_true(usage(FIRST).known && usage(right).known);
    assert_int_equal(usage(FIRST).rate, 1000);
    merge_into_first(right);
    assert_false(usage(FIRST).known);
    world_run(world, 5);
    assert_true(usage(FIRST).known);
}

TEST(test_load_outlasts_a_transfer_but_not_silence) {
    start("aaa", 1);
    transfer(FIRST, 2);
    load(2, 1, 900);
    world_run(world, MINUTE);
    transfer(FIRST, 3);
    for (uint32_t i = 0; i < 20; i++) {
        world_run(world, 1);
        assert_true(usage(FIRST).known);
        assert_int_equal(usage(FIRST).rate, 900);
    }
    world->nodes[3].deaf_to = 1;
    world_run(world, 20);
    assert_false(usage(FIRST).known);
}

TEST(test_load_of_a_quiet_shard_on_a_busy_follower_is_low) {
    start("aaa", 2);
    transfer(FIRST, 1);
    transfer(FIRST + 1, 2);
    load(1, 1, 9000);
    load(2, 1, 300);
    world->nodes[2].other_percent = 50;
    world_run(world, MINUTE);
    assert_in_range(usage(FIRST + 1).load / OPERATIONS_LOAD_PER_PERCENT, 3, 5);
}

// --- Leaders

// The hot leaders have just moved, so they are in their cooldown.
TEST(test_load_on_a_tenth_of_the_keys_spreads_and_stays) {
    start("aaa", 120);
    for (uint32_t id = FIRST; id < FIRST + 12; id++) {
        transfer(id, 1);
    }
    load(1, 12, 500);
    world_run(world, 2 * MINUTE);
    for (uint32_t node = 1; node <= 3; node++) {
        assert_int_equal(rate_at(node), 2000);
    }
    assert_true(mark_count("operations.shed_load") >= 8);
    expect_no_transfer();
}

TEST(test_load_stays_in_the_leader_region) {
    start("aab", 12);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "a"}), STATUS_OK);
    world_run(world, MINUTE);
    load(1, 6, 1000);
    world_run(world, 5 * MINUTE);
    assert_int_equal(rate_at(1), 3000);
    assert_int_equal(rate_at(2), 3000);
    expect_no_transfer();
}

// One node has 12% more load, and each second varies by 20%.
TEST(test_load_that_is_nearly_even_moves_nothing) {
    start("aaa", 60);
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 20 * MINUTE; i++) {
        for (uint32_t node = 1; node <= 3; node++) {
            load(node, 20, (uint32_t)prng_between(&prng, 240, 360) + (node == 1 ? 36 : 0));
        }
        world_run(world, 1);
        assert_int_equal(world->handovers, 0);
    }
}

TEST(test_load_that_is_light_or_brief_moves_nothing) {
    start("aaa", 12);
    load(1, 4, 2000);
    world_run(world, 5);
    assert_int_equal(world->handovers, 0);
    load(1, 4, 20);
    expect_no_transfer();
}

TEST(test_load_of_one_shard_does_not_circulate) {
    start("aaa", 12);
    load(1, 1, 5000);
    load(2, 2, 50);
    expect_no_transfer();
}

TEST(test_load_is_not_undone_by_count) {
    start("aaa", 15);
    for (uint32_t node = 1; node <= 3; node++) {
        load(node, 5, 400);
    }
    load(1, 1, 3000);
    world_run(world, 5 * MINUTE);
    assert_int_equal(world_leads(world, 1), 1);
    expect_no_transfer();
    for (uint32_t node = 1; node <= 3; node++) {
        load(node, world_leads(world, node), 0);
    }
    world_run(world, 5 * MINUTE);
    assert_int_equal(world_leads(world, 1), 5);
}

TEST(test_load_moves_no_leader_of_a_merging_pair) {
    start("aaa", 2);
    transfer(FIRST, 1);
    transfer(FIRST + 1, 1);
    load(1, 2, 2000);
    catalog_report_cede_encode(writer(), shard(FIRST + 1)->id, 1);
    (void)apply();
    expect_no_transfer();
}

TEST(test_load_finds_a_spare_voter_only_in_the_leader_region) {
    start("aab", 1);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.leaders = "a"}), STATUS_OK);
    transfer(FIRST, 1);
    load(1, 1, 5000);
    world_run(world, MINUTE);
    assert_int_equal(operations_right_leader(world->nodes[1].operations, shard(FIRST)).v, 2);
    world->nodes[2].other_percent = 90;
    world_run(world, MINUTE);
    assert_int_equal(operations_right_leader(world->nodes[1].operations, shard(FIRST)).v, 0);
}

// Half of the shard would reverse the gap, but a quarter will not.
TEST(test_load_splits_a_shard_that_is_too_large_to_hand_over_half) {
    start("aaa", 3);
    load(1, 1, 9000);
    load(2, 1, 5000);
    load(3, 1, 5000);
    world_run(world, MINUTE);
    assert_int_equal(world->shards[FIRST].leader, 1);
    assert_int_equal(operations_right_leader(world->nodes[1].operations, shard(FIRST)).v, 1);
}

// --- History

static void keep_range(void *ctx, const struct operations_range *range) {
    (void)ctx;
    assert_true(range_count < RANGES_MAX);
    ranges[range_count++] = *range;
}

static void record(uint32_t seconds) {
    for (uint32_t i = 0; i < seconds; i++) {
        world_run(world, 1);
        operations_history_record(history);
    }
    range_count = 0;
    operations_history_each(history, 0, RANGES_MAX, keep_range, NULL);
}

TEST(test_load_history_marks_splits_and_merges_until_they_age_out) {
    start("aaa", 2);
    record(20);
    assert_int_equal(range_count, 0);
    const uint64_t right = split_first();
    world->shards[right].rate = 700;
    record(20);
    merge_into_first(right);
    record(20);
    assert_int_equal(operations_history_length(history), 6);
    assert_int_equal(range_count, 3);
    assert_int_equal((int)ranges[1].cells[3].rate, 700);
    for (uint32_t i = 0; i < 6; i++) {
        assert_int_equal(ranges[1].cells[i].shards, i >= 2 && i <= 4);
        assert_int_equal(ranges[1].cells[i].split, i == 2);
        assert_int_equal(ranges[1].cells[i].merge, i == 4);
        assert_false(ranges[0].cells[i].split || ranges[2].cells[i].merge);
    }
    (void)split_first();
    record(29 * MINUTE + 30);
    assert_int_equal(range_count, 3);
    assert_true(ranges[1].cells[1].merge && ranges[1].cells[3].split);
    record(MINUTE);
    assert_int_equal(range_count, 0);
}

// Returns the recorded rate of a shard with 100 requests at its leader, and 35 follower reads.
static int rate_with_follower_reads(uint32_t version) {
    start_at(version, "aaa", 1);
    const struct shard_id id = {FIRST};
    const uint32_t follower = world->shards[FIRST].leader % 3 + 1;
    world->shards[FIRST].rate = 100;
    world_run(world, MINUTE);
    for (uint32_t second = 0; second < 30; second++) {
        for (uint32_t node = 1; node <= 3; node++) {
            operations_count_follower_reads(world->nodes[node].operations, id, 10);
        }
        operations_count(world->nodes[follower].operations, id, HEAT_READ, 5);
        record(1);
    }
    assert_int_equal(usage(FIRST).rate, 100);
    return (int)(ranges[0].cells[2].rate + 0.5F);
}

TEST(test_load_history_lacks_follower_reads_while_older_nodes_may_listen) {
    assert_int_equal(rate_with_follower_reads(CLUSTER_VERSION_MIN), 100);
}

// Regression: the history lacked the reads that `shard hot` counted.
TEST(test_load_history_adds_the_follower_reads_of_all_nodes) {
    assert_int_equal(rate_with_follower_reads(CLUSTER_VERSION_LOAD_MOVES), 135);
    record(20);
    assert_int_equal((int)(ranges[0].cells[4].rate + 0.5F), 100);
}

TEST(test_load_history_combines_neighbors) {
    start("aaa", 80);
    world->shards[FIRST + 10].rate = 100;
    world->shards[FIRST + 19].rate = 20;
    record(31 * MINUTE);
    assert_int_equal(range_count, RANGES_MAX);
    for (uint32_t i = 0; i < OPERATIONS_INTERVALS; i++) {
        assert_int_equal(ranges[1].cells[i].shards, 10);
        assert_int_equal((int)ranges[1].cells[i].rate, 120);
        assert_int_equal((int)ranges[2].cells[i].rate, 0);
    }
}
