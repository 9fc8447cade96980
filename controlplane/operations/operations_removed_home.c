// SPDX-License-Identifier: Apache-2.0
// Decides when a home that was removed by force expires. Its grace period is the operator's chance
// to restore it, so it runs only while that is possible, and while another home has the data.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/mutant.h"

static bool stays(const struct operations *self, struct node_id id) {
    const struct catalog_node *node = catalog_node(self->catalog, id);
    return node != NULL && !catalog_node_departs(node);
}

// Returns whether a majority of the voters of each shard passes the test.
static bool has_quorums(const struct operations *self, uint32_t home,
                        bool (*counts)(const struct operations *, struct node_id)) {
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        const struct slice start = bytes_slice(shard->start);
        if (!shard_key_is_in_home(start) || shard_keyspace_of(start) != home) { continue; }
        int32_t margin = 0;
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            if (shard->replicas[k].role != SHARD_VOTER) { continue; }
            margin += counts(self, shard->replicas[k].node) ? 1 : -1;
        }
        if (margin <= 0) { return false; }
    }
    return true;
}

static bool is_only_copy(const struct operations *self, const struct catalog_keyspace *home) {
    if (home->home_state == CATALOG_HOME_ONLY_COPY) { return true; }
    const struct shard_homes homes = catalog_siblings(self->catalog, home->id);
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        if (!catalog_home_is_initializing(catalog_keyspace_by_id(self->catalog, id)) &&
            has_quorums(self, id, operations__is_alive)) {
            return false;
        }
    }
    return true;
}

enum operations_expiry operations__expiry(const struct operations *self,
                                          const struct catalog_keyspace *keyspace) {
    if (!catalog_home_is_removed(keyspace)) { return OPERATIONS_EXPIRY_RUNS; }
    if (is_only_copy(self, keyspace) && !MUTANT(ONLY_COPY_EXPIRES)) {
        return OPERATIONS_EXPIRY_PAUSED;
    }
    // Its shards cannot leave the region, and would keep those nodes from being decommissioned.
    if (!has_quorums(self, keyspace->id, stays)) { return OPERATIONS_EXPIRY_NOW; }
    return has_quorums(self, keyspace->id, operations__is_alive) || MUTANT(REMOVED_HOME_AGES_AWAY)
               ? OPERATIONS_EXPIRY_RUNS
               : OPERATIONS_EXPIRY_PAUSED;
}
