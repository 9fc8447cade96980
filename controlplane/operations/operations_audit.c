// SPDX-License-Identifier: Apache-2.0
// Uses the controller's tests, so that reports and repairs agree on what a violation is.
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

// Returns whether a member other than a read replica is outside the allowed regions.
static bool violates_regions(const struct operations_survey *survey,
                             const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(survey->operations, shard);
    if (keyspace == NULL || keyspace->policy.allowed[0] == '\0') { return false; }
    const uint64_t members = operations__members(survey, shard, SHARD_VOTER) |
                             (operations__members(survey, shard, SHARD_LEARNER) &
                              ~operations__readers(survey, shard).nodes);
    return (members & ~operations__nodes_in(survey, keyspace->policy.allowed)) != 0;
}

static void audit_hosts(const struct operations_survey *survey,
                        const struct shard_descriptor *shard, struct operations_audit *audit) {
    const struct catalog_node *node =
        operations__critical_host(survey, operations__members(survey, shard, SHARD_VOTER));
    if (node == NULL) { return; }
    struct operations_desired desired;
    operations__desired(survey, shard, &desired);
    struct operations_host_quorums *found =
        operations__has_enough_hosts(survey, desired.eligible) ? &audit->hosts : &audit->few_hosts;
    *found = (struct operations_host_quorums){found->count + 1, shard->id, node->id};
}

static void audit_catalog(const struct operations_survey *survey,
                          const struct shard_descriptor *shard, struct operations_audit *audit) {
    audit_hosts(survey, shard, audit);
    const struct catalog_keyspace *strictest = operations__strictest(survey->operations->catalog);
    if (strictest != NULL && operations__is_exposed(survey, shard, strictest->policy.survive)) {
        audit->catalog = strictest->policy.survive;
    }
}

void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit) {
    struct operations_survey *survey = operations__survey_nodes(self);
    for (uint32_t i = begin; i < end; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
        if (shard_id_equal(shard->id, SHARD_CATALOG)) { audit_catalog(survey, shard, audit); }
        if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace)) { continue; }
        audit_hosts(survey, shard, audit);
        const struct catalog_node *critical = operations__critical_region(survey, shard);
        if (operations__violates_goal(survey, shard)) {
            audit->survival.count++;
            audit->survival.keyspace = keyspace->id;
        } else if (critical != NULL) {
            audit->at_risk.count++;
            audit->at_risk.keyspace = keyspace->id;
            audit->at_risk_in = critical->id;
        }
        if (violates_regions(survey, shard)) {
            audit->regions.count++;
            audit->regions.keyspace = keyspace->id;
        }
        struct operations_plan unused;
        if (operations__lacks_reader(survey, shard, &unused)) {
            audit->readers.count++;
            audit->readers.keyspace = keyspace->id;
        }
    }
    mem_free(survey);
}
