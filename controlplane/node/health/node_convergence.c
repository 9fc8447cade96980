// SPDX-License-Identifier: Apache-2.0
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/minmax.h"

#define PASS_NS UINT64_C(400000000)
// A shard takes about 2 us, so passes use 0.5% of a core when urgent, and otherwise 0.05%.
#define URGENT_SHARD_NS UINT64_C(400000)
#define CALM_SHARD_NS   UINT64_C(4000000)
// An idle home reports its position once per second.
#define HOME_LAG_US UINT64_C(3000000)
enum { STEP_SHARDS = 1000 };

static bool is_behind(const struct replica *replica, const struct node_hearing *hearing) {
    if (replica_health(replica) != RAFT_WHOLE || !replica_keeps_up(replica, hearing->self)) {
        return true;
    }
    const struct raft_membership *members = replica_members(replica);
    for (uint32_t i = 0; replica_is_leader(replica) && i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (node_id_equal(node, hearing->self)) { continue; }
        if (!node_hearing_has(hearing, node) || !replica_keeps_up(replica, node)) { return true; }
    }
    return false;
}

static bool is_in_use(const struct catalog *catalog, const struct shard_descriptor *shard) {
    return shard_id_equal(shard->id, SHARD_CATALOG) ||
           (shard->start != NULL &&
            catalog_keyspace_shown(catalog, shard_keyspace_of(bytes_slice(shard->start))) != NULL);
}

static uint64_t round_trip_ns(const struct node_core *core) {
    const struct node_host *host = node_host(core);
    uint64_t longest = 0;
    for (uint32_t i = 0; i < host->support->peer_count; i++) {
        longest =
            max_u64(longest, support_distance_ns(host->support, host->support->peers[i].node));
    }
    return longest;
}

bool node_convergence_step(struct node_convergence *self, struct node_core *core, bool urgent) {
    const struct node_host *host = node_host(core);
    const uint32_t count = catalog_shard_count(host->catalog);
    const uint64_t now_ns = env_now(host->env);
    if (self->position == 0) {
        const uint64_t rest_ns = max_u64(PASS_NS + round_trip_ns(core),
                                         count * (urgent ? URGENT_SHARD_NS : CALM_SHARD_NS));
        if (count == 0 || now_ns < self->finished_ns + rest_ns) { return false; }
        self->leaderless = self->behind = self->homes = 0;
    }
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    for (const uint64_t end = min_u64(count, self->position + STEP_SHARDS); self->position < end;
         self->position++) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, self->position);
        const struct replica *replica = node_health_replica(core, shard);
        if (!is_in_use(host->catalog, shard)) { continue; }
        self->leaderless += !node_health_is_led(core, &hearing, shard);
        self->behind += replica != NULL && is_behind(replica, &hearing);
    }
    if (self->position < count) { return false; }
    const uint64_t lag_us_max = HOME_LAG_US + round_trip_ns(core) / 1000;
    for (uint32_t i = 0; i < catalog_keyspace_count(host->catalog); i++) {
        self->homes +=
            node_host_home_lags(core, catalog_keyspace_at(host->catalog, i)->id, lag_us_max);
    }
    self->position = 0;
    self->finished_ns = now_ns;
    return true;
}
