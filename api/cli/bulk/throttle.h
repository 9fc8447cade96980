// SPDX-License-Identifier: Apache-2.0
// throttle.h - decides when a bulk job may send its next commit, so that it builds no queue in
// front of other clients. Sans-IO: the caller supplies the time.
// Invariants: I1 with nothing in flight, a commit may be sent at once. I2 the window has room for
//             at least one commit.
// Ownership:  the caller owns both structs, which start zeroed.
// Thread:     one at a time.
// See:        api/cli/bulk/README.md; tests/unit/api/cli/throttle_test.c
#pragma once

#include "api/client/lightcone.h"

#include <stdint.h>

// Work is measured in bytes, plus a fixed cost per row.
enum {
    THROTTLE_ROW_COST = 512,
    THROTTLE_COMMIT_COST = 192 << 10,  // a node applies this in a fraction of a millisecond
};

// The latency of one shard. Each has its own, because their leaders may be in different regions.
struct throttle_path {
    uint64_t base_ns;      // without a queue; 0 = unknown
    uint64_t slow_min_ns;  // the lowest in the current series of slow commits
    uint64_t slow_since_ns;
    uint64_t tolerable_ns;   // when a commit last had a tolerable latency
    uint64_t recent_min_ns;  // the lowest latency after that
    uint32_t slow_count;
};

struct throttle {
    uint64_t flying;  // the cost of the commits in flight
    uint64_t extra;   // the part of the window above its minimum
    uint64_t next_ns;
    uint64_t round_trip_ns;  // the mean base latency of recent commits
    uint64_t alone_ns;       // when a commit was last sent with no other in flight
    uint64_t drain_ns;       // since when the next commit has waited for that; 0 = it does not
    uint64_t next_drain_ns;
};

struct throttle_commit {
    struct throttle_path *path;
    uint64_t cost;
    uint64_t sent_ns;
};

// Returns when the next commit may be sent, or UINT64_MAX if one has to end first.
uint64_t throttle_due_ns(const struct throttle *self);
void throttle_begin(struct throttle *self, struct throttle_commit commit);
// Adapts the window to the latency of a successful commit. Call it before throttle_end.
void throttle_observe(struct throttle *self, struct throttle_commit commit, uint64_t now_ns);
void throttle_end(struct throttle *self, struct throttle_commit commit);

// --- Finds out whether a bulk job has the cluster to itself, by comparing the number of requests
// that the nodes have served with the job's own.
// Invariants: I1 a job that cannot count the requests of every live node is not alone.
// Ownership:  the caller owns the struct, which starts zeroed.
// Thread:     one at a time. neighbors_count blocks.
// See:        tests/unit/api/cli/neighbors_test.c

struct neighbors {
    bool has_bound;
    int64_t others_max;  // an upper bound of the others' requests, as of an earlier sample
};

struct neighbors_sample {
    uint64_t own_ended;   // before the nodes were asked
    uint64_t served;      // reads, scans, counts, transactions and commits
    uint64_t own_sent;    // after they answered
    uint32_t node_count;  // 0 = `served` is unknown
};

struct neighbors_verdict {
    bool is_alone;
    uint32_t valid_ms;  // until the next sample
};

// Sets `served` and `node_count`. Only an operator can.
void neighbors_count(struct lc_client *client, struct neighbors_sample *sample);
struct neighbors_verdict neighbors_judge(struct neighbors *self, struct neighbors_sample sample);
