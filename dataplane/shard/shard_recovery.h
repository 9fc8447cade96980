// SPDX-License-Identifier: Apache-2.0
// shard_recovery.h - the command that makes one replica the only voter, and its record in a
// descriptor.
// Invariants: the order is pending until the descriptor's config_epoch has reached its epoch; the
//             record stays until the shard's next recovery.
// Ownership:  values.
// Thread:     any.
// See:        docs/internals/protocols/recovery.md "Shard quorum loss";
//             tests/unit/controlplane/catalog/catalog_recover_test.c
#pragma once

#include "dataplane/shard/shard.h"

enum {
    SHARD_RECOVERY_BY_SIZE = 64,
    SHARD_RECOVERY_REASON_SIZE = 200,
    SHARD_RECOVERY_SIZE_MAX = 512,
    // Added to term and config_epoch: what the lost replicas reached unseen stays below it.
    SHARD_RECOVERY_LEAP = 1 << 20,
};

// Ids from here on are local to a store, and name its remnants (txn/apply/apply_remnant.h).
#define SHARD_REMNANT_ID_MIN (UINT64_C(1) << 39)
static inline bool shard_is_remnant(struct shard_id id) {
    return id.v >= SHARD_REMNANT_ID_MIN;
}

struct shard_recovery {
    struct node_id survivor;
    uint64_t incarnation;  // of the survivor before
    uint64_t epoch;        // config_epoch afterwards, and the survivor's incarnation
    uint64_t last_term;    // of the survivor's last entry: what came after it is lost
    uint64_t last_index;
    struct hlc_ts since;
    char by[SHARD_RECOVERY_BY_SIZE];
    char reason[SHARD_RECOVERY_REASON_SIZE];
    // The survivor's outdated replica whose log leads to the keys; 0 = none. Only the record in a
    // descriptor has it.
    struct shard_id donor;
};

void shard_recovery_encode(struct codec_writer *w, const struct shard_recovery *self);
void shard_recovery_decode(struct codec_reader *r, struct shard_recovery *out);
// Returns the record for a descriptor. The caller unrefs it.
struct bytes *shard_recovery_record(const struct shard_recovery *self);
// Returns false for a shard without a record.
bool shard_recovery_of(const struct shard_descriptor *shard, struct shard_recovery *out);
// Returns true, with the order, while the survivor has not reported.
bool shard_recovery_is_pending(const struct shard_descriptor *shard, struct shard_recovery *out);
// Returns the record for a merged shard, with the later `since`, or NULL. The caller unrefs it.
// A record inherited from the right shard has incarnation and epoch 0, so it is never pending.
struct bytes *shard_recovery_merge(const struct shard_descriptor *left,
                                   const struct shard_descriptor *right);

// The entry RESHAPE, which only a recovery writes. It raises the epoch of a shard, drops its keys
// from `end` on, aborts its prepared transactions and undoes its CEDE. It applies in any epoch.
struct shard_reshape {
    uint64_t epoch;
    struct slice end;
};
void shard_reshape_encode(struct codec_writer *w, const struct shard_reshape *self);
bool shard_reshape_decode(struct slice payload, struct shard_reshape *out);
