// SPDX-License-Identifier: Apache-2.0
// admin_remains.h - reports what a recovery keeps and loses.
// Invariants: the ranges of a keyspace are those of the plan, in key order.
// Ownership:  messages live in the call's arena, and borrow nothing from the plan.
// Thread:     the shard loop.
// See:        docs/how-to/disaster-recovery.md; tests/cluster/recovery/rebuild_test.py
#pragma once

#include "api/admin/admin_internal.h"
#include "controlplane/node/recovery/node_recovery.h"

Lightcone__V1__KeyspaceRemains *admin__remains(struct admin_call *call,
                                               const struct node_plan *plan,
                                               const struct catalog_keyspace *keyspace);
