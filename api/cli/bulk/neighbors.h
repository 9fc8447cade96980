// SPDX-License-Identifier: Apache-2.0
// neighbors.h - finds out whether a bulk job has the cluster to itself, by comparing the number of
//               requests that the nodes have served with the job's own.
// Invariants: I1 a job that cannot count the requests of every live node is not alone.
// Ownership:  the caller owns the struct, which starts zeroed.
// Thread:     one at a time. neighbors_count blocks.
// See:        api/cli/bulk/README.md; tests/unit/api/cli/neighbors_test.c
#pragma once

#include "api/client/lightcone.h"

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
