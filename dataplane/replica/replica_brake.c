// SPDX-License-Identifier: Apache-2.0
// replica_brake.c - admits a share of the recent pace, which falls as the debt grows.
//
// The share is 1.5 at `slow` and 0 at `stop`. A debt that lasts lowers or raises the pace too,
// until it rests where the share is 1. From a share of 1 at `slow` the pace could only fall, and an
// import would swing between that and full speed.
//
// The pace is that of a minute: files leave level 0 all at once, every 10 to 60 s, and a shorter
// memory makes the rate swing with them. Rejected: the pace of the flushes, which comes in steps of
// a memtable and holds what other leaders have admitted.
//
// Refused writes are told times one behind the other, so that they do not come back together.
#include "dataplane/replica/replica_brake.h"

#include "dataplane/base/assert.h"

#define SECOND_NS  UINT64_C(1000000000)
#define MS_NS      UINT64_C(1000000)
#define BURST_NS   (100 * MS_NS)  // so far ahead of its pace a lane may be
#define STOPPED_NS (200 * MS_NS)
#define WAIT_NS    SECOND_NS  // the most that a write costs, and that a client is told
enum {
    PLACES = REPLICA_BRAKE_SECONDS + 1,
    ENTRY_SIZE = 128,  // what an entry adds to the stores beside its payload
    QUIET_SIZE = 1 << 20,
    PACE_MIN = 4 << 20,  // bytes a second, for a leader that has admitted little
};

static uint64_t smaller(uint64_t a, uint64_t b) {
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

static void advance(struct replica_brake *self, uint64_t second) {
    for (uint64_t i = 1; i <= PLACES && self->second + i <= second; i++) {
        self->admitted[(self->second + i) % PLACES] = 0;
    }
    self->second = larger(self->second, second);
}

// Returns the mean of the finished seconds. Quiet ones say nothing of what the store can take.
static uint64_t pace(const struct replica_brake *self) {
    uint64_t sum = 0;
    uint64_t seconds = 0;
    for (uint64_t i = 0; i < PLACES; i++) {
        if (i == self->second % PLACES || self->admitted[i] < QUIET_SIZE) { continue; }
        sum += self->admitted[i];
        seconds++;
    }
    return larger(seconds > 0 ? sum / seconds : 0, PACE_MIN);
}

static uint64_t rate_at(const struct replica_brake *self, struct replica_brake_limits limits,
                        uint32_t debt) {
    if (debt >= limits.stop) { return 0; }
    return pace(self) * 3 / 2 * (limits.stop - debt) / (limits.stop - limits.slow);
}

// Returns how long the write has to wait; 0 = it is paid for.
static uint64_t pay(struct replica_brake_lane *lane, uint64_t cost_ns, uint64_t ahead_ns,
                    uint64_t now_ns) {
    if (lane->paid_ns <= now_ns + ahead_ns) {
        lane->paid_ns = larger(lane->paid_ns, now_ns) + cost_ns;
        return 0;
    }
    const uint64_t at = larger(lane->paid_ns - ahead_ns, lane->promised_ns + cost_ns);
    lane->promised_ns = smaller(at, now_ns + WAIT_NS);
    return lane->promised_ns - now_ns;
}

static uint64_t wait_ns(struct replica_brake *self, struct replica_brake_limits limits,
                        struct replica_brake_write write, uint64_t now_ns) {
    const bool small = write.size <= REPLICA_BRAKE_SMALL_SIZE;
    const uint64_t rate =
        larger(rate_at(self, limits, write.debt), small ? REPLICA_BRAKE_SMALL_RATE : 0);
    if (rate == 0) { return STOPPED_NS; }
    const uint64_t cost_ns = smaller((write.size + ENTRY_SIZE) * SECOND_NS / rate, WAIT_NS);
    // A transaction fails with any of its parts: these may go further ahead.
    const uint64_t ahead_ns = write.is_part ? WAIT_NS : BURST_NS;
    return pay(small ? &self->small : &self->large, cost_ns, ahead_ns, now_ns);
}

uint32_t replica_brake_admit(struct replica_brake *self, struct replica_brake_limits limits,
                             struct replica_brake_write write, uint64_t now_ns) {
    ASSERT(limits.slow < limits.stop);
    advance(self, now_ns / SECOND_NS);
    const uint64_t wait = write.debt < limits.slow ? 0 : wait_ns(self, limits, write, now_ns);
    if (wait == 0) { self->admitted[self->second % PLACES] += write.size + ENTRY_SIZE; }
    return (uint32_t)((wait + MS_NS - 1) / MS_NS);
}
