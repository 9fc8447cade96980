// SPDX-License-Identifier: Apache-2.0
// apply_ids.h - what a shard knows of the transaction ids that one entry or request names.
// Invariants: while the cache is open, each value is read from the store once. A deferred entry
//             gets its cache back, so it makes progress at every attempt.
// Ownership:  the cache owns its items and their values.
// Thread:     the shard loop.
// See:        txn/apply/apply_resolve.c; tests/unit/txn/apply/apply_txn_test.c
#pragma once

#include "txn/apply/apply_record.h"

enum apply_id_kind { APPLY_ID_OUTCOME, APPLY_ID_RECORD, APPLY_ID_RECEIPTS, APPLY_ID_KIND_COUNT };

struct apply_id {
    struct txn_id txn;
    uint32_t bucket;
    uint32_t older;  // the next item in the bucket, counted from 1
    struct bytes *values[APPLY_ID_KIND_COUNT];
    bool is_loaded[APPLY_ID_KIND_COUNT];
    // The legacy record that this entry's resolutions have written, without its views. Duplicate
    // commits still come from the stored one, as on replicas of earlier releases.
    struct apply_record decided;
};

struct apply_ids;

struct apply_ids *apply_ids_create(void);
// NULL is allowed.
void apply_ids_destroy(struct apply_ids *self);
void apply_ids_clear(struct apply_ids *self);

// Opens the cache for a request, or for the next entry of `shard` unless that is NULL. While it is
// closed, each call below starts with an empty one.
void apply__ids_open(struct apply *self, struct apply_shard *shard);
// `deferred` keeps the contents for its next attempt. It may be NULL.
void apply__ids_close(struct apply *self, struct apply_shard *deferred);

// Returns the id's item, valid until the next call.
struct apply_id *apply__id(struct apply *self, const struct apply_shard *shard, struct txn_id txn);
// Returns the value that the shard's spaces give together, valid as long. It is empty if there is
// none, and may be after a miss.
struct slice apply__id_get(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                           enum apply_id_kind kind);
// Reads all values of an id that the entry may look up after its first effect.
void apply__id_read(struct apply *self, const struct apply_shard *shard, struct txn_id txn);
// Shows the rest of the entry a value that it has put into the batch.
void apply__id_put(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                   enum apply_id_kind kind, struct slice value);
