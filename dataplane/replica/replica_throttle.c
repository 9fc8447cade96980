// SPDX-License-Identifier: Apache-2.0
// Admits a share of the recent write rate. The share falls as the compaction backlog grows.
//
// The share falls gently from 5/4 at `slow` to 3/4, and on the last quarter of the way to `stop`
// steeply to 0. A lasting backlog also moves the measured rate, until it settles where the share is
// 1. Rejected: a share of 1 at `slow`, from which the rate can only fall; and a straight line to 0,
// which halves the rate during each long compaction to spare the store one file.
//
// The rate is measured over a minute: files leave level 0 all at once, every 10 to 60 s, and a
// shorter window oscillates with them. Rejected: the rate of the flushes, which comes in steps of a
// memtable.
//
// Splits and transfers move a load between nodes within a second, and an import goes as fast as its
// slowest shard. So the leaders also get the part of the store's total rate that they had in the
// last seconds. Rejected: all that the followers left unused a second ago, which swings.
//
// Rejected writes get staggered retry times, so that they do not return together.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"

#define SECOND_NS  UINT64_C(1000000000)
#define MS_NS      UINT64_C(1000000)
#define BURST_NS   (100 * MS_NS)  // how far a lane may run ahead of its rate
#define STOPPED_NS (200 * MS_NS)
#define WAIT_NS    SECOND_NS  // limits a write's cost and a client's retry delay
enum {
    PLACES = REPLICA_THROTTLE_SECONDS + 1,
    RECENT_SECONDS = 3,
    PARTS = 1200,
    LARGE_PARTS = 8,   // small writes leave large ones 1/N of a rate limit
    ENTRY_SIZE = 128,  // what an entry adds to the stores beside its payload
    QUIET_SIZE = 1 << 20,
    PACE_MIN = 4 << 20,  // bytes a second, for a leader that has admitted little
};

// Returns the second that is running.
static struct replica_throttle_second *advance(struct replica_throttle *self, uint64_t now_ns) {
    const uint64_t second = now_ns / SECOND_NS;
    for (uint64_t i = 1; i <= PLACES && self->second + i <= second; i++) {
        self->seconds[(self->second + i) % PLACES] = (struct replica_throttle_second){0};
    }
    self->second = max_u64(self->second, second);
    return &self->seconds[self->second % PLACES];
}

void replica_throttle_follow(struct replica_throttle *self, uint64_t size, uint64_t now_ns) {
    advance(self, now_ns)->all += size;
}

static struct replica_throttle_second second_before(const struct replica_throttle *self,
                                                    uint64_t age) {
    return self->seconds[(self->second + PLACES - age) % PLACES];
}

// Returns the mean of the finished seconds. Quiet ones say nothing of what the store can take.
static uint64_t mean(const struct replica_throttle *self, bool of_all) {
    uint64_t sum = 0;
    uint64_t count = 0;
    for (uint64_t age = 1; age < PLACES; age++) {
        const struct replica_throttle_second second = second_before(self, age);
        const uint64_t size = of_all ? second.all : second.admitted;
        if (size < QUIET_SIZE) { continue; }
        sum += size;
        count++;
    }
    return count > 0 ? sum / count : 0;
}

static uint64_t recent_rate(const struct replica_throttle *self) {
    struct replica_throttle_second recent = {0};
    for (uint64_t age = 0; age < RECENT_SECONDS; age++) {
        recent.admitted += second_before(self, age).admitted;
        recent.all += second_before(self, age).all;
    }
    const uint64_t parts = recent.admitted * PARTS / max_u64(recent.all, 1);
    return max_u64(max_u64(mean(self, false), mean(self, true) * parts / PARTS), PACE_MIN);
}

static uint64_t rate_at(const struct replica_throttle *self, struct replica_brake_limits limits,
                        uint32_t debt) {
    if (debt >= limits.stop) { return 0; }
    const uint64_t left = (uint64_t)(limits.stop - debt) * PARTS / (limits.stop - limits.slow);
    const uint64_t gentle = 2 * left / 3 + 7 * PARTS / 12;
    return recent_rate(self) * min_u64(gentle, 3 * left) / PARTS;
}

static uint64_t cost_at(uint64_t size, uint64_t rate) {
    return min_u64(size * SECOND_NS / rate, WAIT_NS);
}

static void charge(struct replica_throttle_lane *lane, uint64_t cost_ns, uint64_t now_ns) {
    lane->paid_ns = min_u64(max_u64(lane->paid_ns, now_ns) + cost_ns, now_ns + 2 * WAIT_NS);
}

static uint32_t rounded_ms(uint64_t wait_ns) {
    return (uint32_t)((wait_ns + MS_NS - 1) / MS_NS);
}

// Returns how long the write has to wait; 0 = it is paid for.
static uint64_t pay(struct replica_throttle_lane *lane, uint64_t cost_ns, bool is_part,
                    uint64_t now_ns) {
    // A transaction fails with any of its parts: these may go further ahead.
    const uint64_t ahead_ns = is_part ? WAIT_NS : BURST_NS;
    if (lane->paid_ns <= now_ns + ahead_ns) {
        charge(lane, cost_ns, now_ns);
        return 0;
    }
    const uint64_t at = max_u64(lane->paid_ns - ahead_ns, lane->promised_ns + cost_ns);
    lane->promised_ns = min_u64(at, now_ns + WAIT_NS);
    return lane->promised_ns - now_ns;
}

static uint64_t wait_ns(struct replica_throttle *self, struct replica_brake_limits limits,
                        struct replica_throttle_write write, uint64_t now_ns) {
    const bool small = write.size <= REPLICA_THROTTLE_SMALL_SIZE;
    const uint64_t rate =
        max_u64(rate_at(self, limits, write.debt), small ? REPLICA_THROTTLE_SMALL_RATE : 0);
    if (rate == 0) { return STOPPED_NS; }
    const uint64_t cost_ns = cost_at(write.size + ENTRY_SIZE, rate);
    return pay(small ? &self->small : &self->large, cost_ns, write.is_part, now_ns);
}

uint32_t replica_throttle_admit(struct replica_throttle *self, struct replica_brake_limits limits,
                                struct replica_throttle_write write, uint64_t now_ns) {
    ASSERT(limits.slow < limits.stop);
    struct replica_throttle_second *second = advance(self, now_ns);
    const bool is_free = write.debt < limits.slow;
    const uint64_t wait = is_free ? 0 : wait_ns(self, limits, write, now_ns);
    if (wait == 0) {
        second->admitted += write.size + ENTRY_SIZE;
        second->all += write.size + ENTRY_SIZE;
    }
    return rounded_ms(wait);
}

uint32_t replica_rate_limit_admit(struct replica_rate_limit *self, uint64_t payload_size,
                                  enum replica_pace pace, uint64_t now_ns) {
    if (self->rate == 0) { return 0; }
    const bool small = payload_size <= REPLICA_THROTTLE_SMALL_SIZE;
    struct replica_throttle_lane *lane = small ? &self->small : &self->large;
    const uint64_t cost_ns = cost_at(payload_size + LOG_ENTRY_HEADER_SIZE, self->rate);
    uint64_t wait = 0;
    if (pace == REPLICA_PACE_NEVER) {
        charge(lane, cost_ns, now_ns);
    } else {
        wait = pay(lane, cost_ns, pace == REPLICA_PACE_PART, now_ns);
    }
    if (small && wait == 0) { charge(&self->large, cost_ns - cost_ns / LARGE_PARTS, now_ns); }
    return rounded_ms(wait);
}
