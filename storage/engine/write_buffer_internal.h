// SPDX-License-Identifier: Apache-2.0
// write_buffer_internal.h - what the files of the write buffer share.
// Invariants: a table is never empty. The store receives nothing newer than the frozen table until
//             the generation has changed.
// Ownership:  the buffer and each cursor hold a reference to their tables.
// Thread:     see the fields. store_mutex is taken before mutex.
// See:        storage/engine/write_buffer.h; docs/internals/protocols/storage.md;
//             tests/unit/storage/engine/id_bounds_test.c
#pragma once

#include "storage/engine/engine.h"
#include "storage/engine/write_buffer.h"

#include <pthread.h>

// --- Tables ---
// One sorted, append-only table of the write buffer.
// Invariants: records are numbered from 1. What a reader sees at a published sequence number never
//             changes.
// Ownership:  reference counted; entries and values live as long as the table.
// Thread:     one writer, and any number of readers without a lock.

// The typical bytes that a record takes besides its key and value.
enum { WRITE_TABLE_RECORD_OVERHEAD = 64 };

struct write_table;
struct write_entry;  // a key with all of its values

struct write_record {
    enum engine_family family;
    bool removed;
    struct slice key;
    struct slice value;
};

// `size` is the expected size, not a limit. The table's size counts in *memory until it is freed.
struct write_table *write_table_create(size_t size, atomic_size_t *memory);
// Both accept NULL.
struct write_table *write_table_acquire(struct write_table *self);
void write_table_release(struct write_table *self);

// --- The writer ---

void write_table_add(struct write_table *self, const struct write_record *record);
// Makes all added records visible at once.
void write_table_publish(struct write_table *self);
size_t write_table_size(const struct write_table *self);

// --- Readers ---

// Returns the number of published records.
uint32_t write_table_sequence(const struct write_table *self);
// Returns the key's prefix, as engine.h defines it.
struct slice write_table_prefix(enum engine_family family, struct slice key);
// Checks a Bloom filter: false means that no key has the same prefix as this one.
bool write_table_may_contain(const struct write_table *self, enum engine_family family,
                             struct slice key);
// Returns the first entry at or after the key, or NULL.
const struct write_entry *write_table_seek(const struct write_table *self,
                                           enum engine_family family, struct slice key);
// Returns the last entry before the key, or NULL.
const struct write_entry *write_table_before(const struct write_table *self,
                                             enum engine_family family, struct slice key);
// Returns NULL at the end of the family.
const struct write_entry *write_entry_next(const struct write_entry *self);
// Like write_entry_next, and prefetches what a walk over the whole table will need.
const struct write_entry *write_entry_read_ahead(const struct write_entry *self);
struct slice write_entry_key(const struct write_entry *self);
// Returns false if the key was first written after `sequence`.
bool write_entry_read(const struct write_entry *self, uint32_t sequence, struct write_record *out);

// --- Transaction id bounds ---
// Proves that a store has no record for a new transaction id, without a lookup.
// Invariants: a bound is a fact about the store, so clocks and the layout of ids affect only speed.
//             The owner reports every write to the store after it has succeeded.
// Ownership:  borrows the store.
// Thread:     any. Its mutex is never held during a call to the store.

// An ENGINE_LOCAL key of this size has a kind, a space and an id. Ids usually start with the time,
// so the keys that share a prefix of WINDOW_SIZE bytes are those of about one minute.
enum { ID_BOUNDS_KEY_SIZE = 1 + 8 + 16, ID_BOUNDS_WINDOW_SIZE = 1 + 8 + 4 };

struct id_bounds;

struct id_bounds *id_bounds_create(struct engine *store);
void id_bounds_destroy(struct id_bounds *self);

// Returns STATUS_NOT_FOUND only if the store does not have this ENGINE_LOCAL key, and STATUS_OK if
// it may. Seeks once in a busy window. STATUS_NOT_CACHED: that seek needs another reach.
NODISCARD enum status id_bounds_check(struct id_bounds *self, struct slice key,
                                      enum engine_reach reach);
// Reports that the table has been written to the store.
void id_bounds_raise(struct id_bounds *self, const struct write_table *table);
// Reports any other write.
void id_bounds_clear(struct id_bounds *self);

// --- The buffer ---

// Newest first.
enum { WRITE_BUFFER_ACTIVE, WRITE_BUFFER_FROZEN, WRITE_BUFFER_TABLE_COUNT };

struct write_buffer {
    struct engine base;  // first
    struct engine *store;
    struct id_bounds *bounds;  // raised before a table is retired
    size_t table_size;
    atomic_size_t memory;      // of all tables, including those that only cursors keep alive
    _Atomic uint64_t reseeks;  // relaxed: it orders nothing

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
