// SPDX-License-Identifier: Apache-2.0
// collection_entries.h - derives the index entries of a document.
//
// A document has one entry in each index, or with an array field one per distinct element. Array
// fields follow MongoDB's multikey indexes:
//   - A scalar counts as an array of one element. An array within an array fits no type.
//   - A null element, an empty array and a missing field all have the entry for null.
//   - The path may pass through arrays of objects, as in "items.sku".
//   - In a unique index, no two documents share an element, but one document may repeat it.
// For any other field, an array at or along the path is the wrong type.
//
// Invariants: entries are distinct, and sorted by key. The value of each is the document's primary.
// Ownership:  entries own their keys until the next call, and borrow the schema's indexes. Every
//             `why` may be NULL.
// Thread:     pure.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_schema.h"

enum {
    COLLECTION_DEPTH_MAX = 256,      // of a document in a collection call
    COLLECTION_ELEMENTS_MAX = 1000,  // distinct ones, in an array field
    COLLECTION_VISITS_MAX = 10000,   // all elements, in the arrays along one field's path
    COLLECTION_ENTRIES_SIZE_MAX = 16 << 20,
};

// Checks that text is an object of up to COLLECTION_DEPTH_MAX levels, such as a new document or a
// patch. INVALID_ARGUMENT, with the reason INVALID_JSON or TOO_DEEP. `out_value`, which may be
// NULL, gets the text without the blanks around it.
NODISCARD enum status collection_document_check(struct slice text, struct slice *out_value,
                                                struct collection_rejection *why);

struct collection_entry {
    struct slice key;  // a stored key
    const struct collection_index *index;
    bool is_unique;   // the key does not end with the primary, so another document may hold it
    bool is_rounded;  // only from collection_entries_of_stored
};

// Reuse one for many documents, because it keeps its memory.
struct collection_entries {
    struct collection_entry *items;
    uint32_t count;
    // A value has a loose time spelling, and the schema's format is still BASIC. Commit
    // collection_schema_raise before these entries.
    bool needs_raise;
    bool is_object;  // the text was a JSON object
    size_t work;     // about as many bytes as would take this long to parse
    // Private.
    uint32_t capacity;
    struct buf keys, key, scratch, lookups;
};

void collection_entries_init(struct collection_entries *self);
void collection_entries_deinit(struct collection_entries *self);
// Frees the memory, and with it the entries, if a large document has made it grow.
void collection_entries_trim(struct collection_entries *self);

// A document, and the indexes to derive its entries for.
struct collection_source {
    const struct collection_schema *schema;
    const struct collection_index *index;  // NULL = all, ready or not
    struct slice primary;
    struct slice text;  // any bytes; validated in the same pass, at any depth
};

// For a document that is being written or backfilled. INVALID_ARGUMENT, with no entries, and the
// reason WRONG_TYPE (also if the text is not a JSON object), INEXACT_NUMBER or TOO_LONG. Without
// any index, all text passes.
NODISCARD enum status collection_entries_of_new(struct collection_entries *self,
                                                const struct collection_source *source,
                                                struct collection_rejection *why);
// The entries that a stored document may have: none in an index that it does not fit, and those of
// rounded numbers, which release 0.5 wrote. RESOURCE_EXHAUSTED beyond COLLECTION_ENTRIES_SIZE_MAX.
NODISCARD enum status collection_entries_of_stored(struct collection_entries *self,
                                                   const struct collection_source *source);
// Returns NULL if no entry has this key.
const struct collection_entry *collection_entries_find(const struct collection_entries *self,
                                                       struct slice key);

// OK if the stored document that an entry names still has that entry, and no other in [low, key).
// NOT_FOUND if not. Pass the `low` of a find's whole range, regardless of cursor and direction, so
// that it returns each document once. Otherwise pass `key` again. The source must name the index.
// If the answer cannot be trusted: INVALID_ARGUMENT, with the reason UNREADABLE_DOCUMENT for text
// that is not JSON, or INEXACT_NUMBER for an entry that rounds the document's number.
NODISCARD enum status collection_entries_match(struct collection_entries *scratch,
                                               const struct collection_source *source,
                                               struct slice low, struct slice key,
                                               struct collection_rejection *why);

// Sets DUPLICATE, and returns INVALID_ARGUMENT. `holder` is the primary that has the unique entry.
enum status collection_entry_reject_duplicate(const struct collection_entry *entry,
                                              struct slice holder, struct slice primary,
                                              struct collection_rejection *why);
