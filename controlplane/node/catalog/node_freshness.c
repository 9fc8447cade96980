// SPDX-License-Identifier: Apache-2.0
// Decides whether the catalog is fresh enough to say that something does not exist.
//
// A creation is acknowledged once all nodes that were heard in the last second know of it. So a
// node misses none while it stays in touch. After a silence, the first messages may be old ones
// from a socket buffer, and the node waits for the next round.
#include "controlplane/node/catalog/node_gossip_internal.h"

#define SILENCE_NS UINT64_C(750000000)
// A creation waits only 5 s for a lagging node, which may need twice this long to notice its lag.
#define LAG_NS_MAX UINT64_C(2000000000)

// A node that can only receive hears of new versions, but its requests for them are lost.
static bool can_follow(const struct node_gossip *self, const struct node_heard *peer) {
    const uint64_t version = catalog_version(self->config.catalog);
    const uint64_t now_ns = env_now(self->config.env);
    const bool lags = version < peer->awaited && now_ns - peer->awaited_ns > LAG_NS_MAX;
    if (lags) { return false; }
    return peer->version <= version ||
           support_is_answering(self->config.support, peer->node, now_ns);
}

static bool heard_since(const struct node_gossip *self, struct node_id node, uint64_t since_ns) {
    for (uint32_t i = 0; i < self->heard_count; i++) {
        const struct node_heard *peer = &self->heard[i];
        if (node_id_equal(peer->node, node) && peer->heard_ns >= since_ns) {
            return can_follow(self, peer);
        }
    }
    return node_id_equal(node, self->config.self);
}

// A member's quorum must include the leader, because its catalog follows the log.
static bool heard_quorum_since(const struct node_gossip *self, uint64_t since_ns) {
    const struct replica *member = node_catalog_replica(self->config.group);
    if (member != NULL && !heard_since(self, replica_leader(member, &(uint64_t){0}), since_ns)) {
        return false;
    }
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_catalog_voters(self->config.group, voters);
    uint32_t heard = 0;
    for (uint32_t i = 0; i < count; i++) {
        heard += heard_since(self, voters[i], since_ns);
    }
    return heard > count / 2;
}

void node_gossip__update_freshness(struct node_gossip *self) {
    const uint64_t now_ns = env_now(self->config.env);
    if (!self->was_confirmed || now_ns < SILENCE_NS) { return; }
    if (!heard_quorum_since(self, now_ns - SILENCE_NS)) {
        self->isolated_ns = now_ns;
    } else if (self->isolated_ns != 0 &&
               heard_quorum_since(self, self->isolated_ns + self->config.gossip_interval_ns) &&
               node_gossip_is_confirmed_current(self)) {
        self->isolated_ns = 0;
    }
}

bool node_gossip_is_fresh(struct node_gossip *self) {
    const bool was_confirmed = node_gossip_was_confirmed(self);
    node_gossip__update_freshness(self);
    return was_confirmed && self->isolated_ns == 0;
}
