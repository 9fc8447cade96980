// SPDX-License-Identifier: Apache-2.0
// The transport's TLS policy: which connections use TLS, the handshake rate, peer identities, and
// closing connections whose CA was removed.
//
// With plain_peers a node dials with TLS first. A node without TLS closes such a connection without
// a word, and then the next attempt at that address is plain.
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport_internal.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

// A handshake takes a millisecond of the loop. All nodes of a cluster may come at once.
enum { TURN_MS = 20, TURNS_AT_ONCE = 64, RECHECK_MS = 1000 };
#define TURN_NS ((uint64_t)TURN_MS * 1000000)

// --- Handshake rate

static struct transport_connection *longest_waiting(const struct transport *self) {
    struct transport_connection *oldest = NULL;
    for (uint32_t i = 0; i < self->connections_count; i++) {
        struct transport_connection *conn = self->connections[i];
        if (conn->awaits_turn && (oldest == NULL || conn->id.v < oldest->id.v)) { oldest = conn; }
    }
    return oldest;
}

static void put_filter(struct transport_connection *conn) {
    const struct transport *self = conn->transport;
    const struct transport_config *config = &self->config;
    const uint64_t wall_us =
        config->wall_us != NULL ? config->wall_us(config->handlers.ctx) : loop_wall_us();
    conn->filter = transport_tls_filter(self->secure.tls, conn->role != TRANSPORT_ACCEPTED,
                                        (int64_t)(wall_us / 1000000));
}

static void give_turns(struct transport *self) {
    struct transport_secure *secure = &self->secure;
    const uint64_t now_ns = loop_monotonic_ns();
    if (secure->paid_ns < now_ns) { secure->paid_ns = now_ns; }
    while (secure->paid_ns - now_ns < TURNS_AT_ONCE * TURN_NS) {
        struct transport_connection *conn = longest_waiting(self);
        if (conn == NULL) { return; }
        secure->paid_ns += TURN_NS;
        conn->awaits_turn = false;
        put_filter(conn);
        transport__receive_start(conn);
    }
    if (!secure->turn_is_set) { transport__timer_set(self, &secure->turn, TURN_MS); }
    secure->turn_is_set = true;
}

static void on_turn_due(struct transport_timer *timer) {
    struct transport *self =
        (struct transport *)(void *)((char *)timer - offsetof(struct transport, secure.turn));
    self->secure.turn_is_set = false;
    give_turns(self);
}

void transport__secure_accepted(struct transport_connection *conn) {
    conn->awaits_turn = true;
    give_turns(conn->transport);
}

// --- Nodes without TLS

void transport__secure_connected(struct transport_connection *conn) {
    struct transport_secure *secure = &conn->transport->secure;
    for (uint32_t i = 0; i < TRANSPORT_PLAIN_MAX; i++) {
        if (strcmp(secure->plain[i], conn->remote) != 0) { continue; }
        secure->plain[i][0] = '\0';
        return;
    }
    put_filter(conn);
}

const char *transport__secure_broken(struct transport_connection *conn) {
    struct transport *self = conn->transport;
    struct transport_secure *secure = &self->secure;
    if (secure->tls == NULL || conn->role == TRANSPORT_ACCEPTED || conn->filter == NULL ||
        !transport_tls_is_unanswered(conn->filter)) {
        return NULL;
    }
    if (self->config.plain_peers) {
        memcpy(secure->plain[secure->plain_next++ % TRANSPORT_PLAIN_MAX], conn->remote,
               sizeof(conn->remote));
    }
    return "no response to the TLS handshake; that node may not have tls.dir set";
}

// --- Names

static const char *name_of(const struct transport_connection *conn) {
    return conn->filter != NULL ? transport_tls_name(conn->filter) : NULL;
}

static bool is_misnamed(const struct transport_connection *conn,
                        const struct transport_peer *peer) {
    const char *name = name_of(conn);
    return name != NULL && peer != NULL && peer->certificate[0] != '\0' && strcmp(name, "*") != 0 &&
           strcmp(peer->certificate, "*") != 0 && strcmp(name, peer->certificate) != 0;
}

enum transport_refusal transport__secure_judge(const struct transport_connection *conn,
                                               const struct transport_peer *peer) {
    const struct transport *self = conn->transport;
    if (self->secure.tls != NULL && !self->config.plain_peers && name_of(conn) == NULL) {
        return TRANSPORT_REFUSAL_PLAIN;
    }
    return is_misnamed(conn, peer) ? TRANSPORT_REFUSAL_CERTIFICATE : TRANSPORT_REFUSAL_NONE;
}

void transport_set_peer_certificate(struct transport *self, struct node_id node, const char *name) {
    ASSERT(loop_is_here(self->loop));
    struct transport_peer *peer = transport__peer_find(self, node);
    if (peer == NULL) { return; }
    (void)snprintf(peer->certificate, sizeof(peer->certificate), "%s", name);
    const char *text = transport_refusal_text(TRANSPORT_REFUSAL_CERTIFICATE);
    for (struct transport_connection *in = peer->in; in != NULL; in = in->older) {
        if (is_misnamed(in, peer)) {
            transport__connection_close(in, STATUS_UNAUTHENTICATED, text);
        }
    }
    if (peer->out != NULL && is_misnamed(peer->out, peer)) {
        transport__connection_close(peer->out, STATUS_UNAUTHENTICATED, text);
    }
}

// --- Revocations

static const struct tls_identity *identity_of(const struct transport_connection *conn) {
    return conn != NULL && conn->filter != NULL ? transport_tls_identity(conn->filter) : NULL;
}

// Goes backward, because closing a connection moves the last one to its place.
void transport_close_revoked(struct transport *self) {
    struct tls_revoked *revoked = tls_keeper_revoked(self->config.tls);
    for (uint32_t i = self->connections_count; i > 0; i--) {
        struct transport_connection *conn =
            i <= self->connections_count ? self->connections[i - 1] : NULL;
        const struct tls_identity *identity = identity_of(conn);
        if (identity != NULL && tls_revoked_has(revoked, identity)) {
            transport__connection_close(conn, STATUS_UNAUTHENTICATED,
                                        transport_refusal_text(TRANSPORT_REFUSAL_REVOKED));
        }
    }
}

bool transport_would_revoke(struct transport *self, struct node_id node,
                            const struct tls_revocation *revocation, bool fallback) {
    const struct transport_peer *peer = transport__peer_find(self, node);
    const struct tls_identity *in = peer != NULL ? identity_of(peer->in) : NULL;
    const struct tls_identity *out = peer != NULL ? identity_of(peer->out) : NULL;
    if (in == NULL && out == NULL) { return fallback; }
    return (in != NULL && tls_revocation_covers(revocation, in)) ||
           (out != NULL && tls_revocation_covers(revocation, out));
}

// --- Failures

void transport__secure_failed(struct transport_connection *conn) {
    struct transport *self = conn->transport;
    char details[TRANSPORT_TLS_TEXT_SIZE];
    const enum transport_refusal refusal = transport_tls_failure(conn->filter, details);
    self->stats.refusals[refusal]++;
    if (transport__may_log_dialled(conn) && transport__may_log(self)) {
        LOG_WARN("tls.peer.refused", LOG_STR("remote", conn->remote),
                 LOG_STR("reason", transport_refusal_name(refusal)),
                 LOG_STR("text", transport_refusal_text(refusal)), LOG_STR("details", details));
    }
    if (conn->state == TRANSPORT_GREETING && conn->role == TRANSPORT_ACCEPTED) {
        transport__connection_end(conn);  // the alert goes out
        return;
    }
    transport__connection_close(conn, transport_refusal_status(refusal), NULL);
}

// One connection a second, so that a node is never without a majority of its peers.
static void on_recheck_due(struct transport_timer *timer) {
    struct transport *self =
        (struct transport *)(void *)((char *)timer - offsetof(struct transport, secure.look));
    transport__timer_set(self, timer, RECHECK_MS);
    for (uint32_t i = 0; i < self->connections_count; i++) {
        struct transport_connection *conn = self->connections[i];
        if (conn->filter != NULL && transport_tls_is_disowned(self->secure.tls, conn->filter)) {
            transport__connection_close(conn, STATUS_UNAVAILABLE, "its CA is no longer in ca.crt");
            return;
        }
    }
}

void transport__secure_init(struct transport *self) {
    if (self->config.tls == NULL) { return; }
    self->secure.tls = transport_tls_create(self->config.tls, 0);
    self->secure.turn.fire = on_turn_due;
    self->secure.look.fire = on_recheck_due;
    transport__timer_set(self, &self->secure.look, RECHECK_MS);
}

void transport__secure_deinit(struct transport *self) {
    transport__timer_unset(self, &self->secure.turn);
    transport__timer_unset(self, &self->secure.look);
    transport_tls_destroy(self->secure.tls);
}
