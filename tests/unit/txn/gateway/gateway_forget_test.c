// SPDX-License-Identifier: Apache-2.0
// What a gateway does when transaction records are about to expire, or may have expired.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#define DAY_US (UINT64_C(24) * 3600 * 1000000)
enum { COMMIT_TS = 100 };

static struct world *world;
static struct client client;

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

// --- Late replies ---

static void abort_after(struct router_call *call, enum command_txn_reason reason, uint64_t us) {
    struct buf payload;
    buf_init(&payload, 1024);
    struct codec_writer w = codec_rewrite(&payload);
    command_txn_answer_encode(&w,
                              &(struct command_txn_answer){COMMAND_TXN_ABORTED, .reason = reason});
    const struct hlc_ts at = hlc_add_us(world->hlc.last, us);
    world_end(world, call,
              &(struct router_result){.certificate = {COMMAND_METHOD_LOG, .timestamp = at},
                                      .payload = buf_slice(&payload)});
    buf_deinit(&payload);
}

// The home's reply to the prepare is lost, so the gateway probes it.
static void probe_is_aborted_after(uint64_t us) {
    struct command_resolution probe;
    client_put_two(world, &client, 1, 1000);
    world_prepared(world, WORLD_B, 5);
    world_silence(world, world_prepare(world, WORLD_A, NULL), STATUS_UNKNOWN_OUTCOME);
    world_advance(world, 0);
    abort_after(world_resolve(world, WORLD_A, &probe), COMMAND_REASON_SUPERSEDED, us);
}

// Regression: recovery committed the transaction while its gateway was paused, and the home dropped
// the record a day later. The gateway then took the missing record for an abort.
TEST(test_an_abort_after_a_day_is_an_unknown_outcome) {
    probe_is_aborted_after(DAY_US);
    assert_int_equal(client.ended, 1);
    assert_int_equal(client.result.status, STATUS_UNKNOWN_OUTCOME);
}

TEST(test_a_prepare_after_a_day_has_an_unknown_outcome) {
    struct command_resolution abort;
    client_put_two(world, &client, 1, 1000);
    abort_after(world_prepare(world, WORLD_A, NULL), COMMAND_REASON_HORIZON, DAY_US);
    abort_after(world_resolve(world, WORLD_A, &abort), COMMAND_REASON_SUPERSEDED, DAY_US);
    assert_int_equal(client.result.status, STATUS_UNKNOWN_OUTCOME);
}

TEST(test_an_abort_after_an_hour_is_retried) {
    probe_is_aborted_after(DAY_US / 24);
    world_resolved(world, WORLD_B, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    world_advance(world, 100);
    world_prepared(world, WORLD_A, 20);
    world_prepared(world, WORLD_B, 21);
    assert_int_equal(client_outcome(&client).timestamp.v, 21);
}

// --- Missing FORGETs ---

static void report(struct shard_id shard, uint32_t id) {
    struct txn_id txn = {{7}};
    codec_store_u32(txn.v + 1, id);
    gateway_forget(world->gateway, shard, txn, (struct txn_attempt){50, 6},
                   (struct hlc_ts){COMMIT_TS});
}

static void answer_walk(struct shard_id shard, uint64_t closed) {
    struct command_resolution item;
    world_advance(world, 0);
    struct router_call *call = world_resolve(world, shard, &item);
    assert_int_equal(item.decision, COMMAND_DECIDE_FORGET);
    assert_int_not_equal(item.attempt.number, 50);
    assert_int_equal(call->epoch, 1);
    world_end(world, call,
              &(struct router_result){.certificate = {COMMAND_METHOD_LOG, .closed = {closed}}});
}

static void answer_whole_walk(uint64_t closed_at_c) {
    answer_walk(WORLD_A, COMMIT_TS + 1);
    answer_walk(WORLD_B, COMMIT_TS + 1);
    answer_walk(WORLD_C, closed_at_c);
}

TEST(test_all_shards_get_the_lowest_closed_timestamp) {
    gateway_raise_watermark(world->gateway, WORLD_B);
    gateway_raise_watermark(world->gateway, WORLD_C);
    answer_whole_walk(COMMIT_TS);
    const struct shard_id shards[] = {WORLD_A, WORLD_B, WORLD_C};
    for (int i = 0; i < 3; i++) {
        struct command_resolution item;
        world_advance(world, 0);
        (void)world_resolve(world, shards[i], &item);
        assert_int_equal(item.commit.v, COMMIT_TS);
        answer_walk(shards[i], COMMIT_TS + 2);
    }
    world_advance(world, 0);
    assert_int_equal(world->call_count, 0);
}

TEST(test_there_is_no_watermark_while_a_shard_is_unavailable) {
    struct command_resolution item;
    gateway_raise_watermark(world->gateway, WORLD_A);
    answer_walk(WORLD_A, COMMIT_TS);
    world_advance(world, 0);
    world_silence(world, world_resolve(world, WORLD_B, &item), STATUS_UNAVAILABLE);
    world_advance(world, 0);
    assert_int_equal(world->call_count, 0);
}

TEST(test_one_walk_serves_all_shards_of_a_keyspace) {
    report(WORLD_B, 1);
    report(WORLD_B, 1);
    report(WORLD_C, 2);
    answer_whole_walk(COMMIT_TS);
    struct command_resolution item;
    (void)world_resolve(world, WORLD_B, &item);
    assert_true(txn_attempt_equal(item.attempt, (struct txn_attempt){50, 6}));
    assert_int_equal(item.commit.v, COMMIT_TS);
    world_resolved(world, WORLD_B, COMMAND_DECIDE_FORGET, COMMAND_TXN_NONE, 0);
    world_resolved(world, WORLD_C, COMMAND_DECIDE_FORGET, COMMAND_TXN_NONE, 0);
    assert_int_equal(world->call_count, 0);
}

TEST(test_a_record_stays_while_a_shard_may_be_prepared) {
    report(WORLD_B, 1);
    answer_whole_walk(COMMIT_TS - 1);
    assert_int_equal(world->call_count, 0);
}

TEST(test_a_record_stays_while_a_shard_is_unavailable) {
    report(WORLD_A, 1);
    answer_walk(WORLD_A, COMMIT_TS);
    world_silence(world, world_find(world, COMMAND_RESOLVE, WORLD_B), STATUS_UNKNOWN_OUTCOME);
    assert_int_equal(world->call_count, 0);
}

TEST(test_waiting_records_are_bounded) {
    for (uint32_t id = 0; id < 65 * COMMAND_RESOLUTIONS_MAX; id++) {
        report(WORLD_A, id);
    }
    answer_whole_walk(COMMIT_TS);
    uint32_t entries = 0;
    for (; world->call_count > 0; entries++) {
        world_answer(world, world->calls[0], &(struct command_txn_answer){0});
    }
    assert_int_equal(entries, 64);
    report(WORLD_A, 1);
    world_advance(world, 0);  // teardown ends the walk
}
