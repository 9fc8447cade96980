// SPDX-License-Identifier: Apache-2.0
// Adjacent spans form a chain. Merging them at once would raise the timestamp of a queue's whole
// history with every delete, and a reader whose snapshot is one delete old would walk all of it. So
// only a long chain merges, and its spans grow geometrically with their age.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/engine/engine.h"
#include "storage/spans/spans.h"

#include <string.h>

enum { CHAIN_MAX = 16, FRAGMENTS_MAX = 16 };

struct bytes *span_edge_after(struct slice prefix) {
    struct bytes *edge = bytes_create(prefix.size + ENGINE_VERSION_SUFFIX_SIZE + 1);
    memcpy(edge->data, prefix.data, prefix.size);
    memset(edge->data + prefix.size, UINT8_MAX, ENGINE_VERSION_SUFFIX_SIZE + 1);
    return edge;
}

// --- The array ---

static int compare(const struct bytes *edge, struct slice key) {
    return slice_compare(bytes_slice(edge), key);
}

static size_t size_of(const struct span *span) {
    return sizeof(*span) + 2 * (sizeof(void *) + sizeof(struct bytes)) + span->start->size +
           span->end->size;
}

// Returns the index of the first span that ends after the key.
static uint32_t search(const struct span_set *self, struct slice key) {
    uint32_t low = 0;
    for (uint32_t high = self->count; low < high;) {
        const uint32_t middle = (low + high) / 2;
        if (compare(self->items[middle]->end, key) <= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool starts_before(const struct span_set *self, uint32_t at, struct slice key) {
    return at < self->count && compare(self->items[at]->start, key) < 0;
}

// Inserts a copy, unless the span is empty. Returns the index after it.
static uint32_t insert(struct span_set *self, uint32_t at, struct span span) {
    if (compare(span.start, bytes_slice(span.end)) >= 0) { return at; }
    ASSERT_IF(at > 0, compare(self->items[at - 1]->end, bytes_slice(span.start)) <= 0);
    ASSERT(!starts_before(self, at, bytes_slice(span.end)));
    if (self->count == self->capacity) {
        self->capacity = 2 * self->capacity + 1;
        self->items = mem_realloc(self->items, self->capacity * sizeof(void *));
    }
    memmove(self->items + at + 1, self->items + at, (self->count++ - at) * sizeof(void *));
    span.start = bytes_ref(span.start);
    span.end = bytes_ref(span.end);
    self->items[at] = mem_alloc(sizeof(span));
    *self->items[at] = span;
    self->size += size_of(&span);
    return at + 1;
}

static struct span *steal(struct span_set *self, uint32_t at) {
    ASSERT(at < self->count);
    struct span *span = self->items[at];
    memmove(self->items + at, self->items + at + 1, (--self->count - at) * sizeof(void *));
    self->size -= size_of(span);
    return span;
}

static void destroy(struct span *span) {
    bytes_unref(span->start);
    bytes_unref(span->end);
    mem_free(span);
}

// Takes [start, end) out of all spans. Returns the index of the first span after it.
static uint32_t carve(struct span_set *self, struct bytes *start, struct bytes *end) {
    uint32_t at = search(self, bytes_slice(start));
    while (starts_before(self, at, bytes_slice(end))) {
        struct span *whole = steal(self, at);
        struct span left = *whole;
        struct span right = *whole;
        left.end = start;
        right.start = end;
        at = insert(self, at, left);
        (void)insert(self, at, right);
        destroy(whole);
    }
    return at;
}

void span_set_deinit(struct span_set *self) {
    while (self->count > 0) {
        destroy(steal(self, self->count - 1));
    }
    ASSERT(self->size == 0);
    mem_free(self->items);
}

void span_set_trim(struct span_set *self, size_t size_max) {
    while (self->size > size_max) {
        if (self->hand >= self->count) { self->hand = 0; }
        if (self->items[self->hand]->used) {
            self->items[self->hand++]->used = false;
        } else {
            destroy(steal(self, self->hand));
        }
    }
}

// --- Chains ---

static bool touches_next(const struct span_set *self, uint32_t at) {
    return at < self->count && at + 1 < self->count &&
           compare(self->items[at]->end, bytes_slice(self->items[at + 1]->start)) == 0;
}

// Returns how much history the readers between two spans would lose, relative to their age.
static double merge_cost(struct span_deaths a, struct span_deaths b, struct hlc_ts newest) {
    const uint64_t last = hlc_larger(a.last, b.last).v;
    const uint64_t first = hlc_before(a.last, b.last) ? a.first.v : b.first.v;
    if (hlc_equal(a.last, b.last) || first > last) { return 0; }
    return (double)(last - first) / ((double)(newest.v - last) + 1);
}

static void merge_cheapest(struct span_set *self, uint32_t first, uint32_t last) {
    struct hlc_ts newest = HLC_ZERO;
    for (uint32_t i = first; i <= last; i++) {
        newest = hlc_larger(newest, self->items[i]->deaths.last);
    }
    uint32_t at = first;
    double least = 0;
    for (uint32_t i = first; i < last; i++) {
        const double cost = merge_cost(self->items[i]->deaths, self->items[i + 1]->deaths, newest);
        if (i == first || cost < least) {
            at = i;
            least = cost;
        }
    }
    ASSERT(touches_next(self, at));
    struct span *left = steal(self, at);
    struct span *right = steal(self, at);
    const struct span_deaths deaths = span_deaths_join(left->deaths, right->deaths);
    (void)insert(self, at, (struct span){left->start, right->end, deaths, ++self->origins, true});
    destroy(left);
    destroy(right);
}

void span_set_add(struct span_set *self, struct bytes *start, struct bytes *end,
                  struct span_deaths deaths) {
    if (compare(start, bytes_slice(end)) >= 0) { return; }
    uint32_t first = carve(self, start, end);
    uint32_t last = first;
    (void)insert(self, first, (struct span){start, end, deaths, ++self->origins, true});
    while (first > 0 && touches_next(self, first - 1)) {
        first--;
    }
    while (touches_next(self, last)) {
        last++;
    }
    for (; last - first >= CHAIN_MAX; last--) {
        merge_cheapest(self, first, last);
    }
}

// --- Writes ---

// Appending inside a span leaves an empty fragment per row, and those would evict useful spans.
// Drops the narrowest fragment that lies between two writes.
static void limit_fragments(struct span_set *self, uint32_t at, uint64_t origin) {
    uint32_t first = at;
    uint32_t end = at;
    while (first > 0 && self->items[first - 1]->origin == origin) {
        first--;
    }
    while (end < self->count && self->items[end]->origin == origin) {
        end++;
    }
    if (end - first <= FRAGMENTS_MAX) { return; }
    size_t longest = 0;
    for (uint32_t i = first + 1; i + 1 < end; i++) {
        const size_t size = slice_common_prefix_size(bytes_slice(self->items[i]->start),
                                                     bytes_slice(self->items[i]->end));
        if (size >= longest) {
            longest = size;
            at = i;
        }
    }
    destroy(steal(self, at));
}

void span_set_cut(struct span_set *self, struct slice key) {
    const uint32_t at = search(self, key);
    if (at == self->count || compare(self->items[at]->start, key) > 0) { return; }
    if (key.size <= ENGINE_VERSION_SUFFIX_SIZE) {  // walks must meet it, and report corruption
        destroy(steal(self, at));
        return;
    }
    const uint64_t origin = self->items[at]->origin;
    const struct slice prefix = slice_make(key.data, key.size - ENGINE_VERSION_SUFFIX_SIZE);
    struct bytes *start = bytes_copy(prefix);
    struct bytes *end = span_edge_after(prefix);
    limit_fragments(self, carve(self, start, end), origin);
    bytes_unref(start);
    bytes_unref(end);
}

void span_set_drop(struct span_set *self, struct slice start, struct slice end) {
    const uint32_t at = search(self, start);
    while (starts_before(self, at, end)) {
        destroy(steal(self, at));
    }
}

// --- Lookups ---

static bool may_skip(const struct span *span, const struct span_query *query) {
    return !hlc_before(query->ts, span->deaths.last) &&
           (!span->deaths.retained || !query->shows_retained);
}

void span_set_find(struct span_set *self, const struct span_query *query, struct bytes **out_entry,
                   struct bytes **out_exit) {
    const uint32_t first = search(self, query->start);
    uint32_t end = search(self, query->end);
    end += starts_before(self, end, query->end);
    struct bytes *entry = NULL;
    struct bytes *reached = NULL;
    for (uint32_t i = 0; first + i < end; i++) {
        struct span *span = self->items[query->reverse ? end - 1 - i : first + i];
        struct bytes *near = query->reverse ? span->end : span->start;
        if (reached != NULL && compare(reached, bytes_slice(near)) != 0) { break; }
        if (!may_skip(span, query)) { continue; }
        if (entry == NULL) { entry = near; }
        reached = query->reverse ? span->start : span->end;
        span->used = true;
    }
    *out_entry = bytes_ref(entry);
    *out_exit = bytes_ref(reached);
}
