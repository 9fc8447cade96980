// SPDX-License-Identifier: Apache-2.0
// expiry_judge.h - judges what clients were told of keys that expire, and of locks made of them.
// Invariants: a version that has ended is a delete at its end, or at its own timestamp if that is
//             later; the judge shares no code with the product's reading of that rule.
// Ownership:  the caller owns calls and versions.
// Thread:     pure.
// See:        tests/sim/README.md "Expiry"; tests/sim/expiry_judge_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { EXPIRY_KEYS_MAX = 32, EXPIRY_ROWS_MAX = 5, EXPIRY_ITEMS_MAX = 3, EXPIRY_TEXT_SIZE = 200 };

// A version in the store, a row of an answer, or a write. Times are timestamps.
struct expiry_row {
    uint32_t key;
    uint32_t value;  // 0 = none
    uint64_t ts;     // of a write: 0
    uint64_t end;    // 0 = never
    uint64_t ttl;    // of a write whose end counts from its commit
};

enum expiry_test {
    EXPIRY_EXISTS,
    EXPIRY_ABSENT,
    EXPIRY_VALUE,
    EXPIRY_VERSION,
    EXPIRY_AT_MOST,
    EXPIRY_BEFORE
};

struct expiry_condition {
    enum expiry_test test;
    uint32_t key;
    uint64_t operand;
};

enum expiry_told { EXPIRY_UNKNOWN, EXPIRY_REFUSED, EXPIRY_SERVED, EXPIRY_CONDITION_FAILED };

// A read, or a commit: then it has writes. The first write leaves a value. Only calls that ask for
// the same have its key and value in common.
struct expiry_call {
    enum expiry_told told;
    uint64_t begun_ns;
    uint64_t ended_ns;
    // The snapshot, or when the commit was decided. The judge fills it in for an unknown commit
    // that it finds in the store.
    uint64_t at;

    bool strong;
    uint64_t clocks;  // no node's clock was below this when the call began
    uint32_t row_count;
    struct expiry_row rows[EXPIRY_ROWS_MAX];

    uint64_t snapshot;
    uint32_t validated;  // bits of the keys that must be unchanged since the snapshot
    uint32_t cleared;    // bits of the keys that a range delete covers
    uint32_t condition_count;
    uint32_t failed_condition;
    struct expiry_condition conditions[EXPIRY_ITEMS_MAX];
    uint32_t write_count;
    struct expiry_row writes[EXPIRY_ITEMS_MAX];

    bool takes;      // the lock; its timestamp is the fencing token
    uint64_t token;  // of the owner that the commit names; 0 = it names none
};

struct expiry_history {
    struct expiry_call *calls;
    uint32_t call_count;
    const struct expiry_row *versions;  // all that were ever written, in any order
    uint32_t version_count;
    uint32_t ended_rows;  // out: rows of answers whose key had expired
    uint32_t fenced;      // out: commits of former owners that were turned down
    char failure[EXPIRY_TEXT_SIZE];
};

// Returns false, with the first fault in `failure`, when the history breaks a rule.
bool expiry_judge(struct expiry_history *self);
