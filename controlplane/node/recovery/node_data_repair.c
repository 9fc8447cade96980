// SPDX-License-Identifier: Apache-2.0
// The new store looks as if a snapshot of every replica had been interrupted. Even a complete log
// is not replayed, because its splits and merges involve other logs that may be gone.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_recover.h"

// A heartbeat names one fault, so a wrong clock may hide corruption.
static bool is_healthy_peer(const struct node_core *core, struct node_id node) {
    if (node_id_equal(node, node_host(core)->id)) { return false; }
    const struct operations_health health = node_core_health_of(core, node);
    return health.boot != 0 && !operations_is_impaired(&health) &&
           health.fault != OPERATIONS_FAULT_CLOCK;
}

// Remembers the healthy peers during one check of all shards.
struct peers {
    const struct node_core *core;
    struct node_id healthy[CATALOG_NODES_MAX];  // by id, modulo the size
};

static bool counts_as_healthy(struct peers *self, struct node_id node) {
    struct node_id *slot = &self->healthy[node.v % CATALOG_NODES_MAX];
    if (!node_id_equal(*slot, node) && is_healthy_peer(self->core, node)) { *slot = node; }
    return node_id_equal(*slot, node);
}

static bool has_other_quorum(struct peers *peers, const struct shard_descriptor *shard) {
    int margin = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (shard->replicas[i].role != SHARD_VOTER) { continue; }
        margin += counts_as_healthy(peers, shard->replicas[i].node) ? 1 : -1;
    }
    return (margin > 0 && !shard_descriptor_is_joint(shard)) || MUTANT(REPAIR_WITHOUT_QUORUM);
}

// An outdated replica lists members that may have given up its keys long ago.
static bool may_be_last_copy(struct peers *peers, const struct replica *replica) {
    const struct node_host *host = node_host(peers->core);
    if (shard_id_equal(replica_shard(replica), SHARD_CATALOG) || !replica_has_copy(replica) ||
        MUTANT(REPAIR_DROPS_LAST_COPY)) {
        return false;
    }
    const struct shard_range held = shard_range_of(replica_descriptor(replica));
    const struct shard_descriptor *at = catalog_shard(host->catalog, replica_shard(replica));
    if (at != NULL && at->epoch == held.epoch) {
        return !has_other_quorum(peers, at);  // the same keys, without a search
    }
    for (const struct shard_descriptor *it = catalog_shard_holding(host->catalog, held.start);
         it != NULL && slice_compare(bytes_slice(it->start), held.end) < 0;
         it = catalog_right_neighbor(host->catalog, it)) {
        if (!has_other_quorum(peers, it)) { return true; }
    }
    return false;
}

const char *node_data_repair_obstacle(struct node_core *core) {
    const struct node_host *host = node_host(core);
    // Only the catalog in its store shows that the recovery has finished.
    if (node_id_equal(host->recovery->order.recovery.survivor, host->id)) {
        return "the cluster was recovered from this node";
    }
    if (!node_host_was_confirmed(core)) { return "the catalog may be out of date"; }
    struct peers peers = {.core = core};
    bool has_last_copy = node_last_copy_remnant_count(core) > 0;
    for (uint32_t i = 0; i < replica_table_count(host->table); i++) {
        const struct replica *replica = replica_table_at(host->table, i);
        if (!has_other_quorum(&peers, replica_descriptor(replica))) {
            return "a shard has no healthy quorum without this node";
        }
        has_last_copy = has_last_copy || may_be_last_copy(&peers, replica);
    }
    return has_last_copy ? "this node may have the last copy of a shard" : NULL;
}

struct new_store {
    struct engine *data;
    struct apply *apply;
};

static void await_snapshot(void *ctx, struct shard_id shard, const struct log_bounds *bounds) {
    const struct new_store *store = ctx;
    (void)bounds;
    if (!shard_id_equal(shard, SHARD_CATALOG)) {
        apply_await_snapshot(store->apply, shard);
        return;
    }
    const struct catalog_machine_config config = {
        .catalog = catalog_create(), .engine = store->data, .joins = true};
    struct catalog_machine *machine = NULL;
    const enum status st = catalog_machine_create(&config, &machine, NULL);
    ASSERT(st == STATUS_OK);  // it loads nothing
    catalog_machine_destroy(machine);
    catalog_destroy(config.catalog);
}

enum status node_data_repair_begin(struct engine *data, struct raftlog *log) {
    struct new_store store = {data, apply_create(data)};
    raftlog_each(log, await_snapshot, &store);
    apply_destroy(store.apply);
    return engine_flush(data);
}

bool node_data_repair_is_done(struct node_core *core) {
    const struct node_host *host = node_host(core);
    if (!node_host_is_registered(core) || !node_host_is_confirmed_current(core)) { return false; }
    for (uint32_t i = 0; i < catalog_shard_count(host->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, i);
        const struct replica *replica = replica_table_find(host->table, shard->id);
        if (replica == NULL && !shard_descriptor_has_node(shard, host->id)) { continue; }
        // Another epoch means a split or a merge, whose other shard may be missing here.
        const bool is_complete = replica != NULL && replica_health(replica) == RAFT_WHOLE &&
                                 replica_descriptor(replica)->epoch == shard->epoch;
        if (!is_complete) { return false; }
    }
    return true;
}
