// SPDX-License-Identifier: Apache-2.0
// A remnant is stored like the right half of a split, under an id that only this store uses. Its
// base is the timestamp up to which it is complete.
#include "txn/apply/apply_remnant.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

void apply_keep_remnants(struct apply *self) {
    self->keeps_remnants = true;
}

static struct hlc_ts complete_of(struct apply *self, struct shard_id remnant) {
    self->port.base(self, remnant, &self->scratch);
    return (struct hlc_ts){
        self->scratch.size == sizeof(uint64_t) ? codec_load_u64(self->scratch.data) : 0};
}

bool apply_remnant_next(struct apply *self, uint32_t *position, struct apply_remnant *out) {
    while (*position < self->ranged_count) {
        const struct apply_shard *it = self->ranged[(*position)++];
        if (!shard_is_remnant(it->id)) { continue; }
        *out = (struct apply_remnant){it->id, apply_range(self, it->id), complete_of(self, it->id),
                                      .unflushed = it->flush > self->flushes_done};
        return true;
    }
    return false;
}

bool apply_remnant_holding(struct apply *self, struct slice key, struct apply_remnant *out) {
    for (uint32_t position = 0; apply_remnant_next(self, &position, out);) {
        if (slice_compare(out->range.start, key) <= 0 && shard_before_end(key, out->range.end)) {
            return true;
        }
    }
    return false;
}

static void create(struct apply *self, const struct apply_shard *from, struct slice key,
                   struct hlc_ts complete) {
    struct shard_id id = {SHARD_REMNANT_ID_MIN};
    while (apply_is_ranged(self, id)) {
        id.v++;
    }
    struct apply_shard *remnant = apply__shard(self, id);
    uint8_t base[sizeof(uint64_t)];
    codec_store_u64(base, complete.v);
    apply__inherit(self, from, remnant,
                   &(struct shard_range){from->epoch, key, bytes_slice(from->range_end)});
    remnant->applied = from->applied;
    remnant->flush = self->flushes_begun + 1;
    apply__put_applied(self, remnant);
    apply__put_base(self, id, slice_make(base, sizeof(base)));
}

struct aborting {
    struct apply *apply;
    struct apply_shard *shard;
};

// No waiter or observer is notified: the shard's own replicas may yet commit the transaction.
static bool record_abort(void *ctx, const struct lock_holder *holder) {
    const struct aborting *self = ctx;
    apply__record_end(self->apply, self->shard, holder, NULL);
    return true;
}

void apply__leave_remnant(struct apply *self, struct apply_shard *shard, struct slice key) {
    ENGINE_MAY_BLOCK("only after a lost split or in a recovery");
    ASSERT(!shard_is_remnant(shard->id));
    if (shard->hollow || shard->applied == 0 || !self->keeps_remnants) { return; }
    MARK("apply.remnant");
    // Later entries have later timestamps, and nothing commits below its prepare.
    const struct hlc_ts before_prepared = {lock_table_min_prepared(shard->locks).v - 1};
    const struct hlc_ts complete = hlc_smaller(shard->timestamp, before_prepared);
    self->now = shard->timestamp;
    lock_table_each(shard->locks, record_abort, &(struct aborting){self, shard});
    apply__space_close(self, shard);
    create(self, shard, key, complete);
    apply__range_set(self, shard,
                     &(struct shard_range){shard->epoch + 1, bytes_slice(shard->range_start), key});
}

static void trim(struct apply *self, struct apply_shard *remnant, const struct shard_range *taken) {
    struct shard_range rest = apply_range(self, remnant->id);
    const bool has_head = shard_range_splits_at(&rest, taken->start);
    const bool has_tail = shard_range_splits_at(&rest, taken->end);
    apply__filters_revoke(self, remnant);
    if (has_head && has_tail) { create(self, remnant, taken->end, complete_of(self, remnant->id)); }
    if (has_head) {
        rest.end = taken->start;
    } else if (has_tail) {
        rest.start = taken->end;
    } else {
        rest = (struct shard_range){0, rest.start, rest.start};
    }
    apply__range_set(self, remnant, &rest);
}

void apply__trim_remnants(struct apply *self, const struct shard_range *range) {
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *it = self->ranged[i];
        if (!shard_is_remnant(it->id)) { continue; }
        const struct shard_range held = apply_range(self, it->id);
        if (shard_range_overlaps(&held, range)) { trim(self, it, range); }
    }
}
