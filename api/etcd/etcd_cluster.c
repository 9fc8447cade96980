// SPDX-License-Identifier: Apache-2.0
// The Cluster, Maintenance and Auth services, which describe the nodes rather than the keys.
#include "api/access/access.h"
#include "api/etcd/core/etcd.h"
#include "api/etcd/etcd_server_internal.h"
#include "api/node/node_monitor.h"
#include "api/rpc/nested.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "txn/gateway/gateway_strict.h"

#include <stdio.h>
#include <string.h>

enum { URL_SIZE = CATALOG_ADDRESS_SIZE_MAX + sizeof("https://"), NAME_SIZE = 16 };
#define PROBE_TIMEOUT_NS UINT64_C(2000000000)

static struct catalog *catalog_of(const struct etcd_job *job) {
    return node_core_catalog(node_core_get(job->server->config.node));
}

// Has the newest revision that this node knows.
static Etcdpb__ResponseHeader known_header(const struct etcd *etcd) {
    Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
    if (etcd->keyspace != 0) {
        header.revision = etcd_revision(gateway_mark(etcd->config.gateway, etcd->keyspace));
    }
    return header;
}

static void reply_header(const struct etcd *etcd, struct etcd_call *call) {
    Etcdpb__ResponseHeader header = known_header(etcd);
    Etcdpb__HeaderResponse response = ETCDPB__HEADER_RESPONSE__INIT;
    response.header = &header;
    call->done(call, &response.base, NULL);
}

// --- Members ---

// Returns where the node serves this call's keyspace and wire format, or NULL. Clients switch to
// these addresses, so a node that serves another keyspace must not be listed.
static const char *member_address(struct etcd_job *job, const struct catalog_node *node) {
    const char *keyspace = job->server->config.settings.keyspace;
    const size_t size = strlen(keyspace);
    const char *service =
        node->services[rpc_call_is_nested(rpc_call_of(job)) ? ETCD_PORT_JSON : ETCD_PORT_GRPC];
    const bool is_member = node->state != CATALOG_NODE_DECOMMISSIONED &&
                           strncmp(service, keyspace, size) == 0 && service[size] == '@';
    return is_member ? service + size + 1 : NULL;
}

struct member {
    Etcdpb__Member message;
    char name[NAME_SIZE];
    char peer_url[URL_SIZE];
    char client_url[URL_SIZE];
    char *urls[2];
};

static void reply_members(struct etcd_call *call) {
    struct etcd_job *job = etcd__job_of(call);
    const struct catalog *catalog = catalog_of(job);
    const char *scheme = job->server->tls != NULL ? "https" : "http";
    const uint32_t count = catalog_node_count(catalog);
    struct member *members = mem_alloc_array(count + 1, sizeof(*members));
    Etcdpb__MemberListResponse response = ETCDPB__MEMBER_LIST_RESPONSE__INIT;
    response.members = mem_alloc_array(count + 1, sizeof(void *));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        const char *address = member_address(job, node);
        if (address == NULL) { continue; }
        struct member *member = &members[i];
        (void)snprintf(member->name, NAME_SIZE, "node-%u", node->id.v);
        (void)snprintf(member->peer_url, URL_SIZE, "%s://%s", scheme, node->peer_address);
        (void)snprintf(member->client_url, URL_SIZE, "%s://%s", scheme, address);
        member->urls[0] = member->peer_url;
        member->urls[1] = member->client_url;
        member->message = (Etcdpb__Member){PROTOBUF_C_MESSAGE_INIT(&etcdpb__member__descriptor),
                                           .id = node->id.v,
                                           .name = member->name,
                                           .n_peerurls = 1,
                                           .peerurls = &member->urls[0],
                                           .n_clienturls = 1,
                                           .clienturls = &member->urls[1]};
        response.members[response.n_members++] = &member->message;
    }
    call->done(call, &response.base, NULL);
    mem_free(response.members);
    mem_free(members);
}

// Returns the leader of the first shard if it is a member, or else the first live member.
static uint64_t leader_of(struct etcd_job *job) {
    struct catalog *catalog = catalog_of(job);
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(job->call.caller.keyspace, prefix);
    const struct shard_descriptor *first =
        shard_map_find(catalog_shard_map(catalog), slice_make(prefix, sizeof(prefix)));
    uint64_t leader = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (member_address(job, node) == NULL) { continue; }
        if (first != NULL && first->leader.v == node->id.v) { return node->id.v; }
        if (leader == 0 && node->state == CATALOG_NODE_LIVE) { leader = node->id.v; }
    }
    return leader != 0 ? leader : job->server->etcd->config.self.v;
}

// --- Status, health and linearizable members: one round trip to the first shard ---

static void probe_destroy(struct etcd_op *op) {
    etcd_op_deinit(op);
    mem_free(op);
}

static void probe_cancel(struct etcd_call *call) {
    probe_destroy(call->state);
    call->done(call, NULL, &etcd_error_canceled);
}

static void probe(struct etcd *etcd, struct etcd_call *call, bool needs_quorum, etcd_op_fn done) {
    struct etcd_op *op = mem_alloc(sizeof(*op));
    etcd_op_init(op, etcd, &call->caller, call);
    op->deadline_ns = min_u64(call->deadline_ns, etcd_now(etcd) + PROBE_TIMEOUT_NS);
    op->trusts_lease = !needs_quorum;
    call->state = op;
    call->cancel = probe_cancel;
    etcd_op_floor(op, done);
}

static void on_members(struct etcd_op *op) {
    struct etcd_call *call = op->ctx;
    if (op->status == STATUS_OK) {
        reply_members(call);
    } else {
        const struct etcd_error error = etcd_op_error(op);
        call->done(call, NULL, &error);
    }
    probe_destroy(op);
}

// Clients replace their endpoints with a linearizable list, so an isolated node must not give one.
void etcd__member_list(struct etcd *etcd, struct etcd_call *call) {
    const Etcdpb__MemberListRequest *request = (const void *)call->request;
    if (request->linearizable && call->caller.keyspace != 0) {
        probe(etcd, call, true, on_members);
    } else {
        reply_members(call);
    }
}

// Like etcd, it answers without a quorum too.
static void on_status(struct etcd_op *op) {
    struct etcd_call *call = op->ctx;
    struct etcd_job *job = etcd__job_of(call);
    char *errors[] = {(char *)etcd_error_no_leader.text};
    Etcdpb__ResponseHeader header = known_header(op->etcd);
    Etcdpb__StatusResponse response = ETCDPB__STATUS_RESPONSE__INIT;
    response.header = &header;
    response.version = (char *)job->server->config.settings.version;
    response.dbsize = (int64_t)node_metrics_space(job->server->config.node).stores_size;
    response.dbsizeinuse = response.dbsize;
    response.raftterm = ETCD_RAFT_TERM;
    response.raftindex = (uint64_t)header.revision;
    response.raftappliedindex = response.raftindex;
    if (op->status == STATUS_OK) {
        response.leader = leader_of(job);
    } else {
        response.errors = errors;
        response.n_errors = 1;
    }
    probe_destroy(op);
    call->done(call, &response.base, NULL);
}

void etcd__status(struct etcd *etcd, struct etcd_call *call) {
    probe(etcd, call, false, on_status);
}

// A node with a quarantined clock still gets floors, but refuses every write.
static void on_health(struct etcd_op *op) {
    struct etcd_call *call = op->ctx;
    const struct node_core *core = node_core_get(etcd__job_of(call)->server->config.node);
    char text[NODE_SKEW_TEXT_SIZE];
    if (op->status != STATUS_OK) {
        const struct etcd_error error = etcd_op_error(op);
        call->done(call, NULL, &error);
    } else if (!node_core_may_coordinate(core, text)) {
        call->done(call, NULL, &(struct etcd_error){ETCD_CODE_UNAVAILABLE, text});
    } else {
        reply_header(op->etcd, call);
    }
    probe_destroy(op);
}

void etcd__health(struct etcd *etcd, struct etcd_call *call) {
    probe(etcd, call, true, on_health);
}

// --- Maintenance ---

void etcd__alarm(struct etcd *etcd, struct etcd_call *call) {
    static const struct etcd_error unsupported = {
        ETCD_CODE_UNIMPLEMENTED,
        "lightcone: alarms cannot be raised; `lightcone cluster status` reports problems"};
    const Etcdpb__AlarmRequest *request = (const void *)call->request;
    if (request->action == ETCDPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE) {
        call->done(call, NULL, &unsupported);
    } else {
        reply_header(etcd, call);
    }
}

// The store reclaims space continuously.
void etcd__defragment(struct etcd *etcd, struct etcd_call *call) {
    reply_header(etcd, call);
}

// --- Auth ---

void etcd__authenticate(struct etcd *etcd, struct etcd_call *call) {
    struct etcd_job *job = etcd__job_of(call);
    const Etcdpb__AuthenticateRequest *request = (const void *)call->request;
    struct err err;
    if (job->server->tls == NULL) {
        call->done(call, NULL, &etcd_error_auth_not_enabled);
        return;
    }
    const enum status st =
        access_check_login(job->server->config.access, rpc_call_of(job), request->name,
                           slice_from_string(request->password), &err);
    if (st != STATUS_OK) {
        const struct etcd_error error = {rpc_code(st), err.message};
        call->done(call, NULL, st == STATUS_UNAUTHENTICATED ? &etcd_error_auth_failed : &error);
        return;
    }
    Etcdpb__ResponseHeader header = known_header(etcd);
    Etcdpb__AuthenticateResponse response = ETCDPB__AUTHENTICATE_RESPONSE__INIT;
    response.header = &header;
    response.token = request->password;
    call->done(call, &response.base, NULL);
}

void etcd__auth_status(struct etcd *etcd, struct etcd_call *call) {
    Etcdpb__ResponseHeader header = known_header(etcd);
    Etcdpb__AuthStatusResponse response = ETCDPB__AUTH_STATUS_RESPONSE__INIT;
    response.header = &header;
    response.enabled = etcd__job_of(call)->server->tls != NULL;
    response.authrevision = 1;
    call->done(call, &response.base, NULL);
}
