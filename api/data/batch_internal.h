// SPDX-License-Identifier: Apache-2.0
// batch_internal.h - the state of a Batch stream, for the files that share it.
// Invariants: each item gets exactly one reply, unless the stream ends with an error.
// Ownership:  the call owns its stream. Each message and nested call holds a reference to it.
// Thread:     the loop, unless marked.
// See:        api/data/README.md
#pragma once

#include "api/data/answers.h"
#include "api/data/doc.h"
#include "api/proto/lightcone.fields.h"

enum {
    DATA_PART_SIZE = 128 << 10,
    // Fields of BatchItem and BatchReply.
    DATA_FIELD_ERROR = PB_BATCH_REPLY_ERROR,
    DATA_FIELD_SCAN = PB_BATCH_REPLY_SCAN,
    DATA_FIELD_TRANSACT = PB_BATCH_REPLY_TRANSACT,
    DATA_FIELD_PART = PB_BATCH_REPLY_PART,  // in an item, accepts_parts
};

enum data_end {
    DATA_END_HALF_CLOSED,
    DATA_END_CANCELLED,
    DATA_END_DRAIN,
    DATA_END_GARBAGE,
    DATA_END_COUNT
};

struct data_end_task {
    struct loop_task task;
    struct data_stream *stream;
    enum data_end end;
};

// State of a call of Batch.
struct data_stream {
    struct data *data;
    struct command_trace trace;
    struct rpc_slot *scan_method;
    struct rpc_slot *transact_method;
    struct data_end_task ends[DATA_END_COUNT];
    atomic_uint_fast64_t in_flight;  // requests decoded and not answered
    atomic_bool paused;
    atomic_bool stopped;          // drained, garbage or finished: nothing is read any more
    struct data_refusal garbage;  // written before DATA_END_GARBAGE is posted
    struct loop_task resume;      // the transport takes more, or scans wait for a turn
    atomic_bool resuming;         // it is posted
    atomic_bool waiting;          // stream->out waits for `writable`
    atomic_uint_fast64_t unsent;  // the bytes of stream->out after a flush
    // The loop's.
    bool ended[DATA_END_COUNT];
    bool finished;
    bool overflow;     // the replies of a turn found no room
    uint64_t started;  // requests in the gateway, and batches being started
    struct data_batch *batches;
    struct data_nested *nested;
    struct data_nested *transactions;  // those of them that accept items, by id
    struct data_item *waiting_scans;
    struct data_large_reply *large_replies;
    struct buf out;
    uint64_t charged;    // for `out`, in RPC_POOL_REPLIES
    uint64_t unasked;    // bytes of small reads that were added without asking that pool
    uint64_t answered;   // items to release from RPC_POOL_BATCH_ITEMS at the next flush
    uint64_t turn_size;  // the work of its nested calls since the last flush, in bytes
    bool flushing;
    struct data_stream *next_flushing;
};

struct data_item {
    struct router_call call;
    struct data_timer timer;
    struct data_batch *batch;
    struct data_item *next;  // in stream->waiting_scans
    struct data_item *prev;
    uint64_t tag;
    struct txn_id txn;
    struct hlc_ts hlc;
    struct slice positions;  // see data_prepared
    uint32_t timeout_ms;
    uint32_t nested_field;  // DATA_FIELD_SCAN or DATA_FIELD_TRANSACT, with call.payload; else 0
    uint64_t transaction;   // BatchTransact.id
    bool accepts_parts;
    bool running;
    struct data_asker asker;
    bool skips_default_ttl;
    bool is_raw;
    struct data_settle settle;
    struct data_refusal *refusal;  // NULL = to be started
    struct data_doc *doc;          // a collection call, which runs instead of `call`; or NULL
    struct rpc_meter *meter;       // NULL = that of call.kind
};

// One message.
struct data_batch {
    struct loop_task task;
    struct data_stream *stream;
    struct data_batch *next;
    struct data_batch *previous;
    uint64_t arrived_ns;
    uint8_t *encoded;
    uint64_t charged;  // in RPC_POOL_REQUESTS
    bool admitted;     // its items are charged in RPC_POOL_BATCH_ITEMS
    uint32_t count;
    uint32_t left;  // not answered; one more while the batch is being walked
    struct data_item items[];
};

// --- batch.c ---

void data__stream_wants_flush(struct data_stream *stream);
// Call it after the item's reply. It may free the item.
void data__item_ended(struct data_item *item);
// Replies with an encoded body in that field, and ends the item. It is not refused for lack of
// memory: its nested call has already asked the pool, and may have committed.
void data__item_answered(struct data_item *item, uint32_t field, struct slice body);
// Replies with the error, and ends the item.
void data__item_refused(struct data_item *item, const struct rpc_error *error);
// Replies with the response in that field, or with the error.
void data__item_reply_doc(struct data_item *item, uint32_t field,
                          const struct data_doc_reply *reply);

// --- batch_doc.c ---

// On a poller. `field` is that of the request in its BatchItem.
NODISCARD enum status data__item_decode_doc(struct data_scratch *scratch, uint32_t field,
                                            struct slice request, struct data_item *item,
                                            struct data_refusal *refusal);
void data__item_start_doc(struct data_item *item);

// --- batch_nested.c ---

// On a poller. Copies the request, which the nested call decodes later.
NODISCARD enum status data__nested_decode(struct data_scratch *scratch, struct slice request,
                                          struct data_item *item, struct data_prepared *out,
                                          struct data_refusal *refusal);
void data__nested_start(struct data_item *item);
// Starts the waiting scans that fit into this turn.
void data__nested_resume(struct data_stream *stream);
// Ends the transaction of a refused item, if any, so that it cannot commit without that item.
void data__nested_abort(const struct data_item *item);
// The calls finish in a later turn.
void data__nested_cancel(struct data_stream *stream, bool only_idle);

// --- batch_parts.c ---

// Moves the last reply in stream->out, which starts at `offset`, to the queue if it is large.
void data__parts_divert(struct data_stream *stream, uint64_t tag, size_t offset);
// Appends the next parts to stream->out, unless earlier ones still wait for the transport.
void data__parts_add(struct data_stream *stream);
void data__parts_discard(struct data_stream *stream);
