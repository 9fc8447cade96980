// SPDX-License-Identifier: Apache-2.0
// txn_internal.h - the struct behind lightcone_txn.h.
// Invariants: one operation of each kind is in flight at a time; `owed` answers come before the
//             next one that somebody waits for; once `over`, `end` says why and nothing is sent.
// Ownership:  the transaction owns its call and completion queue; the node is the client's.
// Thread:     the caller's, one at a time; what is the client's is looked at under its mutex.
// See:        api/client/README.md "Transactions"
#pragma once

#include "api/client/bypass.h"
#include "api/client/client_internal.h"
#include "api/client/lightcone_txn.h"

// By value the fields of TransactRequest and TransactResponse.
enum lc_txn_request {
    LC_TXN_BEGIN = 1,
    LC_TXN_GET,
    LC_TXN_SCAN,
    LC_TXN_WRITE,
    LC_TXN_COMMIT,
    LC_TXN_ROLLBACK,
    LC_TXN_DOC_GET,
    LC_TXN_DOC_WRITE,
    LC_TXN_DOC_FIND,
};
enum lc_txn_answer {
    LC_TXN_ERROR = 1,
    LC_TXN_BEGUN,
    LC_TXN_ROWS,
    LC_TXN_WRITTEN,
    LC_TXN_COMMITTED,
    LC_TXN_ROLLED_BACK,
    LC_TXN_DOCS_GOT,
    LC_TXN_DOCS_WRITTEN,
    LC_TXN_DOCS_FOUND,
};

// The tags of the four kinds of batches.
enum lc_txn_tag {
    LC_TXN_TAG_SENT,
    LC_TXN_TAG_RECEIVED,
    LC_TXN_TAG_INITIAL,
    LC_TXN_TAG_ENDED,
    LC_TXN_TAG_COUNT
};

enum { LC_WRITTEN_BITS = 2048 };

struct lc_txn {
    struct lc_client *client;
    uint32_t keyspace;
    uint8_t id[LC_TXN_ID_SIZE];
    uint64_t begin;
    uint64_t snapshot;        // as asked for
    struct bytes *retry;      // the latest token of this try or an earlier one; may be NULL
    struct bytes *note;       // may be NULL
    struct lc_node *turn_at;  // whose commit queue expects this retry, or NULL
    uint8_t written[LC_WRITTEN_BITS / 8];  // a Bloom filter of keys
    uint32_t certificate;                  // of the connection that carries it
    uint64_t deadline_ns;
    struct buf writes;  // mutations that were not sent yet, as they lie in a TransactWrite
    struct buf used;    // ScanUse messages, as they lie in a TransactCommit
    uint32_t scans;     // sent so far
    uint32_t scanned;   // rows of the latest scan
    uint32_t taken;     // how many of those were used; UINT32_MAX = not declared
    bool is_in_body;    // lc_txn_run is calling the body, which must not commit
    // The first key written, or tested: its shard keeps the outcome.
    struct buf home;
    bool has_home;
    bool has_written;    // the home is that of a write, not of an effect
    bool home_is_range;  // it is the start of a delete_range
    // A put has taken the start away from that range: the first key written is the next one, which
    // may lie in the next shard. Asking there is in vain at worst; settling there would be wrong.
    bool home_is_unsure;
    // How it ended.
    bool over;
    bool failed;               // by an error, not by commit or rollback
    bool may_have_committed;   // the commit was sent and not answered
    uint32_t retry_after_ms;   // of that error
    enum proto_action action;  // likewise, if a node has sent it
    struct lc_reply end;       // what later calls return
    // The way to the node.
    struct lc_node *node;  // NULL = not opened yet
    uint64_t until_ns;
    struct buf queued;  // requests as they lie in a BatchTransact: unsent, or a guest's unanswered
    struct lc_guest *guest;         // on a shared stream, or NULL
    struct proto_reader responses;  // of the guest's latest reply
    bool ended_in_node;
    // A stream of its own; call == NULL: none.
    grpc_completion_queue *cq;
    grpc_call *call;
    char tags[LC_TXN_TAG_COUNT];
    uint32_t owed;
    struct buf message;  // being encoded
    grpc_byte_buffer *in;
    struct lc_ending ending;
    // The latest answer.
    bool has_answer;
    grpc_slice answer;
    struct slice response;  // in `answer`, or in the guest's reply
    struct lc_rows rows;
};

// --- txn_stream.c ---
// Ends the transaction with a result that is not OK.
void lc__txn_fail(struct lc_txn *self, const struct lc_result *result);
void lc__txn_fail_status(struct lc_txn *self, enum status st, const char *text);
// Chooses the node that is best for this key, unless there is one. False: over.
bool lc__txn_open(struct lc_txn *self, struct slice key);
// A message to be filled through `w`, and sent by lc__txn_send. Close with the mark.
size_t lc__txn_message(struct lc_txn *self, enum lc_txn_request kind, struct proto_writer *w);
// Closes it. It is sent with the next lc__txn_receive; false: over.
bool lc__txn_send(struct lc_txn *self, struct proto_writer *w, size_t mark);
// Queues the writes that gathered; their answer is owed. False: over.
bool lc__txn_flush(struct lc_txn *self);
// Waits for the answer to the latest request: its body, valid until the next. False: over.
bool lc__txn_receive(struct lc_txn *self, enum lc_txn_answer wanted, struct slice *out_body);
// Gives up the stream, if there is one.
void lc__txn_hang_up(struct lc_txn *self);

// --- txn.c ---
// The key at which the outcome is kept.
NODISCARD enum status lc__txn_set_home(struct lc_txn *self, struct slice key, bool is_range);
// Copies the result that ended the transaction to `out`, which may be NULL. Returns its status.
enum status lc__txn_over(const struct lc_txn *self, struct lc_reply *out);
// Takes note of a node's answer.
void lc__txn_note(struct lc_txn *self, const struct lc_result *result);
// Takes note of a write, for the home and lc__txn_has_written.
NODISCARD enum status lc__txn_note_write(struct lc_txn *self, const struct lc_mutation *mutation);
// Ignores range deletions, and has rare false positives.
bool lc__txn_has_written(const struct lc_txn *self, struct slice key);

// --- txn_outcome.c ---
// What became of a commit that was sent and not answered, until the deadline.
void lc__txn_find_out(struct lc_txn *self, struct lc_result *out, struct lc_reply *memory);

// Like lc_txn_begin, for an id that is known to be valid in the keyspace.
struct lc_txn *lc__txn_create(struct lc_client *client, const struct lc_txn_options *options);
