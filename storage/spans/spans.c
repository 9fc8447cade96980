// SPDX-License-Identifier: Apache-2.0
// A batch invalidates after it becomes visible. A walk whose cursor misses the batch has therefore
// started its guard before that, and loses the written rows either from the guard or, if it has
// already added its span, from the cache. In the other order, a walk could start in between.
#include "storage/spans/spans.h"

#include "dataplane/base/assert.h"
#include "storage/spans/spans_internal.h"

#include <string.h>

static void lock(struct spans *self) {
    const int rc = pthread_mutex_lock(&self->mutex);
    ASSERT(rc == 0);
}

static void unlock(struct spans *self) {
    const int rc = pthread_mutex_unlock(&self->mutex);
    ASSERT(rc == 0);
}

struct spans_limits spans_limits(struct engine *cache) {
    return spans__of(cache)->limits;
}

void spans_set_limits(struct engine *cache, struct spans_limits limits) {
    ASSERT(limits.rows_min > 0);
    struct spans *self = spans__of(cache);
    self->limits = limits;
    span_set_trim(&self->set, limits.size_max);
}

const struct span_set *spans_peek(struct engine *cache) {
    return &spans__of(cache)->set;
}

void spans_find(struct engine *cache, const struct span_query *query, struct bytes **out_entry,
                struct bytes **out_exit) {
    struct spans *self = spans__of(cache);
    lock(self);
    span_set_find(&self->set, query, out_entry, out_exit);
    unlock(self);
}

// --- Adding ---

void spans_guard_start(struct engine *cache, struct spans_guard *guard) {
    ASSERT(!guard->tracks);
    guard->writes = atomic_load(&spans__of(cache)->writes);
}

void spans_guard_track(struct engine *cache, struct spans_guard *guard, struct slice start,
                       struct slice end) {
    ASSERT(!guard->tracks);
    struct spans *self = spans__of(cache);
    struct bytes *low = bytes_copy(start);
    struct bytes *high = bytes_copy(end);
    *guard = (struct spans_guard){.tracks = true};
    span_set_add(&guard->unwritten, low, high, SPAN_NO_DEATHS);
    bytes_unref(low);
    bytes_unref(high);
    lock(self);
    guard->next = self->guards;
    self->guards = guard;
    unlock(self);
}

void spans_guard_stop(struct engine *cache, struct spans_guard *guard) {
    if (!guard->tracks) { return; }
    struct spans *self = spans__of(cache);
    lock(self);
    struct spans_guard **link = &self->guards;
    while (*link != guard) {
        link = &(*link)->next;
    }
    *link = guard->next;
    unlock(self);
    span_set_deinit(&guard->unwritten);
    *guard = (struct spans_guard){0};
}

static bool is_before(const struct bytes *a, const struct bytes *b) {
    return slice_compare(bytes_slice(a), bytes_slice(b)) < 0;
}

void spans_add(struct engine *cache, const struct spans_guard *guard, const struct span *span) {
    struct spans *self = spans__of(cache);
    lock(self);
    if (!guard->tracks && guard->writes == atomic_load(&self->writes)) {
        span_set_add(&self->set, span->start, span->end, span->deaths);
    }
    for (uint32_t i = 0; i < guard->unwritten.count; i++) {
        const struct span *part = guard->unwritten.items[i];
        span_set_add(&self->set, is_before(span->start, part->start) ? part->start : span->start,
                     is_before(part->end, span->end) ? part->end : span->end, span->deaths);
    }
    span_set_trim(&self->set, self->limits.size_max);
    unlock(self);
}

// --- Invalidating ---

// Every put comes here, and the list stays in memory, so it skips the codec.
void spans__note(struct buf *changes, struct slice key, struct slice end) {
    const uint32_t sizes[2] = {(uint32_t)key.size, (uint32_t)end.size};
    const size_t size = sizeof(sizes) + key.size + end.size;
    if (buf_reserve(changes, size) != STATUS_OK) { FATAL("out of memory for the keys of a batch"); }
    uint8_t *at = changes->data + changes->size;
    memcpy(at, sizes, sizeof(sizes));
    if (key.size > 0) { memcpy(at + sizeof(sizes), key.data, key.size); }
    if (end.size > 0) { memcpy(at + sizeof(sizes) + key.size, end.data, end.size); }
    buf_filled(changes, size);
}

static void invalidate(struct span_set *set, struct slice changes) {
    for (size_t at = 0; set->count > 0 && at < changes.size;) {
        uint32_t sizes[2];
        memcpy(sizes, changes.data + at, sizeof(sizes));
        const struct slice key = slice_make(changes.data + at + sizeof(sizes), sizes[0]);
        const struct slice end = slice_make(key.data + key.size, sizes[1]);
        at += sizeof(sizes) + key.size + end.size;
        ASSERT(at <= changes.size);
        if (end.size > 0) {
            span_set_drop(set, key, end);
        } else {
            span_set_cut(set, key);
        }
    }
}

void spans__invalidate(struct spans *self, struct slice changes) {
    if (changes.size == 0) { return; }
    lock(self);
    atomic_fetch_add(&self->writes, 1);
    invalidate(&self->set, changes);
    span_set_trim(&self->set, self->limits.size_max);
    for (struct spans_guard *it = self->guards; it != NULL; it = it->next) {
        invalidate(&it->unwritten, changes);
    }
    unlock(self);
}
