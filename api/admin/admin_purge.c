// SPDX-License-Identifier: Apache-2.0
// NodePurge: one poll of this node's part of a purge.
#include "api/admin/admin_internal.h"
#include "api/node/node_rewrite.h"

void admin__node_purge(struct admin_call *call) {
    const Lightcone__V1__NodePurgeRequest *request = (const void *)call->request;
    struct node_core *core = admin__core(call);
    struct node_rewrite_request purge = {
        {.before = {request->before}}, request->removal_version, request->rewrite};
    if (request->n_keyspace_ids > APPLY_PURGE_KEYSPACES_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "keyspace_ids",
                    "at most 64 keyspaces or homes can be purged at once");
        return;
    }
    bool has_deleted_topics = false;
    for (size_t i = 0; i < request->n_keyspace_ids; i++) {
        const struct catalog_keyspace *keyspace =
            catalog_keyspace_by_id(node_core_catalog(core), request->keyspace_ids[i]);
        if (keyspace == NULL) {
            admin__not_found(call, "keyspace_ids", "keyspace", "");
            return;
        }
        has_deleted_topics |= catalog_has_deleted_topics(keyspace);
        purge.scope.keyspaces[purge.scope.count++] = keyspace->id;
    }
    struct err err = {0};
    Lightcone__V1__NodePurgeResponse response = LIGHTCONE__V1__NODE_PURGE_RESPONSE__INIT;
    if (!node_core_was_confirmed(core)) {
        (void)err_set(&err, STATUS_UNAVAILABLE, "its copy of the catalog may be out of date");
    } else if (has_deleted_topics && !request->rewrite && node_core_is_clearing_topics(core)) {
        (void)err_set(&err, STATUS_UNAVAILABLE, "removing the messages of deleted topics");
    } else {
        response.done =
            request->before == 0 || node_rewrite_poll(call->admin->node, &purge, &err) == STATUS_OK;
    }
    response.waiting_for = err.message;
    response.now = hlc_now(node_core_hlc(core), node_core_wall_us(core)).v;
    response.removal_version = catalog_removal_version(node_core_catalog(core));
    admin__reply(call, &response.base);
}
