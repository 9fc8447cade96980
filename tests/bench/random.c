// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/random.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <math.h>
#include <string.h>
#include <sys/random.h>

#define ZIPF_EXPONENT 0.99
#define ZIPF_SPREAD   UINT64_C(2654435761)  // a prime, so that no two ranks share a key

uint64_t random_seed(void) {
    uint64_t seed = 0;
    const int error = getentropy(&seed, sizeof(seed));
    ASSERT(error == 0);
    return seed;
}

void random_fill(struct prng *prng, uint8_t *out, size_t size) {
    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        const uint64_t bits = prng_next(prng);
        memcpy(out + at, &bits, size - at < sizeof(bits) ? size - at : sizeof(bits));
    }
}

void random_distinct(struct prng *prng, uint32_t bound, uint32_t count, uint32_t *out) {
    ASSERT(count <= bound);
    for (uint32_t drawn = 0; drawn < count;) {
        out[drawn] = (uint32_t)prng_below(prng, bound);
        uint32_t first = 0;
        while (first < drawn && out[first] != out[drawn]) {
            first++;
        }
        if (first == drawn) { drawn++; }
    }
}

void zipf_init(struct zipf *self, uint32_t count) {
    *self = (struct zipf){count, mem_alloc_array(count, sizeof(double))};
    double sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += 1 / pow((double)i + 1, ZIPF_EXPONENT);
        self->cumulative[i] = sum;
    }
}

void zipf_deinit(struct zipf *self) {
    mem_free(self->cumulative);
}

uint32_t zipf_rank(const struct zipf *self, struct prng *prng) {
    uint32_t low = 0;
    uint32_t high = self->count - 1;
    const double at = (double)(prng_next(prng) >> 11) * 0x1p-53 * self->cumulative[high];
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (self->cumulative[middle] < at) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

uint32_t zipf_key(const struct zipf *self, struct prng *prng) {
    return (uint32_t)(zipf_rank(self, prng) * ZIPF_SPREAD % self->count);
}
