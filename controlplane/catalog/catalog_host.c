// SPDX-License-Identifier: Apache-2.0
// Names are compared, not resolved, because all nodes must reach the same result without I/O.
#include "controlplane/catalog/catalog_host.h"

#include <string.h>

struct slice catalog_host_name(const struct catalog_node *node) {
    if (node->host[0] != '\0') { return slice_from_string(node->host); }
    const char *colon = strrchr(node->peer_address, ':');
    if (colon == NULL) { return slice_from_string(node->peer_address); }
    const struct slice name = slice_make(node->peer_address, (size_t)(colon - node->peer_address));
    const bool is_local =
        slice_equal(name, SLICE_LITERAL("localhost")) || slice_equal(name, SLICE_LITERAL("[::1]"));
    return is_local ? SLICE_LITERAL("127.0.0.1") : name;
}

struct slice catalog_host_of(const struct catalog *catalog, const struct catalog_node *node) {
    const struct slice name = catalog_host_name(node);
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *other = catalog_node_at(catalog, i);
        if (other->state != CATALOG_NODE_DECOMMISSIONED &&
            !slice_equal(catalog_host_name(other), name)) {
            return name;
        }
    }
    return slice_from_string(node->peer_address);
}

void catalog_hosts(const struct catalog *catalog, uint8_t out[CATALOG_NODES_MAX]) {
    struct slice hosts[CATALOG_NODES_MAX];
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        hosts[i] = catalog_host_of(catalog, catalog_node_at(catalog, i));
        uint8_t first = 0;
        while (first < i && !slice_equal(hosts[first], hosts[i])) {
            first++;
        }
        out[i] = first;
    }
}
