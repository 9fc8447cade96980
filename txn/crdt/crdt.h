// SPDX-License-Identifier: Apache-2.0
// crdt.h - the state of one key in a home: local writes, joins, and the value that readers see.
// Invariants: a state has one encoding; joins are commutative, associative and idempotent; if all
//             writes passed crdt_check, any joined state fits into SHARD_VALUE_SIZE_MAX.
// Ownership:  a state owns its arrays; items are views into rows, merges and encoded states.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md; tests/unit/txn/crdt
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command.h"
#include "txn/command/command_merge.h"

// --- Version vectors ---
// A timestamp for each home of an active-active keyspace.
// Invariants: a vector has one encoding.

enum { CRDT_VECTOR_SIZE_MAX = 3 + SHARD_HOME_NUMBERS * sizeof(uint64_t) };

struct crdt_vector {
    struct hlc_ts of[SHARD_HOME_NUMBERS];  // by home number
};

// Raises each timestamp to the other vector's.
void crdt_vector_raise(struct crdt_vector *self, const struct crdt_vector *other);
// Zeroes the timestamps that `known` has reached.
void crdt_vector_drop_known(struct crdt_vector *self, const struct crdt_vector *known);
// Returns a bit for each nonzero timestamp.
uint32_t crdt_vector_homes(const struct crdt_vector *self);
bool crdt_vector_equal(const struct crdt_vector *a, const struct crdt_vector *b);

void crdt_vector_encode(struct codec_writer *w, const struct crdt_vector *self);
void crdt_vector_decode(struct codec_reader *r, struct crdt_vector *out);

// --- Key states ---

enum {
    // An entry's type is a command_merge_type or one of these. By value on disk.
    CRDT_PLAIN = 0,
    CRDT_STOCK = 7,
    CRDT_HOME_SIZE_MAX = 64000,                  // of one home's items in a key
    CRDT_ITEM_OVERHEAD = 12,                     // counted for each item but the first
    CRDT_COMMIT_KEYS_MAX = COMMAND_OPS_MAX - 2,  // a join also checks and stores the progress
};
#define CRDT_AMOUNT_MAX INT64_C(100000000000000000)

// An entry for a value or a set element. An empty element only marks that the set exists.
struct crdt_item {
    uint8_t type;
    uint8_t home;
    struct hlc_ts ts;
    struct slice data;
};

// An entry for one home's part of a counter. Both arrays are indexed by home number: the share's
// own home has the sum of its changes, and each other home the stock rights that it was given.
struct crdt_share {
    uint8_t type;
    uint8_t home;
    struct hlc_ts ts;
    struct hlc_ts base_ts;
    int64_t amounts[SHARD_HOME_NUMBERS];
    int64_t base[SHARD_HOME_NUMBERS];  // the amounts at base_ts, which have been deleted
};

// All zero is the empty state.
struct crdt {
    struct crdt_item *items;  // by type, data, home and timestamp
    uint32_t item_count;
    uint32_t item_capacity;
    struct crdt_share *shares;  // by type and home
    uint32_t share_count;
    uint32_t share_capacity;
    struct crdt_vector news;  // the writes that its version brought to the home
};
void crdt_deinit(struct crdt *self);
bool crdt_is_empty(const struct crdt *self);
// Returns the first broken invariant, or NULL.
const char *crdt_violation(const struct crdt *self);

// --- Encodings ---

// Reads a version of home `own`; the row must have its type. The caller ends *out, also after
// STATUS_CORRUPT.
NODISCARD enum status crdt_from_row(const struct command_row *row, uint32_t own, struct crdt *out);
// Returns the version to store at `ts`. It has views into the state and into `scratch`, which must
// allow twice SHARD_VALUE_SIZE_MAX.
struct command_row crdt_to_row(const struct crdt *self, uint32_t own, struct hlc_ts ts,
                               struct buf *scratch);
// The entries alone, as they travel between homes.
void crdt_encode(struct codec_writer *w, const struct crdt *self);
// The caller ends *out, also after STATUS_CORRUPT.
NODISCARD enum status crdt_decode(struct slice encoded, struct crdt *out);

// --- Local writes ---

struct crdt_write {
    uint32_t home;
    struct hlc_ts ts;
    enum command_mutation_kind kind;  // put, delete or merge
    struct slice value;               // of a put
    struct command_merge merge;       // not a join; zero for a put or delete
    uint16_t frozen;                  // of a delete: as in shard_homes
};

// The most that the prepared merges of the key may still add.
struct crdt_pending {
    __int128_t up;
    __int128_t down;
    uint64_t size;
};
void crdt_pending_add(struct crdt_pending *self, const struct command_merge *merge);

// CONDITION_FAILED: the stock is too small, or there is nothing to lend. ABORTED_RETRY: other homes
// hold the rights that it needs. FAILED_PRECONDITION: see *out_why.
NODISCARD enum status crdt_check(const struct crdt *self, const struct crdt_write *write,
                                 const struct crdt_pending *pending,
                                 enum command_rejection *out_why);
// Applies a write that has passed the check. One that shares its lock may precede the state's own.
void crdt_apply(struct crdt *self, const struct crdt_write *write);
// Returns the value of a counter after a change that has passed the check.
int64_t crdt_sum_after(const struct crdt *self, const struct command_merge *merge);

// Returns the value of the key's counter of that type.
int64_t crdt_sum(const struct crdt *self, uint8_t type);
// Returns the stock rights that a home can take. `inherited` is as in shard_homes.
int64_t crdt_rights(const struct crdt *self, uint32_t home, uint32_t inherited);
// Returns the stock rights that one home has ever given to another.
int64_t crdt_given(const struct crdt *self, uint32_t from, uint32_t to);

// --- Joins ---

// Joins another state into this one. Returns whether that changed it.
bool crdt_join_states(struct crdt *self, const struct crdt_vector *vector, const struct crdt *other,
                      const struct crdt_vector *other_vector);

// The operand of COMMAND_HOME_JOIN.
struct crdt_join {
    struct crdt_vector receiver;  // before the join, and complete for the receiver itself
    struct crdt_vector sender;
    struct crdt_vector news;
    struct slice state;
};
void crdt_join_encode(struct codec_writer *w, const struct crdt_join *self);
// Applies an encoded join in home `own` at `ts`. STATUS_CORRUPT changes nothing.
NODISCARD enum status crdt_apply_join(struct crdt *self, struct slice encoded, uint32_t own,
                                      struct hlc_ts ts);
// Drops the items that an encoded join removes, without changing its result. If `join` is empty, it
// does so for a put, delete, register write, assignment or reset.
void crdt_trim(struct crdt *self, struct slice join);

// --- Client views ---
// What clients see of a key in a home, beyond its value.
// Invariants: homes with the same entries report the same values in the same order.
// Ownership:  a visited value is valid during the visit.

struct crdt_value {
    uint8_t type;      // as in command_row; a stock is a counter
    uint32_t home;     // the home number of its newest entry
    struct hlc_ts ts;  // that entry's commit timestamp
    struct slice value;
};

// Visits the concurrent values other than the row's own, newest first. A row without metadata has
// none. STATUS_CORRUPT.
NODISCARD enum status crdt_each_other(const struct command_row *row,
                                      void (*visit)(void *ctx, const struct crdt_value *other),
                                      void *ctx);
// Returns whether the row's value is a stock.
bool crdt_is_stock(const struct command_row *row);
// Returns a bit for each home whose writes a version brought to home `own`, or 0 if it came from a
// scan.
uint32_t crdt_writers(struct slice meta, uint32_t own);

// --- Replication progress ---
// How much of the other homes' history a home has, by key range.
// Invariants: the spans cover all user keys in order; neighbors have different vectors; a baseline
//             is at most its vector.
// Ownership:  a progress owns a copy of its encoding, which its spans point into.

struct crdt_span {
    struct slice end;  // a user key, exclusive; empty for the last span
    struct crdt_vector vector;
    struct crdt_vector baseline;  // the home's history may lack writes up to these timestamps
};

struct crdt_progress {
    struct bytes *encoded;  // without the home's own timestamp
    uint32_t home;
    uint32_t count;
    struct crdt_span *spans;
};
// Replaces *self, which is zero at first. Empty bytes are the progress of a new home. `at` becomes
// the home's own timestamp in each vector. STATUS_CORRUPT changes nothing.
NODISCARD enum status crdt_progress_load(struct crdt_progress *self, struct slice encoded,
                                         uint32_t home, struct hlc_ts at);
void crdt_progress_deinit(struct crdt_progress *self);
// Returns whether an encoded progress has one span.
bool crdt_progress_is_uniform(struct slice encoded);

const struct crdt_vector *crdt_progress_at(const struct crdt_progress *self, struct slice user_key);
// Returns what all spans have reached.
struct crdt_vector crdt_progress_min(const struct crdt_progress *self);
// Returns a bit for each home for which `self` is below the sender's baseline in some span.
uint32_t crdt_progress_below_baseline(const struct crdt_progress *self,
                                      const struct crdt_progress *sender);
// Returns whether any baseline of `self` is above the earlier one's.
bool crdt_progress_baseline_rose(const struct crdt_progress *self,
                                 const struct crdt_progress *earlier);

// Records the join of a streamed page.
void crdt_progress_advance(struct crdt_progress *self, const struct crdt_progress *sender);
// Records the join of the scanned user keys in [start, end). An empty end is unbounded.
void crdt_progress_scanned(struct crdt_progress *self, const struct crdt_progress *sender,
                           struct slice start, struct slice end);
