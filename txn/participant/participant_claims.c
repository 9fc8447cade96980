// SPDX-License-Identifier: Apache-2.0
// A hash of lists. What has run out is dropped when its bucket is looked at, and each key that is
// taken looks at one more bucket, so that nothing stays for ever.
#include "txn/participant/participant_claims.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

#define NS_PER_MS UINT64_C(1000000)

enum { CLAIM_SIZE_MIN = 256 };

static struct slice key_of(const struct participant_claim *claim) {
    return slice_make(claim->key, claim->key_size);
}

static uint64_t size_of(struct slice key) {
    return max_u64(sizeof(struct participant_claim) + key.size, CLAIM_SIZE_MIN);
}

static void drop(struct participant_claims *self, struct participant_claim **link) {
    struct participant_claim *claim = *link;
    *link = claim->next;
    ASSERT(self->count > 0);
    self->count--;
    fair_pool_release(&self->pool, shard_keyspace_of(key_of(claim)), size_of(key_of(claim)));
    mem_free(claim);
}

static void drop_expired(struct participant_claims *self, uint32_t bucket, uint64_t now_ns) {
    struct participant_claim **link = &self->buckets[bucket];
    while (*link != NULL) {
        if ((*link)->until_ns <= now_ns) {
            drop(self, link);
        } else {
            link = &(*link)->next;
        }
    }
}

void participant_claims_init(struct participant_claims *self) {
    *self = (struct participant_claims){.pool.capacity =
                                            (uint64_t)PARTICIPANT_CLAIMS_MAX * CLAIM_SIZE_MIN};
}

void participant_claims_deinit(struct participant_claims *self) {
    for (uint32_t i = 0; i < PARTICIPANT_CLAIM_BUCKETS; i++) {
        drop_expired(self, i, UINT64_MAX);
    }
    ASSERT(self->count == 0);
    fair_pool_deinit(&self->pool);
}

static struct participant_claim **find(struct participant_claims *self, struct slice key,
                                       uint64_t now_ns) {
    const uint32_t bucket = (uint32_t)(hash64(key, 0) % PARTICIPANT_CLAIM_BUCKETS);
    drop_expired(self, bucket, now_ns);
    struct participant_claim **link = &self->buckets[bucket];
    while (*link != NULL && !slice_equal(key_of(*link), key)) {
        link = &(*link)->next;
    }
    return link;
}

const struct participant_claim *participant_claims_find(struct participant_claims *self,
                                                        struct slice key, uint64_t now_ns) {
    return self->count == 0 ? NULL : *find(self, key, now_ns);
}

const struct participant_claim *participant_claims_take(struct participant_claims *self,
                                                        const struct command_claim *request,
                                                        uint64_t now_ns) {
    ASSERT(request->lease_ms > 0);
    self->sweep = (self->sweep + 1) % PARTICIPANT_CLAIM_BUCKETS;
    drop_expired(self, self->sweep, now_ns);
    struct participant_claim **link = find(self, request->key, now_ns);
    if (*link != NULL && !txn_id_equal((*link)->txn, request->txn)) { return *link; }
    if (*link == NULL) {
        const uint32_t keyspace = shard_keyspace_of(request->key);
        struct participant_claim *claim =
            fair_pool_admits(&self->pool, keyspace, size_of(request->key))
                ? mem_try_alloc(sizeof(*claim) + request->key.size)
                : NULL;
        if (claim == NULL) {
            MARK("participant.claims_full");
            return NULL;
        }
        *claim = (struct participant_claim){.txn = request->txn,
                                            .begin = request->begin,
                                            .since_ns = now_ns,
                                            .key_size = (uint32_t)request->key.size};
        memcpy(claim->key, request->key.data, request->key.size);
        *link = claim;
        self->count++;
        fair_pool_charge(&self->pool, keyspace, size_of(request->key));
    }
    (*link)->until_ns = now_ns + request->lease_ms * NS_PER_MS;
    return NULL;
}

void participant_claims_release(struct participant_claims *self, struct slice key,
                                struct txn_id txn) {
    struct participant_claim **link = find(self, key, 0);
    if (*link != NULL && txn_id_equal((*link)->txn, txn)) { drop(self, link); }
}

void participant_claims_each(const struct participant_claims *self, uint64_t now_ns,
                             bool (*visit)(void *ctx, const struct participant_claim *claim),
                             void *ctx) {
    for (uint32_t i = 0; i < PARTICIPANT_CLAIM_BUCKETS && self->count > 0; i++) {
        for (const struct participant_claim *claim = self->buckets[i]; claim != NULL;
             claim = claim->next) {
            if (claim->until_ns > now_ns && !visit(ctx, claim)) { return; }
        }
    }
}
