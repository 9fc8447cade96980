// SPDX-License-Identifier: Apache-2.0
// Uses the controller's tests, so that reports and repairs agree on what a violation is.
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>

bool operations__violates_regions(const struct operations_view *view,
                                  const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    if (keyspace == NULL || keyspace->policy.allowed[0] == '\0') { return false; }
    const uint64_t members =
        operations__members(view, shard, SHARD_VOTER) |
        (operations__members(view, shard, SHARD_LEARNER) & ~operations__readers(view, shard).nodes);
    return (members & ~operations__nodes_in(view, keyspace->policy.allowed)) != 0;
}

const struct catalog_node *operations__added_outside(const struct operations_view *view,
                                                     const struct shard_descriptor *shard,
                                                     uint64_t voters, uint64_t learners) {
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    const uint64_t voting = operations__members(view, shard, SHARD_VOTER);
    const uint64_t may_learn = voting | operations__members(view, shard, SHARD_LEARNER) |
                               operations__readers(view, shard).nodes;
    const uint64_t added = ((voters & ~voting) | (learners & ~may_learn)) & desired.outside;
    return added != 0 ? view->places[operations__first(added)].node : NULL;
}

void operations_check_residency(const struct operations *self,
                                const struct catalog_place_shard *place,
                                const struct operations_listener *listener) {
    struct operations_view *view = operations__view_of_nodes(self);
    uint64_t voters = 0;
    uint64_t learners = 0;
    for (uint32_t i = 0; i < place->target_count; i++) {
        const struct shard_target *target = &place->targets[i];
        *(target->role == SHARD_VOTER ? &voters : &learners) |=
            operations__set_of(view, target->node);
    }
    const struct catalog_node *node = operations__added_outside(
        view, catalog_shard(self->catalog, place->shard), voters, learners);
    if (node != NULL) {
        operations__say(listener->blocker, listener->ctx,
                        "node %" PRIu32
                        " is outside the keyspace's --regions; choose another node, "
                        "or first allow its region with `keyspace alter`",
                        node->id.v);
    }
    mem_free(view);
}

static void audit_hosts(const struct operations_view *view, const struct shard_descriptor *shard,
                        struct operations_audit *audit) {
    const struct catalog_node *node =
        operations__critical_host(view, operations__members(view, shard, SHARD_VOTER));
    if (node == NULL) { return; }
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    struct operations_host_quorums *found =
        operations__has_enough_hosts(view, desired.eligible) ? &audit->hosts : &audit->few_hosts;
    *found = (struct operations_host_quorums){found->count + 1, shard->id, node->id};
}

static void audit_catalog(const struct operations_view *view, const struct shard_descriptor *shard,
                          struct operations_audit *audit) {
    audit_hosts(view, shard, audit);
    const struct catalog_keyspace *strictest = operations__strictest(view->operations->catalog);
    if (strictest != NULL && operations__is_exposed(view, shard, strictest->policy.survive)) {
        audit->catalog = strictest->policy.survive;
    }
}

void operations_audit(const struct operations *self, uint32_t begin, uint32_t end,
                      struct operations_audit *audit) {
    struct operations_view *view = operations__view_of_nodes(self);
    for (uint32_t i = begin; i < end; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
        if (shard_id_equal(shard->id, SHARD_CATALOG)) { audit_catalog(view, shard, audit); }
        if (keyspace == NULL || catalog_keyspace_is_deleted(keyspace)) { continue; }
        audit_hosts(view, shard, audit);
        const struct catalog_node *critical = operations__critical_region(view, shard);
        if (operations__violates_goal(view, shard)) {
            audit->survival.count++;
            audit->survival.keyspace = keyspace->id;
        } else if (critical != NULL) {
            audit->at_risk.count++;
            audit->at_risk.keyspace = keyspace->id;
            audit->at_risk_in = critical->id;
        }
        if (operations__violates_regions(view, shard)) {
            audit->regions.count++;
            audit->regions.keyspace = keyspace->id;
        }
        struct operations_plan unused;
        if (operations__lacks_reader(view, shard, &unused)) {
            audit->readers.count++;
            audit->readers.keyspace = keyspace->id;
        }
    }
    mem_free(view);
}
