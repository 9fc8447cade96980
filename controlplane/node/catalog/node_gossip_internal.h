// SPDX-License-Identifier: Apache-2.0
// node_gossip_internal.h - the state that node_gossip.c and node_freshness.c share.
#pragma once

#include "controlplane/node/catalog/node_gossip.h"

struct node_gossip {
    struct node_gossip_config config;
    uint64_t told_version;  // the latest catalog version that this node has reported
    uint64_t grants_synced;
    struct node_heard heard[CATALOG_NODES_MAX];
    uint32_t heard_count;
    uint64_t waiting_since_ns;  // for `current`
    bool current;               // the catalog is as new as the peers report
    bool was_confirmed;         // and a quorum has said so since the start
    uint64_t isolated_ns;       // when it last heard no quorum of the catalog; 0 = it has caught up
};

// Call it before a peer counts as heard.
void node_gossip__update_freshness(struct node_gossip *self);
