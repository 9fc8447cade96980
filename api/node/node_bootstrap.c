// SPDX-License-Identifier: Apache-2.0
// node_bootstrap.c - a node joins a cluster.
//
// A node without identity sends JOIN to each address of its join list. Only a node with an identity
// answers, by WELCOME: a founding member gets the id that node_found.c has fixed for it, any other
// node one from the catalogue. The asker makes its identity durable, then starts its core. A crash
// leaves either no identity (the node asks again) or a durable one (it serves).
#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"
#include "dataplane/transport/transport_address.h"

#include <string.h>

#define JOIN_INTERVAL_NS UINT64_C(200000000)
#define JOIN_REGISTER_NS UINT64_C(5000000000)
enum { JOIN_BODY_SIZE_MAX = 1 << 16, JOIN_ROUNDS_AT_ONE = 10 };

static bool is_initialised(const struct node *self) {
    return self->cluster.self.v != 0;
}

void node__send_welcome(struct node *self, struct transport_connection_id to, struct node_id id) {
    struct join_cluster welcome = self->cluster;
    if (node_is_migrating(self) ||
        transport_connection_version(self->transport, to) < welcome.version) {
        return;
    }
    welcome.self = id;
    struct buf body;
    buf_init(&body, JOIN_BODY_SIZE_MAX);
    struct codec_writer w;
    codec_writer_init(&w, &body);
    join_welcome_encode(&w, &welcome);
    ASSERT(w.status == STATUS_OK);
    // Lost with its connection: the asker asks again.
    (void)!transport_send_to_connection(self->transport, to, buf_slice(&body));
    buf_deinit(&body);
}

// --- the asking side

static void ask_to_join(struct node *self, uint32_t place) {
    struct transport_connection_id *connection = &self->join_dialled[place];
    const char *address = self->options.join[place];
    if (strcmp(address, self->self.peer_address) == 0) { return; }
    if (connection->v == 0 &&
        transport_dial_address(self->transport, address, connection) != STATUS_OK) {
        return;
    }
    // A node's clock counts as soon as it has joined, so its host must be known by then. Older
    // releases reject a request that names one.
    struct catalog_node asker = self->self;
    if (asker.host[0] != '\0') {
        if (transport_connection_hello(self->transport, *connection) == NULL) { return; }
        const uint32_t version = transport_connection_version(self->transport, *connection);
        if (version < CLUSTER_VERSION_HOST_DOMAINS) { asker.host[0] = '\0'; }
    }
    struct buf body;
    buf_init(&body, JOIN_BODY_SIZE_MAX);
    struct codec_writer w;
    codec_writer_init(&w, &body);
    join_request_encode(&w, &asker);
    ASSERT(w.status == STATUS_OK);
    (void)!transport_send_to_connection(self->transport, *connection, buf_slice(&body));
    buf_deinit(&body);
}

// A name may stand for many nodes, of which one connection reaches one: after a while another is
// asked.
static void leave_names(struct node *self) {
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        struct transport_address address;
        struct sockaddr_storage numeric;
        if (self->join_dialled[i].v == 0 ||
            transport_address_parse(self->options.join[i], &address) != STATUS_OK ||
            transport_address_numeric(&address, &numeric) == STATUS_OK) {
            continue;
        }
        transport_close_connection(self->transport, self->join_dialled[i]);
        self->join_dialled[i].v = 0;
    }
}

// The connections stay open, so that a WELCOME comes at the moment a node founds the cluster.
void node__join_on_time(struct node *self, uint64_t now_ns) {
    if (is_initialised(self) || now_ns < self->join_due_ns) { return; }
    self->join_due_ns = now_ns + JOIN_INTERVAL_NS;
    if (++self->join_rounds % JOIN_ROUNDS_AT_ONE == 0) { leave_names(self); }
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        ask_to_join(self, i);
    }
}

enum status node__take_identity(struct node *self, const struct join_cluster *cluster,
                                struct err *err) {
    enum status st = identity_found(self->identity, cluster, err);
    if (st != STATUS_OK) { return st; }
    self->cluster = *cluster;
    node__tell_joined(self);
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        if (self->join_dialled[i].v != 0) {
            transport_close_connection(self->transport, self->join_dialled[i]);
        }
        self->join_dialled[i].v = 0;
    }
    return node__start_core(self, err);
}

// The cluster has registered this node by now, and its upgrade would wait for it.
static void refuse_old_cluster(struct node *self, const struct join_cluster *cluster) {
    if (self->join_refused_version == cluster->version) { return; }
    self->join_refused_version = cluster->version;
    struct err remedy;
    (void)err_set(
        &remedy, STATUS_NOT_SUPPORTED,
        "run `lightcone cluster upgrade --without %u` on the cluster; this node then joins",
        cluster->self.v);
    LOG_ERROR("node.join.cluster_too_old", LOG_U64("cluster_version", cluster->version),
              LOG_U64("needed", identity_needed_version(self->identity)),
              LOG_STR("what_to_do", remedy.message));
}

static void on_welcome(struct node *self, struct slice body) {
    struct join_cluster cluster;
    enum status st = join_welcome_decode(body, &cluster);
    if (st == STATUS_OK && cluster.version > node_spoken_version(self)) {
        st = STATUS_NOT_SUPPORTED;
    }
    if (st == STATUS_NOT_SUPPORTED) {
        LOG_ERROR("node.join.too_old", LOG_U64("cluster_version", cluster.version),
                  LOG_U64("spoken", node_spoken_version(self)));
        return;
    }
    if (st != STATUS_OK) {
        LOG_WARN("node.join.bad_welcome");
        return;
    }
    if (is_initialised(self)) { return; }
    if (cluster.version < identity_needed_version(self->identity)) {
        refuse_old_cluster(self, &cluster);
        return;
    }
    struct err err;
    if (node__take_identity(self, &cluster, &err) != STATUS_OK) {
        FATAL("joining: %s", err.message);
    }
}

// --- the answering side

static struct node_joiner *joiner_of(struct node *self, uint64_t incarnation) {
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        if (self->joiners[i].self.incarnation == incarnation) { return &self->joiners[i]; }
    }
    return NULL;
}

static void registered(struct router_call *call, const struct router_result *result) {
    struct node_joiner *joiner =
        (struct node_joiner *)(void *)((char *)call - offsetof(struct node_joiner, call));
    joiner->asking = false;
    struct catalog_result decoded;
    if (result->status != STATUS_OK ||
        catalog_result_decode(result->payload, &decoded) != STATUS_OK) {
        return;
    }
    joiner->given = (struct node_id){(uint32_t)decoded.id};
    node__send_welcome(joiner->node, joiner->connection, joiner->given);
}

// A node that is no founding member: the catalogue gives it an id, always the same for the same
// incarnation.
static void register_joiner(struct node *self, struct node_joiner *joiner) {
    struct catalog_register_node command = {.node = joiner->self};
    command.node.state = CATALOG_NODE_LIVE;
    if (self->cluster.version < CLUSTER_VERSION_HOST_DOMAINS) { command.node.host[0] = '\0'; }
    struct codec_writer w = codec_rewrite(&joiner->payload);
    catalog_register_node_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    joiner->asking = true;
    joiner->node = self;
    joiner->call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&joiner->payload),
        .deadline_ns = loop_monotonic_ns() + JOIN_REGISTER_NS,
        .done = registered,
    };
    router_start(node_core_router(self->core), &joiner->call);
}

static struct node_joiner *remember_joiner(struct node *self, const struct catalog_node *asker) {
    struct node_joiner *joiner = joiner_of(self, asker->incarnation);
    // A joiner that has its id gives its place up. If it asks again, the catalogue tells the same.
    for (uint32_t i = 0; joiner == NULL && self->joiner_count == NODE_JOINERS_MAX; i++) {
        if (i == NODE_JOINERS_MAX) { return NULL; }
        if (self->joiners[i].given.v == 0) { continue; }
        joiner = &self->joiners[i];
        joiner->given.v = 0;
    }
    if (joiner == NULL) {
        joiner = &self->joiners[self->joiner_count++];
        buf_init(&joiner->payload, JOIN_BODY_SIZE_MAX);
    }
    if (!joiner->asking) { joiner->self = *asker; }
    return joiner;
}

void node__on_join(void *ctx, struct transport_connection_id from, struct bytes *owner,
                   struct slice body) {
    struct node *self = ctx;
    (void)owner;
    struct join_vote vote;
    if (join_vote_decode(body, &vote) == STATUS_OK) {
        node__on_vote(self, from, vote);
        return;
    }
    if (!join_is_request(body)) {
        on_welcome(self, body);
        return;
    }
    struct catalog_node asker;
    if (join_request_decode(body, &asker) != STATUS_OK) {
        LOG_WARN("node.join.bad_request");
        transport_close_connection(self->transport, from);
        return;
    }
    const struct join_member *member = join_find(&self->cluster, asker.incarnation);
    if (member != NULL) {
        node__send_welcome(self, from, member->id);
        return;
    }
    struct node_joiner *joiner = remember_joiner(self, &asker);
    if (joiner == NULL) { return; }
    joiner->connection = from;
    joiner->version = transport_connection_version(self->transport, from);
    if (self->core == NULL || node_is_migrating(self)) { return; }
    if (joiner->given.v != 0) {
        node__send_welcome(self, from, joiner->given);
    } else if (!joiner->asking) {
        register_joiner(self, joiner);
    }
}

void node__on_join_closed(void *ctx, struct transport_connection_id id, enum status why) {
    struct node *self = ctx;
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        if (self->join_dialled[i].v != id.v) { continue; }
        self->join_dialled[i].v = 0;
        // A node without identity is refused only by itself, or over the cluster version.
        self->join_ended[i] = NODE_SEED_SILENT;
        if (why == STATUS_WRONG_CLUSTER) { self->join_ended[i] = NODE_SEED_SELF; }
        if (why == STATUS_NOT_SUPPORTED) { self->join_ended[i] = NODE_SEED_INCOMPATIBLE; }
    }
}
