// SPDX-License-Identifier: Apache-2.0
#include "txn/changes/changes_list.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { ITEM_OVERHEAD = 40, TRIM_PART = 8 };

struct command_place *changes_place_copy(struct command_place place) {
    struct command_place *copy = mem_alloc(sizeof(*copy) + place.key.size);
    *copy = (struct command_place){place.ts, slice_make(copy + 1, place.key.size)};
    if (place.key.size > 0) { memcpy(copy + 1, place.key.data, place.key.size); }
    return copy;
}

static void release(struct changes_list *self, uint32_t i) {
    self->size -= ITEM_OVERHEAD + self->items[i]->key.size;
    mem_free(self->items[i]);
}

void changes_list_clear(struct changes_list *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        release(self, i);
    }
    mem_free(self->items);
    *self = (struct changes_list){0};
}

void changes_list_add(struct changes_list *self, struct command_place place) {
    ARRAY_RESERVE(self->items, self->count, self->capacity, 16);
    self->items[self->count++] = changes_place_copy(place);
    self->size += ITEM_OVERHEAD + place.key.size;
}

static int compare(const void *a, const void *b) {
    return command_place_compare(**(struct command_place *const *)a,
                                 **(struct command_place *const *)b);
}

static void swap(struct changes_list *self, uint32_t a, uint32_t b) {
    struct command_place *item = self->items[a];
    self->items[a] = self->items[b];
    self->items[b] = item;
}

void changes_list_settle(struct changes_list *self, struct hlc_ts up_to) {
    const uint32_t first = self->sorted;
    for (uint32_t i = first; i < self->count; i++) {
        if (!hlc_before(up_to, self->items[i]->ts)) { swap(self, i, self->sorted++); }
    }
    if (self->sorted > first) {
        qsort(self->items + first, self->sorted - first, sizeof(*self->items), compare);
    }
}

struct hlc_ts changes_list_trim(struct changes_list *self) {
    const struct hlc_ts up_to = self->items[self->count / TRIM_PART]->ts;
    changes_list_settle(self, up_to);
    const uint32_t count = changes_list_behind(self, (struct command_place){.ts = up_to});
    ASSERT(count > 0);
    for (uint32_t i = 0; i < count; i++) {
        release(self, i);
    }
    self->count -= count;
    self->sorted -= count;
    memmove(self->items, self->items + count, self->count * sizeof(*self->items));
    return up_to;
}

uint32_t changes_list_behind(const struct changes_list *self, struct command_place place) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->sorted, command_place_compare(*self->items[at], place) <= 0);
    return at;
}

// --- The heap ---

static bool is_below(const struct changes_list *self, uint32_t a, uint32_t b) {
    return compare(self->items + a, self->items + b) < 0;
}

void changes_list_push(struct changes_list *self, struct command_place place) {
    changes_list_add(self, place);
    for (uint32_t i = self->count - 1; i > 0 && is_below(self, (i - 1) / 2, i); i = (i - 1) / 2) {
        swap(self, (i - 1) / 2, i);
    }
}

void changes_list_retire(struct changes_list *self, uint32_t count) {
    swap(self, 0, --count);
    for (uint32_t i = 0, child = 1; child < count; i = child, child = 2 * i + 1) {
        child += child + 1 < count && is_below(self, child, child + 1);
        if (!is_below(self, i, child)) { return; }
        swap(self, i, child);
    }
}

void changes_list_pop(struct changes_list *self) {
    changes_list_retire(self, self->count);
    release(self, --self->count);
}
