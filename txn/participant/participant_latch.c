// SPDX-License-Identifier: Apache-2.0
// A table of locks for each shard that has prepared anything through this node. It stays when it is
// empty, which is most of the time: a few hundred bytes each.
#include "txn/participant/participant_latch.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

struct participant_latch_shard {
    struct shard_id shard;
    struct lock_table *locks;
    uint32_t prepare_count;
    struct participant_latch_shard *next;
};

static uint32_t bucket_of(struct shard_id shard) {
    return (uint32_t)(shard.v % PARTICIPANT_LATCH_BUCKETS);
}

static struct participant_latch_shard *find(const struct participant_latches *self,
                                            struct shard_id shard) {
    struct participant_latch_shard *at = self->buckets[bucket_of(shard)];
    while (at != NULL && !shard_id_equal(at->shard, shard)) {
        at = at->next;
    }
    return at;
}

void participant_latches_deinit(struct participant_latches *self) {
    for (uint32_t i = 0; i < PARTICIPANT_LATCH_BUCKETS; i++) {
        while (self->buckets[i] != NULL) {
            struct participant_latch_shard *shard = self->buckets[i];
            self->buckets[i] = shard->next;
            lock_table_destroy(shard->locks);
            mem_free(shard);
        }
    }
}

const struct lock_table *participant_latches_of(const struct participant_latches *self,
                                                struct shard_id shard) {
    const struct participant_latch_shard *found = find(self, shard);
    return found == NULL || lock_table_count(found->locks) == 0 ? NULL : found->locks;
}

static struct participant_latch_shard *find_or_add(struct participant_latches *self,
                                                   struct shard_id shard) {
    struct participant_latch_shard *at = find(self, shard);
    if (at == NULL) {
        at = mem_alloc(sizeof(*at));
        at->shard = shard;
        at->locks = lock_table_create_in(self->pool);
        at->next = self->buckets[bucket_of(shard)];
        self->buckets[bucket_of(shard)] = at;
    }
    return at;
}

void participant_latches_add(struct participant_latches *self, struct shard_id shard,
                             const struct lock_holder *holder) {
    lock_table_add(find_or_add(self, shard)->locks, holder);
}

void participant_latches_remove(struct participant_latches *self, struct shard_id shard,
                                struct txn_id txn) {
    const struct participant_latch_shard *at = find(self, shard);
    const bool removed = at != NULL && lock_table_remove(at->locks, txn);
    ASSERT(removed);
}

void participant_latches_begin_prepare(struct participant_latches *self, struct shard_id shard) {
    find_or_add(self, shard)->prepare_count++;
}

void participant_latches_end_prepare(struct participant_latches *self, struct shard_id shard) {
    struct participant_latch_shard *at = find(self, shard);
    ASSERT(at != NULL && at->prepare_count > 0);
    at->prepare_count--;
}

bool participant_latches_have_prepare(const struct participant_latches *self,
                                      struct shard_id shard) {
    const struct participant_latch_shard *at = find(self, shard);
    return at != NULL && at->prepare_count > 0;
}
