// SPDX-License-Identifier: Apache-2.0
// Clients repeat a commit, and ask for its outcome, only while the cluster has to know it.
#include "tests/sim/plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

// Goal: no call ends later than outcomes are kept, by the slowest clock that counts its deadline.
static void test_plan_budget_ends_before_outcomes_are_forgotten(void **state) {
    (void)state;
    const struct sim_plan plan = {.kept_us = 5100000};
    for (uint64_t after_ns = 0; after_ns < 9000 * MS; after_ns += 10 * MS) {
        const uint64_t budget_ns = sim_plan_budget(&plan, after_ns, 3000 * MS);
        assert_true(budget_ns <= 3000 * MS);
        if (budget_ns == 0) { continue; }
        assert_true(after_ns + budget_ns * 1000 / 905 + 1500 * MS <= plan.kept_us * 1000);
    }
    assert_int_equal(sim_plan_budget(&plan, 0, 3000 * MS), 3000 * MS);
    assert_true(sim_plan_budget(&plan, 3000 * MS, 3000 * MS) > 100 * MS);
    assert_int_equal(sim_plan_budget(&plan, 5000 * MS, 3000 * MS), 0);
}

// Goal: where outcomes are kept as long as in production no call is cut short.
static void test_plan_budget_is_whole_where_outcomes_are_kept(void **state) {
    (void)state;
    const struct sim_plan plan = {.kept_us = 0};
    assert_int_equal(sim_plan_budget(&plan, 60000 * MS, 3000 * MS), 3000 * MS);
}

static bool has_all_features(const struct sim_plan *plan) {
    return plan->txn_client_count > 0 && plan->talk_percent > 0 && plan->ids && plan->counts &&
           plan->effects && plan->traces && plan->streams && plan->grants && plan->expiry &&
           plan->split_every_ns > 0 && plan->operates && plan->retention_ms > 0 &&
           plan->pause_one_of > 0 && plan->merges && plan->buffer_table_size > 0 &&
           plan->log_segment_size > 0 && plan->offload_min > 0 && plan->merge_every_ns > 0 &&
           plan->region_count > 0;
}

// Goal: seeds of any magnitude run the newest version, and one in ten has all features.
static void test_plan_current_runs_the_whole_product(void **state) {
    (void)state;
    for (uint64_t first = 1; first < UINT64_MAX / 3; first *= 3) {
        uint32_t complete = 0;
        for (uint64_t seed = first; seed < first + 10; seed++) {
            struct sim_plan plan;
            sim_plan_draw(&plan, SIM_PLAN_CURRENT, seed, SIM_FAULTS_ALL);
            assert_int_equal(sim_plan_version(&plan), CLUSTER_VERSION_MAX);
            complete += has_all_features(&plan);
            sim_plan_draw(&plan, SIM_PLAN_UPGRADE, seed, SIM_FAULTS_ALL);
            assert_true(sim_plan_version(&plan) < CLUSTER_VERSION_MAX && plan.upgrade_after_ns > 0);
        }
        assert_true(complete >= 1);
    }
}

// Goal: some runs keep the old cluster version, and most do not.
static void test_plan_upgrade_sometimes_keeps_the_version(void **state) {
    (void)state;
    enum { RUNS = 1000 };
    uint32_t kept = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        struct sim_plan plan;
        sim_plan_draw(&plan, SIM_PLAN_UPGRADE, seed, SIM_FAULTS_ALL);
        kept += plan.keeps_version;
    }
    assert_in_range(kept, RUNS / 10, RUNS / 3);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plan_budget_ends_before_outcomes_are_forgotten),
        cmocka_unit_test(test_plan_budget_is_whole_where_outcomes_are_kept),
        cmocka_unit_test(test_plan_current_runs_the_whole_product),
        cmocka_unit_test(test_plan_upgrade_sometimes_keeps_the_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
