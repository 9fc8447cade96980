// SPDX-License-Identifier: Apache-2.0
// A transaction may touch ten thousand keys, so a stream keeps their hull within each granted
// range. The hull of a single scan or watch is exact.
#include "api/access/access_table.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <pthread.h>
#include <string.h>

struct hull {
    struct hull *next;
    enum access_use use;
    struct access_span range;  // into `bounds`
    uint8_t bounds[];
};

struct access_held {
    pthread_mutex_t mu;  // guards the rest
    struct hull *hulls;
    bool has_ungranted;
};

// A key becomes the range up to itself with a zero byte behind it.
static struct hull *hull_create(const struct access_span *span, enum access_use use) {
    const struct slice start = span->start;
    const struct slice end = span->is_key ? start : span->end;
    const size_t end_size = end.size + span->is_key;
    struct hull *self = mem_alloc(sizeof(*self) + start.size + end_size);
    if (start.size > 0) { memcpy(self->bounds, start.data, start.size); }
    if (end.size > 0) { memcpy(self->bounds + start.size, end.data, end.size); }
    self->use = use;
    self->range = (struct access_span){.keyspace = span->keyspace,
                                       .start = slice_make(self->bounds, start.size),
                                       .end = slice_make(self->bounds + start.size, end_size)};
    return self;
}

static struct access_span join(struct access_span a, const struct access_span *b) {
    if (slice_compare(b->start, a.start) < 0) { a.start = b->start; }
    if (a.end.size > 0 && (b->end.size == 0 || slice_compare(b->end, a.end) > 0)) {
        a.end = b->end;
    }
    return a;
}

// Takes `more` in, and the place of the first hull that it can be joined with.
static void take(struct access_held *self, const struct access_rights *rights, struct hull *more) {
    struct hull **link = &self->hulls;
    for (; *link != NULL; link = &(*link)->next) {
        struct hull *it = *link;
        if (it->use != more->use || it->range.keyspace != more->range.keyspace) { continue; }
        const struct access_span both = join(it->range, &more->range);
        if (!access_rights_cover(rights, &both, it->use)) { continue; }
        *link = hull_create(&both, it->use);
        (*link)->next = it->next;
        mem_free(it);
        mem_free(more);
        return;
    }
    *link = more;
}

void access_held_add(struct access_held *self, const struct access_rights *rights,
                     const struct access_span *span, enum access_use use) {
    const bool is_granted = access_rights_cover(rights, span, use);
    (void)pthread_mutex_lock(&self->mu);
    if (is_granted || !self->has_ungranted) { take(self, rights, hull_create(span, use)); }
    self->has_ungranted |= !is_granted;
    (void)pthread_mutex_unlock(&self->mu);
}

uint32_t access_held_lost(struct access_held *self, const struct access_rights *rights) {
    uint32_t keyspace = 0;
    (void)pthread_mutex_lock(&self->mu);
    for (const struct hull *it = self->hulls; it != NULL && keyspace == 0; it = it->next) {
        if (!access_rights_cover(rights, &it->range, it->use)) { keyspace = it->range.keyspace; }
    }
    (void)pthread_mutex_unlock(&self->mu);
    return keyspace;
}

struct access_held *access_held_create(void) {
    struct access_held *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    return self;
}

void access_held_reset(struct access_held *self) {
    (void)pthread_mutex_lock(&self->mu);
    self->has_ungranted = false;
    while (self->hulls != NULL) {
        struct hull *first = self->hulls;
        self->hulls = first->next;
        mem_free(first);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

void access_held_destroy(struct access_held *self) {
    if (self == NULL) { return; }
    access_held_reset(self);
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}
