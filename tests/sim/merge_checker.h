// SPDX-License-Identifier: Apache-2.0
// merge_checker.h - checks the commits and the refusals of all merges of one key.
// Invariants: shares no code with the product's merges.
// Ownership:  values.
// Thread:     pure.
// See:        tests/sim/README.md "Merges"; tests/sim/merge_checker_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { MERGE_HISTORY_OPS_MAX = 10 };

enum merge_answer {
    MERGE_UNKNOWN,
    MERGE_OK,
    MERGE_OUT_OF_BOUNDS,
    MERGE_DOES_NOT_FIT  // another type, an overflow, or a TTL for a permanent counter
};

// An insert of a new element into a set counts as adding 1.
struct merge_op {
    int64_t amount;
    int64_t min;
    int64_t max;
    uint64_t begin_ns;
    uint64_t end_ns;
    uint64_t commit_ts;  // as found in the store; 0 = it did not commit
    enum merge_answer answer;
    bool is_set;
    bool returns;
    int64_t value;  // returned with MERGE_OK
    uint64_t ttl;   // in the unit of commit_ts; 0 = none
};

// The key is absent at first.
struct merge_history {
    struct merge_op ops[MERGE_HISTORY_OPS_MAX];
    uint32_t count;
    int64_t final;  // the stored number, or the number of elements; 0 if the key expires
};

// Returns the first violation, or NULL.
const char *merge_history_check(const struct merge_history *self);
