// SPDX-License-Identifier: Apache-2.0
// NodePurge: one poll of this node's part of a purge.
#include "api/admin/admin_internal.h"
#include "api/node/node_rewrite.h"
#include "controlplane/catalog/catalog_boundaries.h"

#include <string.h>

struct listing {
    struct admin_call *call;
    Lightcone__V1__KeyspaceBoundaries *out;
};

static void count_boundary(void *ctx, struct slice key) {
    (void)key;
    (*(size_t *)ctx)++;
}

static void add_boundary(void *ctx, struct slice key) {
    const struct listing *self = ctx;
    uint8_t *copy = memcpy(admin__alloc(self->call, key.size), key.data, key.size);
    self->out->keys[self->out->n_keys++] = (ProtobufCBinaryData){key.size, copy};
}

static void list_boundaries(struct admin_call *call, const struct apply_purge_scope *scope,
                            Lightcone__V1__NodePurgeResponse *response) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    response->boundaries = admin__alloc(call, scope->count * sizeof(void *));
    for (uint32_t i = 0; i < scope->count; i++) {
        const uint32_t id = scope->keyspaces[i];
        struct listing listing = {call, ADMIN_NEW(call, keyspace_boundaries)};
        size_t count = 0;
        catalog_each_boundary(catalog, id, count_boundary, &count);
        listing.out->keyspace_id = id;
        listing.out->keyspace = admin__text(call, catalog_keyspace_by_id(catalog, id)->name);
        listing.out->keys = admin__alloc(call, count * sizeof(*listing.out->keys));
        catalog_each_boundary(catalog, id, add_boundary, &listing);
        response->boundaries[response->n_boundaries++] = listing.out;
    }
}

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
    if (request->list_boundaries) { list_boundaries(call, &purge.scope, &response); }
    response.waiting_for = err.message;
    response.now = hlc_now(node_core_hlc(core), node_core_wall_us(core)).v;
    response.removal_version = catalog_removal_version(node_core_catalog(core));
    admin__reply(call, &response.base);
}
