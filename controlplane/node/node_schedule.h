// SPDX-License-Identifier: Apache-2.0
// node_schedule.h - decides when to flush the data store, and when to empty its write buffer.
// Invariants: the caller runs one flush and one table write at a time, and asks only in between.
// Ownership:  the caller owns the struct.
// Thread:     the shard loop.
// See:        tests/sim/store_writer.h
#pragma once

#include "storage/engine/engine.h"

struct node_core;

enum { NODE_FLUSH_LOG_SIZE = 64 << 20 };
#define NODE_FLUSH_PERIOD_NS UINT64_C(60000000000)

// Of the flushes on a full disk that allows no compaction. It ends with the throttling.
struct node_flush_backoff {
    uint32_t routine_count;
    uint32_t reclaim_count;  // flushes that garbage collection or a removal needed
    uint64_t check_ns;
    uint64_t catalog_due_ns;  // when a catalog change allows an extra one of those; 0 = never
};

// The time since the last writes that were more than a trickle.
struct node_flush_lull {
    uint64_t check_ns;
    uint64_t logged_size;  // at the last check
    uint64_t reseeks;      // of the write buffer, when the lull began
};

struct node_schedule {
    struct engine *buffer;  // the write buffer of the data store
    uint64_t memtable_size;
    uint64_t log_size;   // growth of the Raft log that is worth a flush
    uint64_t period_ns;  // between flushes under a light load
    bool is_corrupt;     // the store is known to have a bad block
    // Private; zero at first.
    uint64_t flushed_ns;   // when the last flush began
    uint64_t logged_size;  // bytes written to the log by then
    uint64_t catalog_version;
    uint32_t replica_count;
    uint64_t memtable_check_ns;
    uint64_t table_due_ns;
    struct node_flush_backoff backoff;
    struct node_flush_lull lull;
};

// After true, the caller must begin a flush.
bool node_schedule_wants_flush(struct node_schedule *self, struct node_core *core, uint64_t now_ns);
// Call it before node_core_flush_begin.
void node_schedule_note_flush(struct node_schedule *self, const struct node_core *core,
                              uint64_t now_ns);
// Returns whether to start write_buffer_write_oldest now, which the caller must then do.
bool node_schedule_take_table(struct node_schedule *self, uint64_t now_ns);
