// SPDX-License-Identifier: Apache-2.0
// Distances are rounded, so that jitter rarely gives two clients of one node different homes.
#include "api/homes/homes.h"
#include "api/node/node.h"
#include "api/rpc/rpc.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/support/support.h"

#include <stdio.h>
#include <string.h>

enum { DISTANCE_STEP_NS = 10000000 };

// Returns 0 for the node itself, and UINT64_MAX for a peer that has never responded.
static uint64_t node_distance(struct node *node, struct node_id other) {
    if (other.v == node_self(node)->id.v) { return 0; }
    const uint64_t ns = support_steady_distance_ns(node_core_support(node_core_get(node)), other);
    return ns != 0 ? 1 + ns / DISTANCE_STEP_NS : UINT64_MAX;
}

static uint64_t region_distance(struct node *node, const char *region) {
    const struct catalog *catalog = node_core_catalog(node_core_get(node));
    uint64_t nearest = UINT64_MAX;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *it = catalog_node_at(catalog, i);
        if (strcmp(it->region, region) == 0) {
            nearest = min_u64(nearest, node_distance(node, it->id));
        }
    }
    return nearest;
}

static void sort(struct node *node, struct home_list *list) {
    uint64_t distances[SHARD_HOMES_MAX];
    uint32_t *ids = list->homes.keyspaces;
    for (uint32_t i = 0; i < list->homes.count; i++) {
        const uint32_t id = ids[i];
        const uint32_t number = shard_home_number(id);
        const uint64_t distance =
            (list->initializing >> number & 1) != 0
                ? UINT64_MAX
                : min_u64(region_distance(node, list->regions[number]), UINT64_MAX - 1);
        uint32_t at = i;
        for (; at > 0 && distances[at - 1] > distance; at--) {
            distances[at] = distances[at - 1];
            ids[at] = ids[at - 1];
        }
        distances[at] = distance;
        ids[at] = id;
    }
}

void home_lookup(struct node *node, uint32_t keyspace, struct home_list *out) {
    const struct catalog *catalog = node_core_catalog(node_core_get(node));
    const struct slice name = catalog_base_name(catalog_keyspace_by_id(catalog, keyspace));
    (void)snprintf(out->name, sizeof(out->name), "%.*s", (int)name.size, (const char *)name.data);
    out->homes = catalog_siblings(catalog, keyspace);
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        (void)snprintf(out->regions[number], HOME_NAME_SIZE, "%s",
                       catalog_home_region(catalog, keyspace, number));
    }
    out->initializing = 0;
    for (uint32_t i = 0; i < out->homes.count; i++) {
        const uint32_t id = out->homes.keyspaces[i];
        if (!catalog_home_is_initializing(catalog_keyspace_by_id(catalog, id))) { continue; }
        out->initializing |= (uint16_t)(1U << shard_home_number(id));
    }
    sort(node, out);
    for (uint32_t i = 0; i < out->homes.count; i++) {
        (void)snprintf(out->full_names[i], HOME_NAME_SIZE, "%.63s",
                       catalog_keyspace_by_id(catalog, out->homes.keyspaces[i])->name);
    }
}

uint64_t home_lookup_distances(struct node *node) {
    const struct catalog *catalog = node_core_catalog(node_core_get(node));
    uint64_t hash = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        hash = hash64_u64(hash + node_distance(node, catalog_node_at(catalog, i)->id));
    }
    return hash;
}

void home_lookup_refuse(struct node *node, uint32_t keyspace, struct rpc_call *call) {
    struct home_list list;
    struct home_refs refs;
    struct err err;
    home_lookup(node, keyspace, &list);
    const enum status st = home_wire_refuse(&list, &refs, &err);
    rpc_fail(call, &(struct rpc_error){st, "keyspace", .message = slice_from_string(err.message),
                                       .homes = slice_make(refs.bytes, refs.size)});
}

enum status home_lookup_not_found(struct node *node, struct slice name, struct err *err) {
    struct node_core *core = node_core_get(node);
    const struct shard_homes homes =
        catalog_homes_named(node_core_catalog(core), home_wire_bare_name(name));
    const enum status st = node_core_not_found(core, "keyspace", name, err);
    if (st != STATUS_NOT_FOUND || homes.count == 0) { return st; }
    struct home_list list;
    home_lookup(node, homes.keyspaces[0], &list);
    return home_wire_not_found(&list, err);
}
