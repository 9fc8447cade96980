// SPDX-License-Identifier: Apache-2.0
// home_lookup.h - the homes of an active-active keyspace, ordered by distance from this node.
// Invariants: the home in the node's region comes first, but initializing homes come last. Nothing
//             needs a catalog quorum.
// Ownership:  results are copies.
// Thread:     the node's loop.
// See:        api/homes/README.md
#pragma once

#include "api/homes/home_wire.h"
#include "api/node/node.h"
#include "api/rpc/rpc.h"

// `keyspace` is any of the homes.
void home_lookup(struct node *node, uint32_t keyspace, struct home_list *out);
// Returns a hash that changes when the order of homes may have changed.
uint64_t home_lookup_distances(struct node *node);
// Fails a call that used the bare name of that keyspace. The caller has checked its grants.
void home_lookup_refuse(struct node *node, uint32_t keyspace, struct rpc_call *call);
// Like node_core_not_found, but lists the homes if the name has the form of one of them.
enum status home_lookup_not_found(struct node *node, struct slice name, struct err *err);
