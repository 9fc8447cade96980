// SPDX-License-Identifier: Apache-2.0
// catalog_legacy.h - what only the logs and stores of clusters below CLUSTER_VERSION_MIN need.
// Invariants: an old entry is accepted or rejected as it was on every other replica, and leaves the
//             same state. These rules are frozen.
// See:        controlplane/catalog/README.md "Old formats"
#pragma once

#include "controlplane/catalog/catalog_recover.h"

// The cluster version of an empty catalog, and of a delta or a stored catalog that names none.
enum { CATALOG_LEGACY_FIRST_VERSION = 1 };

// RECOVER_SHARD, which RECOVER_RANGES has superseded. It gives up the lost nodes, and lets one
// replica continue alone.
struct catalog_recover {
    struct shard_id shard;
    uint64_t epoch;  // of the descriptor that it was decided on
    uint64_t config_epoch;
    struct catalog_gone gone;
    struct shard_recovery recovery;
};

// Checks that this many nodes can survive a rebuild of the catalog: FAILED_PRECONDITION.
NODISCARD enum status catalog_legacy_check_survivors(const struct catalog *self, uint32_t count,
                                                     struct err *err);
