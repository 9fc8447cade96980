// SPDX-License-Identifier: Apache-2.0
// Supplies the next segment (the spare), and disposes of retired ones.
//
// A new file is formatted with filler, so that syncing a group allocates nothing and a zeroed
// sector is recognizably corrupt. A retired file needs only a new salt.
#include "dataplane/base/array.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <string.h>

enum {
    RETIRED_MAX = 6,      // covers what the log grows between two flushes of `data`
    RETIRED_LOW_MAX = 2,  // small ones, on a full disk: others could take a deleted file's space
    GROWTH = 4,
    SMALLEST_PART = 64,
    STEP_PART = 16,  // syncs of the log queue behind a step
    CHUNK_SECTORS = 512,
};

// Returns that part of a full-size segment, in sectors.
static uint32_t part(const struct seglog *self, uint32_t divisor) {
    return (uint32_t)max_u64(self->options.segment_size / SEGLOG_SECTOR_SIZE / divisor,
                             SEGLOG_PAGE_SECTORS);
}

static uint32_t capacity_max(const struct seglog *self) {
    return part(self, self->is_space_low ? STEP_PART : 1);
}

static uint32_t next_capacity(const struct seglog *self) {
    const uint32_t limit = capacity_max(self);
    uint32_t capacity = part(self, SMALLEST_PART);
    while (capacity < limit && capacity < GROWTH * self->written) {
        capacity *= 2;
    }
    return capacity;
}

// --- Retired segments ---

void seglog__retire(struct seglog *self, uint32_t count) {
    if (count == 0) { return; }
    for (uint32_t i = 0; i < count; i++) {
        ARRAY_RESERVE(self->retired, self->retired_count, self->retired_capacity, 8);
        self->retired[self->retired_count++] = self->segments[i];
    }
    self->first_sequence += count;
    self->segment_count -= count;
    memmove(self->segments, self->segments + count, self->segment_count * sizeof(*self->segments));
}

// Returns the first retired segment that is, or is not, worth reusing; or retired_count.
static uint32_t find_retired(const struct seglog *self, bool reusable) {
    const uint32_t count_max = self->is_space_low ? RETIRED_LOW_MAX : RETIRED_MAX;
    const uint32_t capacity = capacity_max(self);
    for (uint32_t i = 0; i < self->retired_count; i++) {
        const struct seglog_segment *segment = &self->retired[i];
        if (seglog__is_being_read(self, segment->id)) { continue; }
        const bool fits = segment->capacity == capacity && segment->end <= 2 * capacity;
        const bool condemned = segment->id <= self->purge_id;
        if ((fits && !condemned && i < count_max) == reusable) { return i; }
    }
    return self->retired_count;
}

static bool take_retired(struct seglog *self, bool reusable, struct seglog_segment *out) {
    const uint32_t at = find_retired(self, reusable);
    if (at == self->retired_count) { return false; }
    *out = self->retired[at];
    self->retired[at] = self->retired[--self->retired_count];
    return true;
}

static void delete_file(struct seglog *self, const struct seglog_segment *segment) {
    char name[SEGLOG_NAME_SIZE];
    self->dir->close(self->dir, segment->file);
    self->dir->remove(self->dir, seglog__name(segment->id, name));
}

// --- The spare; all under spare_mu ---

static enum status begin_spare(struct seglog *self) {
    struct seglog_segment old;
    seglog__lock(self);
    const bool reuses = take_retired(self, true, &old);
    struct seglog_segment spare = {.capacity = reuses ? old.capacity : next_capacity(self)};
    seglog__unlock(self);
    if (reuses) {
        spare.file = old.file;
        spare.id = old.id;
        spare.salt = old.salt + !MUTANT(SALT_REUSED);
    } else {
        char name[SEGLOG_NAME_SIZE];
        spare.id = ++self->last_id;
        spare.salt = (uint32_t)hash64_u64(self->options.random + spare.id);
        const enum status st =
            self->dir->create(self->dir, seglog__name(spare.id, name), &spare.file);
        if (st != STATUS_OK) { return st; }
        if (!MUTANT(SPARE_NAME_NOT_SYNCED)) { self->dir->sync_names(self->dir); }
    }
    self->spare = spare;
    self->spare_formatted = 0;
    self->spare_target = reuses ? SEGLOG_PAGE_SECTORS : spare.capacity;
    return STATUS_OK;
}

// Sector 0 is the header: it carries the salt, which ties the file to its place in the manifest.
static enum status format_spare(struct seglog *self, uint32_t count_max) {
    struct seglog_segment *spare = &self->spare;
    const uint32_t end = (uint32_t)min_u64(self->spare_formatted + count_max, self->spare_target);
    uint8_t *data = mem_alloc(seglog__bytes((uint32_t)min_u64(end, CHUNK_SECTORS)));
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->spare_formatted < end) {
        const uint32_t at = self->spare_formatted;
        const uint32_t count = (uint32_t)min_u64(end - at, CHUNK_SECTORS);
        seglog__fill(data, at, count);
        if (at == 0) { seglog__stamp_encode(data, 0, (struct seglog_stamp){spare->salt, 0, 1}); }
        st = self->dir->write(self->dir, spare->file, seglog__bytes(at),
                              slice_make(data, seglog__bytes(count)));
        self->spare_formatted += count;
    }
    mem_free(data);
    if (st != STATUS_OK) { return st; }
    if (!MUTANT(SPARE_NOT_SYNCED)) { self->dir->sync(self->dir, spare->file); }
    // Nobody reads filler or old sectors, so they should not displace other cached pages.
    self->dir->evict(self->dir, spare->file);
    spare->end = end == self->spare_target;
    return STATUS_OK;
}

// A new file that was begun before the disk filled up ends early.
static void limit_spare(struct seglog *self) {
    seglog__lock(self);
    const uint32_t limit = (uint32_t)max_u64(capacity_max(self), self->spare_formatted);
    seglog__unlock(self);
    if (self->spare_target > limit) { self->spare.capacity = self->spare_target = limit; }
}

static enum status advance_spare(struct seglog *self, uint32_t count_max) {
    enum status st = self->spare.id == 0 ? begin_spare(self) : STATUS_OK;
    if (st != STATUS_OK || self->spare.end > 0) { return st; }
    limit_spare(self);
    st = format_spare(self, count_max);
    if (st != STATUS_OK) {
        delete_file(self, &self->spare);
        self->spare = (struct seglog_segment){0};
    }
    return st;
}

enum status seglog__start_segment(struct seglog *self) {
    (void)pthread_mutex_lock(&self->spare_mu);
    const enum status st = advance_spare(self, SEGLOG_SECTORS_MAX);
    seglog__lock(self);
    if (st == STATUS_OK) { seglog__push_segment(self, &self->spare); }
    self->spare = (struct seglog_segment){0};
    self->spare_done = false;
    self->spare_sectors = 0;
    seglog__unlock_changed(self);
    (void)pthread_mutex_unlock(&self->spare_mu);
    return st;
}

// --- Background work ---

static bool wants_spare(const struct seglog *self) {
    if (self->spare_done || self->segment_count == 0) { return false; }
    return seglog__active(self)->end > seglog__active(self)->capacity / 4;
}

bool seglog__has_file_work(const struct seglog *self) {
    return wants_spare(self) || find_retired(self, false) < self->retired_count;
}

void seglog_prepare(struct seglog *self) {
    struct seglog_segment unused;
    seglog__lock(self);
    const bool deletes = take_retired(self, false, &unused);
    const bool formats = wants_spare(self);
    seglog__unlock_changed(self);
    if (deletes) { delete_file(self, &unused); }
    if (!formats) { return; }
    (void)pthread_mutex_lock(&self->spare_mu);
    // After a failure, the writer tries again when it needs the segment, and reports the error.
    const enum status st = advance_spare(self, part(self, STEP_PART));
    seglog__lock(self);
    self->spare_done = st != STATUS_OK || self->spare.end > 0;
    self->spare_sectors = self->spare.capacity;
    seglog__unlock_changed(self);
    (void)pthread_mutex_unlock(&self->spare_mu);
}
