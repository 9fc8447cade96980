// SPDX-License-Identifier: Apache-2.0
// sim_engine.h - a store behind engine.h whose disk loses, rots and fills up as it is told.
// Invariants: a crash leaves the state after some prefix of the batches written, at least the
//             durable ones; equal contents have equal digests, however they came about; nothing
//             depends on addresses or time.
// Ownership:  the caller owns the engine and closes it by engine_close; cursors and batches must be
//             gone by then. A crash keeps the engine: it is the disk that the next boot finds.
// Thread:     one thread.
// See:        tests/sim/disk/README.md; tests/unit/storage/engine/engine_conformance.c
#pragma once

#include "dataplane/base/prng.h"
#include "storage/engine/engine.h"

struct sim_engine_options {
    // Bytes of keys and values the disk holds; 0 = no bound. A write that would pass it gives
    // STATUS_NO_SPACE, except one that only removes.
    uint64_t capacity;
    // A synced write is visible at once, but durable only when sim_engine_make_durable says so:
    // lets the simulator put time, and a crash, between the start and the end of a sync. Flushes
    // likewise.
    bool deferred;
};

struct engine *sim_engine_create(const struct sim_engine_options *options);

// --- Time ---

// Number of batches written so far.
uint64_t sim_engine_sequence(const struct engine *engine);
// Number of those that are durable.
uint64_t sim_engine_durable(const struct engine *engine);
// Everything up to that sequence is durable from now on; no effect when it is already.
void sim_engine_make_durable(struct engine *engine, uint64_t sequence);

// Begins a compaction: its filter judges the durable records now. With a generator it sees a random
// part of them, as if the others lay in other files. A crash, or the next one, undoes it.
void sim_engine_compaction_begin(struct engine *engine, struct prng *prng);
// Drops what the filter chose, in every state that a crash may leave. Returns how many that is.
uint64_t sim_engine_compaction_end(struct engine *engine);

// --- Faults ---

// The machine stops: keeps the durable batches and a random number of those after them (the end of
// the WAL may have reached the disk, a memtable may have been flushed). Cursors of before the crash
// must not be used. Returns the number of batches lost.
uint64_t sim_engine_crash(struct engine *engine, struct prng *prng);
// The same, but keeps exactly the first `sequence` batches, which include the durable ones: to try
// every place of a crash in turn.
void sim_engine_crash_at(struct engine *engine, uint64_t sequence);
// Writes give STATUS_NO_SPACE while full (also those that only remove); flushes too.
void sim_engine_set_full(struct engine *engine, bool full);
// Lets one in so many cache-only gets and cursor moves end with STATUS_NOT_CACHED; 0 = none.
void sim_engine_set_misses(struct engine *engine, uint32_t one_of);
// Multiplies the results of engine_approximate_size by 2^shift.
void sim_engine_inflate_sizes(struct engine *engine, uint32_t shift);
// Lets one in so many moves of a limited cursor give up, as before many tombstones; 0 = none.
void sim_engine_set_tombstones(struct engine *engine, uint32_t one_of);
// Of the state machine, in a run with short turns. A client's read gets more.
enum { SIM_TURN_STEPS_MAX = 64 };
// Moves of range cursors over versions and outbox messages.
struct sim_engine_steps {
    uint64_t unlimited;  // without a limit on tombstones
    uint64_t applying;   // through a view with at most SIM_TURN_STEPS_MAX steps
};
// Returns the moves since the last call.
struct sim_engine_steps sim_engine_take_steps(struct engine *engine);
// Sets what engine_debt tells. Writes go on as before: writers are to ask first.
void sim_engine_set_debt(struct engine *engine, uint32_t debt);
// Bit rot that the checksum catches: reading this key gives STATUS_CORRUPT until it is written
// anew. STATUS_NOT_FOUND when there is no such key.
NODISCARD enum status sim_engine_corrupt(struct engine *engine, enum engine_family family,
                                         struct slice key);
// The same for a random key of the family; false when the family is empty.
bool sim_engine_corrupt_random(struct engine *engine, enum engine_family family, struct prng *prng);
// Replaces a value behind the checksum's back: damage that only a comparison of replicas can find.
// STATUS_NOT_FOUND when there is no such key.
NODISCARD enum status sim_engine_overwrite(struct engine *engine, enum engine_family family,
                                           struct slice key, struct slice value);

// --- Looking ---

// Of all keys and values. O(1).
uint64_t sim_engine_digest(const struct engine *engine);
// Of [start, end) of one family; an empty end is unbounded. O(log n).
uint64_t sim_engine_digest_range(const struct engine *engine, enum engine_family family,
                                 struct slice start, struct slice end);
// Keys, and bytes of keys and values.
uint64_t sim_engine_count(const struct engine *engine);
uint64_t sim_engine_count_range(const struct engine *engine, enum engine_family family,
                                struct slice start, struct slice end);
uint64_t sim_engine_size(const struct engine *engine);
// O(n) sweep over the structure, for tests.
void sim_engine_check(const struct engine *engine);
