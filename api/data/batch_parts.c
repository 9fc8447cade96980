// SPDX-License-Identifier: Apache-2.0
// Large replies wait in a queue and leave in parts, so that small ones can overtake them. They are
// bounded by the pool of replies alone, as they would be on calls of their own. The queue is FIFO:
// if they took turns, a burst on a slow link would finish none until its end.
#include "api/data/batch_internal.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <string.h>

enum {
    // Beyond this much unsent data, only tiny replies bypass the queue.
    BACKLOG_SIZE = 1 << 20,
    TINY_SIZE = 1024,
    SLACK_DIVISOR = 16,  // a queued reply may keep this fraction of its size in unused memory
};

struct data_large_reply {
    struct data_large_reply *next;
    struct data_large_reply *prev;
    uint64_t tag;
    uint8_t *memory;
    struct slice rest;  // of an encoded BatchReply in that memory
    uint64_t charged;   // in RPC_POOL_REPLIES
};

// Cuts `out` at the offset. Takes its memory if large->rest nearly fills it, and otherwise a copy.
static void detach(struct data_large_reply *large, struct buf *out, size_t offset) {
    const size_t size = large->rest.size;
    struct buf earlier;
    buf_init(&earlier, out->size_max);
    if (out->capacity - size <= size / SLACK_DIVISOR &&
        buf_append(&earlier, slice_make(out->data, offset)) == STATUS_OK) {
        large->memory = out->data;
        *out = earlier;
    } else {
        large->memory = mem_realloc(NULL, size);
        large->rest.data = memcpy(large->memory, large->rest.data, size);
        out->size = offset;
    }
}

void data__parts_divert(struct data_stream *stream, uint64_t tag, size_t offset) {
    const size_t size = stream->out.size - offset;
    if (size <= (offset < BACKLOG_SIZE ? DATA_PART_SIZE : TINY_SIZE)) { return; }
    struct proto_fields response;
    const bool is_valid = proto_fields_of(slice_make(stream->out.data + offset, size), &response);
    ASSERT(is_valid);
    struct data_large_reply *large = mem_alloc(sizeof(*large));
    large->tag = tag;
    large->rest = response.bytes[PB_BATCH_RESPONSE_REPLIES];
    detach(large, &stream->out, offset);
    DL_APPEND(stream->large_replies, large);
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &stream->charged, offset);
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &large->charged, size);
}

static void remove_first(struct data_stream *stream) {
    struct data_large_reply *large = stream->large_replies;
    DL_DELETE(stream->large_replies, large);
    rpc_pool_release(rpc_call_of(stream), RPC_POOL_REPLIES, large->charged);
    mem_free(large->memory);
    mem_free(large);
}

void data__parts_add(struct data_stream *stream) {
    if (stream->large_replies == NULL) { return; }
    // A write is in flight after this flush in any case, and its end brings the next part.
    atomic_store(&stream->waiting, true);
    if (rpc_gathered(rpc_call_of(stream)) >= DATA_PART_SIZE ||
        stream->out.size > DATA_MESSAGE_SIZE) {
        return;
    }
    struct proto_writer w;
    proto_writer_init(&w, &stream->out);
    for (size_t added = 0; stream->large_replies != NULL && added < DATA_PART_SIZE;) {
        struct data_large_reply *large = stream->large_replies;
        const size_t size = min_u64(large->rest.size, DATA_PART_SIZE);
        const size_t mark = proto_open(&w, PB_BATCH_RESPONSE_REPLIES, size);
        proto_put_uint(&w, PB_BATCH_REPLY_TAG, large->tag);
        proto_put_bytes(&w, PB_BATCH_REPLY_PART, slice_make(large->rest.data, size));
        large->rest = slice_make(large->rest.data + size, large->rest.size - size);
        proto_put_uint(&w, PB_BATCH_REPLY_MORE_PARTS, large->rest.size > 0);
        proto_close(&w, mark);
        added += size;
        if (large->rest.size == 0) { remove_first(stream); }
    }
    stream->overflow |= w.status != STATUS_OK;
}

void data__parts_discard(struct data_stream *stream) {
    while (stream->large_replies != NULL) {
        remove_first(stream);
    }
}
