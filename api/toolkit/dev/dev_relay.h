// SPDX-License-Identifier: Apache-2.0
// dev_relay.h - the process of `dev relay` that stands between the nodes of a cluster with
// distance.
// Invariants: a relay that runs has a wire for each node of the saved state, so it is stopped
//             before nodes are added; a cluster without distance has none.
// Ownership:  the files relay.pid and relay.log of the cluster's directory.
// Thread:     one; starting and stopping need the lock of the directory.
// See:        api/toolkit/dev/README.md; tests/cluster/regions/dev_distance_test.py
#pragma once

#include "api/toolkit/dev/dev_cluster.h"
#include "dataplane/base/err.h"

#include <stdint.h>

// Names "pid" or "log" of the relay.
void dev_relay_path(const struct dev_cluster *cluster, const char *name, char out[DEV_FILE_SIZE]);
enum dev_state dev_relay_state(const struct dev_cluster *cluster, struct dev_process *out_process);
// Starts it, unless it runs or the cluster has no distance, and waits until it listens.
// UNAVAILABLE names a port that is in use.
NODISCARD enum status dev_relay_start(const struct dev_cluster *cluster, struct err *err);
// Ends it and waits for that. DEADLINE_EXCEEDED: it still runs.
NODISCARD enum status dev_relay_stop(const struct dev_cluster *cluster, struct err *err);

// --- The known regions, and the latency between them.
// Invariants: a delay is the same in both directions, 0 within a region, and never less than the
//             time of light, which nodes take as a lower bound.
// Thread:     any.
// See:        docs/how-to/use-the-cli.md; tests/unit/api/toolkit/dev_cluster_test.c

struct dev_region {
    const char *name;
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
};

// Returns NULL for a name without a known place; err (may be NULL) then lists the known ones.
const struct dev_region *dev_region_find(const char *name, struct err *err);
// Returns the time of one way.
uint64_t dev_region_delay_us(const struct dev_region *a, const struct dev_region *b);
