// SPDX-License-Identifier: Apache-2.0
// A watch alternates between waiting for a scan and consuming its changes. Times are in seconds.
#include "txn/watch/watch_lag.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { SECOND_US = 1000000, MANY = 1000 };

struct round {
    uint64_t scan;
    uint64_t consume;
    uint64_t gain;  // of the resolved timestamp
};

// Returns how many rounds were completed before the lag became excessive.
static uint32_t run(struct watch_lag *lag, struct round round, uint32_t count) {
    struct watch_lag_sample sample = lag->last;
    sample.resolved_us++;
    for (uint32_t done = 0; done < count; done++) {
        for (uint64_t second = 0; second < round.scan + round.consume; second++) {
            sample.awaits_scan = second < round.scan;
            watch_lag_update(lag, sample);
            if (watch_lag_is_excessive(lag)) { return done; }
            sample.now_us += SECOND_US;
        }
        sample.resolved_us += round.gain * SECOND_US;
    }
    return count;
}

static void test_scans_that_lose_time_are_reported(void **state) {
    (void)state;
    assert_int_equal(run(&(struct watch_lag){0}, (struct round){20, 0, 10}, MANY), 63);
    // The scans and the consumer would each keep up alone.
    assert_int_equal(run(&(struct watch_lag){0}, (struct round){20, 90, 100}, MANY), 63);
}

static void test_earlier_gains_do_not_delay_the_report(void **state) {
    (void)state;
    struct watch_lag lag = {0};
    assert_int_equal(run(&lag, (struct round){20, 1, 22}, MANY), MANY);
    assert_in_range(run(&lag, (struct round){20, 0, 10}, MANY), 60, 63);
}

static void test_a_slow_or_paused_consumer_is_not_reported(void **state) {
    (void)state;
    struct watch_lag lag = {0};
    assert_int_equal(run(&lag, (struct round){5, 100, 10}, MANY), MANY);
    lag = (struct watch_lag){0};
    assert_int_equal(run(&lag, (struct round){0, 4000, 0}, 1), 1);
    assert_int_equal(run(&lag, (struct round){20, 1, 22}, MANY), MANY);
}

static void test_long_scans_make_progress_first(void **state) {
    (void)state;
    assert_int_equal(run(&(struct watch_lag){0}, (struct round){2000, 10, 3000}, 10), 10);
    assert_int_equal(run(&(struct watch_lag){0}, (struct round){2000, 10, 1}, 10), 2);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scans_that_lose_time_are_reported),
        cmocka_unit_test(test_earlier_gains_do_not_delay_the_report),
        cmocka_unit_test(test_a_slow_or_paused_consumer_is_not_reported),
        cmocka_unit_test(test_long_scans_make_progress_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
