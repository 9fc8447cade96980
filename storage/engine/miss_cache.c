// SPDX-License-Identifier: Apache-2.0
// Queues pages for jobs, and keeps them until they are idle or memory is short.
//
// A page that a reader awaits is not evicted before the reader has had time to return. If such
// pages fill the cache, no job starts. A retry therefore makes progress under any load.
//
// Jobs start only while the batch is empty, so each write is either in the store when a job reads,
// or reported to its page.
#include "storage/engine/miss_cache.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/miss_cache_internal.h"

#include <stddef.h>

enum {
    QUEUED_SIZE_MAX = 1 << 20,
    PREFETCHED_SIZE_MAX = QUEUED_SIZE_MAX / 2,  // the rest is kept for readers that wait
    SCAN_SIZE_MIN = 64 << 10,  // a page that continues another one is twice as large
    SCAN_SIZE_MAX = 1 << 20,
    JOB_SIZE_MAX = 1 << 20,
    AWAITED_TICKS = 3,
    IDLE_TICKS_MAX = 100,
    SIBLINGS_MAX = 4,
    IDLE_SCANS_MAX = 16,  // every write is compared with each
};

// --- Pages ---

static struct slice prefix_of(enum engine_family family, struct slice key) {
    const bool has_suffix = family == ENGINE_VERSION && key.size > ENGINE_VERSION_SUFFIX_SIZE;
    return slice_make(key.data, key.size - (has_suffix ? ENGINE_VERSION_SUFFIX_SIZE : 0));
}

static struct miss_page *find_lookup(struct miss_cache *self, enum engine_family family,
                                     struct slice key) {
    if (self->lookups[family] == NULL) { return NULL; }
    const struct slice prefix = prefix_of(family, key);
    struct miss_page *page = NULL;
    HASH_FIND(hh, self->lookups[family], prefix.data, prefix.size, page);
    return page;
}

static void index_lookup(struct miss_cache *self, struct miss_page *page) {
    const struct slice prefix = prefix_of(page->family, bytes_slice(page->range.start));
    HASH_ADD_KEYPTR(hh, self->lookups[page->family], prefix.data, prefix.size, page);
}

static void unindex_lookup(struct miss_cache *self, struct miss_page *page) {
    ASSERT(page->range.start != NULL);
    struct miss_page *first = find_lookup(self, page->family, bytes_slice(page->range.start));
    if (first != page) {
        LL_DELETE2(first, page, sibling);
        return;
    }
    HASH_DEL(self->lookups[page->family], page);
    if (page->sibling != NULL) { index_lookup(self, page->sibling); }
}

static struct miss_queue *queue_of(struct miss_cache *self, const struct miss_page *page) {
    return page->kind == MISS_SCAN ? &self->queued_scans : &self->queued_lookups;
}

static void leave(struct miss_cache *self, struct miss_page *page) {
    *(page->state == MISS_READY ? &self->size : &self->queued_size) -= page->size;
    if (page->state != MISS_READY && page->state != MISS_QUEUED) { return; }
    struct miss_queue *queue = queue_of(self, page);
    struct miss_page **list = page->state == MISS_READY ? &self->ready : &queue->pages;
    ASSERT(page != *list || page->prev == page || page->next != NULL);
    DL_DELETE(*list, page);
    queue->count -= page->state == MISS_QUEUED;
}

// A queued page goes to the front or the back of its queue.
static void enter(struct miss_cache *self, struct miss_page *page, enum miss_state state,
                  bool is_first) {
    page->state = state;
    page->size = sizeof(*page) + page->range.start->size + bytes_slice(page->range.end).size +
                 bytes_slice(page->records).size;
    if (state == MISS_READY) {
        page->size += page->starts.capacity;
        page->idle_ticks = 0;
        DL_APPEND(self->ready, page);
    }
    *(state == MISS_READY ? &self->size : &self->queued_size) += page->size;
    if (state != MISS_QUEUED) { return; }
    struct miss_queue *queue = queue_of(self, page);
    queue->count++;
    if (is_first) {
        DL_PREPEND(queue->pages, page);
    } else {
        DL_APPEND(queue->pages, page);
    }
}

static void move(struct miss_cache *self, struct miss_page *page, enum miss_state state) {
    leave(self, page);
    enter(self, page, state, true);
}

static void drop(struct miss_cache *self, struct miss_page *page) {
    leave(self, page);
    if (page->kind == MISS_LOOKUP) { unindex_lookup(self, page); }
    for (uint32_t i = 0; page->kind == MISS_SCAN && i < self->scan_count; i++) {
        if (self->scans[i] == page) { self->scans[i] = self->scans[--self->scan_count]; }
    }
    if (self->missed == page) { self->missed = NULL; }
    if (self->size + self->queued_size == 0) { self->batch->observer = NULL; }
    self->generation += page->is_awaited;
    if (page->state == MISS_RUNNING) {
        page->state = MISS_DROPPED;
    } else {
        miss_page_destroy(page);
    }
}

static struct miss_page *add(struct miss_cache *self, enum miss_kind kind,
                             struct miss_range range) {
    struct miss_page *page = mem_alloc(sizeof(*page));
    page->kind = kind;
    page->family = range.family;
    page->range.start = bytes_copy(range.start);
    page->range.end = range.end.size > 0 ? bytes_copy(range.end) : NULL;
    enter(self, page, MISS_QUEUED, false);
    self->batch->observer = &self->observer;
    return page;
}

static bool may_evict(const struct miss_page *page) {
    return page->state == MISS_READY && (!page->is_awaited || page->idle_ticks >= AWAITED_TICKS);
}

// Returns the error of the page's job, and then drops the page, so that a later read tries again.
static enum status use(struct miss_cache *self, struct miss_page *page) {
    const enum status st = page->status;
    page->is_awaited = false;
    move(self, page, MISS_READY);
    if (st != STATUS_OK) { drop(self, page); }
    return st;
}

// --- Writes ---

static void drop_siblings(struct miss_cache *self, struct miss_page *first) {
    while (first->sibling != NULL) {
        drop(self, first->sibling);
    }
    drop(self, first);
}

void miss_cache_forget(struct miss_cache *self, enum engine_family family, struct slice start,
                       struct slice end) {
    for (uint32_t i = self->scan_count; i > 0; i--) {
        struct miss_page *page = self->scans[i - 1];
        if (page->family == family && slice_compare(bytes_slice(page->range.start), end) < 0 &&
            slice_compare(start, bytes_slice(page->range.end)) < 0) {
            drop(self, page);
        }
    }
    for (struct miss_page *next, *page = self->lookups[family]; page != NULL; page = next) {
        next = page->hh.next;
        const struct slice prefix = prefix_of(family, bytes_slice(page->range.start));
        if (slice_compare(prefix, end) < 0 &&
            (slice_compare(start, prefix) <= 0 || slice_has_prefix(start, prefix))) {
            drop_siblings(self, page);
        }
    }
}

static void on_change(struct engine_batch_observer *observer, const struct engine_change *change) {
    struct miss_cache *self = (void *)((char *)observer - offsetof(struct miss_cache, observer));
    if (change->end.size > 0) {
        miss_cache_forget(self, change->family, change->key, change->end);
        return;
    }
    for (uint32_t i = 0; i < self->scan_count; i++) {
        struct miss_page *page = self->scans[i];
        if (page->family == change->family && miss_part_contains(page->range, change->key)) {
            miss_page_change(page, change);
        }
    }
    struct miss_page *page = find_lookup(self, change->family, change->key);
    if (page == NULL) { return; }
    // A get finds the change in the write buffer.
    if (change->family != ENGINE_VERSION || change->removes) {
        drop_siblings(self, page);
        return;
    }
    for (; page != NULL; page = page->sibling) {
        const uint32_t idle_ticks = page->idle_ticks;  // only a read is a use
        if (miss_page_put_version(page, change)) { move(self, page, page->state); }
        page->idle_ticks = idle_ticks;
    }
}

// --- Jobs ---

static void run(struct job *job) {
    struct miss_job *self = (struct miss_job *)(void *)job;
    for (size_t size = 0;
         self->read_count < self->count && size < JOB_SIZE_MAX && !job_is_abandoned(job);) {
        struct miss_page *page = self->pages[self->read_count++];
        miss_page_read(page, self->cache->store);
        size += page->read.size;
    }
}

// Takes the pages back from a job. Those that it has not read return to the front of the queue.
static void take_back(struct miss_cache *self, struct miss_job *slot) {
    while (slot->count > 0) {
        struct miss_page *page = slot->pages[--slot->count];
        if (page->state == MISS_DROPPED) {
            miss_page_destroy(page);
        } else if (slot->count >= slot->read_count) {
            move(self, page, MISS_QUEUED);
        } else if (page->kind == MISS_WARM) {
            move(self, page, MISS_READY);
            drop(self, page);
        } else {
            miss_page_finish(page);
            move(self, page, MISS_READY);
        }
    }
    slot->read_count = 0;
}

static void done(struct job *job) {
    struct miss_job *slot = (struct miss_job *)(void *)job;
    struct miss_cache *self = slot->cache;
    self->running--;
    if (!job_is_abandoned(job)) {
        take_back(self, slot);
        self->generation++;
        miss_cache_submit(self);
        return;
    }
    while (slot->count > 0) {
        miss_page_destroy(slot->pages[--slot->count]);
    }
    if (self->running == 0) { mem_free(self); }
}

// Each job takes its share of the queue, so that a busy loop need not start one per page.
static bool start(struct miss_cache *self, struct miss_job *slot, struct miss_queue *queue) {
    const uint64_t share = queue->count / MISS_CACHE_LOOKUP_JOBS + 1;
    while (slot->count < min_u64(share, MISS_CACHE_JOB_PAGES_MAX)) {
        slot->pages[slot->count++] = queue->pages;
        move(self, queue->pages, MISS_RUNNING);
    }
    if (jobs_submit(self->jobs, &slot->job) != STATUS_OK) {
        take_back(self, slot);
        return false;
    }
    self->running++;
    return true;
}

void miss_cache_submit(struct miss_cache *self) {
    for (struct miss_page *next, *page = self->ready;
         self->size > MISS_CACHE_SIZE_MAX && page != NULL; page = next) {
        next = page->next;
        if (may_evict(page)) { drop(self, page); }
    }
    if (self->queued_size == 0 || self->size > MISS_CACHE_SIZE_MAX || self->jobs == NULL ||
        engine_batch_count(self->batch) > 0) {
        return;
    }
    for (uint32_t i = 0; i < MISS_CACHE_JOBS; i++) {
        struct miss_queue *queue =
            i < MISS_CACHE_LOOKUP_JOBS ? &self->queued_lookups : &self->queued_scans;
        if (self->slots[i].count == 0 && queue->count > 0 && !start(self, &self->slots[i], queue)) {
            return;
        }
    }
}

// --- Lookups ---

// Returns the page that has or will have the answer, or NULL.
static struct miss_page *page_for(struct miss_cache *self, enum engine_family family,
                                  struct slice key) {
    struct miss_page *page = find_lookup(self, family, key);
    for (; page != NULL; page = page->sibling) {
        const int order = slice_compare(bytes_slice(page->range.start), key);
        if (order == 0 ||
            (order < 0 && page->state == MISS_READY && miss_page_precedes(page, key, 0))) {
            break;
        }
    }
    return page;
}

enum status miss_cache__lookup(struct miss_cache *self, enum engine_family family, struct slice key,
                               struct bytes **out) {
    struct miss_page *page = page_for(self, family, key);
    // The page may already show a version that is still in the batch.
    if (page == NULL || page->state != MISS_READY ||
        (family == ENGINE_VERSION && engine_batch_count(self->batch) > 0)) {
        return STATUS_NOT_CACHED;
    }
    const enum status st = use(self, page);
    if (st != STATUS_OK) { return st; }
    *out = page->records;
    return page->records != NULL ? STATUS_OK : STATUS_NOT_FOUND;
}

// Returns NULL if the queue has reached that size.
static struct miss_page *find_or_add(struct miss_cache *self, enum engine_family family,
                                     struct slice key, size_t queued_size_max) {
    struct miss_page *page = page_for(self, family, key);
    if (page != NULL || self->queued_size >= queued_size_max) { return page; }
    page = add(self, MISS_LOOKUP, (struct miss_range){family, .start = key});
    struct miss_page *first = find_lookup(self, family, key);
    if (first == NULL) {
        index_lookup(self, page);
        return page;
    }
    page->sibling = first->sibling;
    first->sibling = page;
    uint32_t count = 0;
    for (struct miss_page *next, *it = page; it != NULL; it = next) {
        next = it->sibling;
        if (++count > SIBLINGS_MAX && may_evict(it)) { drop(self, it); }
    }
    return page;
}

void miss_cache__request_lookup(struct miss_cache *self, enum engine_family family,
                                struct slice key) {
    self->missed = find_or_add(self, family, key, QUEUED_SIZE_MAX);
    if (self->missed != NULL) { self->missed->is_awaited = true; }
    miss_cache_submit(self);
}

void miss_cache_hurry(struct miss_cache *self) {
    struct miss_page *page = self->missed;
    if (page != NULL && page->state == MISS_QUEUED) { move(self, page, MISS_QUEUED); }
}

static bool is_cached(struct miss_cache *self, enum engine_family family, struct slice key) {
    struct buf value;
    buf_init(&value, 1);  // a larger value is not copied
    const enum status st = engine_get_cached(self->store, family, key, &value);
    buf_deinit(&value);
    return st != STATUS_NOT_CACHED;
}

void miss_cache_prefetch(struct miss_cache *self, enum engine_family family, struct slice key) {
    // For a transaction's ID, the write buffer or a Bloom filter usually answers, at a fraction of
    // the cost of a job.
    if (family == ENGINE_LOCAL && is_cached(self, family, key)) { return; }
    (void)find_or_add(self, family, key, PREFETCHED_SIZE_MAX);
    miss_cache_submit(self);
}

void miss_cache_warm(struct miss_cache *self, enum engine_family family, struct slice start,
                     struct slice end) {
    if (self->queued_size >= PREFETCHED_SIZE_MAX) { return; }
    (void)add(self, MISS_WARM, (struct miss_range){family, start, end});
    miss_cache_submit(self);
}

// --- Scans ---

// Returns the first part of the page that overlaps the range, or NULL.
static const struct miss_part *first_part(const struct miss_page *page,
                                          const struct miss_range *range) {
    for (const struct miss_part *it = page->parts; it < page->parts + page->part_count; it++) {
        if (slice_compare(range->start, bytes_slice(it->end)) < 0) {
            return slice_compare(bytes_slice(it->start), range->end) < 0 ? it : NULL;
        }
    }
    return NULL;
}

enum status miss_cache__narrow(struct miss_cache *self, struct miss_range *range,
                               const struct miss_page **out) {
    struct miss_range narrowed = *range;
    struct miss_page *pending = NULL;
    *out = NULL;
    for (uint32_t i = 0; i < self->scan_count; i++) {
        struct miss_page *page = self->scans[i];
        if (page->family != range->family) { continue; }
        if (page->state != MISS_READY || page->status != STATUS_OK) {
            if (slice_equal(bytes_slice(page->range.start), range->start)) { pending = page; }
            continue;
        }
        const struct miss_part *part = first_part(page, &narrowed);
        if (part != NULL && miss_part_contains(*part, range->start)) {
            const struct slice end = bytes_slice(part->end);
            if (slice_compare(end, range->end) < 0) { range->end = end; }
            *out = page;
            return use(self, page);
        }
        if (part != NULL) { narrowed.end = bytes_slice(part->start); }
    }
    *range = narrowed;
    if (pending == NULL) { return STATUS_OK; }
    return pending->state == MISS_READY ? use(self, pending) : STATUS_NOT_CACHED;
}

void miss_cache__request_scan(struct miss_cache *self, struct miss_range range,
                              enum engine_reach reach) {
    size_t size_max = SCAN_SIZE_MIN;
    struct miss_page *idlest = NULL;
    for (uint32_t i = 0; i < self->scan_count; i++) {
        struct miss_page *it = self->scans[i];
        if (it->family == range.family && slice_equal(bytes_slice(it->range.end), range.start)) {
            size_max = min_u64(2 * it->size_max, SCAN_SIZE_MAX);
        }
        if (may_evict(it) && (idlest == NULL || it->idle_ticks > idlest->idle_ticks)) {
            idlest = it;
        }
    }
    if (self->scan_count == MISS_CACHE_SCANS_MAX && idlest == NULL) { return; }
    if (self->scan_count == MISS_CACHE_SCANS_MAX) { drop(self, idlest); }
    struct miss_page *page = self->scans[self->scan_count++] = add(self, MISS_SCAN, range);
    page->reach = reach;
    page->size_max = size_max;
    page->is_awaited = true;
    page->parts[page->part_count++] =
        (struct miss_part){bytes_ref(page->range.start), bytes_ref(page->range.end)};
    miss_cache_submit(self);
}

// --- The cache ---

struct miss_cache *miss_cache_create(struct engine *store, struct engine_batch *batch) {
    ASSERT(batch->observer == NULL);
    struct miss_cache *self = mem_alloc(sizeof(*self));
    self->base.ops = &miss_cache__ops;
    self->observer.changed = on_change;
    self->generation = 1;
    self->store = store;
    self->batch = batch;
    for (struct miss_job *it = self->slots; it < self->slots + MISS_CACHE_JOBS; it++) {
        it->job.run = run;
        it->job.done = done;
        it->job.rank = JOB_URGENT;
        it->cache = self;
    }
    return self;
}

void miss_cache_destroy(struct miss_cache *self) {
    struct miss_page **lists[] = {&self->ready, &self->queued_lookups.pages,
                                  &self->queued_scans.pages};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        while (*lists[i] != NULL) {
            drop(self, *lists[i]);
        }
    }
    for (enum engine_family family = 0; family < ENGINE_FAMILY_COUNT; family++) {
        HASH_CLEAR(hh, self->lookups[family]);
    }
    for (uint32_t i = 0; i < MISS_CACHE_JOBS; i++) {
        job_abandon(&self->slots[i].job);
    }
    self->batch->observer = NULL;
    if (self->running == 0) { mem_free(self); }
}

void miss_cache_begin_turn(struct miss_cache *self, const struct jobs *jobs, uint64_t steps) {
    self->jobs = jobs;
    self->steps = steps;
    miss_cache_submit(self);
}

struct engine *miss_cache_engine(struct miss_cache *self) {
    return &self->base;
}

struct miss_cache *miss_cache_of(struct engine *engine) {
    ASSERT(engine->ops == &miss_cache__ops);
    return (struct miss_cache *)(void *)engine;
}

uint64_t miss_cache_generation(const struct miss_cache *self) {
    return self->generation;
}

size_t miss_cache_size(const struct miss_cache *self) {
    return self->size;
}

void miss_cache_tick(struct miss_cache *self) {
    self->generation++;
    for (struct miss_page *next, *page = self->ready; page != NULL; page = next) {
        next = page->next;
        const bool crowded = page->kind == MISS_SCAN && self->scan_count > IDLE_SCANS_MAX;
        if (++page->idle_ticks > (crowded ? AWAITED_TICKS : IDLE_TICKS_MAX)) { drop(self, page); }
    }
    miss_cache_submit(self);
}
