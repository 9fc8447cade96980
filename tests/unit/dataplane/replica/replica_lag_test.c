// SPDX-License-Identifier: Apache-2.0
// The limit for lagging replicas against the model of a shard, and the admission of writes under
// it.
#include "dataplane/replica/replica_lag.h"

#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"
#include "tests/lib/test.h"

#define MS UINT64_C(1000000)
enum { DEMAND = 1000000, PEERS = 2, SMALL = 200, LARGE = 20000 };

struct model {
    uint64_t demand;
    uint64_t capacity[PEERS];
    uint64_t missing[PEERS];
    struct replica_lag_shard shard;
    struct replica_lag_peer peers[PEERS];
    uint64_t least_written;
    bool is_optional;
};

static struct model lagging(uint64_t first_percent, uint64_t second_percent) {
    return (struct model){DEMAND,
                          {DEMAND / 100 * first_percent, DEMAND / 100 * second_percent},
                          {UINT64_C(20) * DEMAND, UINT64_C(20) * DEMAND},
                          .least_written = UINT64_MAX};
}

static void run(struct model *self, uint32_t rounds) {
    for (uint32_t round = 0; round < rounds; round++) {
        const uint64_t limit = self->shard.limit;
        const uint64_t written = limit == 0 ? self->demand : min_u64(limit, self->demand);
        self->least_written = min_u64(self->least_written, written);
        replica_lag_begin(&self->shard, written);
        for (uint32_t i = 0; i < PEERS; i++) {
            const uint64_t stored = min_u64(self->capacity[i], self->missing[i] + written);
            self->missing[i] += written - stored;
            const struct replica_lag_sample sample = {stored, self->missing[i] > written,
                                                      self->is_optional};
            if (self->missing[i] == 0) {
                self->peers[i] = (struct replica_lag_peer){0};
            } else {
                (void)replica_lag_update(&self->shard, &self->peers[i], sample);
            }
        }
    }
}

static void run_until_caught_up(struct model *self, uint32_t peer) {
    for (uint32_t round = 0; self->missing[peer] > 0; round++) {
        assert_in_range(round, 0, 1000);
        run(self, 1);
    }
}

TEST(test_a_slower_peer_catches_up_at_four_fifths_of_its_rate) {
    for (uint64_t percent = 32; percent <= 120; percent += 4) {
        struct model model = lagging(percent, 1000);
        run_until_caught_up(&model, 0);
        assert_int_equal(model.least_written, model.capacity[0] * 4 / 5);
        assert_int_equal(model.shard.limit, 0);
    }
}

TEST(test_a_peer_that_gains_by_itself_slows_nothing) {
    struct model model = lagging(130, 1000);
    run_until_caught_up(&model, 0);
    assert_int_equal(model.least_written, DEMAND);
}

TEST(test_an_optional_peer_costs_a_sixth_at_most_unless_it_would_never_catch_up) {
    for (uint64_t percent = 32; percent <= 120; percent += 4) {
        struct model model = lagging(percent, 1000);
        model.is_optional = true;
        run(&model, 9);
        assert_true(model.least_written >= DEMAND * 5 / 6);
        run_until_caught_up(&model, 0);
        assert_true(model.least_written >= (percent >= 88 ? DEMAND * 5 / 6 : DEMAND / 4));
        assert_true(percent < 112 || model.least_written == DEMAND);
    }
}

TEST(test_a_peer_that_is_too_slow_is_not_awaited) {
    for (uint64_t percent = 0; percent <= 30; percent += 10) {
        struct model model = lagging(percent, 1000);
        run(&model, 5);
        assert_false(replica_lag_is_hopeless(&model.peers[0]));
        run(&model, 200);
        assert_true(replica_lag_is_hopeless(&model.peers[0]));
        assert_int_equal(model.least_written, DEMAND);
        model.capacity[0] = DEMAND;
        run(&model, REPLICA_LAG_SAMPLES);
        assert_false(replica_lag_is_hopeless(&model.peers[0]));
    }
}

TEST(test_a_peer_that_hangs_releases_the_writers) {
    struct model model = lagging(80, 1000);
    run(&model, 10);
    assert_int_not_equal(model.shard.limit, 0);
    model.capacity[0] = 0;
    run(&model, REPLICA_LAG_SAMPLES);
    assert_int_equal(model.shard.limit, 0);
    assert_true(model.least_written >= DEMAND / 4);
}

// The second peer would be fast enough if it were compared with the throttled rate.
TEST(test_the_slowdowns_for_two_peers_do_not_multiply) {
    struct model model = lagging(40, 15);
    run_until_caught_up(&model, 0);
    assert_int_equal(model.least_written, model.capacity[0] * 4 / 5);
}

TEST(test_a_demand_that_grows_under_the_limit_is_noticed) {
    struct model model = lagging(50, 100000);
    run(&model, 10);
    model.demand *= 100;
    run(&model, REPLICA_LAG_ROUNDS_MAX);
    model.least_written = UINT64_MAX;
    run(&model, 200);
    assert_int_equal(model.least_written, model.demand);
}

TEST(test_bursts_of_acknowledgments_are_averaged) {
    struct replica_lag_shard shard = {0};
    struct replica_lag_peer peer = {0};
    for (uint32_t round = 0; round < 20; round++) {
        replica_lag_begin(&shard, shard.limit == 0 ? DEMAND : shard.limit);
        const uint64_t rate = round % 2 == 0 ? 0 : DEMAND * 3 / 2;
        (void)replica_lag_update(&shard, &peer,
                                 (struct replica_lag_sample){rate, .is_backlogged = true});
    }
    assert_int_equal(shard.limit, DEMAND * 3 / 5);
}

// Such a peer stores exactly what is written, but seconds later.
TEST(test_latency_alone_lowers_no_limit) {
    struct replica_lag_shard shard = {0};
    struct replica_lag_peer peer = {0};
    for (uint32_t round = 0; round < 100; round++) {
        const uint64_t written = shard.limit == 0 ? DEMAND : shard.limit;
        assert_true(written >= DEMAND * 4 / 5);
        replica_lag_begin(&shard, written);
        (void)replica_lag_update(&shard, &peer,
                                 (struct replica_lag_sample){written, .is_backlogged = round < 3});
    }
    assert_int_equal(shard.limit, 0);
}

// --- Admission ---

// Returns the bytes of log that a writer gets which tries until it is refused.
static uint64_t greedy(struct replica_rate_limit *limit, uint64_t size, uint64_t ms) {
    uint64_t sum = 0;
    while (replica_rate_limit_admit(limit, size, REPLICA_PACE_WHOLE, ms * MS) == 0) {
        sum += size + LOG_ENTRY_HEADER_SIZE;
    }
    return sum;
}

TEST(test_small_and_large_writes_share_one_rate) {
    struct replica_rate_limit limit = {.rate = DEMAND};
    uint64_t small = 0;
    uint64_t large = 0;
    for (uint64_t ms = 0; ms < 100000; ms++) {
        large += greedy(&limit, LARGE, ms);
        small += greedy(&limit, SMALL, ms);
    }
    assert_in_range(small / DEMAND, 99, 100);
    assert_in_range(large / DEMAND, 12, 13);
}

TEST(test_exempt_writes_pass_but_count) {
    struct replica_rate_limit limit = {.rate = DEMAND};
    uint64_t sum = 0;
    for (uint64_t ms = 0; ms < 100000; ms++) {
        assert_int_equal(replica_rate_limit_admit(&limit, SMALL, REPLICA_PACE_NEVER, ms * MS), 0);
        sum += SMALL + LOG_ENTRY_HEADER_SIZE + greedy(&limit, SMALL, ms);
    }
    assert_in_range(sum / DEMAND, 99, 100);
}
