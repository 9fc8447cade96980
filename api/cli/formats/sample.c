// SPDX-License-Identifier: Apache-2.0
// Quantiles of the keys, not of their distinct values: a key that stands often in the file is
// written as often.
#include "api/cli/formats/sample.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>

enum { SAMPLE_SEED = 20261120 };

void sample_init(struct sample *self) {
    *self = (struct sample){0};
    prng_init(&self->prng, SAMPLE_SEED);
}

void sample_deinit(struct sample *self) {
    for (size_t i = 0; i < self->count; i++) {
        bytes_unref(self->keys[i]);
    }
    mem_free(self->keys);
    *self = (struct sample){0};
}

static void append(struct sample *self, struct slice key) {
    ARRAY_RESERVE(self->keys, self->count, self->capacity, 1024);
    self->keys[self->count++] = bytes_copy(key);
}

void sample_add(struct sample *self, struct slice key) {
    self->seen++;
    if (self->count < SAMPLE_KEYS_MAX) {
        append(self, key);
        return;
    }
    uint64_t place = prng_below(&self->prng, self->seen);
    if (place < self->count) {
        bytes_unref(self->keys[place]);
        self->keys[place] = bytes_copy(key);
    }
}

// Keys in a thousand that begin with each character:
// docs/internals/decisions/0021-default-split-keys.md.
static const char characters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
static const uint8_t shares[sizeof(characters) - 1] = {
    10, 60, 39, 31, 27, 23, 21, 21, 19, 19, 15, 15, 13, 7,  4, 3,  8,  7,  4,  4,  14,
    10, 16, 10, 4,  10, 1,  7,  20, 10, 2,  6,  4,  1,  1,  3, 33, 27, 36, 40, 23, 27,
    26, 15, 10, 13, 8,  40, 27, 16, 9,  47, 2,  39, 36, 27, 6, 6,  8,  3,  2,  2};

// Appends the character of [first, end) at the quantile *place, which becomes the quantile within
// that character. Returns the character's share.
static double pick(size_t first, size_t end, double *place, char *out) {
    double total = 0;
    for (size_t i = first; i < end; i++) {
        total += shares[i];
    }
    double left = *place * total;
    size_t at = first;
    for (; at + 1 < end && left >= shares[at]; at++) {
        left -= shares[at];
    }
    *out = characters[at];
    *place = left / shares[at];
    return shares[at] / total;
}

// Digits follow a digit, small letters follow a letter. A key ends once it stands for less than
// half a shard, so no two are equal.
void sample_add_text(struct sample *self, size_t shard_count) {
    enum { DIGITS = 10, SMALL = 36, KEY_SIZE_MAX = 16 };
    for (size_t i = 0; i < shard_count; i++) {
        char key[KEY_SIZE_MAX];
        size_t size = 0;
        double place = (double)i / (double)shard_count;
        double shards = (double)shard_count * pick(0, sizeof(shares), &place, &key[size++]);
        const bool digits = key[0] <= '9';
        while (shards > 0.5 && size < KEY_SIZE_MAX) {
            shards *=
                pick(digits ? 0 : SMALL, digits ? DIGITS : sizeof(shares), &place, &key[size++]);
        }
        sample_add(self, slice_make(key, size));
    }
}

static int by_key(const void *a, const void *b) {
    const struct bytes *const *left = a;
    const struct bytes *const *right = b;
    return slice_compare(bytes_slice(*left), bytes_slice(*right));
}

size_t sample_cuts(struct sample *self, size_t shard_count, struct slice *out_cuts) {
    ASSERT(shard_count > 0);
    if (self->count == 0) { return 0; }
    qsort(self->keys, self->count, sizeof(struct bytes *), by_key);
    struct slice previous = bytes_slice(self->keys[0]);
    size_t count = 0;
    for (size_t i = 1; i < shard_count; i++) {
        struct slice key = bytes_slice(self->keys[i * self->count / shard_count]);
        if (slice_compare(key, previous) > 0) {
            out_cuts[count++] = key;
            previous = key;
        }
    }
    ASSERT(count < shard_count);
    return count;
}
