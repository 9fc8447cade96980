// SPDX-License-Identifier: Apache-2.0
// admin_cluster.c - the cluster and its nodes.

#include "api/admin/admin_access.h"
#include "api/node/node_encryption.h"
#include "api/node/node_monitor.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/release.h"
#include "dataplane/loop/clock.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"

enum { INCOMPLETE_MAX = 1000, LEADERLESS_MAX = 1000 };

static ProtobufCBinaryData cluster_id_field(struct admin_call *call) {
    const struct join_cluster *cluster = node_cluster(call->admin->node);
    return (ProtobufCBinaryData){sizeof(cluster->cluster.v),
                                 (uint8_t *)(uintptr_t)cluster->cluster.v};
}

// Returns whether the catalog has every initial member, so that a new keyspace can use them all.
static bool is_founded(struct admin_call *call) {
    if (admin__core(call) == NULL) { return false; }
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct join_cluster *cluster = node_cluster(call->admin->node);
    for (uint32_t i = 0; i < cluster->member_count; i++) {
        if (catalog_node(catalog, cluster->members[i].id) == NULL) { return false; }
    }
    return true;
}

static void reply_founded(struct admin_call *call) {
    Lightcone__V1__ClusterInitResponse response = LIGHTCONE__V1__CLUSTER_INIT_RESPONSE__INIT;
    response.cluster_id = cluster_id_field(call);
    const struct join_cluster *cluster = node_cluster(call->admin->node);
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    response.replicas = cluster->member_count;
    response.missing = admin__alloc(call, cluster->member_count * sizeof(*response.missing));
    for (uint32_t i = 0; i < cluster->member_count; i++) {
        const struct join_member *member = &cluster->members[i];
        if (catalog_node(catalog, member->id) != NULL) { continue; }
        response.missing[response.n_missing++] = admin__text(call, member->peer_address);
    }
    admin__reply(call, &response.base);
}

static void found(struct admin_call *call) {
    const Lightcone__V1__ClusterInitRequest *request = (const void *)call->request;
    struct err err;
    const enum status st = node_init_cluster(call->admin->node, request->replicas, &err);
    if (admin__failed(call, st, &err)) { return; }
    admin__wait(call, is_founded, reply_founded);
    // A frozen member has already used up part of the client's time.
    const uint64_t latest_ns = admin__deadline_ns(call);
    if (latest_ns < call->deadline_ns) { call->deadline_ns = latest_ns; }
}

static bool has_consent(struct admin_call *call) {
    return !node_init_awaits_consent(call->admin->node);
}

static void propose_founding(struct admin_call *call) {
    const Lightcone__V1__ClusterInitRequest *request = (const void *)call->request;
    struct err err;
    const enum status st = node_init_propose(call->admin->node, request->replicas, &err);
    if (st != STATUS_OK) {
        admin__fail(call, st, st == STATUS_INVALID_ARGUMENT ? "replicas" : NULL, err.message);
        return;
    }
    admin__wait_before(call, has_consent, found);
}

static bool has_heard_seeds(struct admin_call *call) {
    const Lightcone__V1__ClusterInitRequest *request = (const void *)call->request;
    return !node_init_waits(call->admin->node, request->replicas);
}

void admin__cluster_init(struct admin_call *call) {
    admin__wait_before(call, has_heard_seeds, propose_founding);
}

static bool is_alive(const struct admin_call *call, struct node_id id) {
    return node_verdict_is_alive(call->admin->node, id);
}

static bool is_gone(const struct catalog *catalog, uint32_t position) {
    return catalog_node_at(catalog, position)->state == CATALOG_NODE_DECOMMISSIONED;
}

static void fill_liveness(struct admin_call *call, const struct catalog *catalog,
                          Lightcone__V1__ClusterStatusResponse *response) {
    response->away = admin__alloc(call, catalog_node_count(catalog) * sizeof(*response->away));
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id id = catalog_node_at(catalog, i)->id;
        if (is_gone(catalog, i)) { continue; }
        response->node_count++;
        if (!is_alive(call, id)) { response->away[response->n_away++] = id.v; }
    }
    response->node_live_count = response->node_count - (uint32_t)response->n_away;
    if (!is_alive(call, (struct node_id){response->catalog_leader})) {
        response->catalog_leader = 0;
    }
    response->leaderless = admin__alloc(call, LEADERLESS_MAX * sizeof(*response->leaderless));
    struct node_hearing hearing;
    node_health_hearing(admin__core(call), &hearing);
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (node_health_is_led(admin__core(call), &hearing, shard) ||
            catalog_shard_is_deleted(catalog, shard)) {
            continue;
        }
        if (shard->id.v == SHARD_CATALOG.v) { response->catalog_leader = 0; }
        if (response->shard_leaderless_count++ < LEADERLESS_MAX) {
            response->leaderless[response->n_leaderless++] = shard->id.v;
        }
    }
}

static void add_spoken(struct admin_call *call, const struct catalog *catalog,
                       Lightcone__V1__ClusterStatusResponse *response) {
    const uint32_t count = catalog_node_count(catalog);
    response->spoken_versions = admin__alloc(call, count * sizeof(*response->spoken_versions));
    for (uint32_t i = 0; i < count; i++) {
        const struct node_id node = catalog_node_at(catalog, i)->id;
        if (is_gone(catalog, i)) { continue; }
        Lightcone__V1__SpokenVersion *item = ADMIN_NEW(call, spoken_version);
        item->node = node.v;
        item->cluster_version = admin__spoken_version(call, node);
        response->spoken_versions[response->n_spoken_versions++] = item;
    }
}

// Each shard is told of by its leader alone.
static void fill_incomplete(struct admin_call *call, struct node_core *core,
                            Lightcone__V1__ClusterStatusResponse *response) {
    const struct catalog *catalog = node_core_catalog(core);
    struct node_id nodes[RAFT_MEMBERS_MAX];
    response->incomplete = admin__alloc(call, INCOMPLETE_MAX * sizeof(*response->incomplete));
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct replica *replica =
            replica_table_find(node_core_table(core), catalog_shard_at(catalog, i)->id);
        const uint32_t count = replica == NULL ? 0 : replica_incomplete(replica, nodes);
        for (uint32_t n = 0; n < count && response->n_incomplete < INCOMPLETE_MAX; n++) {
            Lightcone__V1__IncompleteReplica *out = ADMIN_NEW(call, incomplete_replica);
            out->shard = replica_shard(replica).v;
            out->node = nodes[n].v;
            response->incomplete[response->n_incomplete++] = out;
        }
    }
}

struct findings {
    struct admin_call *call;
    Lightcone__V1__ClusterStatusResponse *response;
};

static void add_finding(void *ctx, const struct node_finding *finding) {
    const struct findings *self = ctx;
    Lightcone__V1__HealthFinding *out = ADMIN_NEW(self->call, health_finding);
    out->check = admin__text(self->call, finding->check);
    out->severity = admin__text(self->call, finding->severity);
    out->text = admin__text(self->call, finding->text);
    out->command = admin__text(self->call, finding->command);
    out->until_s = finding->until_s;
    ASSERT(self->response->n_findings < NODE_FINDINGS_MAX);
    self->response->findings[self->response->n_findings++] = out;
}

// Every caller learns that the node is isolated, so that it can turn to another.
static void fill_verdict(struct admin_call *call, Lightcone__V1__ClusterStatusResponse *out) {
    const Lightcone__V1__ClusterStatusRequest *request = (const void *)call->request;
    struct findings findings = {call, out};
    struct node_verdict verdict = {
        .local = request->health == LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_NODE,
        .is_brief = request->health == LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_UNSPECIFIED ||
                    !admin__oversees(call),
        .asked_ns = call->asked_ns,
        .found = add_finding,
        .ctx = &findings};
    struct node_summary survey;
    if (!verdict.is_brief) { node_summary_take(admin__core(call), &survey); }
    out->findings = admin__alloc(call, NODE_FINDINGS_MAX * sizeof(*out->findings));
    node_verdict_check(&verdict, call->admin->node, &survey);
    if (!verdict.is_brief) { out->health = admin__text(call, node_verdict_name(&verdict)); }
}

static void fill_state(struct admin_call *call, Lightcone__V1__ClusterStatusResponse *out) {
    struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_descriptor *group =
        shard_map_by_id(catalog_shard_map(catalog), SHARD_CATALOG);
    out->catalog_version = catalog_version(catalog);
    char key_id[NODE_KEY_ID_SIZE];
    out->encryption_key_id = admin__text(call, node_encryption_key_id(call->admin->node, key_id));
    add_spoken(call, catalog, out);
    out->catalog_leader = group != NULL && group->term != 0 ? group->leader.v : 0;
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *it = catalog_keyspace_at(catalog, i);
        const bool is_first =
            !shard_is_home(it->id) || catalog_siblings(catalog, it->id).keyspaces[0] == it->id;
        out->keyspace_count += is_first && !catalog_keyspace_is_deleted(it);
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        out->shard_count += !catalog_shard_is_deleted(catalog, catalog_shard_at(catalog, i));
    }
    fill_liveness(call, catalog, out);
    fill_incomplete(call, admin__core(call), out);
    admin__remarks(call, out);
}

// Every command begins with this call, so any user learns the versions. The rest is an operator's.
static void reply_status(struct admin_call *call) {
    Lightcone__V1__ClusterStatusResponse response = LIGHTCONE__V1__CLUSTER_STATUS_RESPONSE__INIT;
    response.version = admin__text(call, RELEASE_VERSION);
    struct node_core *core = admin__core(call);
    if (core != NULL) {
        const struct catalog *catalog = node_core_catalog(core);
        response.cluster_id = cluster_id_field(call);
        response.initialized = true;
        // After a join or a restart, the catalog may lag behind the version in the node's identity.
        response.cluster_version =
            (uint32_t)max_u64(catalog_cluster_version(catalog), node_core_cluster_version(core));
        if (admin__sees_catalog(call)) { fill_state(call, &response); }
        fill_verdict(call, &response);
        response.hlc = hlc_peek(node_core_hlc(core), node_core_wall_us(core)).v;
        response.served_by = node_self(call->admin->node)->id.v;
    }
    admin__reply(call, &response.base);
}

static void catalog_answered(struct node_status_call *status,
                             const struct node_replica_status *items, uint32_t count) {
    struct admin_call *call =
        (struct admin_call *)(void *)((char *)status - offsetof(struct admin_call, status));
    for (uint32_t i = 0; i < count; i++) {
        if (!node_id_equal(items[i].node, status->members.leader)) { continue; }
        router_on_leader(node_core_router(admin__core(call)), SHARD_CATALOG, items[i].node,
                         items[i].frontiers.term);
    }
    reply_status(call);
}

// A node without a replica of the catalogue has only a routing hint of its leader, so it asks.
static void find_catalog_leader(struct admin_call *call) {
    struct node_core *core = admin__core(call);
    if (replica_table_find(node_core_table(core), SHARD_CATALOG) == NULL) {
        call->status = (struct node_status_call){.shard = SHARD_CATALOG, .done = catalog_answered};
        if (node_core_shard_status(core, &call->status) == STATUS_OK) { return; }
    }
    reply_status(call);
}

static bool is_fresh(struct admin_call *call) {
    return node_verdict_is_fresh(call->admin->node, call->asked_ns);
}

void admin__cluster_status(struct admin_call *call) {
    const Lightcone__V1__ClusterStatusRequest *request = (const void *)call->request;
    if (request->health != LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_CLUSTER ||
        admin__core(call) == NULL || !admin__oversees(call)) {
        reply_status(call);
        return;
    }
    call->asked_ns = loop_monotonic_ns();
    admin__wait_before(call, is_fresh, find_catalog_leader);
}

static void fill_health(struct admin_call *call, Lightcone__V1__Node *out) {
    const struct operations_health health =
        node_core_health_of(admin__core(call), (struct node_id){out->id});
    if (health.boot == 0) { return; }
    const char *state = operations_is_impaired(&health) ? "slow" : "ok";
    if (health.fault == OPERATIONS_FAULT_CORRUPT) { state = "corrupt"; }
    out->disk_state = admin__text(call, operations_is_full(&health) ? "full" : state);
    out->disk_free_percent = health.free_percent;
    const struct operations *operations = node_core_operations(admin__core(call));
    if (operations != NULL) {
        out->loop_busy_percent = operations_busy_percent(operations, (struct node_id){out->id});
    }
    const char *fault = node_core_clock_fault(admin__core(call), (struct node_id){out->id});
    out->clock_state = admin__text(call, fault != NULL ? fault : "ok");
}

void admin__node_list(struct admin_call *call) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__NodeListResponse response = LIGHTCONE__V1__NODE_LIST_RESPONSE__INIT;
    response.nodes = admin__alloc(call, catalog_node_count(catalog) * sizeof(*response.nodes));
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (is_gone(catalog, i)) { continue; }
        Lightcone__V1__Node *out = admin__node(call, node);
        response.nodes[response.n_nodes++] = out;
        if (is_alive(call, node->id)) {
            fill_health(call, out);
            continue;
        }
        if (node->state == CATALOG_NODE_LIVE) {
            out->state = LIGHTCONE__V1__NODE_STATE__NODE_STATE_SUSPECT;
        }
        const uint64_t silent_ms = node_health_silence_ns(admin__core(call), node->id) / 1000000;
        out->silent_ms = silent_ms > 0 ? silent_ms : 1;
    }
    admin__reply(call, &response.base);
}

static bool is_blocked(const struct admin *admin, uint32_t node) {
    for (uint32_t i = 0; i < admin->blocked_count; i++) {
        if (admin->blocked[i] == node) { return true; }
    }
    return false;
}

static Lightcone__V1__PeerLink *link_of(struct admin_call *call, const struct support_peer *peer) {
    struct node_core *core = admin__core(call);
    Lightcone__V1__PeerLink *link = ADMIN_NEW(call, peer_link);
    uint64_t now = loop_monotonic_ns();
    uint64_t until = support_held_until(node_core_support(core), peer->node, peer->held_epoch);
    struct transport_peer_stats stats = {0};
    if (transport_peer_stats(node_transport(call->admin->node), peer->node, &stats) == STATUS_OK) {
        link->connected = stats.is_up;
    }
    link->node = peer->node.v;
    link->support_remaining_ms = until > now ? (uint32_t)((until - now) / 1000000) : 0;
    link->support_duration_ms = (uint32_t)(peer->held_duration_ns / 1000000);
    link->round_trip_us = peer->round_trip_ns / 1000;
    link->distance_us = (distance_ns(&peer->distance) + 999) / 1000;
    link->wall_offset_us = peer->wall_offset_us;
    link->blocked = is_blocked(call->admin, peer->node.v);
    return link;
}

struct tally {
    const struct catalog *catalog;
    uint64_t replicas;
    uint64_t leaders;
};

static void tally_replica(void *ctx, struct replica *replica) {
    struct tally *tally = ctx;
    tally->replicas++;
    // Like the shard count of the cluster's status, this leaves out deleted keyspaces.
    const struct shard_descriptor *shard = catalog_shard(tally->catalog, replica_shard(replica));
    tally->leaders += replica_is_leader(replica) &&
                      (shard == NULL || !catalog_shard_is_deleted(tally->catalog, shard));
}

// LIMIT: a node answers for itself only; the command asks each node at its own address.
void admin__node_show(struct admin_call *call) {
    const Lightcone__V1__NodeShowRequest *request = (const void *)call->request;
    struct node_core *core = admin__core(call);
    const struct catalog_node *self = node_self(call->admin->node);
    if (request->node != 0 && request->node != self->id.v) {
        admin__fail(call, STATUS_NOT_FOUND, "node", "send this request directly to that node");
        return;
    }
    struct tally tally = {.catalog = node_core_catalog(core)};
    replica_table_each(node_core_table(core), tally_replica, &tally);
    struct router_stats stats = router_stats(node_core_router(core));
    const struct support *support = node_core_support(core);
    struct node_disk_status disk;
    node_core_disk(core, &disk);
    Lightcone__V1__NodeShowResponse response = LIGHTCONE__V1__NODE_SHOW_RESPONSE__INIT;
    const struct catalog_node *known = catalog_node(node_core_catalog(core), self->id);
    response.node = admin__node(call, known != NULL ? known : self);
    response.uptime_ms = node_uptime_ms(call->admin->node);
    response.replica_count = tally.replicas;
    response.leader_count = tally.leaders;
    response.calls_in_flight = stats.in_flight;
    response.calls_total = stats.calls;
    response.overloaded_total = stats.overloaded;
    response.hlc = hlc_peek(node_core_hlc(core), node_core_wall_us(core)).v;
    response.version = admin__text(call, RELEASE_VERSION);
    response.disk_healthy = disk.state == NODE_DISK_OK;
    const bool full = replica_table_room(node_core_table(core)) != REPLICA_ROOM_ENOUGH;
    const struct node_space space = node_metrics_space(call->admin->node);
    const char *state =
        node_corruption_is_present(core) ? "corrupt" : node_disk_state_text(disk.state);
    response.disk_state = admin__text(call, full && disk.state == NODE_DISK_OK ? "full" : state);
    response.disk_free_bytes = space.free_size;
    response.disk_reserve_bytes = space.reserve_size;
    response.store_bytes = space.stores_size;
    response.disk_last_sync_us = disk.last_ns / 1000;
    response.disk_worst_sync_us = disk.worst_ns / 1000;
    response.disk_pending_sync_us = disk.pending_ns / 1000;
    const struct replica_debt_status debt = replica_table_debt(node_core_table(core));
    response.write_state = admin__text(call, full ? "refused" : debt.state);
    response.debt_percent = debt.debt / 10;
    response.traffic = admin__traffic(call);
    response.skew_state = admin__skew_state(core);
    response.peers = admin__alloc(call, support->peer_count * sizeof(*response.peers));
    for (uint32_t i = 0; i < support->peer_count; i++) {
        response.peers[response.n_peers++] = link_of(call, &support->peers[i]);
    }
    admin__reply(call, &response.base);
}

void admin__dev_block(struct admin_call *call) {
    const Lightcone__V1__DevBlockRequest *request = (const void *)call->request;
    struct admin *admin = call->admin;
    if (!admin->dev) {
        admin__fail(call, STATUS_FAILED_PRECONDITION, NULL,
                    "only nodes started with `dev: true` can be partitioned");
        return;
    }
    if (request->n_nodes > SUPPORT_PEERS_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "nodes", "too many nodes");
        return;
    }
    struct transport *transport = node_transport(admin->node);
    for (uint32_t i = 0; i < admin->blocked_count; i++) {
        (void)!transport_block(transport, (struct node_id){admin->blocked[i]}, false, false);
    }
    admin->blocked_count = 0;
    enum status st = STATUS_OK;
    for (size_t i = 0; i < request->n_nodes && st == STATUS_OK; i++) {
        st = transport_block(transport, (struct node_id){request->nodes[i]},
                             !request->allow_inbound, !request->allow_outbound);
        admin->blocked[admin->blocked_count++] = request->nodes[i];
    }
    if (st != STATUS_OK) {
        admin__fail(call, st, "nodes", status_text(st));
        return;
    }
    Lightcone__V1__DevBlockResponse response = LIGHTCONE__V1__DEV_BLOCK_RESPONSE__INIT;
    admin__reply(call, &response.base);
}
