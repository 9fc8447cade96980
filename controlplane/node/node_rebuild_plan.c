// SPDX-License-Identifier: Apache-2.0
// After a crash the stores hold only their last flush, while a rebuild commits the whole logs. So
// the plan applies the catalogue's log to a copy, and reads the end of each shard's log.
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_forecast.h"
#include "controlplane/node/node_health.h"
#include "controlplane/node/node_rebuild.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_recover.h"

#include <stdio.h>

enum {
    RESULT_SIZE_MAX = 1024,
    ID_TEXT_SIZE = 12,
    DESCRIPTOR_SIZE_MAX = 100 + SHARD_RECOVERY_SIZE_MAX
};

#define REFUSE(...) err_set(err, STATUS_FAILED_PRECONDITION, __VA_ARGS__)

// --- Refusals ---

static enum status check_alone(struct node_core *self, struct err *err) {
    struct node_hearing hearing;
    node_health_hearing(self, &hearing);
    if (node_core_is_rebuilding(self)) { return REFUSE("a recovery is already in progress"); }
    if (hearing.count > 0 && !MUTANT(REBUILD_WHILE_HEARD)) {
        return REFUSE("node %u is not gone: node %u can still reach it. Only a sole survivor can "
                      "recover the cluster",
                      hearing.others[0].v, hearing.self.v);
    }
    if (!node_core_is_current(self) || !self->skew.settled) {
        return REFUSE("the node has just started and may still reach its peers; try again shortly");
    }
    return STATUS_OK;
}

static enum status refuse_quarantined(struct err *err) {
    return REFUSE("this node has not finished rebuilding its data store, and data.quarantine/ may "
                  "hold the last copy of a shard: see \"Restore a quarantined store\" in "
                  "docs/how-to/corruption.md");
}

static enum status check_survivor(const struct node_core *self, const struct replica *group,
                                  struct err *err) {
    if (group == NULL || !node_core__has_copy(group)) {
        if (self->corruption.is_rebuilding) { return refuse_quarantined(err); }
        return REFUSE("this node has no complete replica of the catalog: use another survivor, or "
                      "restore a backup into a new cluster");
    }
    if (replica_is_leader(group)) {
        return REFUSE("this node leads the catalog: use `lightcone shard unsafe-recover` for "
                      "shards without a quorum");
    }
    if (self->config.spoken_version < CLUSTER_VERSION_REBUILD) {
        return REFUSE("a recovery upgrades the cluster to version %d: "
                      "restart the node without dev_max_cluster_version",
                      CLUSTER_VERSION_REBUILD);
    }
    if (self->skew_state == HLC_SKEW_QUARANTINED) {
        return REFUSE("this node's clock is quarantined and would set the cluster time: correct it "
                      "and restart the node");
    }
    return STATUS_OK;
}

static enum status check_gone(const struct catalog *catalog, struct node_id survivor,
                              const struct catalog_gone *gone, struct err *err) {
    if (catalog_gone_has(catalog, gone, survivor)) {
        return REFUSE("node %u cannot be both gone and the survivor: check --address", survivor.v);
    }
    char others[CATALOG_NODES_MAX * ID_TEXT_SIZE] = "";
    size_t size = 0;
    bool complete = true;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node_id_equal(node->id, survivor) || node->state == CATALOG_NODE_DECOMMISSIONED) {
            continue;
        }
        complete = complete && catalog_gone_has(catalog, gone, node->id);
        size += (size_t)snprintf(others + size, sizeof(others) - size, "%s%u", size > 0 ? "," : "",
                                 node->id.v);
    }
    return complete ? STATUS_OK
                    : REFUSE("all other nodes must be declared lost: --gone %s", others);
}

// --- What the logs hold ---

static enum status preview_catalog(struct node_core *self, const struct replica *group,
                                   struct node_rebuild_plan *plan, struct err *err) {
    plan->catalog = catalog_machine_copy(self->catalog_machine);
    if (plan->catalog == NULL) {
        return REFUSE("this node was catching up with the catalog: restart it");
    }
    struct replica_frontiers f;
    struct log_entry entry;
    struct buf result;
    replica_frontiers(group, &f);
    buf_init(&result, RESULT_SIZE_MAX);
    uint64_t index = f.applied + 1;
    for (; index <= f.last && node_core__read_entry(self, SHARD_CATALOG, index, &entry); index++) {
        // A refused command changes nothing.
        if (entry.kind == LOG_ENTRY_COMMAND) {
            (void)!catalog_apply(plan->catalog, entry.payload, &result);
        }
        log_entry_unref(&entry);
    }
    buf_deinit(&result);
    plan->order.recovery =
        (struct shard_recovery){self->config.self.id, f.incarnation,
                                .last_term = replica_last_term(group), .last_index = f.last};
    return index > f.last ? STATUS_OK : REFUSE("cannot read the catalog's log");
}

static uint64_t next_epoch(const struct node_core *self, const struct catalog *catalog) {
    uint64_t epoch = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        struct shard_recovery former;
        epoch = max_u64(epoch, shard_recovery_is_pending(shard, &former) ? former.epoch
                                                                         : shard->config_epoch);
    }
    for (uint32_t i = 0; i < replica_table_count(self->table); i++) {
        const struct replica *replica = replica_table_at(self->table, i);
        epoch = max_u64(
            epoch, max_u64(replica_members(replica)->config_epoch, replica_incarnation(replica)));
    }
    return epoch + SHARD_RECOVERY_LEAP;
}

static struct node_rebuild_shard inspect_log(const struct node_core *self, struct shard_id id) {
    const struct log_store *log = raftlog_store(self->config.log);
    const struct replica *replica = replica_table_find(self->table, id);
    struct log_bounds bounds = {0};
    struct replica_frontiers f = {0};
    struct log_entry last;
    if (log->bounds(log->ctx, id, &bounds) != STATUS_OK || bounds.last_index == 0 ||
        bounds.damaged_from != 0) {
        return (struct node_rebuild_shard){.lost = true};
    }
    if (replica != NULL) { replica_frontiers(replica, &f); }
    // Later entries say nothing about a right half, and those after a blocked ABSORB are discarded.
    const struct node_forecast forecast = node_core__forecast(self, id);
    const bool splits = replica != NULL && forecast.splits;
    if (!splits && forecast.blocked.right.v == 0 &&
        node_core__read_entry(self, id, bounds.last_index, &last)) {
        f.closed = hlc_larger(f.closed, last.closed);
        log_entry_unref(&last);
    }
    return (struct node_rebuild_shard){.closed = f.closed};
}

// Replaying the SPLIT does not bring back a right half that was removed from this node.
static bool was_removed(const struct node_core *self, struct shard_id id) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_bounds bounds = {0};
    return log->bounds(log->ctx, id, &bounds) == STATUS_OK && bounds.removed_incarnation != 0 &&
           bounds.last_index == 0;
}

// A ceded shard never serves again, so it is lost with the neighbor that was to absorb it.
static bool is_stranded(const struct node_core *self, const struct shard_map *copies,
                        const struct shard_descriptor *copy) {
    while (node_core__forecast(self, copy->id).cedes) {
        const struct slice start = bytes_slice(copy->start);
        copy = shard_map_before(copies, start);
        if (copy == NULL || !slice_equal(bytes_slice(copy->end), start)) { return true; }
    }
    return false;
}

// `copies` has the ranges of the open replicas, which may be wider or narrower than the shard.
static struct node_rebuild_shard inspect(const struct node_core *self,
                                         const struct shard_map *copies,
                                         const struct shard_descriptor *shard) {
    ASSERT(shard->start != NULL);
    struct slice at = bytes_slice(shard->start);
    if (shard_id_equal(shard->id, SHARD_CATALOG) ||
        catalog_keyspace_by_id(self->catalog, shard_keyspace_of(at)) == NULL) {
        return inspect_log(self, shard->id);  // a new keyspace has no open replicas yet
    }
    const struct shard_descriptor *first = shard_map_find(copies, at);
    const bool absorbed = first != NULL && first->epoch > shard->epoch;
    struct node_rebuild_shard found = {!absorbed && was_removed(self, shard->id), HLC_MAX};
    while (slice_compare(at, bytes_slice(shard->end)) < 0) {
        const struct shard_descriptor *copy = shard_map_find(copies, at);
        if (copy == NULL || is_stranded(self, copies, copy)) {
            return (struct node_rebuild_shard){.lost = true};
        }
        found.closed = hlc_smaller(found.closed, inspect_log(self, copy->id).closed);
        at = bytes_slice(copy->end);
    }
    return found;
}

// The token covers the boot, since a restart may change the clock that the operator has checked.
static enum status inspect_shards(const struct node_core *self, struct node_rebuild_plan *plan,
                                  struct err *err) {
    struct shard_map *copies = shard_map_create();
    uint64_t token = hash64_u64(self->config.self.incarnation + self->config.boot);
    size_t size = 0;
    bool loses_own = false;
    for (uint32_t i = 0; i < replica_table_count(self->table); i++) {
        const struct replica *replica = replica_table_at(self->table, i);
        if (node_core__has_copy(replica)) {
            catalog_rebuild_keep(copies, replica_descriptor(replica), &plan->order.recovery);
        }
    }
    plan->shards = mem_alloc_array(catalog_shard_count(plan->catalog), sizeof(*plan->shards));
    for (uint32_t i = 0; i < catalog_shard_count(plan->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(plan->catalog, i);
        plan->shards[i] = inspect(self, copies, shard);
        loses_own |= plan->shards[i].lost && shard_descriptor_has_node(shard, self->config.self.id);
        token = hash64_u64(token + plan->shards[i].lost);
        size += DESCRIPTOR_SIZE_MAX + shard->start->size + shard->end->size;
    }
    shard_map_destroy(copies);
    if (loses_own && self->corruption.is_rebuilding && !MUTANT(QUARANTINE_ABANDONED)) {
        return refuse_quarantined(err);
    }
    plan->order.token =
        hash64_u64(token ^ catalog_digest(plan->catalog) ^ plan->order.recovery.last_index) | 1;
    return size <= CATALOG_REBUILD_SIZE_MAX
               ? STATUS_OK
               : REFUSE("the shard map is too large for one log entry: "
                        "use `lightcone kv export --rescue`");
}

enum status node_core_plan_rebuild(struct node_core *self, const struct catalog_gone *gone,
                                   struct node_rebuild_plan *out, struct err *err) {
    const struct replica *group = replica_table_find(self->table, SHARD_CATALOG);
    *out = (struct node_rebuild_plan){.catalog = NULL};
    enum status st = check_alone(self, err);
    if (st == STATUS_OK) { st = check_survivor(self, group, err); }
    if (st == STATUS_OK) { st = preview_catalog(self, group, out, err); }
    if (st == STATUS_OK) { st = check_gone(out->catalog, self->config.self.id, gone, err); }
    if (st != STATUS_OK) { return st; }
    out->order.recovery.epoch = next_epoch(self, out->catalog);
    out->order.first_new_node =
        catalog_node_next(out->catalog) + (MUTANT(IDS_SAME) ? 0 : CATALOG_REBUILD_NODE_LEAP);
    return inspect_shards(self, out, err);
}

void node_rebuild_plan_deinit(struct node_rebuild_plan *self) {
    catalog_destroy(self->catalog);
    mem_free(self->shards);
    *self = (struct node_rebuild_plan){.catalog = NULL};
}
