// SPDX-License-Identifier: Apache-2.0
// RocksDB does not report how far an iterator got before it gave up, so a run of tombstones cannot
// be crossed in slices. A job crosses it at once, and the result is kept as a gap.
//
// A put splits its gap, even while the job runs. Truncating the gap instead would let a busy queue
// just before the run discard the result of every search.
#include "storage/engine/skip_cache.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "storage/engine/skip_cache_internal.h"

#include <stddef.h>
#include <string.h>

// RUNNING_MAX leaves threads for deferred entries.
enum { GAPS_MAX = 8, RUNNING_MAX = 2, IDLE_TICKS_MAX = 100, BUFFERED_SIZE_MAX = 1 << 20 };

struct gap {
    struct bytes *start;
    struct bytes *end;
};

struct skip_search {
    struct job job;  // first
    struct engine *store;
    enum engine_family family;
    struct gap range;  // ends at the key found, once the job is done
    // Written by the job:
    struct bytes *found;
    struct buf buffered;  // the keys before that one
    enum status status;
    // Used only by the loop:
    bool running;
    uint64_t last_use;
    uint32_t idle_ticks;
    uint32_t gap_count;
    struct gap gaps[GAPS_MAX + 1];  // sorted parts of the range without puts
};

// --- Gaps ---

static bool contains(struct gap gap, struct slice key) {
    return slice_compare(bytes_slice(gap.start), key) <= 0 &&
           slice_compare(key, bytes_slice(gap.end)) < 0;
}

static void drop_gap(struct skip_search *self, uint32_t at) {
    bytes_unref(self->gaps[at].start);
    bytes_unref(self->gaps[at].end);
    self->gap_count--;
    memmove(self->gaps + at, self->gaps + at + 1, (self->gap_count - at) * sizeof(struct gap));
}

static void drop_empty_gaps(struct skip_search *self) {
    for (uint32_t i = self->gap_count; i > 0; i--) {
        const struct gap gap = self->gaps[i - 1];
        if (!contains(gap, bytes_slice(gap.start))) { drop_gap(self, i - 1); }
    }
}

static size_t common_prefix_size(struct gap gap) {
    size_t size = 0;
    while (size < gap.start->size && size < gap.end->size &&
           gap.start->data[size] == gap.end->data[size]) {
        size++;
    }
    return size;
}

// The first gap always stays, so that the cursor that asked makes progress.
static void drop_narrowest_gap(struct skip_search *self) {
    uint32_t narrowest = 1;
    for (uint32_t i = 2; i < self->gap_count; i++) {
        if (common_prefix_size(self->gaps[i]) >= common_prefix_size(self->gaps[narrowest])) {
            narrowest = i;
        }
    }
    drop_gap(self, narrowest);
}

static void split_gap(struct skip_search *self, struct slice key) {
    uint32_t at = 0;
    while (at < self->gap_count && !contains(self->gaps[at], key)) {
        at++;
    }
    if (at == self->gap_count) { return; }
    struct bytes *successor = bytes_create(key.size + 1);
    memcpy(successor->data, key.data, key.size);
    successor->data[key.size] = 0;
    memmove(self->gaps + at + 1, self->gaps + at, (self->gap_count - at) * sizeof(struct gap));
    self->gap_count++;
    self->gaps[at].end = bytes_copy(key);
    self->gaps[at + 1].start = successor;
    drop_empty_gaps(self);
    if (self->gap_count > GAPS_MAX) { drop_narrowest_gap(self); }
}

static void on_put(struct engine_put_observer *observer, enum engine_family family,
                   struct slice key) {
    const struct skip_cache *self =
        (void *)((char *)observer - offsetof(struct skip_cache, observer));
    for (uint32_t i = 0; i < self->count; i++) {
        struct skip_search *search = self->searches[i];
        if (search->family == family && contains(search->range, key)) { split_gap(search, key); }
    }
}

// --- Searches ---

static void drop_gaps(struct skip_search *self) {
    while (self->gap_count > 0) {
        drop_gap(self, self->gap_count - 1);
    }
}

static void search_destroy(struct skip_search *self) {
    drop_gaps(self);
    bytes_unref(self->range.start);
    bytes_unref(self->range.end);
    bytes_unref(self->found);
    buf_deinit(&self->buffered);
    mem_free(self);
}

// A key in the write buffer does not end the run in the store below, so it counts as a put.
static void run(struct job *job) {
    struct skip_search *self = (struct skip_search *)(void *)job;
    struct engine_cursor *cursor =
        engine_cursor_create_below(self->store, self->family, bytes_slice(self->range.end));
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    engine_cursor_seek(cursor, bytes_slice(self->range.start));
    buf_init(&self->buffered, (size_t)2 * BUFFERED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->buffered);
    while (engine_cursor_valid(cursor) && engine_cursor_is_buffered(cursor) &&
           self->buffered.size < BUFFERED_SIZE_MAX) {
        codec_put_slice(&w, engine_cursor_key(cursor));
        engine_cursor_next(cursor);
    }
    if (engine_cursor_valid(cursor)) { self->found = bytes_copy(engine_cursor_key(cursor)); }
    self->status = w.status != STATUS_OK ? w.status : engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
}

static void truncate_gap(struct gap *gap, struct bytes *end) {
    if (end == NULL || slice_compare(bytes_slice(gap->end), bytes_slice(end)) <= 0) { return; }
    bytes_unref(gap->end);
    gap->end = bytes_ref(end);
}

static void done(struct job *job) {
    struct skip_search *self = (struct skip_search *)(void *)job;
    if (job_is_abandoned(job)) {
        search_destroy(self);
        return;
    }
    self->running = false;
    if (self->status != STATUS_OK) { drop_gaps(self); }
    truncate_gap(&self->range, self->found);
    for (uint32_t i = 0; i < self->gap_count; i++) {
        truncate_gap(&self->gaps[i], self->found);
    }
    drop_empty_gaps(self);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->buffered));
    while (self->status == STATUS_OK && codec_remaining(&r) > 0) {
        split_gap(self, codec_get_slice(&r, codec_remaining(&r)));
    }
    buf_deinit(&self->buffered);
}

static void drop_search(struct skip_cache *self, uint32_t at) {
    struct skip_search *search = self->searches[at];
    self->searches[at] = self->searches[--self->count];
    if (self->count == 0) { self->batch->observer = NULL; }
    if (search->running) {
        job_abandon(&search->job);
    } else {
        search_destroy(search);
    }
}

static void touch(struct skip_cache *self, struct skip_search *search) {
    search->last_use = ++self->uses;
    search->idle_ticks = 0;
}

// Returns whether another search may start. Evicts the least recently used one if necessary.
static bool reserve_search(struct skip_cache *self) {
    uint32_t running = 0;
    uint32_t oldest = 0;
    uint64_t oldest_use = UINT64_MAX;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct skip_search *search = self->searches[i];
        running += search->running;
        if (!search->running && search->last_use < oldest_use) {
            oldest = i;
            oldest_use = search->last_use;
        }
    }
    if (running == RUNNING_MAX) { return false; }
    if (self->count == SKIP_CACHE_SEARCHES_MAX) { drop_search(self, oldest); }
    return true;
}

static void start_search(struct skip_cache *self, struct skip_range range) {
    struct skip_search *search = mem_alloc(sizeof(*search));
    search->job.run = run;
    search->job.done = done;
    search->job.rank = JOB_URGENT;
    search->store = self->store;
    search->family = range.family;
    search->range = (struct gap){bytes_copy(range.start), bytes_copy(range.end)};
    search->gaps[0] = (struct gap){bytes_ref(search->range.start), bytes_ref(search->range.end)};
    search->gap_count = 1;
    search->running = true;
    if (!reserve_search(self) || jobs_submit(self->jobs, &search->job) != STATUS_OK) {
        search_destroy(search);
        return;
    }
    touch(self, search);
    self->searches[self->count++] = search;
    self->batch->observer = &self->observer;
}

enum status skip_cache__search(struct skip_cache *self, struct skip_range range) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct skip_search *search = self->searches[i];
        if (search->family != range.family || !contains(search->range, range.start)) { continue; }
        const bool same_start = slice_equal(bytes_slice(search->range.start), range.start);
        if (search->running && same_start) { return STATUS_NOT_CACHED; }
        if (search->running) { continue; }
        const enum status st = search->status;
        if (st != STATUS_OK && same_start) {
            drop_search(self, i);
            return st;
        }
        // Puts beyond the end of the run would only crowd out the gaps that matter.
        if (slice_compare(bytes_slice(search->range.end), range.end) < 0) {
            range.end = bytes_slice(search->range.end);
        }
    }
    start_search(self, range);
    return STATUS_NOT_CACHED;
}

// Returns the gap with the lowest start among those that overlap the range, or NULL.
static const struct gap *first_gap(struct skip_cache *self, const struct skip_range *range) {
    const struct gap *first = NULL;
    struct skip_search *owner = NULL;
    struct slice before = range->end;
    for (uint32_t i = 0; i < self->count; i++) {
        struct skip_search *search = self->searches[i];
        if (search->family != range->family || search->running) { continue; }
        for (const struct gap *it = search->gaps; it < search->gaps + search->gap_count; it++) {
            if (slice_compare(bytes_slice(it->start), before) < 0 &&
                slice_compare(range->start, bytes_slice(it->end)) < 0) {
                first = it;
                owner = search;
                before = bytes_slice(it->start);
            }
        }
    }
    if (owner != NULL) { touch(self, owner); }
    return first;
}

enum status skip_cache__narrow(struct skip_cache *self, struct skip_range *range) {
    const struct gap *gap = first_gap(self, range);
    for (; gap != NULL && contains(*gap, range->start); gap = first_gap(self, range)) {
        range->start = bytes_slice(gap->end);
    }
    if (slice_compare(range->start, range->end) >= 0) { return STATUS_OK; }
    if (gap != NULL) { range->end = bytes_slice(gap->start); }
    for (uint32_t i = 0; i < self->count; i++) {
        struct skip_search *search = self->searches[i];
        if (search->running && search->family == range->family &&
            slice_equal(bytes_slice(search->range.start), range->start)) {
            touch(self, search);
            return STATUS_NOT_CACHED;
        }
    }
    return STATUS_OK;
}

// --- The cache ---

static enum status ops_get(struct engine *base, enum engine_family family, struct slice key,
                           struct buf *out_value) {
    return engine_get(((struct skip_cache *)(void *)base)->store, family, key, out_value);
}

struct skip_cache *skip_cache_create(struct engine *store, struct engine_batch *batch) {
    static const struct engine_ops ops = {.get = ops_get,
                                          .cursor_create = skip_cache__cursor_create};
    ASSERT(batch->observer == NULL);
    struct skip_cache *self = mem_alloc(sizeof(*self));
    *self = (struct skip_cache){
        .base.ops = &ops, .observer.put = on_put, .store = store, .batch = batch};
    return self;
}

void skip_cache_destroy(struct skip_cache *self) {
    while (self->count > 0) {
        drop_search(self, self->count - 1);
    }
    mem_free(self);
}

void skip_cache_begin_turn(struct skip_cache *self, const struct jobs *jobs, uint64_t steps) {
    self->jobs = jobs;
    self->steps = steps;
}

struct engine *skip_cache_engine(struct skip_cache *self) {
    return &self->base;
}

void skip_cache_forget(struct skip_cache *self, enum engine_family family, struct slice start,
                       struct slice end) {
    for (uint32_t i = self->count; i > 0; i--) {
        const struct skip_search *search = self->searches[i - 1];
        if (search->family == family && slice_compare(bytes_slice(search->range.start), end) < 0 &&
            slice_compare(start, bytes_slice(search->range.end)) < 0) {
            drop_search(self, i - 1);
        }
    }
}

void skip_cache_tick(struct skip_cache *self) {
    for (uint32_t i = self->count; i > 0; i--) {
        struct skip_search *search = self->searches[i - 1];
        if (!search->running && ++search->idle_ticks > IDLE_TICKS_MAX) { drop_search(self, i - 1); }
    }
}
