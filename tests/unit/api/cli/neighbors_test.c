// SPDX-License-Identifier: Apache-2.0
// When a bulk job concludes that it has the cluster to itself.
#include "api/cli/bulk/throttle.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { FLYING = 8 };

static bool is_alone(struct neighbors *neighbors, uint64_t own_ended, uint64_t served) {
    const struct neighbors_sample sample = {own_ended, served, own_ended + FLYING, .node_count = 3};
    return neighbors_judge(neighbors, sample).is_alone;
}

static void test_neighbors_exclude_the_commits_in_flight(void **state) {
    (void)state;
    struct neighbors neighbors = {0};
    assert_false(is_alone(&neighbors, 0, 5000));
    for (uint64_t i = 1; i < 20; i++) {
        assert_true(is_alone(&neighbors, 100 * i, 5000 + 100 * i + i % (FLYING + 1)));
    }
    assert_false(neighbors_judge(&neighbors, (struct neighbors_sample){0}).is_alone);
}

static void test_neighbors_include_a_slow_client_until_it_leaves(void **state) {
    (void)state;
    struct neighbors neighbors = {0};
    for (uint64_t i = 0; i <= FLYING; i++) {
        assert_int_equal(is_alone(&neighbors, 100 * i, 101 * i), i > 0);
    }
    assert_false(is_alone(&neighbors, 1000, 1000 + FLYING + 1));
    assert_true(is_alone(&neighbors, 2000, 2000 + FLYING + 1));
}

static void test_neighbors_are_found_after_a_node_restarts(void **state) {
    (void)state;
    struct neighbors neighbors = {0};
    assert_false(is_alone(&neighbors, 100, 5000));
    assert_true(is_alone(&neighbors, 200, 10));
    assert_false(is_alone(&neighbors, 300, 130));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_neighbors_exclude_the_commits_in_flight),
        cmocka_unit_test(test_neighbors_include_a_slow_client_until_it_leaves),
        cmocka_unit_test(test_neighbors_are_found_after_a_node_restarts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
