// SPDX-License-Identifier: Apache-2.0
// Cross-shard commits after shard B has run out of disk space.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

static struct world *world;
static struct client client;

// Applies one mutation in A, and one in B.
static void commit(enum command_mutation_kind in_a, enum command_mutation_kind in_b) {
    static uint64_t id;
    const struct command_mutation mutations[] = {{in_a, .key = KEY("a")}, {in_b, .key = KEY("h")}};
    client_deinit(&client);
    client_init(&client);
    client_commit(world, &client, ++id, 5000,
                  &(struct command_commit){.mutation_count = 2, .mutations = mutations});
}

static struct router_call *prepare_at(struct shard_id shard) {
    struct router_call *call = world_find(world, COMMAND_PREPARE, shard);
    assert_non_null(call);
    return call;
}

static void expect_end(enum status status) {
    assert_int_equal(client.ended, 1);
    assert_int_equal(client.result.status, status);
    assert_int_equal(world->call_count, 0);
    assert_int_equal(gateway_stats(world->gateway).in_flight, 0);
}

static void refuse_with_records(struct shard_id full, struct shard_id other) {
    world_silence(world, prepare_at(full), STATUS_NO_SPACE);
    assert_int_equal(client.ended, 0);
    world_resolved(world, full, COMMAND_DECIDE_PROBE, COMMAND_TXN_ABORTED, 0);
    world_resolved(world, other, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    expect_end(STATUS_NO_SPACE);
}

static void refuse_without_records(struct shard_id full) {
    assert_int_equal(world->call_count, 1);
    world_silence(world, prepare_at(full), STATUS_NO_SPACE);
    world_advance(world, 1000);
    expect_end(STATUS_NO_SPACE);
    assert_int_equal(client.result.certificate.method, COMMAND_METHOD_NONE);
}

static int setup(void **state) {
    (void)state;
    world = world_create(4, 4);
    client_init(&client);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    client_deinit(&client);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void commit_after_b_filled(void) {
    commit(COMMAND_PUT, COMMAND_PUT);
    refuse_with_records(WORLD_B, WORLD_A);
    commit(COMMAND_PUT, COMMAND_PUT);
}

// Regression: the abort records of refused commits used up the ballast.
TEST(test_refusals_write_nothing_until_there_is_space) {
    commit_after_b_filled();
    for (int i = 0; i < 3; i++) {
        refuse_without_records(WORLD_B);
        commit(COMMAND_PUT, COMMAND_PUT);
    }
    world_prepared(world, WORLD_B, 5);
    world_prepared(world, WORLD_A, 6);
    assert_int_equal(client_outcome(&client).timestamp.v, 6);
    commit(COMMAND_PUT, COMMAND_PUT);
    (void)prepare_at(WORLD_A);
    (void)prepare_at(WORLD_B);
}

TEST(test_the_part_that_will_be_refused_goes_first) {
    commit(COMMAND_PUT, COMMAND_DELETE);
    refuse_with_records(WORLD_A, WORLD_B);
    commit(COMMAND_DELETE, COMMAND_PUT);
    world_prepared(world, WORLD_A, 5);
    refuse_with_records(WORLD_B, WORLD_A);
    commit(COMMAND_DELETE, COMMAND_PUT);
    refuse_without_records(WORLD_B);
    commit(COMMAND_PUT, COMMAND_DELETE);
    refuse_without_records(WORLD_A);

    commit(COMMAND_DELETE, COMMAND_DELETE);
    refuse_with_records(WORLD_B, WORLD_A);
    commit(COMMAND_DELETE, COMMAND_DELETE);
    refuse_without_records(WORLD_B);
}

TEST(test_a_later_refusal_needs_records) {
    commit_after_b_filled();
    world_prepared(world, WORLD_B, 5);
    refuse_with_records(WORLD_A, WORLD_B);
}

TEST(test_an_undecided_retry_stays_unknown) {
    commit_after_b_filled();
    world_answer(world, prepare_at(WORLD_B),
                 &(struct command_txn_answer){.state = COMMAND_TXN_BUSY});
    world_advance(world, 5000);
    assert_int_equal(client.result.status, STATUS_UNKNOWN_OUTCOME);
}

// Regression: clients with short deadlines used up the ballast.
TEST(test_a_timeout_writes_nothing) {
    commit_after_b_filled();
    world_advance(world, 5000);
    expect_end(STATUS_UNKNOWN_OUTCOME);

    // The router may notice the deadline first.
    commit(COMMAND_PUT, COMMAND_PUT);
    world->now_ns = prepare_at(WORLD_B)->deadline_ns;
    world_silence(world, prepare_at(WORLD_B), STATUS_UNKNOWN_OUTCOME);
    world_advance(world, 1);
    expect_end(STATUS_UNKNOWN_OUTCOME);
}

TEST(test_a_retry_gets_its_outcome) {
    commit_after_b_filled();
    struct command_prepare_view prepare;
    struct router_call *call = world_prepare(world, WORLD_B, &prepare);
    const struct command_txn_answer answer = {
        .state = COMMAND_TXN_ABORTED,
        .reason = COMMAND_REASON_SUPERSEDED,
        .has_outcome = true,
        .outcome = {.timestamp = {7}, .request_hash = prepare.request_hash}};
    world_answer(world, call, &answer);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    expect_end(STATUS_OK);
    assert_int_equal(client_outcome(&client).timestamp.v, 7);
}

TEST(test_silence_is_not_a_refusal) {
    commit_after_b_filled();
    world_silence(world, prepare_at(WORLD_B), STATUS_UNKNOWN_OUTCOME);
    world_resolved(world, WORLD_B, COMMAND_DECIDE_PROBE, COMMAND_TXN_PREPARED, 5);
    world_prepared(world, WORLD_A, 6);
    assert_int_equal(client_outcome(&client).timestamp.v, 6);
}
