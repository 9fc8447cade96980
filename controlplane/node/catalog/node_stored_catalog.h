// SPDX-License-Identifier: Apache-2.0
// node_stored_catalog.h - the durable copy of the catalog on a node without a replica of it.
// Invariants: the copy is one committed version. It is only a cache: a node treats it like a delta
//             from a lagging peer, and starts without it if it is damaged.
// Ownership:  one record in the data store.
// Thread:     the shard loop.
// See:        docs/internals/protocols/isolated-regions.md; tests/sim/isolation_test.c
#pragma once

#include "controlplane/node/node_core.h"

// Has no effect on a catalog that a local replica feeds.
void node_stored_catalog_load(struct node_core *core);
// Brings the record up to date. Returns true if it changed, and so needs a flush.
bool node_stored_catalog_save(struct node_core *core);

// --- Grants
// When a node may enforce its copy of the grants, and confirm a change to them.
// Invariants: a node confirms a change only once it is durable there, and never again trusts an
//             older catalog. Without a record of what it confirmed, it waits for a catalog quorum.
// See:        docs/internals/protocols/cluster.md; tests/sim/isolation_test.c

// Versions are those of catalog_auth_version.
struct node_grants {
    bool has_floor;
    bool is_synced;     // the floor is durable
    bool is_flushing;   // a flush that includes the floor is running
    bool write_failed;  // the next scheduled flush tries again
    bool was_trusted;   // at some time since the start
    uint64_t floor;     // the oldest catalog version that may be trusted
    uint64_t synced;    // the latest durable floor
};

// Returns whether the grants in the node's catalog may be enforced now. If they stop being trusted,
// the caller keeps enforcing the last trusted ones.
bool node_grants_are_trusted(struct node_core *core);
// Returns false while the node has no grants to enforce, and so must refuse users.
bool node_grants_are_known(struct node_core *core);
// Returns whether `node` enforces the grants of that catalog version, also after a restart.
bool node_grants_confirmed_by(const struct node_core *core, struct node_id node, uint64_t version);
// The same for this node and all that it has heard within the last second.
bool node_grants_confirmed_by_all(const struct node_core *core, uint64_t version);

// --- For the core

void node_grants_load(struct node_core *core);
bool node_grants_flush_wanted(const struct node_core *core);
// Call it after the catalog is written. Returns true if the flush is needed.
bool node_grants_flush_begin(struct node_core *core);
void node_grants_flush_done(struct node_core *core, bool flushed);
