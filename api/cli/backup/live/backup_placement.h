// SPDX-License-Identifier: Apache-2.0
// backup_placement.h - moves an empty keyspace into its regions, on a cluster that cannot create it
// there.
// Invariants: after a successful wait, no replica is outside the regions or on its way out.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/upgrade/upgrade_test.py
#pragma once

#include "api/cli/session/session.h"

// Lowers *replicas to 1 if the regions have too few nodes: the cluster would leave the others
// outside. FAILED_PRECONDITION: they have none.
NODISCARD enum status backup_placement_fit(const struct session *session,
                                           const Lightcone__V1__Policy *policy, uint32_t *replicas,
                                           struct err *err);
// Sets the policy, and waits for its regions. FAILED_PRECONDITION: the replicas do not move.
NODISCARD enum status backup_placement_apply(struct cli *cli, const struct session *session,
                                             const char *keyspace, Lightcone__V1__Policy *policy,
                                             struct err *err);
