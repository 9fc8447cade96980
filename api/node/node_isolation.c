// SPDX-License-Identifier: Apache-2.0
// A node cannot tell peers that are down from peers that it is cut off from. So one that is left in
// a minority blames no other node, and never advises an unsafe recovery: that would split a cluster
// whose majority is still serving.
#include "api/node/node_internal.h"
#include "api/node/node_monitor.h"
#include "controlplane/catalog/catalog_host.h"

#include <inttypes.h>
#include <stdio.h>

// Counts hosts, because a host with most of the nodes is cut off as easily as any other.
static bool reaches_majority(struct node *node) {
    const struct catalog *catalog = node_core_catalog(node->core);
    uint8_t host_of[CATALOG_NODES_MAX];
    catalog_hosts(catalog, host_of);
    uint64_t hosts = 0;
    uint64_t reached = 0;
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *member = catalog_node_at(catalog, i);
        if (member->state == CATALOG_NODE_DECOMMISSIONED) { continue; }
        const uint64_t host = UINT64_C(1) << host_of[i];
        hosts |= host;
        if (node_verdict_is_alive(node, member->id)) { reached |= host; }
    }
    return 2 * __builtin_popcountll(reached) > __builtin_popcountll(hosts);
}

bool node_isolation_describe(struct node *node, char out[NODE_ISOLATION_TEXT_SIZE]) {
    const struct shard_descriptor *group =
        catalog_shard(node_core_catalog(node->core), SHARD_CATALOG);
    if (group == NULL || !node_health_is_lost(node->core, group) || reaches_majority(node)) {
        return false;
    }
    (void)snprintf(out, NODE_ISOLATION_TEXT_SIZE,
                   "node %" PRIu32
                   " is isolated: it cannot reach a quorum, and cannot tell whether the other "
                   "nodes are down or still serving; ask another node with --address",
                   node->self.id.v);
    return true;
}
