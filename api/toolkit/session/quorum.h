// SPDX-License-Identifier: Apache-2.0
// quorum.h - prefers a node that has a quorum to one that reports that it is isolated.
// Invariants: addresses are only reordered, and only if another node answers and is not isolated.
// Ownership:  responses belong to the arena.
// Thread:     the command's.
// See:        api/node/node_isolation.c; tests/cluster/cli/isolation_test.py
#pragma once

#include "api/toolkit/session/session.h"

// Takes the status of the node that cli->session would use. If that node is isolated, moves the
// addresses of nodes that are not to the front, or else sets cli->isolation. With a keyspace, which
// may be NULL, the isolated node stays first if it can serve that keyspace, as it can its own home.
void quorum_prefer(struct cli *cli, const Lightcone__V1__ClusterStatusResponse *status,
                   const char *keyspace);
