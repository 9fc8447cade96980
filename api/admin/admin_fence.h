// SPDX-License-Identifier: Apache-2.0
// admin_fence.h - steps of admin calls that reach every shard of a keyspace.
// Invariants: a call is not answered while its job runs.
// Ownership:  state lives in the call's arena.
// Thread:     the shard loop.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/fence_test.py
#pragma once

#include "api/admin/admin_internal.h"
#include "txn/fence/fence.h"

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
