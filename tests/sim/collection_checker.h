// SPDX-License-Identifier: Apache-2.0
// collection_checker.h - checks a collection's stored versions against what its clients were told.
// Invariants: it knows only the model (collection_model.h), and nothing of the product.
// Ownership:  a history owns its arrays.
// Thread:     pure.
// See:        tests/sim/collections.md; tests/sim/collection_checker_test.c
#pragma once

#include "tests/sim/collection_model.h"

enum { MODEL_WRITES_MAX = 3, MODEL_REASON_SIZE = 24 };

enum model_action { MODEL_INSERT, MODEL_PUT, MODEL_UPDATE, MODEL_DELETE, MODEL_DELETE_IF_FOUND };

struct model_write {
    enum model_action action;
    uint32_t number;
    // The new document. An update adds `n`, and copies the fields named in `patched`.
    struct model_document values;
    const char *patched;
    uint64_t ttl_ms;      // 0 = none, so that an update keeps the expiry
    int32_t if_p;         // 0 = no condition
    uint64_t if_version;  // likewise
    uint64_t floor;       // the document's last commit that was acknowledged before this began
    bool has_returned;
    struct model_document returned;
};

enum model_end {
    MODEL_UNKNOWN,
    MODEL_COMMITTED,
    MODEL_REJECTED,  // for a reason
    MODEL_FAILED,    // without any effect
};

// One atomic request, with all its retries. Its number is its position in the history, plus 1.
struct model_op {
    struct model_write writes[MODEL_WRITES_MAX];
    uint32_t write_count;
    bool deletes_all;
    enum model_end end;
    uint64_t timestamp;  // COMMITTED: the commit's. REJECTED: at or above that of the evaluation
    char reason[MODEL_REASON_SIZE];
    uint32_t position;  // of the rejected write; MODEL_WRITES_MAX = the commit as a whole
};

// All pages of a find, or those before an error.
struct model_find {
    enum model_index index;  // MODEL_INDEX_COUNT = all documents, in key order
    int32_t lower, upper;    // inclusive, of the first field or the key; 0 = unbounded
    bool is_reverse;
    bool is_count_only;
    bool is_complete;
    uint32_t op;  // a transaction, whose first write it sees; 0 = none
    uint64_t snapshot;
    uint64_t floors[MODEL_DOCUMENTS + 1];  // of a strong find, as in model_write; [0] bounds all
    uint32_t count;
    uint32_t numbers[MODEL_DOCUMENTS];
    struct model_document documents[MODEL_DOCUMENTS];
};

struct model_version {
    struct model_key key;
    uint64_t timestamp;
    uint64_t expires;
    struct bytes *value;  // NULL = a delete
};

// Zero it before use.
struct model_history {
    struct model_op *ops;
    uint32_t op_count, op_capacity;
    struct model_find *finds;
    uint32_t find_count, find_capacity;
    struct model_version *versions;  // in any order
    uint32_t version_count, version_capacity;
    char violation[256];
};

void model_history_deinit(struct model_history *self);
// Returns the operation's number.
uint32_t model_history_add_op(struct model_history *self, const struct model_op *op);
void model_history_add_find(struct model_history *self, const struct model_find *find);
// Takes the reference to the value.
void model_history_add_version(struct model_history *self, struct model_version version);
// Returns the first violation, or NULL. It sorts the versions, and resolves unknown outcomes.
const char *model_history_check(struct model_history *self);
