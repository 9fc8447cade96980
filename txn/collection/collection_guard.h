// SPDX-License-Identifier: Apache-2.0
// collection_guard.h - the state of a guarded raw commit. Private to the package.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md "Raw writes"
#pragma once

#include "txn/collection/collection_plan.h"
#include "txn/command/command_completion.h"

// The deletion of the entries that a commit has left behind.
struct collection_sweep {
    bool has_begun;
    struct router_result result;  // of the commit
    struct buf outcome;           // its payload
    struct buf keys;              // encoded slices
    // Of the current batch.
    size_t start, end;  // in `keys`
    uint32_t count;
    struct command_row *entries;
    uint32_t *holders;  // the position of each entry's document among the rows
};

// Stands in for a client's commit.
struct collection_guard {
    struct collection_call call;  // its `root` is the commit's lowest key
    struct collection_service *service;
    struct router_call *original;
    struct collection_sweep sweep;
    struct table_handle hh;
};

// What a commit does to schemas.
struct collection_raw_change {
    struct slice first_root, last_root;  // of those that gain or lose an index; empty = none
    uint32_t checked_count;              // of the plan's ranges, which must end up empty
};

// The op's state.
struct collection_guarding {
    struct collection_plan plan;
    struct collection_raw_change change;  // of the current pass
    bool has_noted_checks;
};

// --- collection_guard.c

// Describes a refusal, and returns false. The index may be NULL.
bool collection__refuse_raw(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct collection_index *index, const char *text);

// --- collection_sweep.c

// Takes the commit's final result, and ends the call once any deferred entries are deleted.
void collection__sweep(struct collection_op *op, const struct router_result *result);

// --- collection_guard_schema.c

// Whether this is a put without an expiry, of a key that the commit has read or tested.
bool collection__is_careful_put(const struct collection_plan *plan,
                                const struct command_mutation *mutation);
// Checks a mutation of a schema key.
bool collection__check_schema(struct collection_plan *plan, struct collection_scope *scope,
                              const struct command_mutation *mutation);
// Checks the ranges and raises the cutoffs that the commit's changes need, and submits it.
void collection__submit_change(struct collection_op *op);
