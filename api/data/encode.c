// SPDX-License-Identifier: Apache-2.0
// Answers of Data, from the gateway's result straight to the wire. On the loop, so nothing here
// allocates beyond the buffer that is kept.
#include "api/data/data_internal.h"
#include "api/data/scan.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_records.h"

#include <string.h>

enum {
    DATA_HEADER_HINT = 64,
    DATA_ROW_OVERHEAD = 33,
    // Concurrent values grow when they are encoded, and a page must stay within gRPC's default.
    DATA_PAGE_SIZE_MAX = (4 << 20) - (32 << 10),
    DATA_ANSWER_HOLDER_AT = 1 + 1 + 8 + 4,
    DATA_RESULT_COMMITTED = 1,
    DATA_RESULT_CONDITION_FAILED = 2,
    DATA_RESULT_REFUSED = 3,
    DATA_RESULT_ABORTED = 4,
};

// The numbers of command_method and CertificateMethod agree (data_test checks).
static void data_put_certificate(struct proto_writer *w, uint64_t wall_us,
                                 const struct command_certificate *certificate) {
    if (certificate->method == COMMAND_METHOD_NONE) { return; }
    uint64_t at_us = hlc_wall_us(certificate->timestamp);
    size_t mark = proto_open(w, 2, DATA_HEADER_HINT);
    proto_put_uint(w, 1, (uint64_t)certificate->method);
    proto_put_uint(w, 2, certificate->shard.v);
    proto_put_uint(w, 3, certificate->config_epoch);
    proto_put_uint(w, 4, certificate->term);
    proto_put_uint(w, 5, certificate->index);
    proto_put_fixed64(w, 6, certificate->timestamp.v);
    proto_put_fixed64(w, 7, certificate->closed.v);
    proto_put_uint(w, 8, wall_us > at_us ? wall_us - at_us : 0);
    proto_close(w, mark);
}

void data__put_header(struct data *self, struct proto_writer *w,
                      const struct command_certificate *certificate) {
    data__put_warning_header(self, w, certificate, SLICE_EMPTY);
}

void data__put_warning_header(struct data *self, struct proto_writer *w,
                              const struct command_certificate *certificate, struct slice warning) {
    const uint64_t wall_us = env_wall_us(self->config.env);
    struct hlc_ts now = hlc_peek(self->config.hlc, wall_us);
    size_t mark = proto_open(w, 1, DATA_HEADER_HINT);
    proto_put_fixed64(w, 1, now.v);
    data_put_certificate(w, wall_us, certificate);
    proto_put_uint(w, 3, self->config.self.v);
    if (warning.size > 0) { proto_put_bytes(w, 4, warning); }
    proto_close(w, mark);
}

void data__put_read_row(struct data *self, struct proto_writer *w, const struct slice *key,
                        const struct command_row *row) {
    size_t mark = proto_open(w, 2, row->value.size + DATA_ROW_OVERHEAD);
    proto_put_uint(w, 1, row->found ? 1 : 0);
    data_put_value(w, 2, row);
    proto_put_fixed64(w, 3, row->version.v);
    proto_put_fixed64(w, 4, row->expires.v);
    proto_put_uint(w, 5, row->type);
    if (row->meta.size > 0) { data__put_others(self, w, *key, row); }
    proto_close(w, mark);
}

enum status data__encode_read(struct data *self, struct proto_writer *w,
                              const struct data_answer *answer) {
    const struct router_result *result = answer->result;
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, result->payload);
    data__put_header(self, w, &result->certificate);
    if (result->gaps.size > 0) { return data__encode_partial_read(self, w, answer); }
    while (codec_remaining(&r) > 0) {
        enum status st = command_read_row_decode(&r, &row);
        if (st != STATUS_OK) { return st; }
        if (answer->is_raw) { data_show_record(&row); }
        data__put_read_row(self, w, &answer->key, &row);
    }
    return w->status;
}

uint64_t data__commit_result(enum status st) {
    if (st == STATUS_OK) { return DATA_RESULT_COMMITTED; }
    if (st == STATUS_CANCELLED) { return DATA_RESULT_ABORTED; }
    return st == STATUS_CONDITION_FAILED ? DATA_RESULT_CONDITION_FAILED : DATA_RESULT_REFUSED;
}

void data__put_outcome(struct proto_writer *w, const struct command_outcome *outcome) {
    const uint64_t kept = data__commit_result(outcome->status);
    proto_put_uint(w, 3, kept);
    proto_put_fixed64(w, 4, outcome->timestamp.v);
    if (kept == DATA_RESULT_CONDITION_FAILED &&
        outcome->failed_condition < COMMAND_REJECTION_CODE) {
        proto_put_uint(w, 5, outcome->failed_condition);
    }
}

// Omits the counter values: the caller may have no access to their keys.
enum status data__encode_txn_status(struct data *self, struct proto_writer *w,
                                    const struct data_answer *answer) {
    data__put_header(self, w, &answer->result->certificate);
    if (answer->result->status == STATUS_NOT_FOUND) {
        // One byte says that it is prepared (txn/router).
        if (answer->result->payload.size > 0) { proto_put_uint(w, 6, 1); }
        return w->status;
    }
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, answer->result->payload);
    const enum status st = command_outcome_decode(&r, &outcome);
    if (st != STATUS_OK) { return st; }
    if (outcome.request_hash == COMMAND_HASH_DOUBTFUL) { return STATUS_FAILED_PRECONDITION; }
    proto_put_uint(w, 2, 1);
    data__put_outcome(w, &outcome);
    return w->status;
}

// A commit whose condition failed was answered; so was the question for an outcome that is not kept
// (certified: without a certificate it was the shard that was not found).
bool data__is_success(const struct data_answer *answer) {
    const struct router_result *result = answer->result;
    if (data__is_too_old(answer)) { return false; }
    if (result->status == STATUS_OK) { return true; }
    if (result->certificate.method == COMMAND_METHOD_NONE) { return false; }
    return (answer->kind == COMMAND_COMMIT && result->status == STATUS_CONDITION_FAILED) ||
           (answer->kind == COMMAND_TXN_STATUS && result->status == STATUS_NOT_FOUND);
}

enum status data__encode(struct data *self, struct proto_writer *w,
                         const struct data_answer *answer) {
    ASSERT(data__is_success(answer));
#define DATA_ENCODER(name, kind, decode, encode) [kind] = encode,
    static const data_encode_fn encoders[COMMAND_KIND_COUNT] = {DATA_METHODS(DATA_ENCODER)};
#undef DATA_ENCODER
    ASSERT(encoders[answer->kind] != NULL);
    return encoders[answer->kind](self, w, answer);
}

// What was in the way, when the shard said so.
static void data_conflict(const struct data_answer *answer, struct rpc_error *error) {
    static const struct txn_id nobody;
    struct codec_reader r;
    struct command_txn_answer told;
    codec_reader_init(&r, answer->result->payload);
    if (command_txn_answer_decode(&r, &told) != STATUS_OK) { return; }
    if (told.key.size > SHARD_KEYSPACE_PREFIX_SIZE) { error->key = shard_user_key(told.key); }
    if (txn_id_equal(told.holder, nobody)) { return; }
    // The id lies in the payload: 16 bytes behind state, reason, timestamp and condition.
    error->holder =
        slice_make(answer->result->payload.data + DATA_ANSWER_HOLDER_AT, sizeof(told.holder.v));
}

struct rpc_error data__result_error(const struct data_answer *answer) {
    if (data__is_too_old(answer)) {
        return (struct rpc_error){
            .status = STATUS_UNKNOWN_OUTCOME,
            .message = SLICE_LITERAL(
                "too old to know: the transaction ID is about a day old or more, and outcomes "
                "are kept for 24 hours; read the keys to find out whether it applied"),
            .txn_id = slice_make(answer->txn.v, sizeof(answer->txn.v)),
            .action = PROTO_ACTION_GIVE_UP,
            .reason = PROTO_REASON_OUTCOME_EXPIRED};
    }
    struct rpc_error error = {.status = answer->result->status, .message = answer->result->detail};
    data__explain_refusal(answer, &error);
    if (error.status == STATUS_INVALID_ARGUMENT && error.reason == NULL) {
        data__explain_reuse(answer, &error);
    }
    const bool settled = error.status == STATUS_CANCELLED && answer->kind == COMMAND_COMMIT &&
                         answer->result->certificate.method != COMMAND_METHOD_NONE;
    if (settled || error.status == STATUS_UNKNOWN_OUTCOME) {
        error.txn_id = slice_make(answer->txn.v, sizeof(answer->txn.v));
    }
    if (error.reason != NULL && strcmp(error.reason, PROTO_REASON_OUTCOME_EXPIRED) == 0) {
        error.action = PROTO_ACTION_GIVE_UP;
    }
    if (error.status == STATUS_OVERLOADED) {
        const uint32_t named_ms = answer->result->retry_after_ms;
        error.retry_after_ms = named_ms != 0 ? named_ms : DATA_RETRY_AFTER_MS;
    }
    if (error.status == STATUS_UNAVAILABLE) {
        error.retry_after_ms = answer->result->retry_after_ms;
    }
    if (error.status == STATUS_ABORTED_RETRY) { data_conflict(answer, &error); }
    if (error.status == STATUS_FAILED_PRECONDITION) { data__explain_merge(answer, &error); }
    return error;
}

struct rpc_error data__encode_error(const struct data_answer *answer, enum status st) {
    // Clients would retry UNKNOWN_OUTCOME until their deadline, and this answer is final.
    if (answer->kind == COMMAND_TXN_STATUS && st == STATUS_FAILED_PRECONDITION) {
        return (struct rpc_error){.status = st, .message = SLICE_LITERAL(DATA_DOUBTFUL_TEXT)};
    }
    if (answer->kind != COMMAND_COMMIT) { return (struct rpc_error){.status = st}; }
    return (struct rpc_error){.status = STATUS_UNKNOWN_OUTCOME,
                              .message = SLICE_LITERAL("cannot encode the shard's response"),
                              .txn_id = slice_make(answer->txn.v, sizeof(answer->txn.v))};
}

// --- Pages of a scan ---

static void put_scan_row(struct data *self, struct proto_writer *w, uint32_t field,
                         const struct command_row *row, bool with_state) {
    ASSERT(row->key.size >= SHARD_KEYSPACE_PREFIX_SIZE);
    size_t mark = proto_open(w, field, row->key.size + row->value.size + DATA_ROW_OVERHEAD);
    proto_put_bytes(w, 1, shard_user_key(row->key));
    data_put_value(w, 2, row);
    proto_put_fixed64(w, 3, row->version.v);
    proto_put_uint(w, 4, row->type);
    proto_put_fixed64(w, 5, row->expires.v);
    if (row->meta.size > 0 && !shard_key_is_progress(row->key)) {
        data__put_others(self, w, row->key, row);
        proto_put_uint(w, 10, crdt_is_stock(row));
    }
    if (with_state) { proto_put_bytes(w, 11, row->meta); }
    proto_close(w, mark);
}

void data__put_scan_row(struct data *self, struct proto_writer *w, uint32_t field,
                        const struct command_row *row) {
    put_scan_row(self, w, field, row, false);
}

enum status data__encode_page(struct data *self, struct proto_writer *w, struct codec_reader *r,
                              const struct data_scan_request *request, struct data_page *out) {
    const struct command_scan *scan = &request->scan;
    struct command_row row;
    struct slice last = SLICE_EMPTY;
    *out = (struct data_page){0};
    for (;;) {
        const struct codec_reader before = *r;
        enum status st = command_scan_row_decode(r, &row, &out->more, &out->resume);
        if (st != STATUS_OK) { return st; }
        if (!row.found) { break; }
        if (row.key.size < SHARD_KEYSPACE_PREFIX_SIZE) { return STATUS_CORRUPT; }
        if (request->shows_records) { data_show_record(&row); }
        const size_t size = w->buf->size;
        if (out->rows < scan->row_limit) { put_scan_row(self, w, 2, &row, scan->tombstones); }
        if (out->rows == scan->row_limit || (w->buf->size > DATA_PAGE_SIZE_MAX && out->rows > 0)) {
            w->buf->size = size;
            *r = before;
            out->more = true;
            out->resume = scan->reverse ? last : row.key;
            break;
        }
        last = row.key;
        out->rows++;
    }
    if (out->more &&
        (out->resume.size < SHARD_KEYSPACE_PREFIX_SIZE || out->resume.size > SHARD_KEY_SIZE_MAX)) {
        return STATUS_CORRUPT;
    }
    if (out->more) {
        proto_put_uint(w, 3, 1);
        proto_put_bytes(w, 4, shard_user_key(out->resume));
    }
    return w->status;
}
