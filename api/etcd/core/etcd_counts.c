// SPDX-License-Identifier: Apache-2.0
// An entry need not match exactly, because clients spread their pages over all gateways.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { ENTRIES_MAX = 256 };

static void keep_newest(struct etcd *self, uint32_t count) {
    struct etcd_count **link = &self->counts;
    for (uint32_t i = 0; i < count && *link != NULL; i++) {
        link = &(*link)->next;
    }
    while (*link != NULL) {
        struct etcd_count *entry = *link;
        *link = entry->next;
        mem_free(entry);
    }
}

void etcd_counts_add(struct etcd *self, const struct etcd_count *entry) {
    const struct command_span range = entry->range;
    struct etcd_count *copy = mem_alloc(sizeof(*copy) + range.start.size + range.end.size);
    uint8_t *keys = (uint8_t *)(copy + 1);
    *copy = *entry;
    copy->range.start.data = memcpy(keys, range.start.data, range.start.size);
    copy->range.end.data = memcpy(keys + range.start.size, range.end.data, range.end.size);
    copy->next = self->counts;
    self->counts = copy;
    keep_newest(self, ENTRIES_MAX);
}

static bool extends(struct command_span outer, struct command_span inner) {
    const int start = slice_compare(outer.start, inner.start);
    const int end = slice_compare(outer.end, inner.end);
    return (start <= 0 && end == 0) || (start == 0 && end >= 0);
}

struct etcd_count *etcd_counts_steal(struct etcd *self, int64_t revision,
                                     struct command_span range) {
    struct etcd_count **best = NULL;
    for (struct etcd_count **link = &self->counts; *link != NULL; link = &(*link)->next) {
        const struct etcd_count *entry = *link;
        if (entry->revision != revision) { continue; }
        if (extends(entry->range, range) && (best == NULL || entry->count < (*best)->count)) {
            best = link;
        }
    }
    if (best == NULL) { return NULL; }
    struct etcd_count *entry = *best;
    *best = entry->next;
    return entry;
}

void etcd_counts_clear(struct etcd *self) {
    keep_newest(self, 0);
}
