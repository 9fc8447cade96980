// SPDX-License-Identifier: Apache-2.0
// collection.h - runs the calls on documents and indexes through a gateway, and completes every raw
// commit that writes a document with its index entries.
// Invariants: each call ends exactly once, by its deadline. No commit that passes through here
//             leaves an index wrong. Memory, and the work of one call in one turn, are bounded.
// Ownership:  the caller owns a call and all that it points to, unmoved until `done`. The views in
//             a result live during `done`.
// Thread:     the shard loop, unless a function says otherwise.
// See:        txn/collection/README.md; docs/internals/protocols/collections.md
#pragma once

#include "txn/collection/collection_range.h"
#include "txn/gateway/gateway_rate.h"
#include "txn/interactive/interactive.h"

enum {
    COLLECTION_WRITES_MAX = 1000,  // in one call
    COLLECTION_KEYS_MAX = 1000,    // in one get
    COLLECTION_WRITE_NAME_SIZE = 8,
};

// --- The service, one per gateway

struct collection_service;

struct collection_config {
    const struct env *env;
    struct hlc_clock *hlc;
    struct gateway *gateway;
    size_t commit_size_max;  // of a commit with its entries; 0 = SHARD_COMMIT_SIZE_MAX
    size_t memory_size_max;  // a fair pool for all calls; 0 = 256 MiB
    size_t cache_size_max;   // for schemas; 0 = 8 MiB
};

struct collection_service *collection_create(const struct collection_config *config);
// Cancels all calls. Call it before gateway_destroy.
void collection_destroy(struct collection_service *self);
// Returns the bytes that running calls hold in the pool. The schema cache is not counted.
uint64_t collection_memory_size(const struct collection_service *self);
// Returns when collection_on_time is due; UINT64_MAX = never. Only backoffs, yields and waits for
// another call use it. Any other step runs as soon as the gateway answers.
uint64_t collection_deadline_ns(const struct collection_service *self);
// Returns false if nothing was due. Call it in each turn, before the gateway's.
bool collection_on_time(struct collection_service *self);

// --- Raw commits

// Replaces gateway_admit for all of a client's commits, including that of a transaction. Other
// kinds of call, and commits without a collection-shaped key, go straight to the gateway. So does
// everything below cluster version 14. The result is that of the original commit. A refusal stores
// no outcome, and has a `reason`.
void collection_admit(struct collection_service *self, struct router_call *call,
                      enum gateway_rate_mode mode);
// The same for a keyspace that a restore is filling from a snapshot, so it checks and adds nothing.
void collection_admit_staged(struct collection_service *self, struct router_call *call,
                             enum gateway_rate_mode mode);
// Replaces gateway_cancel for a call that may have gone through either of those.
void collection_withdraw(struct collection_service *self, struct router_call *call);

// --- Requests. Keys, roots and primaries are as in collection_key.h.

struct collection_get {
    const struct slice *primaries;
    uint32_t count;
};

enum collection_action {
    COLLECTION_INSERT,
    COLLECTION_PUT,
    COLLECTION_UPDATE,
    COLLECTION_DELETE,
};

// A DocField. The path is UTF-8, and the JSON is a validated value (json_scan.h).
struct collection_operand {
    struct slice path;
    struct slice json;
};

// A DocMutation.
struct collection_write {
    enum collection_action action;
    struct slice key;  // from collection_key_document
    // The document, or the patch (empty = none), as collection_document_check returns it.
    struct slice json;
    const struct collection_operand *adds;
    uint32_t add_count;
    const struct collection_operand *if_fields;
    uint32_t if_field_count;
    struct hlc_ts if_version;  // zero = none
    bool has_expiry;
    struct command_expiry expiry;  // NEVER, AFTER or AT
    bool returns_document;
    bool is_missing_ok;
};

// Returns the mutation that stands for a write in an envelope. Its value is in `space`. Any thread.
struct command_mutation collection_write_name(const struct collection_write *write,
                                              uint32_t position,
                                              uint8_t space[COLLECTION_WRITE_NAME_SIZE]);

struct collection_writes {
    const struct collection_write *items;
    uint32_t count;
    uint64_t default_ttl_ms;  // of the keyspace; 0 = none
    // Outside a transaction: an encoded commit that names the request, with collection_write_name
    // of each write. The real commit takes its stamp, registration and ID, and its
    // command_commit_name as the request hash. So an envelope can be settled like any commit.
    struct slice envelope;
    bool is_only_copy;  // the node chose the ID
    // If set, nothing is written. The call explains this result of settling the envelope, which is
    // OK or CONDITION_FAILED with an outcome, by adding the rejection or the documents. It is
    // copied before collection_start returns.
    const struct router_result *settled;
};

struct collection_find {
    struct slice index;  // empty = all documents, in key order
    struct collection_query query;
    uint32_t limit;  // 0 = a full page
    bool is_count_only;
};

struct collection_change {
    bool is_drop;
    struct collection_definition definition;  // a drop has only the name
    uint64_t index_id;                        // from the previous result; 0 = the first call
};

struct collection_verify {
    struct slice after;  // the previous `resume`
    bool repairs;
};

// --- Results

struct collection_document {
    struct slice primary;
    struct slice json;      // empty = there is no such document
    struct hlc_ts version;  // zero if the open transaction wrote it
    struct hlc_ts expires;
    struct slice entry;  // find: the stored key whose collection_cursor_encode is its cursor
};

struct collection_problem {
    const char *kind;  // as in IndexProblem
    struct slice index;
    struct slice primary;
    bool is_repaired;
};

struct collection_result {
    // The status, and for an error its detail, reason, field and so on. The certificate is that of
    // the last read or commit. A write outside a transaction ends as a commit does: OK and
    // CONDITION_FAILED have the encoded outcome as payload.
    struct router_result base;
    struct hlc_ts timestamp;  // the snapshot of a read, or the commit timestamp of a write
    // Get, find, and the writes with returns_document.
    const struct collection_document *documents;
    uint32_t document_count;
    // A write with CONDITION_FAILED, also within a transaction.
    uint32_t position;
    const struct collection_rejection *rejection;
    uint64_t count;       // find: the documents of this page. Change: those that it indexed
    struct slice resume;  // find and verify: as sent to the client; empty = the end
    const struct collection_schema *schema;  // list
    // Change.
    bool is_done;
    bool has_changed;
    uint64_t index_id;
    // Verify.
    const struct collection_problem *problems;
    uint32_t problem_count;
};

// --- Calls

// An open transaction, which runs one call at a time. Its gets, finds and writes read through the
// buffer, and add to its read set. Writes go into the buffer, all or none. The transaction's commit
// must then pass through collection_admit. CONDITION_FAILED leaves the transaction open, and after
// any other failure it must end.
struct collection_txn {
    struct interactive *buffer;
    // Called before each read from the shards, with the call's kind, key and key_high set. For a
    // scan, `key` lies in the shard that the page comes from, and key_high equals it. Returns the
    // snapshot, or what chooses it, and may set the call's floor, publishes and holds_claims.
    struct command_snapshot (*before_read)(void *ctx, struct router_call *call);
    // Called with each result that is OK or uncertain. Keeps `buffer->now` current, and returns the
    // transaction's snapshot. Zero means that it is stale, and ends the call with ABORTED_RETRY.
    struct hlc_ts (*after_read)(void *ctx, const struct router_call *call,
                                const struct router_result *result);
    void *ctx;
    // Without the two hooks, the first read chooses a strong snapshot and stores it here.
    struct hlc_ts snapshot;  // zero = not chosen yet
    bool has_raw_writes;     // the buffer may hold documents without their entries
};

enum collection_kind {
    COLLECTION_CALL_GET,
    COLLECTION_CALL_WRITE,
    COLLECTION_CALL_FIND,
    COLLECTION_CALL_LIST,
    COLLECTION_CALL_CHANGE,
    COLLECTION_CALL_VERIFY,
};

struct collection_call {
    enum collection_kind kind;
    struct slice root;  // for a write, that of its first document
    union {
        struct collection_get get;
        struct collection_writes writes;
        struct collection_find find;
        struct collection_change change;
        struct collection_verify verify;
    };
    struct command_snapshot level;  // get, find and list, outside a transaction
    struct collection_txn *txn;     // get, find and write; NULL = none
    uint64_t deadline_ns;           // monotonic
    struct story *story;            // may be NULL
    bool privileged;                // as in router_call
    bool is_background;             // likewise; an index change always is
    enum gateway_rate_mode rate_mode;
    void (*done)(struct collection_call *self, const struct collection_result *result);
    struct collection_op *op;  // private
};

// `done` may be called before this returns, and may free the call or start another. Below
// cluster version 14, the result is FAILED_PRECONDITION.
void collection_start(struct collection_service *self, struct collection_call *call);
// Ends a running call before it returns: with CANCELLED, or UNKNOWN_OUTCOME if it may have written.
void collection_cancel(struct collection_service *self, struct collection_call *call);
