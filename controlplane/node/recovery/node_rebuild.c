// SPDX-License-Identifier: Apache-2.0
// Carries out the order to rebuild the cluster. One log write makes this node the only member of
// the catalog, and appends REPLACE with the planned catalog. That catalog holds the orders for all
// shards, which their survivors carry out as after `shard unsafe-recover` (node_takeover.c).
//
// A crash before that write loses the plan, so the node plans again for the nodes that it keeps.
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"

enum { STEP_NS = 20000000, PLAN_NS = 500000000 };

bool node_recovery__read_entry(const struct node_core *self, struct shard_id shard, uint64_t index,
                               struct log_entry *out) {
    const struct log_store *log = raftlog_store(node_host(self)->log);
    const struct log_bounds bounds = node_core__bounds(self, shard);
    uint32_t count = 0;
    *out = (struct log_entry){0};
    return index > bounds.trim_index && index <= bounds.last_index &&
           log->read(log->ctx, shard, index, index + 1, 1, UINT64_MAX, out, &count) == STATUS_OK &&
           count == 1;
}

// The stored catalog may predate REPLACE, but the group gets new members only after it.
static bool is_pending(const struct node_core *self) {
    const struct node_host *host = node_host(self);
    const struct shard_recovery *order = &host->recovery->order.recovery;
    const struct replica *group = replica_table_find(host->table, SHARD_CATALOG);
    const struct shard_descriptor *listed = catalog_shard(host->catalog, SHARD_CATALOG);
    return node_id_equal(order->survivor, host->id) &&
           node_core__bounds(self, SHARD_CATALOG).removed_incarnation < order->epoch &&
           (group == NULL || (replica_incarnation(group) <= order->epoch &&
                              replica_members(group)->config_epoch <= order->epoch)) &&
           (listed == NULL || listed->config_epoch < order->epoch);
}

// --- The catalog's log ---

static void begin_empty(struct node_core *self) {
    catalog_machine_begin_empty(node_host_catalog_machine(self), node_host(self)->id);
}

// REPLACE contains what the unapplied entries would have done, so they are discarded.
static enum status replace(struct node_core *self, const struct shard_descriptor *group) {
    const struct node_host *host = node_host(self);
    const struct replica *replica = replica_table_find(host->table, SHARD_CATALOG);
    const struct replica_command command = {group->epoch,
                                            bytes_slice(host->recovery->rebuild.command)};
    const struct replica_takeover takeover = {host->recovery->order.recovery.epoch, 1, 1, &command};
    if (replica != NULL && replica_has_copy(replica)) {
        return replica_table_go_alone(host->table, group, &takeover);
    }
    const enum status st =
        replica != NULL ? replica_table_remove(host->table, group->id) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    begin_empty(self);
    return replica_table_begin_alone(host->table, group, &takeover);
}

// A crash has undone begin_empty, but not the log write.
static enum status reopen(struct node_core *self, const struct shard_descriptor *group) {
    const struct node_host *host = node_host(self);
    replica_table_close(host->table, SHARD_CATALOG);
    begin_empty(self);
    return replica_table_open_as(host->table, group, host->recovery->order.recovery.epoch, false);
}

static void set_command(struct node_rebuild *self, const struct node_plan *plan) {
    bytes_unref(self->command);
    self->command = plan != NULL ? bytes_copy(buf_slice(&plan->command)) : NULL;
}

// --- Planning again ---

static void on_planned(struct node_plan *plan, enum status st, const char *text) {
    const struct node_host *host = node_host(plan->core);
    struct node_rebuild *self = &host->recovery->rebuild;
    // The operator may have given a new order meanwhile.
    if (st == STATUS_OK && self->phase == NODE_REBUILD_RUNNING &&
        plan->order.token == host->recovery->order.token) {
        set_command(self, plan);
    } else if (st == STATUS_FAILED_PRECONDITION) {
        LOG_WARN("cluster.recovery_waits", LOG_STR("why", text));
    }
    node_plan_deinit(plan);
    mem_free(plan);
    self->planning = false;
    self->plan_due_ns = env_now(host->env) + PLAN_NS;
}

static void plan_again(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->recovery->rebuild.planning ||
        env_now(host->env) < host->recovery->rebuild.plan_due_ns || !node_host_is_current(self)) {
        return;
    }
    struct node_plan *plan = mem_alloc(sizeof(*plan));
    plan->shard = SHARD_CATALOG;
    plan->signature = host->recovery->order.recovery;
    plan->done = on_planned;
    plan->resumes = true;
    host->recovery->rebuild.planning = true;
    node_core_plan(self, plan);
}

// --- Steps ---

static bool is_written(const struct node_core *self) {
    const struct node_host *host = node_host(self);
    const struct replica *replica = replica_table_find(host->table, SHARD_CATALOG);
    // Release 0.3 appended its command later, so its order may be found alone without one.
    return replica != NULL &&
           replica_incarnation(replica) == host->recovery->order.recovery.epoch &&
           !(host->recovery->order.kept.count == 0 && replica_is_ready(replica));
}

static void advance(struct node_core *self) {
    struct shard_descriptor group = {SHARD_CATALOG, bytes_copy(SLICE_LITERAL("\0")),
                                     bytes_copy(SLICE_LITERAL("\0")), .epoch = 1};
    enum status st = STATUS_OK;
    if (is_written(self)) {
        const struct replica *replica = replica_table_find(node_host(self)->table, SHARD_CATALOG);
        if (replica_health(replica) == RAFT_HOLLOW &&
            node_core__bounds(self, SHARD_CATALOG).trim_index == 0) {
            st = reopen(self, &group);
        }
    } else if (node_host(self)->recovery->rebuild.command != NULL) {
        st = replace(self, &group);
    } else {
        plan_again(self);
    }
    if (st != STATUS_OK && st != STATUS_UNAVAILABLE) {
        LOG_ERROR("cluster.recovery_failed", LOG_U64("shard", SHARD_CATALOG.v),
                  LOG_STATUS("status", st));
    }
    shard_descriptor_deinit(&group);
}

static void enter(struct node_core *self, enum node_rebuild_phase phase) {
    node_host(self)->recovery->rebuild.phase = phase;
    node_core__place_again(self);
}

static void on_step(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    if (!is_pending(self)) {
        LOG_INFO("cluster.recovered", LOG_U64("survivor", host->id.v));
        set_command(&host->recovery->rebuild, NULL);
        enter(self, NODE_REBUILD_NONE);
        return;
    }
    timer_by(host->timers, &host->recovery->rebuild.timer, env_now(host->env) + STEP_NS);
    if (!node_host_catalog_is_dirty(self)) { advance(self); }
}

void node_core__rebuild_resume(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (!is_pending(self)) { return; }
    enter(self, NODE_REBUILD_RUNNING);
    host->recovery->rebuild.timer = (struct timer){.fire = on_step, .ctx = self};
    timer_by(host->timers, &host->recovery->rebuild.timer, env_now(host->env) + STEP_NS);
}

// An order that waits for a survivor which has failed since can be replaced by another.
bool node_recovery__may_order_rebuild(const struct node_core *self) {
    const struct node_host *host = node_host(self);
    return host->recovery->rebuild.phase == NODE_REBUILD_NONE ||
           (host->recovery->rebuild.phase == NODE_REBUILD_RUNNING &&
            host->recovery->rebuild.command == NULL && !is_written(self));
}

void node_core_rebuild_begin(struct node_core *self, const struct node_plan *plan) {
    const struct node_host *host = node_host(self);
    ASSERT(node_recovery__may_order_rebuild(self));
    timer_stop(host->timers, &host->recovery->rebuild.timer);
    set_command(&host->recovery->rebuild, plan);
    enter(self, NODE_REBUILD_STORING);
}

void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order) {
    const struct node_host *host = node_host(self);
    ASSERT(host->recovery->rebuild.phase == NODE_REBUILD_STORING);
    enter(self, NODE_REBUILD_NONE);
    if (order != NULL) {
        host->recovery->order = *order;
    } else {
        set_command(&host->recovery->rebuild, NULL);
    }
    node_core__rebuild_resume(self);
}

bool node_core_is_rebuilding(const struct node_core *self) {
    return node_host(self)->recovery->rebuild.phase != NODE_REBUILD_NONE;
}

bool node_core_awaits_survivors(const struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct shard_recovery order;
    for (uint32_t i = 0; i < catalog_shard_count(host->catalog); i++) {
        if (shard_recovery_is_pending(catalog_shard_at(host->catalog, i), &order) &&
            !catalog_node_is_gone(host->catalog, order.survivor)) {
            return true;
        }
    }
    return false;
}

bool node_core__rebuild_ignores(const struct node_core *self, struct node_id peer) {
    const struct node_host *host = node_host(self);
    return !node_id_equal(peer, host->id) &&
           (host->recovery->rebuild.phase == NODE_REBUILD_STORING ||
            catalog_rebuild_is_former(&host->recovery->order, peer));
}

struct node_recovery *node_recovery_create(const struct catalog_rebuild *order) {
    struct node_recovery *self = mem_alloc(sizeof(*self));
    self->order = *order;
    return self;
}

void node_recovery_destroy(struct node_recovery *self) {
    bytes_unref(self->rebuild.command);
    mem_free(self);
}

const struct catalog_rebuild *node_recovery_order(const struct node_core *core) {
    return &node_host(core)->recovery->order;
}
