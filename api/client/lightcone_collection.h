// SPDX-License-Identifier: Apache-2.0
// lightcone_collection.h - liblightcone: collections of JSON documents, and their indexes. The
// nodes maintain the indexes. All calls need cluster version 14.
// Invariants: as in lightcone.h. A write is retried only with the same transaction id, so it
//             applies at most once. A rejected write changes nothing.
// Ownership:  requests are copied before a function returns. A result is valid during its callback,
//             and a reply until lc_doc_reply_free.
// Thread:     any, but only lc_doc_get, lc_doc_write, lc_doc_find and the functions for keys may be
//             called from a callback. The others wait.
// See:        docs/how-to/c-library.md; docs/how-to/collections.md
#pragma once

#include "api/client/lightcone_tuple.h"
#include "api/client/lightcone_txn.h"

// --- Keys and documents ---

enum lc_doc_key_form { LC_DOC_KEY_TEXT = 1, LC_DOC_KEY_INTEGER, LC_DOC_KEY_TUPLE };

// The string "7" and the integer 7 are different keys. Results use a tuple only if neither other
// form fits.
struct lc_doc_key {
    enum lc_doc_key_form form;  // 0 = no key
    struct slice bytes;         // UTF-8 text, or one or more packed tuple elements
    int64_t integer;
};
// The key points to the text or the tuple.
struct lc_doc_key lc_doc_key_text(struct slice text);
struct lc_doc_key lc_doc_key_integer(int64_t integer);
struct lc_doc_key lc_doc_key_tuple(struct slice packed);

// Appends the key's elements to a tuple.
void lc_tuple_add_doc_key(struct lc_tuple *self, struct lc_doc_key key);
// Returns the tuple that a document is stored under, for lc_history, watches and lc_txn_status.
// Without a key, returns the prefix of all documents of the collection.
struct lc_tuple lc_doc_row_key(const char *collection, struct lc_doc_key key);

struct lc_document {
    struct lc_doc_key key;
    struct slice json;  // the stored text; empty = there is no such document
    uint64_t version;
    uint64_t expires_at;  // 0 = never
    struct slice cursor;  // finds only: pass it as `after` to continue past this document
};

// --- Results ---

// A write that the node rejects has the status CONDITION_FAILED. lc_result_reason then names the
// cause, such as "DUPLICATE" (see DocRejection in lightcone.proto). `failed_condition` is the
// position of the write, and `field` is the name of the index that rejected it, if one did.
struct lc_doc_result {
    struct lc_result result;
    // A get has one per key, in request order. A write has one per `returns_document`.
    const struct lc_document *documents;
    uint32_t document_count;
    // Finds only.
    uint64_t count;       // of this page, also with `count_only`
    struct slice resume;  // `after` for the next page, even if this one is empty; empty = the end
    uint64_t snapshot;    // to stay at it, read the next pages with LC_AT
};

typedef void (*lc_doc_done_fn)(void *ctx, const struct lc_doc_result *result);

// As lc_call.
struct lc_doc_call {
    uint32_t timeout_ms;  // 0 = the client's
    lc_doc_done_fn done;
    void *ctx;
};

// A result and the memory behind it. The waiting functions fill it in any case, and return its
// status.
struct lc_doc_reply {
    struct lc_doc_result doc;
    void *memory[2];  // private
};
void lc_doc_reply_free(struct lc_doc_reply *self);

// --- Getting documents ---

struct lc_doc_get {
    uint32_t keyspace;
    const char *collection;
    const struct lc_doc_key *keys;
    uint32_t key_count;           // 1 to 1000
    struct lc_snapshot snapshot;  // zero = LC_STRONG
};
// Reads the documents at one snapshot. A missing document is not an error.
NODISCARD enum status lc_doc_get(struct lc_client *self, const struct lc_doc_get *get,
                                 const struct lc_doc_call *call);
NODISCARD enum status lc_doc_get_wait(struct lc_client *self, const struct lc_doc_get *get,
                                      uint32_t timeout_ms, struct lc_doc_reply *out);

// --- Writing documents ---

enum lc_doc_action {
    LC_DOC_INSERT = 1,  // rejected with ALREADY_EXISTS if there is a document
    LC_DOC_PUT,         // creates or replaces
    LC_DOC_UPDATE,      // rejected with NOT_FOUND if there is none
    LC_DOC_DELETE,      // likewise, unless `missing_ok` is set
};

struct lc_doc_field {
    const char *path;  // member names separated by dots
    struct slice json;
};

// Without one, an update keeps the document's expiry time, and other writes use the keyspace's
// default TTL.
enum lc_doc_expiry { LC_DOC_TTL_MS = 1, LC_DOC_EXPIRES_AT };

struct lc_doc_mutation {
    enum lc_doc_action action;
    const char *collection;
    struct lc_doc_key key;
    struct slice json;  // the document; for an update, a merge patch (RFC 7396), which may be empty
    const struct lc_doc_field *adds;  // update: numbers to add to fields, after the patch
    uint32_t add_count;
    enum lc_doc_expiry expiry;  // how to read `expiry_value`; 0 = it is not given
    uint64_t expiry_value;      // with LC_DOC_EXPIRES_AT, 0 = never
    // Conditions: the document exists, and has this version (0 = any) and these values.
    uint64_t if_version;
    const struct lc_doc_field *if_fields;
    uint32_t if_field_count;
    bool returns_document;  // as this write left it
    bool missing_ok;        // delete
};

struct lc_doc_write {
    uint32_t keyspace;
    const struct lc_doc_mutation *mutations;  // each sees the earlier ones
    uint32_t mutation_count;                  // 1 to 1000
    const uint8_t *txn;  // LC_TXN_ID_SIZE bytes, to send a write again; NULL = a new id
    const char *note;    // as in lc_commit_noted; NULL = none
    // With the `txn` and mutations of a write that ended as LC_UNKNOWN: returns its outcome if it
    // has one, and otherwise aborts it for good, which gives CANCELLED.
    bool settle;
};
// Applies all mutations or none. result.timestamp is the version of the written documents.
NODISCARD enum status lc_doc_write(struct lc_client *self, const struct lc_doc_write *write,
                                   const struct lc_doc_call *call);
NODISCARD enum status lc_doc_write_wait(struct lc_client *self, const struct lc_doc_write *write,
                                        uint32_t timeout_ms, struct lc_doc_reply *out);

// --- Finding documents ---

// Zero = unbounded.
struct lc_doc_bound {
    struct slice json;      // with an index
    struct lc_doc_key key;  // without one
    bool exclusive;
};

struct lc_doc_find {
    uint32_t keyspace;
    const char *collection;
    const char *index;           // NULL = all documents, in key order
    const struct slice *values;  // JSON text for the index's first fields
    uint32_t value_count;
    struct lc_doc_bound lower;  // of the next field, or of the key
    struct lc_doc_bound upper;
    bool reverse;
    bool count_only;
    uint32_t limit;               // 0 = a full page, which has at most 1000 documents
    struct slice after;           // a `cursor` or a `resume`
    struct lc_snapshot snapshot;  // zero = LC_STRONG
};
// Returns or counts one page.
NODISCARD enum status lc_doc_find(struct lc_client *self, const struct lc_doc_find *find,
                                  const struct lc_doc_call *call);
NODISCARD enum status lc_doc_find_wait(struct lc_client *self, const struct lc_doc_find *find,
                                       uint32_t timeout_ms, struct lc_doc_reply *out);

// Gets a page, which lives until it returns. Returns false to stop.
typedef bool (*lc_doc_page_fn)(void *ctx, const struct lc_doc_result *page);
struct lc_doc_pages {
    uint32_t timeout_ms;  // of each page; 0 = the client's
    lc_doc_page_fn visit;
    void *ctx;
};
// Visits all pages at one snapshot, on the caller's thread. `limit` applies to their sum, and 0
// means none.
NODISCARD enum status lc_doc_find_all(struct lc_client *self, const struct lc_doc_find *find,
                                      const struct lc_doc_pages *pages, struct err *err);
// Counts all documents that match, at one snapshot. timeout_ms applies to each page.
NODISCARD enum status lc_doc_count(struct lc_client *self, const struct lc_doc_find *find,
                                   uint32_t timeout_ms, uint64_t *out_count, struct err *err);

// --- Within a transaction ---

// These use the transaction's keyspace and snapshot, and see its writes.
NODISCARD enum status lc_txn_doc_get(struct lc_txn *self, const struct lc_doc_get *get,
                                     struct lc_doc_reply *out);
NODISCARD enum status lc_txn_doc_find(struct lc_txn *self, const struct lc_doc_find *find,
                                      struct lc_doc_reply *out);
// Buffers the mutations until the commit. Unlike an error, a rejection leaves the transaction open.
NODISCARD enum status lc_txn_doc_write(struct lc_txn *self, const struct lc_doc_mutation *mutations,
                                       uint32_t count, struct lc_doc_reply *out);

// --- Indexes ---

struct lc_collection {
    uint32_t keyspace;
    const char *name;
    uint32_t timeout_ms;  // of each request; 0 = the client's
};

struct lc_index_field {
    const char *path;
    // "string", "integer", "int64", "number", "boolean" or "time". One field of an index may be an
    // array of these, such as "string[]".
    const char *type;
};

struct lc_index {
    const char *name;
    const struct lc_index_field *fields;
    uint32_t field_count;
    bool unique;
    bool ready;  // set by the node: all existing documents have been indexed
};

struct lc_indexes {
    const struct lc_index *items;  // in the order of their creation
    uint32_t count;
    uint64_t snapshot;
    struct lc_certificate certificate;
    void *memory[2];  // private
};
// A NULL snapshot means LC_STRONG. After an error, the list is empty.
NODISCARD enum status lc_index_list(struct lc_client *self, const struct lc_collection *collection,
                                    const struct lc_snapshot *snapshot, struct lc_indexes *out,
                                    struct err *err);
void lc_indexes_free(struct lc_indexes *self);

// Start it zeroed, except for the callback.
struct lc_index_progress {
    uint64_t indexed;  // documents that this call has indexed
    bool changed;      // this call has added the index to the definitions, or removed it
    // Optional. Runs between steps. False stops the call with CANCELLED.
    bool (*continues)(void *ctx, const struct lc_index_progress *progress);
    void *ctx;
};
// Each returns when the index is complete, or gone with all its entries. Calling it again resumes
// an interrupted change. `progress` may be NULL. If a document does not fit a new index, the index
// is dropped again, and lc_result_reason names the cause.
NODISCARD enum status lc_index_create(struct lc_client *self,
                                      const struct lc_collection *collection,
                                      const struct lc_index *index,
                                      struct lc_index_progress *progress, struct lc_reply *out);
NODISCARD enum status lc_index_drop(struct lc_client *self, const struct lc_collection *collection,
                                    const char *name, struct lc_index_progress *progress,
                                    struct lc_reply *out);

struct lc_index_problem {
    const char *kind;   // "invalid", "missing", "duplicate", "expiry" or "stale"
    const char *index;  // empty = the value is not a JSON object
    struct lc_doc_key key;
    bool repaired;
};

struct lc_index_verify {
    bool repair;  // writes missing entries, corrects their expiry times and deletes stale ones
    // Gets a problem, which lives until it returns. Returns false to stop.
    bool (*visit)(void *ctx, const struct lc_index_problem *problem);
    void *ctx;
};
// Compares the whole collection with its complete indexes.
NODISCARD enum status lc_index_verify(struct lc_client *self,
                                      const struct lc_collection *collection,
                                      const struct lc_index_verify *verify, struct err *err);
