// SPDX-License-Identifier: Apache-2.0
// apply_sweep.h - compactions that reclaim garbage.
// See:        docs/internals/protocols/retention.md; tests/unit/txn/apply/apply_retain_test.c;
//             tests/unit/txn/apply/apply_purge_test.c
#pragma once

#include "txn/apply/apply.h"

// --- Background sweeps ---
// Finds the key ranges of a shard that hold much garbage, and compacts them. The store compacts
// only where it is written to, so a queue or a silent shard would keep its garbage.
// Invariants: the compaction filter decides which records to drop. Read validation relies on the
//             expiry bound that a complete sweep finds.
// Ownership:  the caller owns a sweep from apply_sweep_begin to apply_sweep_end; one at a time.
// Thread:     the shard loop; apply_sweep_step on any, while the loop leaves the sweep alone.

struct apply_sweep;

// A committed transaction whose record is old enough to go, but never got its FORGET.
struct apply_unforgotten {
    struct shard_id shard;
    struct txn_id txn;
    struct txn_attempt attempt;
    struct hlc_ts commit;
};
struct apply_unforgotten_sink {
    void (*report)(void *ctx, const struct apply_unforgotten *found);  // may be NULL
    void *ctx;
};
// apply_sweep_end and apply_collect report those that they find. `report` must not use `self`.
void apply_on_unforgotten(struct apply *self, struct apply_unforgotten_sink sink);

struct apply_sweep_segment {
    uint64_t size;     // bytes that were walked
    uint32_t pause_s;  // see engine_compaction_pause_s
    bool is_behind;    // so much of it was dead that sweeps are not keeping up
    bool failed;       // to free any space; the shard will be swept again
};

// Makes the shard's next sweep compact even small garbage, and removed outbox messages. A keyspace
// over its quota gets no writes that would trigger those compactions. Ignores an unknown shard.
void apply_sweep_urge(struct apply *self, struct shard_id id);
// While the disk is full, sweeps also compact outboxes that are mostly removed messages, because
// the store has no space for its own compactions.
void apply_sweep_set_full(struct apply *self, bool is_full);
// During a pause, small spans are compacted only on a full disk. Their shards stay due.
void apply_sweep_set_pause(struct apply *self, bool pauses);
// Returns whether a flush would let a sweep drop more versions or messages.
bool apply_sweep_needs_flush(struct apply *self);
// Returns NULL when no shard waits for one.
struct apply_sweep *apply_sweep_begin(struct apply *self);
// Scans one segment, and compacts it if enough of it is garbage. Blocks as long as that takes.
struct apply_sweep_segment apply_sweep_step(struct apply_sweep *sweep);
bool apply_sweep_is_over(const struct apply_sweep *sweep);
void apply_sweep_end(struct apply *self, struct apply_sweep *sweep);

// --- Purges ---
// Makes the store drop all garbage up to a timestamp, however little there is.
// Invariants: only the store's filter removes records. A walk passes a segment only after it has
//             read it and found no such garbage.
// Ownership:  the caller owns a walk, and sets only its segment size.
// Thread:     functions of `struct apply` on the shard loop; a walk on any other thread.

enum { APPLY_PURGE_KEYSPACES_MAX = 64 };

struct apply_purge_scope {
    struct hlc_ts before;  // inclusive
    uint32_t count;
    uint32_t keyspaces[APPLY_PURGE_KEYSPACES_MAX];
};

struct apply_purge_shard {
    const struct command_held *held;  // valid in this turn
    struct hlc_ts filter_gc;          // the threshold that compactions use
    bool has_snapshot;                // it awaits one, or keeps a part of one
};
struct apply_purge_shard apply_purge_shard(struct apply *self, struct shard_id id);

// Returns whether the store is rid of the keys of the shard's widened receipts. If not,
// apply_flatten removes them.
bool apply_purge_receipts(struct apply *self, struct shard_id id);

struct apply_purge_walk {
    uint64_t segment_size;
    uint32_t done_count;  // read-only: of the scope's keyspaces
    // Private: the current segment.
    struct bytes *start;
    struct bytes *end;
    uint32_t compactions;
};
// Reads and compacts one segment. After an error, the step may be repeated.
NODISCARD enum status apply_purge_step(struct apply_purge_walk *self, struct engine *store,
                                       const struct apply_purge_scope *scope, struct err *err);
void apply_purge_walk_deinit(struct apply_purge_walk *self);
