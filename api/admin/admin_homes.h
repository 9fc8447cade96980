// SPDX-License-Identifier: Apache-2.0
// admin_homes.h - the parts of admin calls that deal with active-active keyspaces.
// Invariants: what homes must agree on is changed only through their base name.
// Ownership:  results live in the call's arena.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md; tests/cluster/regions/homes_admin_test.py
#pragma once

#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_homes.h"

char *admin__base_name(struct admin_call *call, const struct catalog_keyspace *keyspace);
// INVALID_ARGUMENT: the request names one home, although `what` must be the same in all.
NODISCARD enum status admin__check_all_homes(const struct catalog_keyspace *keyspace,
                                             const char *name, const char *what, struct err *err);
// Like admin__keyspace_of, but a base name finds the first home.
const struct catalog_keyspace *admin__keyspace_or_home(struct admin_call *call, const char *name);
// Fails a call that needs one home if `name` is a base name, and returns whether it did.
bool admin__refuse_base_name(struct admin_call *call, const char *name);
// Fails a call that needs the home's data while it is initializing, and returns whether it did.
bool admin__refuse_initializing(struct admin_call *call, const struct catalog_keyspace *keyspace);
// Copies a request's list of homes; empty = all regions of the cluster.
NODISCARD enum status admin__take_homes(struct admin_call *call, const char *given,
                                        char out[CATALOG_REGIONS_SIZE], struct err *err);
// Returns none for an ordinary keyspace.
Lightcone__V1__Keyspace **admin__homes(struct admin_call *call, uint32_t keyspace,
                                       size_t *out_count);
// Returns the placement warnings of all homes.
char **admin__home_warnings(struct admin_call *call, uint32_t keyspace, size_t *out_count);

// admin_keyspace.c: lists the nodes that new shards should avoid.
uint32_t admin__unfit_nodes(struct admin_call *call, struct node_id out[CATALOG_NODES_MAX]);

// admin_homes_status.c
// Calls `next` once each home has responded or counts as unreachable. `selector` is a home's id,
// the serial number of several, or 0 for all.
void admin__ask_homes(struct admin_call *call, uint32_t selector,
                      void (*next)(struct admin_call *call));
// Returns whether the home has responded since admin__ask_homes.
bool admin__home_responded(struct admin_call *call, uint32_t keyspace);

// admin_homes_change.c: serves a KeyspaceAlter request that has `homes`, `heir` or `force`.
void admin__change_homes(struct admin_call *call, const struct catalog_keyspace *keyspace);
// Serves a KeyspaceRestore request for a removed home.
void admin__restore_home(struct admin_call *call, const struct catalog_keyspace *home);
