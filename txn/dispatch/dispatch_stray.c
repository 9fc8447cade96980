// SPDX-License-Identifier: Apache-2.0
// Strays are keys with effects and without a line. A Bloom filter has them all once a walk has been
// through their queue. A new effect of any other key is then known to be its first: no search among
// a million parked ones is needed. When the filter is full, it begins a new era, empty.
#include "txn/dispatch/dispatch_internal.h"

enum { STRAYS_OF_WORD = 8 };

static uint32_t word_count(const struct dispatch *self) {
    return self->config.limits.parked_max / 4;
}

static uint64_t bits_of(uint64_t hash) {
    return UINT64_C(1) << (hash >> 58) | UINT64_C(1) << (hash >> 52 & 63) |
           UINT64_C(1) << (hash >> 46 & 63);
}

void dispatch__strays_clear(struct dispatch *self) {
    mem_free(self->strays);
    self->strays = NULL;
    self->stray_count = 0;
    self->era++;
}

void dispatch__stray(const struct dispatch_queue *queue, struct slice key) {
    struct dispatch *self = queue->dispatch;
    const uint64_t hash = hash64(key, queue->topic->id);
    if (self->stray_count == STRAYS_OF_WORD * word_count(self)) { dispatch__strays_clear(self); }
    if (self->strays == NULL) { self->strays = mem_alloc_array(word_count(self), sizeof(hash)); }
    uint64_t *word = &self->strays[hash % word_count(self)];
    self->stray_count += (~*word & bits_of(hash)) != 0;
    *word |= bits_of(hash);
}

bool dispatch__may_stray(const struct dispatch_queue *queue, struct slice key) {
    const struct dispatch *self = queue->dispatch;
    if (queue->walked_era != self->era) { return true; }
    const uint64_t hash = hash64(key, queue->topic->id);
    return self->strays != NULL && (~self->strays[hash % word_count(self)] & bits_of(hash)) == 0;
}
