// SPDX-License-Identifier: Apache-2.0
// Delay-based congestion control, after FAST TCP (Wei et al., 2006). In each round trip:
//
//   window = window * tolerated latency / observed latency + step
//
// A fixed window cannot work: one that fills a long link is all queue on a short one.
#include "api/cli/bulk/throttle.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

enum {
    WINDOW_MIN = THROTTLE_COMMIT_COST,  // two would keep a node that is short of CPU saturated
    SLOW_MARGIN_NS = 8000000,           // more than the job's own queue explains
    SLOW_PERIOD_NS = 500000000,
    SLOW_COUNT_MIN = 4,
    DRAIN_SPACING = 32,  // the time until the next drain, as a multiple of what the last took
    MEAN_OF = 16,
    NEAR_NS = 16000000,                    // below this latency, the window regrows quickly
    NEAR_STEP = THROTTLE_COMMIT_COST / 4,  // the job keeps one step queued
};

static uint64_t window_of(const struct throttle *self) {
    return WINDOW_MIN + self->extra;
}

// Even without a queue, the average commit waits for half of the previous log sync.
static uint64_t tolerated_ns(const struct throttle_path *path) {
    return path->base_ns + path->base_ns / 2;
}

// The base is the lowest latency seen. It rises only if all commits stay slow, as when the leader
// has moved away. A minimum over recent commits would creep up with the job's own queue.
static void update_base(struct throttle_path *path, uint64_t latency_ns, uint64_t now_ns) {
    if (path->base_ns == 0 || latency_ns < path->base_ns) { path->base_ns = latency_ns; }
    if (latency_ns <= tolerated_ns(path) + SLOW_MARGIN_NS) {
        path->slow_count = 0;
        return;
    }
    if (path->slow_count++ == 0) {
        path->slow_since_ns = now_ns;
        path->slow_min_ns = latency_ns;
    }
    path->slow_min_ns = min_u64(path->slow_min_ns, latency_ns);
    if (path->slow_count >= SLOW_COUNT_MIN && now_ns - path->slow_since_ns >= SLOW_PERIOD_NS) {
        *path = (struct throttle_path){.base_ns = path->slow_min_ns};
    }
}

// A rise within the margin may be the job's own queue. A commit that is sent alone settles that.
static void probe_base(struct throttle *self, struct throttle_commit commit, uint64_t latency_ns) {
    struct throttle_path *path = commit.path;
    const uint64_t now_ns = commit.sent_ns + latency_ns;
    if (latency_ns <= tolerated_ns(path) || path->tolerable_ns == 0) {
        path->tolerable_ns = now_ns;
        path->recent_min_ns = UINT64_MAX;
        return;
    }
    path->recent_min_ns = min_u64(path->recent_min_ns, latency_ns);
    if (now_ns - path->tolerable_ns < SLOW_PERIOD_NS || path->slow_count > 0) { return; }
    if (commit.sent_ns == self->alone_ns) {
        *path = (struct throttle_path){.base_ns = path->recent_min_ns};
        self->next_drain_ns = 0;  // other shards have probably slowed down too
    } else if (self->drain_ns == 0 && now_ns >= self->next_drain_ns) {
        self->drain_ns = now_ns;
    }
}

uint64_t throttle_due_ns(const struct throttle *self) {
    if (self->flying == 0) { return 0; }
    return self->drain_ns == 0 && self->flying + THROTTLE_COMMIT_COST <= window_of(self)
               ? self->next_ns
               : UINT64_MAX;
}

// Spreads the window over a round trip. A node would apply a burst in one long turn.
void throttle_begin(struct throttle *self, struct throttle_commit commit) {
    ASSERT(commit.cost > 0);
    const uint64_t base_ns = commit.path->base_ns;
    if (self->drain_ns != 0) {
        ASSERT(self->drain_ns <= commit.sent_ns);
        self->next_drain_ns = commit.sent_ns + DRAIN_SPACING * (commit.sent_ns - self->drain_ns);
        self->drain_ns = 0;
    }
    if (self->flying == 0) { self->alone_ns = commit.sent_ns; }
    self->round_trip_ns =
        self->flying == 0 ? base_ns : (self->round_trip_ns * (MEAN_OF - 1) + base_ns) / MEAN_OF;
    self->flying += commit.cost;
    self->next_ns = commit.sent_ns + self->round_trip_ns * commit.cost / window_of(self);
}

void throttle_observe(struct throttle *self, struct throttle_commit commit, uint64_t now_ns) {
    ASSERT(commit.cost <= self->flying);
    ASSERT(commit.sent_ns <= now_ns);
    const uint64_t latency_ns = max_u64(now_ns - commit.sent_ns, 1);
    const bool is_first = commit.path->base_ns == 0;
    update_base(commit.path, latency_ns, now_ns);
    probe_base(self, commit, latency_ns);
    // A shard's first latency includes the job's own queue. Drain it, or every further shard would
    // tolerate a longer one.
    if (is_first && latency_ns < NEAR_NS) {
        self->extra = 0;
        return;
    }
    // Each commit updates its own share of the window.
    const uint64_t window = window_of(self);
    const uint64_t share = min_u64(commit.cost, window);
    const uint64_t scaled = share * tolerated_ns(commit.path) / latency_ns;
    const uint64_t step = commit.path->base_ns < NEAR_NS ? NEAR_STEP : THROTTLE_COMMIT_COST;
    uint64_t next = window - share + scaled + share * step / window;
    if (self->extra > 2 * self->flying) { next = min_u64(next, window); }
    self->extra = max_u64(next, WINDOW_MIN) - WINDOW_MIN;
}

void throttle_end(struct throttle *self, struct throttle_commit commit) {
    ASSERT(commit.cost <= self->flying);
    self->flying -= commit.cost;
}
