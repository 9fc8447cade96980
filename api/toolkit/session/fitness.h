// SPDX-License-Identifier: Apache-2.0
// fitness.h - whether a node is a good place for a replica or a leader, according to the node list.
// Invariants: advice only; a node that is not listed, or whose disk is unknown, counts as fit.
// Ownership:  results point into the list, or are constants.
// Thread:     one.
// See:        docs/how-to/placement.md "Placement"; tests/cluster/admin/keyspace_test.py
#pragma once

#include "api/toolkit/session/session.h"

// Returns NULL if the node is not listed.
const Lightcone__V1__Node *fitness_find(const Lightcone__V1__NodeListResponse *list, uint32_t id);
// Returns a phrase such as "has a full disk", or NULL for a fit node.
const char *fitness_problem(const Lightcone__V1__Node *node);
// Prints a warning, which ends with the consequence, for each of the nodes that is unfit.
void fitness_warn(struct cli *cli, const uint32_t *ids, size_t count, const char *consequence);
