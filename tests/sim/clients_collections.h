// SPDX-License-Identifier: Apache-2.0
// clients_collections.h - the workload that writes and queries one collection, and changes its
// indexes, through collection calls, raw commits and a model of release 0.5's client.
// Invariants: a run whose plan has no collection is not affected.
// Ownership:  the world owns the workload.
// Thread:     confined to the world.
// See:        tests/sim/collections.md
#pragma once

#include "tests/sim/actor.h"

struct sim_collections;

void sim_collections_start(struct sim_world *world);
void sim_collections_deinit(struct sim_world *world);
// Draws a key at which to split the collection. It first separates documents, entries and schema.
struct slice sim_collections_split_key(struct sim_world *world, struct prng *prng, uint8_t *out);
// Tells whether the workload exists, and still waits for those first splits.
bool sim_collections_want_split(const struct sim_world *world);
// Requires each kind of operation to succeed on the healed cluster.
void sim_collections_finish(struct sim_world *world);
// Needs stores with all versions.
void sim_collections_audit(struct sim_world *world);
