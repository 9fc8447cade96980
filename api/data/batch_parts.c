// SPDX-License-Identifier: Apache-2.0
// Large replies wait in a queue and leave in parts, so that small ones can overtake them. They are
// bounded by the pool of replies alone, as they would be on calls of their own. The queue is FIFO:
// if they took turns, a burst on a slow link would finish none until its end.
#include "api/data/batch_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"

enum {
    // Beyond this much unsent data, only tiny replies bypass the queue.
    BACKLOG_SIZE = 1 << 20,
    TINY_SIZE = 1024,
};

struct data_large_reply {
    struct data_large_reply *next;
    struct data_large_reply *prev;
    uint64_t tag;
    struct bytes *reply;  // an encoded BatchReply
    size_t offset;        // of the next part
    uint64_t charged;     // in RPC_POOL_REPLIES
};

void data__parts_divert(struct data_stream *stream, uint64_t tag, size_t offset) {
    const size_t size = stream->out.size - offset;
    if (size <= (offset < BACKLOG_SIZE ? DATA_PART_SIZE : TINY_SIZE) ||
        MUTANT(LARGE_REPLY_BLOCKS_STREAM)) {
        return;
    }
    struct proto_fields response;
    const bool is_valid = proto_fields_of(slice_make(stream->out.data + offset, size), &response);
    ASSERT(is_valid);
    struct data_large_reply *large = mem_alloc(sizeof(*large));
    large->tag = tag;
    large->reply = bytes_copy(response.bytes[1]);
    DL_APPEND(stream->large_replies, large);
    stream->out.size = offset;
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &stream->charged, offset);
    rpc_pool_resize(rpc_call_of(stream), RPC_POOL_REPLIES, &large->charged, size);
}

static void remove_first(struct data_stream *stream) {
    struct data_large_reply *large = stream->large_replies;
    DL_DELETE(stream->large_replies, large);
    rpc_pool_release(rpc_call_of(stream), RPC_POOL_REPLIES, large->charged);
    bytes_unref(large->reply);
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
        const struct slice whole = bytes_slice(large->reply);
        const size_t size = min_u64(whole.size - large->offset, DATA_PART_SIZE);
        const size_t mark = proto_open(&w, 1, size);
        proto_put_uint(&w, 1, large->tag);
        proto_put_bytes(&w, DATA_FIELD_PART, slice_make(whole.data + large->offset, size));
        large->offset += size;
        proto_put_uint(&w, DATA_FIELD_MORE_PARTS, large->offset < whole.size);
        proto_close(&w, mark);
        added += size;
        if (large->offset == whole.size) { remove_first(stream); }
    }
    stream->overflow |= w.status != STATUS_OK;
}

void data__parts_discard(struct data_stream *stream) {
    while (stream->large_replies != NULL) {
        remove_first(stream);
    }
}
