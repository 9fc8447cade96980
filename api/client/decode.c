// SPDX-License-Identifier: Apache-2.0
// Answers from the wire, as views into the message that brought them.
#include "api/client/call.h"
#include "api/client/client_internal.h"
#include "api/client/home_state.h"
#include "api/client/homes.h"
#include "api/client/lightcone_warning.h"
#include "dataplane/base/mem.h"

#include <grpc/slice.h>

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#define LC_DETAIL_KEY "lightcone-error-bin"

enum { LC_ROWS_MIN = 16 };

// CommitResult.
enum { LC_RESULT_COMMITTED = 1, LC_RESULT_CONDITION_FAILED, LC_RESULT_REFUSED, LC_RESULT_ABORTED };

static enum status lc_decode_certificate(struct slice message, struct lc_certificate *out) {
    struct proto_reader r;
    struct proto_field field;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        switch (field.number) {
        case 1:
            out->method = proto_get_uint32(&r, &field);
            break;
        case 2:
            out->shard = proto_get_uint(&r, &field);
            break;
        case 3:
            out->config_epoch = proto_get_uint(&r, &field);
            break;
        case 4:
            out->term = proto_get_uint(&r, &field);
            break;
        case 5:
            out->index = proto_get_uint(&r, &field);
            break;
        case 6:
            out->timestamp = proto_get_fixed64(&r, &field);
            break;
        case 7:
            out->closed = proto_get_fixed64(&r, &field);
            break;
        case 8:
            out->age_us = proto_get_uint(&r, &field);
            break;
        default:
            break;
        }
    }
    return r.status;
}

enum status lc__decode_header(struct slice message, struct lc_certificate *out, uint64_t *out_hlc,
                              uint32_t *out_served_by) {
    struct proto_reader r;
    struct proto_field field;
    enum status st = STATUS_OK;
    proto_reader_init(&r, message);
    while (st == STATUS_OK && proto_next(&r, &field)) {
        if (field.number == 1) { *out_hlc = proto_get_fixed64(&r, &field); }
        if (field.number == 2) { st = lc_decode_certificate(proto_get_bytes(&r, &field), out); }
        if (field.number == 3) { *out_served_by = proto_get_uint32(&r, &field); }
        if (field.number == 4) { lc__warn(proto_get_bytes(&r, &field)); }
    }
    return st == STATUS_OK ? r.status : st;
}

// The two halves of the end lie where released headers have padding, so arrays keep their stride.
_Static_assert(offsetof(struct lc_row, key) == 8 && sizeof(struct lc_row) == 56, "released layout");

void lc__row_set_end(struct lc_row *row, uint64_t expires_at) {
    row->end_high = (uint32_t)(expires_at >> 32);
    row->end_low = (uint32_t)expires_at;
    if (lc__row_has_tail(row)) { row->end_low = LC_TAIL_BASE; }
}

uint64_t lc_row_expires_at(const struct lc_row *row) {
    return lc__row_has_tail(row) ? 0 : (uint64_t)row->end_high << 32 | row->end_low;
}

// ReadRow{found, value, version, expires_at} or ScanRow{key, value, version, type, expires_at}.
enum status lc__decode_row(struct slice message, bool scan, struct lc_row *out) {
    struct proto_reader r;
    struct proto_field field;
    *out = (struct lc_row){.found = scan};
    bool has_others = false;
    proto_reader_init(&r, message);
    while (proto_next(&r, &field)) {
        if (field.number == 1 && scan) { out->key = proto_get_bytes(&r, &field); }
        if (field.number == 1 && !scan) { out->found = proto_get_bool(&r, &field); }
        if (field.number == 2) { out->value = proto_get_bytes(&r, &field); }
        if (field.number == 3) { out->version = proto_get_fixed64(&r, &field); }
        if (field.number == (scan ? 4 : 5)) {
            out->type = (enum lc_merge_type)proto_get_uint32(&r, &field);
        }
        if (field.number == (scan ? 5 : 4)) { lc__row_set_end(out, proto_get_fixed64(&r, &field)); }
        has_others |= field.number == LC_FIELD_OTHERS || field.number == LC_FIELD_STOCK ||
                      field.number == LC_FIELD_HOME_STATE;
    }
    return has_others && r.status == STATUS_OK ? lc__row_set_others(out, message) : r.status;
}

// Returns NULL without memory.
static struct lc_row *lc_new_row(struct lc_rows *rows, struct lc_result *out) {
    if (out->row_count == rows->capacity) {
        uint32_t wanted = rows->capacity == 0 ? LC_ROWS_MIN : 2 * rows->capacity;
        struct lc_row *items = mem_try_realloc(rows->items, wanted * sizeof(*items));
        if (items == NULL) { return NULL; }
        rows->items = items;
        rows->capacity = wanted;
    }
    out->rows = rows->items;
    return &rows->items[out->row_count++];
}

enum status lc__add_row(struct lc_rows *rows, struct slice message, bool scan,
                        struct lc_result *out) {
    struct lc_row *row = lc_new_row(rows, out);
    return row != NULL ? lc__decode_row(message, scan, row) : STATUS_RESOURCE_EXHAUSTED;
}

// struct lc_result cannot grow, so a CounterValue becomes a row with the number as its version.
// Unlike any row that was read, it has a type but is not `found`.
static enum status lc_add_counter(struct lc_rows *rows, struct slice message,
                                  struct lc_result *out) {
    struct lc_row *row = lc_new_row(rows, out);
    if (row == NULL) { return STATUS_RESOURCE_EXHAUSTED; }
    struct proto_reader r;
    *row = (struct lc_row){.type = LC_COUNTER};
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == 1) { row->key = proto_get_bytes(&r, &field); }
        if (field.number == 2) { row->version = proto_get_uint(&r, &field); }
        if (field.number == 3) { lc__row_set_end(row, proto_get_fixed64(&r, &field)); }
    }
    return r.status;
}

enum status lc_result_counter(const struct lc_result *result, struct slice key,
                              struct lc_counter *out) {
    for (uint32_t i = 0; i < result->row_count; i++) {
        const struct lc_row *row = &result->rows[i];
        if (row->found || row->type != LC_COUNTER || !slice_equal(row->key, key)) { continue; }
        const uint64_t zigzag = row->version;
        *out = (struct lc_counter){(int64_t)(zigzag >> 1 ^ (0 - (zigzag & 1))),
                                   lc_row_expires_at(row)};
        return STATUS_OK;
    }
    return STATUS_NOT_FOUND;
}

static void lc_take_result(uint64_t kept, struct lc_result *out) {
    out->outcome = kept == LC_RESULT_COMMITTED ? LC_COMMITTED : LC_ABORTED;
    switch (kept) {
    case LC_RESULT_COMMITTED:
        break;
    case LC_RESULT_CONDITION_FAILED:
        out->status = STATUS_CONDITION_FAILED;
        break;
    case LC_RESULT_ABORTED:
        out->status = STATUS_CANCELLED;
        out->known = true;
        break;
    case LC_RESULT_REFUSED:
    default:
        out->status = STATUS_RESOURCE_EXHAUSTED;
        break;
    }
}

static enum status lc_decode_rejection(struct slice message, struct lc_result *out) {
    struct proto_fields fields;
    if (!proto_fields_of(message, &fields)) { return STATUS_CORRUPT; }
    out->failed_condition = (uint32_t)fields.values[PB_DOC_REJECTION_POSITION];
    out->resume = fields.bytes[PB_DOC_REJECTION_REASON];  // see lc_result_reason
    out->field = fields.bytes[PB_DOC_REJECTION_INDEX];
    out->message = fields.bytes[PB_DOC_REJECTION_MESSAGE];
    return STATUS_OK;
}

static enum status lc_decode_doc_write(struct proto_reader *r, const struct proto_field *field,
                                       struct lc_result *out) {
    switch (field->number) {
    case PB_DOC_WRITE_RESPONSE_RESULT:
        lc_take_result(proto_get_uint(r, field), out);
        return STATUS_OK;
    case PB_DOC_WRITE_RESPONSE_TIMESTAMP:
        out->timestamp = proto_get_fixed64(r, field);
        return STATUS_OK;
    case PB_DOC_WRITE_RESPONSE_REJECTION:
        return lc_decode_rejection(proto_get_bytes(r, field), out);
    default:
        return STATUS_OK;
    }
}

// Field numbers 2 and up of the responses.
static enum status lc_decode_field(struct lc_rows *rows, enum lc_kind kind, struct proto_reader *r,
                                   const struct proto_field *field, struct lc_result *out) {
    if (kind == LC_KIND_DOC_WRITE) { return lc_decode_doc_write(r, field, out); }
    if (lc__kind_is_of_collection(kind)) { return STATUS_OK; }
    if (kind == LC_KIND_READ) {
        if (field->number != 2) { return STATUS_OK; }
        return lc__add_row(rows, proto_get_bytes(r, field), false, out);
    }
    if (field->number == 2 && kind == LC_KIND_TXN_STATUS) { out->known = proto_get_bool(r, field); }
    if (field->number == 2 && kind == LC_KIND_COMMIT) {
        struct slice txn = proto_get_bytes(r, field);
        if (txn.size != LC_TXN_ID_SIZE) { return STATUS_CORRUPT; }
        memcpy(out->txn, txn.data, LC_TXN_ID_SIZE);
    }
    if (field->number == 3) { lc_take_result(proto_get_uint(r, field), out); }
    if (field->number == 4) { out->timestamp = proto_get_fixed64(r, field); }
    if (field->number == 5) { out->failed_condition = proto_get_uint32(r, field); }
    if (field->number == 6 && kind == LC_KIND_TXN_STATUS) {
        out->pending = proto_get_bool(r, field);
    }
    if (kind != LC_KIND_COMMIT) { return STATUS_OK; }
    if (field->number == 6) { return lc_add_counter(rows, proto_get_bytes(r, field), out); }
    if (field->number == 7) { out->conflict_key = proto_get_bytes(r, field); }
    if (field->number == 8 || field->number == 9) { out->limit = proto_get_uint(r, field); }
    return STATUS_OK;
}

enum status lc__decode_response(struct lc_rows *rows, enum lc_kind kind, struct slice message,
                                struct lc_result *out) {
    struct proto_reader r;
    struct proto_field field;
    enum status st = STATUS_OK;
    proto_reader_init(&r, message);
    while (st == STATUS_OK && proto_next(&r, &field)) {
        if (field.number == 1) {
            st = lc__decode_header(proto_get_bytes(&r, &field), &out->certificate, &out->hlc,
                                   &out->served_by);
        } else {
            st = lc_decode_field(rows, kind, &r, &field, out);
        }
    }
    if (lc__kind_is_of_collection(kind)) { out->home = message; }
    if (kind == LC_KIND_TXN_STATUS && !out->known) { out->outcome = LC_UNKNOWN; }
    return st == STATUS_OK ? r.status : st;
}

// --- Errors ---

enum status lc__status_of_name(struct slice name) {
    for (uint32_t i = 0; i < STATUS_COUNT; i++) {
        if (slice_equal(name, slice_from_string(status_name((enum status)i)))) {
            return (enum status)i;
        }
    }
    return STATUS_COUNT;
}

static uint32_t lc_home_id(struct slice home_ref) {
    struct proto_fields fields;
    return proto_fields_of(home_ref, &fields) ? (uint32_t)fields.values[2] : 0;
}

static void lc_decode_error_field(struct proto_reader *r, const struct proto_field *field,
                                  struct lc_error *out) {
    struct slice *const texts[] = {[2] = &out->field,   [8] = &out->message, [10] = &out->key,
                                   [11] = &out->holder, [14] = &out->retry,  [15] = &out->reason};
    const uint32_t number = field->number;
    if (number < sizeof(texts) / sizeof(texts[0]) && texts[number] != NULL) {
        *texts[number] = proto_get_bytes(r, field);
    }
    if (number == 3) { out->limit = proto_get_uint(r, field); }
    if (number == 7) { out->retry_after_ms = proto_get_uint32(r, field); }
    if (number == 12 && out->home == 0) { out->home = lc_home_id(proto_get_bytes(r, field)); }
    if (number == 13 && proto_get_uint(r, field) < PROTO_ACTION_COUNT) {
        out->action = (enum proto_action)field->value;
    }
}

enum status lc__decode_error(struct slice detail, struct lc_error *out) {
    struct proto_reader r;
    struct proto_field field;
    struct slice name = SLICE_EMPTY;
    struct slice txn = SLICE_EMPTY;
    *out = (struct lc_error){.status = STATUS_UNAVAILABLE};
    proto_reader_init(&r, detail);
    while (proto_next(&r, &field)) {
        if (field.number == 1) { name = proto_get_bytes(&r, &field); }
        if (field.number == 4) { txn = proto_get_bytes(&r, &field); }
        lc_decode_error_field(&r, &field, out);
    }
    enum status st = lc__status_of_name(name);
    out->has_action = out->action != PROTO_ACTION_UNSPECIFIED;
    if (st == STATUS_COUNT && out->has_action) {  // a status of a later release
        st = lc__error_may_retry(out) ? STATUS_UNAVAILABLE : STATUS_FAILED_PRECONDITION;
        if (out->action == PROTO_ACTION_RESOLVE) { st = STATUS_UNKNOWN_OUTCOME; }
        if (out->action == PROTO_ACTION_NEW_ID) { st = STATUS_CANCELLED; }
    }
    if (r.status != STATUS_OK || st == STATUS_OK || st == STATUS_COUNT) { return STATUS_CORRUPT; }
    out->status = st;
    if (!out->has_action) { out->action = proto_action_of(st, txn.size > 0, out->home != 0); }
    out->settled = out->action == PROTO_ACTION_NEW_ID;
    return STATUS_OK;
}

bool lc__error_may_retry(const struct lc_error *error) {
    const enum proto_action action = error->action != PROTO_ACTION_UNSPECIFIED
                                         ? error->action
                                         : proto_action_of(error->status, false, false);
    return action == PROTO_ACTION_SAME_NODE || action == PROTO_ACTION_NEXT_NODE ||
           action == PROTO_ACTION_RUN_AGAIN || action == PROTO_ACTION_RESOLVE;
}

// struct lc_result cannot grow, and an error has no other use for `resume`.
struct slice lc_result_reason(const struct lc_result *result) {
    return result->status != STATUS_OK ? result->resume : SLICE_EMPTY;
}

struct lc_result lc__result_of(const struct lc_error *error) {
    struct lc_result result = {.outcome = LC_ABORTED,
                               .status = error->status,
                               .message = error->message,
                               .field = error->field,
                               .limit = error->limit,
                               .known = error->settled,
                               .resume = error->reason};
    if (error->status == STATUS_ABORTED_RETRY || error->status == STATUS_FAILED_PRECONDITION) {
        result.conflict_key = error->key;
    }
    if (error->holder.size == LC_TXN_ID_SIZE) {
        memcpy(result.holder, error->holder.data, LC_TXN_ID_SIZE);
    }
    return result;
}

enum status lc__status_of_code(grpc_status_code code) {
    static const enum status statuses[] = {
        [GRPC_STATUS_OK] = STATUS_OK,
        [GRPC_STATUS_CANCELLED] = STATUS_CANCELLED,
        [GRPC_STATUS_UNKNOWN] = STATUS_UNAVAILABLE,
        [GRPC_STATUS_INVALID_ARGUMENT] = STATUS_INVALID_ARGUMENT,
        [GRPC_STATUS_DEADLINE_EXCEEDED] = STATUS_DEADLINE_EXCEEDED,
        [GRPC_STATUS_NOT_FOUND] = STATUS_NOT_FOUND,
        [GRPC_STATUS_ALREADY_EXISTS] = STATUS_ALREADY_EXISTS,
        [GRPC_STATUS_PERMISSION_DENIED] = STATUS_PERMISSION_DENIED,
        [GRPC_STATUS_RESOURCE_EXHAUSTED] = STATUS_RESOURCE_EXHAUSTED,
        [GRPC_STATUS_FAILED_PRECONDITION] = STATUS_FAILED_PRECONDITION,
        [GRPC_STATUS_ABORTED] = STATUS_ABORTED_RETRY,
        [GRPC_STATUS_OUT_OF_RANGE] = STATUS_SNAPSHOT_TOO_OLD,
        [GRPC_STATUS_UNIMPLEMENTED] = STATUS_NOT_SUPPORTED,
        [GRPC_STATUS_INTERNAL] = STATUS_UNAVAILABLE,
        [GRPC_STATUS_UNAVAILABLE] = STATUS_UNAVAILABLE,
        [GRPC_STATUS_DATA_LOSS] = STATUS_CORRUPT,
        [GRPC_STATUS_UNAUTHENTICATED] = STATUS_UNAUTHENTICATED,
    };
    size_t at = (size_t)code;
    return at < sizeof(statuses) / sizeof(statuses[0]) ? statuses[at] : STATUS_UNAVAILABLE;
}

static bool lc_find_detail(const struct lc_ending *ending, struct lc_error *out) {
    for (size_t i = 0; i < ending->trailing.count; i++) {
        const grpc_metadata *metadata = &ending->trailing.metadata[i];
        if (slice_equal(lc__slice(&metadata->key), SLICE_LITERAL(LC_DETAIL_KEY)) &&
            lc__decode_error(lc__slice(&metadata->value), out) == STATUS_OK) {
            return true;
        }
    }
    return false;
}

// gRPC has the same words for a response that exceeds the client's own limit.
static bool lc_exceeds_remote_limit(struct slice message) {
    char own[32];
    const size_t size = (size_t)snprintf(own, sizeof(own), " vs. %d)", LC_MESSAGE_SIZE_MAX);
    return slice_has_prefix(message, SLICE_LITERAL("Received message larger than max (")) &&
           memcmp(message.data + message.size - size, own, size) != 0;
}

// gRPC 1.83 wraps the reason why a call was canceled or lost.
static struct slice lc_unwrapped(struct slice message) {
    const struct slice prefix = SLICE_LITERAL("Stream removed (");
    if (!slice_has_prefix(message, prefix) || message.data[message.size - 1] != ')') {
        return message;
    }
    return (struct slice){.data = message.data + prefix.size,
                          .size = message.size - prefix.size - 1};
}

void lc__error_of_call(const struct lc_ending *ending, struct lc_error *out) {
    if (lc_find_detail(ending, out)) {
        out->certificate = ending->certificate;
        return;
    }
    *out = (struct lc_error){.status = lc__status_of_code(ending->code),
                             .certificate = ending->certificate,
                             .message = lc_unwrapped(lc__slice(&ending->details))};
    if (slice_equal(out->message, SLICE_LITERAL("Received http2 header with status: 413"))) {
        *out = (struct lc_error){
            .status = STATUS_RESOURCE_EXHAUSTED,
            .message = SLICE_LITERAL("a proxy refused the request as too large (HTTP status 413); "
                                     "raise its limit, such as nginx's client_max_body_size"),
            .too_large = true};
    } else if (lc_exceeds_remote_limit(out->message)) {
        *out = (struct lc_error){
            .status = STATUS_INVALID_ARGUMENT,
            .message = SLICE_LITERAL("the request exceeds the size limit of the node (17 MiB) or "
                                     "of a proxy; split it into smaller ones"),
            .too_large = true};
    }
}

bool lc__was_told(const struct lc_ending *ending) {
    struct lc_error ignored;
    return lc_find_detail(ending, &ignored);
}
