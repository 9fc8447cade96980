// SPDX-License-Identifier: Apache-2.0
// Data.Count: its request is that of a scan, its answer a number.
#include "api/data/data_internal.h"

enum status data__decode_count(struct data_scratch *scratch, struct slice request,
                               struct data_prepared *out, struct data_refusal *refusal) {
    struct data_scan_request range;
    const enum status st = data__decode_scan(scratch, request, &range, refusal);
    if (st != STATUS_OK) { return st; }
    if (range.partial_ms != 0) {
        return data__refuse(refusal, STATUS_INVALID_ARGUMENT, "partial", 0,
                            "a count cannot be partial");
    }
    *out = (struct data_prepared){.kind = COMMAND_COUNT_ROWS, .hlc = range.hlc};
    const size_t at = scratch->encoded.size;
    struct codec_writer w;
    codec_writer_init(&w, &scratch->encoded);
    range.scan.tombstones = false;
    command_scan_encode(&w, &range.scan);
    return data__span_since(scratch, at, &w, &out->payload, refusal);
}

enum status data__encode_count(struct data *self, struct proto_writer *w,
                               const struct data_answer *answer) {
    struct codec_reader r;
    codec_reader_init(&r, answer->result->payload);
    data__put_header(self, w, &answer->result->certificate);
    proto_put_uint(w, 2, codec_get_varint(&r));
    return w->status == STATUS_OK ? codec_finish(&r) : w->status;
}
