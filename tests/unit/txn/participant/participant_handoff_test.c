// SPDX-License-Identifier: Apache-2.0
// Races for a lock in the shard that node 1 leads. Node 4 is a distant gateway.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stddef.h>

#define OWNER        "0123456789abcdef012310cc10cc10cc"
#define FORMER_OWNER "ffffffffffffffffffff10cc10cc10cc"
enum { LEADER = 1, FOLLOWER = 2, DISTANT = 4, ROUND_TRIP_MS = 40, TIMEOUT_MS = 3000 };
enum { TTL_MS = 6000 };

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

TEST_FIXTURE(setup, teardown);

static void put_if_absent(struct world_call *call, uint32_t gateway, const char *value,
                          uint64_t timeout_ms) {
    const struct command_condition absent = {COMMAND_ABSENT, .key = KEY("a")};
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .value = slice_from_string(value),
                                         .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = TTL_MS}};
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

static void begin_release(struct world_call *call, const char *value, uint64_t timeout_ms) {
    const struct command_condition held = {COMMAND_VALUE_EQUALS, KEY("a"),
                                           .value = slice_from_string(value)};
    const struct command_mutation remove = {COMMAND_DELETE, .key = KEY("a")};
    const struct command_commit commit = {
        .condition_count = 1, .conditions = &held, .mutation_count = 1, .mutations = &remove};
    world_commit(world_node(world, LEADER), call, ++last_id, timeout_ms, &commit);
}

static void release(const char *value) {
    struct world_call call;
    begin_release(&call, value, TIMEOUT_MS);
    assert_in_range(finish(&call), 0, ROUND_TRIP_MS / 4);
}

// Returns after how many milliseconds an attempt through the gateway has the result.
static uint32_t attempt(uint32_t gateway, enum status result) {
    struct world_call call;
    put_if_absent(&call, gateway, OWNER, TIMEOUT_MS);
    const uint32_t ms = finish(&call);
    assert_int_equal(call.status, result);
    return ms;
}

struct race {
    const char *value;
    uint32_t gateways[3];
    uint64_t last_late_ms;  // the last waiter starts this much later
    uint64_t hold_ms;
};

// Returns the position of the winner.
static size_t run(struct race race) {
    struct world_call calls[3];
    for (size_t i = 0; i < 3; i++) {
        world_run(world, i == 2 ? race.last_late_ms : 0);
        put_if_absent(&calls[i], race.gateways[i], race.value, TIMEOUT_MS);
    }
    uint32_t winners = 0;
    size_t winner = 0;
    for (size_t i = 0; i < 3; i++) {
        (void)finish(&calls[i]);
        winners += calls[i].status == STATUS_OK;
        winner = calls[i].status == STATUS_OK ? i : winner;
    }
    assert_int_equal(winners, 1);
    world_run(world, race.hold_ms);
    release(race.value);
    return winner;
}

static const struct race LATECOMER = {OWNER " text", {LEADER, LEADER, DISTANT}, ROUND_TRIP_MS, 0};

static bool is_delayed(const char *value, uint64_t timeout_ms) {
    struct world_call call;
    put_if_absent(&call, LEADER, value, timeout_ms);
    const uint32_t ms = finish(&call);
    assert_int_equal(call.status, STATUS_OK);
    release(value);
    return ms > ROUND_TRIP_MS / 4;
}

static void give_distant_gateway_next_turn(void) {
    assert_int_not_equal(run(LATECOMER), 2);
    assert_int_not_equal(run(LATECOMER), 2);
}

static void expect_rotation(uint64_t round_trip_ms, uint64_t hold_ms) {
    const struct race race = {OWNER, {LEADER, FOLLOWER, DISTANT}, round_trip_ms, hold_ms};
    world->far_ns = round_trip_ms * UINT64_C(1000000);
    for (size_t i = 0; i < 9; i++) {
        assert_int_equal(run(race), i % 3);
    }
}

// Regression: the first commit to reach the leader won, so a waiter on another node starved.
TEST(test_gateways_take_turns) {
    const uint64_t before = mark_count("participant.awaits_lock_turn");
    expect_rotation(ROUND_TRIP_MS, 0);
    assert_true(mark_count("participant.awaits_lock_turn") > before);
}

// Regression: no attempt waited longer than a forwarded request may, so such a gateway starved.
TEST(test_a_gateway_beyond_the_retry_interval_gets_its_turns) {
    expect_rotation(900, 0);
}

// Regression: each hand-over waited 2 ms, and cost every other gateway a failed commit.
TEST(test_quick_owners_hand_over_without_a_timer_or_a_failed_commit) {
    const uint32_t gateways[] = {LEADER, FOLLOWER, DISTANT};
    struct world_call calls[3];
    world->far_ns = 200000;
    (void)attempt(LEADER, STATUS_OK);
    (void)attempt(FOLLOWER, STATUS_CONDITION_FAILED);
    release(OWNER);
    for (size_t i = 0; i < 3; i++) {
        put_if_absent(&calls[i], gateways[i], OWNER, TIMEOUT_MS);
    }
    for (size_t i = 1; i <= 30; i++) {
        struct world_call *call = &calls[i % 3];
        assert_in_range(finish(call), 0, 1);
        assert_int_equal(call->status, STATUS_OK);
        world_run(world, 1);
        release(OWNER);
        if (i <= 27) { put_if_absent(call, gateways[i % 3], OWNER, TIMEOUT_MS); }
    }
}

TEST(test_turns_are_remembered_while_the_lock_is_held) {
    expect_rotation(ROUND_TRIP_MS, 5000);
}

TEST(test_a_missed_turn_is_kept_for_the_retry) {
    give_distant_gateway_next_turn();
    assert_true(is_delayed(OWNER, TIMEOUT_MS));
    assert_true(is_delayed(OWNER, TIMEOUT_MS));
    assert_int_equal(run(LATECOMER), 2);
}

TEST(test_a_gateway_that_stays_away_forfeits_its_turn) {
    give_distant_gateway_next_turn();
    world_run(world, 3000);
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
}

static void hold_while_distant_gateway_waits(void) {
    (void)attempt(LEADER, STATUS_OK);
    (void)attempt(DISTANT, STATUS_CONDITION_FAILED);
    release(OWNER);
    (void)attempt(LEADER, STATUS_OK);
}

static void expect_distant_gateway_to_beat(struct world_call *poll) {
    world_run(world, ROUND_TRIP_MS);
    (void)attempt(DISTANT, STATUS_OK);
    (void)finish(poll);
    assert_int_equal(poll->status, STATUS_CONDITION_FAILED);
}

// Regression: attempts on a held lock used up the next gateway's time, and then won at the release.
TEST(test_a_poller_does_not_take_the_turn_at_a_release) {
    struct world_call released;
    struct world_call poll;
    hold_while_distant_gateway_waits();
    assert_in_range(attempt(LEADER, STATUS_CONDITION_FAILED), 0, ROUND_TRIP_MS / 4);
    release(OWNER);
    (void)attempt(LEADER, STATUS_OK);  // the leader's turn
    (void)attempt(DISTANT, STATUS_CONDITION_FAILED);
    begin_release(&released, OWNER, TIMEOUT_MS);
    put_if_absent(&poll, LEADER, OWNER, TIMEOUT_MS);
    (void)finish(&released);
    expect_distant_gateway_to_beat(&poll);
}

TEST(test_an_attempt_soon_fails_if_the_new_owner_keeps_the_lock) {
    hold_while_distant_gateway_waits();
    assert_in_range(attempt(FOLLOWER, STATUS_CONDITION_FAILED), 3, 7);
    assert_in_range(attempt(FOLLOWER, STATUS_CONDITION_FAILED), 0, 1);
}

TEST(test_a_turn_is_kept_at_an_expiry) {
    struct world_call poll;
    hold_while_distant_gateway_waits();
    world_run(world, TTL_MS + 2);
    put_if_absent(&poll, LEADER, OWNER, TIMEOUT_MS);
    expect_distant_gateway_to_beat(&poll);
}

// Regression: a release that was never proposed held back all attempts for a second.
TEST(test_a_refused_release_delays_nobody) {
    struct world_call call;
    const struct world_part writer = {
        .id = 1000, .attempt = 1, .begin = hlc_from_wall(1700000000000000), .key = KEY("a")};
    hold_while_distant_gateway_waits();
    world_prepare(world_node(world, LEADER), &call, &writer, TIMEOUT_MS);
    world_run(world, 10);
    assert_int_equal(world_answer(&call).state, COMMAND_TXN_PREPARED);
    world_call_deinit(&call);
    begin_release(&call, OWNER, 20);
    world_run(world, 30);
    assert_int_equal(call.ended, 1);
    assert_int_not_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    world_resolve(world_node(world, LEADER), &call, &writer, COMMAND_DECIDE_ABORT, HLC_ZERO);
    (void)finish(&call);
    assert_in_range(attempt(LEADER, STATUS_CONDITION_FAILED), 0, ROUND_TRIP_MS / 4);
}

TEST(test_a_release_by_a_former_owner_delays_nobody) {
    struct world_call released;
    struct world_call poll;
    hold_while_distant_gateway_waits();
    begin_release(&released, FORMER_OWNER, TIMEOUT_MS);
    put_if_absent(&poll, LEADER, OWNER, TIMEOUT_MS);
    assert_in_range(finish(&poll), 0, ROUND_TRIP_MS / 4);
    (void)finish(&released);
    assert_int_equal(released.status, STATUS_CONDITION_FAILED);
}

// Regression: the leader assumed that the lock was free, and so gave nobody a turn at its expiry.
TEST(test_a_turn_outlasts_a_release_by_a_former_owner) {
    struct world_call released;
    struct world_call poll;
    hold_while_distant_gateway_waits();
    begin_release(&released, FORMER_OWNER, TIMEOUT_MS);
    (void)finish(&released);
    world_run(world, TTL_MS + 2);
    put_if_absent(&poll, LEADER, OWNER, TIMEOUT_MS);
    expect_distant_gateway_to_beat(&poll);
}

TEST(test_an_uncontended_lock_is_not_delayed) {
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
    assert_false(is_delayed(OWNER, TIMEOUT_MS));
}

TEST(test_other_values_are_not_delayed) {
    const char *const values[] = {"v", "0123456789abcdef0123456789abcdef"};
    struct race race = LATECOMER;
    for (size_t i = 0; i < 4; i++) {
        race.value = values[i / 2];
        assert_int_equal(run(race), 0);
        assert_false(is_delayed(race.value, TIMEOUT_MS));
    }
}

TEST(test_a_short_timeout_is_met) {
    give_distant_gateway_next_turn();
    (void)is_delayed(OWNER, ROUND_TRIP_MS);  // fails unless it acquires the lock
}
