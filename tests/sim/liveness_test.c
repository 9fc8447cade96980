// SPDX-License-Identifier: Apache-2.0
// The wait must outlast slow progress, and must fail on a stall even if that would end by itself.
#include "tests/sim/liveness.h"

#include "dataplane/base/minmax.h"
#include "tests/lib/test.h"
#include "tests/sim/runner.h"

#include <stdint.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
enum { TICKS_PER_S = 100, DATA_SHARD = 16, TIMEOUT_S = 60, CHANGE_S = 30 };

// One replica applies an entry at regular intervals, and the condition holds from `done_s` on.
struct script {
    struct shard_id shard;
    enum log_entry_kind kind;
    uint64_t every_s;
    uint64_t done_s;
    bool restarts;  // it applies the same two entries again and again
};

static struct script script;
static struct sim_world world;

static void on_tick(struct sim_world *self, struct sim_event *event) {
    struct sim_shard_record *record = &self->checks.shards[0];
    const uint64_t step = self->now_ns / SECOND / script.every_s;
    record->count = record->last_change = step + 1;
    record->entries[step].kind = script.kind;
    record->walked[0] = (script.restarts ? step % 2 : step) + 1;
    sim_world_put(self, event, self->now_ns + SECOND / TICKS_PER_S);
}

static bool is_done(struct sim_world *self) {
    return self->now_ns >= script.done_s * SECOND;
}

// `failure` is NULL if the wait must succeed.
static void expect_with(struct sim_wait wait, struct script wanted, const char *failure,
                        uint64_t end_s) {
    static struct log_entry entries[SIM_LIVELOCK_S + 1];
    struct sim_event tick = {.fire = on_tick};
    script = wanted;
    memset(&world, 0, sizeof(world));
    world.plan.node_count = world.checks.shard_count = 1;
    world.checks.shards[0].id = script.shard;
    world.checks.shards[0].entries = entries;
    heap_init(&world.heap);
    sim_trace_init(&world.trace, false);
    sim_world_put(&world, &tick, 0);
    wait.what = "the script";
    wait.condition = is_done;
    assert_int_equal(sim_await_with(&world, wait), failure == NULL);
    assert_true(failure == NULL ? !world.failed : strstr(world.failure, failure) != NULL);
    assert_int_equal(world.now_ns / SECOND, end_s);
    sim_world_cancel(&world, &tick);
    heap_deinit(&world.heap);
}

static void expect(struct script wanted, const char *failure, uint64_t end_s) {
    expect_with((struct sim_wait){0}, wanted, failure, end_s);
}

static struct script silent_until(uint64_t done_s) {
    return (struct script){{DATA_SHARD}, LOG_ENTRY_EMPTY, 1, done_s, false};
}

static struct script busy_until(uint64_t done_s) {
    return (struct script){{DATA_SHARD}, LOG_ENTRY_COMMAND, 1, done_s, false};
}

TEST(test_slow_progress_passes) {
    expect((struct script){{DATA_SHARD}, LOG_ENTRY_COMMAND, SIM_STALL_S - 1, 100, false}, NULL,
           100);
}

TEST(test_a_temporary_stall_fails) {
    expect((struct script){{DATA_SHARD}, LOG_ENTRY_COMMAND, SIM_STALL_S + 1, 100, false},
           "no progress", SIM_STALL_S);
}

TEST(test_elections_and_reports_are_not_progress) {
    expect((struct script){{DATA_SHARD}, LOG_ENTRY_EMPTY, 1, 100, false}, "no progress",
           SIM_STALL_S);
    expect((struct script){SHARD_CATALOG, LOG_ENTRY_COMMAND, 1, 100, false}, "no progress",
           SIM_STALL_S);
}

TEST(test_repeated_work_is_not_progress) {
    expect((struct script){{DATA_SHARD}, LOG_ENTRY_COMMAND, 1, 100, true}, "no progress",
           SIM_STALL_S + 1);
}

TEST(test_endless_work_is_a_livelock) {
    expect((struct script){{DATA_SHARD}, LOG_ENTRY_COMMAND, 1, SIM_LIVELOCK_S + 1, false},
           "livelock", SIM_LIVELOCK_S);
}

static uint64_t always_pending(struct sim_world *self) {
    (void)self;
    return TIMEOUT_S * SECOND + SECOND / 2;
}

static uint64_t pending_at_first(struct sim_world *self) {
    return self->now_ns < CHANGE_S * SECOND + SECOND / 2 ? TIMEOUT_S * SECOND : 0;
}

TEST(test_a_timeout_excuses_silence_for_its_length) {
    const struct sim_wait wait = {.pending_timeout_ns = always_pending};
    expect_with(wait, silent_until(TIMEOUT_S), NULL, TIMEOUT_S);
    expect_with(wait, silent_until(100), "no progress", TIMEOUT_S + SIM_STALL_S);
}

TEST(test_a_timeout_excuses_silence_only_while_pending) {
    const struct sim_wait wait = {.pending_timeout_ns = pending_at_first};
    expect_with(wait, silent_until(TIMEOUT_S), "no progress", CHANGE_S + SIM_STALL_S);
}

static uint64_t rising_at_first(struct sim_world *self) {
    return min_u64(self->now_ns / SECOND, CHANGE_S);
}

TEST(test_load_does_not_hide_a_stall) {
    const struct sim_wait wait = {.under_load = true, .progress = rising_at_first};
    expect_with(wait, busy_until(100), "no progress", CHANGE_S + SIM_STALL_S);
}

static void run_a_second(struct sim_world *self) {
    (void)sim_world_until(self, SECOND, is_done);
}

TEST(test_a_wait_in_steps_has_the_same_limits) {
    const struct sim_wait wait = {.step = run_a_second};
    expect_with(wait, busy_until(100), NULL, 100);
    expect_with(wait, silent_until(100), "no progress", SIM_STALL_S + 1);
    expect_with(wait, busy_until(SIM_LIVELOCK_S + 1), "livelock", SIM_LIVELOCK_S);
}

// Real nodes keep campaigning, but no message arrives in time.
TEST(test_a_cluster_without_a_quorum_stalls) {
    struct sim_plan plan;
    struct sim_run_report report;
    sim_plan_draw(&plan, SIM_PLAN_CURRENT, 1, 0);
    sim_plan_ordinary(&plan);
    plan.delay_ns_min = plan.delay_ns_max = SIM_LIVELOCK_S * SECOND;
    sim_runner_run(&(struct sim_runner){.silent = true}, &plan, &report);
    assert_false(report.passed);
    assert_non_null(strstr(report.result.failure, "no progress"));
}

// Regression: watchers kept some distant shard renewing at every instant, so the run never ended.
TEST(test_renewals_for_distant_watchers_are_no_stall) {
    struct sim_plan plan;
    struct sim_run_report report;
    sim_plan_draw(&plan, SIM_PLAN_CURRENT, 1, 0);
    plan.streams = true;
    plan.far_ns_min = plan.far_ns_max = SECOND / 4;
    plan.watch_interval_ns = SECOND / 10;
    sim_runner_run(&(struct sim_runner){.silent = true}, &plan, &report);
    assert_string_equal(report.result.failure, "");
    assert_true(report.passed);
}
