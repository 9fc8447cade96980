// SPDX-License-Identifier: Apache-2.0
// A time that is too late expires keys, outcomes and history permanently. A time that is too early
// can be corrected. So a boot starts from the earlier of the wall clock and the recorded time, and
// only a majority moves it forward faster than the monotonic clock.
#include "dataplane/hlc/hlc_time.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"

#define STEP_US UINT64_C(250000)
enum { RATE_SLACK = 8 };

static int64_t smaller(int64_t a, int64_t b) {
    return a < b ? a : b;
}

static int64_t larger(int64_t a, int64_t b) {
    return a > b ? a : b;
}

// The time as an offset from the wall clock, like all measurements.
static int64_t offset_us(const struct hlc_time *self) {
    return (int64_t)self->time_us - (int64_t)self->wall_us;
}

static void set_offset(struct hlc_time *self, int64_t us) {
    self->time_us = (uint64_t)larger((int64_t)self->wall_us + us, 0);
}

void hlc_time_init(struct hlc_time *self, uint64_t now_ns, uint64_t wall_us, uint64_t marked_us) {
    *self = (struct hlc_time){.read_ns = now_ns,
                              .wall_us = wall_us,
                              .time_us = wall_us < marked_us ? wall_us : marked_us,
                              .marked_us = marked_us,
                              .bounds = HLC_SKEW_UNBOUNDED};
    if (MUTANT(BOOT_TRUSTED)) { hlc_time_trust(self); }
}

static bool is_step(const struct hlc_time *self, uint64_t wall_us, uint64_t elapsed_us) {
    const uint64_t expected_us = self->wall_us + elapsed_us;
    const uint64_t apart_us = wall_us < expected_us ? expected_us - wall_us : wall_us - expected_us;
    return apart_us > STEP_US + elapsed_us / RATE_SLACK;
}

bool hlc_time_read(struct hlc_time *self, uint64_t now_ns, uint64_t wall_us) {
    ASSERT(now_ns >= self->read_ns);
    const uint64_t elapsed_us = (now_ns - self->read_ns) / 1000;
    const bool stepped = is_step(self, wall_us, elapsed_us);
    self->read_ns += elapsed_us * 1000;  // the remainder counts next time
    self->wall_us = wall_us;
    self->time_us += elapsed_us;
    if (stepped) {
        self->confirmed = false;
        self->shift_us = 0;
        self->lead_us_max = larger(offset_us(self), 0);
        self->bounds = HLC_SKEW_UNBOUNDED;
    } else if (self->confirmed) {
        set_offset(self, self->shift_us);
    } else if (offset_us(self) > self->lead_us_max) {
        // A fast monotonic clock does not run away from a steady wall clock.
        set_offset(self, self->lead_us_max);
    }
    return stepped;
}

void hlc_time_judge(struct hlc_time *self, const struct hlc_skew *skew, uint64_t now_ns) {
    const struct hlc_skew_verdict *verdict = &skew->verdict;
    if (verdict->majority) { self->confirmed = self->was_confirmed = true; }
    if (!self->confirmed) {
        self->bounds = hlc_skew_bounds(skew, now_ns);
        set_offset(self,
                   smaller(larger(offset_us(self), self->bounds.low_us), self->bounds.high_us));
        self->lead_us_max = larger(self->lead_us_max, offset_us(self));
        return;
    }
    // A wrong clock is moved to the nearest edge of the majority's span. The shift stays when the
    // majority falls silent.
    if (skew->state != HLC_SKEW_QUARANTINED) {
        self->shift_us = 0;
    } else if (verdict->majority) {
        self->shift_us = smaller(larger(0, verdict->low_us), verdict->high_us);
    }
    set_offset(self, self->shift_us);
}

void hlc_time_trust(struct hlc_time *self) {
    self->confirmed = self->was_confirmed = true;
    set_offset(self, self->shift_us);
}

// A clock counts only as far as no majority contradicts it.
static uint64_t lag_behind(const struct hlc_time *self, int64_t clock_us) {
    return (uint64_t)larger(smaller(clock_us, self->bounds.high_us) - offset_us(self), 0);
}

uint64_t hlc_time_lag_us(const struct hlc_time *self) {
    return self->confirmed ? 0 : lag_behind(self, 0);
}

uint64_t hlc_time_doubt_us(const struct hlc_time *self) {
    if (self->was_confirmed) { return 0; }
    const int64_t marked_us = (int64_t)self->marked_us - (int64_t)self->wall_us;
    return lag_behind(self, larger(self->bounds.latest_us, marked_us));
}
