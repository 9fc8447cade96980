// SPDX-License-Identifier: Apache-2.0
// DocGet, DocWrite and DocFind as items of a Batch stream.
#include "api/data/batch_internal.h"

#include <assert.h>

static_assert(PB_BATCH_ITEM_DOC_GET + COLLECTION_CALL_WRITE == PB_BATCH_ITEM_DOC_WRITE &&
                  PB_BATCH_ITEM_DOC_GET + COLLECTION_CALL_FIND == PB_BATCH_ITEM_DOC_FIND &&
                  PB_BATCH_REPLY_DOC_GET + COLLECTION_CALL_WRITE == PB_BATCH_REPLY_DOC_WRITE &&
                  PB_BATCH_REPLY_DOC_GET + COLLECTION_CALL_FIND == PB_BATCH_REPLY_DOC_FIND,
              "the kinds are in the order of their fields");

enum status data__item_decode_doc(struct data_scratch *scratch, uint32_t field,
                                  struct slice request, struct data_item *item,
                                  struct data_refusal *refusal) {
    const struct data_doc_origin origin = {(enum collection_kind)(field - PB_BATCH_ITEM_DOC_GET),
                                           .needs_id = true};
    const enum status st = data__doc_decode(scratch, origin, request, &item->doc, refusal);
    item->meter = &item->batch->stream->data->doc_methods[origin.kind].meter;
    return st;
}

static void on_done(void *ctx, const struct data_doc_reply *reply) {
    struct data_item *item = ctx;
    data__doc_log_slow(reply, &item->timer, "Batch", rpc_call_of(item->batch->stream));
    data__item_reply_doc(item, PB_BATCH_REPLY_DOC_GET + item->doc->call.kind, reply);
    data__item_ended(item);
}

void data__item_start_doc(struct data_item *item) {
    struct data_doc *doc = item->doc;
    doc->data = item->batch->stream->data;
    doc->done = on_done;
    doc->ctx = item;
    doc->call.deadline_ns = item->call.deadline_ns;
    doc->call.story = item->call.story;
    doc->call.privileged = item->call.privileged;
    doc->call.is_background = item->call.is_background;
    item->running = true;
    data__doc_start(doc);
}
