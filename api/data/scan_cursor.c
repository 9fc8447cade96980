// SPDX-License-Identifier: Apache-2.0
//   u8 format | u32 keyspace | u64 snapshot | varint rows left | slice bound |
//   slice partial token | u64 checksum, seeded with the request
//
// The checksum catches mistakes. It is no secret, so every field is validated as well.
#include "api/data/scan.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/checksum.h"

enum { FORMAT = 1, CHECKSUM_SIZE = 8, CURSOR_OVERHEAD = 40 };

struct cursor {
    uint32_t keyspace;
    struct hlc_ts at;  // zero if a partial scan has found its whole range missing
    uint64_t left;
    struct slice bound;          // a full key; empty = the request's own
    struct slice partial_token;  // empty if it is too large
};

static uint64_t hash_request(const struct data_scan_request *request) {
    const struct command_scan *scan = &request->scan;
    uint64_t hash =
        hash64_u64(request->limit) + (scan->reverse ? 1 : 0) + (request->partial_ms != 0 ? 2 : 0);
    hash = hash64(shard_user_key(scan->start), hash);
    return scan->end.size > 0 ? hash64(shard_user_key(scan->end), hash) : hash;
}

static bool decode(struct slice encoded, uint64_t request_hash, struct cursor *out) {
    if (encoded.size <= CHECKSUM_SIZE) { return false; }
    const struct slice body = slice_make(encoded.data, encoded.size - CHECKSUM_SIZE);
    struct codec_reader r;
    codec_reader_init(&r, body);
    const uint8_t format = codec_get_u8(&r);
    out->keyspace = codec_get_u32(&r);
    out->at.v = codec_get_u64(&r);
    out->left = codec_get_varint(&r);
    out->bound = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
    out->partial_token = codec_get_slice(&r, DATA_CURSOR_GAPS_SIZE_MAX);
    return format == FORMAT && codec_finish(&r) == STATUS_OK &&
           hash64(body, request_hash) == codec_load_u64(body.data + body.size);
}

static bool is_inside(struct slice bound, const struct command_scan *scan) {
    return bound.size >= SHARD_KEYSPACE_PREFIX_SIZE &&
           shard_keyspace_of(bound) == shard_keyspace_of(scan->start) &&
           slice_compare(bound, scan->start) >= 0 &&
           (scan->end.size == 0 || slice_compare(bound, scan->end) <= 0);
}

static bool fits(const struct cursor *cursor, const struct data_scan_request *request) {
    const struct hlc_ts at = request->scan.snapshot.at;
    return cursor->left <= request->limit && (at.v == 0 || hlc_equal(at, cursor->at)) &&
           (cursor->at.v != 0 || request->partial_ms != 0) &&
           (cursor->bound.size == 0 || is_inside(cursor->bound, &request->scan));
}

static enum status refuse(struct data_refusal *refusal) {
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "cursor", 0,
                        "the cursor is not from this scan; send it with the unchanged request");
}

static enum status resume(struct data_scan_request *request, const struct cursor *cursor,
                          struct data_refusal *refusal) {
    struct command_scan *scan = &request->scan;
    if (cursor->partial_token.size > 0) { request->partial_token = cursor->partial_token; }
    if (request->partial_ms != 0 && request->partial_token.size == 0) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "partial_token", 0,
                            "too many ranges are missing to fit in a cursor; send the latest "
                            "partial_token as well");
    }
    if (scan->snapshot.at.v == 0 && cursor->at.v != 0) {
        scan->snapshot = (struct command_snapshot){.consistency = COMMAND_AT,
                                                   .at = cursor->at,
                                                   .ignores_fence = scan->snapshot.ignores_fence};
        request->pins = false;
    }
    struct command_scan rest = *scan;
    if (cursor->bound.size > 0) { *(rest.reverse ? &rest.end : &rest.start) = cursor->bound; }
    request->limit = slice_equal(rest.start, rest.end) ? 0 : cursor->left;
    if (request->limit > 0) { *scan = rest; }
    return command_scan_check(scan, NULL) == STATUS_OK ? STATUS_OK : refuse(refusal);
}

enum status data__cursor_open(struct data_scan_request *request, struct data_refusal *refusal) {
    struct cursor cursor;
    request->hash = hash_request(request);
    request->is_resumed = request->cursor.size > 0;
    if (!request->is_resumed) { return STATUS_OK; }
    if (!decode(request->cursor, request->hash, &cursor)) { return refuse(refusal); }
    if (cursor.keyspace != shard_keyspace_of(request->scan.start)) {
        return data__refuse(refusal, STATUS_FAILED_PRECONDITION, "cursor", 0,
                            "the cursor is from another keyspace, which may have had this name "
                            "when the scan began; start the scan again");
    }
    return fits(&cursor, request) ? resume(request, &cursor, refusal) : refuse(refusal);
}

void data__cursor_put(struct proto_writer *w, const struct data_scan_request *request,
                      uint64_t left, struct slice partial_token) {
    const struct command_scan *scan = &request->scan;
    const struct slice bound = scan->reverse ? scan->end : scan->start;
    if (partial_token.size > DATA_CURSOR_GAPS_SIZE_MAX) { partial_token = SLICE_EMPTY; }
    const size_t mark =
        proto_open(w, PB_SCAN_RESPONSE_CURSOR, bound.size + partial_token.size + CURSOR_OVERHEAD);
    if (w->status != STATUS_OK) { return; }
    const size_t at = w->buf->size;
    struct codec_writer body;
    codec_writer_init(&body, w->buf);
    codec_put_u8(&body, FORMAT);
    codec_put_u32(&body, shard_keyspace_of(scan->start));
    codec_put_u64(&body, scan->snapshot.at.v);
    codec_put_varint(&body, left);
    codec_put_slice(&body, bound);
    codec_put_slice(&body, partial_token);
    codec_put_u64(&body, hash64(slice_make(w->buf->data + at, w->buf->size - at), request->hash));
    w->status = body.status;
    proto_close(w, mark);
}
