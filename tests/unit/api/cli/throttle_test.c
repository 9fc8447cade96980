// SPDX-License-Identifier: Apache-2.0
// Runs the throttle in virtual time, against a node that serves one commit at a time.
#include "api/cli/bulk/throttle.h"

#include "dataplane/base/minmax.h"
#include "dataplane/base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

enum { SLOTS = 128, SHARDS_MAX = 64, TICK_NS = 100000, SERVICE_NS = 1000000 };

struct model {
    uint64_t delay_ms[2];   // of the even and the odd shards
    uint32_t shards;        // which take turns; 0 = two
    uint32_t turn_commits;  // 0 = one
    uint64_t jitter_ms;
    uint64_t first_extra_ms;  // for shard 0
    uint32_t flying_max;      // the job's own limit; 0 = SLOTS
    struct throttle throttle;
    struct throttle_path paths[SHARDS_MAX];
    struct throttle_commit commits[SLOTS];
    uint64_t reply_ns[SLOTS];  // 0 = the slot is free
    uint64_t now_ns;
    uint64_t busy_until_ns;
};

struct outcome {
    uint64_t commits;
    uint64_t queue_max_ns;
};

static void deliver_replies(struct model *self) {
    for (uint32_t i = 0; i < SLOTS; i++) {
        if (self->reply_ns[i] == 0 || self->reply_ns[i] > self->now_ns) { continue; }
        throttle_observe(&self->throttle, self->commits[i], self->now_ns);
        throttle_end(&self->throttle, self->commits[i]);
        self->reply_ns[i] = 0;
    }
}

static struct outcome run(struct model *self, uint64_t duration_ms) {
    struct outcome outcome = {0};
    struct prng prng;
    prng_init(&prng, 1);
    const uint32_t slots = self->flying_max != 0 ? self->flying_max : SLOTS;
    const uint64_t end_ns = self->now_ns + duration_ms * MS;
    for (; self->now_ns < end_ns; self->now_ns += TICK_NS) {
        deliver_replies(self);
        for (uint32_t i = 0; i < slots && throttle_due_ns(&self->throttle) <= self->now_ns; i++) {
            if (self->reply_ns[i] != 0) { continue; }
            const uint64_t shard =
                outcome.commits++ / max_u64(self->turn_commits, 1) % max_u64(self->shards, 2);
            self->commits[i] =
                (struct throttle_commit){&self->paths[shard], THROTTLE_COMMIT_COST, self->now_ns};
            throttle_begin(&self->throttle, self->commits[i]);
            self->busy_until_ns = max_u64(self->busy_until_ns, self->now_ns) + SERVICE_NS;
            self->reply_ns[i] = self->busy_until_ns + self->delay_ms[shard % 2] * MS +
                                (shard == 0 ? self->first_extra_ms * MS : 0) +
                                prng_below(&prng, self->jitter_ms * MS + 1);
            outcome.queue_max_ns =
                max_u64(outcome.queue_max_ns, self->busy_until_ns - self->now_ns);
        }
    }
    return outcome;
}

static void test_throttle_keeps_a_near_node_busy_with_a_short_queue(void **state) {
    (void)state;
    const struct outcome outcome = run(&(struct model){.delay_ms = {1, 1}}, 5000);
    assert_in_range(outcome.commits, 4900, 5100);
    assert_in_range(outcome.queue_max_ns, 0, 5 * SERVICE_NS);
}

// Goal: the job's own queue does not count as the distance of each further shard, whether the keys
// come in random order or sorted.
static void test_throttle_keeps_the_queue_short_over_many_shards(void **state) {
    (void)state;
    for (uint32_t turn = 1; turn <= 100; turn *= 10) {
        struct model model = {.delay_ms = {1, 1}, .shards = SHARDS_MAX, .turn_commits = turn};
        const struct outcome outcome = run(&model, 5000);
        assert_in_range(outcome.queue_max_ns, 0, 8 * SERVICE_NS);
        assert_in_range(outcome.commits, 4800, 5100);
    }
    struct model distant = {.delay_ms = {80, 80}, .shards = SHARDS_MAX};
    assert_true(run(&distant, 3000).commits > 2200);
}

static void test_throttle_fills_long_links(void **state) {
    (void)state;
    assert_true(run(&(struct model){.delay_ms = {80, 80}}, 3000).commits > 2200);
    assert_true(run(&(struct model){.delay_ms = {1, 80}}, 3000).commits > 2200);
    assert_true(run(&(struct model){.delay_ms = {20, 20}, .jitter_ms = 20}, 3000).commits > 2200);
}

// Goal: a job that was held up by its own limit does not flood the node afterward.
static void test_throttle_sends_no_burst(void **state) {
    (void)state;
    struct model model = {.delay_ms = {80, 80}, .flying_max = 20};
    (void)run(&model, 3000);
    model.flying_max = SLOTS;
    assert_in_range(run(&model, 80).queue_max_ns, 1, 2 * SERVICE_NS);
}

static void test_throttle_follows_a_leader_that_moves(void **state) {
    (void)state;
    struct model model = {.delay_ms = {1, 1}};
    (void)run(&model, 500);
    model.delay_ms[0] = model.delay_ms[1] = 60;
    (void)run(&model, 1500);
    assert_true(run(&model, 1000).commits > 900);
    model.delay_ms[0] = model.delay_ms[1] = 1;
    model.flying_max = 1;
    (void)run(&model, 200);
    model.flying_max = SLOTS;
    (void)run(&model, 500);
    assert_in_range(run(&model, 1000).queue_max_ns, 1, 5 * SERVICE_NS);
}

static void test_throttle_follows_a_small_rise(void **state) {
    (void)state;
    for (uint64_t delay_ms = 2; delay_ms <= 16; delay_ms *= 2) {
        struct model model = {.delay_ms = {1, 1}};
        (void)run(&model, 700);
        model.delay_ms[0] = model.delay_ms[1] = delay_ms;
        (void)run(&model, 1500);
        assert_in_range(run(&model, 2000).commits, 1800, 2100);
    }
}

static void test_throttle_is_not_held_up_by_one_distant_shard(void **state) {
    (void)state;
    struct model model = {.delay_ms = {1, 1}, .shards = 8, .first_extra_ms = 80};
    assert_in_range(run(&model, 5000).commits, 4500, 5100);
}

static void test_throttle_sends_one_at_a_time_during_congestion(void **state) {
    (void)state;
    struct model model = {.delay_ms = {4, 4}};
    (void)run(&model, 100);
    model.delay_ms[0] = model.delay_ms[1] = 8;
    (void)run(&model, 300);
    assert_int_equal(run(&model, 180).commits, 20);
}

// Goal: a first commit that waited for an election does not set the pace.
static void test_throttle_recovers_from_a_slow_start(void **state) {
    (void)state;
    struct model model = {.delay_ms = {1, 1}, .busy_until_ns = 3000 * MS};
    assert_int_equal(run(&model, 3000).commits, 1);
    assert_true(run(&model, 500).commits > 450);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_throttle_keeps_a_near_node_busy_with_a_short_queue),
        cmocka_unit_test(test_throttle_keeps_the_queue_short_over_many_shards),
        cmocka_unit_test(test_throttle_fills_long_links),
        cmocka_unit_test(test_throttle_sends_no_burst),
        cmocka_unit_test(test_throttle_follows_a_leader_that_moves),
        cmocka_unit_test(test_throttle_follows_a_small_rise),
        cmocka_unit_test(test_throttle_is_not_held_up_by_one_distant_shard),
        cmocka_unit_test(test_throttle_sends_one_at_a_time_during_congestion),
        cmocka_unit_test(test_throttle_recovers_from_a_slow_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
