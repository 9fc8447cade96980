// SPDX-License-Identifier: Apache-2.0
// node_skew.c - compares this node's clock with those of its peers, and acts on the verdict.
//
// The exchanges are those of support, so they cost no message of their own. The verdict is
// hlc_skew.c's: anew whenever an answer came, and with the gossip, since silence counts too.
//
// A node in quarantine behaves like one with a slow disk, with two differences. It goes on asking
// for support, because the same exchange tells it when its clock is right again. And it is
// reluctant, not mute: where the others lack an entry that it has, they cannot win, and a shard
// without a leader would serve nobody. Such leaderships are offered again every few seconds.
//
// LIMIT: clocks are compared among the nodes that exchange support: the members of the control
// plane, those that share a shard, and others until there are WITNESSES_MIN hosts. In a larger
// cluster each node judges by its neighbours.

#include "controlplane/node/clock/node_skew.h"

#include "controlplane/catalog/catalog_host.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/clock/node_clock_internal.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_resign.h"

#include <inttypes.h>
#include <stdio.h>

#define OFFER_NS UINT64_C(5000000000)
enum { WITNESSES_MIN = 6 };

// The series persists only while api/node/node_metrics.c holds it.
static void record_round_trip(struct node_id peer, uint64_t ns) {
    char label[16];
    (void)snprintf(label, sizeof(label), "%" PRIu32, peer.v);
    struct metric *series = metric_acquire(METRIC_peer_round_trip_duration_seconds, label, NULL);
    metric_observe(series, ns);
    metric_release(series);
}

// A wiped machine can rejoin under another host name while its last measurements still count. It
// cannot answer a request that was sent after it rejoined. So a new node is measured only once each
// older one has answered such a request, or has been silent for so long that it no longer counts.
static bool may_vote_twice(const struct node_clock *self, struct node_id node) {
    const struct hlc_skew_peer *peer = hlc_skew_find(&self->skew, node.v);
    if (peer == NULL || peer->sample_count > 0 || node.v < self->config.self->id.v) {
        return false;
    }
    if (catalog_node(self->config.catalog, node) == NULL) {
        return !node_catalog_is_voter(self->config.group, node);
    }
    for (uint32_t i = 0; i < self->skew.peer_count; i++) {
        const struct hlc_skew_peer *older = &self->skew.peers[i];
        struct hlc_skew_sample sample;
        if (older->node < node.v && older->sent_ns < self->joined_ns &&
            hlc_skew_best(&self->skew, older, env_now(self->config.env), &sample)) {
            return true;
        }
    }
    return false;
}

static void on_measured(void *ctx, struct node_id peer, const struct support_exchange *exchange) {
    struct node_clock *self = ctx;
    const struct hlc_skew_exchange x = {
        .sent_wall_us = exchange->sent_wall_us,
        .received_wall_us = exchange->received_wall_us,
        .replied_wall_us = exchange->replied_wall_us,
        .arrived_wall_us = exchange->arrived_wall_us,
        .sent_ns = exchange->sent_ns,
        .arrived_ns = exchange->arrived_ns,
        .distance_us = support_distance_ns(self->config.support, peer) / 1000,
    };
    record_round_trip(peer, support_find(self->config.support, peer)->round_trip_ns);
    if (may_vote_twice(self, peer)) { return; }
    if (hlc_skew_on_exchange(&self->skew, peer.v, &x)) { self->skew_dirty = true; }
}

// `hosts` is from catalog_hosts, here and below.
static uint32_t host_count(const struct node_clock *self, const uint8_t *hosts) {
    bool seen[CATALOG_NODES_MAX] = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog_node_count(self->config.catalog); i++) {
        if (catalog_node_at(self->config.catalog, i)->state == CATALOG_NODE_DECOMMISSIONED) {
            continue;
        }
        count += !seen[hosts[i]];
        seen[hosts[i]] = true;
    }
    return count;
}

// A voter of the catalog stays eligible while it is marked dead: the marks of several may be out
// of date at once, and would leave one wrong clock as the majority. Of two hosts, however, the one
// that has kept the quorum could then never confirm the time again.
static bool is_eligible(const struct node_clock *self, const uint8_t *hosts, struct node_id node) {
    if (catalog_rebuild_is_former(self->config.rebuild, node)) { return false; }
    const struct catalog_node *known = catalog_node(self->config.catalog, node);
    if (known == NULL) { return node_catalog_is_voter(self->config.group, node); }
    if (known->state != CATALOG_NODE_DEAD) { return known->state != CATALOG_NODE_DECOMMISSIONED; }
    return node_catalog_is_voter(self->config.group, node) && host_count(self, hosts) > 2;
}

// Returns the number that hlc_skew has for a node's host. A node that has not registered yet counts
// as a host of its own.
static uint32_t host_number(const struct node_clock *self, const uint8_t *hosts,
                            struct node_id node) {
    const uint32_t count = catalog_node_count(self->config.catalog);
    uint32_t own = CATALOG_NODES_MAX;
    uint32_t other = CATALOG_NODES_MAX;
    for (uint32_t i = 0; i < count; i++) {
        const struct node_id id = catalog_node_at(self->config.catalog, i)->id;
        if (node_id_equal(id, self->config.self->id)) { own = hosts[i]; }
        if (node_id_equal(id, node)) { other = hosts[i]; }
    }
    if (other == CATALOG_NODES_MAX || MUTANT(WIPED_CLOCK_COUNTS)) { return node.v; }
    return other == own ? 0 : catalog_node_at(self->config.catalog, other)->id.v;
}

// Counts the other hosts whose clocks this node measures.
static uint32_t witness_count(const struct node_clock *self, const uint8_t *hosts) {
    uint32_t seen[HLC_SKEW_PEERS_MAX + 1] = {0};
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->config.support->peer_count; i++) {
        const struct node_id node = self->config.support->peers[i].node;
        if (!is_eligible(self, hosts, node)) { continue; }
        const uint32_t host = host_number(self, hosts, node);
        uint32_t at = 0;
        while (at <= count && seen[at] != host) {
            at++;
        }
        if (at > count) { seen[++count] = host; }
    }
    return count;
}

// A node that shares few shards would otherwise take a few wrong clocks for a majority.
static void add_witnesses(struct node_clock *self, const uint8_t *hosts) {
    const struct node_id me = self->config.self->id;
    const uint32_t count = catalog_node_count(self->config.catalog);
    for (uint32_t i = 0; i < count; i++) {
        const struct node_id node = catalog_node_at(self->config.catalog, (me.v + i) % count)->id;
        if (node_id_equal(node, me) || !is_eligible(self, hosts, node) ||
            support_find(self->config.support, node) != NULL) {
            continue;
        }
        if (witness_count(self, hosts) >= WITNESSES_MIN) { return; }
        replica_table_add_peer(self->table, node);
    }
}

// Returns 0 on a node without a replica of the catalog.
static uint64_t group_epoch(const struct node_clock *self) {
    const struct replica *replica = node_catalog_replica(self->config.group);
    return replica != NULL ? replica_descriptor(replica)->config_epoch : 0;
}

// Checks all that the votes depend on, except the catalog, whose changes recompute them anyway.
static bool votes_are_stale(const struct node_clock *self) {
    return self->skew.peer_count != self->config.support->peer_count ||
           self->skew_group_epoch != group_epoch(self) ||
           self->skew_first_new_node != self->config.rebuild->first_new_node;
}

void node_skew_update_peers(struct node_clock *self) {
    const struct catalog_node *me = self->config.self;
    if (self->next_node != catalog_node_next(self->config.catalog)) {
        self->next_node = catalog_node_next(self->config.catalog);
        self->joined_ns = env_now(self->config.env);
    }
    self->skew_group_epoch = group_epoch(self);
    self->skew_first_new_node = self->config.rebuild->first_new_node;
    uint8_t hosts[CATALOG_NODES_MAX];
    catalog_hosts(self->config.catalog, hosts);
    add_witnesses(self, hosts);
    for (uint32_t i = 0; i < self->config.support->peer_count; i++) {
        const struct node_id node = self->config.support->peers[i].node;
        const struct catalog_node *peer = catalog_node(self->config.catalog, node);
        uint64_t floor_us = 0;
        if (peer != NULL) {
            floor_us = hlc_skew_light_us(me->latitude_microdegrees, me->longitude_microdegrees,
                                         peer->latitude_microdegrees, peer->longitude_microdegrees);
        }
        // The tables are equally large.
        (void)hlc_skew_set_peer(&self->skew, node.v, is_eligible(self, hosts, node), floor_us);
        hlc_skew_set_host(&self->skew, node.v, host_number(self, hosts, node));
    }
}

void node_skew__init(struct node_clock *self) {
    const struct hlc_skew_config config = {.now_ns = env_now(self->config.env)};
    hlc_skew_init(&self->skew, &config);
    self->config.support->measured = on_measured;
    self->config.support->measured_ctx = self;
    for (uint32_t i = 0; i < self->config.support->peer_count; i++) {
        (void)hlc_skew_set_peer(&self->skew, self->config.support->peers[i].node.v, true, 0);
    }
    self->skew_dirty = true;
    self->skew.incomplete = !MUTANT(ALONE_AT_BOOT);
    node_clock__judge(self);
    self->config.support->reluctant = self->skew_state == HLC_SKEW_QUARANTINED;
}

void node_skew_set_table(struct node_clock *self, struct replica_table *table) {
    self->table = table;
}

void node_skew_forget_removed(struct node_clock *self) {
    for (uint32_t i = self->config.support->peer_count; i > 0; i--) {
        const struct node_id node = self->config.support->peers[i - 1].node;
        if (!catalog_node_is_removed(self->config.catalog, node)) { continue; }
        replica_table_remove_peer(self->table, node);
        hlc_skew_remove_peer(&self->skew, node.v);
    }
}

// The stored catalogue of a sole founder may lack nodes that its log still holds.
void node_skew_complete(struct node_clock *self) {
    if (!self->skew.incomplete || node_catalog_is_dirty(self->config.group) ||
        catalog_version(self->config.catalog) == 0) {
        return;
    }
    uint8_t hosts[CATALOG_NODES_MAX];
    catalog_hosts(self->config.catalog, hosts);
    if (witness_count(self, hosts) == 0 && !node_gossip_is_current(self->config.gossip)) { return; }
    self->skew.incomplete = false;
    node_skew_turn(self, true);
}

enum router_wall node_skew_wall_of(const struct node_clock *self, struct node_id node) {
    const struct hlc_skew_peer *peer = hlc_skew_find(&self->skew, node.v);
    struct hlc_skew_sample sample;
    if (peer == NULL || !hlc_skew_best(&self->skew, peer, env_now(self->config.env), &sample)) {
        return ROUTER_WALL_UNKNOWN;
    }
    const uint64_t apart_us =
        (uint64_t)(sample.offset_us < 0 ? -sample.offset_us : sample.offset_us);
    const bool off = apart_us > self->skew.config.outside_us_max + sample.error_us;
    return off ? ROUTER_WALL_OFF : ROUTER_WALL_NEAR;
}

static void tell(const struct node_clock *self, enum hlc_skew_state before) {
    char reason[HLC_SKEW_TEXT_SIZE];
    LOG_WARN("node.skew.changed", LOG_U64("node", self->config.self->id.v),
             LOG_STR("from", hlc_skew_state_text(before)),
             LOG_STR("to", hlc_skew_state_text(self->skew_state)),
             LOG_STR("why", hlc_skew_reason(&self->skew, reason)));
}

// Where all reachable nodes are in doubt, yielding helps no shard. It delays reads, the homes, and
// the catalog changes that can restore a majority of clocks.
static bool yields_leadership(const struct node_clock *self) {
    if (self->skew_state == HLC_SKEW_QUARANTINED) { return true; }
    if (!self->config.hlc->in_doubt) { return false; }
    return self->config.hears_sound_clock(self->config.ctx);
}

void node_skew_turn(struct node_clock *self, bool due) {
    if (!due && !self->skew_dirty) { return; }
    const uint64_t now_ns = env_now(self->config.env);
    if (votes_are_stale(self)) { node_skew_update_peers(self); }
    self->skew_dirty = false;
    const enum hlc_skew_state before = self->skew_state;
    const bool was_in_doubt = node_clock_status(self).in_doubt;
    node_clock__judge(self);
    const bool isolated = yields_leadership(self);
    self->config.support->reluctant = isolated;
    if (self->skew_state != before && self->skew.peer_count > 0) { tell(self, before); }
    if (node_clock_status(self).in_doubt && !was_in_doubt) {
        LOG_WARN("node.clock.in_doubt", LOG_U64("lag_s", hlc_time_doubt_us(&self->time) / 1000000));
    }
    if (!isolated) { self->gave_away = false; }
    // Unsure after a step of the clock: the answer is a round trip away.
    if (!isolated || !self->skew.settled) { return; }
    if (!self->gave_away) {
        (void)replica_table_give_away(self->table, RAFT_REASON_CLOCK);
        self->offer_due_ns = now_ns + OFFER_NS;
        self->gave_away = true;
    } else if (now_ns >= self->offer_due_ns) {
        replica_table_offer(self->table, RAFT_REASON_CLOCK);
        self->offer_due_ns = now_ns + OFFER_NS;
    }
}

const struct hlc_skew *node_skew_measurements(const struct node_clock *self) {
    return &self->skew;
}

enum hlc_skew_state node_skew_state(const struct node_clock *self) {
    return self->skew_state;
}

// A node whose clock is one of the majority, and whom clients can reach.
static const struct catalog_node *other_node(const struct node_clock *self) {
    for (uint32_t i = 0; i < self->skew.peer_count; i++) {
        const struct hlc_skew_peer *peer = &self->skew.peers[i];
        const struct catalog_node *node =
            catalog_node(self->config.catalog, (struct node_id){peer->node});
        if (peer->agrees && node != NULL && node->rpc_address[0] != '\0') { return node; }
    }
    return NULL;
}

bool node_skew_may_coordinate(const struct node_clock *self, char text[NODE_SKEW_TEXT_SIZE]) {
    if (self->skew_state != HLC_SKEW_QUARANTINED) { return true; }
    if (text == NULL) { return false; }
    char reason[HLC_SKEW_TEXT_SIZE];
    (void)hlc_skew_reason(&self->skew, reason);
    const struct catalog_node *other = other_node(self);
    if (other != NULL) {
        (void)snprintf(text, NODE_SKEW_TEXT_SIZE,
                       "node %" PRIu32 " cannot coordinate requests: %.150s; ask node %" PRIu32
                       " at %.100s",
                       self->config.self->id.v, reason, other->id.v, other->rpc_address);
    } else {
        (void)snprintf(text, NODE_SKEW_TEXT_SIZE,
                       "node %" PRIu32 " cannot coordinate requests: %.150s; ask another node",
                       self->config.self->id.v, reason);
    }
    return false;
}
