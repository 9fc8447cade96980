// SPDX-License-Identifier: Apache-2.0
// Reclaims segments by copying their live records to the end of the log.
//
// Only the oldest segments are reclaimed. Removals therefore need no copying: whatever they removed
// is in the same segment or an older one.
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

// Returns the length of the prefix whose garbage most exceeds its live data. It includes every
// sealed segment that a purge has condemned.
static uint32_t best_prefix(const struct seglog *self) {
    int64_t gain = 0;
    int64_t best_gain = 0;
    uint32_t best = 0;
    for (uint32_t i = 0; i + 1 < self->segment_count; i++) {
        const struct seglog_segment *segment = &self->segments[i];
        // The header and the summary do not count, since a copy needs them too.
        gain += (int64_t)seglog__bytes(segment->summary - 1) - 2 * (int64_t)segment->live_size;
        if (gain > best_gain || segment->id <= self->purge_id) {
            best_gain = gain;
            best = i + 1;
        }
    }
    return best;
}

// Space comes back only at the end of a round, so a round copies about one segment at most.
uint32_t seglog__choose_victims(const struct seglog *self) {
    const uint32_t best = best_prefix(self);
    uint64_t live_size = 0;
    uint32_t count = 0;
    while (count < best && live_size < self->options.segment_size) {
        live_size += self->segments[count].live_size;
        if (live_size >= self->free_size / 2) { break; }
        count++;
    }
    return count;
}

static bool victims_are_empty(const struct seglog *self) {
    for (uint32_t i = 0; i < self->victim_count; i++) {
        if (self->segments[i].live_size > 0) { return false; }
    }
    return true;
}

bool seglog__wants_reclaim(const struct seglog *self) {
    if (self->victim_count == 0) { return seglog__choose_victims(self) > 0; }
    return victims_are_empty(self) || seglog__active_sequence(self) >= self->retry_sequence;
}

// A record that cannot be read stays where it is, until it is replaced, removed or readable again.
static void copy_record(struct seglog *self, const struct seglog_slot *slot,
                        struct seglog_batch *batch) {
    uint8_t bytes[SEGLOG_KEY_SIZE_MAX];
    enum status st = seglog__read_value(self, slot, &self->sectors);
    if (st != STATUS_OK) {
        seglog__lock(self);
        st = seglog__report_record(self, self->copy_key, slot, st);
        seglog__unlock(self);
    }
    if (st != STATUS_OK && !MUTANT(UNREADABLE_COPIED)) { return; }
    engine_put(&batch->base, ENGINE_LOG, seglog_key_format(self->copy_key, bytes),
               buf_slice(&self->sectors));
}

// The victims still hold unreadable records. Another pass begins with the next segment.
static void postpone(struct seglog *self) {
    self->copy_key = (struct seglog_key){0};
    seglog__lock(self);
    self->retry_sequence = seglog__active_sequence(self) + 1;
    seglog__unlock_changed(self);
}

static enum status copy_forward(struct seglog *self, uint64_t budget) {
    struct seglog_batch *batch = seglog__batch_create();
    struct seglog_key *key = &self->copy_key;
    while (engine_batch_size(&batch->base) < budget) {
        const struct seglog_slot *slot =
            seglog_index_seek(&self->index, key, self->first_sequence + self->victim_count);
        if (slot == NULL) { break; }
        copy_record(self, slot, batch);
        *key = seglog_key_next(*key);
    }
    if (batch->count == 0) {
        engine_batch_destroy(&batch->base);
        postpone(self);
        return STATUS_OK;
    }
    self->copy = batch;
    return seglog__append_copy(self);
}

enum status seglog__append_copy(struct seglog *self) {
    if (self->copy == NULL) { return STATUS_OK; }
    const enum status st = seglog__append(self, self->copy, !MUTANT(COPY_NOT_SYNCED));
    if (st != STATUS_NO_SPACE) {
        engine_batch_destroy(&self->copy->base);
        self->copy = NULL;
    }
    return st;
}

static enum status retire_victims(struct seglog *self) {
    const uint32_t skip = MUTANT(LISTED_SEGMENT_REUSED) ? 0 : self->victim_count;
    enum status st = seglog__manifest_stage(self, skip);
    if (st == STATUS_OK) { st = seglog__manifest_commit(self); }
    if (st != STATUS_OK) { return st; }
    seglog__lock(self);
    seglog__retire(self, self->victim_count);
    self->victim_count = 0;
    seglog__unlock_changed(self);
    return STATUS_OK;
}

static enum status reclaim(struct seglog *self, uint64_t budget) {
    if (self->copy != NULL) { return seglog__append_copy(self); }
    if (self->unfinished != NULL) { return STATUS_NO_SPACE; }
    seglog__lock(self);
    const bool protects = seglog__wants_protection(self);
    seglog__unlock(self);
    if (protects) { return seglog__protect(self); }
    if (self->victim_count == 0) {
        self->copy_key = (struct seglog_key){0};
        seglog__lock(self);
        self->victim_count = seglog__choose_victims(self);
        self->retry_sequence = 0;
        seglog__unlock_changed(self);
    }
    if (self->victim_count == 0) { return STATUS_OK; }
    if (victims_are_empty(self) || MUTANT(LIVE_SEGMENT_RETIRED)) { return retire_victims(self); }
    return copy_forward(self, budget);
}

enum status seglog__reclaim_step(struct seglog *self, uint64_t budget) {
    const enum status st = reclaim(self, budget);
    if (st != STATUS_NO_SPACE) { return st; }
    // Choose no victims until the next seglog_set_space.
    seglog__lock(self);
    self->free_size = 0;
    self->victim_count = 0;
    seglog__unlock_changed(self);
    return STATUS_OK;
}
