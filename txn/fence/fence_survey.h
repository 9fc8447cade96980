// SPDX-License-Identifier: Apache-2.0
// fence_survey.h - compares the fences of a keyspace's shards after an unsafe recovery.
// Invariants: a restore that began after the latest recovery is never refused.
// Ownership:  values; a zeroed survey is empty.
// Thread:     the shard loop.
// See:        docs/internals/protocols/restore.md; tests/sim/fence_test.c
#pragma once

#include "txn/fence/fence.h"

struct fence_survey {
    uint32_t count;
    struct command_fence ahead;   // of the shard that has seen the most
    struct command_fence behind;  // and the least
};

void fence_survey_add(struct fence_survey *self, const struct command_fence *fence);
// Call it once all shards are added. FAILED_PRECONDITION, also in result->err: the job could expose
// a partial restore.
NODISCARD enum status fence_survey_check(const struct fence_survey *self,
                                         const struct fence_config *config,
                                         struct fence_result *result);
