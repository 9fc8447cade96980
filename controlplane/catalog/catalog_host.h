// SPDX-License-Identifier: Apache-2.0
// catalog_host.h - which nodes share a machine, and therefore fail together and have one clock.
// Invariants: host names are cluster-wide, whatever the nodes' regions and zones say.
// Ownership:  a slice is valid for as long as the node that it came from.
// Thread:     pure.
// See:        docs/how-to/deploy.md "Several nodes per machine"
#pragma once

#include "controlplane/catalog/catalog.h"

// Returns the node's `host` setting, or else its peer address without the port.
struct slice catalog_host_name(const struct catalog_node *node);

// Returns the node's failure domain, which is normally its host name. A cluster that runs wholly on
// one machine cannot survive its loss, so there each peer address counts as a host of its own.
struct slice catalog_host_of(const struct catalog *catalog, const struct catalog_node *node);

// Numbers the failure domains: for each node's position, the position of its host's first node.
void catalog_hosts(const struct catalog *catalog, uint8_t out[CATALOG_NODES_MAX]);
