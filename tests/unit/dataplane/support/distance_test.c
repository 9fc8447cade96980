// SPDX-License-Identifier: Apache-2.0
// Distances: how fast they follow what is measured, and what they never do.
#include "dataplane/support/distance.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

static struct distance settled(uint64_t round_trip_ns) {
    struct distance self = {0};
    for (int i = 0; i < 50; i++) {
        distance_measured(&self, round_trip_ns, 0);
    }
    return self;
}

static void test_distance_is_unknown_before_the_first_measurement(void **state) {
    (void)state;
    struct distance self = {0};
    assert_int_equal(distance_ns(&self), 0);
    // Three round trips: one measurement says little of how much they vary.
    distance_measured(&self, 100 * MS, 0);
    assert_int_equal(distance_ns(&self), 300 * MS);
}

// A steady way costs little more than its round trip, near or far.
static void test_distance_settles_at_a_steady_round_trip(void **state) {
    (void)state;
    static const uint64_t TRIPS[] = {MS / 5, 2 * MS, 70 * MS, 300 * MS, 500 * MS};
    for (size_t i = 0; i < sizeof(TRIPS) / sizeof(TRIPS[0]); i++) {
        struct distance self = settled(TRIPS[i]);
        assert_in_range(distance_ns(&self), TRIPS[i], TRIPS[i] + TRIPS[i] / 20);
    }
}

// A route that became longer counts at once, one that became shorter within seconds.
static void test_distance_follows_a_new_route(void **state) {
    (void)state;
    struct distance self = settled(2 * MS);
    distance_measured(&self, 300 * MS, 0);
    assert_true(distance_ns(&self) >= 300 * MS);
    for (int i = 0; i < 30; i++) {
        assert_true(distance_ns(&self) >= 300 * MS);
        distance_measured(&self, 300 * MS, 0);
    }
    for (int i = 0; i < 40; i++) {
        distance_measured(&self, 2 * MS, 0);
    }
    assert_in_range(distance_ns(&self), 2 * MS, 30 * MS);
}

// What a process that stood still for an hour measures is no distance, and is forgotten soon.
static void test_distance_is_never_longer_than_the_way_around_the_earth(void **state) {
    (void)state;
    struct distance self = settled(2 * MS);
    distance_measured(&self, 3600000 * MS, 0);
    assert_int_equal(distance_ns(&self), DISTANCE_NS_MAX);
    distance_measured(&self, UINT64_MAX, 0);
    assert_int_equal(distance_ns(&self), DISTANCE_NS_MAX);
    for (int i = 0; i < 40; i++) {
        distance_measured(&self, 2 * MS, 0);
    }
    assert_true(distance_ns(&self) < 30 * MS);
    // An answer within one reading of the clock is an answer.
    self = (struct distance){0};
    distance_measured(&self, 0, 0);
    assert_true(distance_ns(&self) > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_distance_is_unknown_before_the_first_measurement),
        cmocka_unit_test(test_distance_settles_at_a_steady_round_trip),
        cmocka_unit_test(test_distance_follows_a_new_route),
        cmocka_unit_test(test_distance_is_never_longer_than_the_way_around_the_earth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
