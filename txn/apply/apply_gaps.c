// SPDX-License-Identifier: Apache-2.0
// A home commits while its node's time lags, so its timestamps can jump by days within a second.
// The log cannot tell such a jump from idleness. Any long gap therefore counts as one minute, until
// the outcomes from before it have had their full lifetime. Two sums stand for all such gaps, so an
// outcome lives for up to two lifetimes.
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_home.h"
#include "txn/apply/apply_internal.h"

#define GAP_US_MAX UINT64_C(60000000)

static bool is_home(const struct apply_shard *shard) {
    return shard->range_start != NULL && shard_key_is_in_home(bytes_slice(shard->range_start));
}

struct command_gaps apply__gaps_at(const struct apply *self, const struct apply_shard *shard,
                                   struct hlc_ts now) {
    struct command_gaps gaps = shard->held.gaps;
    const uint64_t limit_us = hlc_wall_us(shard->timestamp) + GAP_US_MAX;
    if (!is_home(shard) || !hlc_before(shard->timestamp, now)) { return gaps; }
    if (hlc_wall_us(now) > limit_us && !MUTANT(JUMP_AGES_OUTCOMES)) {
        gaps.newer_us += hlc_wall_us(now) - limit_us;
        gaps.due = hlc_add_us(gaps.due, hlc_wall_us(now) - limit_us);
    }
    if (gaps.older_us != 0 && hlc_before(now, gaps.due)) { return gaps; }
    if (gaps.newer_us == 0) { return (struct command_gaps){0}; }
    return (struct command_gaps){.older_us = gaps.newer_us, .due = hlc_add_us(now, self->kept_us)};
}

struct hlc_ts apply__aging(const struct apply *self, const struct apply_shard *shard,
                           struct hlc_ts now) {
    if (!is_home(shard)) { return now; }
    const struct command_gaps gaps = apply__gaps_at(self, shard, now);
    const struct hlc_ts skipped = hlc_add_us(HLC_ZERO, gaps.older_us + gaps.newer_us);
    return (struct hlc_ts){now.v - hlc_smaller(skipped, now).v};
}

void apply__advance(struct apply *self, struct apply_shard *shard, struct hlc_ts now) {
    if (is_home(shard)) {
        const struct hlc_ts due = shard->held.gaps.due;
        shard->held.gaps = apply__gaps_at(self, shard, now);
        if (!hlc_equal(shard->held.gaps.due, due)) { apply__held_store(self, shard, now); }
    }
    shard->timestamp = hlc_larger(shard->timestamp, now);
    self->largest = hlc_larger(self->largest, now);
}
