// SPDX-License-Identifier: Apache-2.0
// Split keys are quantiles of a model of real keys, refined one character at a time.
#include "dataplane/shard/shard_text.h"

#include "dataplane/base/assert.h"

// Keys in a thousand that begin with each character:
// docs/internals/protocols/splits.md.
static const char characters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
static const uint8_t shares[sizeof(characters) - 1] = {
    10, 60, 39, 31, 27, 23, 21, 21, 19, 19, 15, 15, 13, 7,  4, 3,  8,  7,  4,  4,  14,
    10, 16, 10, 4,  10, 1,  7,  20, 10, 2,  6,  4,  1,  1,  3, 33, 27, 36, 40, 23, 27,
    26, 15, 10, 13, 8,  40, 27, 16, 9,  47, 2,  39, 36, 27, 6, 6,  8,  3,  2,  2};

// Appends the character of [first, end) at the quantile *place, which becomes the quantile within
// that character. Returns the character's share.
static double pick(size_t first, size_t end, double *place, uint8_t *out) {
    double total = 0;
    for (size_t i = first; i < end; i++) {
        total += shares[i];
    }
    double left = *place * total;
    size_t at = first;
    for (; at + 1 < end && left >= shares[at]; at++) {
        left -= shares[at];
    }
    *out = (uint8_t)characters[at];
    *place = left / shares[at];
    return shares[at] / total;
}

// Digits follow a digit, and lowercase letters follow a letter. A key ends once it stands for less
// than half a shard, so no two are equal.
struct slice shard_text_split(uint32_t index, uint32_t shard_count,
                              uint8_t out[SHARD_TEXT_SPLIT_SIZE]) {
    enum { DIGITS = 10, SMALL = 36 };
    ASSERT(index + 1 < shard_count);
    size_t size = 0;
    double place = (double)(index + 1) / (double)shard_count;
    double shards = (double)shard_count * pick(0, sizeof(shares), &place, &out[size++]);
    const bool digits = out[0] <= '9';
    while (shards > 0.5 && size < SHARD_TEXT_SPLIT_SIZE) {
        shards *= pick(digits ? 0 : SMALL, digits ? DIGITS : sizeof(shares), &place, &out[size++]);
    }
    return slice_make(out, size);
}
