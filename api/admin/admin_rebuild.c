// SPDX-License-Identifier: Apache-2.0
// ClusterUnsafeRecover. A confirmation plans again, and proceeds only if the token is the same.
#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_clock.h"
#include "controlplane/node/node_health.h"
#include "controlplane/node/node_rebuild.h"

// Returns whether the rebuild left the shard, or the one that must absorb it, to former peers.
static bool was_lost(const struct catalog *catalog, const struct catalog_rebuild *order,
                     const struct shard_descriptor *shard) {
    while (shard->merge == SHARD_MERGE_CEDED) {
        shard = catalog_shard_before(catalog, bytes_slice(shard->start));
    }
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        if (catalog_rebuild_is_former(order, shard->replicas[i].node)) { return true; }
    }
    return false;
}

static Lightcone__V1__KeyspaceRemains *remains_of(struct admin_call *call,
                                                  const struct node_rebuild_plan *plan,
                                                  const struct catalog_keyspace *keyspace,
                                                  uint64_t *lost) {
    Lightcone__V1__KeyspaceRemains *out = admin__alloc(call, sizeof(*out));
    struct hlc_ts closed = HLC_MAX;
    lightcone__v1__keyspace_remains__init(out);
    out->name = admin__text(call, keyspace->name);
    out->lost_shards = lost;
    for (uint32_t i = 0; i < catalog_shard_count(plan->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(plan->catalog, i);
        if (admin__shard_keyspace(shard) != keyspace->id) { continue; }
        out->shard_count++;
        if (plan->shards[i].lost) {
            lost[out->n_lost_shards++] = shard->id.v;
        } else {
            closed = hlc_smaller(closed, plan->shards[i].closed);
        }
    }
    out->complete_until = hlc_equal(closed, HLC_MAX) ? 0 : closed.v;
    return out;
}

static void add_keyspaces(struct admin_call *call, const struct node_rebuild_plan *plan,
                          Lightcone__V1__ClusterUnsafeRecoverResponse *out) {
    const uint32_t count = catalog_keyspace_count(plan->catalog);
    uint64_t *lost = admin__alloc(call, catalog_shard_count(plan->catalog) * sizeof(*lost));
    out->keyspaces = admin__alloc(call, count * sizeof(Lightcone__V1__KeyspaceRemains *));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(plan->catalog, i);
        if (catalog_keyspace_is_deleted(keyspace)) { continue; }
        out->keyspaces[out->n_keyspaces] = remains_of(call, plan, keyspace, lost);
        lost += out->keyspaces[out->n_keyspaces++]->n_lost_shards;
    }
}

static void reply_plan(struct admin_call *call, const struct node_rebuild_plan *plan) {
    Lightcone__V1__ClusterUnsafeRecoverResponse response =
        LIGHTCONE__V1__CLUSTER_UNSAFE_RECOVER_RESPONSE__INIT;
    response.survivor = plan->order.recovery.survivor.v;
    response.token = plan->order.token;
    response.catalog_complete_until = plan->shards[0].closed.v;
    response.clock = hlc_from_wall(node_core_machine_time_us(admin__core(call))).v;
    if (catalog_cluster_version(plan->catalog) < CLUSTER_VERSION_REBUILD) {
        response.upgrades_to = CLUSTER_VERSION_REBUILD;
    }
    add_keyspaces(call, plan, &response);
    admin__reply(call, &response.base);
}

static bool is_finished(struct admin_call *call) {
    const struct node_core *core = admin__core(call);
    return !node_core_is_rebuilding(core) &&
           node_core_cluster_version(core) >= CLUSTER_VERSION_REBUILD;
}

static void reply_progress(struct admin_call *call) {
    const struct catalog_rebuild *order = &node_cluster(call->admin->node)->rebuild;
    Lightcone__V1__ClusterUnsafeRecoverResponse response =
        LIGHTCONE__V1__CLUSTER_UNSAFE_RECOVER_RESPONSE__INIT;
    response.survivor = order->recovery.survivor.v;
    response.token = order->token;
    response.finished = is_finished(call);
    if (response.finished) {
        struct node_rebuild_plan result = {.catalog = node_core_catalog(admin__core(call))};
        const uint32_t count = catalog_shard_count(result.catalog);
        result.shards = admin__alloc(call, count * sizeof(*result.shards));
        for (uint32_t i = 0; i < count; i++) {
            result.shards[i].lost =
                was_lost(result.catalog, order, catalog_shard_at(result.catalog, i));
        }
        add_keyspaces(call, &result, &response);
    }
    admin__reply(call, &response.base);
}

static bool is_stored(struct admin_call *call) {
    return node_store_rebuild_result(call->admin->node) != NULL;
}

static void on_stored(struct admin_call *call) {
    const struct err *result = node_store_rebuild_result(call->admin->node);
    if (result == NULL) {
        admin__fail(call, STATUS_DEADLINE_EXCEEDED, NULL,
                    "the recovery request has not been written to disk yet");
    } else if (result->status != STATUS_OK) {
        admin__fail(call, result->status, NULL, result->message);
    } else {
        reply_progress(call);
    }
}

static enum status confirm(struct admin_call *call, struct catalog_rebuild *order,
                           struct err *err) {
    const Lightcone__V1__ClusterUnsafeRecoverRequest *request = (const void *)call->request;
    if (request->confirm != order->token) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "this is not the token of the current plan; review the plan again");
    }
    const enum status st =
        admin__sign_recovery(call, request->by, request->reason, &order->recovery, err);
    if (st != STATUS_OK) { return st; }
    order->recovery.since = hlc_from_wall(node_core_machine_time_us(admin__core(call)));
    node_store_rebuild(call->admin->node, order);
    admin__wait(call, is_stored, on_stored);
    return STATUS_OK;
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
    struct catalog_gone gone;
    if (!admin__take_gone(call, request->gone, request->n_gone, &gone)) { return; }
    if (is_repeat(call, request->confirm)) {
        admin__wait_before(call, is_finished, reply_progress);
        return;
    }
    struct node_rebuild_plan plan;
    struct err err = {0};
    enum status st = node_core_plan_rebuild(admin__core(call), &gone, &plan, &err);
    if (st == STATUS_OK && request->confirm == 0) {
        reply_plan(call, &plan);
    } else if (st == STATUS_OK) {
        st = confirm(call, &plan.order, &err);
    }
    if (st != STATUS_OK) { admin__fail(call, st, NULL, err.message); }
    node_rebuild_plan_deinit(&plan);
}
