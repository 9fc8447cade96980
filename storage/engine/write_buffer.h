// SPDX-License-Identifier: Apache-2.0
// write_buffer.h - an engine that collects batches in memory and passes them to another engine,
//                  sorted and without overwritten values.
// Invariants: it keeps the contract of engine.h, including fixed cursor views. The store beneath
//             always holds a prefix of the batches. Reads never wait for a write to the store.
// Ownership:  borrows the store, which nobody else may write to. engine_close drains the buffer and
//             leaves the store open.
// Thread:     engine_write: one thread at a time. Everything else: any. It starts no thread.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/storage/engine/write_buffer_test.c
#pragma once

#include "storage/engine/engine.h"

enum write_buffer_state {
    WRITE_BUFFER_EMPTY,
    WRITE_BUFFER_FILLING,  // call write_buffer_write_oldest eventually; also after a failed write
    WRITE_BUFFER_READY,    // a table is frozen: call it now
};

// A table is frozen at `table_size` bytes. Total memory stays below about eight times that.
struct engine *write_buffer_create(struct engine *store, size_t table_size);
// Destroys the buffer without draining it, as a crash does.
void write_buffer_discard(struct engine *buffer);

enum write_buffer_state write_buffer_state(struct engine *buffer);
// Returns the bytes of the tables that the store does not have yet.
size_t write_buffer_size(struct engine *buffer);
// Returns how often a range cursor has left a version with a seek, as scans do to pass old ones.
uint64_t write_buffer_reseeks(struct engine *buffer);

// Blocks while it writes the oldest table, if any, to the store. After an error the table stays
// readable, and each engine_write and engine_flush retries it first and fails if that fails.
void write_buffer_write_oldest(struct engine *buffer);
