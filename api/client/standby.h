// SPDX-License-Identifier: Apache-2.0
// standby.h - finds another node for one that is not serving, or that has declined a request.
// Invariants: I1 a node is replaced only while another is known to serve. I2 without routing, only
//             an address that the caller has named can stand in for another such address.
// Ownership:  the state lives in the client's nodes.
// Thread:     the client's mutex is held.
// See:        api/client/README.md "Choosing a node"; tests/clients/conformance/connection_test.py
#pragma once

#include "api/client/client_internal.h"

// Returns whether the node is not serving, and another can stand in for it.
bool lc__standby_replaces(const struct lc_node *node);
// Records a health check. If the node has stopped serving, others must answer again to stand in.
// Only on the client's thread; releases the mutex meanwhile.
void lc__standby_checked(struct lc_node *node, bool serving);
// Returns the node to try after this one has declined a request: the nearest, preferably one that
// is known to serve. It is the same node if there is no other.
struct lc_node *lc__standby_next(struct lc_node *node, uint64_t now_ns);
// Records that a call for this keyspace timed out. Takes the mutex.
void lc__standby_timed_out(struct lc_node *node, uint32_t keyspace);
// Returns the node, or another if the keyspace recently timed out there. A partitioned node passes
// health checks while it serves any shard, and may be the only one that reaches another keyspace.
struct lc_node *lc__standby_for(struct lc_node *node, uint32_t keyspace);
// Checks the health of a node in doubt, and connects to others if it is not serving. Only on the
// client's thread; releases the mutex meanwhile.
void lc__standby_tick(struct lc_node *node, uint64_t now_ns);
// If the node's address is a name, adds a node for each of its addresses, over several calls.
void lc__standby_resolve(struct lc_node *node, uint64_t now_ns);
