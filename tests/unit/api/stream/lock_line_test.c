// SPDX-License-Identifier: Apache-2.0
// The order of the calls that wait for a lock on one node.
#include "api/stream/lock_line.h"

#include "tests/lib/test.h"

#include <stdint.h>
#include <string.h>

#define NEVER UINT64_MAX
enum { A, B, C, CALLS };

static struct lock_lines lines;
static struct lock_line_entry calls[CALLS];
static uint32_t wakes[CALLS];
static uint64_t now_ns;

static void count_wake(void *ctx) {
    ++*(uint32_t *)ctx;
}

static void join_as(int call, const char *key, const char *connection) {
    calls[call] = (struct lock_line_entry){count_wake, .ctx = &wakes[call]};
    lock_line_join(&lines, &calls[call], slice_from_string(key), slice_from_string(connection),
                   now_ns);
}

static void join(int call) {
    join_as(call, "k", (const char[]){(char)('a' + call), '\0'});
}

static void leave(int call, enum lock_exit exit) {
    lock_line_leave(&lines, &calls[call], exit, now_ns);
}

static uint64_t turn(int call) {
    return lock_line_turn_ns(&calls[call]);
}

static int setup(void **state) {
    (void)state;
    memset(&lines, 0, sizeof(lines));
    memset(wakes, 0, sizeof(wakes));
    now_ns = 1;
    for (int call = 0; call < CALLS; call++) {
        join(call);
    }
    return 0;
}

static int teardown(void **state) {
    (void)state;
    for (int call = 0; call < CALLS; call++) {
        leave(call, LOCK_EXIT_DONE);
    }
    return lines.by_key != NULL;
}

TEST_FIXTURE(setup, teardown);

TEST(test_only_the_first_tries_and_wakes_only_the_next) {
    assert_int_equal(turn(A), 0);
    assert_int_equal(turn(B), NEVER);
    leave(A, LOCK_EXIT_DONE);
    assert_int_equal(turn(B), 0);
    assert_int_equal(turn(C), NEVER);
    assert_int_equal(wakes[B], 1);
    assert_int_equal(wakes[C], 0);
    join(A);
    assert_int_equal(turn(A), NEVER);
}

TEST(test_each_key_has_its_own_line) {
    leave(C, LOCK_EXIT_DONE);
    join_as(C, "other", "c");
    assert_int_equal(turn(C), 0);
    assert_int_equal(wakes[A] + wakes[B], 0);
}

TEST(test_a_client_keeps_its_place_between_calls) {
    leave(B, LOCK_EXIT_TIMEOUT);
    leave(A, LOCK_EXIT_TIMEOUT);
    assert_int_equal(turn(C), 0);
    join(A);
    join(B);
    assert_int_equal(turn(C), NEVER);
    assert_int_equal(wakes[C], 2);
    leave(A, LOCK_EXIT_DONE);
    assert_int_equal(turn(B), 0);
}

TEST(test_a_place_is_for_one_call_of_one_connection) {
    leave(A, LOCK_EXIT_TIMEOUT);
    join_as(A, "k", "stranger");
    assert_int_equal(turn(A), NEVER);
    for (int round = 0; round < 2; round++) {
        leave(A, LOCK_EXIT_DONE);
        join(A);
        assert_int_equal(turn(A), round == 0 ? 0 : NEVER);
    }
}

TEST(test_a_place_expires) {
    leave(A, LOCK_EXIT_TIMEOUT);
    now_ns += LOCK_PLACE_NS;
    join(A);
    assert_int_equal(turn(B), 0);
}

TEST(test_the_line_pauses_for_the_loser_of_a_race) {
    leave(A, LOCK_EXIT_LOST);
    assert_int_equal(turn(B), now_ns + LOCK_PAUSE_NS);
    join(A);
    assert_int_equal(turn(A), 0);
    leave(A, LOCK_EXIT_DONE);
    assert_int_equal(turn(B), 0);
}
