// SPDX-License-Identifier: Apache-2.0
// timers.h - callbacks that are due at times, kept in a heap.
// Invariants: timers of one time fire in the order in which they were set.
// Ownership:  a timer belongs to the caller, who stops it before freeing it.
// Thread:     confined to the owner of the heap.
// See:        dataplane/base/heap.h
#pragma once

#include "dataplane/base/heap.h"

#include <stddef.h>

enum { TIMER_AT_ONCE = 0 };

struct timer {
    struct heap_node node;
    void (*fire)(void *ctx);
    void *ctx;
};

// Sets the timer, unless it is set for an earlier time. UINT64_MAX is never.
static inline void timer_by(struct heap *timers, struct timer *self, uint64_t at_ns) {
    if (at_ns < (heap_has(&self->node) ? self->node.key : UINT64_MAX)) {
        heap_put(timers, &self->node, at_ns);
    }
}

static inline void timer_stop(struct heap *timers, struct timer *self) {
    heap_remove(timers, &self->node);
}

static inline uint64_t timers_deadline_ns(const struct heap *timers) {
    const struct heap_node *first = heap_peek(timers);
    return first != NULL ? first->key : UINT64_MAX;
}

// Fires all that are due, also those that are set meanwhile. Returns whether there were any.
static inline bool timers_fire(struct heap *timers, uint64_t now_ns) {
    bool fired = false;
    for (; timers_deadline_ns(timers) <= now_ns; fired = true) {
        struct timer *first = (struct timer *)heap_peek(timers);
        timer_stop(timers, first);
        first->fire(first->ctx);
    }
    return fired;
}
