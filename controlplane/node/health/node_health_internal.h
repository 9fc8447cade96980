// SPDX-License-Identifier: Apache-2.0
// node_health_internal.h - the state behind node_health.h.
#pragma once

#include "controlplane/node/health/node_health.h"

struct node_corruption {
    uint64_t data_until_ns;  // the data store counts as corrupt until then
    uint64_t transfer_due_ns;
    uint64_t flush_due_ns;
    bool in_log;
    bool is_rebuilding;
};

struct node_health_state {
    struct node_corruption corruption;
    uint64_t dead_letters;  // in the shards led here, as node_backlog.c last counted them
};
