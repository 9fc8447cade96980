// SPDX-License-Identifier: Apache-2.0
// write_table.h - one sorted, append-only table of the write buffer.
// Invariants: records are numbered from 1. What a reader sees at a published sequence number never
//             changes.
// Ownership:  reference counted; entries and values live as long as the table.
// Thread:     one writer, and any number of readers without a lock.
// See:        storage/engine/write_buffer.h
#pragma once

#include "storage/engine/engine.h"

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
struct slice write_entry_key(const struct write_entry *self);
// Returns false if the key was first written after `sequence`.
bool write_entry_read(const struct write_entry *self, uint32_t sequence, struct write_record *out);
