// SPDX-License-Identifier: Apache-2.0
// collection_audit.h - compares a batch of documents with their entries in one index, and buffers
// the entries that are missing or wrong. A backfill and a repair are both series of audits.
// Invariants: a unique entry is never taken from a document that has its value, or may have it. The
//             commit validates only the reads that a buffered entry rests on, so a document whose
//             entries are right causes no conflict, however often it changes.
// Ownership:  the caller owns the audit, which is part of its state. Findings last as rows do.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_rows.h"

// In the order of severity.
enum collection_fault {
    COLLECTION_FAULT_NONE,
    COLLECTION_FAULT_EXPIRY,
    COLLECTION_FAULT_MISSING,
    COLLECTION_FAULT_DUPLICATE,  // an entry names another document
    COLLECTION_FAULT_INVALID,
};

// The worst fault of one document.
struct collection_finding {
    enum collection_fault fault;
    bool is_permanent;  // no write to the index can repair it
};

struct collection_audit {
    // Inputs.
    const struct collection_keys *keys;
    const struct collection_schema *schema;  // read in this attempt
    const struct collection_index *index;
    const struct command_row *documents;  // those that were not found are skipped
    uint32_t document_count;              // the audit lowers it to bound its work, but not to 0
    bool repairs;                         // needs an attempt that commits, and is peeking
    // Outputs.
    struct collection_finding *findings;  // one per document
    bool has_permanent_fault;
    struct collection_rejection why;  // of the first such fault
    // The new entries need collection_schema_raise in the same commit.
    bool needs_raise;
    // Private.
    collection_step_fn next;
    struct collection_entries entries;
    struct collection_expected *expected;
    struct slice *expected_keys;
    uint32_t expected_count;
    size_t expected_size;
    const struct command_row *stored;
    uint32_t position;
    uint32_t holder_position;
};

void collection__audit_init(struct collection_audit *self);
void collection__audit_deinit(struct collection_audit *self);
// Runs an audit whose inputs are set. It must be the first member of op->state.
void collection__audit(struct collection_op *op, collection_step_fn next);

// Returns the size in bytes from which a batch takes no further writes. It is well below the limit
// on a commit.
size_t collection__batch_size_max(const struct collection_op *op);

// Both return false if they have ended the call.
// Adds a key to the attempt's read set.
NODISCARD bool collection__depend_on(struct collection_op *op, struct slice key);
// Buffers a schema, and releases it.
NODISCARD bool collection__buffer_schema(struct collection_op *op,
                                         struct collection_schema *schema);
