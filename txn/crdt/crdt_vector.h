// SPDX-License-Identifier: Apache-2.0
// crdt_vector.h - a timestamp for each home of an active-active keyspace.
// Invariants: a vector has one encoding.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"

enum { CRDT_VECTOR_SIZE_MAX = 3 + SHARD_HOME_NUMBERS * sizeof(uint64_t) };

struct crdt_vector {
    struct hlc_ts of[SHARD_HOME_NUMBERS];  // by home number
};

// Raises each timestamp to the other vector's.
void crdt_vector_raise(struct crdt_vector *self, const struct crdt_vector *other);
// Zeroes the timestamps that `known` has reached.
void crdt_vector_drop_known(struct crdt_vector *self, const struct crdt_vector *known);
// Returns a bit for each nonzero timestamp.
uint32_t crdt_vector_homes(const struct crdt_vector *self);
bool crdt_vector_equal(const struct crdt_vector *a, const struct crdt_vector *b);

void crdt_vector_encode(struct codec_writer *w, const struct crdt_vector *self);
void crdt_vector_decode(struct codec_reader *r, struct crdt_vector *out);
