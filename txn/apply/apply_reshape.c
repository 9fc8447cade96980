// SPDX-License-Identifier: Apache-2.0
// A prepared transaction may have keys in the part that is dropped, so all of them are aborted.
// They lie above the closed timestamp, which the recovery reports as the limit of what is complete.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_cutoff.h"
#include "txn/apply/apply_range.h"

struct aborts {
    struct command_resolution *items;
    uint32_t count;
};

static bool add_abort(void *ctx, const struct lock_holder *holder) {
    struct aborts *self = ctx;
    self->items[self->count++] = (struct command_resolution){.txn = holder->txn,
                                                             .attempt = holder->attempt,
                                                             .begin = holder->begin,
                                                             .decision = COMMAND_DECIDE_ABORT};
    return true;
}

void apply__abort_prepared(struct apply *self, struct apply_shard *shard, struct hlc_ts now) {
    ENGINE_MAY_BLOCK("only in an unsafe recovery");
    struct aborts aborts = {
        .items = mem_alloc_array(lock_table_count(shard->locks) + 1, sizeof(*aborts.items))};
    lock_table_each(shard->locks, add_abort, &aborts);
    apply__resolve_unasked(self, shard, aborts.items, aborts.count, now);
    mem_free(aborts.items);
    ASSERT(lock_table_count(shard->locks) == 0);
}

enum status apply__reshape(struct apply *self, struct apply_shard *shard,
                           const struct shard_reshape *reshape, struct hlc_ts now) {
    const struct shard_range held = apply_range(self, shard->id);
    const bool trims = shard_range_splits_at(&held, reshape->end);
    if (reshape->epoch <= held.epoch || reshape->epoch >= SHARD_SPLIT_EPOCH_MAX ||
        (!trims && !slice_equal(reshape->end, held.end))) {
        return STATUS_INVALID_ARGUMENT;
    }
    if (!MUTANT(RESHAPE_KEEPS_LOCKS)) { apply__abort_prepared(self, shard, now); }
    // The rest goes into one batch with the applied index.
    apply__commit(self, shard);
    apply__space_close(self, shard);
    shard->garbage.census = (struct command_census){0};
    if (trims) { apply__erase(self, reshape->end, held.end); }
    apply__forget_stage(self, shard);
    apply__range_set(self, shard, &(struct shard_range){reshape->epoch, held.start, reshape->end});
    // The lost entries may have raised the cutoff.
    if (apply_cutoff_invalidate(&shard->held.fence, now) || shard->held.ceded) {
        shard->held.ceded = false;
        apply__held_store(self, shard, HLC_ZERO);
    }
    return STATUS_OK;
}
