// SPDX-License-Identifier: Apache-2.0
// ClusterUnsafeRecover. A confirmation plans again, and proceeds only if the token is the same.
#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/recovery/node_recovery.h"

struct rebuilding {
    struct node_plan plan;  // first
    struct admin_call *call;
    Lightcone__V1__ClusterUnsafeRecoverResponse response;
};

static void describe_order(struct admin_call *call, const struct catalog_rebuild *order,
                           Lightcone__V1__ClusterUnsafeRecoverResponse *out) {
    out->survivor = order->recovery.survivor.v;
    out->token = order->token;
    out->survivors = admin__alloc(call, order->kept.count * sizeof(*out->survivors));
    for (; out->n_survivors < order->kept.count; out->n_survivors++) {
        out->survivors[out->n_survivors] = order->kept.nodes[out->n_survivors].v;
    }
}

static void describe_plan(struct rebuilding *self) {
    const struct node_plan *plan = &self->plan;
    Lightcone__V1__ClusterUnsafeRecoverResponse *out = &self->response;
    const uint32_t count = catalog_keyspace_count(plan->catalog);
    describe_order(self->call, &plan->order, out);
    out->catalog_complete_until = plan->catalog_closed.v;
    out->clock = hlc_from_wall(node_core_machine_time_us(admin__core(self->call))).v;
    if (plan->cluster_version < CLUSTER_VERSION_MIN) { out->upgrades_to = CLUSTER_VERSION_MIN; }
    out->keyspaces = admin__alloc(self->call, count * sizeof(Lightcone__V1__KeyspaceRemains *));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(plan->catalog, i);
        if (catalog_keyspace_is_deleted(keyspace)) { continue; }
        out->keyspaces[out->n_keyspaces++] = admin__remains(self->call, plan, keyspace);
    }
}

// --- Progress ---

static bool has_lost_quorum(const struct catalog *catalog, const struct shard_descriptor *shard) {
    int32_t margin = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (shard->replicas[i].role != SHARD_VOTER) { continue; }
        margin += catalog_node_is_gone(catalog, shard->replicas[i].node) ? -1 : 1;
    }
    return margin <= 0;
}

static Lightcone__V1__KeyspaceRemains *lost_shards_of(struct admin_call *call,
                                                      const struct catalog_keyspace *keyspace,
                                                      uint64_t *lost) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    Lightcone__V1__KeyspaceRemains *out = ADMIN_NEW(call, keyspace_remains);
    out->name = admin__text(call, keyspace->name);
    out->lost_shards = lost;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (admin__shard_keyspace(shard) != keyspace->id) { continue; }
        out->shard_count++;
        if (has_lost_quorum(catalog, shard)) { lost[out->n_lost_shards++] = shard->id.v; }
    }
    return out;
}

static void add_lost_shards(struct admin_call *call,
                            Lightcone__V1__ClusterUnsafeRecoverResponse *out) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const uint32_t count = catalog_keyspace_count(catalog);
    uint64_t *lost = admin__alloc(call, catalog_shard_count(catalog) * sizeof(*lost));
    out->keyspaces = admin__alloc(call, count * sizeof(Lightcone__V1__KeyspaceRemains *));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (catalog_keyspace_is_deleted(keyspace)) { continue; }
        out->keyspaces[out->n_keyspaces] = lost_shards_of(call, keyspace, lost);
        lost += out->keyspaces[out->n_keyspaces++]->n_lost_shards;
    }
}

static bool is_finished(struct admin_call *call) {
    struct node_core *core = admin__core(call);
    return !node_core_is_rebuilding(core) && !node_core_awaits_survivors(core) &&
           node_core_all_hold(core, catalog_version(node_core_catalog(core)));
}

static void reply_progress(struct admin_call *call) {
    Lightcone__V1__ClusterUnsafeRecoverResponse response =
        LIGHTCONE__V1__CLUSTER_UNSAFE_RECOVER_RESPONSE__INIT;
    describe_order(call, &node_cluster(call->admin->node)->rebuild, &response);
    response.finished = is_finished(call);
    if (response.finished) { add_lost_shards(call, &response); }
    admin__reply(call, &response.base);
}

// --- The call ---

static bool is_stored(struct admin_call *call) {
    return node_store_rebuild_result(call->admin->node) != NULL;
}

static void on_stored(struct admin_call *call) {
    const struct rebuilding *self = call->progress;
    const struct err *result = node_store_rebuild_result(call->admin->node);
    if (result == NULL) {
        admin__fail(call, STATUS_DEADLINE_EXCEEDED, NULL,
                    "the recovery request has not been written to disk yet");
    } else if (result->status != STATUS_OK) {
        admin__fail(call, result->status, NULL, result->message);
    } else {
        admin__reply(call, &self->response.base);
    }
}

static void planned(struct node_plan *plan, enum status st, const char *text) {
    struct rebuilding *self = (struct rebuilding *)plan;
    struct admin_call *call = self->call;
    const Lightcone__V1__ClusterUnsafeRecoverRequest *request = (const void *)call->request;
    const bool confirms = plan->confirms;
    if (st == STATUS_OK && confirms && request->confirm != plan->token) {
        st = STATUS_FAILED_PRECONDITION;
        text = "this is not the token of the current plan; review the plan again";
    }
    if (st == STATUS_OK) { describe_plan(self); }
    if (st == STATUS_OK && confirms) { node_store_rebuild(call->admin->node, plan); }
    node_plan_deinit(plan);
    if (st != STATUS_OK) {
        admin__fail(call, st, NULL, text);
    } else if (confirms) {
        admin__wait(call, is_stored, on_stored);
    } else {
        admin__reply(call, &self->response.base);
    }
}

// After another loss of the quorum, the old token must not report success.
static bool is_repeat(struct admin_call *call, uint64_t token) {
    struct node_core *core = admin__core(call);
    const struct shard_descriptor *group = catalog_shard(node_core_catalog(core), SHARD_CATALOG);
    return token != 0 && token == node_cluster(call->admin->node)->rebuild.token &&
           (node_core_is_rebuilding(core) || (group != NULL && !node_health_is_lost(core, group)));
}

void admin__cluster_unsafe_recover(struct admin_call *call) {
    const Lightcone__V1__ClusterUnsafeRecoverRequest *request = (const void *)call->request;
    struct rebuilding *self = admin__alloc(call, sizeof(*self));
    *self = (struct rebuilding){{SHARD_CATALOG, .confirms = request->confirm != 0, .done = planned},
                                call,
                                LIGHTCONE__V1__CLUSTER_UNSAFE_RECOVER_RESPONSE__INIT};
    struct shard_recovery *signature = &self->plan.signature;
    struct err err = {0};
    if (!admin__take_gone(call, request->gone, request->n_gone, &self->plan.gone)) { return; }
    if (is_repeat(call, request->confirm)) {
        admin__wait_before(call, is_finished, reply_progress);
        return;
    }
    if (self->plan.confirms &&
        admin__failed(call,
                      admin__sign_recovery(call, request->by, request->reason, signature, &err),
                      &err)) {
        return;
    }
    signature->since = hlc_from_wall(node_core_machine_time_us(admin__core(call)));
    call->progress = self;
    node_core_plan(admin__core(call), &self->plan);
}
