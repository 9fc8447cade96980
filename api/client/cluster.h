// SPDX-License-Identifier: Apache-2.0
// cluster.h - the ID of the cluster that a client has reached first.
// Invariants: once known, the ID never changes.
// Ownership:  reference-counted; it must outlive the calls that it has opened.
// Thread:     any.
// See:        api/client/README.md "One cluster"
#pragma once

#include "dataplane/base/bytes.h"

#include <grpc/grpc.h>

enum { LC_CLUSTER_ID_SIZE = 16 };
#define LC_FOREIGN "the node belongs to another cluster than the one that was reached first"

struct lc_cluster;

// Returns a new cluster, or the one of lc_share_cluster.
struct lc_cluster *lc__cluster_acquire(void);
void lc__cluster_release(struct lc_cluster *self);
// Returns false if a node with this ID belongs to another cluster. Adopts the first ID. An empty
// one, from a node that has not joined, is admitted.
bool lc__cluster_admits(struct lc_cluster *self, struct slice id);
// Returns the operation that opens a call, with `lightcone-cluster` if the ID is known.
grpc_op lc__cluster_open(struct lc_cluster *self);
