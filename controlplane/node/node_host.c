// SPDX-License-Identifier: Apache-2.0
// Implements the interface that the core offers to its parts.
#include "controlplane/node/host/node_host.h"

#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_replicas.h"
#include "controlplane/node/shards/node_retention.h"

void node_core__host_init(struct node_core *self) {
    self->host = (struct node_host){
        .id = self->config.self.id,
        .incarnation = self->config.self.incarnation,
        .boot = self->config.boot,
        .spoken_version = self->config.spoken_version,
        .members = self->config.members,
        .member_count = self->config.member_count,
        .data = self->config.data,
        .log = self->config.log,
        .started_ns = env_now(self->config.env),
        .catalog = self->catalog,
        .env = &self->env,
        .support = &self->support,
        .hlc = &self->hlc,
        .timers = &self->lane.timers,
        .scratch = &self->scratch,
        .health = node_health_create(),
        .recovery = node_recovery_create(&self->config.rebuild),
        .homes = node_homes_create(),
        .cleanup = node_cleanup_create(self),
    };
}

void node_core__host_deinit(struct node_core *self) {
    node_cleanup_destroy(self->host.cleanup);
    node_homes_destroy(self->host.homes);
    node_recovery_destroy(self->host.recovery);
    node_health_destroy(self->host.health);
}

const struct node_host *node_host(const struct node_core *core) {
    return &core->host;
}

bool node_host_is_current(struct node_core *core) {
    return node_core_is_current(core);
}

bool node_host_is_confirmed_current(struct node_core *core) {
    return node_core_is_confirmed_current(core);
}

bool node_host_was_confirmed(struct node_core *core) {
    return node_core_was_confirmed(core);
}

bool node_host_is_registered(const struct node_core *core) {
    return node_core_is_registered(core);
}

uint32_t node_host_cluster_version(const struct node_core *core) {
    return node_core_cluster_version(core);
}

bool node_host_catalog_is_dirty(const struct node_core *core) {
    return node_catalog_is_dirty(core->group);
}

struct catalog_machine *node_host_catalog_machine(struct node_core *core) {
    return node_catalog_machine(core->group);
}

bool node_core__is_member(const struct node_core *self, struct node_id node) {
    return node_catalog_is_voter(self->group, node);
}

uint64_t node_core__retention_us(void *ctx, struct slice key) {
    const struct node_core *self = ctx;
    return node_retention_us(self->lane.retention, key);
}

uint64_t node_host_wall_us(struct node_core *core) {
    return node_core_wall_us(core);
}

bool node_host_may_coordinate(const struct node_core *core) {
    return node_core_may_coordinate(core, NULL);
}

bool node_host_clock_is_settled(const struct node_core *core) {
    return node_core_skew(core)->settled;
}

bool node_host_clock_is_quarantined(const struct node_core *core) {
    return node_skew_state(core->clock) == HLC_SKEW_QUARANTINED;
}

bool node_host_clock_is_in_doubt(const struct node_core *core) {
    return node_core_clock_status(core).in_doubt;
}

void node_host_request_flush(struct node_core *core) {
    core->wants_flush = true;
}

bool node_host_has_closed_replica(const struct node_core *core) {
    return node_replicas_has_refused(core->lane.replicas);
}

struct log_bounds node_core__bounds(const struct node_core *self, struct shard_id shard) {
    return node_replicas_bounds(self->lane.replicas, shard);
}

bool node_core__is_removed(const struct node_core *self, const struct shard_descriptor *at,
                           uint64_t incarnation) {
    return node_replicas_is_removed(self->lane.replicas, at, incarnation);
}

void node_core__place_again(struct node_core *self) {
    node_replicas_place_again(self->lane.replicas);
}

uint64_t node_core__retain_up_to(struct node_core *self, struct replica *replica,
                                 struct hlc_ts want) {
    return node_retention_advance(self->lane.retention, replica, want);
}

void node_core__widen_receipts(struct node_core *self, struct replica *replica,
                               struct hlc_ts purged) {
    node_retention_widen_receipts(self->lane.retention, replica, purged);
}

bool node_host_home_lags(struct node_core *core, uint32_t keyspace, uint64_t lag_us_max) {
    struct node_home_report report;
    if (!shard_is_home(keyspace) || !node_home_status_local(core, keyspace, &report)) {
        return false;
    }
    for (uint32_t i = 0; i < report.status.source_count; i++) {
        if (report.lag_us[i] > lag_us_max) { return true; }
    }
    return report.status.catching_up;
}

const struct node_heard *node_host_heard(const struct node_core *core, uint32_t *out_count) {
    return node_gossip_heard(core->gossip, out_count);
}

const struct operations *node_core__operations(const struct node_core *self) {
    return self->operations;
}

// --- What node_core.h exposes of the parts

struct homes *node_core_homes(struct node_core *self) {
    return node_homes_replication(self);
}

bool node_core_is_erasing(const struct node_core *self) {
    return node_erase_is_running(self);
}
