// SPDX-License-Identifier: Apache-2.0
// Each replica has to be caught up once, not all at one instant: under load that may never be.
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/array.h"

// A shard without a majority cannot catch up, and no restart of another node makes it worse.
static bool is_back(const struct node_core *core, const struct shard_descriptor *shard) {
    const struct replica *replica = node_health_replica(core, shard);
    return replica == NULL || replica_is_caught_up(replica) || node_health_is_lost(core, shard);
}

static bool replicas_are_back(struct node_ready *self, const struct node_core *core) {
    const struct node_host *host = node_host(core);
    const uint32_t count = catalog_shard_count(host->catalog);
    uint32_t at = 0;  // resumes by id, because a merge shifts the positions
    ARRAY_LOWER_BOUND(at, count, catalog_shard_at(host->catalog, at)->id.v < self->shard.v);
    for (; at < count; at++) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, at);
        self->shard = shard->id;
        if (!is_back(core, shard)) { return false; }
    }
    return true;
}

// A load balancer must keep sending requests to an isolated region.
static bool serves_isolated_home(struct node_core *core) {
    const struct node_host *host = node_host(core);
    const struct shard_descriptor *group = catalog_shard(host->catalog, SHARD_CATALOG);
    if (group == NULL || !node_health_is_lost(core, group)) { return false; }
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    for (uint32_t i = 0; i < catalog_shard_count(host->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, i);
        if (shard_key_is_in_home(bytes_slice(shard->start)) &&
            node_health_is_led(core, &hearing, shard)) {
            return node_host_is_current(core);
        }
    }
    return false;
}

static bool is_done(struct node_ready *self, struct node_core *core) {
    switch (self->step) {
    case NODE_READY_IDENTITY:
        return core != NULL;
    case NODE_READY_CATALOG:
        return (node_host_is_registered(core) && node_host_is_confirmed_current(core)) ||
               serves_isolated_home(core);
    case NODE_READY_CLOCK:
        return node_host_may_coordinate(core);
    case NODE_READY_REPLICAS:
        return replicas_are_back(self, core);
    case NODE_READY:
        break;
    }
    return false;
}

void node_ready_advance(struct node_ready *self, struct node_core *core) {
    while (is_done(self, core)) {
        self->step++;
    }
}
