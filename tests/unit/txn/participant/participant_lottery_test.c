// SPDX-License-Identifier: Apache-2.0
// Races for a lock in the shard that node 1 leads. Node 4 is a distant gateway.
#include "tests/unit/txn/router/router_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define OWNER "0123456789abcdef012310cc10cc10cc"
enum { LEADER = 1, DISTANT = 4, ROUND_TRIP_MS = 40, TIMEOUT_MS = 3000, RACES = 60 };

static struct world *world;
static uint64_t last_id;

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    world->far_ns = ROUND_TRIP_MS * UINT64_C(1000000);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

static void put_if_absent(struct world_call *call, uint32_t gateway, const char *value,
                          uint64_t timeout_ms) {
    const struct command_condition absent = {COMMAND_ABSENT, .key = KEY("a")};
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .value = slice_from_string(value)};
    const struct command_commit commit = {
        .condition_count = 1, .conditions = &absent, .mutation_count = 1, .mutations = &put};
    world_commit(world_node(world, gateway), call, ++last_id, timeout_ms, &commit);
}

// Returns how many simulated milliseconds that took.
static uint32_t finish(struct world_call *call) {
    uint32_t ms = 0;
    for (; call->ended == 0; ms++) {
        world_run(world, 1);
    }
    assert_true(call->status == STATUS_OK || call->status == STATUS_CONDITION_FAILED);
    world_call_deinit(call);
    return ms;
}

static void release(void) {
    struct world_call call;
    const struct command_mutation remove = {COMMAND_DELETE, .key = KEY("a")};
    world_commit(world_node(world, LEADER), &call, ++last_id, TIMEOUT_MS,
                 &(struct command_commit){.mutation_count = 1, .mutations = &remove});
    assert_in_range(finish(&call), 0, ROUND_TRIP_MS / 4);
}

// Two waiters start at the leader. Returns whether a third one wins, a round trip later.
static bool latecomer_wins(const char *value, uint64_t hold_ms) {
    struct world_call calls[3];
    put_if_absent(&calls[0], LEADER, value, TIMEOUT_MS);
    put_if_absent(&calls[1], LEADER, value, TIMEOUT_MS);
    world_run(world, ROUND_TRIP_MS);
    put_if_absent(&calls[2], DISTANT, value, TIMEOUT_MS);
    uint32_t winners = 0;
    for (size_t i = 0; i < 3; i++) {
        (void)finish(&calls[i]);
        winners += calls[i].status == STATUS_OK;
    }
    assert_int_equal(winners, 1);
    world_run(world, hold_ms);
    release();
    return calls[2].status == STATUS_OK;
}

static bool is_delayed(const char *value, uint64_t timeout_ms) {
    struct world_call call;
    put_if_absent(&call, LEADER, value, timeout_ms);
    const uint32_t ms = finish(&call);
    assert_int_equal(call.status, STATUS_OK);
    release();
    return ms > ROUND_TRIP_MS / 4;
}

// Regression: the first commit to reach the leader won, so a waiter on another node starved.
static void test_a_distant_waiter_wins_its_share(void **state) {
    (void)state;
    uint32_t wins = 0;
    for (uint32_t i = 0; i < RACES; i++) {
        wins += latecomer_wins(OWNER " text", 0);
    }
    assert_in_range(wins, RACES / 6, RACES / 2);
}

static void test_contention_is_remembered_while_the_lock_is_held(void **state) {
    (void)state;
    (void)latecomer_wins(OWNER, 11000);
    (void)latecomer_wins(OWNER, 11000);
    assert_true(is_delayed(OWNER, TIMEOUT_MS));
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
}

static void test_an_uncontended_lock_is_not_delayed(void **state) {
    (void)state;
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
}

static void test_other_values_are_not_delayed(void **state) {
    (void)state;
    const char *const values[] = {"v", "0123456789abcdef0123456789abcdef"};
    for (size_t i = 0; i < 2; i++) {
        assert_false(latecomer_wins(values[i], 0));
        assert_false(is_delayed(values[i], TIMEOUT_MS));
    }
}

static void test_a_short_timeout_is_met(void **state) {
    (void)state;
    (void)latecomer_wins(OWNER, 0);
    assert_false(is_delayed(OWNER, UINT64_C(2) * ROUND_TRIP_MS));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_a_distant_waiter_wins_its_share),
        TEST(test_contention_is_remembered_while_the_lock_is_held),
        TEST(test_an_uncontended_lock_is_not_delayed),
        TEST(test_other_values_are_not_delayed),
        TEST(test_a_short_timeout_is_met),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
