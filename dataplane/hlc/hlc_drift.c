// SPDX-License-Identifier: Apache-2.0
// The window is long because each offset has an error: 1 ms in a minute is still 17 ppm.
#include "dataplane/hlc/hlc_drift.h"

#include <stdlib.h>

enum { JUMP_US = 250000, SPAN_MS_MIN = 5000, WINDOW_MS = 60000 };

static int64_t ms_between(struct hlc_skew_sample from, struct hlc_skew_sample to) {
    return (int64_t)(to.at_ns - from.at_ns) / 1000000;
}

bool hlc_drift_update(struct hlc_drift *self, uint32_t node, struct hlc_skew_sample sample,
                      int64_t *out_ppm) {
    if (node != self->node || llabs(sample.offset_us - self->latest.offset_us) > JUMP_US) {
        *self = (struct hlc_drift){.node = node, .oldest = sample, .middle = sample};
    } else if (ms_between(self->middle, sample) >= WINDOW_MS) {
        self->oldest = self->middle;
        self->middle = sample;
    }
    self->latest = sample;
    const int64_t span_ms = ms_between(self->oldest, sample);
    if (span_ms < SPAN_MS_MIN) { return false; }
    *out_ppm = (sample.offset_us - self->oldest.offset_us) * 1000 / span_ms;
    return true;
}
