// SPDX-License-Identifier: Apache-2.0
// Removes from closed spaces what no shard of this store needs any more, a few records at a time.
// Open spaces are left to the store's filter.
//
// A shard needs the newest record of an id while that counts, and while it hides an older one. At
// the end of a pass each shard drops the closed spaces from its list in which it needed nothing.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

#include <string.h>

enum { COLLECT_DISTANCE_US = 60000000 };

// The record at which the pass stands.
struct found {
    uint8_t kind;
    uint64_t space;
    struct txn_id txn;
    struct slice value;
};

// Returns whether it counts for a later entry of the shard.
static bool counts(struct apply *self, const struct apply_shard *shard, const struct found *found) {
    const struct hlc_ts now = apply__aging(self, shard, shard->timestamp);
    struct hlc_ts ended = HLC_MAX;
    if (found->kind == APPLY_LOCAL_TXN) {
        struct apply_record record;
        if (apply__record_decode(found->value, &record) != STATUS_OK) { return true; }
        apply__record_place(shard, &record);
        if (apply__record_is_dead(self->kept_us, &record, now)) { return false; }
        if (record.state != COMMAND_TXN_PREPARED) { ended = record.ended; }
    } else {
        struct command_outcome outcome;
        if (apply__outcome_decode(found->value, &outcome) != STATUS_OK) { return true; }
        if (apply__is_old(self->kept_us, outcome.timestamp, now)) { return false; }
        ended = outcome.timestamp;
    }
    if (hlc_before(ended, self->collect_least)) { self->collect_least = ended; }
    return true;
}

// Returns the first place from `first` on at which the shard has the id; behind all: none.
static uint32_t place_of(struct apply *self, const struct apply_shard *shard,
                         const struct found *found, uint32_t first) {
    struct apply__lookup lookup = {found->kind, found->txn, first};
    struct buf value;
    buf_init(&value, (size_t)2 * COMMAND_PAYLOAD_SIZE_MAX);
    (void)!apply__space_get(self, shard, &lookup, &value);
    buf_deinit(&value);
    return lookup.place;
}

static bool needs(struct apply *self, const struct apply_shard *shard, const struct found *found,
                  uint32_t place) {
    if (shard->lineage != NULL) { return true; }  // see apply_flatten.c
    if (!counts(self, shard, found)) {
        return place_of(self, shard, found, place + 1) <= shard->closed_count;
    }
    // Only a committed record that waits for its FORGET would stay live forever behind a newer one.
    return found->kind != APPLY_LOCAL_TXN || place_of(self, shard, found, 0) == place;
}

// Such a record would keep its closed space, and with it all later records of the shard.
static void report_unforgotten(struct apply *self, const struct apply_shard *shard,
                               const struct found *found) {
    if (found->kind != APPLY_LOCAL_TXN || self->unforgotten.report == NULL) { return; }
    const struct apply__age age =
        apply__age_of(self, shard, apply__aging(self, shard, shard->timestamp));
    struct apply_unforgotten record = {shard->id, .txn = found->txn};
    if (!apply__is_unforgotten(&age, found->value, &record)) { return; }
    // Under a lineage, another record may hide this one.
    struct apply__lookup lookup = {found->kind, found->txn, 0};
    struct buf value;
    buf_init(&value, (size_t)2 * COMMAND_PAYLOAD_SIZE_MAX);
    if (apply__space_get(self, shard, &lookup, &value) == STATUS_OK &&
        !apply_lookups_missed(self) && apply__is_unforgotten(&age, buf_slice(&value), &record)) {
        self->unforgotten.report(self->unforgotten.ctx, &record);
    }
    buf_deinit(&value);
}

static bool is_needed(struct apply *self, const struct found *found) {
    bool needed = false;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *shard = self->ranged[i];
        for (uint32_t k = 0; k < shard->closed_count; k++) {
            if (shard->closed[k].name == found->space && needs(self, shard, found, k + 1)) {
                needed = shard->closed[k].needed = true;
                report_unforgotten(self, shard, found);
            }
        }
    }
    return needed;
}

static uint64_t space_of(struct slice key) {
    return __builtin_bswap64(codec_load_u64(key.data + 1));
}

static void resume_at(struct apply *self, struct slice key) {
    ASSERT(key.size <= sizeof(self->collect_key));
    self->collect_after = slice_make(memcpy(self->collect_key, key.data, key.size), key.size);
}

// Moves the cursor to the next record of a closed space. Returns false behind the last.
static bool reach_closed(struct apply *self, struct engine_cursor *cursor) {
    while (engine_cursor_valid(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (key.data[0] > APPLY_LOCAL_TXN) { return false; }
        const bool mine = key.data[0] == APPLY_LOCAL_OUTCOME || key.data[0] == APPLY_LOCAL_TXN;
        if (!mine || key.size != APPLY_OUTCOME_KEY_SIZE) {
            engine_cursor_next(cursor);
            continue;
        }
        uint64_t next = UINT64_MAX;
        for (uint32_t i = 0; i < self->ranged_count; i++) {
            for (uint32_t k = 0; k < self->ranged[i]->closed_count; k++) {
                const uint64_t name = self->ranged[i]->closed[k].name;
                if (name >= space_of(key) && name < next) { next = name; }
            }
        }
        if (next == space_of(key)) { return true; }
        uint8_t start[APPLY_SHARD_KEY_SIZE];
        resume_at(self, apply__shard_key(key.data[0], (struct shard_id){next}, start));
        engine_cursor_seek(cursor, self->collect_after);
    }
    return false;
}

static bool is_needed_at(struct apply *self, const struct engine_cursor *cursor) {
    const struct slice key = engine_cursor_key(cursor);
    struct found found = {
        .kind = key.data[0], .space = space_of(key), .value = engine_cursor_value(cursor)};
    memcpy(found.txn.v, key.data + APPLY_SHARD_KEY_SIZE, sizeof(found.txn.v));
    return is_needed(self, &found);
}

static void begin_pass(struct apply *self) {
    self->collect_least = HLC_MAX;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        for (uint32_t k = 0; k < self->ranged[i]->closed_count; k++) {
            self->ranged[i]->closed[k].needed = false;
        }
    }
}

static void shorten_lists(struct apply *self) {
    ASSERT(self->collect_after.size == 0);  // only a complete pass knows what is needed
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *shard = self->ranged[i];
        if (shard->lineage != NULL) { continue; }
        const uint32_t count = shard->closed_count;
        for (uint32_t k = count; k-- > 0;) {
            const struct apply_space space = shard->closed[k];
            if (space.needed) { continue; }
            memmove(&shard->closed[k], &shard->closed[k + 1],
                    (--shard->closed_count - k) * sizeof(space));
            // The pass may have kept records for a shard that has left since.
            apply__space_release(self, space.name);
        }
        if (count == shard->closed_count) { continue; }
        MARK("apply.space_left");
        apply__range_put(self, shard);
    }
}

// The next pass is worth its reads when the oldest outcome that this one kept, or one written
// since, can be too old. Shards that stand still keep theirs, hence the least distance.
static void collect_later(struct apply *self) {
    const struct hlc_ts oldest = hlc_smaller(self->collect_least, self->largest);
    self->collect_due = hlc_larger(hlc_add_us(oldest, self->kept_us),
                                   hlc_add_us(self->largest, COLLECT_DISTANCE_US));
}

uint32_t apply__legacy_collect(struct apply *self, uint32_t count_max) {
    static const uint8_t end[] = {APPLY_LOCAL_TXN + 1};
    static const uint8_t first[] = {APPLY_LOCAL_OUTCOME};
    const bool resumed = self->collect_after.size > 0;
    if (!resumed && hlc_before(self->largest, self->collect_due)) {
        MARK("apply.nothing_to_collect");
        return 0;
    }
    if (!resumed) {
        begin_pass(self);
        resume_at(self, slice_make(first, sizeof(first)));
    }
    struct engine_cursor *cursor = engine_cursor_create_below(apply_loop_store(self), ENGINE_LOCAL,
                                                              slice_make(end, sizeof(end)));
    engine_cursor_seek(cursor, self->collect_after);
    uint32_t seen = 0;
    uint32_t removed = 0;
    uint8_t missed[APPLY_OUTCOME_KEY_SIZE];
    apply_lookups_begin(self);
    for (; reach_closed(self, cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        resume_at(self, key);
        if (seen++ == count_max) { break; }
        // After a miss, the rest of the slice only starts its own lookups.
        if (!apply_lookups_missed(self)) { memcpy(missed, key.data, sizeof(missed)); }
        if (!is_needed_at(self, cursor) && !apply_lookups_missed(self)) {
            engine_remove(self->batch, ENGINE_LOCAL, key);
            removed++;
        }
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    if (!apply_lookups_end(self)) {
        resume_at(self, slice_make(missed, sizeof(missed)));
    } else if (seen <= count_max && st != STATUS_NOT_CACHED) {
        self->collect_after = SLICE_EMPTY;
        if (st == STATUS_OK) { shorten_lists(self); }
        collect_later(self);
    }
    apply__write_batch(self);
    return removed;
}
