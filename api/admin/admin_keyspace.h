// SPDX-License-Identifier: Apache-2.0
// admin_keyspace.h - the shared steps of admin calls that change or describe keyspaces.
// Ownership:  state and results live in the call's arena.
// Thread:     the shard loop.
// See:        docs/internals/protocols/restore.md; docs/internals/protocols/active-active.md
#pragma once

#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "txn/fence/fence.h"

// --- The provenance setting and limits ---
// Invariants: only methods that need the cluster's admin role change them, so no tenant can.

// Returns NULL if the keyspace has none.
Lightcone__V1__KeyspaceOptions *admin__options(struct admin_call *call,
                                               const struct catalog_keyspace *keyspace);
// Adds the options of a request, which may be NULL, to the command.
NODISCARD enum status admin__take_options(const Lightcone__V1__KeyspaceOptions *given,
                                          struct catalog_alter_keyspace *out, struct err *err);
// Adds warnings if the keyspace is mostly uncompacted history, or has used 80% of its quota.
void admin__warn_of_size(struct admin_call *call, const struct catalog_keyspace *keyspace,
                         char ***warnings, size_t *count);

// --- Fences, which reach every shard of a keyspace ---
// Invariants: a call is not answered while its job runs.

typedef void (*admin_fence_fn)(struct admin_call *call, const struct fence_result *result);
// Runs the job that `keyspace`, `goal` and `order` describe.
void admin__fence_run(struct admin_call *call, struct fence_config config, admin_fence_fn done);
// Makes new keyspaces reject reads from before call->created. Only `skipped` is set in the result.
void admin__mark_created(struct admin_call *call, struct shard_homes keyspaces,
                         admin_fence_fn done);
// Adds a warning if that has missed a shard.
void admin__warn_unmarked(struct admin_call *call, const struct fence_result *marked,
                          char ***warnings, size_t *count);

// Proposes a checked command as admin__change does. If it gives a restored keyspace its name, or
// replaces another, the shards are prepared first. Sets call->progress.
void admin__alter(struct admin_call *call, const struct catalog_alter_keyspace *command,
                  void (*reply)(struct admin_call *call));
// For `reply`: returns the id of the altered keyspace.
uint32_t admin__altered(const struct admin_call *call);
void admin__add_swap_warnings(struct admin_call *call, Lightcone__V1__KeyspaceAlterResponse *out);

// --- Change feeds ---
// Invariants: only a request with `force` deletes a keyspace that has a feed, or discards its
//             history.

// Fails the call if one of the keyspaces has a feed, and calls `next` otherwise. Overwrites
// call->payload.
void admin__require_no_feeds(struct admin_call *call, struct shard_homes keyspaces,
                             void (*next)(struct admin_call *call));

// --- Active-active keyspaces ---
// Invariants: what homes must agree on is changed only through their base name.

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

// --- What a recovery keeps and loses. The report borrows nothing from the plan ---
// Invariants: the ranges of a keyspace are those of the plan, in key order.

Lightcone__V1__KeyspaceRemains *admin__remains(struct admin_call *call,
                                               const struct node_plan *plan,
                                               const struct catalog_keyspace *keyspace);
