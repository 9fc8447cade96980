// SPDX-License-Identifier: Apache-2.0
// The silence of an awaited node, in ticks:
//
//   0 ----> PROBE_TICKS ----> SUSPECT_TICKS + 2 round trips --> FROZEN_TICKS + 4 round trips
//           probe the node    stay until another node answers   leave the node
//
// The last stage lets the node catch up when all nodes, or the client's network, stalled together.
#include "api/client/liveness.h"

enum {
    PROBE_TICKS = 3,
    SUSPECT_TICKS = 5,
    FROZEN_TICKS = 9,
    SUSPECT_ROUND_TRIPS = 2,
    FROZEN_ROUND_TRIPS = 4,
    ROUTINE_PROBE_TICKS = 10,  // measures a node in use, and finds a frozen one that is back
    ROUND_TRIP_MS_MAX = 5000,
};

static uint32_t ticks_of(const struct lc_liveness *self, uint32_t round_trips) {
    return round_trips * self->round_trip_ms / LC_TICK_MS;
}

static void stop_waiting(struct lc_liveness *self) {
    self->awaited = false;
    self->silent_ticks = 0;
}

enum lc_liveness_action lc__liveness_tick(struct lc_liveness *self, bool any_answered) {
    if (!self->awaited && !self->frozen) { return LC_LIVENESS_WAIT; }
    const uint32_t suspect_ticks = SUSPECT_TICKS + ticks_of(self, SUSPECT_ROUND_TRIPS);
    const uint32_t frozen_ticks = FROZEN_TICKS + ticks_of(self, FROZEN_ROUND_TRIPS);
    if (self->silent_ticks == suspect_ticks && !any_answered) { return LC_LIVENESS_PROBE_OTHERS; }
    if (self->awaited) { self->silent_ticks++; }
    if (self->silent_ticks == suspect_ticks) { return LC_LIVENESS_PROBE_OTHERS; }
    if (self->silent_ticks >= frozen_ticks) {
        stop_waiting(self);
        self->frozen = true;
        self->probe_spans_freeze = true;
        return LC_LIVENESS_LEAVE;
    }
    self->unprobed_ticks++;
    if (self->silent_ticks < PROBE_TICKS && self->unprobed_ticks < ROUTINE_PROBE_TICKS) {
        return LC_LIVENESS_WAIT;
    }
    self->unprobed_ticks = 0;
    return LC_LIVENESS_PROBE;
}

void lc__liveness_answered(struct lc_liveness *self) {
    stop_waiting(self);
    self->frozen = false;
}

// One sample can only about double the estimate: the probe may have waited out a long stall.
bool lc__liveness_measured(struct lc_liveness *self, uint64_t round_trip_ms) {
    if (self->probe_spans_freeze) {
        self->probe_spans_freeze = false;
        return false;
    }
    const uint32_t doubled_ms = 2 * self->round_trip_ms + LC_TICK_MS;
    const uint32_t ms_max = doubled_ms < ROUND_TRIP_MS_MAX ? doubled_ms : ROUND_TRIP_MS_MAX;
    const uint64_t mean_ms = (self->round_trip_ms + round_trip_ms) / 2;
    self->round_trip_ms = mean_ms < ms_max ? (uint32_t)mean_ms : ms_max;
    return true;
}

void lc__liveness_probe_failed(struct lc_liveness *self) {
    stop_waiting(self);
}
