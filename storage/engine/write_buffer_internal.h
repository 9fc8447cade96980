// SPDX-License-Identifier: Apache-2.0
// write_buffer_internal.h - what the files of the write buffer share.
// Invariants: a table is never empty. The store receives nothing newer than the frozen table until
//             the generation has changed.
// Ownership:  the buffer and each cursor hold a reference to their tables.
// Thread:     see the fields. store_mutex is taken before mutex.
// See:        storage/engine/write_buffer.h
#pragma once

#include "storage/engine/id_bounds.h"
#include "storage/engine/write_buffer.h"
#include "storage/engine/write_table.h"

#include <pthread.h>

// Newest first.
enum { WRITE_BUFFER_ACTIVE, WRITE_BUFFER_FROZEN, WRITE_BUFFER_TABLE_COUNT };

struct write_buffer {
    struct engine base;  // first
    struct engine *store;
    struct id_bounds *bounds;  // raised before a table is retired
    size_t table_size;
    atomic_size_t memory;  // of all tables, including those that only cursors keep alive

    pthread_mutex_t mutex;  // guards this group; never held during a call to the store
    struct write_table *tables[WRITE_BUFFER_TABLE_COUNT];  // each may be NULL
    _Atomic uint64_t generation;  // counts changes of `tables`; may be read without the mutex
    bool failed;                  // the last write of the frozen table

    pthread_mutex_t store_mutex;  // held while a table is written
    struct engine_batch *store_batch;
};

static inline struct write_buffer *write_buffer__of(struct engine *base) {
    return (struct write_buffer *)(void *)base;
}

// Acquires the current tables, and returns their generation.
uint64_t write_buffer__acquire(struct write_buffer *self,
                               struct write_table *out_tables[WRITE_BUFFER_TABLE_COUNT]);

struct engine_cursor *write_buffer__cursor_create(struct engine *base, enum engine_family family);
struct engine_cursor *write_buffer__point_cursor_create(struct engine *base,
                                                        enum engine_family family);

struct engine_batch *write_buffer__batch_create(struct engine *base);
// Returns about how much a table grows by the batch, or SIZE_MAX if it cannot be buffered.
size_t write_buffer__batch_cost(const struct engine_batch *base);
void write_buffer__batch_add_to(const struct engine_batch *base, struct write_table *table);
// Moves the contents to a batch of the store, and returns that. It belongs to `base`.
struct engine_batch *write_buffer__batch_spill(struct engine_batch *base);
void write_buffer__copy_record(struct engine_batch *to, const struct write_record *record);
