// SPDX-License-Identifier: Apache-2.0
//
// Design note. The estimator of TCP's retransmission timer (RFC 6298): it allows for a longer route
// at once, and forgets a shorter one's past, or a single late answer, within seconds of exchanges.
// Rejected: the largest of the last samples, which one pause of a process spoils for as long as it
// is kept.
#include "dataplane/support/distance.h"

#include "dataplane/base/assert.h"

#define RISE_NS_MAX UINT64_C(25000000)  // of the shortest round trip, by one measurement

// Rises by a quarter of the time that passed, so that the late answers after a pause, which all
// come at one instant, count as one.
static void note_least(struct distance *self, uint64_t sample_ns, uint64_t now_ns) {
    const uint64_t rise_ns = (now_ns - self->measured_ns) / 4;
    self->least_ns += rise_ns < RISE_NS_MAX ? rise_ns : RISE_NS_MAX;
    if (sample_ns < self->least_ns) { self->least_ns = sample_ns; }
    self->measured_ns = now_ns;
}

void distance_measured(struct distance *self, uint64_t round_trip_ns, uint64_t now_ns) {
    uint64_t sample_ns = round_trip_ns < DISTANCE_NS_MAX ? round_trip_ns : DISTANCE_NS_MAX;
    if (sample_ns == 0) { sample_ns = 1; }
    note_least(self, sample_ns, now_ns);
    if (self->mean_ns == 0) {
        self->mean_ns = sample_ns;
        self->variation_ns = sample_ns / 2;
        return;
    }
    uint64_t off_ns =
        sample_ns > self->mean_ns ? sample_ns - self->mean_ns : self->mean_ns - sample_ns;
    self->variation_ns = (3 * self->variation_ns + off_ns) / 4;
    // Rounded up, so that it never falls to 0, which means unknown.
    self->mean_ns = (7 * self->mean_ns + sample_ns + 7) / 8;
    ASSERT(self->mean_ns > 0 && self->mean_ns <= DISTANCE_NS_MAX);
}

uint64_t distance_ns(const struct distance *self) {
    uint64_t sum_ns = self->mean_ns + 4 * self->variation_ns;
    return sum_ns < DISTANCE_NS_MAX ? sum_ns : DISTANCE_NS_MAX;
}

uint64_t distance_steady_ns(const struct distance *self) {
    const uint64_t most_ns = distance_ns(self);
    return most_ns < 2 * self->least_ns ? most_ns : 2 * self->least_ns;
}
