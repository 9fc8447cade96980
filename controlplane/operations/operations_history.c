// SPDX-License-Identifier: Apache-2.0
// A shard keeps its start key for life, so the start and lifetime of each shard describe every past
// shard map. Intervals are numbered from the first recording.
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <stdlib.h>
#include <string.h>

#define INTERVAL_NS (OPERATIONS_INTERVAL_MS * INT64_C(1000000))

struct track {
    struct shard_id id;
    struct bytes *start;
    uint32_t first;   // interval in which it was first seen
    uint32_t last;    // in which it was last seen, or found gone
    uint32_t active;  // in which it last had requests
    bool split;       // it appeared through a split
    bool gone;
    uint64_t follower_reads;  // the shard's total at the latest recording
    float *rates;             // a ring of OPERATIONS_INTERVALS; NULL = all zero
};

struct operations_history {
    const struct operations *operations;
    int64_t started_ns;
    int64_t recorded_ns;
    uint32_t interval;
    uint32_t recordings;  // in that interval; 0 = none ever
    uint32_t count;
    uint32_t capacity;
    struct track *tracks;  // in the order of ids
};

struct operations_history *operations_history_create(const struct operations *operations) {
    struct operations_history *self = mem_alloc(sizeof(*self));
    self->operations = operations;
    return self;
}

static void release(const struct track *track) {
    bytes_unref(track->start);
    mem_free(track->rates);
}

void operations_history_destroy(struct operations_history *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        release(&self->tracks[i]);
    }
    mem_free(self->tracks);
    mem_free(self);
}

uint32_t operations_history_length(const struct operations_history *self) {
    return self->interval < OPERATIONS_INTERVALS ? self->interval + 1 : OPERATIONS_INTERVALS;
}

static uint32_t oldest(const struct operations_history *self) {
    return self->interval + 1 - operations_history_length(self);
}

// --- Recording

static void begin_interval(struct operations_history *self, uint32_t interval) {
    const uint32_t previous = self->interval;
    self->interval = interval;
    self->recordings = 0;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        struct track *track = &self->tracks[i];
        if (track->gone && track->last < oldest(self)) {
            release(track);
            continue;
        }
        if (track->active < oldest(self)) {
            mem_free(track->rates);
            track->rates = NULL;
        }
        for (uint32_t k = previous + 1; track->rates != NULL && k <= interval; k++) {
            track->rates[k % OPERATIONS_INTERVALS] = 0;
        }
        self->tracks[kept++] = *track;
    }
    self->count = kept;
}

static void insert(struct operations_history *self, uint32_t at,
                   const struct shard_descriptor *shard) {
    ARRAY_RESERVE(self->tracks, self->count, self->capacity, 16);
    memmove(&self->tracks[at + 1], &self->tracks[at], (self->count++ - at) * sizeof(*self->tracks));
    const bool is_new = self->interval > 0 || self->recordings > 1;
    self->tracks[at] = (struct track){shard->id, bytes_ref(shard->start), .first = self->interval,
                                      .split = is_new && shard->split_off};
    self->tracks[at].follower_reads =
        operations__shard(self->operations, shard->id)->follower_reads;
}

// Recordings are a second apart, unless this node was cut off or suspended in between.
static uint64_t take_follower_rate(const struct operations_history *self, struct track *track) {
    const uint64_t total = operations__shard(self->operations, track->id)->follower_reads;
    const uint64_t added = total - min_u64(total, track->follower_reads);
    const int64_t seconds = (self->operations->now_ns - self->recorded_ns) / OPERATIONS_SECOND;
    track->follower_reads = total;
    return seconds > 1 ? added / (uint64_t)seconds : added;
}

static void note_rate(const struct operations_history *self, struct track *track,
                      const struct shard_descriptor *shard) {
    const struct operations_usage usage = operations_usage_of(self->operations, shard);
    const uint64_t rate = (usage.known ? usage.rate : 0) + take_follower_rate(self, track);
    track->last = self->interval;
    track->gone = false;
    if (rate > 0) {
        track->active = self->interval;
        if (track->rates == NULL) { track->rates = mem_alloc(sizeof(float[OPERATIONS_INTERVALS])); }
    }
    if (track->rates == NULL) { return; }
    float *mean = &track->rates[self->interval % OPERATIONS_INTERVALS];
    *mean += ((float)rate - *mean) / (float)self->recordings;
}

// Marks the tracks from `at` up to shard `id` as gone, and returns the position after them.
static uint32_t skip_gone(struct operations_history *self, uint32_t at, uint64_t id) {
    for (; at < self->count && self->tracks[at].id.v < id; at++) {
        if (!self->tracks[at].gone) { self->tracks[at].last = self->interval; }
        self->tracks[at].gone = true;
    }
    return at;
}

void operations_history_record(struct operations_history *self) {
    const struct catalog *catalog = self->operations->catalog;
    const int64_t now_ns = self->operations->now_ns;
    if (self->recordings == 0) { self->started_ns = now_ns; }
    const uint32_t interval = (uint32_t)((now_ns - self->started_ns) / INTERVAL_NS);
    if (interval != self->interval) { begin_interval(self, interval); }
    self->recordings++;
    uint32_t at = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (shard_id_equal(shard->id, SHARD_CATALOG)) { continue; }
        at = skip_gone(self, at, shard->id.v);
        if (at == self->count || self->tracks[at].id.v != shard->id.v) { insert(self, at, shard); }
        note_rate(self, &self->tracks[at++], shard);
    }
    (void)skip_gone(self, at, UINT64_MAX);
    self->recorded_ns = now_ns;
}

// --- Reading

static int by_start(const void *a, const void *b) {
    return slice_compare(bytes_slice(((const struct track *)a)->start),
                         bytes_slice(((const struct track *)b)->start));
}

static uint32_t keyspace_of(const struct track *track) {
    ASSERT(track->start != NULL);
    return shard_keyspace_of(bytes_slice(track->start));
}

// Copies the tracks to show into `out`, in key order, and returns their number.
static uint32_t select_tracks(const struct operations_history *self, uint32_t wanted,
                              struct track *out) {
    memcpy(out, self->tracks, self->count * sizeof(*out));
    qsort(out, self->count, sizeof(*out), by_start);
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->count;) {
        const uint32_t keyspace = keyspace_of(&out[i]);
        const uint32_t before = count;
        bool eventful = false;
        for (; i < self->count && keyspace_of(&out[i]) == keyspace; i++) {
            eventful |= out[i].rates != NULL || out[i].gone ||
                        (out[i].split && out[i].first >= oldest(self));
            out[count++] = out[i];
        }
        if (!eventful || (wanted != 0 && keyspace != wanted) ||
            catalog_keyspace_by_id(self->operations->catalog, keyspace) == NULL) {
            count = before;
        }
    }
    return count;
}

// A shard that is gone while its keyspace exists has merged.
static void add_track(const struct operations_history *self, const struct track *track,
                      struct operations_range *range) {
    const uint32_t from = oldest(self);
    for (uint32_t k = track->first > from ? track->first : from; k <= track->last; k++) {
        struct operations_cell *cell = &range->cells[k - from];
        cell->shards++;
        cell->rate += track->rates != NULL ? track->rates[k % OPERATIONS_INTERVALS] : 0;
    }
    if (track->split && track->first >= from) { range->cells[track->first - from].split = true; }
    if (track->gone) { range->cells[track->last - from].merge = true; }
}

void operations_history_each(const struct operations_history *self, uint32_t keyspace,
                             uint32_t ranges_max,
                             void (*visit)(void *ctx, const struct operations_range *range),
                             void *ctx) {
    if (self->count == 0) { return; }
    struct track *tracks = mem_alloc(self->count * sizeof(*tracks));
    const uint32_t count = select_tracks(self, keyspace, tracks);
    const uint32_t per_range = (count + ranges_max - 1) / ranges_max;
    for (uint32_t i = 0; i < count;) {
        const uint32_t id = keyspace_of(&tracks[i]);
        const uint32_t end = i + per_range;
        struct operations_range range = {catalog_keyspace_by_id(self->operations->catalog, id),
                                         .start = bytes_slice(tracks[i].start)};
        do {
            add_track(self, &tracks[i++], &range);
        } while (i < count && keyspace_of(&tracks[i]) == id &&
                 (i < end || by_start(&tracks[i - 1], &tracks[i]) == 0));
        visit(ctx, &range);
    }
    mem_free(tracks);
}
