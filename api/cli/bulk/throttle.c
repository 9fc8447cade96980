// SPDX-License-Identifier: Apache-2.0
// Delay-based congestion control, after FAST TCP (Wei et al., 2006). In each round trip:
//
//   window = window * tolerated latency / observed latency + one commit
//
// A fixed window cannot work: one that fills a long link is all queue on a short one.
#include "api/cli/bulk/throttle.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"

enum {
    WINDOW_MIN = 2 * THROTTLE_COMMIT_COST,
    SLOW_MARGIN_NS = 8000000,  // more than the job's own queue explains
    SLOW_PERIOD_NS = 500000000,
    SLOW_COUNT_MIN = 4,
    NEAR_NS = 16000000,  // below this latency, the window regrows quickly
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
    if (latency_ns <= tolerated_ns(path) + SLOW_MARGIN_NS && !MUTANT(BULK_BASE_CREEPS)) {
        path->slow_count = 0;
        return;
    }
    if (path->slow_count++ == 0) {
        path->slow_since_ns = now_ns;
        path->slow_min_ns = latency_ns;
    }
    path->slow_min_ns = min_u64(path->slow_min_ns, latency_ns);
    if (path->slow_count >= SLOW_COUNT_MIN && now_ns - path->slow_since_ns >= SLOW_PERIOD_NS &&
        !MUTANT(BULK_BASE_NEVER_RISES)) {
        *path = (struct throttle_path){.base_ns = path->slow_min_ns};
    }
}

uint64_t throttle_due_ns(const struct throttle *self) {
    if (self->flying == 0 && !MUTANT(BULK_WAITS_WHILE_IDLE)) { return 0; }
    return self->flying < window_of(self) ? self->next_ns : UINT64_MAX;
}

// Spreads the window over a round trip. A node would apply a burst in one long turn.
void throttle_begin(struct throttle *self, struct throttle_commit commit) {
    ASSERT(commit.cost > 0);
    self->flying += commit.cost;
    if (MUTANT(BULK_SENDS_BURSTS)) { return; }
    self->next_ns = commit.sent_ns + commit.path->base_ns * commit.cost / window_of(self);
}

void throttle_observe(struct throttle *self, struct throttle_commit commit, uint64_t now_ns) {
    ASSERT(commit.cost <= self->flying);
    ASSERT(commit.sent_ns <= now_ns);
    const uint64_t latency_ns = max_u64(now_ns - commit.sent_ns, 1);
    const bool is_first = commit.path->base_ns == 0;
    update_base(commit.path, latency_ns, now_ns);
    // A shard's first latency includes the job's own queue. Drain it, or every further shard would
    // tolerate a longer one.
    if (is_first && (latency_ns < NEAR_NS || MUTANT(BULK_DRAINS_LONG_LINKS)) &&
        !MUTANT(BULK_QUEUE_GROWS_PER_SHARD)) {
        self->extra = 0;
        return;
    }
    // Each commit updates its own share of the window.
    const uint64_t window = window_of(self);
    const uint64_t share = min_u64(commit.cost, window);
    const uint64_t scaled =
        MUTANT(BULK_IGNORES_DELAY) ? share : share * tolerated_ns(commit.path) / latency_ns;
    uint64_t next = window - share + scaled + share * THROTTLE_COMMIT_COST / window;
    if (window > 2 * self->flying && !MUTANT(BULK_UNUSED_WINDOW_GROWS)) {
        next = min_u64(next, window);
    }
    self->extra = MUTANT(BULK_WINDOW_FIXED) ? 0 : max_u64(next, WINDOW_MIN) - WINDOW_MIN;
}

void throttle_end(struct throttle *self, struct throttle_commit commit) {
    ASSERT(commit.cost <= self->flying);
    self->flying -= commit.cost;
}
