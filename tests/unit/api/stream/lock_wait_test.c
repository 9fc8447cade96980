// SPDX-License-Identifier: Apache-2.0
// The steps of a call that acquires or observes a lock.
#include "api/stream/lock_wait.h"

#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>

#define MINE   "3031323334353637383910cc10cc10cc"
#define THEIRS "0123456789abcdef0123456789abcdef"
#define SECOND UINT64_C(1000000000)
#define UNTIL  (100 * SECOND)

// In these tests, both clocks count from zero.
static struct hlc_ts at(uint64_t ns) {
    return hlc_from_wall(ns / 1000);
}

static struct command_row row_of(const char *value, uint64_t version_ns, uint64_t expires_ns) {
    return (struct command_row){.found = value != NULL,
                                .value = slice_from_string(value != NULL ? value : ""),
                                .version = at(version_ns),
                                .expires = at(expires_ns)};
}

static uint64_t expect(struct lock_wait *wait, uint64_t now_ns, enum lock_step step) {
    uint64_t wake_ns = 0;
    assert_int_equal(lock_wait_next(wait, now_ns, at(now_ns), &wake_ns), step);
    return wake_ns;
}

static void reads(struct lock_wait *wait, uint64_t now_ns, const char *value, uint64_t expires_ns) {
    const struct command_row row = row_of(value, 0, expires_ns);
    expect(wait, now_ns, LOCK_READ);
    lock_wait_on_read(wait, &row, at(now_ns), now_ns);
}

static void changes(struct lock_wait *wait, uint64_t at_ns, const char *value,
                    uint64_t expires_ns) {
    const struct command_row row = row_of(value, at_ns, expires_ns);
    lock_wait_on_change(wait, &row);
}

static struct lock_wait acquisition(void) {
    struct lock_wait wait = {.until_ns = UNTIL};
    lock_value_init(&wait.mine, SLICE_LITERAL("0123456789"), SLICE_EMPTY);
    return wait;
}

static struct lock_wait waiter(uint64_t expires_ns) {
    struct lock_wait wait = acquisition();
    reads(&wait, SECOND, THEIRS, expires_ns);
    expect(&wait, SECOND, LOCK_CHECK_ID);
    lock_wait_on_id(&wait, false);
    return wait;
}

TEST(test_a_value_has_the_stored_format) {
    struct lock_value value;
    lock_value_init(&value, SLICE_LITERAL("0123456789"), SLICE_LITERAL("a b"));
    assert_true(slice_equal(slice_make(value.data, value.size), SLICE_LITERAL(MINE " a b")));
    assert_true(slice_equal(lock_value_owner(&value), SLICE_LITERAL(MINE)));
    assert_true(slice_equal(lock_value_text(&value), SLICE_LITERAL("a b")));
}

TEST(test_other_values_are_refused) {
    const char *const values[] = {"", "0123", THEIRS "x", "0123456789ABCDEF0123456789abcdef"};
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        struct lock_wait wait = {0};
        reads(&wait, SECOND, values[i], 0);
        expect(&wait, SECOND, LOCK_REFUSE);
    }
}

TEST(test_renewals_cause_no_reads_and_a_release_a_commit) {
    struct lock_wait wait = waiter(3 * SECOND);
    changes(&wait, 2 * SECOND, THEIRS, 5 * SECOND);
    expect(&wait, 4 * SECOND, LOCK_SLEEP);
    assert_int_equal(wait.turns, 1);
    changes(&wait, 4 * SECOND, NULL, 0);
    expect(&wait, 4 * SECOND, LOCK_COMMIT);
}

// Regression: such a waiter never tried, so the leader never gave it a turn.
TEST(test_a_waiter_that_missed_a_handoff_tries_anyway) {
    struct lock_wait wait = waiter(0);
    changes(&wait, 2 * SECOND, NULL, 0);
    changes(&wait, 3 * SECOND, THEIRS, 0);
    expect(&wait, 3 * SECOND, LOCK_COMMIT);
}

TEST(test_an_expiry_is_confirmed_by_a_read) {
    struct lock_wait wait = waiter(3 * SECOND);
    assert_in_range(expect(&wait, 5 * SECOND / 2, LOCK_SLEEP), 3 * SECOND, 301 * SECOND / 100);
    reads(&wait, 3 * SECOND, THEIRS, 3 * SECOND);  // the leader's clock is behind
    const uint64_t again_ns = expect(&wait, 3 * SECOND, LOCK_SLEEP);
    assert_true(again_ns > 3 * SECOND);
    reads(&wait, again_ns, NULL, 0);
    expect(&wait, again_ns, LOCK_COMMIT);
}

TEST(test_a_wait_ends_with_a_commit) {
    struct lock_wait wait = waiter(0);
    assert_int_equal(expect(&wait, SECOND, LOCK_SLEEP), UNTIL);
    expect(&wait, UNTIL, LOCK_COMMIT);
    lock_wait_on_busy(&wait);
    reads(&wait, UNTIL, NULL, 0);
    expect(&wait, UNTIL, LOCK_GIVE_UP);  // although the lock is free: the id is used up
}

TEST(test_a_resent_request_does_not_wait) {
    struct lock_wait wait = acquisition();
    reads(&wait, SECOND, THEIRS, 0);
    expect(&wait, SECOND, LOCK_CHECK_ID);
    lock_wait_on_id(&wait, true);
    expect(&wait, SECOND, LOCK_COMMIT);
}

TEST(test_an_earlier_attempt_may_win_during_the_wait) {
    struct lock_wait wait = waiter(0);
    changes(&wait, 2 * SECOND, MINE, 0);
    expect(&wait, 2 * SECOND, LOCK_CHECK_ID);
    lock_wait_on_id(&wait, false);  // it had another id, and locks are not reentrant
    changes(&wait, 3 * SECOND, MINE, 0);
    expect(&wait, 3 * SECOND, LOCK_SLEEP);
}

static struct lock_wait second_in_line(void) {
    struct lock_wait wait = acquisition();
    wait.turn_ns = UINT64_MAX;
    expect(&wait, SECOND, LOCK_CHECK_ID);
    lock_wait_on_id(&wait, false);
    assert_int_equal(expect(&wait, SECOND, LOCK_STAND_BY), UNTIL);
    return wait;
}

TEST(test_a_waiter_behind_another_only_commits_when_its_wait_ends) {
    struct lock_wait wait = second_in_line();
    expect(&wait, UNTIL, LOCK_COMMIT);
    lock_wait_on_busy(&wait);
    reads(&wait, UNTIL, THEIRS, 0);
    expect(&wait, UNTIL, LOCK_GIVE_UP);
}

TEST(test_a_waiter_behind_another_finds_its_earlier_attempt) {
    struct lock_wait wait = second_in_line();
    assert_false(lock_wait_on_owner(&wait, SLICE_LITERAL(THEIRS)));
    assert_true(lock_wait_on_owner(&wait, SLICE_LITERAL(MINE)));
    expect(&wait, SECOND, LOCK_CHECK_ID);
    lock_wait_on_id(&wait, true);
    expect(&wait, SECOND, LOCK_COMMIT);
}

TEST(test_a_handoff_during_a_standby_causes_no_commit) {
    struct lock_wait wait = waiter(0);
    changes(&wait, 2 * SECOND, NULL, 0);
    wait.turn_ns = 3 * SECOND;
    assert_int_equal(expect(&wait, 2 * SECOND, LOCK_STAND_BY), 3 * SECOND);
    reads(&wait, 3 * SECOND, "ffffffffffffffffffffffffffffffff", 0);
    expect(&wait, 3 * SECOND, LOCK_SLEEP);
}

TEST(test_a_late_change_is_ignored) {
    struct lock_wait wait = {0};
    reads(&wait, 2 * SECOND, NULL, 0);
    changes(&wait, SECOND, THEIRS, 0);
    assert_int_equal(wait.state, LOCK_FREE);
    assert_int_equal(expect(&wait, 2 * SECOND, LOCK_SLEEP), UINT64_MAX);
    lock_wait_on_gap(&wait);
    expect(&wait, 2 * SECOND, LOCK_READ);
}

TEST(test_a_wait_leaves_time_for_the_commit) {
    assert_int_equal(lock_wait_until_ns(SECOND, 5000, UINT64_MAX), 6 * SECOND);
    assert_int_equal(lock_wait_until_ns(SECOND, 60000, 11 * SECOND), 9 * SECOND);
    assert_int_equal(lock_wait_until_ns(SECOND, 60000, 3 * SECOND), 2 * SECOND);
    assert_int_equal(lock_wait_until_ns(SECOND, 60000, 0), SECOND);
}
