// SPDX-License-Identifier: Apache-2.0
// coverage.h - counts the runs in which each feature met each other feature and each fault.
// Invariants: only what happened in a run counts, not what its plan allowed.
// Ownership:  values.
// Thread:     one.
// See:        tests/sim/README.md "Coverage"
#pragma once

#include "tests/sim/plan.h"

#include <stdio.h>

enum sim_feature {
    SIM_FEATURE_TRANSACTIONS,
    SIM_FEATURE_INTERACTIVE,
    SIM_FEATURE_IDS,
    SIM_FEATURE_COUNTS,
    SIM_FEATURE_MERGES,
    SIM_FEATURE_EFFECTS,
    SIM_FEATURE_TRACES,
    SIM_FEATURE_DELIVERIES,
    SIM_FEATURE_WATCHES,
    SIM_FEATURE_SPLITS,
    SIM_FEATURE_DRIVER,
    SIM_FEATURE_GC,
    SIM_FEATURE_GRANTS,
    SIM_FEATURE_EXPIRY,
    SIM_FEATURE_WORKERS,
    SIM_FEATURE_BUFFER,
    SIM_FEATURE_UPGRADE,
    SIM_FEATURE_QUEUE,
    SIM_FEATURE_SHARD_MERGES,
    SIM_FEATURE_HOMES,
    SIM_FEATURE_COUNT
};

// Continues enum sim_fault with the faults that a plan selects by fields of their own.
enum {
    SIM_FAULT_CLOCK_LARGE = SIM_FAULT_COUNT,
    SIM_FAULT_CLOCK_BOOT,
    SIM_FAULT_BROKEN,
    SIM_FAULT_DISASTER,
    SIM_FAULT_DEBT,
    SIM_FAULT_STORM,
    SIM_FAULT_DISTANCE,
    SIM_FAULT_NARROW_LINK,
    SIM_FAULT_REGION_CUT,
    SIM_COVERED_FAULT_COUNT
};

// Events that a swarm must reach, but not together with each feature and fault.
enum sim_milestone {
    SIM_MILESTONE_STORE_REBUILD,
    SIM_MILESTONE_SIZE_SPLIT,
    SIM_MILESTONE_AUTO_MERGE,
    SIM_MILESTONE_PARTIAL_READ,  // with both rows and gaps
    SIM_MILESTONE_READ_REPLICA,
    SIM_MILESTONE_READ_AGE,  // a follower read had its age checked
    SIM_MILESTONE_RESTORE,
    SIM_MILESTONE_SWAP,
    SIM_MILESTONE_SWAP_UNDONE,
    SIM_MILESTONE_BACKUP_LOG,
    SIM_MILESTONE_SCHEDULED_FLUSH,
    SIM_MILESTONE_DEAD_SPAN,  // a walk skipped one
    SIM_MILESTONE_STRICT,     // a call had its real-time order checked
    SIM_MILESTONE_BACKFILL,   // it indexed a document
    SIM_MILESTONE_LOAD_MOVE,
    SIM_MILESTONE_COUNT
};

// What happened in one run.
struct sim_observed {
    uint32_t first_version;
    uint32_t last_version;
    bool features[SIM_FEATURE_COUNT];
    bool faults[SIM_COVERED_FAULT_COUNT];
    bool milestones[SIM_MILESTONE_COUNT];
};

enum { SIM_COVERAGE_ROWS = SIM_FEATURE_COUNT + SIM_COVERED_FAULT_COUNT };

struct sim_coverage {
    uint32_t versions[CLUSTER_VERSION_MAX + 1][CLUSTER_VERSION_MAX + 1];  // first, last
    uint32_t pairs[SIM_COVERAGE_ROWS][SIM_FEATURE_COUNT];  // rows: features, then faults
    uint32_t milestones[SIM_MILESTONE_COUNT];
};

void sim_coverage_add(struct sim_coverage *self, const struct sim_observed *seen);
// Returns the number of pairs that never met, and of milestones never reached.
uint32_t sim_coverage_missing(const struct sim_coverage *self);
// Prints the runs per version, the table of pairs, and the rarest pair.
void sim_coverage_print(const struct sim_coverage *self, FILE *out);
