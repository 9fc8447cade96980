// SPDX-License-Identifier: Apache-2.0
// ShardMerge records a plan in the catalog, which the placement controller carries out.
#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/operations/operations.h"

#include <inttypes.h>
#include <stdio.h>

void admin__shard_not_found(struct admin_call *call, uint64_t id) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_descriptor *absorbed = catalog_absorbed(catalog, (struct shard_id){id});
    if (absorbed == NULL) {
        admin__not_found(call, "shard", "shard", "");
        return;
    }
    char text[128];
    (void)snprintf(text, sizeof(text),
                   "no such shard: it was merged, and its first key now belongs to shard %" PRIu64,
                   catalog_shard_holding(catalog, bytes_slice(absorbed->start))->id.v);
    admin__fail(call, STATUS_NOT_FOUND, "shard", text);
}

static bool is_done(const struct admin_call *call) {
    const Lightcone__V1__ShardMergeRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_descriptor *left = catalog_shard(catalog, (struct shard_id){request->shard});
    const struct shard_descriptor *right =
        catalog_absorbed(catalog, (struct shard_id){request->right});
    return left != NULL && right != NULL &&
           shard_descriptor_contains(left, bytes_slice(right->start));
}

static void reply(struct admin_call *call) {
    Lightcone__V1__ShardMergeResponse response = LIGHTCONE__V1__SHARD_MERGE_RESPONSE__INIT;
    response.done = is_done(call);
    response.catalog_version = call->version;
    admin__reply(call, &response.base);
}

static enum status check(const struct admin_call *call, const struct shard_descriptor *left,
                         struct err *err) {
    const Lightcone__V1__ShardMergeRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    if (shard_descriptor_is_empty(left)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the catalog holds no user keys and cannot be merged");
    }
    const struct shard_descriptor *right = catalog_right_neighbor(catalog, left);
    if (right == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard %" PRIu64 " is the last of its keyspace and has no right neighbor",
                       left->id.v);
    }
    const enum status st = catalog_plan_merge_check(catalog, right->id, right->epoch, err);
    if (st != STATUS_OK) { return st; }
    if (right->id.v != request->right) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the right neighbor of shard %" PRIu64 " is shard %" PRIu64 ", not %" PRIu64,
                       left->id.v, right->id.v, request->right);
    }
    return operations_check_merge(node_core_operations(admin__core(call)), right, err);
}

static void plan(struct admin_call *call) {
    const Lightcone__V1__ShardMergeRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_descriptor *left = catalog_shard(catalog, (struct shard_id){request->shard});
    struct err err;
    if (left == NULL) {
        admin__shard_not_found(call, request->shard);
    } else if (is_done(call)) {
        call->version = catalog_version(catalog);
        reply(call);
    } else if (!admin__failed(call, check(call, left, &err), &err)) {
        const struct shard_descriptor *right = catalog_right_neighbor(catalog, left);
        struct codec_writer w = codec_rewrite(&call->payload);
        catalog_plan_merge_encode(&w, right->id, right->epoch);
        admin__change(call, reply);
    }
}

static bool is_reported(struct catalog *catalog, struct shard_id id) {
    const struct shard_descriptor *routed = shard_map_by_id(catalog_shard_map(catalog), id);
    const struct shard_descriptor *listed = catalog_shard(catalog, id);
    return routed == NULL || (listed != NULL && listed->epoch == routed->epoch);
}

// ShardList shows a split or merge a moment before the catalog does.
static bool is_current(struct admin_call *call) {
    const Lightcone__V1__ShardMergeRequest *request = (const void *)call->request;
    struct catalog *catalog = node_core_catalog(admin__core(call));
    return is_reported(catalog, (struct shard_id){request->shard}) &&
           is_reported(catalog, (struct shard_id){request->right}) &&
           node_core_has_heartbeats(admin__core(call));
}

void admin__shard_merge(struct admin_call *call) {
    admin__wait_before(call, is_current, plan);
}
