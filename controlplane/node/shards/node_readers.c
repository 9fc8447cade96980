// SPDX-License-Identifier: Apache-2.0
// A task keeps the followers of keyspaces with a maximum read age fresh enough to serve reads. It
// runs only while there is such a keyspace. The limit itself does not depend on it: a follower that
// is not known to be fresh sends reads to the leader.
#include "controlplane/node/shards/node_readers.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/health/node_health.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_freshness.h"

#include <string.h>

enum {
    SAMPLES_PER_AGE = 16,
    INTERVAL_NS_MAX = 500000000,
    RENEWALS_MAX = 256,  // per turn
    BACKLOG_PAUSE_NS = 5000000,
};

struct node_readers {
    struct node_lane *lane;
    struct node_readers_config config;
};

static const struct catalog_policy *policy_of(const struct node_readers *self, struct slice key) {
    static const struct catalog_policy none;
    if (key.size < SHARD_KEYSPACE_PREFIX_SIZE) { return &none; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_shown(self->config.catalog, shard_keyspace_of(key));
    return keyspace != NULL ? &keyspace->policy : &none;
}

static uint64_t max_age_us(const struct node_readers *self, struct slice key) {
    return policy_of(self, key)->max_read_age_ms * 1000;
}

bool node_readers_has_read_replicas(const struct node_readers *self, struct slice key) {
    return policy_of(self, key)->readers[0] != '\0';
}

bool node_readers_is_partitioned(const struct node_readers *self, struct shard_id shard) {
    const struct shard_descriptor *known =
        shard_map_by_id(catalog_shard_map(self->config.catalog), shard);
    uint32_t voters = 0;
    uint32_t heard = 0;
    for (uint32_t i = 0; known != NULL && i < known->replica_count; i++) {
        voters += known->replicas[i].role == SHARD_VOTER;
    }
    // Most calls to a strict keyspace ask, and each voter costs a clock read.
    for (uint32_t i = 0; voters > 0 && heard <= voters / 2 && i < known->replica_count; i++) {
        heard += known->replicas[i].role == SHARD_VOTER &&
                 node_health_hears(self->config.core, known->replicas[i].node);
    }
    return voters > 0 && heard <= voters / 2;
}

bool node_readers_is_local_reader(const struct node_readers *self,
                                  const struct shard_descriptor *shard, struct node_id node) {
    const char *region = self->config.region;
    const char *readers = policy_of(self, bytes_slice(shard->start))->readers;
    if (catalog_region_place(readers, slice_from_string(region)) == CATALOG_REGIONS_MAX) {
        return false;
    }
    const struct catalog_node *peer = catalog_node(self->config.catalog, node);
    return peer != NULL && strcmp(peer->region, region) == 0;
}

struct participant_read_age node_readers_read_age(const struct node_readers *self,
                                                  struct slice key) {
    return (struct participant_read_age){
        .max_us = max_age_us(self, key),
        .is_measurable = (node_clock_status(self->config.clock).confirmed &&
                          node_skew_state(self->config.clock) != HLC_SKEW_QUARANTINED) ||
                         MUTANT(AGE_BY_WRONG_CLOCK)};
}

void node_readers_check(struct node_readers *self) {
    for (uint32_t i = 0; i < catalog_keyspace_count(self->config.catalog); i++) {
        if (catalog_keyspace_at(self->config.catalog, i)->policy.max_read_age_ms != 0) {
            node_task_resume(self->config.task);
            return;
        }
    }
}

static void on_time(void *ctx) {
    struct node_readers *self = ctx;
    uint64_t interval_ns = UINT64_MAX;
    uint32_t renewals = 0;
    for (uint32_t i = 0; i < replica_table_count(self->lane->table); i++) {
        struct replica *replica = replica_table_at(self->lane->table, i);
        const uint64_t age_ns =
            1000 * max_age_us(self, bytes_slice(replica_descriptor(replica)->start));
        if (age_ns == 0) { continue; }
        interval_ns = min_u64(interval_ns, age_ns / SAMPLES_PER_AGE);
        (void)replica_age_sample(replica);
        if (renewals < RENEWALS_MAX) { renewals += replica_age_renew(replica, age_ns / 2); }
    }
    if (interval_ns == UINT64_MAX) { return; }
    if (renewals == RENEWALS_MAX) { interval_ns = BACKLOG_PAUSE_NS; }
    node_task_schedule(self->config.task,
                       env_now(self->lane->env) + min_u64(interval_ns, INTERVAL_NS_MAX));
}

struct node_readers *node_readers_create(struct node_lane *lane,
                                         const struct node_readers_config *config) {
    struct node_readers *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_readers_destroy(struct node_readers *self) {
    mem_free(self);
}
