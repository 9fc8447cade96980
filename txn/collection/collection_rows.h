// SPDX-License-Identifier: Apache-2.0
// collection_rows.h - finds and checks the rows of one collection, for reads and index maintenance.
// Ownership:  keys and copies live in the op's memory (collection__alloc).
// Thread:     the shard loop.
// See:        txn/collection/collection_internal.h
#pragma once

#include "txn/collection/collection_internal.h"

// How long one call of an index change or a verification goes on starting batches.
#define COLLECTION_MAINTENANCE_NS UINT64_C(800000000)

// The keys that every call on one collection needs.
struct collection_keys {
    struct slice root, root_end;
    struct slice schema;
    struct slice documents, documents_end;
    struct buf memory;  // private
};

// The root must outlive the keys. Free them with collection__keys_deinit.
void collection__keys_init(struct collection_keys *self, struct slice root);
void collection__keys_deinit(struct collection_keys *self);

// Returns the key of a document, or an empty slice if the primary is too long to have one.
struct slice collection__document_key(struct collection_op *op, const struct collection_keys *keys,
                                      struct slice primary);

static inline struct slice collection__primary_of(const struct collection_keys *keys,
                                                  struct slice document_key) {
    return slice_make(document_key.data + keys->documents.size,
                      document_key.size - keys->documents.size);
}

// Returns the key of the document that a backfill's position names, or an empty slice if its value
// is not such a key.
struct slice collection__key_of_position(struct collection_op *op,
                                         const struct collection_keys *keys, struct slice value);
// Returns the lowest key above this one.
struct slice collection__key_after(struct collection_op *op, struct slice key);

// Fills `out` with the key of the document that each entry names. An entry whose value cannot be a
// primary gets a key that no document has.
void collection__keys_of_entries(struct collection_op *op, const struct collection_keys *keys,
                                 const struct command_row *entries, uint32_t count,
                                 struct slice *out);

// Returns false, having ended the call, if the row's value is not JSON.
NODISCARD bool collection__check_readable(struct collection_op *op,
                                          const struct collection_keys *keys,
                                          const struct command_row *row);

// Replaces the contents of a buffer that is large enough for any key.
void collection__set_key(struct buf *out, struct slice key);

// Whether one shard holds the whole collection, according to this node's map.
bool collection__is_in_one_shard(const struct collection_op *op,
                                 const struct collection_keys *keys);

// Returns the time after `wanted_ns`, but no later than halfway to the call's deadline.
uint64_t collection__share_of_time_ns(const struct collection_op *op, uint64_t wanted_ns);

// Ends the call after a function of the stored format has failed. `why` is unset if that ran out of
// memory.
void collection__refuse_or_fail(struct collection_op *op, enum status st,
                                const struct collection_rejection *why);
