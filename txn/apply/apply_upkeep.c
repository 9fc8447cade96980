// SPDX-License-Identifier: Apache-2.0
// The periodic work on the spaces that splits and merges have closed.
#include "dataplane/base/assert.h"
#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_internal.h"

uint32_t apply_collect(struct apply *self, uint32_t count_max) {
    ASSERT(count_max > 0);
    mvcc_reader_renew(self->reader);
    if (self->budget.reader != NULL) { mvcc_reader_renew(self->budget.reader); }
    miss_cache_tick(self->budget.misses);
    self->ticks++;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        apply__receipts_expire(self, self->ranged[i]);
    }
    apply__write_batch(self);
    return apply__legacy_collect(self, count_max);
}

enum apply_flatten_step apply_flatten(struct apply *self, uint32_t count_max, bool has_room) {
    enum apply_flatten_step step;
    if (apply__legacy_flatten(self, count_max, has_room, &step)) { return step; }
    return has_room && apply__receipts_fold(self, count_max) ? APPLY_FLATTEN_MORE
                                                             : APPLY_FLATTEN_IDLE;
}
