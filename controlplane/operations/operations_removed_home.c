// SPDX-License-Identifier: Apache-2.0
// Decides when a home that was removed by force expires. Its grace period is the operator's chance
// to restore it, so it runs only while that is possible, and while another home has the data.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/operations/operations_explain.h"
#include "controlplane/operations/operations_internal.h"

static bool is_in(const struct shard_descriptor *shard, uint32_t home) {
    const struct slice start = bytes_slice(shard->start);
    return shard_key_is_in_home(start) && shard_keyspace_of(start) == home;
}

static bool has_quorums(const struct operations *self, uint32_t home) {
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (!is_in(shard, home)) { continue; }
        int32_t margin = 0;
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            if (shard->replicas[k].role != SHARD_VOTER) { continue; }
            margin += operations__is_alive(self, shard->replicas[k].node) ? 1 : -1;
        }
        if (margin <= 0) { return false; }
    }
    return true;
}

// A shard cannot move without a quorum. One decommission from before the removal does not count,
// because the operator could not know that it would erase anything. A home that has its quorums can
// be restored, so a decommission waits for it instead.
static bool blocks_decommission(const struct operations *self, const struct catalog_keyspace *home,
                                const struct shard_descriptor *shard) {
    uint32_t voters = 0;
    uint32_t departing = 0;
    uint32_t down = 0;
    bool is_ordered = false;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct node_id id = shard->replicas[i].node;
        const struct catalog_node *node = catalog_node(self->catalog, id);
        if (shard->replicas[i].role != SHARD_VOTER || node == NULL) { continue; }
        voters++;
        departing += catalog_node_departs(node);
        down += node->fenced || operations__silence_ns(self, id) >= operations__suspect_ns(self);
        is_ordered |= catalog_node_departs(node) && node->version > home->deletion.version;
    }
    return (is_ordered || 2 * departing > voters) && 2 * down >= voters;
}

static bool is_only_copy(const struct operations *self, const struct catalog_keyspace *home) {
    if (home->home_state == CATALOG_HOME_ONLY_COPY) { return true; }
    const struct shard_homes homes = catalog_siblings(self->catalog, home->id);
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t id = homes.keyspaces[i];
        if (!catalog_home_is_initializing(catalog_keyspace_by_id(self->catalog, id)) &&
            has_quorums(self, id)) {
            return false;
        }
    }
    return true;
}

enum operations_expiry operations__expiry(const struct operations *self,
                                          const struct catalog_keyspace *keyspace) {
    if (!catalog_home_is_removed(keyspace)) { return OPERATIONS_EXPIRY_RUNS; }
    if (is_only_copy(self, keyspace)) { return OPERATIONS_EXPIRY_PAUSED; }
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (is_in(shard, keyspace->id) && blocks_decommission(self, keyspace, shard)) {
            return OPERATIONS_EXPIRY_NOW;
        }
    }
    return has_quorums(self, keyspace->id) ? OPERATIONS_EXPIRY_RUNS : OPERATIONS_EXPIRY_PAUSED;
}

bool operations__preview_removed_home(const struct operations *self,
                                      const struct shard_descriptor *shard, uint32_t *reported,
                                      const struct operations_listener *to) {
    const struct catalog_keyspace *home = operations__keyspace(self, shard);
    if (home == NULL || !catalog_home_is_removed(home)) { return false; }
    if (home->id == *reported) { return true; }
    *reported = home->id;
    if (is_only_copy(self, home)) {
        operations__say(to->blocker, to->ctx,
                        "the removed home %s may be the only complete copy; if it cannot move, run "
                        "`keyspace restore` or `keyspace erase`",
                        home->name);
    } else {
        operations__say(to->fact, to->ctx,
                        "warning: the removed home %s will be erased if it has no quorum, with any "
                        "commits that only it has; if it has one but cannot move, run `keyspace "
                        "restore` or `keyspace erase`",
                        home->name);
    }
    return true;
}
