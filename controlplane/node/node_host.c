// SPDX-License-Identifier: Apache-2.0
// Implements the interface that the core offers to its parts.
#include "controlplane/node/host/node_host.h"

#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/clock/node_clock.h"
#include "controlplane/node/node_core_internal.h"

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
        .started_ns = self->started_ns,
        .opened_ns = self->started_ns,
        .env = &self->env,
        .support = &self->support,
        .hlc = &self->hlc,
        .timers = &self->timers,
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
    return core->registered;
}

uint32_t node_host_cluster_version(const struct node_core *core) {
    return core->cluster_version;
}

bool node_host_catalog_is_dirty(const struct node_core *core) {
    return core->catalog_dirty;
}

struct catalog_machine *node_host_catalog_machine(struct node_core *core) {
    (void)node_core__group_machine(core);
    return core->catalog_machine;
}

uint64_t node_host_wall_us(struct node_core *core) {
    return node_core_wall_us(core);
}

bool node_host_may_coordinate(const struct node_core *core) {
    return node_core_may_coordinate(core, NULL);
}

bool node_host_clock_is_settled(const struct node_core *core) {
    return core->skew.settled;
}

bool node_host_clock_is_quarantined(const struct node_core *core) {
    return core->skew_state == HLC_SKEW_QUARANTINED;
}

bool node_host_clock_is_in_doubt(const struct node_core *core) {
    return node_core_clock_status(core).in_doubt;
}

void node_host_request_flush(struct node_core *core) {
    core->wants_flush = true;
}

bool node_host_has_closed_replica(const struct node_core *core) {
    for (uint32_t i = 0; i < core->refused_count; i++) {
        const struct shard_descriptor *shard = catalog_shard(core->catalog, core->refused[i]);
        if (shard != NULL && shard_descriptor_has_node(shard, core->config.self.id)) {
            return true;
        }
    }
    return false;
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
    *out_count = core->heard_count;
    return core->heard;
}

// --- What node_core.h exposes of the parts

struct homes *node_core_homes(struct node_core *self) {
    return node_homes_replication(self);
}

bool node_core_is_erasing(const struct node_core *self) {
    return node_erase_is_running(self);
}
