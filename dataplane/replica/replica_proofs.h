// SPDX-License-Identifier: Apache-2.0
// replica_proofs.h - proofs that SPLIT entries committed, which outlast the log.
// Invariants: a proof names a committed entry, so it is safe to store or use at any time.
// Ownership:  the state machine stores one list per shard; arguments are borrowed.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/splits.md
#pragma once

#include "dataplane/replica/replica_internal.h"
#include "dataplane/shard/shard_split.h"

enum { REPLICA_PROOFS_MAX = 64 };

struct replica_proof {
    struct shard_id shard;
    struct shard_id right;
    uint64_t index;
    uint64_t term;
    struct hlc_ts timestamp;  // an unsafe recovery may reuse the index and the term
};

// The latest splits of a shard and of those that it came from.
struct replica_proofs {
    uint32_t count;
    struct replica_proof items[REPLICA_PROOFS_MAX];
};

// An empty list takes no bytes, and a list extends to the end of its input.
void replica__proofs_encode(struct codec_writer *w, const struct replica_proofs *self);
void replica__proofs_decode(struct codec_reader *r, struct replica_proofs *out);

void replica__proofs_load(const struct state_machine *machine, struct shard_id shard,
                          struct replica_proofs *out);
// Records a committed SPLIT of this replica.
void replica__proofs_note(struct replica *self, const struct log_entry *split,
                          struct shard_id right);
// Adds the proofs of a shard to those of one that takes over its keys. `self` is either one.
void replica__proofs_inherit(const struct replica *self, struct shard_id from, struct shard_id to);
// Stores the proofs of an offer for `range`, and commits the proven splits of the replicas that
// hold its keys. Returns false if the snapshot must wait until the catalog has caught up.
bool replica__proofs_receive(struct replica *self, const struct shard_range *range,
                             const struct replica_proofs *proofs);
// Commits the splits in this replica's log that the catalog proves.
void replica__proofs_recall(struct replica *self);
