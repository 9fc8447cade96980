// SPDX-License-Identifier: Apache-2.0
// replica_link.c - shards take turns at a link that is slower than their writers.
//
// Entries and chunks join the queue of a peer only while it is short. What waits stays in its log,
// where it costs no memory and cannot be dropped, and requests, votes and the entries of quiet
// shards find little in front of them. A link stays crowded until its line is served, so that a
// busy shard cannot pass those that wait.

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/replica/replica_internal.h"

struct replica_peer *replica__peer(struct replica_table *table, struct node_id node) {
    for (uint32_t i = 0; i < table->peer_count; i++) {
        if (node_id_equal(table->peers[i].node, node)) { return &table->peers[i]; }
    }
    return NULL;
}

void replica__link_used(struct replica_table *table, struct node_id node) {
    if (!env_crowded(table->config.env, node)) { return; }
    struct replica_peer *peer = replica__peer(table, node);
    if (peer != NULL) { peer->link->crowded = true; }
}

void replica__link_await(struct replica *self, struct node_id node) {
    struct replica_peer *peer = replica__peer(self->table, node);
    ASSERT(peer != NULL);  // no other link is ever crowded
    struct replica_waiter *waiter = mem_alloc(sizeof(*waiter));
    waiter->shard = self->descriptor.id;
    *(peer->line_head == NULL ? &peer->line_head : &peer->line_tail->next) = waiter;
    peer->line_tail = waiter;
    peer->link->has_waiters = true;
}

static struct shard_id line_take(struct replica_peer *peer) {
    struct replica_waiter *waiter = peer->line_head;
    const struct shard_id shard = waiter->shard;
    peer->line_head = waiter->next;
    mem_free(waiter);
    return shard;
}

static bool has_drained(const struct replica_table *table, const struct replica_peer *peer) {
    return peer->link->crowded && !env_crowded(table->config.env, peer->node);
}

static bool can_serve(const struct replica_peer *peer) {
    return peer->line_head != NULL && !peer->link->crowded && !support_link_is_full(peer->link, 0);
}

bool replica__links_due(const struct replica_table *table) {
    for (uint32_t i = 0; i < table->peer_count; i++) {
        if (has_drained(table, &table->peers[i]) || can_serve(&table->peers[i])) { return true; }
    }
    return false;
}

void replica__links_serve(struct replica_table *table) {
    for (uint32_t i = 0; i < table->peer_count; i++) {
        struct replica_peer *peer = &table->peers[i];
        if (has_drained(table, peer)) { peer->link->crowded = false; }
        while (can_serve(peer)) {
            peer->link->has_waiters = false;
            struct replica *replica = replica_table_find(table, line_take(peer));
            if (replica == NULL) { continue; }
            struct raft_event event = {.type = RAFT_EVENT_LINK_FREE};
            event.u.target = peer->node;
            const enum status st = replica__step(replica, &event);
            ASSERT(st == STATUS_OK);
        }
        peer->link->has_waiters = peer->line_head != NULL;
    }
}

void replica_table_remove_peer(struct replica_table *self, struct node_id node) {
    struct replica_peer *peer = replica__peer(self, node);
    while (peer != NULL && peer->line_head != NULL) {
        (void)line_take(peer);
    }
    replica__budget_forget_peer(self, node);
    if (peer != NULL) { *peer = self->peers[--self->peer_count]; }
    support_remove_peer(self->config.support, node);
    for (uint32_t i = 0; i < self->peer_count; i++) {
        self->peers[i].link = support_link(self->config.support, self->peers[i].node);
    }
    replica__leader_lost(self, node);
}

void replica__links_free(struct replica_table *table) {
    for (uint32_t i = 0; i < table->peer_count; i++) {
        while (table->peers[i].line_head != NULL) {
            (void)line_take(&table->peers[i]);
        }
    }
}
