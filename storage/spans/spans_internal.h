// SPDX-License-Identifier: Apache-2.0
// spans_internal.h - what the span cache shares with its engine interface.
// Invariants: the mutex is never held during a call to the store.
// Ownership:  guards belong to their walks.
// Thread:     any.
// See:        storage/spans/spans.h
#pragma once

#include "storage/spans/spans.h"

#include <pthread.h>

struct spans {
    struct engine base;  // first
    struct engine *store;
    struct spans_limits limits;
    pthread_mutex_t mutex;
    // Batches with versions. It rises under the mutex after a batch is visible, so a cursor that is
    // opened after a load shows all the batches counted.
    _Atomic uint64_t writes;
    struct span_set set;         // guarded by mutex
    struct spans_guard *guards;  // those that track; guarded by mutex
};

struct spans *spans__of(struct engine *cache);
// Appends a changed key to a list, or a removed range if `end` is not empty.
void spans__note(struct buf *changes, struct slice key, struct slice end);
// Takes the changes of a batch that is now visible out of all spans and guards.
void spans__invalidate(struct spans *self, struct slice changes);
