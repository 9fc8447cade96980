// SPDX-License-Identifier: Apache-2.0
// The pair check fails a swarm for any one pair that never met.
#include "tests/lib/test.h"
#include "tests/sim/runner.h"

// Adds a run in which everything happened but one row of the table.
static void add_without(struct sim_totals *totals, uint32_t row) {
    struct sim_run_report report = {.passed = true};
    for (uint32_t i = 0; i < SIM_FEATURE_COUNT; i++) {
        report.result.seen.features[i] = i != row;
    }
    for (uint32_t i = 0; i < SIM_COVERED_FAULT_COUNT; i++) {
        report.result.seen.faults[i] = SIM_FEATURE_COUNT + i != row;
    }
    for (uint32_t i = 0; i < SIM_MILESTONE_COUNT; i++) {
        report.result.seen.milestones[i] = SIM_COVERAGE_ROWS + i != row;
    }
    sim_totals_add(totals, &report);
}

// Goal: two things that both happened, but never in one run, are a missing pair.
TEST(test_coverage_finds_each_missing_pair) {
    for (uint32_t feature = 0; feature < SIM_FEATURE_COUNT; feature++) {
        for (uint32_t other = feature + 1; other < SIM_COVERAGE_ROWS; other++) {
            struct sim_totals totals = {0};
            add_without(&totals, feature);
            add_without(&totals, other);
            assert_int_equal(sim_coverage_missing(&totals.coverage), 1);
        }
    }
}

TEST(test_coverage_finds_a_missing_milestone) {
    struct sim_totals totals = {0};
    add_without(&totals, SIM_COVERAGE_ROWS + SIM_MILESTONE_RESTORE);
    assert_int_equal(sim_coverage_missing(&totals.coverage), 1);
}

// Goal: a missing pair counts as a failure where pairs are required, and only there.
TEST(test_coverage_missing_pair_fails_the_swarm) {
    struct sim_totals totals = {0};
    add_without(&totals, SIM_FEATURE_GC);
    add_without(&totals, SIM_FEATURE_COUNT + SIM_FAULT_CLOCK_BOOT);
    sim_totals_check_pairs(&totals, false);
    assert_int_equal(totals.failed, 0);
    sim_totals_check_pairs(&totals, true);
    assert_int_equal(totals.failed, 1);
    add_without(&totals, SIM_FEATURE_EXPIRY);
    sim_totals_check_pairs(&totals, true);
    assert_int_equal(totals.failed, 1);
}

// Goal: what a plan allows but the run never gets to is not counted.
TEST(test_coverage_counts_only_what_happened) {
    struct sim_plan plan;
    struct sim_run_report report;
    sim_plan_draw(&plan, SIM_PLAN_CURRENT, 1, 0);
    plan.faults = UINT64_C(1) << SIM_FAULT_PAUSE | UINT64_C(1) << SIM_FAULT_WIPE;
    plan.member_count = plan.node_count;  // founders are not wiped without the driver
    plan.operates = plan.disasters = plan.read_regions = plan.store_rebuilds = false;
    plan.request_cost_ns = plan.merge_every_ns = plan.size_shift = plan.cold_ms = 0;
    plan.fault_ns = 4 * plan.fault_every_ns;
    plan.split_every_ns = UINT64_MAX / 2;
    sim_runner_run(&(struct sim_runner){0}, &plan, &report);
    assert_true(report.passed);
    assert_true(report.result.seen.faults[SIM_FAULT_PAUSE]);
    assert_false(report.result.seen.faults[SIM_FAULT_WIPE]);
    assert_false(report.result.seen.features[SIM_FEATURE_SPLITS]);
}
