// SPDX-License-Identifier: Apache-2.0
// The gateway measures the lag, because a watch can wait for the scans of many shards in turn while
// each replica sees only a slow reader.
#include "txn/watch/watch_lag.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"

#define LOST_US_MAX UINT64_C(600000000)

// Even a watch that is catching up loses time during each scan.
static bool exceeds_limit(const struct watch_lag *self) {
    const uint64_t margin_us = MUTANT(WATCH_ENDS_IN_ONE_SCAN) ? 0 : 2 * self->longest_wait_us;
    return self->lost_us > LOST_US_MAX + margin_us;
}

void watch_lag_update(struct watch_lag *self, struct watch_lag_sample sample) {
    const struct watch_lag_sample last = self->last;
    const uint64_t elapsed_us = sample.now_us - min_u64(last.now_us, sample.now_us);
    const uint64_t gained_us = sample.resolved_us - min_u64(last.resolved_us, sample.resolved_us);
    const uint64_t waited_us = last.awaits_scan ? elapsed_us : 0;
    self->last = sample;
    self->lost_us += elapsed_us;
    self->lost_us -= min_u64(gained_us, self->lost_us);
    self->scanned_us = min_u64(self->scanned_us + waited_us, self->lost_us);
    self->wait_us += waited_us;
    self->longest_wait_us = max_u64(self->longest_wait_us, self->wait_us);
    if (gained_us > 0) { self->wait_us = 0; }
    const bool has_other_cause =
        exceeds_limit(self) && self->scanned_us < self->lost_us / 2 && !MUTANT(WATCH_BLAMES_SCANS);
    if (self->lost_us == 0 || has_other_cause || last.resolved_us == 0 || sample.resolved_us == 0) {
        *self = (struct watch_lag){.last = sample};
    }
}

bool watch_lag_is_excessive(const struct watch_lag *self) {
    ASSERT(self->scanned_us <= self->lost_us);
    return self->last.awaits_scan && exceeds_limit(self) && !MUTANT(WATCH_LAGS_SILENTLY);
}
