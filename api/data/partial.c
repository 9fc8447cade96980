// SPDX-License-Identifier: Apache-2.0
// The token lets a client resume a scan on another node. The timestamp alone would not do: a shard
// that had no say in it may hold acknowledged writes above it.
#include "api/data/scan.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"
#include "txn/gateway/gateway_partial.h"

#define TOKEN_FORMAT SLICE_LITERAL("\1")
enum { SHARD_TIMEOUT_MS = 3000, TOKEN_SIZE_MAX = 3 << 20, GAP_OVERHEAD = 48 };

enum status data__decode_partial(struct slice request, uint32_t *out_partial_ms,
                                 struct slice *out_token, struct data_refusal *refusal) {
    struct proto_reader r;
    bool partial = false;
    uint32_t timeout_ms = 0;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == DATA_PARTIAL) { partial = proto_get_bool(&r, &field); }
        if (field.number == DATA_SHARD_TIMEOUT) { timeout_ms = proto_get_uint32(&r, &field); }
        if (field.number == DATA_PARTIAL_TOKEN && out_token != NULL) {
            *out_token = proto_get_bytes(&r, &field);
        }
    }
    if (r.status != STATUS_OK) { return data__garbage(refusal); }
    if (partial) {
        *out_partial_ms = timeout_ms != 0 ? timeout_ms : SHARD_TIMEOUT_MS;
    } else if (timeout_ms != 0 || (out_token != NULL && out_token->size > 0)) {
        const char *field = timeout_ms != 0 ? "shard_timeout_ms" : "partial_token";
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, 0, "%s requires partial",
                            field);
    }
    return STATUS_OK;
}

static void put_missing(struct proto_writer *w, uint32_t field, const struct gateway_gap *gap) {
    const size_t mark =
        proto_open(w, field, gap->start.size + gap->end.size + gap->reason.size + GAP_OVERHEAD);
    proto_put_bytes(w, PB_MISSING_RANGE_START, shard_user_key(gap->start));
    proto_put_bytes(w, PB_MISSING_RANGE_END, shard_user_key(gap->end));
    proto_put_uint(w, PB_MISSING_RANGE_SHARD, gap->shard.v);
    proto_put_bytes(w, PB_MISSING_RANGE_STATUS, slice_from_string(status_name(gap->status)));
    proto_put_bytes(w, PB_MISSING_RANGE_MESSAGE, gap->reason);
    proto_close(w, mark);
}

enum status data__encode_partial_read(struct data *self, struct proto_writer *w,
                                      const struct data_answer *answer) {
    const struct router_result *result = answer->result;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    while (codec_remaining(&r) > 0) {
        struct command_row row;
        const bool is_missing = codec_get_u8(&r) != 0;
        const enum status st = command_read_row_decode(&r, &row);
        if (st != STATUS_OK) { return st; }
        if (is_missing) {
            const size_t mark = proto_open(w, PB_READ_RESPONSE_ROWS, 2);
            proto_put_uint(w, PB_READ_ROW_MISSING, 1);
            proto_close(w, mark);
        } else {
            if (answer->is_raw) { data_show_record(&row); }
            data__put_read_row(self, w, &answer->key, &row);
        }
    }
    codec_reader_init(&r, result->gaps);
    for (struct gateway_gap gap; gateway_gap_next(&r, &gap);) {
        put_missing(w, PB_READ_RESPONSE_MISSING, &gap);
    }
    return r.status != STATUS_OK ? r.status : w->status;
}

// --- Scans ---

static struct slice gaps_of(struct slice token) {
    return slice_make(token.data + 1, token.size - 1);
}

enum status data__partial_open(struct data_partial *self, struct data_scan_request *request,
                               struct data_refusal *refusal) {
    const bool resumes = request->partial_token.size > 0;
    const struct slice token = resumes ? request->partial_token : TOKEN_FORMAT;
    if (token.size > TOKEN_SIZE_MAX || !slice_has_prefix(token, TOKEN_FORMAT) ||
        !gateway_gaps_are_valid(gaps_of(token), shard_keyspace_of(request->scan.start))) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "partial_token", 0,
                            "partial_token is not from a partial scan of this keyspace");
    }
    request->pins = !resumes || request->scan.snapshot.at.v == 0;
    buf_init(&self->token, TOKEN_SIZE_MAX);
    const enum status st = buf_append(&self->token, token);
    return st == STATUS_OK ? st : data__refuse(refusal, st, NULL, 0, "out of memory");
}

enum status data__partial_pinned(struct data_partial *self, struct slice gaps) {
    self->owes_token = true;
    return buf_append(&self->token, gaps);
}

// The end of a keyspace is the prefix of the next.
static bool reaches_end(const struct gateway_gap *gap, const struct command_scan *scan) {
    return gap->end.size == SHARD_KEYSPACE_PREFIX_SIZE || slice_equal(gap->end, scan->end);
}

bool data__partial_is_due(struct data_partial *self, struct command_scan *scan) {
    struct gateway_gap gap;
    self->stop = SLICE_EMPTY;
    if (self->owes_token) { return true; }
    if (!gateway_gaps_first(gaps_of(buf_slice(&self->token)), scan, &gap)) { return false; }
    if (scan->reverse ? reaches_end(&gap, scan) : slice_equal(gap.start, scan->start)) {
        return true;
    }
    // After a merge, the shard's boundary no longer stops the page.
    self->stop = scan->reverse ? gap.end : gap.start;
    *(scan->reverse ? &scan->start : &scan->end) = self->stop;
    return false;
}

static void put_resume(struct proto_writer *w, struct slice resume) {
    proto_put_uint(w, PB_SCAN_RESPONSE_MORE, 1);
    if (resume.size > 0) { proto_put_bytes(w, PB_SCAN_RESPONSE_RESUME, shard_user_key(resume)); }
}

struct data_page data__partial_put_page(struct data_partial *self, const struct command_scan *scan,
                                        struct proto_writer *w) {
    if (self->owes_token) {
        self->owes_token = false;
        put_resume(w, scan->reverse ? scan->end : scan->start);
        proto_put_bytes(w, PB_SCAN_RESPONSE_PARTIAL_TOKEN, buf_slice(&self->token));
        return (struct data_page){.more = true};
    }
    struct gateway_gap gap;
    const bool found = gateway_gaps_first(gaps_of(buf_slice(&self->token)), scan, &gap);
    ASSERT(found);
    put_missing(w, PB_SCAN_RESPONSE_MISSING, &gap);
    if (scan->reverse ? slice_equal(gap.start, scan->start) : reaches_end(&gap, scan)) {
        return (struct data_page){.more = false};
    }
    const struct data_page page = {.more = true, .resume = scan->reverse ? gap.start : gap.end};
    put_resume(w, page.resume);
    return page;
}

void data__partial_continue(const struct data_partial *self, struct data_page *page,
                            struct proto_writer *w) {
    if (page->more || self->stop.size == 0) { return; }
    page->more = true;
    page->resume = self->stop;
    put_resume(w, self->stop);
}
