// SPDX-License-Identifier: Apache-2.0
// apply_reads.h - keeps the storage reads of log entries from blocking the shard loop.
// See:        docs/internals/protocols/reads.md; tests/unit/txn/apply/apply_defer_test.c;
//             docs/internals/protocols/storage.md; tests/unit/txn/apply/apply_recent_test.c;
//             tests/unit/txn/apply/apply_job_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/port/job.h"
#include "dataplane/port/log_entry.h"
#include "storage/engine/engine.h"
#include "storage/engine/engine_view.h"
#include "storage/engine/miss_cache.h"
#include "storage/mvcc/mvcc.h"
#include "txn/command/command.h"

// --- Queries ---
// The reads of an entry whose cost depends on what the store holds.
// Invariants: a walk uses only its arguments, so it gives the same result on any thread.
// Ownership:  a query borrows its keys; a result owns its rows.
// Thread:     any, one at a time.

enum apply_walk_kind {
    APPLY_WALK_EFFECT,   // rows: the value of the key `start` in ENGINE_EFFECT
    APPLY_WALK_BASE,     // as VERSION, but only what a write builds on; `end`: its join, if any
    APPLY_WALK_VERSION,  // ts, rows: the newest version of `start` at or below the timestamp
    APPLY_WALK_CHANGE,   // ts: of the first version in the range above the timestamp
    APPLY_WALK_KEYS,     // rows: the live keys of the range, up to one more than a delete takes
    APPLY_WALK_NEWER,    // rows: the versions of `start` above the timestamp, newest first
    APPLY_WALK_JOURNAL,  // rows: key and value of the first later journal entry for record `start`
    APPLY_WALK_META,     // rows: the metadata of the version that VERSION finds, if it is live
};

struct apply_query {
    enum apply_walk_kind kind;
    struct slice start;
    struct slice end;
    struct hlc_ts ts;
    uint32_t size_max;       // EFFECT, VERSION: a longer value is truncated; 0 = no limit
    enum mvcc_kind extends;  // BASE: the kind of value that the write changes; 0 = it replaces any
};

struct apply_walk {
    struct shard_id shard;
    struct apply_query query;
    // The result:
    uint32_t count;  // of what was found
    struct hlc_ts ts;
    struct hlc_ts soonest;  // CHANGE: as in mvcc_above
    struct buf rows;
};

// Returns whether the range deletes of one commit may remove so many keys of a shard. `size` is
// that of their rows. Record keyspaces allow large deletes, since etcd's clients cannot divide one.
bool apply_delete_fits(uint32_t count, size_t size, bool allows_large);
// Replaces the result. `reader` reads `store`. STATUS_NOT_CACHED if either gives up.
NODISCARD enum status apply_walk_run(struct apply_walk *self, struct engine *store,
                                     struct mvcc_reader *reader);
// Decodes a row of APPLY_WALK_VERSION or APPLY_WALK_NEWER.
struct mvcc_version apply_walk_next_version(struct codec_reader *rows);

// --- Deferred entries ---
// Runs the reads of an entry from memory and within the turn's budget, or defers the entry while
// jobs run them.
// Invariants: a deferred entry has had no effect; results are dropped whenever their shard changes.
// Ownership:  the shard owns the results; an abandoned job frees its own.
// Thread:     the shard loop.

struct apply;
struct apply_shard;

struct apply_budget {
    struct engine_view view;     // holds what is left for this turn
    struct mvcc_reader *reader;  // of the view; NULL = there is no budget
    struct miss_cache *misses;
    bool is_entry;   // the reads in progress are those of an entry, not of a request
    bool may_defer;  // the entry has had no effect yet
    bool exceeded;   // one of its reads has given up
    bool needs_job;  // a walk has given up, which the miss cache does not serve
};

// Bracket the reads that precede an entry's first effect. If apply__reads_end returns false, some
// results were placeholders, and the caller must return STATUS_NOT_CACHED without any effect.
void apply__reads_begin(struct apply *self);
NODISCARD bool apply__reads_end(struct apply *self);
// Returns the result for the shard that is applying, valid until the end of the entry. Outside the
// bracket, a query that was not made inside blocks.
const struct apply_walk *apply__walk(struct apply *self, struct apply_query query);
// The same for the version that a write builds on, without the data that it discards. A missing
// version is a delete at timestamp zero.
struct mvcc_version apply__read(struct apply *self, const struct command_mutation *write,
                                struct hlc_ts ts);

// The same for the newest version, which the entry will not read again. Its value may be cut to
// `size_max` bytes, and is valid until the next read.
struct mvcc_version apply__peek(struct apply *self, struct slice key, uint32_t size_max);
// The same for an outbox message, as a query of the kind APPLY_WALK_EFFECT.
struct command_effect;
const struct apply_walk *apply__read_effect(struct apply *self, const struct command_effect *effect,
                                            uint32_t size_max);
// The same for engine_get of an outcome or a transaction record, whose results apply_ids.h keeps.
// The placeholder is NOT_FOUND.
NODISCARD enum status apply__read_id(struct apply *self, struct slice key, struct buf *out);
// Hands the reads that gave up to a job.
void apply__defer(struct apply *self, struct apply_shard *shard);
// Returns whether a retry would be in vain. Submits a rejected job again.
bool apply__waits(struct apply *self, struct apply_shard *shard);
void apply__walks_drop(struct apply_shard *shard);

// Makes the reads that committing a prepared part at `ts` needs.
void apply__read_ahead(struct apply *self, const struct apply_shard *shard, struct slice commit,
                       struct hlc_ts ts);
// Makes the reads of these resolutions. Returns what apply__reads_end does.
struct command_resolution;
NODISCARD bool apply__resolve_read(struct apply *self, const struct apply_shard *shard,
                                   const struct command_resolution *items, uint32_t count);

// --- Recent writes ---
// Validates most point reads from memory, so replicas need not look up their keys.
// Invariants: "unchanged" is exactly what a lookup would find. Replicas may differ in when they
//             need a lookup, but never in the result.
// Ownership:  the state is part of `struct apply` and of its shards.
// Thread:     the shard loop.

enum { APPLY_RECENT_SLOTS = 16384 };

// Records a new version of a key.
void apply__recent_note(struct apply *self, const struct apply_shard *shard, struct slice key,
                        struct hlc_ts ts);
// Returns true only if the key has neither a version nor an expiry time above the snapshot.
bool apply__recent_is_unchanged(struct apply *self, struct slice key, struct hlc_ts snapshot);
// The same outside of an entry, where it does not start the recording.
bool apply__recent_proves(struct apply *self, const struct apply_shard *shard, struct slice key,
                          struct hlc_ts snapshot);

// --- Prefetching ---

// How many more entries a shard prefetches for after one was deferred.
enum { APPLY_PREFETCHED_ENTRIES = 1024 };

void apply__prefetch_query(struct apply *self, const struct apply_query *query);
// As state_machine.foresee. The entries need not be valid commands, nor ever commit.
void apply__prefetch(void *ctx, struct shard_id id, const struct log_entry *entries,
                     uint32_t count);
