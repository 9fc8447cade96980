// SPDX-License-Identifier: Apache-2.0
// collection_key.h - builds and classifies the keys of collections.
// All keys here are stored keys, which begin with the keyspace prefix. A "root" is that prefix and
// the packed name, with which all keys of one collection begin. A "primary" is the packed key of a
// document, which is also the value of its index entries.
// Ownership:  results point into the input, or are appended to `out`. RESOURCE_EXHAUSTED means that
//             the buffer is full.
// Thread:     pure.
// See:        docs/internals/protocols/collections.md
#pragma once

#include "dataplane/codec/tuple.h"
#include "dataplane/shard/shard.h"
#include "txn/collection/collection_rejection.h"

// --- Building

// INVALID_ARGUMENT if the name is not UTF-8, or leaves no room for the rest of a key.
NODISCARD enum status collection_key_root(struct buf *out, uint32_t keyspace_id, struct slice name);
// (C, "schema")
NODISCARD enum status collection_key_schema(struct buf *out, struct slice root);
// (C, "doc", P), or with an empty primary the prefix of all documents. INVALID_ARGUMENT if the key
// would exceed SHARD_KEY_SIZE_MAX.
NODISCARD enum status collection_key_document(struct buf *out, struct slice root,
                                              struct slice primary);
// (C, "index", ID): the key of a backfill's position, and the prefix of the index's entries. ID 0
// gives (C, "index"), the prefix of all indexes.
NODISCARD enum status collection_key_index(struct buf *out, struct slice root, uint64_t index_id);
// Appends 0xff, which turns any of these prefixes into the exclusive end of its tuples.
NODISCARD enum status collection_key_end(struct buf *out);

// --- Classifying

enum collection_key_kind {
    COLLECTION_KEY_OTHER,
    COLLECTION_KEY_DOCUMENT,  // the primary may be empty or not a tuple, after a raw write
    COLLECTION_KEY_ENTRY,
    COLLECTION_KEY_POSITION,
    COLLECTION_KEY_SCHEMA,
};

struct collection_key {
    enum collection_key_kind kind;
    struct slice root;  // also for OTHER, if the key begins with a packed string; otherwise empty
    uint64_t index_id;  // ENTRY and POSITION
    struct slice rest;  // DOCUMENT: the primary. ENTRY: all that follows the ID
};

// False for every key that does not begin with a packed string.
static inline bool collection_key_is_candidate(struct slice key) {
    return key.size > SHARD_KEYSPACE_PREFIX_SIZE &&
           key.data[SHARD_KEYSPACE_PREFIX_SIZE] == TUPLE_CODE_STRING;
}
// Takes any bytes, and never allocates.
struct collection_key collection_key_classify(struct slice key);

// --- Primary keys

enum collection_form { COLLECTION_FORM_TEXT, COLLECTION_FORM_INTEGER, COLLECTION_FORM_TUPLE };

// A DocKey.
struct collection_doc_key {
    enum collection_form form;
    struct slice bytes;  // TEXT and TUPLE
    int64_t integer;
};

// INVALID_ARGUMENT if the text is not UTF-8, or the tuple is empty or malformed.
NODISCARD enum status collection_primary_pack(struct buf *out, struct collection_doc_key key);
// Takes any bytes, and returns TUPLE if neither other form fits. Only text that contains a NUL uses
// `scratch`, which is reset first and must be able to hold the primary.
struct collection_doc_key collection_primary_unpack(struct slice primary, struct buf *scratch);

// --- Messages

// Shows packed elements, such as a primary: "ann", 7 or ["eu", 7]. Other bytes are shown in hex.
struct collection_shown collection_show_tuple(struct slice packed);
// Shows the name of a collection, in quotes.
struct collection_shown collection_show_root(struct slice root);
