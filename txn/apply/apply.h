// SPDX-License-Identifier: Apache-2.0
// apply.h - the state machine of data shards: commits become versions, outcomes are kept,
// everything exactly once.
// Invariants: applied index and effects of an entry are in one batch; a transaction id commits at
//             most once per shard and 24 h; applying reads nothing but the entry and the store;
//             entries proposed under another epoch than the shard's change nothing; how entries
//             are grouped into turns changes no effect and no result.
// Ownership:  borrows the engine; owns its batch and reader.
// Thread:     the shard loop.
// See:        txn/apply/README.md; docs/internals/protocols/transactions.md;
//             tests/unit/txn/apply/apply_test.c
#pragma once

#include "dataplane/port/job.h"
#include "dataplane/port/state_machine.h"
#include "storage/engine/engine.h"
#include "storage/mvcc/mvcc.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_outbox.h"
#include "txn/command/command_records.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_txn.h"
#include "txn/lock/lock_table.h"
#include "txn/outbox/outbox_index.h"
#include "txn/trace/trace.h"

struct apply;
typedef void (*apply_effect_fn)(void *ctx, struct shard_id shard,
                                const struct command_effect *effect, bool there);

// Follows the versions of all shards. The calls come in the middle of an entry.
struct apply_observer {
    void (*written)(void *ctx, struct shard_id shard, struct slice key, struct hlc_ts ts);
    // The shard's state or change index was dropped, or its range changed other than by a split.
    void (*reset)(void *ctx, struct shard_id shard);
    // The versions from `key` on now belong to `right`, in this store.
    void (*split)(void *ctx, struct shard_id shard, struct slice key, struct shard_id right);
    void (*index_dropped)(void *ctx);  // by apply_index_drop, even if no shard had coverage
    void *ctx;
};

// How long an outcome is kept, in the shard's own commit timestamps. A repeat that comes later is
// a new transaction.
#define APPLY_OUTCOME_KEPT_US (UINT64_C(24) * 3600 * 1000 * 1000)

struct apply *apply_create(struct engine *engine);
// Loads every stored shard, and installs sealed snapshots. Call it before the first turn.
void apply_recover(struct apply *self);
void apply_destroy(struct apply *self);
// The port for replicas: apply() writes one batch per entry, without sync.
// Result payload of an applied commit is an encoded command_outcome, valid until the next
// call; apply_result.status is its status: OK, CONDITION_FAILED, RESOURCE_EXHAUSTED (a delete_range
// met more than COMMAND_OPS_MAX keys). Without a payload: STALE_SHARD_MAP when the epoch did not
// match, INVALID_ARGUMENT when the id was used before with another body or the bytes are no commit.
// ABORTED_RETRY with a command_txn_answer: a foreign lock is in the way (LOCKED: nothing is kept,
// the same command may be proposed again), or a read has been overwritten (READ). The result of a
// prepare is one command_txn_answer, that of resolutions one each; status OK.
// A store that fails to read or write stops the process: a replica that skips an entry has
// diverged. (Taking in a snapshot gives the store's error back instead: the shard is hollow then.)
// ingest_end() before the last chunk was taken changes nothing: hollow() still says so.
const struct state_machine *apply_machine(struct apply *self);
// Tells the epoch under which entries of the shard count, before a command of it is applied. This
// and apply_set_range have no effect on a shard whose range the store records.
void apply_set_epoch(struct apply *self, struct shard_id shard, uint64_t epoch);
// The keys of the shard; both are copied, an empty end is unbounded. Must be known before a
// snapshot of the shard is exported or taken in.
// LIMIT: without this, remove() drops what is kept by shard id, and the versions stay in the store.
void apply_set_range(struct apply *self, struct shard_id shard, struct slice start,
                     struct slice end);
// Returns the keys that the store holds for the shard; views live until the range changes.
struct shard_range apply_range(struct apply *self, struct shard_id shard);
// Returns whether the store records the shard's range, as it does from its first split on.
bool apply_is_ranged(const struct apply *self, struct shard_id shard);
// Returns such shards in no order; id 0 behind the last. A removal moves the last into its place.
struct shard_id apply_ranged_at(const struct apply *self, uint32_t position);
// Frees what memory holds of a removed shard, as a restart would. Has no effect on other shards.
void apply_unload(struct apply *self, struct shard_id shard);
// Returns whether no other shard holds a key of the range here, or the outcomes of that epoch.
bool apply_is_free(const struct apply *self, struct shard_id shard,
                   const struct shard_range *range);
// Returns whether a whole shard holds the key, so that its log may bring a split there.
bool apply_awaits_split(const struct apply *self, struct slice key);
// Makes a shard without a recorded range hollow. It holds no keys until a snapshot brings them.
void apply_hold_nothing(struct apply *self, struct shard_id id, struct slice start);
// Marks a shard as awaiting a snapshot, in a new store that no replica uses yet.
void apply_await_snapshot(struct apply *self, struct shard_id id);
// Returns whether the store holds a state of the shard, or a part of one.
bool apply_has_state(struct apply *self, struct shard_id id);
// Removes the versions and effects of [start, end), which no shard holds any more.
void apply_erase(struct apply *self, struct slice start, struct slice end);
// Returns about how many bytes of the store's files the shard's versions and effects take.
// It may wait for the disk.
uint64_t apply_size(struct apply *self, struct shard_id id);
// The same without waiting: gives what a job has found since the call before, and asks for the
// next. Returns false until a job has measured the shard's present range.
bool apply_recent_size(struct apply *self, struct shard_id id, uint64_t *out_size);
// Returns what the shard's receipts take besides, as of the same job. They are part of the shard's
// size, but quotas do not count them, since they expire by themselves.
uint64_t apply_receipts_size(struct apply *self, struct shard_id id);
// Returns whether a split would divide the shard's receipts. Both halves keep most of those from
// before an upgrade, a purge or a restore.
bool apply_receipts_follow_keys(struct apply *self, struct shard_id id);
// Returns the key that halves the shard's size best; NULL when it has fewer than two keys.
struct bytes *apply_middle_key(struct apply *self, struct shard_id id);
// Finds the keys at one, two and three quarters of the size; all are NULL in that case. `tell` owns
// them. Without jobs it is called at once, and otherwise unless the caller abandons the job.
// Returns the job, or NULL if there is none or it is refused.
struct apply_quartiles {
    struct bytes *low;
    struct bytes *middle;
    struct bytes *high;
};
void apply_quartiles_release(struct apply_quartiles *self);
typedef void (*apply_middle_fn)(void *ctx, struct apply_quartiles keys);
struct job *apply_middle_start(struct apply *self, struct shard_id id, apply_middle_fn tell,
                               void *ctx);
// Finds the middle for a caller that polls. Returns false until *out_key is set.
bool apply_middle_poll(struct apply *self, struct shard_id id, struct bytes **out_key);
// Reader of the same store, refreshed to include everything applied. Shared by the loop's reads.
struct mvcc_reader *apply_reader(struct apply *self);
// Where the store is read off the loop. NULL, as at first: everything is read on the loop.
void apply_set_jobs(struct apply *self, const struct jobs *jobs);
const struct jobs *apply_jobs(const struct apply *self);
// Gives the walks of entries a new budget of cursor steps, and apply_loop_store as many tombstones.
// Nothing is limited before the first call, or without jobs.
void apply_begin_turn(struct apply *self, uint32_t steps);
// Returns the store for reads on the loop, which retry after STATUS_NOT_CACHED (miss_cache.h).
struct engine *apply_loop_store(struct apply *self);
// As mvcc_read_stored on apply_reader. STATUS_NOT_CACHED: retry later.
NODISCARD enum status apply_try_read(struct apply *self, struct slice key, struct hlc_ts ts,
                                     struct mvcc_version *out);
// Returns the store, for readers of other threads.
struct engine *apply_store(struct apply *self);
// Returns a number that stays the same until the shard is emptied or gets another range.
uint64_t apply_life(struct apply *self, struct shard_id shard);
// Between these two calls, the functions that look up a transaction id never block. They take a
// record that is not cached for absent, and a job reads it. apply_lookups_end then returns false,
// and the caller must discard what it has concluded, and retry later.
void apply_lookups_begin(struct apply *self);
NODISCARD bool apply_lookups_end(struct apply *self);
// Returns whether that has happened so far.
bool apply_lookups_missed(const struct apply *self);
// Outcome of a transaction on a shard: STATUS_NOT_FOUND when none is kept.
NODISCARD enum status apply_outcome(struct apply *self, struct shard_id shard, struct txn_id txn,
                                    struct command_outcome *out);
// Returns whether a commit with this id has a receipt that covers the key.
bool apply_commit_covers(struct apply *self, struct shard_id shard, struct txn_id txn,
                         struct slice key);
// If the id of a verified commit has an outcome, returns true and the result of applying it again.
// The payload is valid until the next call into `self`.
bool apply_retry_result(struct apply *self, struct shard_id shard, struct slice commit,
                        struct apply_result *out);
// Returns the kind of the versions that merges of this type write.
enum mvcc_kind apply_merge_kind(enum command_merge_type type);
// The locks of prepared transactions, as of everything applied. Valid until the shard is removed.
const struct lock_table *apply_locks(struct apply *self, struct shard_id shard);
// Returns the pool that the locks of all shards are charged to. Only leaders enforce its capacity.
struct fair_pool *apply_lock_pool(struct apply *self);
// Called at end(), after the effects are visible, for each transaction whose locks on a shard went.
void apply_on_resolved(struct apply *self,
                       void (*resolved)(void *ctx, struct shard_id shard, struct txn_id txn),
                       void *ctx);
// Copies the observer. A zeroed one observes nothing.
void apply_set_observer(struct apply *self, const struct apply_observer *observer);
// Returns a timestamp at or above every expiry time in the shard. After a restart or a snapshot it
// is HLC_MAX until a GC sweep has seen all versions.
struct hlc_ts apply_expiry_bound(struct apply *self, struct shard_id shard);
// Returns a timestamp at or above all versions of a shard.
struct hlc_ts apply_latest(struct apply *self, struct shard_id shard);
// Where what is applied is noted; NULL = nowhere.
void apply_set_trace(struct apply *self, struct trace *trace);
// How long outcomes and records are kept; the same on all replicas, before anything is applied.
// Default APPLY_OUTCOME_KEPT_US. Shorter in tests.
void apply_set_kept(struct apply *self, uint64_t kept_us);
// What a shard's record says of a transaction: state NONE when there is none. For inspection.
enum command_txn_state apply_txn_state(struct apply *self, struct shard_id shard,
                                       struct txn_id txn);
// Returns the whole record of a transaction. The shard must have applied an entry.
struct apply_txn_view {
    enum command_txn_state state;
    struct txn_attempt attempt;
    struct hlc_ts begin;
    struct hlc_ts prepared;  // zero = it never was
    struct hlc_ts commit;    // COMMITTED
    bool forgotten;
};
void apply_txn_look(struct apply *self, struct shard_id shard, struct txn_id txn,
                    struct apply_txn_view *out);
// Looks at up to `count_max` outcomes and records of the spaces that splits have closed, on from
// where the last call stopped, and removes those too old to count. Returns how many were removed.
// Renews the reader too, so that the store can delete the files that it has compacted.
uint32_t apply_collect(struct apply *self, uint32_t count_max);

// Returns a view of the shard's fence. A commit or prepare that it refuses leaves no trace, and has
// the status of command_fence_admit.
const struct command_fence *apply_fence(struct apply *self, struct shard_id id);
// Returns the shard's frontier: it answers no read below.
struct hlc_ts apply_gc(struct apply *self, struct shard_id id);
// Describes what the shard holds. The pins and the end are views until its next entry.
void apply_space(struct apply *self, struct shard_id id, struct command_space *out);
// Returns how far the slowest continuous backup has `saved`, and when the next scheduled backup is
// `due`. Each is zero if there is no such backup.
struct command_backup apply_backup_status(struct apply *self, struct shard_id id);
// Returns the oldest position of a backup, ledger or feed; zero = there is none.
struct hlc_ts apply_followed_until(struct apply *self, struct shard_id id);
// Tells whether a FRONTIER is worth an entry at that time, and which one. A retention of 0 keeps
// every version; the entry then only lets the shard's outcomes grow old.
bool apply_frontier_due(struct apply *self, struct shard_id id, uint64_t wall_us,
                        uint64_t retention_us, struct hlc_ts *out_want);
// Returns whether the leader should ask for a watermark now (gateway_raise_watermark).
bool apply_watermark_due(struct apply *self, struct shard_id id, uint64_t wall_us);
// Call these around each flush: the store's filters drop only what a finished one covers.
void apply_flush_begin(struct apply *self);
void apply_flush_done(struct apply *self, bool flushed);

// Writes a page of the effects that applied entries have left (outbox_page). UNAVAILABLE while the
// shard has no state or no range.
NODISCARD enum status apply_outbox_page(struct apply *self, struct shard_id id,
                                        const struct command_outbox *request, struct hlc_ts now,
                                        struct codec_writer *w);
// Writes a command_export_page. SNAPSHOT_TOO_OLD: the journal lacks a part of the interval.
NODISCARD enum status apply_records_page(struct apply *self, struct shard_id id,
                                         const struct command_export *request,
                                         struct codec_writer *w);
// Returns the index of those effects, for walks until the next entry; NULL where that is
// UNAVAILABLE.
struct outbox_index *apply_effects(struct apply *self, struct shard_id id);
// Returns about how many bytes of the store's files they take, removed ones included. Where there
// are jobs, that is the last one's figure, and the call starts the next.
uint64_t apply_effects_size(struct apply *self, struct shard_id id);
// Reads the record of one message. STATUS_NOT_FOUND, STATUS_IO. STATUS_NOT_CACHED: retry later.
NODISCARD enum status apply_effect_record(struct apply *self, const struct command_effect *effect,
                                          struct buf *out);
// Calls `changed` for each effect that an entry adds or removes, dead letters aside. That is in the
// middle of the entry: the callback must not read the store.
void apply_on_effect(struct apply *self, apply_effect_fn changed, void *ctx);
