// SPDX-License-Identifier: Apache-2.0
// data_internal.h - decoding and encoding, and the state that the handlers share.
// Invariants: a prepared request is positions in an encoding, so that it may be moved; placing it
//             turns them into views.
// Ownership:  scratch memory is lent by struct data for one message.
// Thread:     decoding: pollers, each with a scratch of its own. Encoding: the loop.
// See:        api/data/README.md
#pragma once

#include "api/access/access.h"
#include "api/data/answers.h"
#include "api/data/data.h"
#include "api/data/records.h"
#include "api/homes/homes.h"
#include "api/rpc/admission.h"
#include "txn/collection/collection.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"
#include "txn/interactive/interactive.h"

#include <stdatomic.h>

enum {
    DATA_FIELD_SIZE = 64,
    DATA_BATCH_ITEMS_MAX = 4096,  // of one message
    DATA_PAGE_ROWS = 1000,
    DATA_RESPONSE_SIZE_MAX = 18 << 20,
    DATA_MESSAGE_SIZE = COMMAND_SCAN_BYTES_MAX,  // of Batch, where one reply is not larger
    DATA_RETRY_AFTER_MS = 50,
    DATA_DOC_KIND_COUNT = COLLECTION_CALL_VERIFY + 1,
};

#define DATA_COUNTER_TEXT \
    COMMAND_TYPE_TEXT     \
    "; to replace a plain value with a counter, use set_counter (Assign) or delete the key"

#define DATA_DOUBTFUL_TEXT \
    "the transaction committed, but a restore may have lost its writes: read its keys to find out"

// Why a request is refused before it reaches the loop.
struct data_refusal {
    enum status status;
    char field[DATA_FIELD_SIZE];  // empty = none
    uint64_t limit;
    const char *reason;  // static; NULL = none
    struct err err;
    struct home_refs homes;
};
static inline void data__refusal_init(struct data_refusal *self) {
    self->status = STATUS_OK;
    self->field[0] = 0;
    self->limit = 0;
    self->reason = NULL;
    self->homes.size = 0;
    self->err.message[0] = 0;
}
// Fills it and returns the status. field may be NULL.
enum status data__refuse(struct data_refusal *out, enum status st, const char *field,
                         uint64_t limit, const char *format, ...)
    __attribute__((format(printf, 5, 6)));
// The same for a pool that has refused the call.
void data__refuse_overload(struct data_refusal *out, const struct rpc_call *call,
                           enum rpc_pool pool);
struct rpc_error data__refusal_error(const struct data_refusal *self);

// Memory for decoding one message.
struct data_scratch {
    struct data_scratch *next;
    struct command_mutation *mutations;
    uint32_t mutation_capacity;
    struct command_condition *conditions;
    uint32_t condition_capacity;
    struct command_span *reads;
    uint32_t read_capacity;
    struct slice *keys;        // COMMAND_READ_KEYS_MAX
    struct buf full_keys;      // user keys behind their prefix
    struct buf encoded;        // the commands of the message
    struct buf merges;         // operations of the commit at hand
    struct buf joined;         // sums of its additions to one counter
    uint32_t operation_count;  // of data__decode_operations
    bool skips_default_ttl;    // set by data__settle_ends
    bool assigns_records;      // of the commit at hand
    struct directory *directory;
    struct access_view access;   // of the call, opened after the directory was taken
    struct command_trace trace;  // of the call; none unless the handler sets it
    uint64_t commit_size_max;
    struct rpc_call *call;       // NULL = its user is unknown
    struct command_stamp stamp;  // of the commit at hand
};

struct data_span {
    size_t at;
    size_t size;
};

// A request decoded, checked and encoded as a command; spans lie in scratch->encoded.
struct data_prepared {
    enum command_kind kind;
    struct data_span payload;
    struct data_span key;
    struct data_span key_high;
    // Each mutation's position in the request (u32); empty unless mutations were combined.
    struct data_span positions;
    struct txn_id txn;
    struct hlc_ts hlc;
    struct data_asker asker;  // TXN_STATUS and COMMIT
    bool skips_default_ttl;
    bool is_raw;          // READ, in a record keyspace
    uint32_t partial_ms;  // as in router_call
};

// Returns the user of a request with this id, as in data_asker.
uint64_t data__user(const struct data_scratch *scratch, struct txn_id txn);
// Writes the commit's registration, if its caller has supplied the id. data__settle_begin removes
// it again below its cluster version, which only the loop knows.
void data__register_id(struct codec_writer *w, const struct data_scratch *scratch,
                       const struct command_commit *commit);

// What most requests begin with.
struct data_common {
    struct slice keyspace;
    uint32_t keyspace_id;
    struct command_snapshot snapshot;
    struct hlc_ts hlc;
    bool has_partial_fields;
    bool is_raw;
};

// A scan, which is many commands: bounds are full keys in scratch->full_keys.
struct data_scan_request {
    struct command_scan scan;  // row_limit: of a page
    uint64_t limit;            // rows in all; UINT64_MAX = unlimited
    bool pins;                 // one snapshot has to be chosen before the first page
    struct hlc_ts hlc;
    uint32_t partial_ms;         // as in router_call
    struct slice partial_token;  // view into the request
    struct slice cursor;         // the same
    bool one_snapshot;
    bool ends_at_limit;
    bool shows_records;
    // Set by data__cursor_open.
    bool is_resumed;
    uint64_t hash;  // of the request as sent
};

// decode.c, decode_scan.c: INVALID_ARGUMENT, NOT_FOUND (keyspace), UNAVAILABLE (no directory yet),
// RESOURCE_EXHAUSTED, with the refusal filled.
// needs_id: an empty txn_id is refused; else one is made up.
NODISCARD enum status data__decode_commit(struct data_scratch *scratch, struct slice request,
                                          bool needs_id, struct data_prepared *out,
                                          struct data_refusal *refusal);
// Takes the ID of a commit, or makes one up.
NODISCARD enum status data__commit_id(struct slice id, bool needs_id, struct txn_id *out,
                                      struct data_refusal *refusal);
// Sets scratch->stamp.
NODISCARD enum status data__commit_stamp(struct data_scratch *scratch, uint32_t keyspace,
                                         struct slice note, struct data_refusal *refusal);
NODISCARD enum status data__decode_scan(struct data_scratch *scratch, struct slice request,
                                        struct data_scan_request *out,
                                        struct data_refusal *refusal);

// Field 1 of TransactWrite (mutations) or TransactCommit (conditions): as many as
// scratch->operation_count says, with full keys, in scratch->mutations or scratch->conditions.
NODISCARD enum status data__decode_operations(struct data_scratch *scratch, uint32_t keyspace,
                                              struct slice message, bool mutations,
                                              struct data_refusal *refusal);

// decode_effect.c. Of `count` mutations, the emits and consumes have their message as value. Gives
// them their user key, and as value a position in scratch->merges.
NODISCARD enum status data__decode_effects(struct data_scratch *scratch, uint32_t keyspace,
                                           uint32_t count, bool may_be_resent,
                                           struct data_refusal *refusal);

// decode_expiry.c. Takes the end of a PutExpiring. "Never" is COMMAND_EXPIRES_AT zero until
// data__settle_ends has told it from a plain put.
NODISCARD enum status data__decode_end(struct slice message, const char *name, uint32_t position,
                                       struct command_expiry *out, struct data_refusal *refusal);
// Checks such an end. The refusal names no field.
NODISCARD enum status data__check_end(struct command_expiry end, struct data_refusal *refusal);
// Gives the plain puts among `count` mutations the default of their keyspace, and notes whether a
// merge goes without it.
void data__settle_ends(struct data_scratch *scratch, uint32_t keyspace, uint32_t count);

// decode_additions.c. Combines the additions to each counter in scratch->mutations, which are those
// of a commit that has passed command_commit_check_unjoined. The result passes
// command_commit_check.
NODISCARD enum status data__combine_additions(struct data_scratch *scratch,
                                              struct command_commit *commit,
                                              struct data_span *out_positions,
                                              struct data_refusal *refusal);

// decode_order.c. Writes the first `count` of scratch->mutations; an error names one in `list`.
NODISCARD enum status data__buffer_mutations(struct interactive *buffer,
                                             struct data_scratch *scratch, uint32_t count,
                                             const char *list, struct data_refusal *refusal);
// Checks the grants of a commit, and replaces its mutations with their net effect, which lives in
// the empty `buffer`. The result passes command_commit_check.
NODISCARD enum status data__order_mutations(struct data_scratch *scratch,
                                            struct interactive *buffer,
                                            struct command_commit *commit,
                                            struct data_span *out_positions,
                                            struct data_refusal *refusal);

// --- Transact ---

// By field number of TransactRequest and, with some gaps, of TransactResponse.
enum data_transact_kind {
    DATA_TRANSACT_NONE,
    DATA_TRANSACT_BEGIN,
    DATA_TRANSACT_GET,
    DATA_TRANSACT_SCAN,
    DATA_TRANSACT_WRITE,
    DATA_TRANSACT_COMMIT,
    DATA_TRANSACT_ROLLBACK,
    DATA_TRANSACT_DOC_GET,
    DATA_TRANSACT_DOC_WRITE,
    DATA_TRANSACT_DOC_FIND,
    DATA_TRANSACT_KIND_COUNT
};

// One request of a transaction. Get: keys, full, are in scratch->keys; write and commit: operations
// as data__decode_operations leaves them; slices lie in scratch->full_keys.
struct data_transact_request {
    enum data_transact_kind kind;
    // Begin.
    uint32_t keyspace;
    struct txn_id txn;
    struct hlc_ts begin;
    struct hlc_ts snapshot;
    struct hlc_ts hlc;
    struct slice retry;  // view into the message
    // Commit.
    struct slice body;  // the same
    // Get.
    uint32_t key_count;
    bool for_update;
    // Scan.
    struct slice start;
    struct slice end;  // not empty
    uint32_t limit;
    bool reverse;
    // A collection call, which the caller must destroy; NULL for the other kinds.
    struct data_doc *doc;
};
// decode_transact.c. `keyspace` is that of the transaction, 0 before it has begun: begin comes
// first, and once.
NODISCARD enum status data__decode_transact(struct data_scratch *scratch, uint32_t keyspace,
                                            struct slice message, struct data_transact_request *out,
                                            struct data_refusal *refusal);

// Applies TransactCommit.used to the read set.
NODISCARD enum status data__decode_uses(struct slice commit, uint32_t condition_count,
                                        struct interactive *buffer, struct data_refusal *refusal);

// decode.c: a refusal, and the span of what the writer appended to scratch->encoded since `at`.
enum status data__too_many(struct data_refusal *refusal, const char *field, uint64_t limit);
NODISCARD enum status data__span_since(const struct data_scratch *scratch, size_t at,
                                       const struct codec_writer *w, struct data_span *out,
                                       struct data_refusal *refusal);

// decode_key.c: what all requests have in common.
enum status data__garbage(struct data_refusal *refusal);
// Takes a field of a read if it names the keyspace, the snapshot or the client's clock.
enum status data__get_common(struct proto_reader *r, const struct proto_field *field,
                             struct proto_snapshot_fields numbers, struct data_common *common,
                             struct data_refusal *refusal);
// What the fields of a snapshot must be to one another, with the name that the client knows. One
// that names `at` is a snapshot at that time from here on, whatever its consistency.
enum status data__check_snapshot(struct command_snapshot *snapshot, struct data_refusal *refusal);
enum status data__keyspace(struct data_scratch *scratch, struct slice name, uint32_t id,
                           uint32_t *out_id, struct data_refusal *refusal);
// Copies prefix and key into scratch->full_keys, which has room (data__room_for_keys).
struct slice data__full_key(struct data_scratch *scratch, uint32_t keyspace, struct slice key);
NODISCARD enum status data__room_for_keys(struct data_scratch *scratch, size_t request_size);
enum status data__check_key(struct slice key, const char *field, struct data_refusal *refusal);
enum status data__check_txn(struct slice id, struct txn_id *out, struct data_refusal *refusal);

// permit.c: UNAUTHENTICATED or PERMISSION_DENIED, with the refusal filled. Keys are full ones.
NODISCARD enum status data__permit_key(struct data_scratch *scratch, struct slice key,
                                       enum access_use use, struct data_refusal *refusal);
// The first `count` of scratch->keys.
NODISCARD enum status data__permit_keys(struct data_scratch *scratch, uint32_t count,
                                        enum access_use use, struct data_refusal *refusal);
NODISCARD enum status data__permit_scan(struct data_scratch *scratch,
                                        const struct command_scan *scan,
                                        struct data_refusal *refusal);
NODISCARD enum status data__permit_commit(struct data_scratch *scratch,
                                          const struct command_commit *commit,
                                          struct data_refusal *refusal);

// For a commit that bypasses txn/collection because its keyspace is a staging one. UNAVAILABLE.
NODISCARD enum status data__permit_staging(const struct data_scratch *scratch,
                                           const struct command_commit *commit,
                                           struct data_refusal *refusal);

// encode.c: the answer to a prepared request, on the loop.
struct data_answer {
    enum command_kind kind;
    struct txn_id txn;
    const struct router_result *result;
    struct slice commit;     // COMMIT: the encoded request
    struct slice positions;  // see data_prepared
    struct slice key;        // READ, and COMMIT with `call`: one of its full keys
    bool skips_default_ttl;  // COMMIT
    bool is_raw;             // READ
    struct rpc_call *call;   // COMMIT: its grants decide what a refusal may reveal; NULL = nothing
};
// Returns the CommitResult of an outcome.
uint64_t data__commit_result(enum status st);
// Returns whether the result has the outcome of an ID that was settled as aborted.
bool data__is_aborted(const struct router_result *result);
// permit.c. Adds what txn/collection says about a refusal, as far as the caller may see it.
void data__explain_refusal(const struct data_answer *answer, struct rpc_error *error);
// Writes the fields that CommitResponse and TxnStatusResponse share.
void data__put_outcome(struct proto_writer *w, const struct command_outcome *outcome);
// encode_commit.c. Adds the key and the remedy to the error of a rejected merge.
void data__explain_merge(const struct data_answer *answer, struct rpc_error *error);
// Sets the message and the reason of a command_rejection.
void data__explain_rejection(uint32_t rejection, struct rpc_error *error);
// Makes a reused id UNKNOWN_OUTCOME if a topic deletion may be all that changed the request.
void data__explain_reuse(const struct data_answer *answer, struct rpc_error *error);
// Whether the result is a message rather than an error.
bool data__is_success(const struct data_answer *answer);
// Returns whether the answer says "not committed" of an id whose outcome may have expired.
bool data__is_too_old(const struct data_answer *answer);
// Appends the fields of the response of its method in DATA_METHODS. CORRUPT when the rows do
// not decode.
NODISCARD enum status data__encode(struct data *self, struct proto_writer *w,
                                   const struct data_answer *answer);
struct rpc_error data__result_error(const struct data_answer *answer);
// Of an answer that data__encode could not write: what a commit did is then unknown.
struct rpc_error data__encode_error(const struct data_answer *answer, enum status st);
// Field 1 of all answers. A certificate without method is left out.
void data__put_header(struct data *self, struct proto_writer *w,
                      const struct command_certificate *certificate);
void data__put_warning_header(struct data *self, struct proto_writer *w,
                              const struct command_certificate *certificate, struct slice warning);
// Writes field 2. `key` is any full key of the row's keyspace.
void data__put_read_row(struct data *self, struct proto_writer *w, const struct slice *key,
                        const struct command_row *row);
// encode_others.c, on any thread. Appends a row's concurrent values; a failure is left in `w`.
void data__put_others(struct data *self, struct proto_writer *w, struct slice key,
                      const struct command_row *row);
void data__put_scan_row(struct data *self, struct proto_writer *w, uint32_t field,
                        const struct command_row *row);
struct data_page {
    uint64_t rows;
    bool more;
    struct slice resume;  // full key; view into the result
};
// Writes a ScanResponse of the next rows of an answer, at most its row_limit. Rows are left when
// the reader is not at its end afterwards.
NODISCARD enum status data__encode_page(struct data *self, struct proto_writer *w,
                                        struct codec_reader *r,
                                        const struct data_scan_request *request,
                                        struct data_page *out);

// The unary methods: name, kind of command, decoder of the request, encoder of the answer.
#define DATA_METHODS(X)                                                       \
    X(Read, COMMAND_READ, data__decode_read, data__encode_read)               \
    X(Count, COMMAND_COUNT_ROWS, data__decode_count, data__encode_count)      \
    X(Commit, COMMAND_COMMIT, data__decode_unary_commit, data__encode_commit) \
    X(TxnStatus, COMMAND_TXN_STATUS, data__decode_txn_status, data__encode_txn_status)

typedef enum status (*data_decode_fn)(struct data_scratch *scratch, struct slice request,
                                      struct data_prepared *out, struct data_refusal *refusal);
typedef enum status (*data_encode_fn)(struct data *self, struct proto_writer *w,
                                      const struct data_answer *answer);
#define DATA_DECLARE(name, kind, decode, encode)                                           \
    NODISCARD enum status decode(struct data_scratch *scratch, struct slice request,       \
                                 struct data_prepared *out, struct data_refusal *refusal); \
    NODISCARD enum status encode(struct data *self, struct proto_writer *w,                \
                                 const struct data_answer *answer);
DATA_METHODS(DATA_DECLARE)
#undef DATA_DECLARE

// data.c
struct data_stream;
struct data_doc_method {
    struct data *data;
    char path[DATA_FIELD_SIZE];
    struct rpc_meter meter;  // for the items of Batch
};
struct data {
    struct data_config config;
    struct directory_holder directory;
    pthread_mutex_t mu;
    struct data_scratch *scratches;  // guarded by mu
    size_t scratches_size;           // guarded by mu
    // The loop's.
    struct buf out;                // one answer
    struct data_stream *flushing;  // streams with answers that gathered in this turn
    uint32_t turn_reads;           // answered on all Batch streams in this turn
    atomic_uint_fast64_t slow_ns;  // relaxed: a setting
    // Requests of Batch count as their unary twins; those that name no method, as Batch.
    struct rpc_meter meters[COMMAND_KIND_COUNT];
    struct data_doc_method doc_methods[DATA_DOC_KIND_COUNT];
    // Relaxed counters.
    atomic_uint_fast64_t reads;
    atomic_uint_fast64_t scans;
    atomic_uint_fast64_t commits;
    atomic_uint_fast64_t statuses;
    atomic_uint_fast64_t refused;
    atomic_uint_fast64_t messages;
};

struct data_scratch *data__scratch_take(struct data *self);
// The same, with the grants of the call's user. Without them everything is allowed.
struct data_scratch *data__scratch_take_for(struct data *self, struct rpc_call *call);
void data__scratch_give(struct data *self, struct data_scratch *scratch);
// Returns the trace that came in the call's metadata.
struct command_trace data__trace(const struct rpc_call *call);
void data__count(struct data *self, enum command_kind kind);
// Observes the request's clock: OK or CLOCK_AHEAD.
NODISCARD enum status data__observe(struct data *self, struct hlc_ts hlc);
// The deadline of a request that came with `wish` (UINT64_MAX = none): now + 10 s at most without
// a wish.
uint64_t data__deadline(uint64_t now_ns, uint64_t wish_ns);
// The same, a little before the client's own clock ends the call: what the client's library then
// makes up (DEADLINE_EXCEEDED) would hide how its commit stands.
uint64_t data__answer_deadline(uint64_t now_ns, uint64_t wish_ns);
static inline uint64_t data__now(const struct data *self) {
    return env_now(self->config.env);
}

void data__unary_register(struct data *self);
void data__batch_register(struct data *self);
void data__scan_register(struct data *self);
void data__transact_register(struct data *self);
// batch.c: sends what gathered in this turn.
void data__streams_flush(struct data *self);
