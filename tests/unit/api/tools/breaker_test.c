// SPDX-License-Identifier: Apache-2.0
// Which failures count against a message, and what is sent while the endpoint seems down.
#include "api/tools/send/sink/breaker.h"

#include "tests/lib/test.h"

#include <stdint.h>

enum { CONCURRENCY = 32, KEYS = 20, GOOD = 1000 };

struct fixture {
    struct breaker breaker;
    uint64_t now_ns;
};

static int set_up(void **state) {
    struct fixture *f = *state = test_calloc(1, sizeof(*f));
    breaker_init(&f->breaker, CONCURRENCY);
    return 0;
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    breaker_deinit(&f->breaker);
    test_free(f);
    return 0;
}

TEST_FIXTURE(set_up, tear_down);

static void advance(struct fixture *f, uint64_t ms) {
    f->now_ns += ms * 1000000;
}

static enum breaker_action step(struct fixture *f, struct breaker_attempt *attempt) {
    return breaker_step(&f->breaker, attempt, ++f->now_ns);
}

static enum breaker_action decide(struct fixture *f, struct breaker_attempt *attempt) {
    for (;; advance(f, 10)) {
        const enum breaker_action action = step(f, attempt);
        if (action != BREAKER_WAIT) { return action; }
    }
}

static struct breaker_attempt receive(const struct fixture *f, uint64_t message) {
    return (struct breaker_attempt){.message = message, .key = message, .received_ns = f->now_ns};
}

static enum breaker_action offer(struct fixture *f, uint64_t message) {
    struct breaker_attempt attempt = receive(f, message);
    return decide(f, &attempt);
}

// Redelivers the message until it is sent.
static struct breaker_attempt start(struct fixture *f, uint64_t message) {
    for (;;) {
        struct breaker_attempt attempt = receive(f, message);
        if (decide(f, &attempt) == BREAKER_SEND) { return attempt; }
    }
}

static enum breaker_action finish(struct fixture *f, struct breaker_attempt attempt,
                                  enum breaker_result result) {
    attempt.result = result;
    return decide(f, &attempt);
}

static enum breaker_action deliver(struct fixture *f, uint64_t message,
                                   enum breaker_result result) {
    return finish(f, start(f, message), result);
}

static void succeed(struct fixture *f) {
    assert_int_equal(deliver(f, GOOD, BREAKER_DELIVERED), BREAKER_ACKNOWLEDGE);
}

static void fail_all(struct fixture *f, enum breaker_result result, enum breaker_action expected) {
    for (uint64_t message = 1; message <= KEYS; message++) {
        assert_int_equal(deliver(f, message, result), expected);
    }
}

// Regression: minutes of HTTP 404 dead-lettered messages, and their successors passed them.
TEST(test_breaker_an_outage_counts_against_no_message) {
    struct fixture *f = *state;
    succeed(f);
    for (enum breaker_result result = BREAKER_REJECTED; result < BREAKER_RESULT_COUNT; result++) {
        for (int round = 0; round < 20; round++) {
            fail_all(f, result, BREAKER_RELEASE);
        }
    }
    assert_int_equal(f->breaker.pause_s, 16);
    succeed(f);
    assert_int_equal(f->breaker.pause_s, 0);
}

TEST(test_breaker_an_outage_that_starts_amid_successes_counts_nothing) {
    struct fixture *f = *state;
    struct breaker_attempt first = start(f, 1);
    const struct breaker_attempt second = start(f, 2);
    struct breaker_attempt denied = start(f, 3);
    succeed(f);
    denied.result = BREAKER_DENIED;
    assert_int_equal(step(f, &denied), BREAKER_WAIT);
    first.result = BREAKER_REJECTED;
    assert_int_equal(step(f, &first), BREAKER_WAIT);
    assert_int_equal(finish(f, second, BREAKER_REJECTED), BREAKER_RELEASE);
    assert_int_equal(decide(f, &first), BREAKER_RELEASE);
    // Regression: the second HTTP 400 counted, although every pending key was failing.
    for (uint64_t i = 0; i < 20; i++) {
        assert_int_equal(deliver(f, 1 + i % 2, i < 10 ? BREAKER_REJECTED : BREAKER_DENIED),
                         BREAKER_RELEASE);
    }
}

TEST(test_breaker_a_failure_that_outlasts_its_outage_does_not_count) {
    struct fixture *f = *state;
    fail_all(f, BREAKER_REJECTED, BREAKER_RELEASE);
    succeed(f);
    fail_all(f, BREAKER_REJECTED, BREAKER_RELEASE);
    assert_int_equal(deliver(f, KEYS + 1, BREAKER_REJECTED), BREAKER_RELEASE);
    const struct breaker_attempt late = start(f, 1);
    succeed(f);
    assert_int_equal(finish(f, late, BREAKER_REJECTED), BREAKER_RELEASE);
    succeed(f);
    fail_all(f, BREAKER_REJECTED, BREAKER_REFUSE);
}

// The rejection must be certain, as with --trust-rejections.
TEST(test_breaker_without_other_traffic_only_a_rejection_counts) {
    struct fixture *f = *state;
    succeed(f);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(deliver(f, 1, i < 10 ? BREAKER_DENIED : BREAKER_FAILED), BREAKER_RELEASE);
    }
    assert_int_equal(deliver(f, 1, BREAKER_REJECTED), BREAKER_RELEASE);
    assert_int_equal(deliver(f, 1, BREAKER_REJECTED), BREAKER_RELEASE);
    fail_all(f, BREAKER_INVALID, BREAKER_REFUSE);
}

TEST(test_breaker_an_isolated_failure_counts_until_others_fail) {
    struct fixture *f = *state;
    const struct breaker_attempt bad = start(f, 1);
    const struct breaker_attempt denied = start(f, 3);
    succeed(f);
    assert_int_equal(finish(f, denied, BREAKER_DENIED), BREAKER_RELEASE);
    assert_int_equal(finish(f, bad, BREAKER_REJECTED), BREAKER_REFUSE);
    succeed(f);
    assert_int_equal(deliver(f, 1, BREAKER_REJECTED), BREAKER_RELEASE);
    succeed(f);
    assert_int_equal(deliver(f, 1, BREAKER_REJECTED), BREAKER_REFUSE);
    succeed(f);
    assert_int_equal(deliver(f, 2, BREAKER_UNAVAILABLE), BREAKER_RELEASE);
    assert_int_equal(deliver(f, 1, BREAKER_REJECTED), BREAKER_RELEASE);
}

// Regression: the last success before an outage made every failure of the only pending key count.
TEST(test_breaker_an_outage_with_one_key_pending_counts_nothing) {
    struct fixture *f = *state;
    for (enum breaker_result result = BREAKER_REJECTED; result <= BREAKER_UNAVAILABLE; result++) {
        const struct breaker_attempt first = start(f, 1);
        succeed(f);
        assert_int_equal(finish(f, first, result), BREAKER_RELEASE);
        for (int i = 0; i < 20; i++) {
            assert_int_equal(deliver(f, 1, result), BREAKER_RELEASE);
        }
        const struct breaker_attempt last = start(f, 1);
        succeed(f);
        assert_int_equal(finish(f, last, result), BREAKER_RELEASE);
        assert_int_equal(deliver(f, 1, BREAKER_DELIVERED), BREAKER_ACKNOWLEDGE);
    }
}

TEST(test_breaker_one_bad_message_counts_only_between_successes) {
    struct fixture *f = *state;
    for (int i = 0; i < 4; i++) {
        assert_int_equal(deliver(f, 1, BREAKER_FAILED), i < 2 ? BREAKER_RELEASE : BREAKER_RETRY);
        assert_int_equal(deliver(f, 1, BREAKER_FAILED), BREAKER_RELEASE);
        succeed(f);
    }
}

TEST(test_breaker_several_bad_messages_count_only_between_successes) {
    struct fixture *f = *state;
    for (int round = 0; round < 4; round++) {
        fail_all(f, BREAKER_DENIED, round < 2 ? BREAKER_RELEASE : BREAKER_REFUSE);
        fail_all(f, BREAKER_DENIED, BREAKER_RELEASE);
        succeed(f);
    }
    for (int round = 0; round < 4; round++) {
        fail_all(f, BREAKER_UNAVAILABLE, BREAKER_RELEASE);
        succeed(f);
    }
}

// Regression: probes kept drawing the same bad messages, which stalled the topic for minutes.
TEST(test_breaker_bad_messages_do_not_stall_others) {
    struct fixture *f = *state;
    fail_all(f, BREAKER_FAILED, BREAKER_RELEASE);
    fail_all(f, BREAKER_FAILED, BREAKER_RELEASE);
    assert_int_equal(offer(f, 1), BREAKER_RELEASE);
    assert_int_equal(offer(f, GOOD), BREAKER_SEND);
    struct breaker_attempt next = receive(f, GOOD + 1);
    assert_int_equal(step(f, &next), BREAKER_WAIT);
    succeed(f);
    fail_all(f, BREAKER_FAILED, BREAKER_RELEASE);
    assert_int_equal(f->breaker.pause_s, 0);
}

TEST(test_breaker_messages_that_time_out_get_half_of_the_slots) {
    struct fixture *f = *state;
    struct breaker_attempt attempt;
    for (uint64_t message = 1; message <= KEYS; message++) {
        attempt = start(f, message);
        advance(f, 10000);
        assert_int_equal(finish(f, attempt, BREAKER_FAILED), BREAKER_RELEASE);
    }
    succeed(f);
    for (uint64_t message = 1; message <= CONCURRENCY / 2; message++) {
        attempt = start(f, message);
    }
    assert_int_equal(offer(f, KEYS), BREAKER_RELEASE);
    assert_int_equal(offer(f, GOOD), BREAKER_SEND);
    assert_int_equal(finish(f, attempt, BREAKER_DELIVERED), BREAKER_ACKNOWLEDGE);
    assert_int_equal(offer(f, KEYS), BREAKER_SEND);
}

// Regression: the sender probed after 1 s although every response asked for 10 minutes.
TEST(test_breaker_retry_after_suspends_an_open_circuit) {
    struct fixture *f = *state;
    for (uint64_t message = 1; message <= 5; message++) {
        assert_int_equal(f->breaker.suspended_ns, 0);
        struct breaker_attempt attempt = start(f, message);
        attempt.result = BREAKER_UNAVAILABLE;
        attempt.retry_after_ms = 600000;
        assert_int_equal(decide(f, &attempt), BREAKER_RELEASE);
        assert_int_equal(attempt.delay_ms, 600000);
    }
    advance(f, 599000);
    assert_int_equal(offer(f, GOOD), BREAKER_RELEASE);
    advance(f, 1000);
    assert_int_equal(offer(f, GOOD), BREAKER_SEND);
}

TEST(test_breaker_a_full_history_forgets_the_oldest_message) {
    struct fixture *f = *state;
    for (uint64_t i = 1; i <= BREAKER_HISTORY_MAX + 1; i++) {
        assert_int_equal(deliver(f, GOOD + i, BREAKER_REJECTED), BREAKER_RELEASE);
        succeed(f);
    }
    assert_int_equal(deliver(f, GOOD + 2, BREAKER_REJECTED), BREAKER_RELEASE);
    succeed(f);
    assert_int_equal(deliver(f, GOOD + 2, BREAKER_REJECTED), BREAKER_REFUSE);
    assert_int_equal(deliver(f, GOOD + 1, BREAKER_REJECTED), BREAKER_RELEASE);
    succeed(f);
    assert_int_equal(deliver(f, GOOD + 1, BREAKER_REJECTED), BREAKER_RELEASE);
}
