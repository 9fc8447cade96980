// SPDX-License-Identifier: Apache-2.0
// operations_merge.h - the controller's part in a merge: equal members, then a request to cede.
// Invariants: a shard has at most one request in flight from this node; a planned merge that stays
//             blocked is canceled; a ceded shard is never given up.
// Ownership:  values; texts are copied.
// Thread:     as in operations.h.
// See:        controlplane/operations/README.md;
//             tests/unit/controlplane/operations/operations_merge_test.c
#pragma once

#include "controlplane/operations/operations.h"

// Records the answer to one of operations_orders.cedes. Each of them must be answered.
void operations_cede_answered(struct operations *self, struct shard_id shard, enum status status,
                              struct slice detail, uint64_t now_ns);
// Adds the latest refusals to a heartbeat, so that every node can explain a blocked merge.
void operations_add_refusals(const struct operations *self, struct operations_beat *beat);
// Checks that a merge of `right` into its left neighbor could start now, and would last.
NODISCARD enum status operations_check_merge(const struct operations *self,
                                             const struct shard_descriptor *right, struct err *err);
