// SPDX-License-Identifier: Apache-2.0
// traffic.h - clients that saturate a fleet, for tests of how load spreads.
// Invariants: requests are reported to their leader's sampler, but not executed. Their rate is
//             the highest that the busiest loop can serve, as for clients that wait for replies.
// Ownership:  the caller owns the struct and the fleet.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "dataplane/base/prng.h"
#include "tests/sim/fleet.h"

enum { TRAFFIC_SLOWNESS = 3 };

enum traffic_keys {
    TRAFFIC_UNIFORM,
    TRAFFIC_HOT_KEY,    // nine of ten requests use one key
    TRAFFIC_ASCENDING,  // each second has higher keys than the last
    TRAFFIC_PAIRS,      // each commit has two random keys
};

// Requests go to keyspace 1.
struct traffic {
    struct fleet *fleet;
    enum traffic_keys keys;
    bool reads;
    // Of what the busiest loop could serve; 0 = there are no requests.
    uint32_t percent;
    uint32_t slow_node;  // needs TRAFFIC_SLOWNESS times as long for each request; 0 = none
    // Read-only
    double rate;  // of the latest second
    uint32_t seconds;
    struct prng prng;
};

void traffic_init(struct traffic *self, struct fleet *fleet, enum traffic_keys keys);
// Runs the fleet for a second.
void traffic_run(struct traffic *self);
// Returns the rate of uniform requests that are spread perfectly over so many nodes.
double traffic_ideal_rate(const struct traffic *self, uint32_t nodes);
