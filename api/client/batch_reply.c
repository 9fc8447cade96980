// SPDX-License-Identifier: Apache-2.0
#include "api/client/stream.h"
#include "api/proto/lightcone.fields.h"
#include "api/proto/wire.h"

enum { JOINED_SIZE_MAX = 32 << 20 };

static enum status decode(struct slice message, struct lc_batch_reply *out, bool *out_more) {
    struct proto_reader r;
    *out = (struct lc_batch_reply){0};
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_BATCH_REPLY_TAG) { out->tag = proto_get_uint(&r, &field); }
        if (field.number == PB_BATCH_REPLY_MORE_PARTS) { *out_more = proto_get_bool(&r, &field); }
        if (field.number >= LC_FIELD_ERROR && field.number <= PB_BATCH_REPLY_DOC_FIND &&
            field.number != PB_BATCH_REPLY_MORE_PARTS) {
            out->field = field.number;
            out->body = proto_get_bytes(&r, &field);
        }
    }
    return r.status;
}

enum status lc__batch_reply_decode(struct lc_parts *parts, struct slice message,
                                   struct lc_batch_reply *out) {
    bool more = false;
    enum status st = decode(message, out, &more);
    if (st != STATUS_OK || out->field != PB_BATCH_REPLY_PART) { return st; }
    if (parts->joined.capacity == 0) {
        buf_init(&parts->joined, JOINED_SIZE_MAX);
        parts->tag = out->tag;
    }
    if (out->tag != parts->tag) { return STATUS_CORRUPT; }
    out->field = 0;
    st = buf_append(&parts->joined, out->body);
    if (st != STATUS_OK || more) { return st; }
    st = decode(buf_slice(&parts->joined), out, &more);
    return out->tag == parts->tag && out->field != 0 ? st : STATUS_CORRUPT;
}

void lc__batch_reply_release(struct lc_parts *parts, const struct lc_batch_reply *reply) {
    if (reply->tag != parts->tag) { return; }
    buf_deinit(&parts->joined);
    *parts = (struct lc_parts){0};
}
