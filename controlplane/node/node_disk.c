// SPDX-License-Identifier: Apache-2.0
// node_disk.c - what a node does about a disk that does not keep up: it leads less, then not at
// all.
//
// A slow disk gives leaderships away when it becomes slow. Those that only a burdened node could
// take are tried again with each slow sync. It may win an election later: where all disks are slow
// somebody has to lead. A sick one asks for no support, so that its peers stop counting on it, and
// never campaigns; it still follows and votes. The decision is in node_watchdog.c, stopping the
// process is for who runs it.

#include "controlplane/node/node_disk.h"

#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_room.h"
#include "dataplane/replica/replica_turns.h"

struct node_disk {
    struct node_disk_config config;
    struct node_watchdog watchdog;
    uint64_t quantum;           // see node_core_share_fairly
    enum node_disk_state disk;  // what was acted upon
    uint64_t slow_syncs;        // likewise
    bool disk_kept_leaders;     // since their voters were burdened
};

// A quantum grows with the disk's latency, so that it allows the same rate on every disk.
static void set_quantum(struct node_disk *self) {
    enum { FAST_SYNC_NS = 2000000 };
    const uint64_t sync_ns = max_u64(self->watchdog.latency_ns, FAST_SYNC_NS);
    replica_table_set_quantum(self->config.table, self->quantum * sync_ns / FAST_SYNC_NS);
}

void node_disk_share_fairly(struct node_disk *self, uint64_t quantum) {
    self->quantum = quantum;
    set_quantum(self);
}

void node_disk_on_sync_started(struct node_disk *self) {
    node_watchdog_started(&self->watchdog, env_now(self->config.env),
                          replica_table_usage(self->config.table).unsynced_size);
}

void node_disk_on_sync_progress(struct node_disk *self) {
    node_watchdog_progressed(&self->watchdog, env_now(self->config.env));
}

void node_disk_on_sync_size(struct node_disk *self, uint64_t size) {
    node_watchdog_grew(&self->watchdog, size);
}

void node_disk_on_sync_finished(struct node_disk *self) {
    node_watchdog_finished(&self->watchdog, env_now(self->config.env));
    self->config.support->sync_ns = self->watchdog.steady_ns;
    set_quantum(self);
    metrics_observe(METRIC_log_sync_duration_seconds, NULL, self->watchdog.last_ns);
}

static struct replica_debts debts(void *ctx) {
    const struct node_disk_config *config = ctx;
    return (struct replica_debts){
        .data = engine_debt(config->data),
        .buffer_full = engine_buffer_is_full(config->data),
        .log = config->log_engine != NULL ? engine_debt(config->log_engine) : 0};
}

struct node_disk *node_disk_create(const struct node_disk_config *config) {
    struct node_disk *self = mem_alloc(sizeof(*self));
    self->config = *config;
    node_watchdog_init(&self->watchdog, &config->watchdog);
    const struct replica_debt_config debt = {debts, &self->config, self->config.admission};
    replica_table_watch_debt(self->config.table, &debt);
    return self;
}

void node_disk_destroy(struct node_disk *self) {
    mem_free(self);
}

void node_disk_turn(struct node_disk *self) {
    enum node_disk_state before = self->disk;
    self->disk = node_watchdog_check(&self->watchdog, env_now(self->config.env));
    if (self->disk < NODE_DISK_SICK &&
        replica_table_room(self->config.table) == REPLICA_ROOM_BLOCKED) {
        self->disk = NODE_DISK_SICK;
    }
    bool was_sick = before >= NODE_DISK_SICK;
    bool is_sick = self->disk >= NODE_DISK_SICK;
    bool is_due = before == NODE_DISK_OK ||
                  (self->disk_kept_leaders && self->slow_syncs != self->watchdog.slow_syncs);
    self->slow_syncs = self->watchdog.slow_syncs;
    replica_table_set_disk_lags(self->config.table,
                                self->disk != NODE_DISK_OK || node_watchdog_lags(&self->watchdog));
    if (is_sick && !was_sick) {
        self->disk_kept_leaders = false;
        replica_table_resign(self->config.table, true);
    } else if (self->disk == NODE_DISK_SLOW && is_due) {
        self->disk_kept_leaders = replica_table_give_away(self->config.table, RAFT_REASON_DISK);
    } else if (was_sick && !is_sick) {
        replica_table_set_sick(self->config.table, false);
    }
}

void node_disk_describe(const struct node_disk *self, struct node_disk_status *out) {
    const struct node_watchdog *watchdog = &self->watchdog;
    *out = (struct node_disk_status){
        .state = self->disk,
        .pending_ns = node_watchdog_pending_ns(watchdog),
        .last_ns = watchdog->last_ns,
        .worst_ns = watchdog->worst_ns,
    };
}

uint64_t node_disk_deadline_ns(const struct node_disk *self) {
    return node_watchdog_deadline_ns(&self->watchdog);
}

enum node_disk_state node_disk_state(const struct node_disk *self) {
    return self->disk;
}

bool node_disk_has_kept_leaders(const struct node_disk *self) {
    return self->disk == NODE_DISK_SLOW && self->disk_kept_leaders;
}
