// SPDX-License-Identifier: Apache-2.0
// node_disk.c - what a node does about a disk that does not keep up: it leads less, then not at
// all.
//
// A slow disk gives leaderships away when it becomes slow. Those that only a burdened node could
// take are tried again with each slow sync. It may win an election later: where all disks are slow
// somebody has to lead. A sick one asks for no support, so that its peers stop counting on it, and
// never campaigns; it still follows and votes. The decision is in node_watchdog.c, stopping the
// process is for who runs it.

#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_limits.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_room.h"

void node_core_on_sync_started(struct node_core *self) {
    node_watchdog_started(&self->watchdog, env_now(self->config.env),
                          replica_table_usage(self->table).unsynced_size);
}

void node_core_on_sync_progress(struct node_core *self) {
    node_watchdog_progressed(&self->watchdog, env_now(self->config.env));
}

void node_core_on_sync_size(struct node_core *self, uint64_t size) {
    node_watchdog_grew(&self->watchdog, size);
}

void node_core_on_sync_finished(struct node_core *self) {
    node_watchdog_finished(&self->watchdog, env_now(self->config.env));
    self->support.sync_ns = self->watchdog.steady_ns;
    node_core__set_quantum(self);
    metrics_observe(METRIC_log_sync_duration_seconds, NULL, self->watchdog.last_ns);
}

static struct replica_debts debts(void *ctx) {
    const struct node_core_config *config = ctx;
    return (struct replica_debts){
        .data = engine_debt(config->data),
        .buffer_full = engine_buffer_is_full(config->data),
        .log = config->log_engine != NULL ? engine_debt(config->log_engine) : 0};
}

void node_core__disk_init(struct node_core *self) {
    node_watchdog_init(&self->watchdog, &self->config.disk);
    const struct replica_debt_config debt = {debts, &self->config, self->config.admission};
    replica_table_watch_debt(self->table, &debt);
}

void node_core__disk_turn(struct node_core *self) {
    enum node_disk_state before = self->disk;
    self->disk = node_watchdog_check(&self->watchdog, env_now(self->config.env));
    if (self->disk < NODE_DISK_SICK && replica_table_room(self->table) == REPLICA_ROOM_BLOCKED) {
        self->disk = NODE_DISK_SICK;
    }
    bool was_sick = before >= NODE_DISK_SICK;
    bool is_sick = self->disk >= NODE_DISK_SICK;
    bool is_due = before == NODE_DISK_OK ||
                  (self->disk_kept_leaders && self->slow_syncs != self->watchdog.slow_syncs);
    self->slow_syncs = self->watchdog.slow_syncs;
    replica_table_set_disk_lags(self->table,
                                self->disk != NODE_DISK_OK || node_watchdog_lags(&self->watchdog));
    if (is_sick && !was_sick) {
        self->disk_kept_leaders = false;
        replica_table_resign(self->table, true);
    } else if (self->disk == NODE_DISK_SLOW && is_due) {
        self->disk_kept_leaders = replica_table_give_away(self->table, RAFT_REASON_DISK);
    } else if (was_sick && !is_sick) {
        replica_table_set_sick(self->table, false);
    }
}

void node_core_disk(const struct node_core *self, struct node_disk_status *out) {
    const struct node_watchdog *watchdog = &self->watchdog;
    *out = (struct node_disk_status){
        .state = self->disk,
        .pending_ns = node_watchdog_pending_ns(watchdog),
        .last_ns = watchdog->last_ns,
        .worst_ns = watchdog->worst_ns,
    };
}
