// SPDX-License-Identifier: Apache-2.0
// decode.h - turns a node's responses and errors into results.
// Invariants: a malformed message is reported as CORRUPT.
// Ownership:  results point into the message and into the caller's lc_rows.
// Thread:     any; there is no shared state.
// See:        api/proto/lightcone.proto
#pragma once

#include "api/client/call.h"
#include "api/client/lightcone.h"
#include "api/proto/errors.h"
#include "api/proto/lightcone.fields.h"

#include <grpc/grpc.h>

// The numbers are the fields of BatchItem and BatchReply.
enum lc_kind {
    LC_KIND_READ = PB_BATCH_ITEM_READ,
    LC_KIND_COMMIT = PB_BATCH_ITEM_COMMIT,
    LC_KIND_TXN_STATUS = PB_BATCH_ITEM_TXN_STATUS,
    LC_KIND_COUNT
};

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
    uint32_t home;  // the first that the error lists; 0 = none
    bool settled;   // CANCELLED: the id is aborted for good
};
bool lc__error_may_retry(const struct lc_error *error);
// The result of an error that ends a request.
struct lc_result lc__result_of(const struct lc_error *error);
// A response message of that kind into a zeroed result. CORRUPT.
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
