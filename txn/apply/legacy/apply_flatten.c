// SPDX-License-Identifier: Apache-2.0
// Under a lineage, deleting any one record can change which other one wins. So nothing is deleted
// there. Instead the store copies the results of a merge to a new space, which then replaces that
// merge in every lineage. It waits until most results have expired, unless merges pile up.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

#include <string.h>

// The names of copies are above those that apply__space_name returns.
#define COPY_NAME_MIN (UINT64_C(3) << 62)

enum { MERGES_MAX = 2, SHARED_MERGES_MAX = 16, FLUSH_SIZE_MIN = 1 << 20, KIND_COUNT = 2 };
static const uint8_t kinds[KIND_COUNT] = {APPLY_LOCAL_OUTCOME, APPLY_LOCAL_TXN};

struct apply_copy {
    struct apply_shard source;  // only its spaces and lineage are set
    struct apply_space target;
    struct apply__age age;  // what has expired by then is left out
    bool is_early;          // the results have not expired yet
    uint64_t freed_size;    // of the sources that only the affected shards list
    uint64_t shared_size;   // of the others
    uint32_t kinds_done;
    struct txn_id next;
};

// Lists the spaces of out->lineage, the newest first. Each is in `from`, or is the copy's target.
static void list_spaces(const struct apply_copy *copy, const struct apply_shard *from,
                        struct apply_shard *out) {
    uint32_t count = 0;
    uint64_t *names = apply__lineage_spaces(out->lineage, &count);
    out->closed = mem_alloc_array(count, sizeof(*out->closed));
    out->closed_count = 0;
    while (count > 0) {
        const uint64_t name = names[--count];
        const struct apply_space *space =
            name == copy->target.name ? &copy->target : apply__space_find(from, name);
        ASSERT(space != NULL);
        if (apply__space_find(out, name) != NULL) { continue; }
        out->closed[out->closed_count++] = (struct apply_space){name, space->largest, true};
    }
    mem_free(names);
}

// Returns the lineage that the shard has once the copy is done, or NULL if it is not affected.
static struct bytes *lineage_after(const struct apply_copy *copy, const struct apply_shard *shard) {
    if (shard->lineage == NULL || apply__space_find(shard, copy->source.closed[0].name) == NULL) {
        return NULL;
    }
    return apply__lineage_replace(shard->lineage, copy->source.lineage, copy->target.name);
}

// --- Starting ---

// Names only rise, so a copy that a restart interrupted lies above all listed ones.
static void recover(struct apply *self) {
    uint64_t name = COPY_NAME_MIN;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        for (uint32_t k = 0; k < self->ranged[i]->closed_count; k++) {
            name = max_u64(name, self->ranged[i]->closed[k].name + 1);
        }
    }
    self->flattening.next_name = name;
    apply__spaces_clear(self, name, UINT64_MAX);
    apply__write_batch(self);
}

static bool last_merge_is_old(const struct apply *self, const struct apply_shard *shard) {
    return apply__is_old(self->kept_us, shard->held.merged,
                         apply__aging(self, shard, shard->timestamp));
}

static bool is_due(const struct apply *self, const struct apply_shard *shard, bool has_room) {
    if (shard->lineage == NULL || shard->held.ceded || shard_is_remnant(shard->id)) {
        return false;
    }
    if (last_merge_is_old(self, shard)) { return apply__lineage_merges(shard->lineage) > 0; }
    return has_room && !hlc_equal(shard->copy_tried, shard->held.merged) &&
           apply__lineage_merges(shard->lineage) > MERGES_MAX;
}

// The shard that is furthest behind decides what has expired. If one has merged again, an expired
// result may have won there, and must keep hiding the loser.
static void include_shard(const struct apply *self, struct apply_copy *copy,
                          struct apply_shard *shard, const struct bytes *after) {
    if (apply__lineage_merges(after) > 0 && !MUTANT(FLATTEN_DROPS_WINNER)) {
        copy->age.now = HLC_ZERO;
        return;
    }
    copy->age.now = hlc_smaller(copy->age.now, apply__aging(self, shard, shard->timestamp));
    shard->copy_tried = shard->held.merged;
}

// Sets the age and the sizes.
static void plan_copy(struct apply *self, struct apply_copy *copy) {
    const struct apply_shard *source = &copy->source;
    bool *shared = mem_alloc_array(source->closed_count, sizeof(*shared));
    copy->age = (struct apply__age){self->kept_us, .now = HLC_MAX};
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct bytes *after = lineage_after(copy, self->ranged[i]);
        if (after != NULL) { include_shard(self, copy, self->ranged[i], after); }
        for (uint32_t k = 0; after == NULL && k < source->closed_count; k++) {
            shared[k] =
                shared[k] || apply__space_find(self->ranged[i], source->closed[k].name) != NULL;
        }
        bytes_unref(after);
    }
    ASSERT(hlc_before(copy->age.now, HLC_MAX));
    for (uint32_t k = 0; k < source->closed_count; k++) {
        uint64_t *sum = shared[k] ? &copy->shared_size : &copy->freed_size;
        *sum += apply__space_size(self, source->closed[k].name);
    }
    mem_free(shared);
}

// An early copy waits for more merges if it would mostly duplicate what other shards keep.
static bool is_worthwhile(const struct apply *self, const struct apply_copy *copy,
                          const struct apply_shard *shard, bool has_room) {
    if (!has_room) { return apply__is_old(self->kept_us, shard->held.merged, copy->age.now); }
    return !copy->is_early || copy->shared_size <= copy->freed_size ||
           apply__lineage_merges(shard->lineage) > SHARED_MERGES_MAX;
}

static void start_next(struct apply *self, bool has_room) {
    struct apply_flattening *state = &self->flattening;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        state->position = (state->position + 1) % self->ranged_count;
        const struct apply_shard *shard = self->ranged[state->position];
        if (!is_due(self, shard, has_room)) { continue; }
        struct apply_copy *copy = state->copy = mem_alloc(sizeof(*copy));
        copy->is_early = !last_merge_is_old(self, shard);
        copy->source.space = copy->target.name = state->next_name++;
        copy->source.lineage = apply__lineage_last_merge(shard->lineage);
        list_spaces(copy, shard, &copy->source);
        plan_copy(self, copy);
        if (!is_worthwhile(self, copy, shard, has_room)) { apply__flatten_end(self); }
        return;
    }
}

// --- Finishing ---

void apply__flatten_end(struct apply *self) {
    struct apply_copy *copy = self->flattening.copy;
    if (copy == NULL) { return; }
    bytes_unref(copy->source.lineage);
    mem_free(copy->source.closed);
    mem_free(copy);
    self->flattening.copy = NULL;
}

static void discard(struct apply *self) {
    const uint64_t name = self->flattening.copy->target.name;
    apply__spaces_clear(self, name, name + 1);
    apply__flatten_end(self);
}

void apply__flatten_cancel(struct apply *self, uint64_t cleared) {
    const struct apply_copy *copy = self->flattening.copy;
    if (copy != NULL && apply__space_find(&copy->source, cleared) != NULL) { discard(self); }
}

static void switch_to_copy(struct apply *self, const struct apply_copy *copy,
                           struct apply_shard *shard) {
    struct bytes *after = lineage_after(copy, shard);
    if (after == NULL) { return; }
    const struct apply_shard before = {.closed = shard->closed,
                                       .closed_count = shard->closed_count};
    bytes_unref(shard->lineage);
    shard->lineage = after;
    list_spaces(copy, &before, shard);
    mem_free(before.closed);
    apply__range_put(self, shard);
}

// A running flush may not cover this, so releasing the spaces keeps its filters off closed spaces.
static void finish(struct apply *self, struct apply_copy *copy) {
    MARK("apply.flattened");
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        switch_to_copy(self, copy, self->ranged[i]);
    }
    // Each space leaves the source first, so that clearing it does not cancel the copy.
    while (copy->source.closed_count > 0) {
        apply__space_release(self, copy->source.closed[--copy->source.closed_count].name);
    }
    apply__space_release(self, copy->target.name);
    apply__flatten_end(self);
    apply__write_batch(self);
}

// A lineage outlives its merges, because it also keeps filters from dropping a commit that was
// prepared at the merge and hides a later rejection.
void apply__flatten_before_flush(struct apply *self) {
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *shard = self->ranged[i];
        if (shard->lineage == NULL || !last_merge_is_old(self, shard) ||
            apply__lineage_merges(shard->lineage) > 0) {
            continue;
        }
        bytes_unref(shard->lineage);
        shard->lineage = NULL;
        self->collect_due = self->collect_least = HLC_ZERO;
        apply__range_put(self, shard);
        apply__write_batch(self);
    }
}

// --- Copying ---

// Returns whether it is done with one more kind.
static bool copy_some(struct apply *self, struct apply_copy *copy, uint32_t *budget) {
    const uint8_t kind = kinds[copy->kinds_done];
    uint8_t first[APPLY_OUTCOME_KEY_SIZE];
    struct engine_cursor *cursor = apply__space_cursor_with_gaps(self, &copy->source, kind);
    for (engine_cursor_seek(cursor, apply__space_key(kind, copy->target.name, copy->next, first));
         engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        memcpy(copy->next.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(copy->next.v));
        if (*budget == 0) { break; }
        --*budget;
        if (value.size == 0 || apply__is_forgotten(&copy->age, kind, value)) { continue; }
        engine_put(self->batch, ENGINE_LOCAL, key, value);
        if (memcmp(copy->next.v, copy->target.largest.v, sizeof(copy->next.v)) > 0) {
            copy->target.largest = copy->next;
        }
    }
    const bool done = !engine_cursor_valid(cursor) && engine_cursor_status(cursor) == STATUS_OK;
    engine_cursor_destroy(cursor);
    return done;
}

static enum apply_flatten_step advance(struct apply *self, struct apply_copy *copy,
                                       uint32_t count_max, bool has_room) {
    if (copy->is_early && !has_room) {
        discard(self);
        apply__write_batch(self);
        return APPLY_FLATTEN_FLUSH;
    }
    while (copy->kinds_done < KIND_COUNT && copy_some(self, copy, &count_max)) {
        copy->kinds_done++;
        copy->next = (struct txn_id){0};
    }
    apply__write_batch(self);
    if (copy->kinds_done < KIND_COUNT) {
        return count_max == 0 ? APPLY_FLATTEN_MORE : APPLY_FLATTEN_IDLE;
    }
    const bool frees_much = copy->freed_size >= FLUSH_SIZE_MIN;
    finish(self, copy);
    return frees_much ? APPLY_FLATTEN_FLUSH : APPLY_FLATTEN_MORE;
}

bool apply__legacy_flatten(struct apply *self, uint32_t count_max, bool has_room,
                           enum apply_flatten_step *out_step) {
    if (self->flattening.next_name == 0) { recover(self); }
    if (self->flattening.copy == NULL) { start_next(self, has_room); }
    if (self->flattening.copy == NULL) { return false; }
    *out_step = advance(self, self->flattening.copy, count_max, has_room);
    return true;
}
