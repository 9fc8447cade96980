// SPDX-License-Identifier: Apache-2.0
// A commit on shards A, B and C, some of whose prepares get OVERLOADED.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

static struct world *world;
static struct client client;

static int setup(void **state) {
    (void)state;
    static const uint8_t value[8 << 10];
    const struct command_mutation puts[] = {
        {COMMAND_PUT, KEY("a"), .value = slice_make(value, sizeof(value))},
        {COMMAND_PUT, .key = KEY("h")},
        {COMMAND_PUT, .key = KEY("q")}};
    world = world_create(4, 4);
    client_init(&client);
    client_commit(world, &client, 1, 5000,
                  &(struct command_commit){.mutation_count = 3, .mutations = puts});
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    client_deinit(&client);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void overload(struct shard_id shard) {
    world_silence(world, world_prepare(world, shard, NULL), STATUS_OVERLOADED);
}

static void expect_calls(uint32_t count) {
    world_advance(world, 200);
    assert_int_equal(world->call_count, count);
}

static void expect_abort(struct shard_id shard) {
    world_resolved(world, shard, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
}

static void expect_probe(struct shard_id shard) {
    world_resolved(world, shard, COMMAND_DECIDE_PROBE, COMMAND_TXN_ABORTED, 0);
}

static void expect_end(enum status status) {
    assert_int_equal(client.ended, 1);
    assert_int_equal(client.result.status, status);
}

// Regression: the attempt aborted, and so did every retry.
TEST(test_each_prepared_part_makes_room_for_one_more) {
    overload(WORLD_B);
    overload(WORLD_C);
    expect_calls(1);
    world_prepared(world, WORLD_A, 5);
    assert_null(world_find(world, COMMAND_PREPARE, WORLD_C));
    world_prepared(world, WORLD_B, 6);
    world_prepared(world, WORLD_C, 7);
    expect_end(STATUS_OK);
    assert_int_equal(client_outcome(&client).timestamp.v, 7);
}

TEST(test_a_refusal_may_arrive_after_its_cause_has_ended) {
    world_prepared(world, WORLD_A, 5);
    world_prepared(world, WORLD_B, 6);
    overload(WORLD_C);
    world_prepared(world, WORLD_C, 7);
    expect_end(STATUS_OK);
}

TEST(test_the_load_of_others_ends_the_commit) {
    overload(WORLD_B);
    world_prepared(world, WORLD_A, 5);
    overload(WORLD_B);
    overload(WORLD_C);
    expect_probe(WORLD_C);
    expect_abort(WORLD_A);
    expect_abort(WORLD_B);  // a duplicate of its prepare may still arrive
    expect_end(STATUS_OVERLOADED);
    expect_calls(0);
}

TEST(test_a_throttled_part_is_not_postponed) {
    world_end(world, world_prepare(world, WORLD_B, NULL),
              &(struct router_result){STATUS_OVERLOADED, .retry_after_ms = 70});
    expect_probe(WORLD_B);
    expect_abort(WORLD_A);
    expect_end(STATUS_OVERLOADED);
    assert_int_equal(client.result.retry_after_ms, 70);
}

// Only a prepare that holds nothing elsewhere may wait for an older transaction.
TEST(test_a_resent_part_keeps_the_wait_order) {
    overload(WORLD_B);
    world_refused(world, WORLD_A, COMMAND_REASON_LOCKED);
    expect_abort(WORLD_B);
    expect_abort(WORLD_C);
    expect_calls(1);
    assert_non_null(world_find(world, COMMAND_PREPARE_ALONE, WORLD_A));
    world_prepared(world, WORLD_A, 5);
    overload(WORLD_B);
    assert_non_null(world_find(world, COMMAND_PREPARE, WORLD_B));
}

TEST(test_a_part_does_not_wait_for_those_that_wait_for_it) {
    world_refused(world, WORLD_A, COMMAND_REASON_LOCKED);
    expect_abort(WORLD_B);
    expect_abort(WORLD_C);
    expect_calls(1);
    overload(WORLD_A);
    expect_probe(WORLD_A);
    expect_end(STATUS_OVERLOADED);
}

// The gateway has freed the prepares by then.
TEST(test_a_postponed_part_is_probed_once_the_client_has_left) {
    overload(WORLD_B);
    overload(WORLD_C);
    gateway_cancel(world->gateway, &client.call);
    expect_end(STATUS_UNKNOWN_OUTCOME);
    expect_calls(3);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_PROBE, COMMAND_TXN_PREPARED, 5);
    expect_probe(WORLD_B);
    expect_probe(WORLD_C);
    expect_abort(WORLD_A);
}
