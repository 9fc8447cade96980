// SPDX-License-Identifier: Apache-2.0
// router_clock_test.c - clocks that lead this node's: one is not believed, those of a majority
// are.

#include "txn/router/router_clock.h"

#include "dataplane/base/mark.h"
#include "tests/unit/txn/router/router_world.h"

// cmocka wants these before it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define HOUR_US UINT64_C(3600000000)

static struct world *world;

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

static struct hlc_ts now_of(uint32_t number) {
    const struct world_node *node = world_node(world, number);
    return hlc_peek(&node->hlc, env_wall_us(&node->env));
}

// As it stands after its wall clock was an hour ahead, and came back.
static void put_ahead(uint32_t number) {
    hlc_adopt(&world_node(world, number)->hlc, hlc_add_us(now_of(number), HOUR_US));
}

static enum status read_by_fourth(uint64_t ms) {
    struct world_call call;
    world_read_within(world_node(world, 4), &call, KEY("a"), NULL, ms);
    world_run(world, ms + 10);
    assert_int_equal(call.ended, 1);
    const enum status st = call.status;
    world_call_deinit(&call);
    return st;
}

// What more than half have reached, whoever else claims what.
static void test_clock_of_one_moves_no_majority(void **state) {
    (void)state;
    static const struct node_id nodes[] = {{1}, {2}, {3}, {4}};
    struct router_clocks clocks = {0};
    router_clocks_heard(&clocks, nodes[0], (struct hlc_ts){900}, 10);
    router_clocks_heard(&clocks, nodes[1], (struct hlc_ts){100}, 10);
    router_clocks_heard(&clocks, nodes[2], (struct hlc_ts){200}, 10);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 3, HLC_ZERO, 0).v, 200);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 4, HLC_ZERO, 0).v, 100);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 4, (struct hlc_ts){900}, 0).v, 200);
    router_clocks_heard(&clocks, nodes[2], (struct hlc_ts){300}, 20);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 3, HLC_ZERO, 0).v, 300);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 3, HLC_ZERO, 15).v, 0);
    assert_int_equal(router_clocks_reached(&clocks, nodes, 1, HLC_ZERO, 0).v, 900);
}

// Goal: a node that joins after all clocks were ahead serves at once. It holds no replica, so no
// entry has told it.
// Regression: a node without replicas could not adopt timestamps ahead of its wall clock.
static void test_clock_of_a_majority_is_followed(void **state) {
    (void)state;
    for (uint32_t i = 1; i <= WORLD_REPLICAS; i++) {
        put_ahead(i);
    }
    assert_int_equal(read_by_fourth(100), STATUS_OK);
    assert_false(hlc_before(hlc_add_us(now_of(4), 1000000), now_of(1)));
    assert_int_equal(mark_count("router.clock_of_a_majority"), 1);
    assert_int_equal(read_by_fourth(100), STATUS_OK);
    assert_int_equal(mark_count("router.clocks_asked"), 1);
}

// A prepare is refused by the shard for a gateway that is so far behind.
static void test_clock_of_a_majority_is_followed_to_prepare(void **state) {
    (void)state;
    const struct hlc_ts begin = now_of(4);
    for (uint32_t i = 1; i <= WORLD_REPLICAS; i++) {
        put_ahead(i);
    }
    struct world_call call;
    const struct world_part part = {
        .id = 1, .attempt = 1, .begin = begin, .key = KEY("a"), .value = SLICE_LITERAL("x")};
    world_prepare(world_node(world, 4), &call, &part, 200);
    world_run(world, 210);
    assert_int_equal(call.status, STATUS_OK);
    assert_int_equal(world_answer(&call).state, COMMAND_TXN_PREPARED);
    world_call_deinit(&call);
}

// One member does not answer: two of three suffice.
static void test_clock_of_a_majority_is_known_without_the_last(void **state) {
    (void)state;
    for (uint32_t i = 1; i <= WORLD_REPLICAS; i++) {
        put_ahead(i);
    }
    world->cut = 3;
    assert_int_equal(read_by_fourth(200), STATUS_OK);
}

// Goal: one clock drags nobody, whatever its wall shows.
static void test_clock_of_one_is_refused(void **state) {
    (void)state;
    const struct hlc_ts before = now_of(4);
    put_ahead(1);
    assert_int_equal(read_by_fourth(100), STATUS_CLOCK_AHEAD);
    assert_true(hlc_before(now_of(4), hlc_add_us(before, 1000000)));
    assert_int_equal(mark_count("router.clock_of_a_majority"), 0);
}

// Goal: the only member of a control plane is one clock, too. Until it was compared, at a start or
// after a silence, it drags nobody.
static void test_clock_of_the_only_member_has_to_agree(void **state) {
    (void)state;
    const struct hlc_ts before = now_of(4);
    world->only_member = true;
    world->unmeasured = true;
    put_ahead(1);
    assert_int_not_equal(read_by_fourth(100), STATUS_OK);
    assert_true(hlc_before(now_of(4), hlc_add_us(before, 1000000)));
    assert_true(mark_count("router.clock_of_the_only_member") > 0);
    world->unmeasured = false;
    assert_int_equal(read_by_fourth(100), STATUS_OK);
    assert_false(hlc_before(hlc_add_us(now_of(4), 1000000), now_of(1)));
}

static bool lose_first_request(struct world *self, const struct world_letter *letter) {
    return letter->type == PEER_REQUEST && self->lost == 0;
}

// Goal: a request that lay about for longer than clocks may differ is refused for its timestamp,
// and sent again: no clock is wrong, and the caller hears nothing of it.
// Regression: a prepare that had waited for a second failed the clock check.
static void test_clock_of_an_old_request_is_no_reason_to_fail(void **state) {
    (void)state;
    struct world_call call;
    const struct world_part part = {
        .id = 1, .attempt = 1, .begin = now_of(4), .key = KEY("a"), .value = SLICE_LITERAL("x")};
    world->far_ns = 1000000000;  // so that the attempt is not given up meanwhile
    world->lose = lose_first_request;
    world_prepare(world_node(world, 4), &call, &part, 5000);
    struct bytes *request = bytes_ref(world->kept_request);
    world_run(world, 1500);
    assert_int_equal(world->lost, 1);
    assert_int_equal(call.ended, 0);
    assert_int_equal(participant_on_request(world_node(world, 1)->participant, (struct node_id){4},
                                            bytes_slice(request)),
                     STATUS_OK);
    world_run(world, 500);
    assert_int_equal(call.ended, 1);
    assert_int_equal(call.status, STATUS_OK);
    assert_int_equal(world_answer(&call).state, COMMAND_TXN_PREPARED);
    bytes_unref(request);
    world_call_deinit(&call);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clock_of_one_moves_no_majority),
        TEST(test_clock_of_a_majority_is_followed),
        TEST(test_clock_of_a_majority_is_followed_to_prepare),
        TEST(test_clock_of_a_majority_is_known_without_the_last),
        TEST(test_clock_of_one_is_refused),
        TEST(test_clock_of_the_only_member_has_to_agree),
        TEST(test_clock_of_an_old_request_is_no_reason_to_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
