// SPDX-License-Identifier: Apache-2.0
// cluster.h - tells clients which cluster a server belongs to, and refuses calls meant for another.
// Invariants: a call with the metadata `lightcone-cluster` reaches neither the gate's `admit` nor a
//             handler, unless it names this server's cluster. Once set, the cluster never changes.
// Ownership:  the ID and the region are copied.
// Thread:     as marked.
// See:        api/rpc/README.md; tests/cluster/data/hello_test.py
#pragma once

#include "api/rpc/rpc.h"

enum { RPC_CLUSTER_ID_SIZE = 16, RPC_REGION_SIZE = 128 };

// Registers Data.Hello. Call it before rpc_start.
void rpc_hello_register(struct rpc_server *server, const char *region);
// One thread at a time. A repeated call must pass the same values.
void rpc_cluster_set(struct rpc_server *server, const uint8_t id[RPC_CLUSTER_ID_SIZE],
                     uint32_t node);
