// SPDX-License-Identifier: Apache-2.0
// The controller aligns, retries, cancels and chooses merges. The test plays the two shards.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/operations/operations.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
enum { COLD_S = 400 };

static struct world *world;
static struct buf bytes;
static struct leader {
    enum status answer;
    uint64_t drain_ns;
    uint32_t requests;
    uint8_t timeouts;
} leader;

static const struct shard_descriptor *shard(uint64_t id) {
    return catalog_shard(world->catalog, (struct shard_id){id});
}

static uint32_t shard_count(void) {
    return catalog_shard_count(world->catalog) - 1;
}

static struct codec_writer *writer(void) {
    static struct codec_writer w;
    w = codec_rewrite(&bytes);
    return &w;
}

static uint64_t apply(void) {
    const struct kit_answer answer = kit_apply(world->catalog, buf_slice(&bytes));
    assert_int_equal(answer.status, STATUS_OK);
    return answer.id;
}

static void plan(uint64_t right) {
    catalog_plan_merge_encode(writer(), shard(right)->id, shard(right)->epoch);
    apply();
}

static void cede(uint64_t right) {
    catalog_report_cede_encode(writer(), shard(right)->id, shard(right)->epoch);
    apply();
}

static void answer(struct operations_cede order) {
    const struct shard_descriptor *right = shard(order.shard.v);
    const struct shard_descriptor *left =
        catalog_shard_before(world->catalog, bytes_slice(right->start));
    assert_int_equal(world_voters(world, left->id.v), world_voters(world, right->id.v));
    assert_int_equal(left->replica_count, right->replica_count);
    assert_int_equal(left->target_count + right->target_count, 0);
    leader.requests++;
    leader.timeouts = order.timeouts;
    operations_cede_answered(world->nodes[world->driver].operations, order.shard, leader.answer,
                             SLICE_LITERAL("pinned by a backup"), world->now_ns + leader.drain_ns);
    if (leader.answer != STATUS_OK) { return; }
    world->shards[left->id.v].mib += world->shards[right->id.v].mib;
    world->shards[right->id.v] = (struct world_shard){0};
    const uint64_t epoch = left->epoch > right->epoch ? left->epoch : right->epoch;
    catalog_report_merge_encode(writer(), left->id, epoch + 1, bytes_slice(right->end));
    apply();
}

static void run(uint32_t seconds) {
    for (; seconds > 0; seconds--) {
        world_run(world, 1);
        if (world->orders.merge.v != 0) { plan(world->orders.merge.v); }
        for (uint32_t i = 0; i < world->orders.cede_count; i++) {
            answer(world->orders.cedes[i]);
        }
    }
}

static void place(struct catalog_place_shard order) {
    order.config_epoch = shard(order.shard.v)->config_epoch;
    (void)kit_place(world->catalog, &order);
    run(5);
}

#define VOTER(node) \
    { {node}, SHARD_VOTER }

// Splits shards 18 and up off shard 16, from the right.
static void split(uint8_t count) {
    for (; count > 0; count--) {
        const uint8_t key[] = {0, 0, 0, 1, 0, count};
        catalog_take_id_encode(writer());
        struct shard_split half = {{apply()}, slice_make(key, sizeof(key)), .first_leader = {1}};
        assert_true(shard_split_take_members(&half, shard(16)));
        catalog_report_split_encode(writer(), &half, shard(16)->epoch + 1,
                                    (struct shard_origin){0});
        apply();
    }
}

// Shard 16 is on nodes 1, 2 and 3, and shard 17 on nodes 1, 2 and 4.
static int setup(void **state) {
    (void)state;
    buf_init(&bytes, 1 << 16);
    leader = (struct leader){.answer = STATUS_OK};
    world = world_create("aaaaa");
    world_set(world, CATALOG_KEY_BALANCE, 0);
    world_set(world, CATALOG_KEY_RANGES_COLD_MS, UINT64_C(1000) * COLD_S);
    world_keyspace(world, 2, 3);
    run(60);
    place((struct catalog_place_shard){{16}, 0, 3, {VOTER(1), VOTER(2), VOTER(3)}});
    place((struct catalog_place_shard){{17}, 0, 3, {VOTER(1), VOTER(2), VOTER(4)}});
    return world_voters(world, 16) == world_voters(world, 17);
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void assert_refused(const char *words) {
    struct err err;
    assert_int_equal(operations_check_merge(world->nodes[2].operations, shard(17), &err),
                     STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, words));
}

TEST(test_the_right_shard_moves_and_cedes_across_a_failover) {
    place((struct catalog_place_shard){
        {16}, 0, 4, {VOTER(1), VOTER(2), VOTER(3), {{5}, SHARD_LEARNER}}});
    const uint64_t config_epoch = shard(16)->config_epoch;
    plan(17);
    run(2);
    assert_true(world_says(world, OPERATIONS_SHARD, 16, "shard 17 is merging into shard 16"));
    world->driver = 2;
    run(5);
    assert_null(shard(17));
    assert_true(world_says(world, OPERATIONS_SHARD, 17, "now belongs to shard 16"));
    assert_int_equal(shard(16)->config_epoch, config_epoch);
}

TEST(test_hopeless_merges_are_refused) {
    assert_int_equal(world_state(world, 3, CATALOG_NODE_DRAINED), STATUS_OK);
    assert_refused("node 3 cannot receive a replica: it is drained");
    catalog_alter_keyspace_encode(
        writer(),
        &(struct catalog_alter_keyspace){1, CATALOG_ALTER_NAME, .name = "restoring-k-01234567"});
    apply();
    assert_refused("being restored");
    world->shards[16].mib = world->shards[17].mib = 300;
    run(2);
    assert_refused("split again");
}

TEST(test_a_blocked_merge_is_explained_and_canceled) {
    leader.answer = STATUS_FAILED_PRECONDITION;
    plan(17);
    run(50);
    world->driver = 2;
    assert_true(world_says(world, OPERATIONS_ALL, 0, "into shard 16: pinned by a backup"));
    world->driver = 1;
    run(20);
    assert_int_equal(shard(17)->merge, SHARD_MERGE_NONE);
}

TEST(test_the_balancer_keeps_off_a_merging_pair) {
    leader.answer = STATUS_FAILED_PRECONDITION;
    run(200);
    plan(17);
    run(5);
    const uint32_t moves = world->moves;
    world_set(world, CATALOG_KEY_BALANCE, 1);
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 1000);
    run(50);
    assert_int_equal(world->moves, moves);
    run(30);
    assert_true(world->moves > moves);
}

TEST(test_drains_back_off) {
    leader = (struct leader){STATUS_ABORTED_RETRY, .drain_ns = 2 * SECOND};
    plan(17);
    run(50);
    assert_in_range(leader.requests, 3, 5);
    assert_int_equal(leader.timeouts, leader.requests - 1);
}

TEST(test_a_repair_ends_a_planned_merge) {
    leader.answer = STATUS_UNAVAILABLE;
    plan(17);
    run(10);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    run(15);
    assert_int_equal(shard(17)->merge, SHARD_MERGE_NONE);
    assert_int_equal(world_holds(world, 3), 0);
}

TEST(test_new_regions_end_a_planned_merge_that_would_leave_them) {
    world_join(world, "b");
    run(60);
    world_set(world, CATALOG_KEY_REPAIR, 0);
    place((struct catalog_place_shard){{16}, 0, 3, {VOTER(1), VOTER(2), VOTER(6)}});
    const uint32_t voters = world_voters(world, 17);
    plan(17);
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 3, .allowed = "a"}),
                     STATUS_OK);
    run(10);
    assert_non_null(shard(17));
    assert_int_equal(shard(17)->merge, SHARD_MERGE_NONE);
    assert_int_equal(world_voters(world, 17), voters);
}

TEST(test_a_ceded_shard_follows_a_repair) {
    cede(17);
    run(10);
    world->nodes[2].down = true;
    run(330);
    assert_int_equal(shard(17)->merge, SHARD_MERGE_CEDED);
    assert_int_equal(world_holds(world, 2), 0);
    assert_int_equal(world_voters(world, 17), world_voters(world, 16));
}

TEST(test_the_left_shard_moves_if_a_ceded_one_cannot) {
    const uint32_t voters = world_voters(world, 17);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_DRAINED), STATUS_OK);
    cede(17);
    run(10);
    assert_int_equal(world_voters(world, 16), voters);
    assert_int_equal(world_voters(world, 17), voters);
}

TEST(test_empty_shards_collapse_to_the_founding_ones) {
    split(50);
    run(COLD_S - 10);
    assert_int_equal(shard_count(), 52);
    world->driver = 2;
    run(COLD_S / 3);
    assert_int_equal(shard_count(), 2);
    run(2 * COLD_S);
    assert_int_equal(shard_count(), 2);
}

TEST(test_a_restored_keyspace_collapses_to_one_shard) {
    const struct catalog_create_keyspace staging = kit_keyspace("restoring-r-01234567", 4);
    assert_int_equal(kit_create(world->catalog, &staging).status, STATUS_OK);
    run(2 * COLD_S);
    assert_int_equal(shard_count(), 2 + 4);
    catalog_alter_keyspace_encode(
        writer(), &(struct catalog_alter_keyspace){2, CATALOG_ALTER_NAME, .name = "r"});
    apply();
    run(2 * COLD_S);
    assert_int_equal(shard_count(), 2 + 1);
}

TEST(test_size_and_the_setting_prevent_merges) {
    split(1);
    world->shards[16].mib = world->shards[18].mib = 64;
    run(2 * COLD_S);
    world->shards[16].mib = 63;
    run(COLD_S - 10);
    world_set(world, CATALOG_KEY_MERGES, 0);
    run(COLD_S);
    assert_non_null(shard(18));
    world_set(world, CATALOG_KEY_MERGES, 1);
    run(5);
    assert_null(shard(18));
}

// Each shard peaks at a tenth of the split threshold, so only pairs are cold.
TEST(test_a_recurring_peak_limits_merges) {
    split(7);
    run(COLD_S / 2);
    for (uint32_t peak = 2; peak-- > 0;) {
        for (uint32_t id = 16; id < 25; id++) {
            world->shards[id].rate = 250 * peak;
        }
        run(COLD_S / 4);
    }
    run(COLD_S / 2);
    assert_in_range(shard_count(), 5, 6);
    run(COLD_S);
    assert_int_equal(shard_count(), 2);
}

TEST(test_unknown_usage_is_not_cold) {
    split(1);
    world->shards[18].unreported = true;
    run(2 * COLD_S);
    world->shards[18].unreported = false;
    run(COLD_S - 10);
    assert_non_null(shard(18));
    run(30);
    assert_null(shard(18));
}

TEST(test_a_canceled_merge_waits_for_another_cold_period) {
    leader.answer = STATUS_FAILED_PRECONDITION;
    split(1);
    run(COLD_S + 30);
    assert_int_equal(kit_cancel(world->catalog, 18).status, STATUS_OK);
    leader.answer = STATUS_OK;
    run(COLD_S - 10);
    assert_non_null(shard(18));
    run(30);
    assert_null(shard(18));
}

TEST(test_a_move_for_a_merge_is_not_a_policy_violation) {
    plan(17);
    run(1);
    assert_true(shard(17)->target_count > 0);
    assert_true(world_says(world, OPERATIONS_SHARD, 17, "is merging into"));
    assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "do not match"));
}
