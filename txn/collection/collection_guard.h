// SPDX-License-Identifier: Apache-2.0
// collection_guard.h - the state of a guarded raw commit. Private to the package.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md "Raw writes"
#pragma once

#include "txn/collection/collection_plan.h"
#include "txn/command/command_completion.h"

// The documents that a raw step of a backfill passes, and that are no newer than the schema. Any
// others got their entries when they were written. It outlasts attempts.
struct collection_passed {
    bool is_complete;
    struct hlc_ts schema_version;
    struct hlc_ts snapshot;
    struct buf after;  // the old position's document; empty = none
    struct buf start;  // of the next scan
    struct buf end;
    struct bytes **keys;
    uint32_t count, capacity;
    size_t size;  // of the keys
};

// Stands in for a client's commit.
struct collection_guard {
    struct collection_call call;  // its `root` is the commit's lowest key
    struct collection_service *service;
    struct router_call *original;
    struct collection_passed passed;
    struct table_handle hh;
};

// What a commit does to schemas.
struct collection_raw_change {
    struct slice first_root, last_root;  // of those that gain or lose an index; empty = none
    uint32_t checked_count;              // of the plan's ranges, which must end up empty
    // The backfill that it advances or completes; NULL = none.
    const struct collection_scope *scope;
    const struct collection_index *index;
    bool needs_list;        // of the documents that it passes
    uint32_t passed_count;  // in a list that is ready
};

// The op's state.
struct collection_guarding {
    struct collection_plan plan;
    struct collection_raw_change change;  // of the current pass
    bool has_noted_checks;
    struct command_span *written;  // its keys and ranges, by start; NULL until they are needed
};

// --- collection_guard.c

// Describes a refusal, and returns false. The index may be NULL.
bool collection__refuse_raw(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct collection_index *index, const char *text);

// --- collection_guard_backfill.c

// Checks a step that moves the position of a backfill to the value `position`, or with NULL marks
// the index ready. The scope must have read its schema.
bool collection__check_backfill(struct collection_plan *plan, const struct collection_scope *scope,
                                uint64_t index_id, const struct slice *position);
// Lists the documents that the step passes, and begins the plan again.
void collection__list_passed(struct collection_op *op);
// Writes the entries of one of them.
bool collection__take_passed(struct collection_plan *plan, uint32_t number);
void collection__passed_deinit(struct collection_passed *self);

// --- collection_guard_schema.c

// Whether this is a put without an expiry, of a key that the commit has read or tested.
bool collection__is_careful_put(const struct collection_plan *plan,
                                const struct command_mutation *mutation);
// Checks a mutation of a schema key.
bool collection__check_schema(struct collection_plan *plan, struct collection_scope *scope,
                              const struct command_mutation *mutation);
// Checks the ranges and raises the cutoffs that the commit's changes need, and submits it.
void collection__submit_change(struct collection_op *op);
