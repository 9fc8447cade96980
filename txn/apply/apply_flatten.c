// SPDX-License-Identifier: Apache-2.0
// Under a lineage, deleting any one record can change which other one wins. So nothing is deleted
// there. Instead the shard copies the results to its open space, as a snapshot would, and then
// drops all its closed spaces at once. It waits until most have expired, unless merges pile up.
#include "txn/apply/apply_flatten.h"

#include "dataplane/base/mark.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_gaps.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

#include <string.h>

enum { MERGES_MAX = 2, MERGES_OVERDUE = 5, KIND_COUNT = 2 };
static const uint8_t kinds[KIND_COUNT] = {APPLY_LOCAL_OUTCOME, APPLY_LOCAL_TXN};

// A staged snapshot holds only what differs from the open space, which must therefore not change.
static bool is_due(const struct apply *self, const struct apply_shard *shard) {
    if (shard->lineage == NULL || shard->staged || shard->held.ceded ||
        shard_is_remnant(shard->id)) {
        return false;
    }
    return apply__lineage_merges(shard->lineage) > MERGES_MAX ||
           apply__is_old(self->kept_us, shard->held.merged,
                         apply__aging(self, shard, shard->timestamp));
}

static bool may_be_closed(const struct apply_shard *shard, struct txn_id txn) {
    for (uint32_t i = 0; i < shard->closed_count; i++) {
        if (memcmp(txn.v, shard->closed[i].largest.v, sizeof(txn.v)) <= 0) { return true; }
    }
    return false;
}

// Returns whether the shard is done with one more kind.
static bool copy_some(struct apply *self, struct apply_shard *shard, uint32_t *budget) {
    struct apply_flattening *progress = &shard->flattening;
    const uint8_t kind = kinds[progress->kinds_done];
    const struct apply__age age =
        apply__age_of(self, shard, apply__aging(self, shard, shard->timestamp));
    uint8_t first[APPLY_OUTCOME_KEY_SIZE];
    struct engine_cursor *cursor = apply__space_cursor_with_gaps(self, shard, kind);
    for (engine_cursor_seek(cursor, apply__space_key(kind, shard->space, progress->next, first));
         engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        memcpy(progress->next.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(progress->next.v));
        if (*budget == 0 || !may_be_closed(shard, progress->next)) { break; }
        --*budget;
        if (value.size > 0 && !apply__is_forgotten(&age, kind, value)) {
            engine_put(self->batch, ENGINE_LOCAL, key, value);
        }
    }
    const bool done = engine_cursor_valid(cursor) ? !may_be_closed(shard, progress->next)
                                                  : engine_cursor_status(cursor) == STATUS_OK;
    engine_cursor_destroy(cursor);
    return done;
}

static void advance(struct apply *self, struct apply_shard *shard, uint32_t *budget) {
    while (shard->flattening.kinds_done < KIND_COUNT && is_due(self, shard) &&
           copy_some(self, shard, budget)) {
        shard->flattening =
            (struct apply_flattening){.kinds_done = shard->flattening.kinds_done + 1};
    }
}

void apply__flatten(struct apply *self, uint32_t count_max) {
    for (uint32_t i = 0; i < self->ranged_count && count_max > 0; i++) {
        advance(self, self->ranged[i], &count_max);
    }
    if (engine_batch_count(self->batch) > 0) { apply__write_batch(self); }
}

enum apply_flatten_need apply_flatten_overdue(struct apply *self, uint32_t count_max) {
    enum apply_flatten_need need = APPLY_FLATTEN_NOTHING;
    apply__write(self);
    for (uint32_t i = 0; i < self->ranged_count && count_max > 0; i++) {
        struct apply_shard *shard = self->ranged[i];
        if (shard->lineage == NULL || apply__lineage_merges(shard->lineage) < MERGES_OVERDUE) {
            continue;
        }
        advance(self, shard, &count_max);
        if (shard->flattening.kinds_done == KIND_COUNT) { need = APPLY_FLATTEN_FLUSH; }
    }
    if (engine_batch_count(self->batch) > 0) { apply__write_batch(self); }
    return count_max == 0 ? APPLY_FLATTEN_MORE : need;
}

// Filters go by the lists as they are when a flush ends, so that flush has to cover this.
void apply__flatten_finish(struct apply *self) {
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *shard = self->ranged[i];
        if (shard->flattening.kinds_done < KIND_COUNT) { continue; }
        MARK("apply.flattened");
        apply__spaces_leave(self, shard);
        apply__range_put(self, shard);
        apply__write_batch(self);
    }
}
