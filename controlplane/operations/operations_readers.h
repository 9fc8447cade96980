// SPDX-License-Identifier: Apache-2.0
// operations_readers.h - read replicas: the learners that a policy's read regions call for.
// Invariants: a read region with a fit voter needs no learner, and one without needs exactly one.
//             Learners outside present and former read regions are the operator's.
// Ownership:  none.
// Thread:     as in operations.h.
// See:        docs/how-to/placement.md; tests/unit/controlplane/operations
#pragma once

#include "controlplane/operations/operations_internal.h"

// Sets of nodes, as in a survey.
struct operations_readers {
    const char *regions;  // as in the policy
    uint64_t nodes;       // in a read region
    uint64_t former;      // in a former one
    uint64_t fit;         // of `nodes`, may keep a replica
    uint64_t takers;      // of `fit`, may get one
};

struct operations_readers operations__readers(const struct operations_survey *survey,
                                              const struct shard_descriptor *shard);
// Returns all nodes that share a region with one of `nodes`.
uint64_t operations__regions_of(const struct operations_survey *survey, uint64_t nodes);
// Returns the learners that the shard should have next to `voters`.
uint64_t operations__choose_learners(const struct operations_survey *survey,
                                     const struct shard_descriptor *shard,
                                     const struct operations_wish *wish, uint64_t voters);
// Tells whether a read region has no fit replica. If so, sets `why` and `unknown_region`.
bool operations__lacks_reader(const struct operations_survey *survey,
                              const struct shard_descriptor *shard, struct operations_plan *out);
// Names the replica that serves each read region.
void operations__tell_readers(const struct operations_survey *survey,
                              const struct shard_descriptor *shard,
                              const struct operations_listener *to);
// Warns of the read regions that lose their replicas when `nodes` are drained or decommissioned.
void operations__preview_readers(const struct operations_survey *survey, uint64_t nodes,
                                 bool are_leaving, const struct operations_listener *to);
