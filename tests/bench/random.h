// SPDX-License-Identifier: Apache-2.0
// random.h - random keys and values for the load generators.
// Invariants: except for random_seed, results depend only on the generator that is passed in.
// Ownership:  the caller owns the structs.
// Thread:     confined to the owner of the generator.
// See:        tests/bench/README.md
#pragma once

#include "dataplane/base/prng.h"

#include <stddef.h>

// Differs from run to run.
uint64_t random_seed(void);
void random_fill(struct prng *prng, uint8_t *out, size_t size);
// Draws `count` different numbers below `bound`.
void random_distinct(struct prng *prng, uint32_t bound, uint32_t count, uint32_t *out);

// The Zipf distribution with exponent 0.99, over the numbers below `count`.
struct zipf {
    uint32_t count;
    double *cumulative;
};

void zipf_init(struct zipf *self, uint32_t count);
void zipf_deinit(struct zipf *self);
// 0 is the most frequent rank.
uint32_t zipf_rank(const struct zipf *self, struct prng *prng);
// Like zipf_rank, but spreads the frequent numbers over the range, and so over the shards.
uint32_t zipf_key(const struct zipf *self, struct prng *prng);
