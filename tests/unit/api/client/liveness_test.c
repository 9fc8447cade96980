// SPDX-License-Identifier: Apache-2.0
// The client's failure detector, in virtual ticks.
#include "api/client/liveness.h"

#include "tests/lib/test.h"

enum { NEVER = 1000, GOAL_TICKS = 1500 / LC_TICK_MS };

// A call waits for a node that answers each probe after `delay_ticks`. Returns the tick at which
// the node is left, or NEVER.
static uint32_t run(struct lc_liveness *node, uint32_t delay_ticks, bool others_answer) {
    uint32_t answer_tick = 0;
    enum lc_liveness_action action = LC_LIVENESS_WAIT;
    for (uint32_t tick = 1; tick < NEVER; tick++) {
        if (tick == answer_tick) {
            lc__liveness_answered(node);
            lc__liveness_measured(node, (uint64_t)delay_ticks * LC_TICK_MS);
        }
        node->awaited = true;
        action = lc__liveness_tick(node, others_answer && action == LC_LIVENESS_PROBE_OTHERS);
        if (action == LC_LIVENESS_LEAVE) { return tick; }
        if (action == LC_LIVENESS_PROBE && answer_tick <= tick) {
            answer_tick = tick + delay_ticks;
        }
    }
    return NEVER;
}

static uint32_t count_idle_probes(struct lc_liveness *node) {
    uint32_t count = 0;
    for (uint32_t tick = 0; tick < NEVER; tick++) {
        count += lc__liveness_tick(node, true) == LC_LIVENESS_PROBE;
    }
    return count;
}

// Regression: calls waited for a frozen node until the deadline, and then chose it again.
TEST(test_liveness_a_silent_node_is_left_until_it_answers) {
    struct lc_liveness node = {0};
    assert_in_range(run(&node, NEVER, true), 2, GOAL_TICKS);
    lc__liveness_probe_failed(&node);
    assert_true(count_idle_probes(&node) > 0);
    assert_true(node.frozen);
    lc__liveness_answered(&node);
    assert_false(node.frozen);
    assert_int_equal(count_idle_probes(&node), 0);
}

TEST(test_liveness_a_node_that_answers_probes_is_kept) {
    struct lc_liveness node = {0};
    assert_int_equal(run(&node, 1, true), NEVER);
}

TEST(test_liveness_a_stall_of_all_nodes_blames_none) {
    struct lc_liveness node = {0};
    assert_int_equal(run(&node, NEVER, false), NEVER);
    // The node need not be the first to answer after the stall.
    assert_in_range(run(&node, NEVER, true), 4, GOAL_TICKS);
}

TEST(test_liveness_the_timeout_follows_the_round_trip) {
    struct lc_liveness node = {0};
    assert_int_equal(run(&node, 3, true), NEVER);
    lc__liveness_answered(&node);
    assert_int_equal(run(&node, GOAL_TICKS, true), NEVER);
    assert_int_equal(run(&node, 1, true), NEVER);
    assert_in_range(run(&node, NEVER, true), 2, GOAL_TICKS);
}

TEST(test_liveness_one_long_freeze_does_not_hide_the_next) {
    struct lc_liveness node = {0};
    lc__liveness_measured(&node, 20000);
    assert_in_range(run(&node, NEVER, true), 2, GOAL_TICKS);
}

// Regression: each freeze made a client slower to detect the next one.
TEST(test_liveness_repeated_freezes_do_not_raise_the_timeout) {
    struct lc_liveness node = {0};
    for (uint32_t i = 0; i < 5; i++) {
        assert_in_range(run(&node, NEVER, true), 2, GOAL_TICKS);
        lc__liveness_answered(&node);
        if (!lc__liveness_measured(&node, 20000)) { assert_true(lc__liveness_measured(&node, 1)); }
    }
}
