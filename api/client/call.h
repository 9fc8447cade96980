// SPDX-License-Identifier: Apache-2.0
// call.h - making one gRPC call, and decoding its outcome.
// See:        api/client/README.md; api/proto/lightcone.proto
#pragma once

#include "api/client/admin.h"
#include "api/client/lightcone.h"
#include "api/client/lightcone_partial.h"
#include "api/proto/errors.h"
#include "api/proto/lightcone.fields.h"
#include "api/proto/wire.h"

#include <grpc/grpc.h>

#include <stdatomic.h>

// --- gRPC operations, and the metadata and status that they receive ---
// Invariants: the status is valid once its operation has completed.
// Ownership:  an operation borrows its argument until its batch completes.
// Thread:     confined to the owner of the call.

// Starts zeroed.
struct lc_ending {
    grpc_op open;  // the first operation, which sends the next field
    grpc_metadata sent[3];
    uint32_t certificate;     // the sum of `certificate` and `renewals` in lc_credentials
    _Atomic uint64_t *epoch;  // the client's, which the response may advance; or NULL
    grpc_metadata_array initial;
    grpc_metadata_array trailing;
    grpc_status_code code;
    grpc_slice details;
};

grpc_metadata lc__epoch_header(uint64_t epoch);
// Adopts a newer epoch from the headers, which must have arrived.
void lc__epoch_learn(const struct lc_ending *ending);

// Frees the contents, and leaves the struct ready for another call.
static inline void lc__ending_clear(struct lc_ending *self) {
    lc__epoch_learn(self);
    grpc_metadata_array_destroy(&self->initial);
    grpc_metadata_array_destroy(&self->trailing);
    grpc_slice_unref(self->details);
    *self = (struct lc_ending){0};
}

#define LC_OP_CLOSE       ((grpc_op){.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT})
#define LC_OP_SEND(out)   ((grpc_op){GRPC_OP_SEND_MESSAGE, .data.send_message = {out}})
#define LC_OP_RECEIVE(in) ((grpc_op){GRPC_OP_RECV_MESSAGE, .data.recv_message = {in}})
#define LC_OP_HEADERS(ending) \
    ((grpc_op){GRPC_OP_RECV_INITIAL_METADATA, .data.recv_initial_metadata = {&(ending)->initial}})
#define LC_OP_STATUS(ending)                                                        \
    ((grpc_op){GRPC_OP_RECV_STATUS_ON_CLIENT,                                       \
               .data.recv_status_on_client = {&(ending)->trailing, &(ending)->code, \
                                              &(ending)->details, NULL}})
// The whole batch of a unary call, for a struct with the members `out`, `in` and `ending`.
enum { LC_UNARY_OP_COUNT = 6 };
#define LC_UNARY_OPS(it)                                                       \
    ((const grpc_op[]){(it)->ending.open, LC_OP_SEND((it)->out), LC_OP_CLOSE,  \
                       LC_OP_HEADERS(&(it)->ending), LC_OP_RECEIVE(&(it)->in), \
                       LC_OP_STATUS(&(it)->ending)})

// --- A blocking call on the caller's thread ---
// Invariants: a call ends by its deadline.
// Ownership:  arguments are borrowed.
// Thread:     any but the client's own, without its mutex.

struct lc_link;
struct lc_node;

struct lc_blocking {
    struct lc_link *link;
    struct lc_node *node;  // of the link, if the call is to end when that node freezes
    const char *path;      // NULL = Admin/MapGet, which is sent also if the link is not READY
    struct slice request;
    uint64_t deadline_ns;
    bool is_change;  // if the answer is lost, the error says that the call may have been applied
    struct lc_admin_call admin;  // for its outputs and `keeps_waiting`
    uint32_t *out_certificate;   // optional
};
// Does what lc_admin does, with a request that is packed already.
NODISCARD enum status lc__call_packed(struct lc_client *self, const struct lc_admin_call *call,
                                      struct slice request, ProtobufCMessage **out_response,
                                      struct err *err);
// Connects the links, each with a head start on the next. Returns the place of the first that
// serves, else of the first that is ready, else `count`.
uint32_t lc__first_serving(struct lc_link *const *links, uint32_t count, uint64_t until_ns);
// The response message, which the caller destroys, or the error in err.
NODISCARD enum status lc__blocking_call(const struct lc_blocking *call,
                                        grpc_byte_buffer **out_response, struct err *err);

// --- Decoding responses and errors ---
// Invariants: a malformed message is reported as CORRUPT.
// Ownership:  results point into the message and into the caller's lc_rows.
// Thread:     any; there is no shared state.

// The numbers are the fields of BatchItem. The index calls have none, and are always unary.
enum lc_kind {
    LC_KIND_READ = PB_BATCH_ITEM_READ,
    LC_KIND_COMMIT = PB_BATCH_ITEM_COMMIT,
    LC_KIND_TXN_STATUS = PB_BATCH_ITEM_TXN_STATUS,
    LC_KIND_DOC_GET = PB_BATCH_ITEM_DOC_GET,
    LC_KIND_DOC_WRITE = PB_BATCH_ITEM_DOC_WRITE,
    LC_KIND_DOC_FIND = PB_BATCH_ITEM_DOC_FIND,
    LC_KIND_INDEX_LIST,
    LC_KIND_INDEX_CHANGE,
    LC_KIND_INDEX_VERIFY,
    LC_KIND_COUNT
};

// Whether a request of this kind has a transaction id, and may apply without an answer.
static inline bool lc__kind_commits(enum lc_kind kind) {
    return kind == LC_KIND_COMMIT || kind == LC_KIND_DOC_WRITE;
}

static inline bool lc__kind_reads(enum lc_kind kind) {
    return kind == LC_KIND_READ || kind == LC_KIND_DOC_GET || kind == LC_KIND_DOC_FIND;
}

static inline bool lc__kind_is_of_collection(enum lc_kind kind) {
    return kind >= LC_KIND_DOC_GET;
}

// Returns the field of BatchReply that holds the response.
static inline uint32_t lc__kind_reply_field(enum lc_kind kind) {
    const uint32_t shift = PB_BATCH_REPLY_DOC_GET - PB_BATCH_ITEM_DOC_GET;
    return (uint32_t)kind + (lc__kind_is_of_collection(kind) ? shift : 0);
}

// The rows of one answer.
struct lc_rows {
    struct lc_row *items;
    uint32_t capacity;
};

struct lc_error {
    enum status status;
    struct slice message;
    struct slice field;
    struct slice key;
    struct slice holder;
    struct slice reason;
    struct slice retry;
    enum proto_action action;  // the node's, or else derived from the status
    bool has_action;           // it is the node's
    bool too_large;            // for a node or a proxy, which has dropped the request
    uint64_t limit;
    uint32_t retry_after_ms;
    uint32_t home;         // the first that the error lists; 0 = none
    uint32_t certificate;  // as in lc_ending; 0 = unknown
    bool settled;          // CANCELLED: the id is permanently aborted
};
bool lc__error_may_retry(const struct lc_error *error);
// The result of an error that ends a request.
struct lc_result lc__result_of(const struct lc_error *error);
// A response message of that kind into a zeroed result. CORRUPT. struct lc_result cannot grow, so
// a collection call gets only its header and outcome decoded, and the whole message as `home`.
NODISCARD enum status lc__decode_response(struct lc_rows *rows, enum lc_kind kind,
                                          struct slice message, struct lc_result *out);
// One more row of a read or a scan.
NODISCARD enum status lc__add_row(struct lc_rows *rows, struct slice message, bool scan,
                                  struct lc_result *out);
NODISCARD enum status lc__decode_error(struct slice detail, struct lc_error *out);
// Returns STATUS_COUNT for an unknown name.
enum status lc__status_of_name(struct slice name);
// From a gRPC status without a detail.
enum status lc__status_of_code(grpc_status_code code);
// The detail in trailing metadata, or the code and its text.
void lc__error_of_call(const struct lc_ending *ending, struct lc_error *out);
// Whether the node itself said why: without a detail the status is the transport's.
bool lc__was_told(const struct lc_ending *ending);
NODISCARD enum status lc__decode_header(struct slice message, struct lc_certificate *out,
                                        uint64_t *out_hlc, uint32_t *out_served_by);
NODISCARD enum status lc__decode_row(struct slice message, bool scan, struct lc_row *out);
void lc__row_set_end(struct lc_row *row, uint64_t expires_at);

// --- The messages of partial reads and scans ---
// Invariants: the status of a missing range is never OK.
// Ownership:  a range points into its message.
// Thread:     any.

void lc__put_partial(struct proto_writer *w, uint32_t shard_timeout_ms, struct slice token);
struct lc_missing lc__missing_of(const Lightcone__V1__MissingRange *range);
// Advances the client's clock and session token. Returns the read proof, or zero without one.
struct lc_certificate lc__take_header(struct lc_client *self,
                                      const Lightcone__V1__ResponseHeader *header);

// --- Warnings from nodes, and Unix times in place of timestamps ---
// Invariants: the times in mutations are not checked here, because the node refuses those.
// Ownership:  arguments are borrowed.
// Thread:     any.

#define LC_UNIX_TIME_TEXT \
    "a Unix time was passed as a timestamp; convert it with lc_timestamp_from_unix_ms"

void lc__warn(struct slice text);
bool lc__is_unix_time(uint64_t number);
bool lc__read_has_unix_time(const struct lc_read *read);
bool lc__conditions_have_unix_time(const struct lc_condition *conditions, uint32_t count);
bool lc__commit_has_unix_time(const struct lc_commit *commit);
