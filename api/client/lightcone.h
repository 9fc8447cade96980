// SPDX-License-Identifier: Apache-2.0
// lightcone.h - liblightcone: the C client of a Lightcone cluster.
// Invariants: I1 each request ends with exactly one call of its done function. I2 a commit is sent
//             again only with the same transaction id, hence it applies at most once. I3 UNKNOWN is
//             said only when the commit may have been applied, ABORTED only when it was not.
//             I4 nothing ends later than its deadline, but for the callbacks in front of it.
// Ownership:  requests are copied before a function returns; what a result points to is valid
//             during the callback only, copies (lc_reply) are the caller's until lc_reply_free.
// Thread:     every function may be called from any thread. Callbacks run on the client's one
//             thread: they must not block, and may start further requests, but not call a function
//             that waits (those are marked so).
// See:        api/client/README.md; tests/unit/api/client
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"
#include "dataplane/base/status.h"

#include <stdbool.h>
#include <stdint.h>

struct lc_client;

enum { LC_TXN_ID_SIZE = 16, LC_ADDRESSES_MAX = 16 };

// --- Connecting ---

enum lc_mode {
    LC_BATCH,  // requests gather on one stream per node (the fast way)
    LC_UNARY,  // one gRPC call a request
};

struct lc_config {
    const char *const *addresses;  // host:port of one or more nodes; others are found through them
    uint32_t address_count;        // 1 to LC_ADDRESSES_MAX
    enum lc_mode mode;
    bool via_gateway;          // do not route: every request goes to the first address that serves
    uint32_t timeout_ms;       // of requests that name none, and of connecting; 0 = 10 000
    uint32_t outstanding_max;  // requests in flight; 0 = 65 536
    // Where the client is, as the nodes name it; NULL = anywhere. Nodes of its zone are near, then
    // those of its region: what touches shards with several leaders is coordinated there, and reads
    // that any replica may serve are served there. At most 127 bytes each.
    const char *region;
    const char *zone;
};

// Waits until a node has sent the shard map. UNAVAILABLE when none does in time. Speaks TLS if
// $LIGHTCONE_CERTS is set: it is lc_connect_tls with NULL for certs and token.
NODISCARD enum status lc_connect(const struct lc_config *config, struct lc_client **out_client,
                                 struct err *err);
// Connects with TLS. `certs` is a folder with ca.crt and, unless the token names the user,
// client.crt and client.key; new connections use the files as they are then. "prefer:DIR" speaks
// plain text, without the token, to nodes that speak no TLS yet. NULL stands for $LIGHTCONE_CERTS
// and $LIGHTCONE_TOKEN, "" for none. The token "file:PATH" (default: $LIGHTCONE_TOKEN_FILE) is read
// from that file, and reread as it is renewed.
// UNAUTHENTICATED, here and from any request: TLS fails at every node, or the user is not known.
// PERMISSION_DENIED: the user lacks a grant. Both are final, and the message names the cause.
NODISCARD enum status lc_connect_tls(const struct lc_config *config, const char *certs,
                                     const char *token, struct lc_client **out_client,
                                     struct err *err);
// Ends what is in flight (UNKNOWN or ABORTED, with status CANCELLED) and frees the client. Not from
// a callback; nothing else may be running in the client. Waits. NULL is allowed.
void lc_close(struct lc_client *self);

// Returns the number that requests name a keyspace by. Asks the cluster when the name is new,
// and waits. A keyspace that was deleted and made again has another number: after NOT_FOUND, call
// this again. For an active-active keyspace, it chooses a home: see lc_keyspace_home.
// Returns UNAVAILABLE if the nodes' catalogs may be too old to know the name.
NODISCARD enum status lc_keyspace(struct lc_client *self, const char *name, uint32_t *out_id,
                                  struct err *err);
// Generates a transaction id for one request. Any other 16 bytes that are not all zero work too,
// but add a shard to the commit, where a different request with the same id is refused.
void lc_txn_id_make(uint8_t out[LC_TXN_ID_SIZE]);

// --- Results ---

enum lc_outcome {
    LC_COMMITTED,  // it happened; for reads: here are the rows
    LC_ABORTED,    // it did not happen and will not
    LC_UNKNOWN,    // it may have happened, or may yet: ask lc_txn_status, or send it again
};

// By which evidence a replica answered; by value as CertificateMethod in lightcone.proto.
enum lc_method {
    LC_METHOD_NONE,
    LC_METHOD_LEASE,
    LC_METHOD_READ_INDEX,
    LC_METHOD_LOG,
    LC_METHOD_CLOSED,
    LC_METHOD_APPLIED,
};

struct lc_certificate {
    uint32_t method;  // enum lc_method, or one of a newer server
    uint64_t shard;
    uint64_t config_epoch;
    uint64_t term;
    uint64_t index;
    uint64_t timestamp;
    uint64_t closed;
    uint64_t age_us;
};

// By value as MergeType in lightcone.proto.
enum lc_merge_type { LC_COUNTER = 1, LC_GROW_COUNTER, LC_GROW_SET, LC_SET, LC_REGISTER };

struct lc_row {
    bool found;         // false: value is empty, version is that of the deletion, or 0
    uint32_t end_high;  // private, as end_low is: see lc_row_expires_at
    struct slice key;   // scans only
    struct slice value;
    uint64_t version;
    enum lc_merge_type type;  // 0 = plain; in scans from cluster version 5, in watches from 11
    uint32_t end_low;
};
// Returns the timestamp from which the row counts as deleted; 0 = never. Takes any row that was
// read, scanned or watched, or a copy of one.
uint64_t lc_row_expires_at(const struct lc_row *row);

struct lc_result {
    enum lc_outcome outcome;
    enum status status;    // OK; CONDITION_FAILED of a commit; why not, otherwise
    struct slice message;  // a sentence, when status is not OK
    struct slice field;    // INVALID_ARGUMENT: which one
    uint64_t limit;        // INVALID_ARGUMENT, RESOURCE_EXHAUSTED: the bound
    // ABORTED_RETRY: the key in conflict and the transaction in the way, as far as they are known
    // (empty, all zero). CONDITION_FAILED, FAILED_PRECONDITION: the key that failed, if known.
    struct slice conflict_key;
    uint8_t holder[LC_TXN_ID_SIZE];
    struct lc_certificate certificate;
    uint64_t hlc;
    uint32_t served_by;  // node; 0 = no answer
    uint32_t attempts;   // how often it was sent
    // Commits and their status.
    uint8_t txn[LC_TXN_ID_SIZE];
    uint64_t timestamp;
    uint32_t failed_condition;  // behind the conditions: the merge whose bound does not hold
    // lc_txn_status: whether an outcome is kept; CANCELLED: the id is settled as aborted, for good
    bool known;
    bool pending;  // lc_txn_status: prepared, and not resolved yet
    // Reads: in the order of the keys. Commits: private, see lc_result_counter.
    const struct lc_row *rows;
    uint32_t row_count;
    bool more;            // lc_txn_scan: rows may follow,
    struct slice resume;  // from here
    struct slice home;    // lc_txn_commit, lc_txn_run: the key to ask lc_txn_status about
};

struct lc_counter {
    int64_t value;
    uint64_t expires_at;  // 0 = never
};
// Gets a counter as the commit's lc_mutation_increment left it. NOT_FOUND if the result has no such
// value, as when lc_txn_commit lost the response and looked the outcome up.
NODISCARD enum status lc_result_counter(const struct lc_result *result, struct slice key,
                                        struct lc_counter *out);

typedef void (*lc_done_fn)(void *ctx, const struct lc_result *result);

// --- Requests. OK: done will be called. INVALID_ARGUMENT, OVERLOADED
// (outstanding_max, or 1 GiB in flight): it will not. ---

struct lc_call {
    uint32_t timeout_ms;  // 0 = the client's
    lc_done_fn done;
    void *ctx;
};

// What a read sees; by value as Consistency in lightcone.proto. The first three are answered by the
// leaders; of the others the client asks a replica that it is connected to.
enum lc_consistency {
    LC_STRONG,             // nothing acknowledged before the request began is missing
    LC_STRONG_READ_INDEX,  // the same, confirmed by a round even where a lease would do
    LC_STRICT,             // and there was one instant at which all values were the newest
    LC_SESSION,            // what this client wrote and read is there
    LC_BOUNDED,            // at most max_staleness_us old
    LC_AT,                 // the state at exactly `at`
    LC_ANY,                // whatever the replica has; the certificate says how old
};

// The fields by which a read names its snapshot; lc_read says what each one means.
struct lc_snapshot {
    enum lc_consistency consistency;
    uint64_t at_least;
    uint64_t at;
    uint64_t max_staleness_us;
};
// Initialises these fields from any struct that has them: {.keyspace = 1, LC_SNAPSHOT_OF(read)}.
#define LC_SNAPSHOT_OF(from)                                                         \
    .consistency = (from).consistency, .at_least = (from).at_least, .at = (from).at, \
    .max_staleness_us = (from).max_staleness_us

struct lc_read {
    uint32_t keyspace;
    const struct slice *keys;
    uint32_t key_count;
    enum lc_consistency consistency;
    // The snapshot is at or above this timestamp. 0 = no wish; of LC_SESSION: lc_session_token.
    uint64_t at_least;
    uint64_t at;                // LC_AT
    uint64_t max_staleness_us;  // LC_BOUNDED
};
NODISCARD enum status lc_read(struct lc_client *self, const struct lc_read *read,
                              const struct lc_call *call);

// Returns the largest snapshot or commit timestamp that an answer has brought: reads at least there
// see what this client wrote and read. May be handed to another client. 0 = none yet.
uint64_t lc_session_token(struct lc_client *self);
// Takes the token of another client over; a smaller one changes nothing.
void lc_session_raise(struct lc_client *self, uint64_t token);

// A typed write, which does not conflict with others of its type on the key.
struct lc_merge {
    enum lc_merge_type type;
    bool remove;   // sets: takes the element out
    bool has_min;  // counters: CONDITION_FAILED when the number would leave its bounds
    bool has_max;
    int64_t amount;  // counters
    int64_t min;
    int64_t max;
};

struct lc_header {
    struct slice name;
    struct slice value;
};

// See Effect and EffectRef in lightcone.proto; lc_outbox_show (admin.h) lists effects.
struct lc_effect {
    struct slice topic;
    const struct lc_header *headers;  // emit
    uint32_t header_count;
    uint64_t not_before;  // emit: a timestamp
};

// LC_ASSIGN puts a whole value of merge.type, from cluster version 5 on.
enum lc_mutation_kind {
    LC_PUT = 1,
    LC_DELETE,
    LC_DELETE_RANGE,
    LC_MERGE,
    LC_EMIT,
    LC_CONSUME,
    LC_ASSIGN,
    LC_PUT_FOR,      // made by lc_mutation_put_for
    LC_PUT_UNTIL,    // made by lc_mutation_put_until
    LC_INCREMENT,    // made by lc_mutation_increment
    LC_ADD_FOR,      // made by lc_mutation_add_for
    LC_ASSIGN_UNTIL  // made by lc_mutation_assign_until
};
struct lc_mutation {
    enum lc_mutation_kind kind;
    struct slice key;    // delete_range: the start
    struct slice value;  // put: the value; delete_range: the end (exclusive); merge: the element of
                         // a set, the value of a register; emit: the payload; consume: the position
    struct lc_merge merge;
    struct lc_effect effect;
};
// Each makes a put of a key that ends by itself, for lc_commit and lc_txn_write: ttl_ms after the
// commit's timestamp, or at a timestamp. expires_at 0 means never, whatever the keyspace's default.
// The mutation points to key and value. From cluster version 10 on.
struct lc_mutation lc_mutation_put_for(struct slice key, struct slice value, uint64_t ttl_ms);
struct lc_mutation lc_mutation_put_until(struct slice key, struct slice value, uint64_t expires_at);
// Adds to an LC_COUNTER, and has the commit return its new value; set bounds in `merge`. If this
// creates the counter, it expires ttl_ms after the commit (0 = never, whatever the keyspace's
// default). A TTL for an existing permanent counter is FAILED_PRECONDITION. Cluster version 11.
struct lc_mutation lc_mutation_increment(struct slice key, int64_t amount, uint64_t ttl_ms);
// The same, without returning the value.
struct lc_mutation lc_mutation_add_for(struct slice key, int64_t amount, uint64_t ttl_ms);
// Makes an LC_ASSIGN that expires (0 = never). Only counters can, from cluster version 11 on.
struct lc_mutation lc_mutation_assign_until(struct slice key, enum lc_merge_type type,
                                            struct slice value, uint64_t expires_at);

enum lc_condition_kind {
    LC_EXISTS = 2,
    LC_ABSENT,
    LC_VALUE_EQUALS,
    LC_VERSION_EQUALS,
    LC_TIMESTAMP_AT_MOST,
    LC_COMMIT_BEFORE  // the commit timestamp is below `timestamp`; needs cluster version 11
};
struct lc_condition {
    enum lc_condition_kind kind;
    struct slice key;
    struct slice value;  // VALUE_EQUALS
    uint64_t timestamp;  // VERSION_EQUALS, TIMESTAMP_AT_MOST, COMMIT_BEFORE
};

// A key, or with an end the keys of [start, end), that was read.
struct lc_span {
    struct slice start;
    struct slice end;  // exclusive; empty = the key `start` alone
};

// Mutations apply in order, in any shards; nodes up to 0.3 reject a key that is written twice.
// A commit is ABORTED_RETRY, and not sent again, if one of its reads has changed since `snapshot`.
struct lc_commit {
    uint32_t keyspace;
    const uint8_t *txn;  // LC_TXN_ID_SIZE bytes, to send a commit again; NULL = a new id
    const struct lc_condition *conditions;
    uint32_t condition_count;
    const struct lc_mutation *mutations;
    uint32_t mutation_count;
    const struct lc_span *reads;  // made at `snapshot`
    uint32_t read_count;
    uint64_t snapshot;  // certificate.timestamp of the read
};
NODISCARD enum status lc_commit(struct lc_client *self, const struct lc_commit *commit,
                                const struct lc_call *call);

// Asks what became of a transaction; key is the first key that it wrote (tested, or read, when it
// wrote none): its shard keeps the outcome. The outcome is LC_UNKNOWN while none is kept (see
// `known` and `pending`); the status CANCELLED says that it was settled as aborted.
NODISCARD enum status lc_txn_status(struct lc_client *self, uint32_t keyspace, const uint8_t *txn,
                                    struct slice key, const struct lc_call *call);
// Asks as lc_txn_status does; when no outcome is known, the transaction is aborted for good,
// whatever is still on its way.
NODISCARD enum status lc_txn_settle(struct lc_client *self, uint32_t keyspace, const uint8_t *txn,
                                    struct slice key, const struct lc_call *call);

// --- Requests that wait ---

// A result and the memory behind it.
struct lc_reply {
    struct lc_result result;
    void *memory;  // private
};
void lc_reply_free(struct lc_reply *self);

// Each returns the status of the result; the reply holds the rest and is filled in any case.
NODISCARD enum status lc_read_wait(struct lc_client *self, const struct lc_read *read,
                                   uint32_t timeout_ms, struct lc_reply *out);
NODISCARD enum status lc_commit_wait(struct lc_client *self, const struct lc_commit *commit,
                                     uint32_t timeout_ms, struct lc_reply *out);
NODISCARD enum status lc_txn_status_wait(struct lc_client *self, uint32_t keyspace,
                                         const uint8_t *txn, struct slice key,
                                         struct lc_reply *out);
NODISCARD enum status lc_txn_settle_wait(struct lc_client *self, uint32_t keyspace,
                                         const uint8_t *txn, struct slice key,
                                         struct lc_reply *out);
// Reads one key. NOT_FOUND when it has no value.
NODISCARD enum status lc_get_wait(struct lc_client *self, uint32_t keyspace, struct slice key,
                                  struct lc_reply *out);
NODISCARD enum status lc_put_wait(struct lc_client *self, uint32_t keyspace, struct slice key,
                                  struct slice value, struct lc_reply *out);
NODISCARD enum status lc_delete_wait(struct lc_client *self, uint32_t keyspace, struct slice key,
                                     struct lc_reply *out);
// Adds to a counter.
NODISCARD enum status lc_add_wait(struct lc_client *self, uint32_t keyspace, struct slice key,
                                  int64_t amount, struct lc_reply *out);

// --- Scans, waiting ---

struct lc_scan_options {
    uint32_t keyspace;
    struct slice start;  // inclusive; empty = from the beginning
    struct slice end;    // exclusive; empty = to the end
    uint64_t limit;      // rows; 0 = all
    uint32_t page_rows;  // 0 = the server's choice
    bool reverse;
    bool keys_only;
    enum lc_consistency consistency;  // LC_STRICT only in a strict keyspace
    uint64_t at_least;                // these three as in lc_read
    uint64_t at;
    uint64_t max_staleness_us;
    uint32_t timeout_ms;  // of the whole scan; 0 = none
    // All pages and shards share one snapshot by default. With this, that snapshot also covers the
    // range beyond `limit`, and a node that gives several fails the scan with NOT_SUPPORTED.
    bool one_snapshot;
};
struct lc_scan;

NODISCARD enum status lc_scan_open(struct lc_client *self, const struct lc_scan_options *options,
                                   struct lc_scan **out_scan, struct err *err);
// Like lc_scan_open, but each page has its own snapshot. The scan can then outlast the retention
// period, and may show part of a transaction.
NODISCARD enum status lc_scan_open_per_page(struct lc_client *self,
                                            const struct lc_scan_options *options,
                                            struct lc_scan **out_scan, struct err *err);
// Returns the next row, valid until the next call; *out_row is NULL at the end. A stream that
// breaks is taken up again behind the last row, while there is time.
NODISCARD enum status lc_scan_next(struct lc_scan *self, const struct lc_row **out_row,
                                   struct err *err);
// Limits each later wait for data, including retries; 0 = no limit, as at first.
void lc_scan_set_page_timeout(struct lc_scan *self, uint32_t timeout_ms);
// Returns the certificate of the page that the last row came from.
const struct lc_certificate *lc_scan_certificate(const struct lc_scan *self);
// Ends the scan; NULL is allowed.
void lc_scan_close(struct lc_scan *self);

// Counts the keys of a range on the nodes, at one snapshot; waits. Of the options it takes
// keyspace, bounds, snapshot and timeout_ms (0 = the client's).
NODISCARD enum status lc_count(struct lc_client *self, const struct lc_scan_options *options,
                               uint64_t *out_count, struct lc_certificate *out_certificate,
                               struct err *err);

// --- Diagnostics ---

struct lc_stats {
    uint64_t requests;
    uint64_t sent;  // attempts
    uint64_t retries;
    uint64_t messages;  // Batch messages out
    uint64_t in_flight;
    uint32_t nodes;
    uint32_t load_percent;  // largest hint in the latest replies
};
void lc_stats(struct lc_client *self, struct lc_stats *out);
