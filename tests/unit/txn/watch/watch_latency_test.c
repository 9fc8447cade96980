// SPDX-License-Identifier: Apache-2.0
// When changes arrive. Messages take no time here, so any delay is a wait for a timer. The range
// spans two shards, and node 4 has no replica.
#include "tests/lib/test.h"
#include "tests/unit/txn/watch/watch_fixture.h"

TEST_FIXTURE(setup, teardown);

static bool lose_frontiers(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == PEER_FRONTIER;
}

// Regression: a change waited for the leader's heartbeat, and then for that of the idle shard.
TEST(test_a_change_waits_for_no_timer_at_any_node) {
    static const uint32_t pauses_ms[] = {0, 3, 7, 11, 17, 150, 3000};
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        open_at(node, 0);
        for (size_t i = 0; i < sizeof(pauses_ms) / sizeof(pauses_ms[0]); i++) {
            assert_string_equal(within(pauses_ms[i]), "");
            (void)put(i % 2 == 0 ? KEY("c") : KEY("x"), "1");
            assert_string_equal(within(1), "1");
        }
        watch_close(watch);
    }
    assert_int_not_equal(mark_count("changes.need_relayed"), 0);
}

// Regression: the feeds of closed watches, which linger for seconds, used up the budget.
TEST(test_closed_watches_do_not_delay_changes) {
    for (uint32_t i = 0; i < 50; i++) {
        open_at(3, 0);
        watch_close(watch);
    }
    open_at(3, 0);
    for (uint32_t i = 0; i < 200; i++) {
        (void)put(KEY("c"), "1");
        assert_string_equal(within(1), "1");
    }
}

TEST(test_a_watch_from_now_starts_without_a_timer) {
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        world_run(world, 3003);
        const uint64_t began_ns = world->now_ns;
        open_at(node, 0);
        assert_int_equal(world->now_ns - began_ns, 1000000);
        watch_close(watch);
    }
}

// The clock stands still within a step, so a turn that does not end must be failed from inside.
static uint32_t clock_reads_left;

static uint64_t read_clock_sparingly(void *ctx) {
    (void)ctx;
    assert_int_not_equal(clock_reads_left--, 0);
    return world->now_ns;
}

// Regression: each firing of a leader's timer closed one more logical tick, which set the timer
// again. The turn went on until the closed timestamp had reached the ceiling.
TEST(test_a_watcher_whose_clock_is_far_ahead_does_not_hold_the_loop) {
    enum { WATCHES = 20, CLOCK_READS_PER_STEP = 2000, AHEAD_US = 5000000 };
    struct world_node *gateway = world_node(world, 4);
    (void)put(KEY("c"), "1");  // renews the ceiling
    gateway->wall_offset_us = AHEAD_US;
    world_node(world, 1)->env.monotonic_ns = read_clock_sparingly;
    world_node(world, 2)->env.monotonic_ns = read_clock_sparingly;
    const struct watch_config config = {KEY("b"), KEY("y"),       {0},
                                        true,     UINT64_MAX / 2, .wake = wake};
    for (uint32_t ms = 0; ms < 500; ms++) {
        // Feeds pick replicas at random. Once one waits at a leader, the next fires its timer.
        if (ms < WATCHES) { watch = watch_open(&gateway->watches, &config); }
        clock_reads_left = CLOCK_READS_PER_STEP;
        world_run(world, 1);
    }
    assert_int_equal(watch_origin(watch).v, 0);
    clock_reads_left = CLOCK_READS_PER_STEP;
    assert_int_not_equal(put(KEY("c"), "1"), 0);
}

TEST(test_a_heartbeat_replaces_lost_messages) {
    open_at(3, 0);
    world->lose = lose_frontiers;
    (void)put(KEY("c"), "1");
    assert_string_equal(within(5), "");
    world->lose = NULL;
    assert_string_equal(within(45), "1");
}

TEST(test_writes_without_a_watch_cause_no_messages) {
    open_at(3, 0);
    watch_close(watch);
    world_run(world, 9000);
    const uint64_t before = mark_count("changes.closed_shared");
    (void)put(KEY("c"), "1");
    assert_int_equal(mark_count("changes.closed_shared"), before);
}

static uint64_t messages_for_writes(uint32_t count) {
    const uint64_t before =
        mark_count("changes.closed_shared") + mark_count("changes.need_relayed");
    for (uint32_t i = 0; i < count; i++) {
        (void)put(KEY("c"), "1");
        for (struct command_change change; watch_next(watch, &change);) {}
    }
    return mark_count("changes.closed_shared") + mark_count("changes.need_relayed") - before;
}

// The feeds that follow all wait on the same shards.
TEST(test_messages_do_not_multiply_with_the_watches) {
    open_at(3, 0);
    const uint64_t for_one = messages_for_writes(20);
    for (uint32_t i = 0; i < 5; i++) {
        open_at(3, 0);
    }
    assert_in_range(messages_for_writes(20), 20, for_one);
}

TEST(test_a_node_that_has_spent_its_budget_serves_changes_in_batches) {
    enum { WATCHES = 300, WRITES = 16 };
    struct watch *watches[WATCHES];
    for (size_t i = 0; i < WATCHES; i++) {
        open_at(3, 0);
        watches[i] = watch;
    }
    world_run(world, 100);
    const uint64_t before = mark_count("changes.need_relayed");
    uint32_t changes = 0;
    for (uint32_t ms = 0; ms < WRITES + 60; ms++) {
        if (ms < WRITES) {
            (void)put(KEY("c"), "1");
        } else {
            world_run(world, 1);
        }
        for (size_t i = 0; i < WATCHES; i++) {
            for (struct command_change change; watch_next(watches[i], &change);) {
                changes++;
            }
        }
    }
    assert_in_range(mark_count("changes.need_relayed") - before, 1, WRITES / 2);
    assert_int_equal(changes, WATCHES * WRITES);
}
