// SPDX-License-Identifier: Apache-2.0
// doc.h - one collection call, from its request to its response. Unary calls, Batch and Transact
// differ only in how they deliver the two.
// Invariants: a call that was started ends exactly once. Its grants cover all its collections.
// Ownership:  a call owns a copy of its request. Its host destroys it, during `done` or later.
// Thread:     decoding and checking: whoever has the request. Everything else: the loop.
// See:        api/data/README.md; tests/cluster/data/collection_test.py
#pragma once

#include "api/data/data_internal.h"
#include "txn/collection/collection.h"

enum {
    DATA_DOC_OPERANDS_MAX = 100,  // of `add`, and of `if_fields`, in one write
    DATA_DOC_VALUES_MAX = 1024,
    DATA_DOC_VALUE_SIZE_MAX = 64 << 10,  // in a find
};

// How a call has ended. It lives during `done`.
struct data_doc_reply {
    const struct data_doc *doc;
    const struct rpc_error *error;  // NULL = there is a response
    const struct collection_result *result;
    size_t read_size;  // roughly that of the response, which may be refused; 0 if it may not
};

struct data_doc {
    struct collection_call call;
    // Set by the host, as are the deadline, story, flags, rate_mode and txn of `call`.
    struct data *data;
    void (*done)(void *ctx, const struct data_doc_reply *reply);
    void *ctx;
    // Read-only.
    struct hlc_ts hlc;
    struct txn_id txn;  // of a write outside a transaction
    // Private.
    struct collection_write *writes;
    uint32_t checked_count;  // of the writes
    struct data_asker asker;
    struct data_settle settle;
    struct router_call step;  // a commit of the envelope, or a step of settling it
    bool is_in_collection;    // otherwise `step` is at the gateway
    const struct collection_result *result;
    struct data_doc_block *blocks;
    uint8_t *free_at;
    size_t free_size;
};

// --- doc_decode.c

// Where a request has arrived.
struct data_doc_origin {
    enum collection_kind kind;
    bool needs_id;      // as in data__decode_commit
    uint32_t keyspace;  // of the transaction, which must call data__doc_check itself; 0 = none
};

NODISCARD enum status data__doc_decode(struct data_scratch *scratch, struct data_doc_origin origin,
                                       struct slice request, struct data_doc **out,
                                       struct data_refusal *refusal);
// Validates the JSON of further writes, until it has passed `size_max` bytes.
NODISCARD enum status data__doc_check(struct data_doc *self, size_t size_max,
                                      struct data_refusal *refusal);
static inline bool data__doc_is_checked(const struct data_doc *self) {
    return self->writes == NULL || self->checked_count == self->call.writes.count;
}
// Puts the name of the enclosing field before that of a refusal.
enum status data__refuse_within(struct data_refusal *refusal, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// --- doc.c

// Returns NULL without memory. `out_request` is the call's own copy.
struct data_doc *data__doc_create(struct slice request, struct slice *out_request);
// NULL is allowed.
void data__doc_destroy(struct data_doc *self);
// Both return memory that lasts as long as the call: zeroed, or a copy.
void *data__doc_alloc(struct data_doc *self, size_t size);
struct slice data__doc_keep(struct data_doc *self, struct slice bytes);

// Returns the name of the method, such as "DocGet".
const char *data__doc_method(enum collection_kind kind);
// `done` may be called before these return.
void data__doc_start(struct data_doc *self);
void data__doc_cancel(struct data_doc *self);
// Corrects the OVERLOADED error for a refused response, which would say that nothing was written.
void data__doc_amend_overload(const struct data_doc *self, struct rpc_error *error);
// Logs the call if it was slow. `stream` is as in data_slow.
void data__doc_log_slow(const struct data_doc_reply *reply, struct data_timer *timer,
                        const char *stream, const struct rpc_call *call);

// --- doc_encode.c

// Appends the fields of the response.
NODISCARD enum status data__doc_encode(struct proto_writer *w, const struct data_doc_reply *reply);
// Returns the error for a response that could not be encoded or sent.
struct rpc_error data__doc_encode_error(const struct data_doc *self);

// --- doc_unary.c

void data__doc_register(struct data *self);
