// SPDX-License-Identifier: Apache-2.0
// Design: the dialling side says HELLO, the accepting side answers with its own or with a REFUSAL
// that names the reason, and only then do messages flow. The round trip costs nothing that matters:
// connections live for days. The decision itself is pure (transport_hello_judge).
//
//   dialled:  connected --send HELLO--> GREETING --HELLO that suits--> OPEN
//                                           \--REFUSAL, unsuited HELLO--> CLOSED
//   accepted: GREETING --HELLO that suits, answer HELLO--> OPEN
//                 \--unsuited HELLO, answer REFUSAL--> ENDING --> CLOSED
//
// A hello does not say which node it is for, and peers keep dialing a replaced node's address. So
// an accepted connection replaces the peer's older ones only with its first message.
//
// Without TLS a hello proves nothing to an attacker on the network;
// it guards against mistakes: wrong cluster, cloned directories, processes that should be dead.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport_internal.h"

static enum transport_purpose purpose_of(const struct transport_connection *conn) {
    return conn->role == TRANSPORT_TO_PEER ? TRANSPORT_PEER : TRANSPORT_JOIN;
}

static void send_hello(struct transport_connection *conn, enum transport_purpose purpose) {
    struct transport_hello hello = conn->transport->hello;
    hello.purpose = purpose;
    struct transport_frame *frame = transport_frame_acquire(&conn->transport->pool);
    enum status st = transport_hello_put(&frame->buf, &hello);
    ASSERT(st == STATUS_OK);
    transport__connection_control(conn, frame);
}

void transport__handshake_begin(struct transport_connection *conn) {
    send_hello(conn, purpose_of(conn));
}

static void log_refusal(struct transport_connection *conn, const char *event,
                        enum transport_refusal refusal, const struct transport_hello *theirs) {
    if (!transport__may_log(conn->transport)) { return; }
    struct cluster_id cluster = theirs == NULL ? (struct cluster_id){{0}} : theirs->cluster;
    LOG_WARN(event, LOG_STR("remote", conn->remote),
             LOG_STR("reason", transport_refusal_name(refusal)),
             LOG_STR("text", transport_refusal_text(refusal)),
             LOG_U64("node", theirs == NULL ? 0 : theirs->node.v),
             LOG_U64("boot", theirs == NULL ? 0 : theirs->boot),
             LOG_HEX("cluster", slice_make(cluster.v, sizeof(cluster.v))));
}

// This very process: one's own address among the seeds, or a peer's that is now this node's.
static bool is_self(const struct transport_connection *conn, const struct transport_hello *theirs) {
    return theirs != NULL && theirs->instance == conn->transport->hello.instance;
}

// Accepted: says why and ends. Dialled: just ends; the peer is tried again, slowly.
static void refuse(struct transport_connection *conn, enum transport_refusal refusal,
                   const struct transport_hello *theirs) {
    struct transport *self = conn->transport;
    self->stats.refusals[refusal]++;
    if (conn->role != TRANSPORT_ACCEPTED) {
        if (!is_self(conn, theirs) && transport__may_log_dialled(conn)) {
            log_refusal(conn, "transport.peer_unsuitable", refusal, theirs);
        }
        transport__connection_close(conn, transport_refusal_status(refusal), NULL);
        return;
    }
    if (!is_self(conn, theirs)) { log_refusal(conn, "transport.refused", refusal, theirs); }
    struct transport_frame *frame = transport_frame_acquire(&self->pool);
    // The oldest releases could not decode a named refusal, and would not log its reason.
    const bool named = theirs != NULL && transport_hello_version(theirs) >= CLUSTER_VERSION_MIN;
    enum status st =
        transport_refusal_put(&frame->buf, refusal, named ? self->hello.node : (struct node_id){0});
    ASSERT(st == STATUS_OK);
    transport__connection_control(conn, frame);
    transport__connection_end(conn);
}

static void log_open(const struct transport_connection *conn) {
    LOG_INFO("transport.connected", LOG_U64("peer", conn->hello.node.v),
             LOG_STR("remote", conn->remote), LOG_U64("boot", conn->hello.boot),
             LOG_STR("direction", conn->role == TRANSPORT_TO_PEER ? "out" : "in"));
}

static void add_incoming(struct transport_peer *peer, struct transport_connection *conn) {
    conn->peer = peer;
    conn->is_spare = peer->in != NULL;
    LL_PREPEND2(peer->in, conn, older);
    for (uint32_t i = 0; i < TRANSPORT_SPARES_MAX && conn != NULL; i++) {
        conn = conn->older;
    }
    if (conn != NULL && conn->is_spare) {
        transport__connection_close(conn, STATUS_CANCELLED, NULL);
    }
}

void transport__handshake_promote(struct transport_connection *conn) {
    ASSERT(conn->is_spare);
    while (conn->older != NULL) {
        transport__connection_close(conn->older, STATUS_UNAVAILABLE, "the peer reconnected");
    }
    conn->is_spare = false;
    log_open(conn);
}

static void become_open(struct transport_connection *conn, const struct transport_hello *theirs) {
    struct transport *self = conn->transport;
    conn->hello = *theirs;
    conn->state = TRANSPORT_OPEN;
    conn->opened_ns = loop_monotonic_ns();
    bool is_stranger = transport__connection_is_stranger(conn);
    transport_input_trust(&conn->input, is_stranger ? TRANSPORT_JOIN_PAYLOAD_SIZE_MAX
                                                    : TRANSPORT_PAYLOAD_SIZE_MAX);
    if (is_stranger) {
        transport__timer_set(self, &conn->timer, self->config.stranger_idle_ms_max);
    } else {
        transport__timer_unset(self, &conn->timer);
        if (!conn->is_spare) { log_open(conn); }
    }
    transport__connection_touch(conn);
}

static enum transport_refusal judge(struct transport_connection *conn,
                                    const struct transport_hello *theirs) {
    struct transport *self = conn->transport;
    struct transport_known known = {.version_min = self->version_min};
    const struct transport_peer *peer = transport__peer_find(self, theirs->node);
    const enum transport_refusal refusal = transport__secure_judge(conn, peer);
    if (refusal != TRANSPORT_REFUSAL_NONE) { return refusal; }
    if (peer != NULL) {
        known = (struct transport_known){.boot = peer->boot,
                                         .instance = peer->instance,
                                         .condemned = peer->condemned,
                                         .incarnation = peer->incarnation,
                                         .removed = peer->removed,
                                         .version_min = self->version_min};
    }
    const struct transport_handlers *handlers = &self->config.handlers;
    if (handlers->is_removed != NULL && handlers->is_removed(handlers->ctx, theirs->node)) {
        known.removed = true;
    }
    return transport_hello_judge(&self->hello, theirs, &known);
}

static void accept_hello(struct transport_connection *conn, const struct transport_hello *theirs) {
    struct transport *self = conn->transport;
    enum transport_refusal refusal = judge(conn, theirs);
    bool is_peer = theirs->purpose == TRANSPORT_PEER;
    struct transport_peer *peer = NULL;
    if (refusal == TRANSPORT_REFUSAL_NONE && is_peer) {
        peer = transport__peer_get(self, theirs->node);
        if (peer == NULL) { refusal = TRANSPORT_REFUSAL_TOO_MANY; }
    }
    if (refusal == TRANSPORT_REFUSAL_NONE && !is_peer && self->config.handlers.on_join == NULL) {
        refusal = TRANSPORT_REFUSAL_NOT_READY;
    }
    if (refusal != TRANSPORT_REFUSAL_NONE) {
        refuse(conn, refusal, theirs);
        return;
    }
    if (peer != NULL) {
        transport__peer_learn(peer, theirs);
        add_incoming(peer, conn);
    }
    send_hello(conn, theirs->purpose);
    become_open(conn, theirs);
    if (peer != NULL) {
        // It lives: no reason to wait any longer for our own direction.
        transport__peer_redial_now(peer);
    } else {
        transport__peer_met(self, theirs);
    }
}

static void check_hello(struct transport_connection *conn, const struct transport_hello *theirs) {
    if (theirs->purpose != purpose_of(conn)) {
        transport__connection_corrupt(conn, "hello has the wrong connection type");
        return;
    }
    struct transport_peer *peer = conn->peer;
    enum transport_refusal refusal = judge(conn, theirs);
    if (refusal == TRANSPORT_REFUSAL_NONE && peer != NULL &&
        !node_id_equal(peer->node, theirs->node)) {
        refusal = TRANSPORT_REFUSAL_WRONG_NODE;
        peer->is_displaced = true;
        transport__peer_met(conn->transport, theirs);
    }
    if (refusal != TRANSPORT_REFUSAL_NONE) {
        refuse(conn, refusal, theirs);
        return;
    }
    if (peer != NULL) {
        transport__peer_learn(peer, theirs);
        peer->failure_is_logged = false;
    } else {
        transport__peer_met(conn->transport, theirs);
    }
    if (conn->role == TRANSPORT_TO_SEED) {
        transport__connection_close(conn, STATUS_OK, NULL);
        return;
    }
    become_open(conn, theirs);
    const struct transport_handlers *handlers = &conn->transport->config.handlers;
    if (peer != NULL && handlers->on_peer != NULL) {
        handlers->on_peer(handlers->ctx, peer->node, true);
    }
}

static void hear_refusal(struct transport_connection *conn, struct slice body) {
    enum transport_refusal refusal = TRANSPORT_REFUSAL_NONE;
    struct slice text = SLICE_EMPTY;
    struct node_id sender = {0};
    if (transport_refusal_get(body, &refusal, &text, &sender) != STATUS_OK) {
        transport__connection_corrupt(conn, "malformed refusal");
        return;
    }
    // One's own address may be among the seeds.
    bool is_own_seed = refusal == TRANSPORT_REFUSAL_SELF &&
                       (conn->role == TRANSPORT_TO_SEED || conn->transport->hello.node.v == 0);
    if (!is_own_seed && transport__may_log_dialled(conn)) {
        LOG_WARN("transport.refused_by_peer", LOG_STR("remote", conn->remote),
                 LOG_U64("peer", conn->peer == NULL ? 0 : conn->peer->node.v),
                 LOG_STR("reason", transport_refusal_name(refusal)), LOG_SLICE("text", text));
    }
    const struct transport_handlers *handlers = &conn->transport->config.handlers;
    transport__connection_close(conn, transport_refusal_status(refusal), NULL);
    if (handlers->on_refused != NULL) { handlers->on_refused(handlers->ctx, sender, refusal); }
}

void transport__handshake_frame(struct transport_connection *conn, struct slice payload) {
    ASSERT(conn->state == TRANSPORT_GREETING);
    bool is_accepted = conn->role == TRANSPORT_ACCEPTED;
    struct codec_reader reader;
    codec_reader_init(&reader, payload);
    struct transport_item item = transport_item_get(&reader);
    bool is_refusal = item.type == TRANSPORT_ITEM_REFUSAL && !is_accepted;
    if (codec_finish(&reader) != STATUS_OK || (item.type != TRANSPORT_ITEM_HELLO && !is_refusal)) {
        transport__connection_corrupt(conn, "the first frame is not a hello");
        return;
    }
    if (is_refusal) {
        hear_refusal(conn, item.body);
        return;
    }
    struct transport_hello theirs;
    enum status st = transport_hello_get(item.body, &theirs);
    if (st == STATUS_NOT_SUPPORTED) {
        refuse(conn, TRANSPORT_REFUSAL_VERSION, NULL);
    } else if (st != STATUS_OK) {
        transport__connection_corrupt(conn, "malformed hello");
    } else if (is_accepted) {
        accept_hello(conn, &theirs);
    } else {
        check_hello(conn, &theirs);
    }
}
