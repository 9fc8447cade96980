// SPDX-License-Identifier: Apache-2.0
// Uses gossip, which each node sends to all others ten times a second, and lease traffic, which
// overtakes it on a crowded link. A connection proves nothing: a frozen process keeps it open.
#include "controlplane/node/health/node_health.h"

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/replica/replica_room.h"
#include "dataplane/shard/shard_quorum.h"

#define SILENCE_NS_MAX UINT64_C(2000000000)
#define QUEUED_NS      UINT64_C(50000000)  // allowed for a message to wait in queues
#define ELECTION_NS    UINT64_C(3000000000)
enum { ELECTION_ROUND_TRIPS = 6 };  // pre-vote, vote and first append, twice

// Returns 0 for a node that was never heard.
static uint64_t heard_ns(const struct node_core *self, struct node_id node) {
    const struct node_host *host = node_host(self);
    if (node_id_equal(node, host->id)) { return env_now(host->env); }
    const struct support_peer *peer = support_find(host->support, node);
    uint64_t latest = peer != NULL ? peer->heard_ns : 0;
    uint32_t count;
    const struct node_heard *peers = node_host_heard(self, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct node_heard *heard = &peers[i];
        if (node_id_equal(heard->node, node) && heard->heard_ns > latest) {
            latest = heard->heard_ns;
        }
    }
    return latest;
}

uint64_t node_health_silence_ns(const struct node_core *self, struct node_id node) {
    const uint64_t heard = heard_ns(self, node);
    return env_now(node_host(self)->env) - (heard != 0 ? heard : node_host(self)->started_ns);
}

bool node_health_hears(const struct node_core *self, struct node_id node) {
    const uint64_t heard = heard_ns(self, node);
    return heard != 0 && env_now(node_host(self)->env) - heard <=
                             SILENCE_NS_MAX + support_distance_ns(node_host(self)->support, node);
}

bool node_health_heard_since(const struct node_core *self, struct node_id node, uint64_t since_ns) {
    return node_id_equal(node, node_host(self)->id) ||
           heard_ns(self, node) >
               since_ns + QUEUED_NS + support_distance_ns(node_host(self)->support, node);
}

bool node_health_is_peer(const struct node_core *self, struct node_id node) {
    if (node_id_equal(node, node_host(self)->id)) { return false; }
    const struct catalog_node *known = catalog_node(node_host(self)->catalog, node);
    return known != NULL ? known->state != CATALOG_NODE_DECOMMISSIONED
                         : node_core__is_member(self, node);
}

uint32_t node_health_peers(const struct node_core *self, struct node_id out[CATALOG_NODES_MAX]) {
    const struct node_host *host = node_host(self);
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(host->catalog); i++) {
        const struct node_id node = catalog_node_at(host->catalog, i)->id;
        if (node_health_is_peer(self, node)) { out[count++] = node; }
    }
    for (uint32_t i = 0; i < host->member_count && count < CATALOG_NODES_MAX; i++) {
        const struct node_id node = host->members[i];
        if (catalog_node(host->catalog, node) == NULL && node_health_is_peer(self, node)) {
            out[count++] = node;
        }
    }
    return count;
}

void node_health_hearing(const struct node_core *self, struct node_hearing *out) {
    out->self = node_host(self)->id;
    out->count = 0;
    uint32_t count;
    const struct node_heard *peers = node_host_heard(self, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct node_id node = peers[i].node;
        if (node_health_hears(self, node)) { out->others[out->count++] = node; }
    }
}

bool node_hearing_has(const struct node_hearing *self, struct node_id node) {
    return catalog_is_among(node, self->others, self->count) || node_id_equal(self->self, node);
}

static struct shard_quorum count_heard(const struct node_hearing *hearing,
                                       const struct shard_descriptor *shard) {
    struct shard_quorum quorum = {0};
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct shard_replica *member = &shard->replicas[i];
        shard_quorum_count(&quorum, member->role == SHARD_VOTER, member->outgoing,
                           node_hearing_has(hearing, member->node));
    }
    return quorum;
}

bool node_hearing_has_majority(const struct node_hearing *hearing,
                               const struct shard_descriptor *shard) {
    const struct shard_quorum quorum = count_heard(hearing, shard);
    return shard_quorum_is_reached(&quorum);
}

const struct replica *node_health_replica(const struct node_core *self,
                                          const struct shard_descriptor *shard) {
    const struct replica *replica = replica_table_find(node_host(self)->table, shard->id);
    return replica != NULL && !node_core__is_removed(self, shard, replica_incarnation(replica))
               ? replica
               : NULL;
}

// A shard leaves a joint configuration even while the catalog has no quorum to record that.
static bool has_quorum(const struct node_core *self, const struct node_hearing *hearing,
                       const struct shard_descriptor *shard) {
    const struct shard_quorum quorum = count_heard(hearing, shard);
    if (shard_quorum_is_reached(&quorum)) { return true; }
    if (quorum.margin <= 0) { return false; }
    const struct replica *replica = node_health_replica(self, shard);
    if (replica != NULL) { return replica_members(replica)->config_epoch > shard->config_epoch; }
    const struct shard_descriptor *group = catalog_shard(node_host(self)->catalog, SHARD_CATALOG);
    return group != NULL && !shard_id_equal(shard->id, SHARD_CATALOG) &&
           !node_hearing_has_majority(hearing, group);
}

bool node_health_is_led(const struct node_core *self, const struct node_hearing *hearing,
                        const struct shard_descriptor *shard) {
    const struct replica *replica = node_health_replica(self, shard);
    uint64_t term = 0;
    return has_quorum(self, hearing, shard) &&
           (replica == NULL || node_hearing_has(hearing, replica_leader(replica, &term)));
}

bool node_health_is_electing(const struct node_core *self, const struct node_hearing *hearing,
                             const struct shard_descriptor *shard) {
    const struct replica *replica = node_health_replica(self, shard);
    if (replica == NULL || replica_vacant_ns(replica) == 0 || !has_quorum(self, hearing, shard)) {
        return false;
    }
    uint64_t farthest_ns = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint64_t trip_ns =
            support_distance_ns(node_host(self)->support, shard->replicas[i].node);
        if (trip_ns > farthest_ns) { farthest_ns = trip_ns; }
    }
    return env_now(node_host(self)->env) <=
           replica_vacant_ns(replica) + ELECTION_NS + ELECTION_ROUND_TRIPS * farthest_ns;
}

bool node_health_is_lost(const struct node_core *self, const struct shard_descriptor *shard) {
    struct node_hearing hearing;
    node_health_hearing(self, &hearing);
    return env_now(node_host(self)->env) - node_host(self)->started_ns > SILENCE_NS_MAX &&
           !has_quorum(self, &hearing, shard);
}

// One shard is enough: a shard that is lost to all nodes must not take all of them out of service.
// The catalog's group counts only while there is no keyspace.
static bool reaches_data(const struct node_core *self) {
    const uint32_t count = catalog_shard_count(node_host(self)->catalog);
    struct node_hearing hearing;
    node_health_hearing(self, &hearing);
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(node_host(self)->catalog, i);
        if ((count == 1 || shard->id.v != SHARD_CATALOG.v) && has_quorum(self, &hearing, shard)) {
            return true;
        }
    }
    return false;
}

enum node_health node_health(const struct node_core *self) {
    if (!node_host_may_coordinate(self) || !reaches_data(self)) { return NODE_SERVES_NOTHING; }
    return replica_table_room(node_host(self)->table) == REPLICA_ROOM_ENOUGH ? NODE_SERVES_ALL
                                                                             : NODE_SERVES_READS;
}

struct node_health_state *node_health_create(void) {
    return mem_alloc(sizeof(struct node_health_state));
}

void node_health_destroy(struct node_health_state *self) {
    mem_free(self);
}
