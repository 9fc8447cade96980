// SPDX-License-Identifier: Apache-2.0
// Uses the planner's score, so that reports and repairs agree on what a violation is.
#include "controlplane/operations/operations_audit.h"

#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

bool operations__misses_goal(struct operations_survey *survey, const struct shard_descriptor *shard,
                             uint64_t voters) {
    const struct catalog_keyspace *keyspace = operations__keyspace(survey->operations, shard);
    if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace) ||
        keyspace->policy.survive == CATALOG_SURVIVE_AUTO) {
        return false;
    }
    struct operations_wish wish;
    operations__wish(survey, shard, &wish);
    return operations__score(survey, &wish, voters).exposed > 0;
}

static bool is_outside(const struct operations_survey *survey, const struct catalog_policy *policy,
                       uint64_t nodes) {
    for (; nodes != 0 && policy->allowed[0] != '\0'; nodes &= nodes - 1) {
        const char *region = survey->places[operations__first(nodes)].node->region;
        if (catalog_region_place(policy->allowed, slice_from_string(region)) >=
            CATALOG_REGIONS_MAX) {
            return true;
        }
    }
    return false;
}

void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit) {
    struct operations_survey *survey = operations__survey_nodes(self);
    for (uint32_t i = begin; i < end; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
        if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace)) { continue; }
        const uint64_t voters = operations__members(survey, shard, SHARD_VOTER);
        const uint64_t learners = operations__members(survey, shard, SHARD_LEARNER);
        if (operations__misses_goal(survey, shard, voters)) {
            audit->survival.count++;
            audit->survival.keyspace = keyspace->id;
        }
        if (is_outside(survey, &keyspace->policy, voters | learners)) {
            audit->regions.count++;
            audit->regions.keyspace = keyspace->id;
        }
    }
    mem_free(survey);
}
