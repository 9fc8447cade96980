// SPDX-License-Identifier: Apache-2.0
// Many consistency checks on one node. Regression: all of them read at once, and pinned blocks.
#include "dataplane/replica/replica_internal.h"
#include "tests/lib/test.h"

enum { SHARDS = 20, LAG_SIZE = 16 << 20 };

struct state_digest {
    uint32_t slices;
};

static struct state_digest views[SHARDS];
static struct replica replicas[SHARDS];
static struct replica_table table;

static struct state_digest *digest_open(void *ctx, struct shard_id shard) {
    (void)ctx;
    views[shard.v].slices = 0;
    return &views[shard.v];
}

static enum status digest_next(void *ctx, struct state_digest *view, uint32_t size_max,
                               struct state_digest_slice *out) {
    (void)ctx;
    view->slices++;
    out->size = size_max;
    return STATUS_OK;
}

static void digest_close(void *ctx, struct state_digest *view) {
    (void)ctx, (void)view;
}

static uint64_t now_ns(void *ctx) {
    (void)ctx;
    return 0;
}

static int setup(void **state) {
    static const struct state_machine machine = {
        .digest_open = digest_open, .digest_next = digest_next, .digest_close = digest_close};
    static struct env env = {.monotonic_ns = now_ns};
    (void)state;
    table = (struct replica_table){.config = {.env = &env, .digest_lag_size = LAG_SIZE}};
    for (uint32_t i = 0; i < SHARDS; i++) {
        replicas[i] = (struct replica){.table = &table, .machine = &machine, .descriptor.id = {i}};
        assert_true(replica__walk_open(&replicas[i]));
    }
    return 0;
}

static int teardown(void **state) {
    (void)state;
    for (uint32_t i = 0; i < SHARDS; i++) {
        replica__walk_drop(&replicas[i]);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void run(uint32_t steps) {
    for (uint32_t i = 0; i < steps; i++) {
        replica__walks_on_time(&table, replica__walks_deadline(&table));
    }
}

TEST(test_two_walks_take_turns_and_the_others_wait_in_order) {
    for (uint32_t i = 1; i < SHARDS; i++) {
        assert_int_equal(views[i].slices, 0);
        run(10);
        assert_int_equal(views[0].slices, 5 * i);
        assert_int_equal(views[i].slices, 5);
        replica__walk_drop(&replicas[i]);
    }
}

TEST(test_writes_outrun_a_waiting_walk) {
    table.debt.total_size = LAG_SIZE;
    run(2);
    assert_int_equal(table.walk_count, SHARDS);
    table.debt.total_size++;
    run(1);
    assert_int_equal(table.walk_count, 2);
    assert_true(replicas[0].walk != NULL && replicas[1].walk != NULL);
}
