// SPDX-License-Identifier: Apache-2.0
// collection_pending.h - the entries of documents that an open transaction has put with raw writes.
// Such a document gets its entries only at the commit, so a find has to derive them.
// Ownership:  the struct owns its entries. Merged rows point to them until the next derivation.
// Thread:     the shard loop.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_rows.h"

// A zeroed struct is empty.
struct collection_pending {
    // Inputs.
    const struct collection_keys *keys;
    const struct collection_schema *schema;
    const struct collection_index *index;
    struct collection_entries *scratch;
    // Private.
    struct buf entries;  // a key and a primary each, behind their sizes
    uint32_t count;
    struct buf start;  // of the documents that are left
    enum status status;
};

void collection__pending_deinit(struct collection_pending *self);
// Derives the entries of all buffered documents. The struct must be the first member of op->state.
void collection__pending_derive(struct collection_op *op, collection_step_fn next);
// Adds the entries in [span.start, span.end) to op->rows, in the order of the scan.
void collection__pending_merge(struct collection_op *op, struct command_span span, bool is_reverse);
