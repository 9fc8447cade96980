// SPDX-License-Identifier: Apache-2.0
// Decides a recovery once the nodes have answered (node_plan_query.c). Both kinds choose their
// ranges alike (node_recovery.h). The recovery of the cluster also chooses a catalog, and takes all
// ranges.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_legacy.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdio.h>

enum { ID_TEXT_SIZE = 12 };

#define REFUSE(...) err_set(err, STATUS_FAILED_PRECONDITION, __VA_ARGS__)

// --- Both kinds ---

static enum status check_answers(const struct node_plan *self, struct err *err) {
    for (const struct node_answer *it = self->answers; it != self->answers + self->answered.count;
         it++) {
        if (it->hears.v != 0) {
            return REFUSE("node %u is not gone: node %u can still reach it", it->hears.v,
                          it->node.v);
        }
        if (it->rebuilds) {
            return REFUSE("a recovery of the cluster is already in progress on node %u",
                          it->node.v);
        }
    }
    return STATUS_OK;
}

static uint32_t keyspace_of(const struct node_range *range) {
    ASSERT(range->start != NULL);
    return shard_keyspace_of(bytes_slice(range->start));
}

static bool is_intact(const struct node_plan *self, uint32_t keyspace) {
    for (uint32_t i = 0; i < self->layout.count; i++) {
        const struct node_range *it = &self->layout.ranges[i];
        if (keyspace_of(it) == keyspace && it->fate != NODE_FATE_INTACT) { return false; }
    }
    return true;
}

static uint64_t next_epoch(const struct node_plan *self) {
    uint64_t epoch = 0;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        struct shard_recovery former;
        epoch = max_u64(epoch, shard_recovery_is_pending(shard, &former) ? former.epoch
                                                                         : shard->config_epoch);
    }
    for (uint32_t i = 0; i < self->inventory.count; i++) {
        const struct node_copy *it = &self->inventory.copies[i];
        epoch = max_u64(epoch, it->members.config_epoch);
        if (it->incarnation != UINT64_MAX) { epoch = max_u64(epoch, it->incarnation); }
    }
    return epoch + SHARD_RECOVERY_LEAP;
}

// Covers what is lost, and nothing that changes while the intact shards serve.
static uint64_t token_of(const struct node_plan *self) {
    uint64_t token = 0;
    for (uint32_t i = 0; i < self->gone.count; i++) {
        token += hash64_u64(self->gone.nodes[i].v);
    }
    for (uint32_t i = 0; i < self->layout.count; i++) {
        const struct node_range *it = &self->layout.ranges[i];
        if (it->fate == NODE_FATE_INTACT) { continue; }
        token = hash64(bytes_slice(it->end), hash64(bytes_slice(it->start), token));
        if (it->fate == NODE_FATE_LOST) { continue; }
        // A ceded shard may have a leader, whose entries change no key.
        const uint64_t parts[] = {it->copy->node.v, it->copy->incarnation, it->copy->last_term,
                                  it->copy->cedes ? 0 : it->copy->last_index};
        for (size_t k = 0; k < sizeof(parts) / sizeof(parts[0]); k++) {
            token = hash64_u64(token ^ parts[k]);
        }
    }
    return token;
}

// A plan must not depend on writes that a survivor could lose in a crash.
static enum status check_settled(const struct node_plan *self, struct err *err) {
    for (uint32_t i = 0; i < self->layout.count; i++) {
        const struct node_range *it = &self->layout.ranges[i];
        if (it->unsettled) {
            return REFUSE("the range, members or leader of shard %" PRIu64
                          " have just changed; try again",
                          it->shard.v);
        }
        if (it->fate == NODE_FATE_RECOVERED && it->copy->unsynced) {
            return REFUSE("node %u has not finished writing its copy to disk; try again. If this "
                          "continues, free space on that disk, or stop the node if the disk has "
                          "failed",
                          it->copy->node.v);
        }
    }
    return STATUS_OK;
}

// The caller destroys the map.
static struct shard_map *changed_shards(const struct node_plan *self) {
    struct shard_map *shards = shard_map_create();
    struct shard_recovery order = self->signature;
    order.epoch = self->epoch;
    node_layout_describe(&self->layout, &order, shards);
    return shards;
}

// --- One shard ---

static struct node_id missing_member(const struct node_plan *self,
                                     const struct shard_descriptor *shard) {
    struct node_id nodes[SHARD_MEMBERS_MAX + SHARD_REPLICAS_MAX + 1];
    struct shard_recovery former;
    uint32_t count = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        nodes[count++] = shard->replicas[i].node;
    }
    for (uint32_t i = 0; i < shard->target_count; i++) {
        nodes[count++] = shard->targets[i].node;
    }
    if (shard_recovery_is_pending(shard, &former)) { nodes[count++] = former.survivor; }
    for (uint32_t i = 0; i < count; i++) {
        if (node_plan__is_missing(self, self->catalog, nodes[i])) { return nodes[i]; }
    }
    return (struct node_id){0};
}

// A silent member may hold a longer log. One of the left neighbor may have absorbed the shard.
static enum status check_members(const struct node_plan *self, struct err *err) {
    for (uint32_t i = 0; i < self->layout.count; i++) {
        const struct node_range *it = &self->layout.ranges[i];
        if (it->fate == NODE_FATE_INTACT) { continue; }
        const struct shard_descriptor *at =
            catalog_shard_holding(self->catalog, bytes_slice(it->start));
        struct node_id missing = missing_member(self, at);
        if (missing.v == 0 && at->merge != SHARD_MERGE_NONE) {
            missing =
                missing_member(self, catalog_shard_before(self->catalog, bytes_slice(at->start)));
        }
        for (uint32_t k = 0; it->copy != NULL && k < it->copy->members.count; k++) {
            const struct node_id node = it->copy->members.members[k].node;
            if (node_plan__is_missing(self, self->catalog, node)) { missing = node; }
        }
        if (missing.v != 0) {
            return REFUSE("node %u does not answer: start it, or list it in --gone", missing.v);
        }
    }
    return STATUS_OK;
}

// Older answers would show no quorum, although the shard may have new voters by now. The catalog
// itself rejects the plan if a recovery finishes after this check.
static enum status check_fresh(const struct shard_descriptor *shard, uint64_t asked_version,
                               struct err *err) {
    if (shard->map_version <= asked_version || shard->recovery == NULL ||
        shard_recovery_is_pending(shard, &(struct shard_recovery){0})) {
        return STATUS_OK;
    }
    return REFUSE("shard %" PRIu64 " changed while the recovery was being planned; try again",
                  shard->id.v);
}

// Includes intact ranges, since only the left half of a split keeps the record of a recovery.
static enum status check_ranges_fresh(const struct node_plan *self, struct err *err) {
    const struct slice start = bytes_slice(self->layout.ranges[0].start);
    const struct slice end = bytes_slice(self->layout.ranges[self->layout.count - 1].end);
    for (const struct shard_descriptor *at = catalog_shard_holding(self->catalog, start);
         at != NULL && slice_compare(bytes_slice(at->start), end) < 0;
         at = catalog_right_neighbor(self->catalog, at)) {
        const enum status st = check_fresh(at, self->asked_version, err);
        if (st != STATUS_OK) { return st; }
    }
    return STATUS_OK;
}

static enum status check_need(const struct node_plan *self, struct err *err) {
    const struct node_copy *unused = NULL;
    bool lost = false;
    for (uint32_t i = 0; i < self->layout.count; i++) {
        if (self->layout.ranges[i].fate == NODE_FATE_RECOVERED) { return STATUS_OK; }
        lost |= self->layout.ranges[i].fate == NODE_FATE_LOST;
        if (unused == NULL) { unused = self->layout.ranges[i].unused; }
    }
    if (unused != NULL) {
        return REFUSE("no live node has a replica that the shard can continue from; save the older "
                      "rows on node %u with `kv export --rescue`, and restore a backup",
                      unused->node.v);
    }
    if (!lost) { return REFUSE("the shard needs no recovery: a quorum of its voters is alive"); }
    return REFUSE("no live node has a complete replica of the shard; if one has a data.quarantine/ "
                  "directory, see docs/how-to/corruption.md, or else restore a backup");
}

static enum status decide_shard(struct node_plan *self, struct err *err) {
    const struct shard_descriptor *shard = catalog_shard(self->catalog, self->shard);
    if (shard == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such shard"); }
    self->layout.accepts_blank = true;
    node_layout_compute(&self->layout);
    node_layout_narrow(&self->layout, shard);
    enum status st = check_members(self, err);
    if (st == STATUS_OK) { st = check_need(self, err); }
    if (st == STATUS_OK) { st = check_ranges_fresh(self, err); }
    if (st == STATUS_OK) { st = check_settled(self, err); }
    if (st != STATUS_OK) { return st; }
    self->epoch = next_epoch(self);
    self->token = token_of(self) | 1;
    struct shard_map *shards = changed_shards(self);
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_recover_ranges_encode(&w, self->catalog, &self->gone, shards);
    shard_map_destroy(shards);
    return w.status == STATUS_OK ? STATUS_OK : REFUSE("the plan is too large for one log entry");
}

// --- The cluster ---

static enum status refuse_quarantined(struct node_id node, struct err *err) {
    return REFUSE(
        "node %u has not finished rebuilding its data store, and data.quarantine/ may hold "
        "the last copy of a shard: see \"Restore a quarantined store\" in "
        "docs/how-to/corruption.md",
        node.v);
}

static enum status check_nodes(const struct node_plan *self, struct err *err) {
    const struct catalog *catalog = self->catalog;
    const struct node_id own = node_host(self->core)->id;
    char silent[CATALOG_NODES_MAX * ID_TEXT_SIZE] = "";
    struct node_id missing = {0};
    size_t size = 0;
    if (catalog_node(catalog, own) == NULL || catalog_node_is_gone(catalog, own)) {
        if (self->answers[0].quarantined) { return refuse_quarantined(own, err); }
        return REFUSE("no surviving catalog lists node %u: use another survivor, or restore a "
                      "backup into a new cluster",
                      own.v);
    }
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        const bool is_missing = node_plan__is_missing(self, catalog, node->id);
        if (is_missing && missing.v == 0) { missing = node->id; }
        if (is_missing || (node->state != CATALOG_NODE_DECOMMISSIONED &&
                           catalog_gone_has(catalog, &self->gone, node->id))) {
            size += (size_t)snprintf(silent + size, sizeof(silent) - size, "%s%u",
                                     size > 0 ? "," : "", node->id.v);
        }
    }
    if (missing.v != 0) {
        return REFUSE("node %u does not answer: start it with this release, or declare it lost "
                      "with --gone %s",
                      missing.v, silent);
    }
    for (uint32_t i = 0; i < self->answered.count; i++) {
        const struct catalog_node *node = catalog_node(catalog, self->answered.nodes[i]);
        if (node != NULL && !node->fenced) { continue; }
        return REFUSE("the most recent catalog does not list node %u: stop it, and try again",
                      self->answered.nodes[i].v);
    }
    return catalog_legacy_check_survivors(catalog, self->answered.count, err);
}

static enum status check_catalog(struct node_plan *self, struct err *err) {
    const struct node_copy *best = node_layout_best(&self->layout, SHARD_CATALOG);
    if (best == NULL) { return STATUS_OK; }
    self->catalog_closed = best->closed;
    if (node_core_is_rebuilding(self->core) || !node_layout_has_quorum(&self->layout, best)) {
        return STATUS_OK;
    }
    return REFUSE("the catalog has its quorum: use `lightcone shard unsafe-recover` for shards "
                  "without one");
}

static void make_order(struct node_plan *self) {
    const struct node_core *core = self->core;
    const struct replica *group = replica_table_find(node_host(core)->table, SHARD_CATALOG);
    struct catalog_rebuild *order = &self->order;
    *order = (struct catalog_rebuild){.recovery = self->signature};
    order->recovery.survivor = node_host(core)->id;
    order->recovery.incarnation = group != NULL ? replica_incarnation(group) : 1;
    order->recovery.epoch = next_epoch(self);
    order->recovery.last_term = self->newest.log_term;
    order->recovery.last_index = self->newest.log_index;
    order->first_new_node = catalog_node_next(self->catalog) + CATALOG_REBUILD_NODE_LEAP;
    order->kept = self->answered;
}

static bool has_intact_sibling(const struct node_plan *self, uint32_t home) {
    const struct shard_homes siblings = catalog_siblings(self->catalog, home);
    for (uint32_t i = 0; i < siblings.count; i++) {
        const struct catalog_keyspace *it =
            catalog_keyspace_by_id(self->catalog, siblings.keyspaces[i]);
        if (!catalog_home_is_initializing(it) && is_intact(self, it->id)) { return true; }
    }
    return false;
}

// A home that went back in time would make the others delete what it has lost. So it is recovered,
// and then replicates no more, only if no other home is intact.
static void spare_intact_homes(struct node_plan *self) {
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(self->catalog, i);
        if (shard_is_home(home->id) && !home->homes.detached && !is_intact(self, home->id) &&
            (catalog_home_is_removed(home) || has_intact_sibling(self, home->id))) {
            node_layout_abandon(&self->layout, home->id);
        }
    }
}

static enum status check_quarantines(const struct node_plan *self, struct err *err) {
    for (uint32_t i = 0; i < self->layout.count; i++) {
        const struct node_range *it = &self->layout.ranges[i];
        const struct shard_descriptor *at =
            catalog_shard_holding(self->catalog, bytes_slice(it->start));
        for (uint32_t k = 0; it->fate == NODE_FATE_LOST && k < self->answered.count; k++) {
            const struct node_answer *answer = &self->answers[k];
            if (!answer->quarantined || !shard_descriptor_has_node(at, answer->node)) { continue; }
            return refuse_quarantined(answer->node, err);
        }
    }
    return STATUS_OK;
}

static enum status encode_catalog(struct node_plan *self, struct err *err) {
    struct catalog *next = catalog_copy(self->catalog);
    struct shard_map *shards = changed_shards(self);
    enum status st = catalog_adopt_shards(next, shards, err);
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_replace_encode(&w, next);
    if (st == STATUS_OK && w.status != STATUS_OK) {
        st = REFUSE(
            "the catalog is too large for one log entry: use `lightcone kv export --rescue`");
    }
    shard_map_destroy(shards);
    catalog_destroy(next);
    return st;
}

// The token covers the boot, since a restart may change the clock that the operator has checked.
static enum status decide_cluster(struct node_plan *self, struct err *err) {
    const struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    enum status st = self->resumes || node_recovery__may_order_rebuild(core)
                         ? check_nodes(self, err)
                         : REFUSE("a recovery is already in progress");
    if (st == STATUS_OK) { st = check_catalog(self, err); }
    if (st != STATUS_OK) { return st; }
    const uint64_t digest = catalog_digest(self->catalog);
    struct shard_id largest = {0};
    for (uint32_t i = 0; i < self->inventory.count; i++) {
        const struct shard_id id = self->inventory.copies[i].shard;
        if (!shard_is_remnant(id)) { largest.v = max_u64(largest.v, id.v); }
    }
    make_order(self);
    self->epoch = self->order.recovery.epoch;
    if (self->resumes) { self->order = host->recovery->order; }
    self->cluster_version = catalog_cluster_version(self->catalog);
    catalog_begin_generation(self->catalog, &self->order, largest);
    node_layout_compute(&self->layout);
    spare_intact_homes(self);
    self->token = (token_of(self) ^ digest ^ hash64_u64(host->incarnation + host->boot)) | 1;
    if (!self->resumes) { self->order.token = self->token; }
    st = self->resumes ? STATUS_OK : check_quarantines(self, err);
    if (st == STATUS_OK) { st = check_settled(self, err); }
    return st == STATUS_OK ? encode_catalog(self, err) : st;
}

enum status node_plan__decide(struct node_plan *self, struct err *err) {
    const enum status st = check_answers(self, err);
    self->layout = (struct node_layout){self->catalog, &self->inventory, &self->answered,
                                        .keyspace = self->keyspace};
    if (st != STATUS_OK) { return st; }
    return self->keyspace != 0 ? decide_shard(self, err) : decide_cluster(self, err);
}

// --- Before anybody is asked ---

static enum status check_shard(struct node_plan *self, struct err *err) {
    const struct catalog *catalog = node_host(self->core)->catalog;
    const struct shard_descriptor *shard = catalog_shard(catalog, self->shard);
    const enum status st = catalog_gone_check(catalog, &self->gone, err);
    if (st != STATUS_OK) { return st; }
    if (shard == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such shard"); }
    ASSERT(shard->start != NULL);
    self->keyspace = shard_keyspace_of(bytes_slice(shard->start));
    return catalog_home_recovery_check(catalog, shard, err);
}

static enum status check_self(const struct node_plan *self, struct err *err) {
    struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    if (catalog_gone_has(host->catalog, &self->gone, host->id)) {
        return REFUSE("node %u cannot be both gone and the survivor: check --address", host->id.v);
    }
    if (!node_host_is_current(core) || !(node_host_clock_is_settled(core) || self->resumes)) {
        return REFUSE("the node has just started and may still reach its peers; try again shortly");
    }
    if (self->resumes) { return STATUS_OK; }
    if (!node_recovery__may_order_rebuild(core)) {
        return REFUSE("a recovery is already in progress");
    }
    if (node_host_clock_is_quarantined(core)) {
        return REFUSE("this node's clock is quarantined and would set the cluster time: correct it "
                      "and restart the node");
    }
    return STATUS_OK;
}

void node_core_plan(struct node_core *self, struct node_plan *plan) {
    struct err err;
    plan->core = self;
    buf_init(&plan->command, CATALOG_REBUILD_SIZE_MAX);
    const enum status st = shard_id_equal(plan->shard, SHARD_CATALOG) ? check_self(plan, &err)
                                                                      : check_shard(plan, &err);
    if (st == STATUS_OK) {
        node_plan__ask(plan);
    } else {
        plan->done(plan, st, err.message);
    }
}

void node_plan_deinit(struct node_plan *self) {
    node_layout_deinit(&self->layout);
    node_inventory_deinit(&self->inventory);
    catalog_destroy(self->catalog);
    catalog_destroy(self->newest_copy);
    buf_deinit(&self->command);
    self->catalog = self->newest_copy = NULL;
}

struct hlc_ts node_plan_restored(const struct node_plan *self, uint32_t keyspace) {
    struct hlc_ts latest = HLC_ZERO;
    for (uint32_t i = 0; i < self->inventory.count; i++) {
        const struct node_copy *it = &self->inventory.copies[i];
        if (it->start->size >= SHARD_KEYSPACE_PREFIX_SIZE &&
            shard_keyspace_of(bytes_slice(it->start)) == keyspace) {
            latest = hlc_larger(latest, it->restored);
        }
    }
    return latest;
}
