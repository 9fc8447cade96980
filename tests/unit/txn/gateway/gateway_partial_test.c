// SPDX-License-Identifier: Apache-2.0
// Partial reads, over a router whose answers are the test's.
#include "txn/gateway/gateway_partial.h"

#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <stdint.h>
#include <string.h>

#define MS UINT64_C(1000000)

static struct world *world;
static struct router_call call;
static struct buf payload, rows, gaps;
static struct router_result ended;

static int setup(void **state) {
    (void)state;
    world = world_create(2, 2);
    buf_init(&payload, 4096);
    buf_init(&rows, 4096);
    buf_init(&gaps, 4096);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    buf_deinit(&payload);
    buf_deinit(&rows);
    buf_deinit(&gaps);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void on_done(struct router_call *done, const struct router_result *result) {
    (void)done;
    ended = *result;
    assert_int_equal(buf_append(&rows, result->payload), STATUS_OK);
    assert_int_equal(buf_append(&gaps, result->gaps), STATUS_OK);
}

static void start(enum command_kind kind, enum command_consistency consistency) {
    const struct slice keys[] = {KEY("i"), KEY("a"), KEY("h"), KEY("z")};
    const struct command_snapshot snapshot = {.consistency = consistency};
    struct codec_writer w = codec_rewrite(&payload);
    if (kind == COMMAND_READ) {
        command_read_encode(&w, &(struct command_read){snapshot, 4, keys});
    } else {
        command_scan_encode(&w, &(struct command_scan){snapshot, KEY("a"), .row_limit = 1});
    }
    call = (struct router_call){kind,
                                KEY("a"),
                                KEY("z"),
                                buf_slice(&payload),
                                .deadline_ns = world->now_ns + 1000 * MS,
                                .done = on_done,
                                .partial_ms = 400};
    ended.status = STATUS_COUNT;
    gateway_start(world->gateway, &call);
}

static struct router_call *asked(struct shard_id shard) {
    return world_find(world, call.kind == COMMAND_READ ? COMMAND_READ : COMMAND_SCAN, shard);
}

static void answer(struct shard_id shard, struct router_result result) {
    assert_non_null(asked(shard));
    world_end(world, asked(shard), &result);
    world_advance(world, 1);
}

static void fail_with(struct shard_id shard, enum status st) {
    answer(shard, (struct router_result){.status = st});
}

// Every key was deleted at the snapshot.
static void serve(struct shard_id shard, uint64_t at) {
    struct buf bytes;
    buf_init(&bytes, 256);
    struct codec_writer w = codec_rewrite(&bytes);
    command_read_row_encode(&w, &(struct command_row){.version = {at}});
    command_read_row_encode(&w, &(struct command_row){.version = {at}});
    answer(shard, (struct router_result){.certificate = {COMMAND_METHOD_LEASE, .timestamp = {at}},
                                         .payload = buf_slice(&bytes),
                                         .contact = {at}});
    buf_deinit(&bytes);
}

static void expect_rows_without_b(uint64_t at) {
    struct codec_reader r;
    assert_int_equal(ended.status, STATUS_OK);
    codec_reader_init(&r, buf_slice(&rows));
    for (uint32_t i = 0; i < 4; i++) {
        struct command_row row;
        assert_int_equal(codec_get_u8(&r), i % 2 == 0);
        assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
        assert_int_equal(row.version.v, i % 2 == 0 ? 0 : at);
    }
}

static void expect_one_gap(struct slice low, struct slice high, enum status st) {
    struct codec_reader r;
    struct gateway_gap gap;
    codec_reader_init(&r, buf_slice(&gaps));
    assert_true(gateway_gap_next(&r, &gap));
    assert_true(slice_equal(gap.start, low) && slice_equal(gap.end, high));
    assert_int_equal(gap.status, st);
    assert_int_equal(codec_finish(&r), STATUS_OK);
}

TEST(test_reachable_shards_agree_on_one_snapshot) {
    start(COMMAND_READ, COMMAND_ANY);
    fail_with(WORLD_B, STATUS_DEADLINE_EXCEEDED);
    serve(WORLD_A, 70);
    serve(WORLD_C, 50);
    assert_int_equal(world->call_count, 1);
    serve(WORLD_A, 50);
    expect_rows_without_b(50);
    expect_one_gap(KEY("h"), KEY("i\0"), STATUS_DEADLINE_EXCEEDED);
    assert_int_equal(ended.certificate.timestamp.v, 50);
    assert_int_equal(ended.certificate.method, COMMAND_METHOD_LEASE);
}

TEST(test_a_shard_that_fails_in_a_later_round_loses_its_rows) {
    start(COMMAND_READ, COMMAND_STRONG);
    const uint64_t raised = world->hlc.last.v + 100;
    assert_int_equal(asked(WORLD_B)->deadline_ns, world->now_ns + 400 * MS);
    serve(WORLD_A, 1);
    serve(WORLD_B, 1);
    world_advance(world, 397);
    answer(WORLD_C, (struct router_result){STATUS_ABORTED_RETRY, .uncertain = {raised}});
    assert_in_range(asked(WORLD_B)->deadline_ns - world->now_ns, 299 * MS, 300 * MS);
    fail_with(WORLD_B, STATUS_OVERLOADED);
    serve(WORLD_A, raised);
    serve(WORLD_C, raised);
    expect_rows_without_b(raised);
}

TEST(test_a_restart_does_not_wait_for_a_failed_shard_again) {
    start(COMMAND_READ, COMMAND_STRONG);
    fail_with(WORLD_B, STATUS_DEADLINE_EXCEEDED);
    serve(WORLD_A, 1);
    fail_with(WORLD_C, STATUS_STALE_SHARD_MAP);
    assert_null(asked(WORLD_B));
    serve(WORLD_A, 2);
    serve(WORLD_C, 2);
    expect_rows_without_b(2);
}

TEST(test_a_failed_shard_that_was_absorbed_is_no_gap) {
    start(COMMAND_PIN, COMMAND_ANY);
    fail_with(WORLD_B, STATUS_DEADLINE_EXCEEDED);
    serve(WORLD_C, 5);
    struct shard_descriptor both = *shard_map_by_id(world->map, WORLD_A);
    both.end = shard_map_by_id(world->map, WORLD_C)->start;
    both.epoch++;
    both.start = bytes_ref(both.start);
    assert_true(shard_map_put(world->map, &both));
    bytes_unref(both.start);
    fail_with(WORLD_A, STATUS_STALE_SHARD_MAP);
    serve(WORLD_A, 5);
    serve(WORLD_C, 5);
    assert_int_equal(ended.status, STATUS_OK);
    assert_int_equal(gaps.size, 0);
}

static bool is_b(const void *ctx, const struct shard_descriptor *shard) {
    (void)ctx;
    return shard_id_equal(shard->id, WORLD_B);
}

static void read_around_a_hole(enum command_kind kind) {
    shard_map_drop(world->map, is_b, NULL);
    start(kind, COMMAND_ANY);
    world_advance(world, 300);
    assert_int_equal(world->call_count, 0);
    world_advance(world, 250);
    serve(WORLD_A, 5);
    serve(WORLD_C, 5);
}

TEST(test_a_hole_in_the_map_becomes_a_gap) {
    read_around_a_hole(COMMAND_PIN);
    expect_one_gap(KEY("g"), KEY("p"), STATUS_UNAVAILABLE);
    buf_reset(&rows);
    read_around_a_hole(COMMAND_READ);
    expect_rows_without_b(5);
}

TEST(test_without_any_shard_there_is_no_snapshot) {
    world->refuse = STATUS_OVERLOADED;
    start(COMMAND_PIN, COMMAND_ANY);
    assert_int_equal(ended.status, STATUS_OK);
    assert_int_equal(ended.certificate.timestamp.v, 0);
    assert_true(gateway_gaps_are_valid(buf_slice(&gaps), 1));
    assert_false(gateway_gaps_are_valid(buf_slice(&gaps), 2));
    assert_false(gateway_gaps_are_valid(slice_make(gaps.data, gaps.size - 1), 1));
    struct gateway_gap gap;
    const struct command_scan scan = {.start = KEY("b"), .end = KEY("k"), .reverse = true};
    assert_true(gateway_gaps_first(buf_slice(&gaps), &scan, &gap));
    assert_true(slice_equal(gap.start, KEY("g")) && slice_equal(gap.end, KEY("k")));
}

TEST(test_errors_of_the_request_or_the_keyspace_fail_the_read) {
    start(COMMAND_READ, COMMAND_STRONG);
    fail_with(WORLD_A, STATUS_CLOCK_AHEAD);
    assert_int_equal(ended.status, STATUS_CLOCK_AHEAD);
    start(COMMAND_READ, COMMAND_STRONG);
    answer(WORLD_A, (struct router_result){STATUS_UNAVAILABLE, .barrier = COMMAND_BARRIER_SEAL});
    assert_int_equal(ended.status, STATUS_UNAVAILABLE);
}
