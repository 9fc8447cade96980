// SPDX-License-Identifier: Apache-2.0
// Quantiles of the keys, not of their distinct values: a key that stands often in the file is
// written as often.
#include "api/toolkit/formats/sample.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_separator.h"

#include <stdlib.h>

enum { SAMPLE_SEED = 20261120, SLACK_PARTS = 16 };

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

static int by_key(const void *a, const void *b) {
    const struct bytes *const *left = a;
    const struct bytes *const *right = b;
    return slice_compare(bytes_slice(*left), bytes_slice(*right));
}

size_t sample_cuts(struct sample *self, size_t shard_count, struct slice *out_cuts) {
    ASSERT(shard_count > 0);
    if (self->count == 0) { return 0; }
    qsort(self->keys, self->count, sizeof(struct bytes *), by_key);
    // A cut may move down by a small part of a shard, if that makes it shorter.
    const size_t slack = self->count / shard_count / SLACK_PARTS;
    size_t previous = 0;
    size_t count = 0;
    for (size_t i = 1; i < shard_count; i++) {
        const size_t at = i * self->count / shard_count;
        const struct slice key = bytes_slice(self->keys[at]);
        if (slice_equal(key, bytes_slice(self->keys[previous]))) { continue; }
        size_t below = at - slack;
        while (slice_equal(key, bytes_slice(self->keys[below]))) {
            below--;
        }
        out_cuts[count++] = shard_separator(bytes_slice(self->keys[below]), key);
        previous = at;
    }
    ASSERT(count < shard_count);
    return count;
}
