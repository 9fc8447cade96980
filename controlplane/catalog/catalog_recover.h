// SPDX-License-Identifier: Apache-2.0
// catalog_recover.h - the command that gives up nodes and has one replica of a shard go on alone.
// Invariants: it needs cluster version 7; the fence and the order are one change; the members
//             change only by the survivor's report, as they do for any shard.
// Ownership:  values.
// Thread:     as in catalog.h.
// See:        docs/internals/protocols/recovery.md "Shard quorum loss";
//             tests/unit/controlplane/catalog/catalog_recover_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/shard/shard_recovery.h"

// Nodes that an operator declares lost for good.
struct catalog_gone {
    uint32_t count;
    struct node_id nodes[CATALOG_NODES_MAX];
};
void catalog_gone_encode(struct codec_writer *w, const struct catalog_gone *self);
void catalog_gone_decode(struct codec_reader *r, struct catalog_gone *out);
// Tells whether the node is among them, or was given up before.
bool catalog_gone_has(const struct catalog *catalog, const struct catalog_gone *self,
                      struct node_id node);
// NOT_FOUND (node), FAILED_PRECONDITION (the cluster's version; the catalogue needs them).
NODISCARD enum status catalog_gone_check(const struct catalog *catalog,
                                         const struct catalog_gone *self, struct err *err);

// RECOVER_SHARD. Its result is the catalogue's version afterwards.
struct catalog_recover {
    struct shard_id shard;
    uint64_t epoch;  // of the descriptor that it was decided on
    uint64_t config_epoch;
    struct catalog_gone gone;
    struct shard_recovery recovery;
};
void catalog_recover_encode(struct codec_writer *w, const struct catalog_recover *self);
