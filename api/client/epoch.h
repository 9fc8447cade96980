// SPDX-License-Identifier: Apache-2.0
// epoch.h - detects that all nodes were reset to older copies of their files.
// Invariants: a client that outlives a reset is refused with the reason WRONG_CLUSTER, and must be
//             opened again. An unsafe recovery is no reset: all earlier epochs stay valid.
// Ownership:  arguments are borrowed.
// Thread:     any; the check waits, so not in a callback.
// See:        controlplane/catalog/catalog_epoch_list.h
#pragma once

#include "api/client/lightcone.h"

// Returns the newest epoch that the client has seen, or 0. Epochs ascend, and
// have up to 63 bits.
uint64_t lc_client_epoch(struct lc_client *self);

// Asks a node, unless the epoch is 0. Returns OK if the cluster's history contains the epoch,
// WRONG_CLUSTER if all nodes were reset since, and a transient error if that cannot be decided now.
NODISCARD enum status lc_client_check_epoch(struct lc_client *self, uint64_t epoch,
                                            struct err *err);
