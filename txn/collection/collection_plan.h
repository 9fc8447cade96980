// SPDX-License-Identifier: Apache-2.0
// collection_plan.h - completes a request with index entries, for DocWrite and raw commits alike.
// A plan evaluates the request's items in passes, over a table of the keys that they use. A key
// that is not known yet is either guessed, or read before the next pass. The commit then validates
// the reads, and carries the guesses as assumptions. Private to the package.
// Invariants: a rejection rests on reads of one snapshot, never on a guess or the cache.
// Ownership:  cells and scopes last for one attempt.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md "Writes"
#pragma once

#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"

enum collection_knowledge {
    COLLECTION_UNKNOWN,
    COLLECTION_WANTED,
    COLLECTION_GUESSED,
    COLLECTION_READ,
};

// What a key holds.
struct collection_holding {
    bool is_found;
    struct slice value;
    struct hlc_ts version;  // zero unless it was read from a shard
    struct command_expiry expiry;
};

// One key.
struct collection_cell {
    struct slice key;
    enum collection_knowledge knowledge;
    struct collection_holding stored;  // before the request
    // Of a raw commit.
    const struct command_mutation *requested;  // NULL = it does not write the key
    bool is_required_absent;                   // by one of its conditions
    bool is_in_read_set;
    // Of the current pass.
    bool is_used;
    bool is_written;
    struct collection_holding written;
    struct table_handle hh;
};

// One collection, or a name that may be one.
struct collection_scope {
    struct slice root;
    struct slice key;  // of the schema
    struct collection_content content;
    struct hlc_ts trusted_at;      // of cached content; zero = it is not trusted
    struct collection_cell *cell;  // the content is read through this; NULL = it is cached
    bool is_known;
    bool must_check;  // the commit validates the schema key, even if the content is trusted
    bool is_cleared;  // a raw commit replaces or deletes all of its keys
    struct table_handle hh;
};

struct collection_plan;

// What differs between DocWrite and raw commits.
struct collection_planner {
    // Begins an attempt, and sets `item_count`.
    void (*begin)(struct collection_plan *plan);
    // Evaluates an item. Returns false to reject it, after setting `why` and perhaps `status`.
    bool (*take)(struct collection_plan *plan, uint32_t item);
    collection_step_fn accepted;
    collection_step_fn rejected;
    // Gets the request's final result from a shard.
    collection_answer_fn ended;
};

// The first member of the op's state.
struct collection_plan {
    struct collection_op *op;
    const struct collection_planner *planner;
    struct slice request;                // the encoded commit or envelope
    const struct router_call *original;  // of a raw commit
    struct command_commit commit;        // its operations; for an envelope, zeros
    uint32_t item_count;

    bool guesses;
    bool reads_schemas;  // instead of using the cache
    bool prefers_trust;  // because assumptions would exceed the limit on operations

    struct collection_cell *cells;  // in the order of their first use
    struct collection_scope *scopes;
    struct command_span *ranges;  // that the commit validates besides its cells
    uint32_t range_count;
    struct hlc_ts commit_before;

    // Of the current pass.
    uint32_t item;
    uint32_t wanted_count;
    bool is_tentative;  // it has used a guess or a cached schema
    // Of its rejection.
    struct collection_rejection why;
    enum status status;
    struct slice key;   // may be empty
    uint64_t limit;     // 0 = none was exceeded
    uint64_t index_id;  // 0 = none
};

// --- collection_plan.c

// Allocates the op's state of this size, which begins with the plan.
struct collection_plan *collection__plan_create(struct collection_op *op, size_t size,
                                                const struct collection_planner *planner);
// Begins the first attempt.
void collection__plan_start(struct collection_plan *self);
// Reads the wanted keys, and begins a new pass.
void collection__plan_repeat(struct collection_plan *self);
// Rejects the request after its items were accepted.
void collection__plan_reject(struct collection_plan *self);
// Describes a rejection for exceeding a limit of one commit, and returns false.
bool collection__plan_exceed(struct collection_plan *self, uint64_t limit, const char *unit);

// Returns the cell of a key, or NULL.
struct collection_cell *collection__find_cell(const struct collection_plan *self, struct slice key);
// The same, but adds a missing one.
struct collection_cell *collection__cell(struct collection_plan *self, struct slice key);
// Returns what a key held before the request, or NULL if it must be read first. The guess, which
// may be NULL, is a likely answer.
const struct collection_holding *collection__stored(struct collection_plan *self,
                                                    struct collection_cell *cell,
                                                    const struct collection_holding *guess);
// The same, but sees the writes of this pass.
const struct collection_holding *collection__current(struct collection_plan *self,
                                                     struct collection_cell *cell,
                                                     const struct collection_holding *guess);
void collection__set(struct collection_cell *cell, struct collection_holding holding);
struct command_mutation collection__mutation_of(const struct collection_cell *cell);

// Returns a name's scope, whose content may not be known until the next pass.
struct collection_scope *collection__scope(struct collection_plan *self, struct slice root);
// Makes a scope read its schema, instead of using the cache. Returns whether it is known.
bool collection__read_scope(struct collection_plan *self, struct collection_scope *scope);
// Dropped indexes may still have entries, which would join a new index if the IDs started again.
static inline bool collection__has_dropped(const struct collection_scope *scope) {
    return scope->content.schema != NULL && scope->content.schema->dropped_count > 0;
}

static inline bool collection__has_indexes(const struct collection_scope *scope) {
    return scope->content.schema != NULL && scope->content.schema->index_count > 0;
}

// --- collection_derive.c. A false result is a rejection, and true may leave keys wanted.

// A change to a document.
struct collection_edit {
    struct slice key;
    struct collection_holding before, after;
    bool rewrites_all;  // even the entries that do not change
};
// Writes and deletes the entries of a change, in a collection with indexes.
bool collection__derive(struct collection_plan *self, struct collection_scope *scope,
                        const struct collection_edit *edit);
// Writes an entry of a document, unless another document holds it.
bool collection__put_entry(struct collection_plan *self, const struct collection_scope *scope,
                           const struct collection_entry *entry, struct collection_holding holding,
                           bool is_likely_held);

enum collection_claim {
    COLLECTION_CLAIM_PENDING,  // the document must be read first
    COLLECTION_CLAIM_NONE,
    COLLECTION_CLAIM_VALID,
    COLLECTION_CLAIM_UNREADABLE,
};
// Tells whether the current document with this primary has an entry. The entry needs only its key
// and index, and for a valid claim gets the rest. `out_expiry` may be NULL.
enum collection_claim collection__claim_of(struct collection_plan *self,
                                           const struct collection_scope *scope,
                                           struct slice primary, struct collection_entry *entry,
                                           struct command_expiry *out_expiry);

// --- collection_submit.c

// Commits the request with the writes of the last pass, and retries it as necessary.
void collection__submit(struct collection_op *op);
// Stores CONDITION_FAILED with this code as the request's outcome, unless it has one.
void collection__submit_rejection(struct collection_plan *self, uint32_t code);
// Ends the call with the plan's rejection as an error, unless the request already has an outcome.
void collection__submit_refusal(struct collection_op *op);
