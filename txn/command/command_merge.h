// SPDX-License-Identifier: Apache-2.0
// command_merge.h - typed writes whose order among one another does not matter, and the values that
// they make.
// Invariants: applying two operations that share a lock gives the same value in either order;
//             a value has one encoding.
// Ownership:  views into the input; the value is appended to the caller's buffer.
// Thread:     pure.
// See:        docs/internals/protocols/merges.md;
//             Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data
//             Types", INRIA RR-7506, 2011; tests/unit/txn/command/command_merge_test.c
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/codec/codec.h"
#include "txn/command/command.h"

// By value on disk (mvcc_kind) and in logs: append only.
enum command_merge_type {
    COMMAND_MERGE_COUNTER = 1,   // a 64-bit number, up and down
    COMMAND_MERGE_GROW_COUNTER,  // up only
    COMMAND_MERGE_GROW_SET,      // elements are only added
    COMMAND_MERGE_SET,           // elements are added and removed (observed-remove)
    COMMAND_MERGE_REGISTER,      // the write with the largest commit timestamp wins
    COMMAND_MERGE_TYPE_COUNT
};

enum {
    COMMAND_MERGE_ELEMENT_SIZE_MAX = 4096,    // of a set; a register takes a value
    COMMAND_MERGE_SIZE_MAX = (1 << 20) + 64,  // encoded
    COMMAND_ADDITION_SIZE_MAX = 64,           // encoded, of an addition to a counter
    COMMAND_HOME_OP_SIZE = 5,                 // what a command_home_op appends to the encoding
};

// What a client is told when its merge could not be made.
#define COMMAND_TYPE_TEXT \
    "merge: the key holds a value of another type, or the value has reached its size limit"

// Merges that only nodes issue, and only in homes. By value in logs: append only.
enum command_home_op {
    COMMAND_HOME_NONE,
    COMMAND_HOME_JOIN,         // a register whose `element` is a crdt_join
    COMMAND_HOME_STOCK,        // a client's change; `homes` has a bit for each home
    COMMAND_HOME_STOCK_FINAL,  // the same, but a lack of rights fails the bound
    // Gives at least `amount` to the home number `homes`, if that has so far received `min`.
    COMMAND_HOME_LOAN,
    // An empty register that stands for a client's delete. `homes` has a bit for each home whose
    // stock rights are frozen.
    COMMAND_HOME_DELETE,
    COMMAND_HOME_OP_COUNT
};

// Why a write was rejected: the `failed_condition` of an outcome with FAILED_PRECONDITION.
enum command_rejection {
    COMMAND_REJECTED_TYPE,  // outside a home, any of the last three
    COMMAND_REJECTED_TTL,
    COMMAND_REJECTED_IS_STOCK,
    COMMAND_REJECTED_NO_STOCK,
    COMMAND_REJECTED_STOCK_LEFT,
    COMMAND_REJECTED_HOME_LIMIT,
    // A shard only answers with these. It stores one of the above, as replicas of every release
    // do for the same entry.
    COMMAND_REJECTED_WRONG_TYPE,
    COMMAND_REJECTED_OVERFLOW,
    COMMAND_REJECTED_SET_FULL,
    COMMAND_REJECTION_COUNT
};
const char *command_rejection_text(uint32_t rejection);

struct command_merge {
    enum command_merge_type type;
    bool removes;  // SET: takes the element out
    bool has_min;  // counters: the commit fails when the number would leave its bounds
    bool has_max;
    int64_t amount;  // counters
    int64_t min;
    int64_t max;
    struct slice element;  // sets: the element, 1 byte or more; register: the value
    bool assigns;          // `element` is the whole value, which replaces what the key holds
    // Counters only.
    bool returns;                  // the outcome includes the new value
    bool resets;                   // starts from zero, whatever the key holds
    struct command_expiry expiry;  // of a counter that this creates; a time only with `assigns`
    enum command_home_op home_op;
    uint16_t homes;
    uint16_t inherited;  // of the writer, as in shard_homes
};
// Names the field and its limit. INVALID_ARGUMENT.
NODISCARD enum status command_merge_check(const struct command_merge *self, uint32_t position,
                                          struct err *err);
void command_merge_encode(struct codec_writer *w, const struct command_merge *self);
// Whatever decodes passes the check. STATUS_CORRUPT.
NODISCARD enum status command_merge_decode(struct slice encoded, struct command_merge *out);
// Returns false if the mutation is not a merge.
bool command_merge_of(const struct command_mutation *mutation, struct command_merge *out);
// Returns whether the mutation deletes one key, also in the form of COMMAND_HOME_DELETE.
bool command_is_delete(const struct command_mutation *mutation);
bool command_merge_is_counter(const struct command_merge *self);
// Whether it ignores what the key holds.
bool command_merge_replaces(const struct command_merge *self);
// Whether it may be prepared beside others of its type on one key. Removals, assignments and
// increments may not: their order matters.
bool command_merge_shares(const struct command_merge *self);
// Makes `self` equivalent to itself followed by `next`, an addition to the same counter. Returns
// why that is impossible, or NULL.
const char *command_merge_join(struct command_merge *self, const struct command_merge *next,
                               struct slice key);

// The value after the operation, appended to out. `before` is empty with `exists` false for a key
// that holds nothing. Counters are decimal text; a set is its elements in order, each behind its
// size (varint); a register is its bytes. STATUS_CORRUPT: `before` is no value of that type;
// STATUS_RESOURCE_EXHAUSTED: the number or the set would become too large.
NODISCARD enum status command_merge_apply(const struct command_merge *self, struct slice before,
                                          bool exists, struct buf *out);
// Returns the cause of such an error.
enum command_rejection command_merge_rejection(const struct command_merge *self, enum status st);
// The number that a counter's value stands for; absent = 0. STATUS_CORRUPT.
NODISCARD enum status command_merge_number(struct slice value, bool exists, int64_t *out);
