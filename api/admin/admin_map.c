// SPDX-License-Identifier: Apache-2.0
// MapGet: what a client needs to route requests. Shard boundaries are keys, so a caller that is not
// an operator gets only the shards with keys that it may read, cut down to those keys.
#include "api/admin/admin_access.h"

static ProtobufCBinaryData full_key(struct admin_call *call, uint32_t keyspace, struct slice key) {
    uint8_t *full = admin__alloc(call, SHARD_KEYSPACE_PREFIX_SIZE + key.size);
    return (ProtobufCBinaryData){shard_full_key(keyspace, key, full).size, full};
}

// Returns NULL for a shard that the caller has no use for.
static Lightcone__V1__Shard *shard_shown(struct admin_call *call, const struct access_view *view,
                                         const struct shard_descriptor *shard) {
    if (access_view_oversees(view)) { return admin__shard(call, shard); }
    // The catalog's shard shows a backup that the map omits no keyspace.
    if (admin__shard_keyspace(shard) == 0) {
        return access_view_sees_catalog(view) ? admin__shard(call, shard) : NULL;
    }
    struct access_span range =
        access_span_of_range(bytes_slice(shard->start), bytes_slice(shard->end));
    if (!access_view_clip(view, &range)) { return NULL; }
    Lightcone__V1__Shard *out = admin__shard(call, shard);
    out->start = full_key(call, range.keyspace, range.start);
    if (range.end.size > 0) { out->end = full_key(call, range.keyspace, range.end); }
    return out;
}

static void fill(struct admin_call *call, const struct access_view *view, uint64_t since,
                 Lightcone__V1__MapGetResponse *out) {
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    // Leader hints do not change the catalog's version, so all shards are returned, whatever
    // version the request has.
    out->shards = admin__alloc(call, catalog_shard_count(catalog) * sizeof(Lightcone__V1__Shard *));
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        Lightcone__V1__Shard *shard = shard_shown(call, view, catalog_shard_at(catalog, i));
        if (shard != NULL) { out->shards[out->n_shards++] = shard; }
    }
    out->nodes = admin__alloc(call, catalog_node_count(catalog) * sizeof(Lightcone__V1__Node *));
    const bool routes = out->n_shards > 0 || access_view_sees_catalog(view);
    for (uint32_t i = 0; routes && i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node->version > since) { out->nodes[out->n_nodes++] = admin__node(call, node); }
    }
    out->keyspaces =
        admin__alloc(call, catalog_keyspace_count(catalog) * sizeof(Lightcone__V1__Keyspace *));
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        if (keyspace->version > since && !catalog_keyspace_is_deleted(keyspace) &&
            access_view_shows(view, keyspace->id)) {
            out->keyspaces[out->n_keyspaces++] = admin__keyspace(call, keyspace);
        }
    }
}

void admin__map_get(struct admin_call *call) {
    const Lightcone__V1__MapGetRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct join_cluster *cluster = node_cluster(call->admin->node);
    Lightcone__V1__MapGetResponse response = LIGHTCONE__V1__MAP_GET_RESPONSE__INIT;
    response.version = catalog_version(catalog);
    response.cluster_id =
        (ProtobufCBinaryData){sizeof(cluster->cluster.v), (uint8_t *)cluster->cluster.v};
    struct access_view view;
    access_view_open(&view, call->call);
    // A new grant may show what is older than the version asked from.
    const bool may_show_more =
        !access_view_is_free(&view) && request->since_version < catalog_auth_version(catalog);
    fill(call, &view, may_show_more ? 0 : request->since_version, &response);
    access_view_close(&view);
    admin__reply(call, &response.base);
}
