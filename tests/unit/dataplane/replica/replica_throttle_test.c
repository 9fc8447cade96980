// SPDX-License-Identifier: Apache-2.0
// The brake alone, and between an import and the model of a store that cannot keep up with it.
#include "dataplane/replica/replica_debt.h"
#include "tests/lib/test.h"

#define MS  UINT64_C(1000000)
#define MIB (UINT64_C(1) << 20)
enum { LARGE = 256 << 10, SMALL = 200, CLIENTS = 16, SECONDS = 600, WARM_SECONDS = 150 };

static const struct replica_brake_limits LIMITS = {500, 900};

static uint32_t admit(struct replica_throttle *throttle, uint64_t size, uint32_t debt,
                      uint64_t ms) {
    return replica_throttle_admit(throttle, LIMITS,
                                  (struct replica_throttle_write){size, debt, false}, ms * MS);
}

// Returns a brake that has admitted 40 MiB/s until second 20.
static struct replica_throttle warm(void) {
    struct replica_throttle throttle = {0};
    for (uint64_t ms = 0; ms < 20000; ms += 25) {
        assert_int_equal(admit(&throttle, MIB, 499, ms), 0);
    }
    return throttle;
}

// Returns the bytes admitted in second 20 to a writer that tries all the time.
static uint64_t greedy(uint64_t size, uint32_t debt) {
    struct replica_throttle throttle = warm();
    uint64_t sum = 0;
    for (uint64_t ms = 20000; ms < 21000; ms++) {
        while (admit(&throttle, size, debt, ms) == 0) {
            sum += size;
        }
    }
    return sum;
}

// The upper bounds hold the burst of a tenth of a second.
TEST(test_replica_throttle_rate_falls_with_debt) {
    assert_in_range(greedy(LARGE, 500), 50 * MIB, 56 * MIB);
    assert_in_range(greedy(LARGE, 650), 40 * MIB, 45 * MIB);
    assert_in_range(greedy(LARGE, 800), 30 * MIB, 34 * MIB);
    assert_in_range(greedy(LARGE, 880), 6 * MIB, 7 * MIB);
    assert_int_equal(greedy(LARGE, 900), 0);
    assert_in_range(greedy(REPLICA_THROTTLE_SMALL_SIZE, 5000), MIB, MIB * 9 / 8);
}

TEST(test_replica_throttle_tells_times_one_behind_the_other) {
    struct replica_throttle throttle = warm();
    uint32_t first = 0;
    while (first == 0) {
        first = admit(&throttle, LARGE, 880, 20000);
    }
    const uint32_t second = admit(&throttle, LARGE, 880, 20000);
    assert_in_range(second - first, 41, 42);  // 256 KiB at 6 MiB/s
    for (int i = 0; i < 1000; i++) {
        assert_in_range(admit(&throttle, LARGE, 880, 20000), second, 1000);
    }
    assert_int_not_equal(admit(&throttle, LARGE, 880, 20000 + first - 1), 0);
    assert_int_equal(admit(&throttle, LARGE, 880, 20000 + first), 0);
}

TEST(test_replica_throttle_admits_the_parts_of_a_transaction_together) {
    struct replica_throttle throttle = warm();
    const struct replica_throttle_write part = {2 * MIB, 700, .is_part = true};
    for (int i = 0; i < 8; i++) {
        assert_int_equal(replica_throttle_admit(&throttle, LIMITS, part, 20000 * MS), 0);
    }
    assert_int_not_equal(admit(&throttle, LARGE, 700, 20000), 0);
}

TEST(test_replica_throttle_forgets_the_pace_of_long_ago) {
    struct replica_throttle throttle = warm();
    assert_int_equal(admit(&throttle, MIB, 800, 90000), 0);
    assert_in_range(admit(&throttle, LARGE, 800, 90000), 233, 234);  // at 3 MiB/s, less the burst
}

// Each 64 MiB become a file. A compaction takes all files, from four on, together with 256 MiB of
// the next level; they count until it ends, as in `data`.
struct store {
    uint64_t rate;  // of compactions, bytes a second
    uint64_t memtable;
    uint32_t files;
    uint32_t taken;
    uint64_t done_ms;
};

static uint32_t store_debt(struct store *self, uint64_t ms) {
    self->files += (uint32_t)(self->memtable / (64 * MIB));
    self->memtable %= 64 * MIB;
    if (ms >= self->done_ms) {
        self->files -= self->taken;
        self->taken = self->files >= 4 ? self->files : 0;
        self->done_ms = self->taken == 0 ? 0 : ms + (self->taken + 4) * MIB * 64000 / self->rate;
    }
    return self->files <= 10 ? self->files * 50 : 500 + (self->files - 10) * 500 / 26;
}

// Unbraked, the clients would write 50 MiB/s. A small write goes beside them every 2 ms.
static void import_into(uint64_t rate) {
    struct store store = {.rate = rate};
    struct replica_throttle throttle = {0};
    uint64_t due_ms[CLIENTS] = {0};
    uint64_t moved[SECONDS] = {0};
    uint64_t refusals = 0;
    for (uint64_t ms = 0; ms < UINT64_C(1000) * SECONDS; ms++) {
        const uint32_t debt = store_debt(&store, ms);
        assert_true(debt < 1000);
        if (ms % 2 == 0) { assert_int_equal(admit(&throttle, SMALL, debt, ms), 0); }
        for (uint32_t i = 0; i < CLIENTS; i++) {
            if (ms < due_ms[i]) { continue; }
            const uint32_t after_ms = admit(&throttle, LARGE, debt, ms);
            due_ms[i] = ms + (after_ms != 0 ? after_ms : 80);
            refusals += after_ms != 0;
            store.memtable += after_ms != 0 ? 0 : LARGE;
            moved[ms / 1000] += after_ms != 0 ? 0 : LARGE;
        }
    }
    uint64_t sum = 0;
    uint64_t least = UINT64_MAX;
    for (uint32_t second = WARM_SECONDS; second < SECONDS; second++) {
        sum += moved[second];
        least = moved[second] < least ? moved[second] : least;
    }
    const uint64_t mean = sum / (SECONDS - WARM_SECONDS);
    print_message("compactions at %d MiB/s: mean %d, slowest second %d KiB/s\n", (int)(rate >> 20),
                  (int)(mean >> 10), (int)(least >> 10));
    assert_true(refusals > 0);
    assert_true(mean > rate / 2);
    assert_true(least >= mean / 3);
}

TEST(test_replica_throttle_slows_an_import_evenly) {
    for (uint64_t rate = 60; rate >= 20; rate -= 10) {
        import_into(rate * MIB);
    }
}

// Sends 25 MiB/s round eight shards on three nodes, each commit after the one before. The debt
// rests where the share is 1. In second 70, node 2 gets five of the shards, from two.
// Regression: a node that gained leaders kept its low admission rate and slowed an import.
TEST(test_replica_throttle_keeps_the_rate_when_leaders_move) {
    static const uint32_t leaders[2][8] = {{0, 1, 2, 0, 1, 2, 0, 1}, {2, 1, 2, 0, 2, 2, 0, 2}};
    struct replica_throttle brakes[3] = {0};
    uint64_t moved[100] = {0};
    uint32_t shard = 0;
    for (uint64_t ms = 0; ms < 100000;) {
        const uint32_t leader = leaders[ms >= 70000][shard];
        const uint32_t after_ms = admit(&brakes[leader], LARGE, ms < 60000 ? 0 : 650, ms);
        if (after_ms == 0) {
            replica_throttle_follow(&brakes[(leader + 1) % 3], LARGE, ms * MS);
            replica_throttle_follow(&brakes[(leader + 2) % 3], LARGE, ms * MS);
            moved[ms / 1000] += LARGE;
            shard = (shard + 1) % 8;
        }
        ms += after_ms != 0 ? after_ms : ms < 60000 ? 10 : 1;
    }
    for (uint32_t second = 74; second < 100; second++) {
        assert_in_range(moved[second], 21 * MIB, 28 * MIB);
    }
}
