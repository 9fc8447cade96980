// SPDX-License-Identifier: Apache-2.0
// Design: each node dials each peer and sends only on the connection that it dialled; what it
// accepted it only reads. Two connections a pair instead of one, and in exchange no rule for two
// nodes that dial each other at the same moment, and one side alone decides when to try again.
//
// Attempts back off from 20 ms to 1 s with jitter over the upper half, so that a restarted node is
// not met by all its peers at once. The back-off starts anew after a connection that lasted.
//
// A peer has up to two addresses: the one that this node was told, and the one that the peer
// announced. Neither is ever wrong for good, since the handshake proves who answers: attempts go to
// both by turns, beginning with the latest news.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport_internal.h"

#include <stdio.h>
#include <string.h>

#define LASTED_NS 1000000000U
enum { IMPATIENCE = 3 };

// Index of the first peer whose id is not below.
static uint32_t lower_bound(const struct transport *self, struct node_id node) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->peers_count, self->peers[at]->node.v < node.v);
    return at;
}

struct transport_peer *transport__peer_find(const struct transport *self, struct node_id node) {
    uint32_t at = lower_bound(self, node);
    bool found = at < self->peers_count && node_id_equal(self->peers[at]->node, node);
    return found ? self->peers[at] : NULL;
}

static void redial_fire(struct transport_timer *timer) {
    transport__peer_dial((struct transport_peer *)(void *)timer);
}

void transport__peer_free(struct transport_peer *peer) {
    heap_remove(&peer->transport->timers, &peer->redial.node);
    transport_queue_deinit(&peer->queue);
    mem_free(peer);
}

// Forgets the oldest removed peer. From then on, only the `is_removed` handler refuses it.
static bool make_room(struct transport *self) {
    if (self->peers_count < TRANSPORT_PEERS_MAX) { return true; }
    if (self->peers_removed == 0) { return false; }
    uint32_t at = 0;
    while (!self->peers[at]->removed) {
        at++;
    }
    ASSERT(self->peers[at]->in == NULL);
    ASSERT(self->peers[at]->out == NULL);
    transport__peer_free(self->peers[at]);
    self->peers_removed--;
    self->peers_count--;
    memmove(&self->peers[at], &self->peers[at + 1],
            (self->peers_count - at) * sizeof(struct transport_peer *));
    return true;
}

struct transport_peer *transport__peer_get(struct transport *self, struct node_id node) {
    ASSERT(node.v != 0);
    struct transport_peer *peer = transport__peer_find(self, node);
    if (peer != NULL || !make_room(self)) { return peer; }
    peer = mem_alloc(sizeof(*peer));
    peer->transport = self;
    peer->node = node;
    peer->redial.fire = redial_fire;
    transport_queue_init(&peer->queue, &self->pool, self->config.queue_bytes_max);
    uint32_t at = lower_bound(self, node);
    memmove(&self->peers[at + 1], &self->peers[at],
            (self->peers_count - at) * sizeof(struct transport_peer *));
    self->peers[at] = peer;
    self->peers_count++;
    return peer;
}

static bool has_two_addresses(const struct transport_peer *peer) {
    return peer->given[0] != '\0' && peer->announced[0] != '\0' &&
           strcmp(peer->given, peer->announced) != 0;
}

static bool has_other_places(const struct transport_peer *peer) {
    return has_two_addresses(peer) || peer->place_count > 1;
}

static const char *address_of(const struct transport_peer *peer) {
    bool announced = peer->given[0] == '\0' || (peer->tries_announced && has_two_addresses(peer));
    return announced ? peer->announced : peer->given;
}

uint32_t transport__peer_place(struct transport_peer *peer, uint32_t count) {
    peer->place_count = count;
    peer->place %= count;
    return peer->place;
}

// The latest attempt failed: the next one goes elsewhere. True while there are addresses that this
// round has not tried.
static bool next_place(struct transport_peer *peer) {
    peer->place++;
    if (peer->place < peer->place_count) { return true; }
    peer->place = 0;
    peer->place_count = 0;
    peer->tries_announced = !peer->tries_announced && has_two_addresses(peer);
    return peer->tries_announced;
}

static void begin_anew(struct transport_peer *peer) {
    peer->tries_announced = false;
    peer->place = 0;
    peer->place_count = 0;
}

void transport__peer_dial(struct transport_peer *peer) {
    struct transport *self = peer->transport;
    bool has_identity = self->hello.node.v != 0;
    const char *address = address_of(peer);
    if (peer->out != NULL || peer->removed || address[0] == '\0' || !has_identity ||
        self->is_closing || node_id_equal(peer->node, self->hello.node)) {
        return;
    }
    transport__timer_unset(self, &peer->redial);
    struct transport_connection *conn = transport__connection_create(self, TRANSPORT_TO_PEER);
    conn->peer = peer;
    peer->out = conn;
    peer->is_displaced = false;
    if (has_other_places(peer)) {
        // Nobody may answer at an address of yesterday: the others are not kept waiting for long.
        transport__timer_set(self, &conn->timer, self->config.handshake_ms_max / IMPATIENCE);
    }
    transport__connection_dial(conn, address);
}

void transport__peer_redial_now(struct transport_peer *peer) {
    peer->backoff_ms = 0;
    transport__peer_dial(peer);
}

// The peer is now known to be elsewhere: an attempt at its old address is given up for that.
static void move_to(struct transport_peer *peer, const char *address, uint32_t boot) {
    peer->announced_boot = boot;
    if (address[0] == '\0' || strcmp(peer->announced, address) == 0) { return; }
    (void)snprintf(peer->announced, sizeof(peer->announced), "%s", address);
    const struct transport_handlers *handlers = &peer->transport->config.handlers;
    if (handlers->on_address != NULL) { handlers->on_address(handlers->ctx); }
    struct transport_connection *out = peer->out;
    // Where it answers now is as good.
    if (!has_two_addresses(peer) || (out != NULL && out->state >= TRANSPORT_GREETING)) { return; }
    if (out != NULL) { transport__connection_close(out, STATUS_CANCELLED, NULL); }
    peer->tries_announced = true;
    peer->place = 0;
    peer->place_count = 0;
}

void transport__peer_disconnected(struct transport_peer *peer, uint64_t open_ns, enum status why) {
    struct transport *self = peer->transport;
    // If a peer that lost its only address returns, its first dial ends this wait.
    const bool is_displaced = peer->is_displaced && !has_other_places(peer);
    // What was open once is worth another attempt; elsewhere nothing was tried yet.
    if (open_ns == 0 && next_place(peer)) {
        transport__timer_set(self, &peer->redial, TRANSPORT_BACKOFF_MS_MIN);
        return;
    }
    if (open_ns > LASTED_NS) {
        peer->backoff_ms = 0;
    } else if (why == STATUS_WRONG_CLUSTER || why == STATUS_NOT_SUPPORTED) {
        peer->backoff_ms = TRANSPORT_BACKOFF_MS_MAX;  // will not change soon
    }
    peer->backoff_ms *= 2;
    if (peer->backoff_ms < TRANSPORT_BACKOFF_MS_MIN) {
        peer->backoff_ms = TRANSPORT_BACKOFF_MS_MIN;
    }
    if (peer->backoff_ms > TRANSPORT_BACKOFF_MS_MAX) {
        peer->backoff_ms = TRANSPORT_BACKOFF_MS_MAX;
    }
    if (is_displaced) { peer->backoff_ms = TRANSPORT_BACKOFF_MS_DISPLACED; }
    uint32_t half = peer->backoff_ms / 2;
    uint32_t jitter = (uint32_t)(loop_random(self->loop) % (half + 1));
    transport__timer_set(self, &peer->redial, half + jitter);
}

// The process at the other end of an older connection is dead, even if nothing said so yet.
static void close_older(struct transport_peer *peer, uint32_t boot) {
    peer->boot = boot;
    for (struct transport_connection *in = peer->in; in != NULL; in = in->older) {
        if (in->hello.boot >= boot) { continue; }
        transport__connection_close(in, STATUS_UNAVAILABLE, "the peer restarted");
    }
    struct transport_connection *out = peer->out;
    if (out != NULL && out->state == TRANSPORT_OPEN && out->hello.boot < boot) {
        transport__connection_close(out, STATUS_UNAVAILABLE, "the peer restarted");
    }
}

void transport__peer_learn(struct transport_peer *peer, const struct transport_hello *hello) {
    ASSERT(hello->boot >= peer->boot);
    peer->incarnation = hello->incarnation;
    peer->version = transport_hello_version(hello);
    if (hello->boot > peer->boot) { close_older(peer, hello->boot); }
    peer->instance = hello->instance;
    move_to(peer, hello->address, hello->boot);
}

void transport__peer_met(struct transport *self, const struct transport_hello *hello) {
    bool is_ours = cluster_id_equal(hello->cluster, self->hello.cluster) && hello->node.v != 0 &&
                   self->hello.node.v != 0 && !node_id_equal(hello->node, self->hello.node);
    struct transport_peer *peer = is_ours ? transport__peer_get(self, hello->node) : NULL;
    if (peer == NULL) { return; }
    transport__peer_learn(peer, hello);
    transport__peer_redial_now(peer);
}

// ------------------------------------------------------------------------ what the node asks for

static void close_both(struct transport_peer *peer, const char *text) {
    while (peer->in != NULL) {
        transport__connection_close(peer->in, STATUS_CANCELLED, text);
    }
    if (peer->out != NULL) { transport__connection_close(peer->out, STATUS_CANCELLED, text); }
}

enum status transport_set_peer(struct transport *self, struct node_id node, const char *address) {
    ASSERT(loop_is_here(self->loop));
    struct transport_address parsed;
    enum status st = transport_address_parse(address, &parsed);
    if (st != STATUS_OK || parsed.port == 0 || node.v == 0) { return STATUS_INVALID_ARGUMENT; }
    struct transport_peer *peer = transport__peer_get(self, node);
    if (peer == NULL) { return STATUS_RESOURCE_EXHAUSTED; }
    bool moved = strcmp(peer->given, address) != 0;
    (void)snprintf(peer->given, sizeof(peer->given), "%s", address);
    self->peers_removed -= peer->removed;
    peer->removed = false;
    // Not when this is where the peer said to be, and is.
    bool is_there = peer->out != NULL && peer->out->state == TRANSPORT_OPEN &&
                    strcmp(peer->out->hello.address, address) == 0;
    if (moved && peer->out != NULL && !is_there) {
        transport__connection_close(peer->out, STATUS_CANCELLED, "the peer's address changed");
    }
    if (moved) {
        begin_anew(peer);
        transport__peer_redial_now(peer);
    }
    return STATUS_OK;
}

void transport_note_address(struct transport *self, const struct transport_whereabouts *heard) {
    ASSERT(loop_is_here(self->loop));
    struct transport_address parsed;
    if (heard->node.v == 0 || node_id_equal(heard->node, self->hello.node) ||
        transport_address_parse(heard->address, &parsed) != STATUS_OK || parsed.port == 0) {
        return;
    }
    const struct transport_handlers *handlers = &self->config.handlers;
    if (handlers->is_removed != NULL && handlers->is_removed(handlers->ctx, heard->node)) {
        return;
    }
    struct transport_peer *peer = transport__peer_get(self, heard->node);
    if (peer == NULL || peer->removed || heard->boot <= peer->announced_boot) { return; }
    move_to(peer, heard->address, heard->boot);
    transport__peer_dial(peer);
}

bool transport_address_at(const struct transport *self, uint32_t place,
                          struct transport_whereabouts *out) {
    for (uint32_t i = 0; i < self->peers_count; i++) {
        const struct transport_peer *peer = self->peers[i];
        if (peer->removed || peer->announced[0] == '\0' || place-- > 0) { continue; }
        *out = (struct transport_whereabouts){.node = peer->node, .boot = peer->announced_boot};
        memcpy(out->address, peer->announced, sizeof(out->address));
        return true;
    }
    return false;
}

bool transport_is_whole(const struct transport *self) {
    for (uint32_t i = 0; i < self->peers_count; i++) {
        const struct transport_peer *peer = self->peers[i];
        bool is_up = peer->out != NULL && peer->out->state == TRANSPORT_OPEN;
        if (!is_up && !peer->removed) { return false; }
    }
    return true;
}

enum status transport_set_peer_incarnation(struct transport *self, struct node_id node,
                                           uint64_t incarnation) {
    ASSERT(loop_is_here(self->loop));
    ASSERT(incarnation != 0);
    struct transport_peer *peer = transport__peer_get(self, node);
    if (peer == NULL) { return STATUS_RESOURCE_EXHAUSTED; }
    if (peer->incarnation != 0 && peer->incarnation != incarnation) {
        close_both(peer, "a different data directory is registered for the peer");
        peer->boot = 0;  // boots are counted by directory
        peer->instance = 0;
        peer->announced_boot = 0;
    }
    peer->incarnation = incarnation;
    return STATUS_OK;
}

void transport_set_version_min(struct transport *self, uint32_t version) {
    ASSERT(loop_is_here(self->loop));
    if (version <= self->version_min) { return; }
    self->version_min = version;
    for (uint32_t i = 0; i < self->peers_count; i++) {
        struct transport_peer *peer = self->peers[i];
        if (peer->version != 0 && peer->version < version) {
            close_both(peer, transport_refusal_text(TRANSPORT_REFUSAL_TOO_OLD));
        }
    }
}

void transport_condemn_peer(struct transport *self, struct node_id node) {
    ASSERT(loop_is_here(self->loop));
    struct transport_peer *peer = transport__peer_find(self, node);
    if (peer == NULL || peer->instance == 0) { return; }
    peer->condemned = peer->instance;
    peer->boot = 0;
    peer->instance = 0;
    close_both(peer, "the peer is running on an old copy of its data directory");
}

void transport_remove_peer(struct transport *self, struct node_id node) {
    ASSERT(loop_is_here(self->loop));
    struct transport_peer *peer = transport__peer_find(self, node);
    if (peer == NULL) { return; }
    self->peers_removed += !peer->removed;
    peer->removed = true;
    peer->given[0] = '\0';
    peer->announced[0] = '\0';
    close_both(peer, "the peer was removed");
    transport__timer_unset(self, &peer->redial);
    self->stats.messages_lost += transport_queue_clear(&peer->queue);
}

enum status transport_block(struct transport *self, struct node_id node, bool inbound,
                            bool outbound) {
    ASSERT(loop_is_here(self->loop));
    struct transport_peer *peer = transport__peer_get(self, node);
    if (peer == NULL) { return STATUS_RESOURCE_EXHAUSTED; }
    peer->block_in = inbound;
    peer->block_out = outbound;
    if (outbound) { self->stats.messages_blocked += transport_queue_clear(&peer->queue); }
    LOG_WARN("transport.blocked", LOG_U64("peer", node.v), LOG_BOOL("inbound", inbound),
             LOG_BOOL("outbound", outbound));
    return STATUS_OK;
}

struct env_queue transport_peer_queue(const struct transport *self, struct node_id node) {
    const struct transport_peer *peer = transport__peer_find(self, node);
    if (peer == NULL || peer->out == NULL || peer->out->state != TRANSPORT_OPEN) {
        return (struct env_queue){0};
    }
    struct transport_connection *conn = peer->out;
    struct env_queue queue = {node, .added = peer->queue.added, .waiting = peer->queue.bytes};
    queue.waiting -= conn->large_offset;
    if (!conn->is_writing) { return queue; }
    // The queue counts plain frames in full until they are written, and encrypted ones not at all.
    for (uint32_t i = 0; i < conn->flying_count; i++) {
        if (conn->flying[i]->queue != NULL) { queue.waiting -= conn->flying[i]->buf.size; }
    }
    transport__connection_note_progress(conn);
    queue.waiting += conn->unwritten;
    queue.idle_ns = loop_monotonic_ns() - conn->moved_ns;
    return queue;
}

enum status transport_peer_stats(const struct transport *self, struct node_id node,
                                 struct transport_peer_stats *out) {
    const struct transport_peer *peer = transport__peer_find(self, node);
    if (peer == NULL) { return STATUS_NOT_FOUND; }
    *out = (struct transport_peer_stats){
        .is_up = peer->out != NULL && peer->out->state == TRANSPORT_OPEN,
        .is_heard = peer->in != NULL,
        .boot = peer->boot,
        .version = peer->version,
        .queue_bytes = peer->queue.bytes,
        .messages_dropped = peer->queue.dropped,
    };
    return STATUS_OK;
}
