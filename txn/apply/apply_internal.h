// SPDX-License-Identifier: Apache-2.0
// apply_internal.h - the parts of apply: its shards, and the writes of the current entry.
// Invariants: between entries, `batch` and `merged` are empty, and the readers show
//             everything that was applied.
// Ownership:  the apply owns all of it.
// Thread:     the shard loop.
// See:        txn/apply/apply.h
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/base/fair_pool.h"
#include "storage/snapshot/snapshot.h"
#include "txn/apply/apply.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_ids.h"
#include "txn/apply/apply_index.h"
#include "txn/apply/apply_legacy.h"
#include "txn/apply/apply_merged.h"
#include "txn/apply/apply_reads.h"
#include "txn/apply/apply_receipt.h"
#include "txn/apply/apply_record.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_context.h"
#include "txn/command/command_txn.h"
#include "txn/lock/lock_table.h"

// First byte of this package's keys in ENGINE_LOCAL; other packages use other bytes there.
enum {
    APPLY_LOCAL_APPLIED = 0x10,
    APPLY_LOCAL_OUTCOME = 0x11,
    APPLY_LOCAL_HOLLOW = 0x12,    // there while a snapshot is being taken in
    APPLY_LOCAL_BASE = 0x13,      // of the latest snapshot that was
    APPLY_LOCAL_TXN = 0x14,       // what became of an attempt of a transaction over several shards
    APPLY_LOCAL_SEAL = 0x15,      // there while a complete stage is moved into place
    APPLY_LOCAL_STAGE = 0x16,     // a snapshot beside the state
    APPLY_LOCAL_RANGE = 0x18,     // of a shard that has met a split
    APPLY_LOCAL_HELD = 0x19,      // frontier and pins
    APPLY_LOCAL_JOURNAL = 0x1C,   // changes of effects and outcomes, for backups
    APPLY_LOCAL_PROOFS = 0x1D,    // state_machine.proofs
    APPLY_LOCAL_RECEIPTS = 0x1E,  // these two replace OUTCOME and TXN from cluster version 13
    APPLY_LOCAL_PREPARED = 0x1F,
    APPLY_LOCAL_INHERITED = 0x20,  // the closed spaces that hold a shard's receipts
    APPLY_LOCAL_FORMAT = 1,        // first byte of each value
    APPLY_SHARD_KEY_SIZE = 1 + sizeof(uint64_t),
    APPLY_OUTCOME_KEY_SIZE = APPLY_SHARD_KEY_SIZE + sizeof(struct txn_id),
    APPLY_JOURNAL_BOUND_SIZE = APPLY_SHARD_KEY_SIZE + sizeof(uint64_t),
};
enum { LOCAL_VALUE_SIZE_MAX = 512 + COMMAND_COUNTERS_SIZE_MAX + COMMAND_ORIGIN_SIZE_MAX };
enum { APPLY_LOCAL_COVERAGE = 0x28, APPLY_LOCAL_INDEX = 0x29 };  // apply_index.c
enum { APPLY_LOCAL_FOLLOWER = 0x2A };                            // apply_follower.c

struct apply {
    struct engine *engine;
    struct fair_pool lock_pool;
    struct engine_batch *batch;
    struct mvcc_reader *reader;
    struct state_machine port;
    struct apply_budget budget;
    uint64_t ticks;            // calls of apply_collect
    const struct jobs *jobs;   // may be NULL
    struct job *size_job;      // under way; may be NULL
    uint64_t read_ahead_size;  // of snapshots
    uint64_t lives;            // of shards, given out so far
    struct apply_ids *ids;
    bool is_resolving;  // the entry sees its own legacy records and outcomes
    struct apply_merged merged;
    struct buf receipts;             // a set
    struct apply_shard *shards;      // a table by id
    struct apply_shard *last_shard;  // found last: entries of a shard come in runs
    struct apply_shard **ranged;     // those with a record of their range
    uint32_t ranged_count;
    struct buf scratch;   // values read from ENGINE_LOCAL
    struct buf result;    // payload of the last apply()
    struct buf resolved;  // shard and id of each whose locks went in this turn
    void (*on_resolved)(void *ctx, struct shard_id shard, struct txn_id txn);
    void *on_resolved_ctx;
    struct apply_unforgotten_sink unforgotten;
    apply_effect_fn on_effect;
    void *on_effect_ctx;
    struct apply_observer observer;
    bool splitting;            // the observer has been told of the range change in progress
    struct shard_id applying;  // of the present entry
    struct hlc_ts now;         // its timestamp
    uint8_t entry_version;     // its cluster version
    struct slice writer;       // of the commit in apply__mutate; empty = it has no stamp
    struct hlc_ts effects_at;  // the timestamp at which it changes effects
    struct trace *trace;       // may be NULL
    bool keeps_remnants;
    uint64_t flushes_begun;
    uint64_t flushes_done;       // the number of the last one that succeeded
    uint64_t kept_us;            // APPLY_OUTCOME_KEPT_US
    struct slice collect_after;  // view into collect_key: where apply_collect stopped
    uint8_t collect_key[APPLY_OUTCOME_KEY_SIZE];
    struct hlc_ts collect_least;    // smallest outcome that the pass under way has kept
    struct hlc_ts collect_due;      // no pass begins before a shard has got that far
    struct hlc_ts largest;          // timestamp of any shard
    struct apply_filters *filters;  // that the store has; may be NULL
    struct shard_id *unswept;       // shards that wait for a sweep
    uint32_t unswept_count;
    uint32_t sweep_rounds;
    bool sweeps_pause;
    bool flushed_since;      // they were listed
    bool has_dropped_space;  // from the list of a shard, since the latest flush began
    bool disk_is_full;
    bool is_mid_turn;  // only for the mutant APPLY_LOCAL
    struct apply_flattening flattening;
    struct hlc_ts recent[APPLY_RECENT_SLOTS];
};

// A space of outcomes and records that a SPLIT has closed, as one shard lists it.
struct apply_space {
    uint64_t name;
    struct txn_id largest;
    bool needed;  // the pass of apply_collect under way has found something that counts
};

// What an ingest has seen of transactions, which saves reading them again.
struct apply_ingested {
    struct buf prepared_keys;
    struct txn_id largest;
    bool has_receipts;
    bool has_legacy;
};

// What is known of one shard. Loaded from the store at first contact, kept from then on.
struct apply_shard {
    struct shard_id id;
    uint64_t epoch;  // 0 = not told yet, or it holds no keys
    bool ranged;     // the store has a record of its range, which nothing told overrides
    bool removed;    // and has not been told its range since
    uint64_t flush;  // of a remnant: the number of the flush that makes it durable
    uint64_t space;  // name of the open space, which its outcomes and records are written to
    struct apply_receipt_spaces receipts;
    // Outcomes and records of cluster version 12 and below:
    bool has_legacy;             // its open space may have some
    struct apply_space *closed;  // the newest first
    uint32_t closed_count;
    struct bytes *lineage;  // how the closed spaces combine after a merge; NULL = the newest wins
    struct hlc_ts copy_tried;  // held.merged, once an early copy has been considered
    bool has_rivals;           // a record with rivals has been read
    uint64_t life;             // see apply_life; 0 = not asked for yet
    uint64_t size;             // as a job has found it, in `size_life`
    uint64_t effects_size;     // its share
    uint64_t receipts_size;    // besides
    uint64_t size_life;
    bool size_wanted;  // by the next job
    uint64_t applied;
    struct hlc_ts timestamp;   // largest of its applied commands
    struct hlc_ts gc_wanted;   // by the last FRONTIER that the hold kept back; not stored
    struct command_held held;  // of a sealed shard: that of its snapshot
    struct apply_garbage garbage;
    struct apply_coverage coverage;
    struct hlc_ts expiry_bound;  // the largest expiry time that was written or swept
    bool has_shares;             // a version that was written or swept has counter shares
    bool expiry_bound_known;     // both cover all stored versions
    bool recording;              // its writes are noted in `recent`
    struct hlc_ts unrecorded;    // at or above the versions from before that
    struct bytes *range_start;   // NULL = not told
    struct bytes *range_end;
    // Its data are no state, and no snapshot has replaced them: nothing may be applied or read.
    bool hollow;
    bool spoiled;                 // a snapshot failed on them: dropped before the next one
    struct apply_ingest *ingest;  // while one is being taken in
    bool staged;                  // its stage may hold something
    uint64_t sealed;              // index of the snapshot that its stage completes; 0 = none
    struct hlc_ts sealed_timestamp;
    struct bytes *move_next;       // see snapshot_stage_move
    struct state_digest *digest;   // the walk under way, owned by who opened it
    struct lock_table *locks;      // of the PREPARED records
    struct outbox_index *effects;  // NULL until a page of them is asked for
    struct apply_walks *walks;     // results for the next entry; may be NULL
    struct apply_ids *ids;         // likewise
    uint32_t prefetches;           // entries that it will still prefetch for
    struct apply_middle *middle;   // see apply_middle_poll; may be NULL
};

struct apply_shard *apply__shard(struct apply *self, struct shard_id id);
// Returns NULL for a shard that has not been loaded.
struct apply_shard *apply__find(const struct apply *self, struct shard_id id);
// Returns the shard after `before` in no order, the first one for NULL.
struct apply_shard *apply__next(const struct apply *self, const struct apply_shard *before);
void apply__change_range(struct apply *self, struct apply_shard *shard, struct slice start,
                         struct slice end);
// Drops what memory holds of a shard's records, which change in another way than by entries.
void apply__forget(struct apply *self, struct apply_shard *shard);
void apply__shards_destroy(struct apply *self);
// Ends an entry: writes its effects and the shard's applied index atomically.
void apply__commit(struct apply *self, const struct apply_shard *shard);
// Returns whether no write is pending.
bool apply__is_written(const struct apply *self);
void apply__remove_shard(struct apply *self, struct shard_id id);

// A key of ENGINE_LOCAL of one shard; out has APPLY_SHARD_KEY_SIZE bytes.
struct slice apply__shard_key(uint8_t kind, struct shard_id shard, uint8_t *out);
// What ended at `ended` counts for nothing at `now`.
bool apply__is_old(uint64_t kept_us, struct hlc_ts ended, struct hlc_ts now);
// The record of the applied index into the batch.
void apply__put_applied(struct apply *self, const struct apply_shard *shard);
// The same for the seal.
void apply__put_seal(struct apply *self, const struct apply_shard *shard);
// Writes the batch as it is, unless it is empty; FATAL when the store refuses.
void apply__write_batch(struct apply *self);

// --- Everything kept of one shard (apply_snapshot.c) ---

enum {
    APPLY_SPAN_OUTCOMES = STATE_SPAN_OUTCOMES,
    APPLY_SPAN_TXNS = STATE_SPAN_TRANSACTIONS,
    APPLY_SPAN_VERSIONS = STATE_SPAN_ROWS,
    APPLY_SPAN_EFFECTS = STATE_SPAN_OUTBOX,
    APPLY_SPAN_JOURNAL = STATE_SPAN_JOURNAL,
    APPLY_SPAN_RECEIPTS,
    APPLY_SPAN_PREPARED,
    APPLY_SPAN_COUNT
};

struct apply__span_kind {
    uint8_t kind;      // of its keys, if it lies in the shard's open space
    bool needs_range;  // of the shard
    bool is_filtered;  // compactions drop its garbage
    uint8_t name;      // in reports of digests (STATE_SPAN_*)
};
extern const struct apply__span_kind apply__span_kinds[APPLY_SPAN_COUNT];

// Without a range told, what is kept by transaction alone.
struct apply__spans {
    struct snapshot_span items[APPLY_SPAN_COUNT];
    uint32_t count;
    uint8_t id_bounds[APPLY_SPAN_COUNT][APPLY_OUTCOME_KEY_SIZE + 1];  // of those in a space
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    uint8_t journal_low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t journal_high[APPLY_JOURNAL_BOUND_SIZE];
};
void apply__spans(const struct apply_shard *shard, struct apply__spans *out);
static inline bool apply__has_span(const struct apply__spans *spans, uint32_t span) {
    return spans->count == APPLY_SPAN_COUNT || !apply__span_kinds[span].needs_range;
}
// A shard whose range is known, and its spans.
struct apply_shard *apply__ranged_shard(struct apply *self, struct shard_id id,
                                        struct apply__spans *out_spans);
struct snapshot_stage apply__stage(const struct apply *self, struct shard_id shard);
// Removes all of it, and the records of the shard itself, in the batch.
void apply__drop(struct apply *self, struct apply_shard *shard);
// Fills in the part of the port that is about snapshots.
void apply__snapshot_port(struct state_machine *port);

// Removes the stage and the records of index, base and hollowness, in the batch.
void apply__forget_state(struct apply *self, struct apply_shard *shard);
void apply__forget_stage(struct apply *self, struct apply_shard *shard);
void apply__put_base(struct apply *self, struct shard_id id, struct slice base);
void apply__put_hollow(struct apply *self, struct shard_id id);
// Makes the shard hollow, in the batch.
void apply__set_hollow(struct apply *self, struct apply_shard *shard);
// Writes the batch, with the mark.
void apply__become_hollow(struct apply *self, struct apply_shard *shard);
// Removes the versions and effects of [start, end), in the batch.
void apply__erase(struct apply *self, struct slice start, struct slice end);

// --- Incoming chunks (apply_ingest.c) ---

struct apply_ingest {
    struct job job;  // first
    bool running;
    // The job's, while it runs:
    struct snapshot_ingest *stream;
    struct apply_ingested seen;
};

// Replaces the shard's ingest. That is the context of `check`, which runs in a job.
void apply__ingest_start(struct apply_shard *shard, const struct snapshot_range *range,
                         snapshot_check_fn check);
void apply__ingest_stop(struct apply_shard *shard);
void apply__ingest_port(struct state_machine *port);

// --- Shard merges (apply_absorb.c) ---

void apply__absorb_port(struct state_machine *port);
NODISCARD enum status apply__cede(struct apply *self, struct apply_shard *shard, struct hlc_ts now,
                                  struct hlc_ts left_gc);

// --- Sizes (apply_size.c) ---

// Returns the estimate for versions and effects between two keys of versions.
uint64_t apply__size_between(struct engine *engine, struct slice low, struct slice high);
uint64_t apply__receipts_size(struct apply *self, const struct apply_shard *shard);
void apply__size_abandon(struct apply *self);
void apply__middle_drop(struct apply_shard *shard);

// --- Spaces of outcomes and records (apply_space.c) ---

uint64_t apply__space_name(struct shard_id shard, uint64_t epoch);
struct slice apply__space_key(uint8_t kind, uint64_t name, struct txn_id txn,
                              uint8_t out[APPLY_OUTCOME_KEY_SIZE]);
// Reads one id of one space. STATUS_NOT_FOUND; a store that fails ends the process.
NODISCARD enum status apply__space_read(struct apply *self, uint8_t kind, uint64_t name,
                                        struct txn_id txn, struct buf *out);
// Finds out what the shard's open space holds.
void apply__space_load(struct apply *self, struct apply_shard *shard);
// Returns whether another shard lists the space that `owner` had in that epoch.
bool apply__space_is_inherited(const struct apply *self, struct shard_id owner, uint64_t epoch);
// Closes the open space, and lists it unless it is empty.
void apply__space_close(struct apply *self, struct apply_shard *shard);
// Raises *io_largest to the largest id of that kind. Returns whether the space has one.
bool apply__space_largest(struct apply *self, uint8_t kind, uint64_t name,
                          struct txn_id *io_largest);
// Removes one kind of records from the spaces with names in [first, end), in the batch.
void apply__kind_clear(struct apply *self, uint8_t kind, uint64_t first, uint64_t end);
// Empties the list of closed spaces, and clears those that no other shard lists.
void apply__spaces_leave(struct apply *self, struct apply_shard *shard);
// Returns a cursor that shows the newest record of each id as if it lay in the open space; NULL
// when the shard lists no closed space. It moves forward only. For receipts it shows those that
// count, and an empty value for an id that has none.
struct engine_cursor *apply__space_cursor(struct apply *self, const struct apply_shard *shard,
                                          uint8_t kind);
// The same, but it also stops at ids that a lineage gives no value, and shows an empty one.
// It reads apply_loop_store.
struct engine_cursor *apply__space_cursor_with_gaps(struct apply *self,
                                                    const struct apply_shard *shard, uint8_t kind);

// --- Followers, and the hold that they put on a shard (apply_follower.c) ---

void apply__followers_load(struct apply *self, struct apply_shard *shard);
void apply__followers_store(struct apply *self, const struct apply_shard *shard);
void apply__followers_erase(struct apply *self, struct apply_shard *shard);
// Removes the followers that have expired, or that the order releases or overrides.
void apply__followers_drop(struct apply *self, struct apply_shard *shard,
                           const struct command_retain *order, struct hlc_ts now);
// Applies CLAIM or SAVE. With the rest, the caller stores shard->held.
NODISCARD enum status apply__follower_set(struct apply *self, struct apply_shard *shard,
                                          const struct command_retain *order, struct hlc_ts now);
NODISCARD enum status apply__hold_lower(struct command_held *held,
                                        const struct command_hold *wanted);
void apply__check_note(struct command_checks *checks, const struct command_retain *order);
NODISCARD enum status apply__check_complete(struct command_held *held,
                                            const struct command_retain *order);
void apply__hold_move(struct command_held *held, const struct command_hold *first);
void apply__hold_absorb(struct command_hold *hold, const struct command_hold *other);

// --- The frontier and its pins (apply_retain.c) ---

void apply__retain(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                   struct apply_result *out);
// Loads them once the shard's timestamp is known.
void apply__held_load(struct apply *self, struct apply_shard *shard);
// Adds their record to the batch.
void apply__held_put(struct apply *self, const struct apply_shard *shard);
// The same, even if the record is empty, for the entry at `timestamp`.
void apply__held_store(struct apply *self, const struct apply_shard *shard,
                       struct hlc_ts timestamp);
// Gives the right half those of the left one, in the batch.
void apply__held_split(struct apply *self, const struct apply_shard *left,
                       struct apply_shard *right);
// Adds the pins of an absorbed shard, and raises all to the frontier.
void apply__pins_absorb(struct command_held *held, const struct command_held *right);
// Notes that the shard may hold garbage of any time from `first` to `last`.
void apply__note_writes(struct apply_shard *shard, struct hlc_ts first, struct hlc_ts last);
// Returns why the shard cannot set the order's pin, unless it is for lack of room.
NODISCARD enum status apply__pin_check(const struct command_held *held,
                                       const struct command_retain *order, struct hlc_ts now);
// Returns how far the GC threshold advances at a time.
uint64_t apply__gc_step_us(uint64_t retention_us);

// --- Filters (apply_filter.c) and sweeps (apply_sweep.c) ---

// Keeps new filters off the shard's keys and records, which change in another way than by entries.
void apply__filters_revoke(struct apply *self, struct apply_shard *shard);
void apply__filters_end(struct apply *self);

// --- Digests (apply_digest.c) ---

void apply__digest_port(struct state_machine *port);
// The range that the shard is told is another: a walk under way is of no use any more.
void apply__digest_stale(struct state_digest *state);

// The outcome that counts for an entry at `now`: too old ones do not. STATUS_NOT_FOUND.
NODISCARD enum status apply__outcome_find(struct apply *self, struct shard_id shard,
                                          struct txn_id txn, struct hlc_ts now,
                                          struct command_outcome *out);
// Stores the outcome of a request with the keys of `commit`, which is empty if they are unknown.
void apply__outcome_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                        const struct command_outcome *outcome, struct slice commit);

// Evaluates one command entry; effects go to the batch.
void apply__command(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                    struct apply_result *out);
// Ends the reads of an entry (apply__reads_end).
// Evaluates conditions, validates reads and counts what range deletes would delete, as the store
// stands at `now`: OK, ABORTED_RETRY (key: the read that is stale, newer: by which version),
// CONDITION_FAILED (behind the conditions: a bound or a consume does not hold),
// RESOURCE_EXHAUSTED, FAILED_PRECONDITION (key: a merge met a value that it cannot change).
// NOT_CACHED: there is no verdict yet, and the entry must be deferred.
struct apply__verdict {
    enum status status;
    enum command_txn_reason conflict;  // ABORTED_RETRY: ASSUMPTION, CUTOFF, or else READ
    uint32_t failed_condition;
    enum command_rejection rejection;  // FAILED_PRECONDITION
    enum command_rejection cause;      // a more exact one that must not be stored; 0 = none
    struct slice key;
    struct hlc_ts newer;
    struct hlc_ts until;  // OK: the first expiry among what was read or required; zero = none
    struct command_counters counters;      // that increments return
    struct command_completion completion;  // of the commit, unless it must be retried
};
void apply__evaluate(struct apply *self, const struct apply_shard *shard, struct slice commit,
                     struct hlc_ts now, struct apply__verdict *out);
// The writes of a commit, into the batch, as versions at ts that were prepared here at `prepared`.
void apply__mutate(struct apply *self, const struct apply_shard *shard, struct slice commit,
                   struct hlc_ts ts, struct hlc_ts prepared);

// --- Effects (apply_effect.c) ---

// Tells whether the effect that a consume names was there before this entry.
bool apply__has_effect(struct apply *self, const struct apply_shard *shard,
                       const struct command_mutation *consume);
void apply__prefetch_consume(struct apply *self, const struct command_mutation *consume);
// Adds a record of two parts to the batch; without a tail, its removal.
void apply__set_effect(struct apply *self, const struct apply_shard *shard,
                       const struct command_effect *effect, struct slice head, struct slice tail);
// Applies an entry of acts (apply_act.c).
void apply__acts(struct apply *self, const struct apply_shard *shard, const struct log_entry *entry,
                 struct apply_result *out);
// What an effect keeps of its commit.
struct apply__source {
    struct txn_id txn;
    struct command_trace trace;
};
// Adds an emit or a consume of a transaction that commits at ts to the batch.
void apply__change_effects(struct apply *self, const struct apply_shard *shard,
                           const struct command_mutation *mutation,
                           const struct apply__source *source, struct hlc_ts ts);

// --- Merges (apply_merge.c) ---

enum apply__merge_verdict {
    APPLY_MERGE_STANDS,
    APPLY_MERGE_OF_ANOTHER_TYPE,
    APPLY_MERGE_IS_FULL,
    APPLY_MERGE_IS_PERMANENT,  // the merge has a TTL, and the counter has none
    APPLY_MERGE_OUT_OF_BOUNDS
};
// A merge that succeeds adds to `until` and `counters` of the commit's verdict.
enum apply__merge_verdict apply__merge_check(struct apply *self, const struct apply_shard *shard,
                                             const struct command_mutation *mutation,
                                             struct hlc_ts now, struct apply__verdict *commit);
void apply__merge(struct apply *self, const struct command_mutation *mutation, struct hlc_ts ts,
                  struct hlc_ts prepared);

// --- Transactions over several shards ---

// The locks of the shard, from its records.
void apply__locks_load(struct apply *self, struct apply_shard *shard);
void apply__locks_clear(struct apply *self, struct apply_shard *shard);
// The locks of the transaction are gone: those who wait hear of it at the end of the turn.
void apply__resolved(struct apply *self, struct shard_id shard, struct txn_id txn);

void apply__prepare(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                    struct apply_result *out);
void apply__resolve(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                    struct apply_result *out);
// Applies resolutions that nobody waits for, as the first effects of an entry.
void apply__resolve_unasked(struct apply *self, struct apply_shard *shard,
                            const struct command_resolution *items, uint32_t count,
                            struct hlc_ts now);
// One answer behind those that are there.
void apply__answer(struct apply *self, const struct command_txn_answer *answer);
