// SPDX-License-Identifier: Apache-2.0
// Carries out the order to rebuild the cluster. One log write makes this node the only member of
// the catalog, and appends REPLACE with the planned catalog. That catalog holds the orders for all
// shards, which their survivors carry out as after `shard unsafe-recover` (node_takeover.c).
//
// A crash before that write loses the plan, so the node plans again for the nodes that it keeps.
#include "controlplane/node/node_rebuild.h"

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"

enum { STEP_NS = 20000000, PLAN_NS = 500000000 };

bool node_core__read_entry(const struct node_core *self, struct shard_id shard, uint64_t index,
                           struct log_entry *out) {
    const struct log_store *log = raftlog_store(self->config.log);
    const struct log_bounds bounds = node_core__bounds(self, shard);
    uint32_t count = 0;
    *out = (struct log_entry){0};
    return index > bounds.trim_index && index <= bounds.last_index &&
           log->read(log->ctx, shard, index, index + 1, 1, UINT64_MAX, out, &count) == STATUS_OK &&
           count == 1;
}

// The stored catalog may predate REPLACE, but the group gets new members only after it.
static bool is_pending(const struct node_core *self) {
    const struct shard_recovery *order = &self->config.rebuild.recovery;
    const struct replica *group = replica_table_find(self->table, SHARD_CATALOG);
    const struct shard_descriptor *listed = catalog_shard(self->catalog, SHARD_CATALOG);
    return node_id_equal(order->survivor, self->config.self.id) &&
           node_core__bounds(self, SHARD_CATALOG).removed_incarnation < order->epoch &&
           (group == NULL || (replica_incarnation(group) <= order->epoch &&
                              replica_members(group)->config_epoch <= order->epoch)) &&
           (listed == NULL || listed->config_epoch < order->epoch);
}

// --- The catalog's log ---

static void begin_empty(struct node_core *self) {
    (void)node_core__group_machine(self);
    catalog_machine_begin_empty(self->catalog_machine, self->config.self.id);
}

// REPLACE contains what the unapplied entries would have done, so they are discarded.
static enum status replace(struct node_core *self, const struct shard_descriptor *group) {
    const struct replica *replica = replica_table_find(self->table, SHARD_CATALOG);
    const struct replica_command command = {group->epoch, bytes_slice(self->rebuild.command)};
    const struct replica_takeover takeover = {self->config.rebuild.recovery.epoch, 1, 1, &command};
    if (replica != NULL && replica_has_copy(replica)) {
        return replica_table_go_alone(self->table, group, &takeover);
    }
    const enum status st =
        replica != NULL ? replica_table_remove(self->table, group->id) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    begin_empty(self);
    return replica_table_begin_alone(self->table, group, &takeover);
}

// A crash has undone begin_empty, but not the log write.
static enum status reopen(struct node_core *self, const struct shard_descriptor *group) {
    replica_table_close(self->table, SHARD_CATALOG);
    begin_empty(self);
    return replica_table_open_as(self->table, group, self->config.rebuild.recovery.epoch, false);
}

static void set_command(struct node_rebuild *self, const struct node_plan *plan) {
    bytes_unref(self->command);
    self->command = plan != NULL ? bytes_copy(buf_slice(&plan->command)) : NULL;
}

// --- Planning again ---

static void on_planned(struct node_plan *plan, enum status st, const char *text) {
    struct node_core *core = plan->core;
    struct node_rebuild *self = &core->rebuild;
    // The operator may have given a new order meanwhile.
    if (st == STATUS_OK && self->phase == NODE_REBUILD_RUNNING &&
        plan->order.token == core->config.rebuild.token) {
        set_command(self, plan);
    } else if (st == STATUS_FAILED_PRECONDITION) {
        LOG_WARN("cluster.recovery_waits", LOG_STR("why", text));
    }
    node_plan_deinit(plan);
    mem_free(plan);
    self->planning = false;
    self->plan_due_ns = env_now(core->config.env) + PLAN_NS;
}

static void plan_again(struct node_core *self) {
    if (self->rebuild.planning || env_now(self->config.env) < self->rebuild.plan_due_ns ||
        !node_core_is_current(self)) {
        return;
    }
    struct node_plan *plan = mem_alloc(sizeof(*plan));
    plan->shard = SHARD_CATALOG;
    plan->signature = self->config.rebuild.recovery;
    plan->done = on_planned;
    plan->resumes = true;
    self->rebuild.planning = true;
    node_core_plan(self, plan);
}

// --- Steps ---

static bool is_written(const struct node_core *self) {
    const struct replica *replica = replica_table_find(self->table, SHARD_CATALOG);
    // Release 0.3 appended its command later, so its order may be found alone without one.
    return replica != NULL && replica_incarnation(replica) == self->config.rebuild.recovery.epoch &&
           !(self->config.rebuild.kept.count == 0 && replica_is_ready(replica));
}

static void advance(struct node_core *self) {
    struct shard_descriptor group = {SHARD_CATALOG, bytes_copy(SLICE_LITERAL("\0")),
                                     bytes_copy(SLICE_LITERAL("\0")), .epoch = 1};
    enum status st = STATUS_OK;
    if (is_written(self)) {
        const struct replica *replica = replica_table_find(self->table, SHARD_CATALOG);
        if (replica_health(replica) == RAFT_HOLLOW &&
            node_core__bounds(self, SHARD_CATALOG).trim_index == 0) {
            st = reopen(self, &group);
        }
    } else if (self->rebuild.command != NULL) {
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
    self->rebuild.phase = phase;
    node_core__place_again(self);
}

static void on_step(void *ctx) {
    struct node_core *self = ctx;
    if (!is_pending(self)) {
        LOG_INFO("cluster.recovered", LOG_U64("survivor", self->config.self.id.v));
        set_command(&self->rebuild, NULL);
        enter(self, NODE_REBUILD_NONE);
        return;
    }
    timer_by(&self->timers, &self->rebuild.timer, env_now(self->config.env) + STEP_NS);
    if (!self->catalog_dirty) { advance(self); }
}

void node_core__rebuild_resume(struct node_core *self) {
    if (!is_pending(self)) { return; }
    enter(self, NODE_REBUILD_RUNNING);
    self->rebuild.timer = (struct timer){.fire = on_step, .ctx = self};
    timer_by(&self->timers, &self->rebuild.timer, env_now(self->config.env) + STEP_NS);
}

// An order that waits for a survivor which has failed since can be replaced by another.
bool node_core__may_order_rebuild(const struct node_core *self) {
    return self->rebuild.phase == NODE_REBUILD_NONE ||
           (self->rebuild.phase == NODE_REBUILD_RUNNING && self->rebuild.command == NULL &&
            !is_written(self));
}

void node_core_rebuild_begin(struct node_core *self, const struct node_plan *plan) {
    ASSERT(node_core__may_order_rebuild(self));
    timer_stop(&self->timers, &self->rebuild.timer);
    set_command(&self->rebuild, plan);
    enter(self, NODE_REBUILD_STORING);
}

void node_core_rebuild_stored(struct node_core *self, const struct catalog_rebuild *order) {
    ASSERT(self->rebuild.phase == NODE_REBUILD_STORING);
    enter(self, NODE_REBUILD_NONE);
    if (order != NULL) {
        self->config.rebuild = *order;
    } else {
        set_command(&self->rebuild, NULL);
    }
    node_core__rebuild_resume(self);
}

bool node_core_is_rebuilding(const struct node_core *self) {
    return self->rebuild.phase != NODE_REBUILD_NONE;
}

bool node_core_awaits_survivors(const struct node_core *self) {
    struct shard_recovery order;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        if (shard_recovery_is_pending(catalog_shard_at(self->catalog, i), &order) &&
            !catalog_node_is_gone(self->catalog, order.survivor)) {
            return true;
        }
    }
    return false;
}

bool node_core__rebuild_ignores(const struct node_core *self, struct node_id peer) {
    return !node_id_equal(peer, self->config.self.id) &&
           (self->rebuild.phase == NODE_REBUILD_STORING ||
            catalog_rebuild_is_former(&self->config.rebuild, peer));
}
