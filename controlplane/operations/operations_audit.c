// SPDX-License-Identifier: Apache-2.0
// Uses the driver's tests, so that reports and repairs agree on what a violation is.
#include "controlplane/operations/operations_audit.h"

#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit) {
    struct operations_survey *survey = operations__survey_nodes(self);
    for (uint32_t i = begin; i < end; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
        if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace)) { continue; }
        const uint64_t voters = operations__members(survey, shard, SHARD_VOTER);
        const uint64_t learners = operations__members(survey, shard, SHARD_LEARNER);
        if (operations__violates_goal(survey, shard)) {
            audit->survival.count++;
            audit->survival.keyspace = keyspace->id;
        }
        if (keyspace->policy.allowed[0] != '\0' &&
            ((voters | learners) & ~operations__nodes_in(survey, keyspace->policy.allowed)) != 0) {
            audit->regions.count++;
            audit->regions.keyspace = keyspace->id;
        }
    }
    mem_free(survey);
}
